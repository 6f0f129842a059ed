//! `millrace cluster reassign`: what `kafka-reassign-partitions.sh` does and prints.

use std::{
    collections::{BTreeMap, BTreeSet},
    path::PathBuf,
    thread,
    time::{Duration, Instant},
};

use clap::{ArgGroup, Args};
use millrace_engine::types::lean::LeanCollect;
use millrace_net::client::admin::{Admin, Reassignment};

use super::{
    disks::Disks,
    layout::{Assignment, Layout, POLL, Partition, list, name, some_names},
    moves::{self, rate},
    plan_file::{self, PlanFile},
    planner::Planner,
    rooms::Rooms,
    shard_map::ShardMap,
    throttle,
};
use crate::{
    bootstrap::Administration,
    failure::{Failure, Outcome},
    output::Output,
};

/// How long a new replica may take to appear, before it can be moved to a log directory.
const REPLICA_TIMEOUT: Duration = Duration::from_secs(10);

/// Start, list, verify or cancel reassignments, with the files of kafka-reassign-partitions
#[derive(Debug, Args)]
#[command(group(ArgGroup::new("action").required(true)))]
pub(crate) struct Reassign {
    /// Propose an assignment of the topics in --topics-to-move-json-file to --brokers
    #[arg(long, group = "action", requires_all = ["topics_to_move_json_file", "brokers"])]
    generate: bool,
    /// Start the moves in --reassignment-json-file
    #[arg(long, group = "action", requires = "reassignment_json_file")]
    execute: bool,
    /// Print whether the moves in the file have ended, and if so remove their throttles
    #[arg(long, group = "action", requires = "reassignment_json_file")]
    verify: bool,
    /// Take back the moves in the file, or without a file all moves, and remove their throttles
    #[arg(long, group = "action")]
    cancel: bool,
    /// List the moves in progress
    #[arg(long, group = "action")]
    list: bool,
    /// The partitions and their new replicas
    #[arg(long, value_name = "FILE")]
    reassignment_json_file: Option<PathBuf>,
    /// The topics for --generate
    #[arg(long, value_name = "FILE")]
    topics_to_move_json_file: Option<PathBuf>,
    /// The node IDs for --generate, comma-separated
    #[arg(long, value_name = "ID", value_delimiter = ',')]
    brokers: Vec<i32>,
    /// Let --generate ignore racks
    #[arg(long)]
    disable_rack_aware: bool,
    /// Limit what each broker sends and receives for the moves, in bytes per second
    #[arg(long, value_name = "BYTES", value_parser = rate, requires = "execute")]
    throttle: Option<usize>,
    /// Limit the moves between the log directories of each broker, in bytes per second
    #[arg(long, value_name = "BYTES", value_parser = rate, requires = "execute")]
    replica_alter_log_dirs_throttle: Option<usize>,
    /// Let --execute run while other moves are in progress, or change their throttle
    #[arg(long)]
    additional: bool,
    /// Let --execute change a partition's number of replicas
    #[arg(long, conflicts_with = "disallow_replication_factor_change")]
    allow_replication_factor_change: bool,
    /// Refuse a file that changes a partition's number of replicas, which is the default
    #[arg(long)]
    disallow_replication_factor_change: bool,
    /// As Kafka's tool, allow a change of that number, and exit with 0 whatever --verify finds.
    #[arg(long, hide = true)]
    kafka_defaults: bool,
    /// Keep the throttles after --verify or --cancel
    #[arg(long)]
    preserve_throttles: bool,
    #[command(flatten)]
    administration: Administration,
}

/// A connection, the cluster as it was at the start, and where the result is printed.
struct Session {
    admin: Admin,
    layout: Layout,
    output: Output,
}

impl Reassign {
    pub(crate) fn run(self) -> Outcome {
        let file = self.reassignment_json_file.as_deref().map(PlanFile::read).transpose()?;
        let mut admin = self.administration.connect()?;
        let layout = Layout::read(&mut admin)?;
        let file = file.unwrap_or_else(|| {
            let assignment = layout.moving.keys().map(|id| (id.clone(), Vec::new())).collect_map();
            PlanFile { assignment, ..PlanFile::default() }
        });
        let mut session = Session { admin, layout, output: Output::new() };
        let outcome = match self {
            Self { generate: true, .. } => self.generate(&mut session),
            Self { execute: true, .. } => self.execute(&mut session, &file),
            Self { verify: true, .. } => self.verify(&mut session, &file),
            Self { cancel: true, .. } => self.cancel(&mut session, &file),
            _ => session.list(),
        };
        session.output.flush().and(outcome)
    }

    fn generate(&self, Session { admin, layout, output }: &mut Session) -> Outcome {
        let path = self.topics_to_move_json_file.as_deref();
        let topics = path.map(plan_file::read_topics).transpose()?.unwrap_or_default();
        layout.check_topics(&topics)?;
        let rack = |id: &i32| {
            Ok((*id, layout.node(*id)?.broker.rack.clone().filter(|_| !self.disable_rack_aware)))
        };
        let usable = layout.nodes_of(&self.brokers).iter().map(rack).collect::<Outcome<_>>()?;
        let is_chosen = |id: &Partition, _: &mut Vec<i32>| topics.iter().any(|it| *it == *id.0);
        let mut present = layout.assignment();
        let shards = ShardMap::read(admin, layout).unwrap_or_default();
        let rooms = read_rooms(admin, layout);
        let mut planner = Planner::new(usable, &shards, present.clone()).within(&rooms);
        present.retain(is_chosen);
        let count = BTreeSet::from_iter(layout.nodes_of(&self.brokers)).len();
        if let Some((id, replicas)) = present.iter().find(|(_, replicas)| replicas.len() > count) {
            let text =
                format!("{} has {} replicas, more than the brokers", name(id), replicas.len());
            return Err(Failure::line(text));
        }
        planner.balance(&present.keys().cloned().collect::<Vec<_>>());
        let mut proposed = planner.assignment().clone();
        proposed.retain(is_chosen);
        rooms.check(&proposed)?;
        output.line(&format!(
            "Current partition replica assignment\n{}\n",
            plan_file::format(&present)
        ))?;
        output.line("Proposed partition reassignment configuration")?;
        output.line(&plan_file::format(&proposed))
    }

    /// The present replicas of the file's partitions, if the file can be carried out as a whole.
    fn check(&self, layout: &Layout, targets: &Assignment) -> Outcome<Assignment> {
        if !layout.moving.is_empty() && !self.additional {
            let text =
                "another reassignment is in progress; pass --additional to start this one too";
            return Err(Failure::line(text));
        }
        let mut present = layout.assignment();
        present.retain(|id, _| targets.contains_key(id));
        let mut resized = Vec::new();
        for (id, to) in targets {
            let refuse = |why: &str| Failure::line(format!("partition {} {why}", name(id)));
            let from = present.get(id).ok_or_else(|| refuse("does not exist"))?;
            to.iter().try_for_each(|broker| layout.node(*broker).map(drop))?;
            resized.extend((from.len() != to.len()).then_some(id));
        }
        self.check_resizing(&resized)?;
        Ok(present)
    }

    /// A saved file may be older than a change of the replication factor, and would undo it.
    fn check_resizing(&self, resized: &[&Partition]) -> Outcome {
        if resized.is_empty() || self.allow_replication_factor_change {
            return Ok(());
        }
        let text = format!("{} would get another replication factor", some_names(resized));
        if self.disallow_replication_factor_change {
            return Err(Failure::line(text));
        } else if !self.kafka_defaults {
            return Err(Failure::line(format!(
                "{text}; correct the file, or pass --allow-replication-factor-change"
            )));
        }
        let names = some_names(resized);
        millrace_engine::notice!(
            "millrace: warning: this changes the replication factor of {names}"
        );
        Ok(())
    }

    fn execute(&self, session: &mut Session, file: &PlanFile) -> Outcome {
        let Session { admin, layout, output } = session;
        let targets = file.assignment.iter().map(|(id, to)| (id.clone(), layout.nodes_of(to)));
        let targets: Assignment = targets.collect_map();
        let present = plan_file::format(&self.check(layout, &targets)?);
        let is_new =
            |id: &Partition, broker: &i32| !layout.partitions[id].replicas.contains(broker);
        if targets.iter().any(|(id, to)| to.iter().any(|broker| is_new(id, broker))) {
            read_rooms(admin, layout).check(&targets)?;
        }
        output.line(&format!("Current partition replica assignment\n\n{present}\n"))?;
        output.line("Save this to use as the --reassignment-json-file option during rollback")?;
        if self.throttle.or(self.replica_alter_log_dirs_throttle).is_some() {
            output.line(
                "Warning: You must run --verify periodically, until the reassignment completes, to \
                 ensure the throttle is removed.",
            )?;
        }
        if let Some(rate) = self.throttle {
            throttle::set(admin, layout, &targets, rate)?;
            output.line(&format!("The inter-broker throttle limit was set to {rate} B/s"))?;
        }
        if let Some(rate) = self.replica_alter_log_dirs_throttle {
            throttle::set_for_log_dirs(admin, layout, rate)?;
            output.line(&format!("The replica-alter-dir throttle limit was set to {rate} B/s"))?;
        }
        moves::start(admin, layout, &targets)?;
        let (plural, names) = (plural(targets.len()), list(targets.keys().map(name)));
        output.escaped_line(&format!(
            "Successfully started partition reassignment{plural} for {names}"
        ))?;
        file.directories
            .iter()
            .try_for_each(|(id, broker, path)| session.move_to(id, *broker, path))
    }

    fn verify(&self, session: &mut Session, file: &PlanFile) -> Outcome {
        let Session { layout, output, .. } = session;
        output.line("Status of partition reassignment:")?;
        let mut missed = BTreeSet::new();
        for (id, to) in &file.assignment {
            let now = layout.partitions.get(id).map(|it| &it.replicas[..]).unwrap_or_default();
            let (partition, to) = (name(id), layout.nodes_of(to));
            missed.extend((!layout.moving.contains_key(id) && now != to).then_some(id));
            output.escaped_line(&match layout.moving.contains_key(id) {
                true => format!("Reassignment of partition {partition} is still in progress."),
                false if now == to => {
                    format!("Reassignment of partition {partition} is completed.")
                }
                false => format!(
                    "There is no active reassignment of partition {partition}, but replica set is \
                     {} rather than {}.",
                    list(now),
                    list(to)
                ),
            })?;
        }
        let mut is_over = layout.moving.is_empty();
        for (id, broker, path) in &file.directories {
            let (now, is_moving) = session.directory_of(id, *broker)?;
            is_over &= !is_moving;
            missed.extend((!is_moving && now.as_ref() != Some(path)).then_some(id));
            let state = match is_moving {
                true => "is still in progress",
                false if now.as_ref() == Some(path) => "completed successfully",
                false => "is not in progress, and the replica is elsewhere",
            };
            session
                .output
                .escaped_line(&format!("Reassignment of replica {}-{broker} {state}.", name(id)))?;
        }
        session.output.line("")?;
        if is_over && !self.preserve_throttles {
            session.clear_throttles(file)?;
        }
        if missed.is_empty() || self.kafka_defaults {
            return Ok(());
        }
        let names = some_names(&Vec::from_iter(missed));
        Err(Failure::line(format!("the move of {names} was cancelled, replaced or never started")))
    }

    fn cancel(&self, session: &mut Session, file: &PlanFile) -> Outcome {
        let Session { admin, layout, output } = session;
        let active: Vec<_> =
            file.assignment.keys().filter(|id| layout.moving.contains_key(*id)).collect();
        let mut refused =
            admin.reassign(&active.iter().map(|id| ((*id).clone(), None)).collect_map())?;
        if !refused.is_empty() {
            // A retry finds no move if its first attempt has cancelled it, or if it has completed.
            let now = Layout::read(admin)?;
            refused
                .retain(|id, _| !layout.moving.get(id).is_some_and(|it| is_undone(&now, id, it)));
        }
        if let Some(error) = refused.values().next() {
            let names = some_names(&refused.keys().collect::<Vec<_>>());
            return Err(Failure::line(format!(
                "cannot cancel the reassignment of {names}: {error}"
            )));
        }
        let (plural, names) = (plural(active.len()), list(active.iter().map(|id| name(id))));
        output.escaped_line(&match active.is_empty() {
            true => "None of the specified partition reassignments are active.".to_owned(),
            false => format!("Successfully cancelled partition reassignment{plural} for: {names}"),
        })?;
        for (id, broker, _) in &file.directories {
            if let (Some(path), true) = session.directory_of(id, *broker)? {
                session.move_to(id, *broker, &path)?;
            }
        }
        if self.preserve_throttles { Ok(()) } else { session.clear_throttles(file) }
    }
}

/// Whether the partition has the replicas that it had before the move.
fn is_undone(now: &Layout, id: &Partition, moving: &Reassignment) -> bool {
    let old = BTreeSet::from_iter(moving.replicas.iter().filter(|it| !moving.adding.contains(it)));
    !now.moving.contains_key(id)
        && now.partitions.get(id).is_some_and(|it| BTreeSet::from_iter(&it.replicas) == old)
}

/// A broker that does not answer must not keep an operator from moving replicas off it.
fn read_rooms(admin: &mut Admin, layout: &Layout) -> Rooms {
    let mut disks = BTreeMap::new();
    for (id, node) in layout.nodes.iter().filter(|(_, node)| node.is_online) {
        match Disks::read(admin, &node.listed_as) {
            Ok(read) => drop(disks.insert(*id, read)),
            Err(error) => millrace_engine::notice!(
                "millrace: warning: the free space of broker {id} is not checked: {error}"
            ),
        }
    }
    Rooms::new(layout, &disks)
}

fn plural(count: usize) -> &'static str {
    if count == 1 { "" } else { "s" }
}

impl Session {
    fn list(&mut self) -> Outcome {
        if self.layout.moving.is_empty() {
            return self.output.line("No partition reassignments found.");
        }
        self.output.line("Current partition reassignments:")?;
        for (id, it) in &self.layout.moving {
            let lists =
                [("replicas", &it.replicas), ("adding", &it.adding), ("removing", &it.removing)];
            let lists = lists.into_iter().filter(|(_, brokers)| !brokers.is_empty());
            let parts: Vec<_> =
                lists.map(|(what, brokers)| format!("{what}: {}.", list(brokers))).collect();
            self.output.escaped_line(&format!("{}: {}", name(id), parts.join(" ")))?;
        }
        Ok(())
    }

    fn clear_throttles(&mut self, file: &PlanFile) -> Outcome {
        let topics: BTreeSet<&str> = file.assignment.keys().map(|id| &*id.0).collect();
        let online: Vec<_> =
            self.layout.nodes.keys().filter(|id| self.layout.is_online(**id)).collect();
        for (kind, count, names) in
            [("broker", online.len(), list(&online)), ("topic", topics.len(), list(&topics))]
        {
            let line =
                format!("Clearing {kind}-level throttles on {kind}{} {names}", plural(count));
            (count > 0).then_some(line).iter().try_for_each(|it| self.output.escaped_line(it))?;
        }
        throttle::clear(&mut self.admin, &self.layout, &topics)
    }

    /// The log directory of a replica, and whether it is being moved to another.
    fn directory_of(&mut self, id: &Partition, broker: i32) -> Outcome<(Option<String>, bool)> {
        let dirs = self.admin.log_dirs(broker)?;
        let find = |is_future: bool| {
            dirs.iter().find(|dir| {
                dir.logs
                    .iter()
                    .any(|it| (&*it.topic, it.partition, it.is_future) == (&id.0, id.1, is_future))
            })
        };
        Ok((find(false).map(|dir| dir.path.clone()), find(true).is_some()))
    }

    fn move_to(&mut self, id: &Partition, broker: i32, path: &str) -> Outcome {
        let start = Instant::now();
        while let Err(error) = self.admin.move_replica(broker, &id.0, id.1, path) {
            if !error.is_retriable() || start.elapsed() > REPLICA_TIMEOUT {
                return Err(error.during(&format!("moving {} to {path}", name(id))).into());
            }
            thread::sleep(POLL);
        }
        self.output.escaped_line(&format!(
            "Successfully started moving log directory to {path} for replica {} with broker \
             {broker}",
            name(id)
        ))
    }
}
