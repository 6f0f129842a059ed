//! Compares the files of the replicas with each other and with the history. No I/O.

use std::collections::{BTreeMap, HashMap};

use millrace_tests::install::Outcome;

use crate::history::{Commits, History, Placed};

/// What must never happen.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum Violation {
    /// An acknowledged record is not in the log.
    Lost,
    /// An acknowledged record is at another offset.
    Moved,
    /// A record is in the log twice.
    Duplicated,
    /// A record does not directly follow its producer's previous record.
    Reordered,
    /// A record that a consumer has read is not at that offset.
    Disappeared,
    /// Two replicas hold different batches.
    Diverged,
}

/// One replica of a partition.
#[derive(Clone, Debug, Default)]
pub(crate) struct Replica {
    /// The header of each batch, with its offsets, leader epoch and checksum.
    batches: Vec<String>,
    /// The value at each offset.
    values: BTreeMap<i64, String>,
}

impl Replica {
    /// Reads the output of `millrace log dump --records`.
    pub(crate) fn parse(dump: &str) -> Outcome<Self> {
        let mut replica = Self::default();
        for line in dump.lines().filter(|line| !line.starts_with("Dumping ")) {
            let unknown = || format!("unexpected line in a dump: {line}");
            if let Some(record) = line.strip_prefix("| offset: ") {
                let (offset, rest) = record.split_once(' ').ok_or_else(unknown)?;
                let (_, value) = rest.split_once("payload: ").ok_or_else(unknown)?;
                let value = value.trim_matches('"').to_owned();
                if replica.values.insert(offset.parse()?, value).is_some() {
                    return Err(format!("the files hold offset {offset} twice").into());
                }
            } else {
                // Segment borders differ between replicas, and so do positions.
                let header = line.split_once(" position: ").filter(|_| line.ends_with("true"));
                replica.batches.push(header.ok_or_else(unknown)?.0.to_owned());
            }
        }
        Ok(replica)
    }

    /// The log that a consumer has read as these offsets and values.
    pub(crate) fn consumed(values: BTreeMap<i64, String>) -> Self {
        Self { batches: Vec::new(), values }
    }

    /// The first offset that it holds.
    pub(crate) fn start(&self) -> Option<i64> {
        self.values.keys().next().copied()
    }

    /// Whether it has records, and exactly those of `log` from its own start on. Tiered storage
    /// deletes the older ones.
    pub(crate) fn is_end_of(&self, log: &Self) -> bool {
        self.start().is_some_and(|start| log.values.range(start..).eq(&self.values))
    }
}

/// All violations in one partition, each with a description. Records are checked in the longest
/// replica, since the others must equal it.
pub(crate) fn partition(
    index: i32,
    replicas: &[Replica],
    history: &History,
) -> Vec<(Violation, String)> {
    let mut found = Vec::new();
    let mut note = |kind, text: String| found.push((kind, format!("partition {index}: {text}")));
    let Some(log) = replicas.iter().max_by_key(|it| it.values.len()) else { return found };
    for (node, other) in (1..).zip(replicas) {
        if other.batches != log.batches || other.values != log.values {
            let equal = other.batches.iter().zip(&log.batches).take_while(|(a, b)| a == b).count();
            let (own, longest) = (other.batches.get(equal), log.batches.get(equal));
            note(Violation::Diverged, format!("node {node} has {own:?} instead of {longest:?}"));
        }
    }
    let (mut offsets, mut next) = (HashMap::new(), HashMap::new());
    for (offset, value) in &log.values {
        let first = *offsets.entry(value).or_insert(*offset);
        if first != *offset {
            note(Violation::Duplicated, format!("{value} is at {first} and at {offset}"));
            continue;
        }
        let (producer, number) = value.split_once(':').unwrap_or_default();
        let number = number.parse::<i64>().unwrap_or(-1);
        let expected = next.insert(producer, number + 1).unwrap_or(0);
        if number != expected {
            note(Violation::Reordered, format!("{value} is at {offset}, but {expected} is next"));
        }
    }
    let is_here = |record: &&Placed| record.partition == index;
    for Placed { offset, value, .. } in history.acknowledged.iter().filter(is_here) {
        match offsets.get(value) {
            None => note(Violation::Lost, format!("{value} was acknowledged at {offset}")),
            Some(now) if *offset >= 0 && now != offset => {
                note(Violation::Moved, format!("{value} was acknowledged at {offset}, not {now}"));
            }
            Some(_) => {}
        }
    }
    for Placed { offset, value, .. } in history.read.iter().filter(is_here) {
        if log.values.get(offset) != Some(value) {
            note(Violation::Disappeared, format!("{value} was read at {offset}"));
        }
    }
    found
}

/// Describes the first offset of `group` that was `fetched` as missing, or as lower than a commit
/// that was `acknowledged` before the request.
pub(crate) fn commits(
    group: &str,
    acknowledged: &Commits,
    fetched: &BTreeMap<i32, i64>,
) -> Option<String> {
    let mut own = acknowledged.iter().filter(|((name, _), _)| name == group);
    own.find_map(|((_, partition), offset)| {
        let now = fetched.get(partition);
        now.is_none_or(|now| now < offset).then(|| {
            format!("group {group} committed {offset} in partition {partition}, but reads {now:?}")
        })
    })
}

#[cfg(test)]
mod tests {
    use super::{Violation::*, *};

    fn replica(values: &[&str]) -> Replica {
        let batch = |(offset, value)| {
            format!(
                "baseOffset: {offset} position: 0 isvalid: true\n\
                 | offset: {offset} key: null payload: \"{value}\"\n"
            )
        };
        Replica::parse(&values.iter().enumerate().map(batch).collect::<String>()).expect("a dump")
    }

    fn violations(replicas: &[&[&str]]) -> Vec<Violation> {
        let mut history = History::default();
        for line in ["acknowledged 0 0 a:0", "acknowledged 0 1 a:1", "read 0 2 b:0"] {
            history.parse(line).expect("a known line");
        }
        let replicas: Vec<_> = replicas.iter().map(|values| replica(values)).collect();
        let mut kinds: Vec<_> = partition(0, &replicas, &history).iter().map(|it| it.0).collect();
        kinds.dedup();
        kinds
    }

    #[test]
    fn each_violation_is_found() {
        let correct = ["a:0", "a:1", "b:0"];
        assert_eq!(violations(&[&correct, &correct]), []);
        assert_eq!(violations(&[&correct, &correct[..2]]), [Diverged]);
        assert_eq!(violations(&[&["a:0", "c:0", "b:0"]]), [Lost]);
        assert_eq!(violations(&[&["a:0", "c:0", "b:0", "a:1"]]), [Moved]);
        assert_eq!(violations(&[&["a:0", "a:1", "b:0", "a:1"]]), [Duplicated]);
        assert_eq!(violations(&[&["a:0", "a:1", "b:0", "a:3", "a:2"]]), [Reordered]);
        assert_eq!(violations(&[&["a:0", "a:1"]]), [Disappeared]);
    }

    #[test]
    fn a_committed_offset_may_only_grow() {
        let acknowledged = Commits::from([(("g".to_owned(), 0), 5)]);
        let is_wrong = |fetched| commits("g", &acknowledged, &fetched).is_some();
        assert!(is_wrong(BTreeMap::new()) && is_wrong(BTreeMap::from([(0, 4)])));
        assert!(!is_wrong(BTreeMap::from([(0, 5)])) && !is_wrong(BTreeMap::from([(0, 6)])));
    }
}
