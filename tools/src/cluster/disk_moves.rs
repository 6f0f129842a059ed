//! Plans the moves between log directories for all brokers, shows them and carries them out.

use std::{collections::BTreeMap, thread};

use indicatif::HumanBytes;
use millrace_net::client::admin::{Admin, LogDir};

use super::{
    disk_planner::{self, DiskMeasure, DiskMove},
    disks::Disks,
    layout::{Assignment, Layout, POLL, Partition, counted, name, some_names},
    throttle,
};
use crate::{
    failure::{Failure, Outcome},
    json::Json,
    output::Output,
    table::Table,
};

/// Whether the replica is at its destination, or has left the broker. A directory that has failed
/// lists no replicas.
fn is_done(dirs: &[LogDir], it: &DiskMove) -> bool {
    let has_replica = |dir: &LogDir| {
        dir.logs.iter().any(|log| (&*log.topic, log.partition) == (&it.id.0, it.id.1))
    };
    let has_failed =
        |dir: &LogDir| dir.failure.is_some() && [&it.from, &it.to].contains(&&dir.path);
    !dirs.iter().any(|dir| has_failed(dir) || (dir.path != it.to && has_replica(dir)))
}

/// See the module.
pub(crate) struct DiskPlan {
    /// The moves of each broker, with the broker ID to ask for each.
    moves: BTreeMap<i32, Vec<(DiskMove, i32)>>,
    /// The brokers with a disk that has no room for some replica.
    pub short_of_space: Vec<i32>,
}

impl DiskPlan {
    /// Replicas that `wanted` takes off their broker do not count.
    pub(crate) fn read(
        admin: &mut Admin,
        (layout, wanted): (&Layout, &Assignment),
        measure: DiskMeasure<'_>,
        is_movable: impl Fn(&Partition) -> bool,
    ) -> Outcome<Self> {
        let mut moves = BTreeMap::new();
        let mut short_of_space = Vec::new();
        for (id, Disks { mut dirs, listed_as }) in layout.disks(admin)? {
            let stays =
                |partition: Partition| wanted.get(&partition).is_some_and(|it| it.contains(&id));
            dirs.iter_mut().for_each(|dir| {
                dir.logs.retain(|it| stays((it.topic.as_str().into(), it.partition)))
            });
            let planned = disk_planner::plan(&dirs, measure, &is_movable);
            if disk_planner::lacks_room(&dirs, &planned, &is_movable) {
                short_of_space.push(id);
            }
            let planned = planned.into_iter().map(|it| (listed_as[&it.id], it));
            moves.insert(id, planned.map(|(id, it)| (it, id)).collect());
        }
        Ok(Self { moves, short_of_space })
    }

    fn moves(&self) -> impl Iterator<Item = (i32, &DiskMove)> {
        self.moves.iter().flat_map(|(broker, moves)| moves.iter().map(|it| (*broker, &it.0)))
    }

    pub(crate) fn json(&self) -> Json {
        let of = |(broker, it): (i32, &DiskMove)| {
            Json::Object(vec![
                ("topic", (&*it.id.0).into()),
                ("partition", it.id.1.into()),
                ("broker", broker.into()),
                ("from", it.from.as_str().into()),
                ("to", it.to.as_str().into()),
                ("bytes", it.bytes.into()),
            ])
        };
        self.moves().map(of).collect()
    }

    /// Prints a summary, and with `in_full` every move. An empty plan prints nothing.
    pub(crate) fn print(&self, in_full: bool) -> Outcome {
        let (mut output, count) = (Output::new(), self.moves().count());
        if count > 0 && in_full {
            let mut table =
                Table::new(&["PARTITION", "BROKER", "FROM", "TO", "TO-COPY"].map(|it| (it, 0)));
            for (broker, DiskMove { id, from, to, bytes }) in self.moves() {
                let size = HumanBytes(*bytes).to_string();
                table.row(vec![name(id), broker.to_string(), from.clone(), to.clone(), size]);
            }
            table.print(&mut output)?;
        }
        if count > 0 {
            let (replicas, bytes) =
                (counted(count, "replica"), HumanBytes(self.moves().map(|it| it.1.bytes).sum()));
            output.line(&format!(
                "Plan: move {replicas} to other log directories and copy {bytes}."
            ))?;
        }
        output.flush()
    }

    /// Starts the moves, and waits until they and all earlier ones have ended.
    pub(crate) fn carry_out(
        &self,
        admin: &mut Admin,
        layout: &Layout,
        rate: Option<usize>,
    ) -> Outcome {
        rate.map_or(Ok(()), |rate| throttle::set_for_log_dirs(admin, layout, rate))?;
        let outcome = self.start(admin).and_then(|()| self.follow(admin, layout));
        outcome.and(rate.map_or(Ok(()), |_| throttle::clear_for_log_dirs(admin, layout)))
    }

    fn start(&self, admin: &mut Admin) -> Outcome {
        for (DiskMove { id, to, .. }, broker) in self.moves.values().flatten() {
            let started = admin.move_replica(*broker, &id.0, id.1, to);
            started.map_err(|error| error.during(&format!("moving {} to {to}", name(id))))?;
        }
        Ok(())
    }

    fn follow(&self, admin: &mut Admin, layout: &Layout) -> Outcome {
        for (broker, moves) in &self.moves {
            // A copy shows only once it has begun, and is missing for a moment at its end.
            let mut quiet_polls = 0;
            loop {
                let disks = Disks::read(admin, &layout.node(*broker)?.listed_as)?;
                quiet_polls = if disks.has_copies() { 0 } else { quiet_polls + 1 };
                let left =
                    moves.iter().filter(|it| quiet_polls > 0 && !is_done(&disks.dirs, &it.0));
                let left: Vec<_> = left.map(|it| &it.0.id).collect();
                if quiet_polls > 0 && left.is_empty() {
                    break;
                } else if quiet_polls > QUIET_POLLS_MAX {
                    let names = some_names(&left);
                    let text = format!("broker {broker} has not moved {names}; its log says why");
                    return Err(Failure::line(text));
                }
                thread::sleep(POLL);
            }
        }
        Ok(())
    }
}

/// A move has failed if its broker has shown no copy for so many polls.
const QUIET_POLLS_MAX: u32 = 100;
