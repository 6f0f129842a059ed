//! The steps of a cut-over from a source that responds.
//!
//! Writes are paused from step 2 on, so step 1 does everything that can be done earlier.

use std::{
    collections::BTreeMap,
    sync::Arc,
    thread,
    time::{Duration, Instant},
};

use millrace_engine::types::lean::LeanCollect;
use millrace_net::client::{
    admin::{Admin, End, MirrorChange, MirrorEnd, PartitionOffsets},
    group::Partitions,
};

use super::{
    fence::{Fence, final_ends},
    topics::{Topics, note_key, shown},
};
use crate::{
    failure::{Failure, Outcome},
    mirror::{
        check::{self, Report},
        copier::{Copier, Options},
        dialog::{Steps, advised, hold, list, none_of, say, wait},
        inventory::Inventory,
        late_records,
        selection::Selection,
        sides::Sides,
        sync::{self, Syncer, notes::Notes, offsets},
        verify,
    },
};

const STEPS: Steps = Steps(&[
    "catch up, and wait until no group reads the topics",
    "fence the topics, which pauses writes",
    "copy the last records",
    "verify the last records",
    "copy the group offsets",
    "open the copies for writing",
]);

/// The lag is small if the copy reaches the source's ends within this time.
const SMALL_LAG: Duration = Duration::from_secs(1);

/// The note with the time of a topic's last `--cancel`.
pub const CANCELLED: &str = "cancelled";

/// Connections to both clusters.
#[derive(Debug)]
pub struct Pair {
    pub source: Admin,
    pub target: Admin,
    pub source_id: String,
}

impl Pair {
    /// Connects. `advice` is for a source that does not respond.
    pub fn connect(sides: &Sides, advice: &str) -> Outcome<Self> {
        let target = check::connect_target(&sides.target)?;
        let mut source = sides.source.admin().map_err(|it| advised(it, advice))?;
        Ok(Self { source_id: sync::cluster_id(&mut source)?, source, target })
    }

    /// Fails if the source has records after the cut-over of `topics`.
    pub fn refuse_late_records(&mut self, topics: &Topics) -> Outcome {
        let inventory = Inventory::of(&mut self.source, &mut self.target)?;
        let late =
            late_records::find(&mut self.source, &inventory, &Selection::of(topics.names()))?;
        list(late.iter().map(|(key, text)| format!("{}: {text}", shown(key))));
        none_of("the source has records after the cut-over", late.keys().map(shown))
            .map_err(Failure::Line)
    }

    /// The target's notes about the source.
    pub fn notes(&mut self) -> Outcome<Notes> {
        Ok(Notes::read(&mut self.target, &self.source_id)?)
    }
}

/// A cut-over that the operator has confirmed.
#[derive(Debug)]
pub struct Handover {
    pair: Pair,
    fence: Fence,
    timeout: Duration,
    checks_producer_ids: bool,
    /// What the operator was warned of.
    report: Report,
    /// The notes at the start, which tell a new cancellation from an earlier one.
    first_notes: Notes,
}

impl Handover {
    /// Shows the plan, and asks the operator.
    pub fn confirm(
        mut pair: Pair,
        report: Report,
        (is_confirmed, timeout): (bool, Duration),
        checks_producer_ids: bool,
    ) -> Outcome<Self> {
        report.refuse_problems()?;
        list(report.warnings());
        let fence = Fence::choose(&mut pair.source)?;
        say(format!("Fence: {}", fence.describe()));
        STEPS.confirm(is_confirmed)?;
        Ok(Self { first_notes: pair.notes()?, pair, fence, timeout, checks_producer_ids, report })
    }

    /// Moves the topics with these sorted names.
    pub fn run(mut self, sides: &Sides, names: &[String], options: Options) -> Outcome {
        STEPS.start(1);
        self.describe(names)?.change(&mut self.pair.target, &MirrorChange::Resume)?;
        let copier = Copier::start(sides, Selection::of(names), options)?;
        let (topics, copied) = self.prepare(&copier, names)?;
        self.refuse_cancelled(&topics)?;
        // The source may have got its first transactional ID since the plan.
        self.fence = self.fence.renewed(&mut self.pair.source)?;

        let paused = Instant::now();
        let advice = "the topics may still be fenced: repeat the command, or undo it with --cancel";
        let ends =
            self.switch(sides, &copier, &topics, &copied).map_err(|it| advised(it, advice))?;
        say(format!("writes paused for {} ms", paused.elapsed().as_millis()));
        drop(copier);

        let advice = "the copies are open for writing";
        self.watch(names, &ends).map_err(|it| advised(it, advice))?;
        say(format!("Done. Start the clients with bootstrap.servers={}", sides.target));
        Ok(())
    }

    fn describe(&mut self, names: &[String]) -> Outcome<Topics> {
        let Pair { target, source_id, .. } = &mut self.pair;
        Topics::describe(target, |name, it| {
            sync::is_from(it, source_id)
                && names.binary_search_by_key(&name, String::as_str).is_ok()
        })
    }

    fn refuse_cancelled(&mut self, topics: &Topics) -> Outcome {
        let notes = self.pair.notes()?;
        let cancelled = topics.only(|_, it| {
            let key = note_key(CANCELLED, it);
            notes.get(&key) != self.first_notes.get(&key)
        });
        if !cancelled.is_empty() {
            topics.change(&mut self.pair.target, &MirrorChange::Resume)?;
        }
        none_of("the cut-over was cancelled", cancelled.names()).map_err(Failure::Line)
    }

    /// Step 1. Returns the topics, and how far they have been copied.
    fn prepare(
        &mut self,
        copier: &Copier,
        names: &[String],
    ) -> Outcome<(Topics, PartitionOffsets)> {
        let topics = self.describe(names)?;
        refuse_stopped(copier)?;
        none_of("cannot copy", names.iter().filter(|it| topics.get(it).is_none()))
            .map_err(Failure::Line)?;
        let partitions = topics.partitions();
        wait(self.timeout, || {
            refuse_stopped(copier)?;
            self.refuse_cancelled(&topics)?;
            idle_groups(&mut self.pair.source, &partitions, &offsets::Groups::new())
        })?;
        self.catch_up(copier, &partitions)?;
        let mut notes = self.pair.notes()?;
        let Pair { source, target, .. } = &mut self.pair;
        Syncer::default().pass(source, target, &topics.partitions())?;
        self.fence.prepare((source, target), &mut notes, &topics)?;
        if self.checks_producer_ids {
            refuse_shared_ids(&target.mirror_ends(&partitions)?)?;
        }
        refuse_changed(source, &topics)?;
        Ok((topics, self.catch_up(copier, &partitions)?))
    }

    /// Waits until the lag is small. Returns ends of the source that the copy has reached.
    fn catch_up(&mut self, copier: &Copier, partitions: &Partitions) -> Outcome<PartitionOffsets> {
        let Pair { source, target, .. } = &mut self.pair;
        let mut goal = source.partition_ends(partitions, End::HighWatermark)?;
        let mut set_at = Instant::now();
        wait(self.timeout, || {
            let is_checked = copier.is_checked();
            refuse_stopped(copier)?;
            let ours = target.partition_ends(partitions, End::HighWatermark)?;
            let behind = partitions.iter().filter(|it| !is_checked || ours.get(it) < goal.get(it));
            let reached = none_of("the copy to catch up", behind.map(shown));
            if reached.is_err() && set_at.elapsed() > SMALL_LAG {
                goal = source.partition_ends(partitions, End::HighWatermark)?;
                set_at = Instant::now();
            }
            Ok(reached)
        })?;
        Ok(goal)
    }

    /// Steps 2 to 6. Returns the offsets of the cut-over.
    fn switch(
        &mut self,
        sides: &Sides,
        copier: &Copier,
        topics: &Topics,
        copied: &PartitionOffsets,
    ) -> Outcome<PartitionOffsets> {
        STEPS.start(2);
        self.fence.raise(&mut self.pair.source, topics, self.timeout)?;
        STEPS.start(3);
        let ends = self.drain(copier, topics)?;

        STEPS.start(4);
        // One earlier offset is included, so that a repeated cut-over compares something too.
        let new = ends.iter().filter(|(_, end)| **end > 0).map(|(key, end)| {
            (key.clone(), copied.get(key).map_or(0, |it| (*it).clamp(1, *end) - 1)..*end)
        });
        let differences = verify::differences(sides, &new.collect_map())?;
        let differences = differences.iter().map(|(key, it)| format!("{} ({it})", shown(key)));
        none_of("the copy differs from the source", differences).map_err(Failure::Line)?;

        STEPS.start(5);
        let (Pair { source, target, .. }, partitions) = (&mut self.pair, topics.partitions());
        let known = offsets::survey(target, &partitions, false)?;
        let groups = wait(self.timeout, || idle_groups(source, &partitions, &known))?;
        list(offsets::cap(target, &ends)?);
        let (mut ids, lines): (Vec<_>, Vec<_>) =
            offsets::copy(&groups, target, &ends)?.into_iter().unzip();
        list(lines);
        ids.dedup();
        ids.retain(|id| !self.report.warns_of_group(id));
        none_of("the offsets of these groups differ, which the plan did not show", ids)
            .map_err(Failure::Line)?;

        STEPS.start(6);
        refuse_stopped(copier)?;
        self.open(topics, &ends).map(|()| ends)
    }

    /// Waits until the source's ends stand still and the copy has reached them.
    fn drain(&mut self, copier: &Copier, topics: &Topics) -> Outcome<PartitionOffsets> {
        let (Pair { source, target, .. }, partitions) = (&mut self.pair, topics.partitions());
        let (mut last, mut since) = (PartitionOffsets::new(), Instant::now());
        wait(self.timeout, || {
            refuse_stopped(copier)?;
            self.fence.check(source, topics)?;
            match self.fence.ends(source, &partitions)? {
                Ok(ends) if ends == last => {}
                Ok(ends) => (last, since) = (ends, Instant::now()),
                Err(awaited) => return Ok(Err(awaited)),
            }
            if since.elapsed() < self.fence.settling_time() {
                return Ok(Err("the source's logs to stop growing".to_owned()));
            }
            let ours = target.partition_ends(&partitions, End::HighWatermark)?;
            Ok(none_of("the last records", unequal(&ours, &last)))
        })?;
        Ok(last)
    }

    /// Seals the copies, checks both sides once more, and opens them.
    fn open(&mut self, topics: &Topics, ends: &PartitionOffsets) -> Outcome {
        topics.change(&mut self.pair.target, &MirrorChange::Seal)?;
        hold("seal");
        self.refuse_cancelled(topics)?;
        let (Pair { source, target, .. }, partitions) = (&mut self.pair, topics.partitions());
        let (ours, logs) = wait(self.timeout, || {
            self.fence.check(source, topics)?;
            let logs = target.mirror_ends(&partitions)?;
            Ok(final_ends(&logs).map(|ends| (ends, logs)))
        })?;
        let open = logs.iter().filter(|it| it.1.has_open_transaction).map(|it| shown(it.0));
        none_of("the copy has an open transaction", open).map_err(Failure::Line)?;
        if self.checks_producer_ids {
            refuse_shared_ids(&logs)?;
        }
        refuse_changed(source, topics)?;
        let theirs = wait(self.timeout, || self.fence.ends(source, &partitions))?;
        let moved = unequal(&theirs, ends).chain(unequal(&ours, ends));
        none_of("records arrived after the fence", moved).map_err(Failure::Line)?;
        topics.open(target, ends)
    }

    fn watch(&mut self, names: &[String], ends: &PartitionOffsets) -> Outcome {
        thread::sleep(self.fence.settling_time() + offsets::FRESH * 2);
        let topics = self.describe(names)?;
        let Pair { source, target, .. } = &mut self.pair;
        // A `mirror run` that was in the middle of a pass may have committed older offsets.
        offsets::copy(&offsets::survey(source, &topics.partitions(), true)?, target, ends)?;
        self.pair.refuse_late_records(&topics)?;
        self.fence.check(&mut self.pair.source, &topics)
    }
}

/// The groups with their final offsets in `partitions`, or what they still wait for.
pub fn idle_groups(
    admin: &mut Admin,
    partitions: &Partitions,
    known: &offsets::Groups,
) -> Outcome<Result<offsets::Groups, String>> {
    let mut groups = offsets::survey(admin, partitions, true)?;
    let active = offsets::active(admin, &groups, partitions)?;
    if let Err(awaited) = none_of("the consumers of these groups to stop", active) {
        return Ok(Err(awaited));
    }
    // A member may have committed and left since the survey.
    if groups.values().any(|it| !it.is_empty) {
        groups = offsets::survey(admin, partitions, true)?;
    }
    // No broker lists a group while its coordinator moves.
    for (id, _) in
        known.iter().filter(|(id, it)| !it.offsets.is_empty() && !groups.contains_key(*id))
    {
        match admin.group_offsets(id) {
            Ok(found) if found.keys().any(|it| partitions.contains(it)) => {
                return Ok(Err(format!("the coordinator of group {id}")));
            }
            Err(error) if error.is_retriable() => return Err(error.into()),
            _ => {}
        }
    }
    let pending = groups.iter().filter(|(_, it)| !it.pending.is_empty()).map(|(id, _)| id);
    Ok(none_of("open transactions with offsets of these groups", pending).map(|()| groups))
}

fn unequal<'a>(
    one: &'a PartitionOffsets,
    other: &'a PartitionOffsets,
) -> impl Iterator<Item = String> + 'a {
    other.iter().filter(|(key, end)| one.get(key) != Some(end)).map(|(key, _)| shown(key))
}

fn refuse_stopped(copier: &Copier) -> Outcome {
    let stopped = copier.stopped().into_iter().map(|(key, why)| format!("{} ({why})", shown(&key)));
    none_of("the copy has stopped", stopped).map_err(Failure::Line)
}

/// Fails if a topic of the source has another ID or partition count than its copy.
fn refuse_changed(source: &mut Admin, topics: &Topics) -> Outcome {
    let theirs = source.metadata(Some(&topics.names()))?.topics;
    let changed = topics.only(|name, ours| {
        theirs.get(name).is_none_or(|it| {
            check::is_recreated(it, ours)
                || usize::try_from(ours.partitions) != Ok(it.partitions.len())
        })
    });
    let what = "the source has recreated these topics, or has another partition count";
    none_of(what, changed.names()).map_err(Failure::Line)
}

/// Fails if a log knows a producer ID that both clusters have given out.
pub fn refuse_shared_ids(logs: &BTreeMap<(Arc<str>, i32), MirrorEnd>) -> Outcome {
    let shared = logs
        .iter()
        .filter_map(|(key, it)| Some(format!("{} in {}", it.shared_producer_id?, shown(key))));
    none_of("both clusters have given out these producer IDs", shared).map_err(|line| {
        Failure::line(format!(
            "{line}; new records could be dropped as duplicates, so restart the producers that \
             used the target before its first mirror, and then pass --producers-restarted"
        ))
    })
}

/// The ends of all partitions that the source has of `topics`.
pub fn source_ends(source: &mut Admin, topics: &Topics) -> Outcome<PartitionOffsets> {
    let theirs = source.metadata(Some(&topics.names()))?.topics;
    let partitions = theirs.values().flat_map(|topic| {
        topic.partitions.iter().map(|it| (topic.name.as_str().into(), it.partition))
    });
    Ok(source.partition_ends(&partitions.collect(), End::HighWatermark)?)
}
