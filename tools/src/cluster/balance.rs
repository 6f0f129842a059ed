//! `millrace cluster balance`: spreads replicas and leaders evenly over brokers and racks.

use clap::Args;
use millrace_engine::{group::OFFSETS_TOPIC, txn::TRANSACTION_STATE_TOPIC};
use millrace_net::client::admin::{Admin, Election};

use super::{
    layout::{Layout, Partition, counted},
    moves::{Moving, Plan, number},
    planner::Planner,
};
use crate::{
    failure::{Failure, Outcome},
    json::Json,
    output::Output,
};

/// Spread replicas and leaders evenly over brokers and racks
///
/// The command waits for the moves. If it is interrupted they go on, and running it again resumes
/// the wait. `millrace cluster reassign --cancel` takes them back.
#[derive(Debug, Args)]
pub struct Balance {
    /// Only these topics, comma-separated
    #[arg(long, value_delimiter = ',')]
    topic: Vec<String>,
    /// Also give each partition this many replicas; without --topic, all topics but the internal
    /// ones
    #[arg(long, value_name = "COUNT", value_parser = clap::value_parser!(u16).range(1..))]
    replication_factor: Option<u16>,
    #[command(flatten)]
    moving: Moving,
}

impl Balance {
    pub fn run(self) -> Outcome {
        let mut admin = self.moving.administration.connect()?;
        let layout = Layout::read(&mut admin)?;
        let plan = self.plan(&mut admin, &layout)?;
        if !self.moving.json {
            plan.print(self.moving.dry_run)?;
        }
        let mut elected = 0;
        if !self.moving.dry_run {
            let after = self.moving.carry_out(&mut admin, &layout, &plan)?;
            elected = elect_preferred(&mut admin, &after, |id| self.includes(id))?;
        }
        if self.moving.json {
            let dry_run = self.moving.dry_run.into();
            let fields =
                vec![("dry_run", dry_run), ("moves", plan.json()), ("elected", number(elected))];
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

    fn plan(&self, admin: &mut Admin, layout: &Layout) -> Outcome<Plan> {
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
        let chosen: Vec<_> =
            layout.partitions.keys().filter(|id| self.includes(id)).cloned().collect();
        let mut planner = Planner::new(usable, layout.assignment());
        for id in chosen.iter().filter(|id| {
            ![OFFSETS_TOPIC, TRANSACTION_STATE_TOPIC].contains(&&*id.0) || !self.topic.is_empty()
        }) {
            factor.into_iter().for_each(|factor| planner.resize(id, factor));
        }
        planner.balance(&chosen);
        Plan::new(layout, &layout.sizes(admin)?, planner.assignment())
    }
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
