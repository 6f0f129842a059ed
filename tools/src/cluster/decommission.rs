//! `millrace cluster decommission`: takes a node out of the cluster for good.

use clap::Args;
use millrace_engine::config::{DECOMMISSIONED_BROKERS, DRAINED_BROKERS, REMOVED_VOTERS};
use millrace_net::client::admin::{Admin, Quorum};

use super::{
    layout::{Layout, is_reachable, set_listed, sizes_on, some_names},
    moves::{Moving, Plan},
    planner::Planner,
    rooms::Rooms,
    shard_map::ShardMap,
};
use crate::{
    failure::{Failure, Outcome},
    json::Json,
    output::Output,
};

/// Move all replicas off a broker and remove it from the quorum's voters
///
/// The broker may be running or dead. Once the command has ended, stop the broker, and the cluster
/// unregisters it. If the command is interrupted the moves continue, and running it again resumes
/// it.
#[derive(Debug, Args)]
pub(crate) struct Decommission {
    /// The node ID of the broker
    #[arg(long, value_name = "ID")]
    broker: i32,
    /// Drop a replica if no other broker is free to take it, which lowers the replication factor
    #[arg(long)]
    allow_fewer_replicas: bool,
    /// Let this node ID get replicas and vote again; `balance` then moves replicas back
    #[arg(long, conflicts_with_all = ["dry_run", "allow_fewer_replicas", "throttle"])]
    undo: bool,
    #[command(flatten)]
    moving: Moving,
}

impl Decommission {
    pub(crate) fn run(self) -> Outcome {
        let (mut admin, id) = (self.moving.administration.connect()?, self.broker);
        if self.undo {
            for setting in [DECOMMISSIONED_BROKERS, REMOVED_VOTERS] {
                set_listed(&mut admin, setting, id, false)?;
            }
            return self.print(Vec::new(), &format!("Node {id} may get replicas and vote again."));
        }
        let layout = Layout::read(&mut admin)?;
        layout.node(id)?;
        let plan = self.plan(&mut admin, &layout)?;
        let votes = check_quorum(&admin.describe_quorum()?, id)?;
        if !self.moving.json {
            plan.print(self.moving.dry_run)?;
        }
        let fields = vec![("moves", plan.json()), ("removes_voter", votes.into())];
        if self.moving.dry_run {
            let vote = if votes { "would be removed from the voters" } else { "is not a voter" };
            return self.print(fields, &format!("Node {id} {vote}."));
        }
        self.empty(&mut admin, layout, plan)?;
        // The moves may have taken hours, and an observer may be about to become a voter.
        if check_quorum(&admin.describe_quorum()?, id)? {
            admin.remove_voter(id, [0; 16])?;
        }
        set_listed(&mut admin, REMOVED_VOTERS, id, true)?;
        set_listed(&mut admin, DRAINED_BROKERS, id, false)?;
        let text = format!(
            "Broker {id} has no replicas and no vote. Stop it now, and the cluster unregisters it."
        );
        self.print(fields, &text)
    }

    /// A topic may have been created on the broker since the plan, so this plans until none is
    /// left.
    fn empty(&self, admin: &mut Admin, mut layout: Layout, mut plan: Plan) -> Outcome {
        set_listed(admin, DECOMMISSIONED_BROKERS, self.broker, true)?;
        loop {
            layout = self.moving.carry_out(admin, &layout, &plan)?;
            plan = self.plan(admin, &layout)?;
            if plan.is_empty() {
                return Ok(());
            }
        }
    }

    fn plan(&self, admin: &mut Admin, layout: &Layout) -> Outcome<Plan> {
        let (id, mut usable, present) = (self.broker, layout.usable(), layout.assignment());
        usable.remove(&id);
        if usable.is_empty() {
            let text = format!(
                "broker {id} is the last one online, and holds the last copy of its partitions; \
                 add a broker first"
            );
            return Err(Failure::line(text));
        }
        let shards = ShardMap::read(admin, layout)?;
        let disks = layout.disks(admin)?;
        layout.check_visible(admin, &disks)?;
        let rooms = Rooms::new(layout, &disks);
        let mut planner = Planner::new(usable, &shards, present.clone()).within(&rooms);
        present.keys().for_each(|partition| planner.evict(partition, id));
        let plan = Plan::new(layout, &sizes_on(&disks), planner.assignment())?;
        rooms.check(planner.assignment())?;
        let shrunk = planner.assignment().iter().filter(|(it, to)| to.len() < present[*it].len());
        let shrunk: Vec<_> = shrunk.map(|(partition, _)| partition).collect();
        if !shrunk.is_empty() && !self.allow_fewer_replicas {
            return Err(Failure::line(format!(
                "every other online broker already has a replica of {}; add a \
                 broker, or pass --allow-fewer-replicas",
                some_names(&shrunk)
            )));
        }
        Ok(plan)
    }

    fn print(&self, fields: Vec<(&'static str, Json)>, text: &str) -> Outcome {
        if self.moving.json {
            let common =
                vec![("broker", self.broker.into()), ("dry_run", self.moving.dry_run.into())];
            return Json::Object([common, fields].concat()).print();
        }
        let mut output = Output::new();
        output.line(text)?;
        output.flush()
    }
}

/// Returns whether the node votes. The broker checks the majority again before it removes one.
pub(super) fn check_quorum(quorum: &Quorum, id: i32) -> Outcome<bool> {
    let others: Vec<_> = quorum.voters.iter().filter(|it| it.node_id != id).collect();
    let up = others.iter().filter(|it| is_reachable(quorum, it)).count();
    match others.len() {
        all if all == quorum.voters.len() => Ok(false),
        0 => Err(Failure::line(format!(
            "node {id} is the quorum's last voter; add a node with the controller role first"
        ))),
        all if up * 2 <= all => Err(Failure::line(format!(
            "removing node {id} would break the quorum: only {up} of the other {all} voters \
                 can be reached"
        ))),
        _ => Ok(true),
    }
}
