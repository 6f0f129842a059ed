//! What the journals of a group's consumers prove together: every record was read, no partition had
//! two owners, and no committed offset went back.
//!
//! Owns the three proofs. Knows neither clients nor brokers. Consumers are not told the generation
//! of their group, so ownership is a matter of time: who had a partition must have given it back,
//! or be dead, before another gets it. Otherwise the broker must have heard nothing of it for so
//! long that its session was over, which its acknowledged commits disprove.

use std::collections::BTreeMap;

use crate::journal::{Event, Life};

#[cfg(test)]
mod tests;

/// What is known of a group beside its journals.
#[derive(Clone, Debug)]
pub(crate) struct Facts {
    /// Records of each partition.
    pub sent: BTreeMap<i32, i64>,
    /// What the group has committed in the end.
    pub committed: BTreeMap<i32, i64>,
    /// A member that was heard of this much before cannot be taken for dead, in microseconds.
    pub session_us: u64,
}

/// The time in which a consumer had a partition.
#[derive(Debug)]
struct Stint {
    /// Whose it was: an index into the lives.
    owner: usize,
    from_us: u64,
    until_us: u64,
    /// Offset of the first record that it read.
    begun_at: Option<i64>,
}

/// An acknowledged commit of one partition.
#[derive(Debug)]
struct Commit {
    owner: usize,
    since_us: u64,
    at_us: u64,
    next: i64,
}

/// What happened to one partition.
#[derive(Debug, Default)]
struct History {
    stints: Vec<Stint>,
    /// By the time of the acknowledgement.
    commits: Vec<Commit>,
    /// First and last offset of what was read at once.
    read: Vec<(i64, i64)>,
}

/// What is wrong, a line each; nothing where all proofs hold.
pub(crate) fn faults(lives: &[Life], facts: &Facts) -> Vec<String> {
    let histories = histories(lives);
    let mut faults = failures(lives);
    for (partition, sent) in &facts.sent {
        let unknown = History::default();
        let history = histories.get(partition).unwrap_or(&unknown);
        let found = [
            undelivered(history, *sent),
            doubly_owned(history, lives, facts.session_us),
            gone_back(history, lives, facts.committed.get(partition).copied().unwrap_or(0)),
        ];
        let found = found.into_iter().flatten();
        faults.extend(found.map(|fault| format!("partition {partition}: {fault}")));
    }
    faults
}

/// What the consumers themselves found wrong.
fn failures(lives: &[Life]) -> Vec<String> {
    let mut failures = Vec::new();
    for life in lives {
        for (_, event) in &life.events {
            if let Event::Failed(text) = event {
                failures.push(format!("{}: {text}", life.name));
            }
        }
    }
    failures
}

fn histories(lives: &[Life]) -> BTreeMap<i32, History> {
    let mut histories = BTreeMap::<i32, History>::new();
    for (owner, life) in lives.iter().enumerate() {
        for (at_us, event) in &life.events {
            take(&mut histories, owner, *at_us, event);
        }
    }
    for history in histories.values_mut() {
        history.stints.sort_by_key(|stint| stint.from_us);
        history.commits.sort_by_key(|commit| commit.at_us);
        history.read.sort_unstable();
    }
    histories
}

fn take(histories: &mut BTreeMap<i32, History>, owner: usize, at_us: u64, event: &Event) {
    match event {
        Event::Assigned(partitions) => {
            for partition in partitions {
                let stint = Stint { owner, from_us: at_us, until_us: u64::MAX, begun_at: None };
                histories.entry(*partition).or_default().stints.push(stint);
            }
        }
        Event::Revoked(partitions) | Event::Lost(partitions) => {
            for partition in partitions {
                histories.entry(*partition).or_default().end_stint(owner, at_us);
            }
        }
        Event::Closed | Event::Died => {
            histories.values_mut().for_each(|history| history.end_stint(owner, at_us));
        }
        Event::Read { partition, first, last } => {
            let history = histories.entry(*partition).or_default();
            history.read.push((*first, *last));
            if let Some(stint) = history.open_stint(owner) {
                stint.begun_at.get_or_insert(*first);
            }
        }
        Event::Committed { since_us, offsets } => {
            for &(partition, next) in offsets {
                let commit = Commit { owner, since_us: *since_us, at_us, next };
                histories.entry(partition).or_default().commits.push(commit);
            }
        }
        Event::Failed(_) => {}
    }
}

impl History {
    /// The lives are taken one after the other, so an owner's open stint is the last one.
    fn open_stint(&mut self, owner: usize) -> Option<&mut Stint> {
        self.stints.last_mut().filter(|stint| stint.owner == owner && stint.until_us == u64::MAX)
    }

    fn end_stint(&mut self, owner: usize, at_us: u64) {
        if let Some(stint) = self.open_stint(owner) {
            stint.until_us = at_us;
        }
    }

    /// The highest offset whose commit was acknowledged before this time.
    fn committed_before(&self, highest: &[i64], time_us: u64) -> i64 {
        let known = self.commits.partition_point(|commit| commit.at_us < time_us);
        known.checked_sub(1).map_or(0, |last| highest[last])
    }
}

/// The first records that came to nobody.
fn undelivered(history: &History, sent: i64) -> Option<String> {
    let mut next = 0;
    for (first, last) in &history.read {
        if *first > next {
            break;
        }
        next = next.max(last + 1);
    }
    if next > sent {
        return Some(format!("offset {} was read, {sent} records were sent", next - 1));
    }
    let found = history.read.iter().find(|(first, _)| *first > next);
    let until = found.map_or(sent, |(first, _)| *first);
    (next < sent).then(|| format!("offsets {next} to {} came to nobody", until - 1))
}

/// The first two consumers that had the partition at once, without an excuse.
fn doubly_owned(history: &History, lives: &[Life], session_us: u64) -> Option<String> {
    for (at, stint) in history.stints.iter().enumerate() {
        let others = history.stints[..at].iter().filter(|other| other.owner != stint.owner);
        for other in others.filter(|other| other.until_us > stint.from_us) {
            let (one, two) = (&lives[other.owner].name, &lives[stint.owner].name);
            let heard_us = last_heard(&lives[other.owner], stint.from_us).max(other.from_us);
            let silent_us = stint.from_us - heard_us;
            if silent_us < session_us {
                let silent_ms = silent_us / 1000;
                return Some(format!(
                    "{two} got it at {}, and {one} had it until {}, heard of {silent_ms} ms before",
                    stint.from_us, other.until_us
                ));
            }
            let is_late = |commit: &&Commit| {
                commit.owner == other.owner
                    && (stint.from_us..other.until_us).contains(&commit.since_us)
            };
            if let Some(late) = history.commits.iter().find(is_late) {
                let next = late.next;
                return Some(format!("{one} could commit {next} after {two} had got it"));
            }
        }
    }
    None
}

/// When the broker heard of a consumer for the last time before `time_us`, as far as is known: it
/// acknowledged a commit that was sent then.
fn last_heard(life: &Life, time_us: u64) -> u64 {
    let heard = life.events.iter().filter_map(|(_, event)| match event {
        Event::Committed { since_us, .. } if *since_us < time_us => Some(*since_us),
        _ => None,
    });
    heard.max().unwrap_or(0)
}

/// The first commit or reader behind which an earlier commit lies.
fn gone_back(history: &History, lives: &[Life], in_the_end: i64) -> Option<String> {
    let highest = history.commits.iter().scan(0, |highest, commit| {
        *highest = commit.next.max(*highest);
        Some(*highest)
    });
    let highest: Vec<i64> = highest.collect();
    for commit in &history.commits {
        let before = history.committed_before(&highest, commit.since_us);
        if commit.next < before {
            let (name, next) = (&lives[commit.owner].name, commit.next);
            return Some(format!("{name} committed {next} after {before}"));
        }
    }
    for stint in &history.stints {
        let before = history.committed_before(&highest, stint.from_us);
        if let Some(begun_at) = stint.begun_at.filter(|begun_at| *begun_at < before) {
            let name = &lives[stint.owner].name;
            return Some(format!("{name} began at {begun_at}, and {before} was committed"));
        }
    }
    let last = highest.last().copied().unwrap_or(0);
    (in_the_end < last).then(|| format!("{in_the_end} is committed in the end, {last} was"))
}
