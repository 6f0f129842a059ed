//! `millrace cluster balance`: spreads replicas and leaders evenly over brokers, racks, shards and
//! disks.

use clap::{Args, ValueEnum};
use indicatif::HumanBytes;
use millrace_engine::{group::OFFSETS_TOPIC, txn::TRANSACTION_STATE_TOPIC};
use millrace_net::client::admin::{Admin, Election};

use super::{
    by_load::LoadPlan,
    byte_planner::{BytePlanner, loads, weights},
    disk_moves::DiskPlan,
    disk_planner::DiskMeasure,
    layout::{Assignment, Layout, Partition, Sizes, counted},
    moves::{Moving, Plan, number},
    planner::Planner,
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
pub struct Balance {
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
    pub fn run(self) -> Outcome {
        let mut admin = self.moving.administration.connect()?;
        let layout = Layout::read(&mut admin)?;
        self.check(&layout)?;
        let sizes = layout.sizes(&mut admin)?;
        let (wanted, by_load) = self.assignment(&mut admin, &layout, &sizes)?;
        let plan = Plan::new(&layout, &sizes, &wanted)?;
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
        if !json {
            disks.print(dry_run)?;
        }
        if !dry_run {
            disks.carry_out(&mut admin, &layout, throttle)?;
        }
        if json {
            let mut fields = vec![
                ("dry_run", dry_run.into()),
                ("moves", plan.json()),
                ("elected", number(elected)),
            ];
            fields.extend(shifts.map(|all| ("brokers", all.iter().map(shift_json).collect())));
            fields.extend(by_load.map(|it| ("brokers", it.json())));
            fields.push(("log_dir_moves", disks.json()));
            return Json::Object(fields).print();
        }
        let mut output = Output::new();
        if !self.moving.dry_run {
            output.line(&format!("Balanced. Moved {}.", counted(elected, "leader")))?;
        }
        output.flush()
    }

    fn includes(&self, (topic, _): &Partition) -> bool {
        self.topic.is_empty() || self.topic.iter().any(|it| *it == **topic)
    }

    fn check(&self, layout: &Layout) -> Outcome {
        layout.check_topics(&self.topic)?;
        let mut offline =
            layout.nodes.iter().filter(|(_, it)| !it.is_online && !it.is_decommissioned);
        if let Some((id, _)) = offline.next() {
            let text = format!("broker {id} is offline; start it or decommission it first");
            return Err(Failure::line(text));
        }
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
        sizes: &Sizes,
    ) -> Outcome<(Assignment, Option<LoadPlan>)> {
        let loads = read_loads(admin, layout)?;
        let shards = ShardMap::of_loads(layout, &loads);
        let (usable, factor) = (layout.usable(), self.replication_factor.map(usize::from));
        let chosen: Vec<_> =
            layout.partitions.keys().filter(|id| self.includes(id)).cloned().collect();
        let mut planner = Planner::new(usable.clone(), &shards, layout.assignment());
        for id in chosen.iter().filter(|id| {
            ![OFFSETS_TOPIC, TRANSACTION_STATE_TOPIC].contains(&&*id.0) || !self.topic.is_empty()
        }) {
            factor.into_iter().for_each(|factor| planner.resize(id, factor));
        }
        match self.by {
            Measure::Replicas => planner.balance(&chosen),
            Measure::Bytes => {
                let even = BytePlanner::new(&usable, &weights(sizes), planner.assignment().clone())
                    .balance(&chosen, &layout.assignment());
                planner = Planner::new(usable, &shards, even);
                planner.balance_leaders(&chosen);
            }
            Measure::Load => {
                let plan = LoadPlan::new(layout, &loads, planner.assignment().clone(), &chosen)?;
                return Ok((plan.wanted().clone(), Some(plan)));
            }
        }
        Ok((planner.assignment().clone(), None))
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
    Json::Object(vec![
        ("id", id.into()),
        ("bytes", number(before)),
        ("planned_bytes", number(after)),
    ])
}

/// Makes the first replica lead where it can, among the partitions that `includes` accepts. Returns
/// how many leaders have moved.
pub fn elect_preferred(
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
