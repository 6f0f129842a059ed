//! Shows a plan, carries it out, and follows its progress.

use std::{
    collections::BTreeSet,
    thread,
    time::{Duration, Instant},
};

use clap::Args;
use indicatif::{HumanBytes, ProgressBar, ProgressStyle};
use millrace_engine::{
    group::OFFSETS_TOPIC,
    meta::{AUDIT_TOPIC, SCHEMAS_TOPIC},
    txn::TRANSACTION_STATE_TOPIC,
    types::lean::LeanCollect,
};
use millrace_net::client::admin::Admin;

use super::{
    layout::{
        Assignment, Layout, POLL, Partition, Sizes, counted, list, name, sizes_on, some_names,
    },
    paused_copies, throttle,
};
use crate::{
    bootstrap::Administration,
    failure::{Failure, Outcome},
    json::Json,
    output::Output,
    quantity,
    table::Table,
};

/// How often progress is printed if standard error is no terminal.
const REPORT_INTERVAL: Duration = Duration::from_secs(10);

/// The topics to which a cluster adds replicas by itself.
const GROWING_TOPICS: [&str; 4] =
    [OFFSETS_TOPIC, TRANSACTION_STATE_TOPIC, SCHEMAS_TOPIC, AUDIT_TOPIC];

/// The flags of the commands that move replicas.
#[derive(Debug, Args)]
pub(crate) struct Moving {
    #[command(flatten)]
    pub administration: Administration,
    /// Limit what each broker sends and receives for the moves, in bytes per second, such as 50MiB
    #[arg(long, value_name = "BYTES", value_parser = rate)]
    pub throttle: Option<usize>,
    /// Print the plan and change nothing
    #[arg(long)]
    pub dry_run: bool,
    /// Print the result as JSON
    #[arg(long)]
    pub json: bool,
}

/// A throttle. At 0 nothing would ever be copied.
pub(crate) fn rate(text: &str) -> Result<usize, String> {
    let rate = quantity::bytes(text.trim_end_matches("/s"))?;
    if rate == 0 { Err("expected a rate above 0".to_owned()) } else { Ok(rate) }
}

/// The partitions whose replicas change.
#[derive(Default)]
pub(crate) struct Plan {
    /// The present replicas, the new ones, and the bytes to copy.
    moves: Vec<(Partition, Vec<i32>, Vec<i32>, u64)>,
}

impl Plan {
    /// What differs between the cluster and `wanted`. It is refused if a partition has no replica
    /// to copy from, or would keep none that is online.
    pub(crate) fn new(layout: &Layout, sizes: &Sizes, wanted: &Assignment) -> Outcome<Self> {
        let (mut moves, mut leaderless, mut stranded) = (Vec::new(), Vec::new(), Vec::new());
        let present = layout.assignment();
        for (id, from) in &present {
            let Some(to) = wanted.get(id).filter(|to| *to != from) else { continue };
            let leader = layout.partitions[id].leader;
            leaderless.extend((leader < 0).then_some(id));
            stranded.extend((!to.iter().any(|it| layout.is_online(*it))).then_some(id));
            let copies = to.iter().filter(|it| !from.contains(it)).count() as u64;
            let bytes = copies * sizes.get(&(id.clone(), leader)).unwrap_or(&0);
            moves.push((id.clone(), from.clone(), to.clone(), bytes));
        }
        let refuse = |partitions: &[&Partition], why: &str| match partitions.is_empty() {
            true => Ok(()),
            false => Err(Failure::line(format!("cannot move {}: {why}", some_names(partitions)))),
        };
        refuse(&leaderless, "the last complete copy is offline; start a broker that has it")?;
        refuse(&stranded, "that would remove the last copy that is online; add a broker first")?;
        Ok(Self { moves })
    }

    pub(crate) fn is_empty(&self) -> bool {
        self.moves.is_empty()
    }

    pub(crate) fn targets(&self) -> Assignment {
        self.moves.iter().map(|(id, _, to, _)| (id.clone(), to.clone())).collect_map()
    }

    pub(crate) fn json(&self) -> Json {
        let of = |(id, from, to, bytes): &(Partition, Vec<i32>, Vec<i32>, u64)| {
            Json::Object(vec![
                ("topic", (&*id.0).into()),
                ("partition", id.1.into()),
                ("from", from[..].into()),
                ("to", to[..].into()),
                ("bytes", (*bytes).into()),
            ])
        };
        self.moves.iter().map(of).collect()
    }

    /// Prints a summary, and with `in_full` every move.
    pub(crate) fn print(&self, in_full: bool) -> Outcome {
        let mut output = Output::new();
        if in_full && !self.is_empty() {
            let mut table = Table::new(&["PARTITION", "FROM", "TO", "TO-COPY"].map(|it| (it, 0)));
            for (id, from, to, bytes) in &self.moves {
                table.row(vec![name(id), list(from), list(to), HumanBytes(*bytes).to_string()]);
            }
            table.print_lines(&mut output)?;
        }
        let bytes = HumanBytes(self.moves.iter().map(|it| it.3).sum());
        let partitions = counted(self.moves.len(), "partition");
        output.line(&format!("Plan: reassign {partitions} and copy {bytes}."))?;
        if let fewer @ 1.. = self.moves.iter().filter(|it| it.2.len() < it.1.len()).count() {
            let partitions = counted(fewer, "partition");
            output
                .line(&format!("Warning: this lowers the replication factor of {partitions}."))?;
        }
        output.flush()
    }
}

/// Starts moving the partitions, unless their replicas have changed since `layout`, on which the
/// plan is based. The controller keeps the number of replicas unless the plan changes it. The error
/// names the partitions that were refused.
pub(crate) fn start(admin: &mut Admin, layout: &Layout, targets: &Assignment) -> Outcome {
    if targets.is_empty() {
        return Ok(());
    }
    let planned_from = layout.assignment();
    let now = Layout::read(admin)?.assignment();
    let changed = targets.keys().filter(|id| now.get(*id) != planned_from.get(*id));
    let changed: Vec<_> = changed.collect();
    if !changed.is_empty() {
        return Err(Failure::line(format!(
            "the replicas of {} have just changed, so no move was started; repeat the command",
            some_names(&changed)
        )));
    }
    let those = |is_resized: bool| {
        let differs =
            |id: &Partition, to: &[i32]| now.get(id).is_some_and(|it| it.len() != to.len());
        let those = targets.iter().filter(|(id, to)| differs(id, to) == is_resized);
        those.map(|(id, to)| (id.clone(), Some(to.clone()))).collect_map()
    };
    let mut refused = admin.reassign_without_resizing(&those(false))?;
    refused.extend(admin.reassign(&those(true))?);
    let Some(error) = refused.values().next() else { return Ok(()) };
    let names = some_names(&refused.keys().collect::<Vec<_>>());
    Err(Failure::line(format!("cannot reassign {names}: {error}")))
}

/// The bytes that the new replicas of a partition have, and the bytes that they need.
pub(crate) fn progress(layout: &Layout, sizes: &Sizes, id: &Partition) -> (u64, u64) {
    let size = |broker: &i32| *sizes.get(&(id.clone(), *broker)).unwrap_or(&0);
    let needed = layout.partitions.get(id).map_or(0, |info| size(&info.leader));
    let adding = layout.moving.get(id).map(|it| &it.adding[..]).unwrap_or_default();
    (adding.iter().map(|it| size(it).min(needed)).sum(), adding.len() as u64 * needed)
}

impl Moving {
    /// Starts the plan, and waits until it and all earlier reassignments have ended. Fails if one
    /// of them was cancelled.
    pub(crate) fn carry_out(
        &self,
        admin: &mut Admin,
        layout: &Layout,
        plan: &Plan,
    ) -> Outcome<Layout> {
        let targets = plan.targets();
        if let Some(rate) = self.throttle {
            throttle::set(admin, layout, &targets, rate)?;
        }
        let mut awaited = layout.assignment();
        awaited.retain(|id, _| layout.moving.contains_key(id));
        awaited.extend(targets.clone());
        let outcome = start(admin, layout, &targets).and_then(|()| follow(admin, &awaited));
        if self.throttle.is_none() {
            return outcome;
        }
        // A throttle that stayed would keep followers from catching up later.
        let cleared = Layout::read(admin).map_err(Failure::from).and_then(|now| {
            if !now.moving.is_empty() {
                return Err(Failure::line("other reassignments are in progress"));
            }
            let topics = targets.keys().chain(layout.moving.keys()).map(|id| &*id.0);
            throttle::clear_between_brokers(admin, &now, &topics.collect::<BTreeSet<_>>())
        });
        if cleared.is_err() {
            millrace_engine::notice!(
                "millrace: the throttle is still set; repeat the command with --throttle to \
                 remove it"
            );
        }
        outcome
    }
}

/// Waits until no reassignment is in progress. Fails if one of `targets` has ended elsewhere.
fn follow(admin: &mut Admin, targets: &Assignment) -> Outcome<Layout> {
    let style = ProgressStyle::with_template("{wide_bar} {bytes}/{total_bytes}, {msg}");
    let bar = ProgressBar::new(0).with_style(style.expect("a valid template"));
    let (mut reported, mut changed, mut total) = (Instant::now(), Instant::now(), 0);
    loop {
        let layout = Layout::read(admin)?;
        if layout.moving.is_empty() {
            // A broker may not have heard of a move yet.
            let missed = targets.iter().filter(|(id, to)| has_missed(&layout, id, to));
            let missed: Vec<_> = missed.map(|it| it.0).collect();
            if missed.is_empty() {
                bar.finish_and_clear();
                return Ok(layout);
            } else if changed.elapsed() > REPORT_INTERVAL / 2 {
                bar.finish_and_clear();
                let names = some_names(&missed);
                return Err(Failure::line(format!(
                    "the reassignment of {names} was cancelled or replaced"
                )));
            }
        } else {
            // A broker that has just died is still listed, and the next round does without it.
            let disks = layout.disks(admin).unwrap_or_default();
            let sizes = sizes_on(&disks);
            let left = layout.moving.keys().map(|id| progress(&layout, &sizes, id));
            let left: u64 = left.map(|(done, needed)| needed - done).sum();
            (total, changed) = (left.max(total), Instant::now());
            let text = describe(&layout, &paused_copies::redirect(admin, &layout, &disks, &sizes));
            if bar.is_hidden() && reported.elapsed() >= REPORT_INTERVAL {
                reported = Instant::now();
                millrace_engine::notice!(info: "millrace: {} to copy, {text}", HumanBytes(left));
            }
            bar.set_length(total);
            bar.set_position(total - left);
            bar.set_message(text);
        }
        // Reading 100,000 partitions takes a while, and must leave the brokers time for clients.
        thread::sleep(POLL + POLL * u32::try_from(layout.partitions.len() / 2_000).unwrap_or(0));
    }
}

/// Whether a partition that is not moving has other replicas than `to`.
fn has_missed(layout: &Layout, id: &Partition, to: &[i32]) -> bool {
    layout.partitions.get(id).map(|it| &it.replicas[..]).is_some_and(|now| {
        let has_grown = GROWING_TOPICS.contains(&&*id.0)
            && now.len() > to.len()
            && to.iter().all(|broker| now.contains(broker));
        now != to && !has_grown
    })
}

/// `full` are the brokers on which a copy waits for free space.
fn describe(layout: &Layout, full: &BTreeSet<i32>) -> String {
    let adding = layout.moving.values().flat_map(|it| &it.adding);
    let offline: BTreeSet<_> = adding.filter(|id| !layout.is_online(**id)).collect();
    let mut parts = vec![format!("{} left", counted(layout.moving.len(), "partition"))];
    if !offline.is_empty() {
        parts.push(format!("waiting for broker {}", list(offline)));
    }
    if !full.is_empty() {
        parts.push(format!("waiting for free space on broker {}", list(full)));
    }
    parts.join(", ")
}
