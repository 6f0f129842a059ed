//! `millrace cluster balance`: spreads replicas and leaders evenly over brokers, racks, shards and
//! disks.

use std::{collections::BTreeSet, time::Duration};

use clap::{Args, ValueEnum};
use indicatif::HumanBytes;
use millrace_engine::{group::OFFSETS_TOPIC, txn::TRANSACTION_STATE_TOPIC};
use millrace_net::client::admin::{Admin, Election};

use super::{
    by_load::LoadPlan,
    byte_planner::{BytePlanner, loads},
    disk_moves::DiskPlan,
    disk_planner::DiskMeasure,
    layout::{Assignment, Layout, Partition, Sizes, counted, list, sizes_on, some_names, weights},
    moves::{Moving, Plan},
    planner::Planner,
    rooms::Rooms,
    shard_map::{ShardMap, read_loads},
};
use crate::{
    failure::{Failure, Outcome},
    json::Json,
    output::Output,
    table::Table,
};

/// Spread replicas and leaders evenly over brokers, racks, shards and disks
///
/// The command waits for the moves. If it is interrupted they go on, and running it again resumes
/// the wait. `millrace cluster reassign --cancel` takes back those between brokers.
#[derive(Debug, Args)]
pub(crate) struct Balance {
    /// Only these topics, comma-separated
    #[arg(long, value_delimiter = ',')]
    topic: Vec<String>,
    /// Also give each partition this many replicas; without --topic, all topics but the internal
    /// ones
    #[arg(long, value_name = "COUNT", value_parser = clap::value_parser!(u16).range(1..))]
    replication_factor: Option<u16>,
    /// What to even out
    #[arg(long, value_enum, default_value = "replicas")]
    by: Measure,
    #[command(flatten)]
    moving: Moving,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, ValueEnum)]
enum Measure {
    /// The number of replicas on each broker, shard and disk
    Replicas,
    /// The bytes on each broker and disk
    Bytes,
    /// The requests and bytes of the last ten seconds. Leaders change before anything is copied
    Load,
}

/// A broker, with its bytes before and after the plan.
type Shift = (i32, [u64; 2]);

impl Balance {
    pub(crate) fn run(self) -> Outcome {
        let mut admin = self.moving.administration.connect()?;
        let layout = self.begin(&mut admin)?;
        let disks = layout.disks(&mut admin)?;
        if self.topic.is_empty() {
            layout.check_visible(&mut admin, &disks)?;
        }
        let sizes = sizes_on(&disks);
        let rooms = Rooms::new(&layout, &disks);
        let chosen: Vec<_> =
            layout.partitions.keys().filter(|id| self.includes(id)).cloned().collect();
        let (wanted, by_load) = self.assignment(&mut admin, &layout, (&sizes, &rooms), &chosen)?;
        let plan = Plan::new(&layout, &sizes, &wanted)?;
        rooms.check(&wanted)?;
        let left = rooms.after(&wanted);
        let mut short: BTreeSet<_> =
            layout.usable().into_keys().filter(|id| left.limits(&wanted, &chosen, *id)).collect();
        let shifts = (self.by == Measure::Bytes).then(|| shifts(&layout, &sizes, &wanted));
        let Moving { dry_run, json, throttle, .. } = self.moving;
        if !json {
            shifts.as_deref().map_or(Ok(()), print_shifts)?;
            by_load.as_ref().map_or(Ok(()), LoadPlan::print)?;
            plan.print(dry_run)?;
        }
        let (mut layout, mut elected) = (layout, 0);
        if !dry_run {
            layout = self.moving.carry_out(&mut admin, &layout, &plan)?;
            elected = elect_preferred(&mut admin, &layout, |id| self.includes(id))?;
        }
        // The brokers have chosen the disks of their new replicas by now.
        let rates = by_load.as_ref().map(LoadPlan::write_rates);
        let by_size = if shifts.is_some() { DiskMeasure::Bytes } else { DiskMeasure::Replicas };
        let measure = rates.as_ref().map_or(by_size, DiskMeasure::Rates);
        let disks =
            DiskPlan::read(&mut admin, (&layout, &wanted), measure, |id| self.includes(id))?;
        short.extend(&disks.short_of_space);
        if !json {
            disks.print(dry_run)?;
        }
        if !dry_run {
            disks.carry_out(&mut admin, &layout, throttle)?;
            elected += self.finish(&mut admin, &layout)?;
        }
        if !json {
            return self.print_verdict(elected, &short);
        }
        let mut fields =
            vec![("dry_run", dry_run.into()), ("moves", plan.json()), ("elected", elected.into())];
        fields.extend(shifts.map(|all| ("brokers", all.iter().map(shift_json).collect())));
        fields.extend(by_load.map(|it| ("brokers", it.json())));
        fields.push(("log_dir_moves", disks.json()));
        fields.push(("short_of_space", short.into_iter().map(Json::from).collect()));
        Json::Object(fields).print()
    }

    /// The cluster after its reassignments in progress. If Kafka replaces a reassignment and the
    /// new one is cancelled, the partition keeps the replicas that the first has added.
    fn begin(&self, admin: &mut Admin) -> Outcome<Layout> {
        let mut layout = Layout::read(admin)?;
        self.check(&layout)?;
        if !layout.moving.is_empty() && !self.moving.dry_run {
            layout = self.moving.carry_out(admin, &layout, &Plan::default())?;
            self.check(&layout)?;
        }
        Ok(layout)
    }

    /// Fails if a broker has gone offline, and elects the preferred leaders that were out of sync
    /// in `before`. Returns their number.
    fn finish(&self, admin: &mut Admin, before: &Layout) -> Outcome<usize> {
        let is_late = |layout: &Layout, id: &Partition| {
            let first = layout.partitions.get(id).and_then(|it| Some((it, it.replicas.first()?)));
            first.is_some_and(|(info, first)| {
                !info.isr.contains(first) && layout.nodes.get(first).is_none_or(|it| !it.is_drained)
            })
        };
        let late = before.partitions.keys().filter(|id| self.includes(id) && is_late(before, id));
        let late: Vec<_> = late.collect();
        let timeout_ms = self.moving.administration.config()?.0.default_api_timeout_ms;
        let what = format!(
            "the preferred leader of {} is in sync; see `millrace cluster health`",
            some_names(&late)
        );
        let now = Layout::wait_until(admin, (Duration::from_millis(timeout_ms), &what), |now| {
            check_online(now).is_err() || !late.iter().any(|id| is_late(now, id))
        })?;
        check_online(&now)?;
        elect_preferred(admin, &now, |id| late.binary_search(&id).is_ok())
    }

    /// `short` are the brokers that had no room for some replica.
    fn print_verdict(&self, elected: usize, short: &BTreeSet<i32>) -> Outcome {
        let mut output = Output::new();
        if !short.is_empty() {
            let brokers = list(short);
            output.line(&format!("Some replicas do not fit on the disks of broker {brokers}."))?;
        }
        if !self.moving.dry_run {
            let limit = if short.is_empty() { "" } else { " as far as the free space allows" };
            output.line(&format!("Balanced{limit}. Moved {}.", counted(elected, "leader")))?;
        }
        output.flush()
    }

    fn includes(&self, (topic, _): &Partition) -> bool {
        self.topic.is_empty() || self.topic.iter().any(|it| *it == **topic)
    }

    fn check(&self, layout: &Layout) -> Outcome {
        layout.check_topics(&self.topic)?;
        check_online(layout)?;
        let (usable, factor) = (layout.usable(), self.replication_factor.map(usize::from));
        if let Some(factor) = factor.filter(|factor| *factor > usable.len()) {
            let brokers = counted(usable.len(), "broker");
            return Err(Failure::line(format!("cannot place {factor} replicas on {brokers}")));
        }
        Ok(())
    }

    fn assignment(
        &self,
        admin: &mut Admin,
        layout: &Layout,
        (sizes, rooms): (&Sizes, &Rooms),
        chosen: &[Partition],
    ) -> Outcome<(Assignment, Option<LoadPlan>)> {
        let loads = read_loads(admin, layout)?;
        let shards = ShardMap::of_loads(layout, &loads);
        let (usable, factor) = (layout.usable(), self.replication_factor.map(usize::from));
        let mut planner = Planner::new(usable.clone(), &shards, layout.assignment()).within(rooms);
        for id in chosen.iter().filter(|id| {
            ![OFFSETS_TOPIC, TRANSACTION_STATE_TOPIC].contains(&&*id.0) || !self.topic.is_empty()
        }) {
            factor.into_iter().for_each(|factor| planner.resize(id, factor));
        }
        match self.by {
            Measure::Replicas => planner.balance(chosen),
            Measure::Bytes => {
                let even = BytePlanner::new(&usable, &weights(sizes), planner.assignment().clone())
                    .within(rooms)
                    .balance(chosen, &layout.assignment());
                planner = Planner::new(usable, &shards, even);
                planner.balance_leaders(chosen);
            }
            Measure::Load => {
                let plan =
                    LoadPlan::new(layout, &loads, rooms, planner.assignment().clone(), chosen)?;
                return Ok((plan.wanted().clone(), Some(plan)));
            }
        }
        Ok((planner.assignment().clone(), None))
    }
}

fn check_online(layout: &Layout) -> Outcome {
    match layout.nodes.iter().find(|(_, it)| !it.is_online && !it.is_decommissioned) {
        Some((id, _)) => {
            Err(Failure::line(format!("broker {id} is offline; start it or decommission it first")))
        }
        None => Ok(()),
    }
}

fn shifts(layout: &Layout, sizes: &Sizes, wanted: &Assignment) -> Vec<Shift> {
    let weights = weights(sizes);
    let both = [&layout.assignment(), wanted].map(|assignment| loads(assignment, &weights));
    let bytes = |load: Option<&u128>| u64::try_from(*load.unwrap_or(&0)).unwrap_or(u64::MAX);
    layout.nodes.keys().map(|id| (*id, both.each_ref().map(|it| bytes(it.get(id))))).collect()
}

fn print_shifts(shifts: &[Shift]) -> Outcome {
    let mut table = Table::new(&["BROKER", "SIZE", "PLANNED-SIZE"].map(|it| (it, 0)));
    for (id, sizes) in shifts {
        let [before, after] = sizes.map(|bytes| HumanBytes(bytes).to_string());
        table.row(vec![id.to_string(), before, after]);
    }
    let mut output = Output::new();
    table.print_lines(&mut output)?;
    output.line("")?;
    output.flush()
}

fn shift_json(&(id, [before, after]): &Shift) -> Json {
    Json::Object(vec![("id", id.into()), ("bytes", before.into()), ("planned_bytes", after.into())])
}

/// Makes the first replica lead where it can, among the partitions that `includes` accepts. Returns
/// how many leaders have moved.
pub(crate) fn elect_preferred(
    admin: &mut Admin,
    layout: &Layout,
    includes: impl Fn(&Partition) -> bool,
) -> Outcome<usize> {
    let displaced =
        layout.partitions.iter().filter(|(_, it)| it.replicas.first() != Some(&it.leader));
    let displaced: Vec<_> = displaced.map(|(id, _)| id.clone()).filter(includes).collect();
    let mut elected = 0;
    // Each request has a limit on its size.
    for some in displaced.chunks(2_000) {
        let some = some.iter().cloned().collect();
        elected +=
            admin.elect_leaders(Election::Preferred, Some(&some))?.values().flatten().count();
    }
    Ok(elected)
}
