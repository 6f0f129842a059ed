//! The sequence numbers that have been read, which reveal copies and lost events.
//!
//! Each run of a node counts from 0 in each partition. Neighbours can be stored out of order.

use std::collections::BTreeMap;

use super::Entry;

/// Consecutive numbers, and when the first and the last of them were stored.
pub(crate) struct Span {
    pub(crate) node: String,
    pub(crate) first: u64,
    pub(crate) last: u64,
    pub(crate) first_ms: i64,
    pub(crate) last_ms: i64,
}

/// Events that are missing between two that were read.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub struct Gap {
    /// When the events before and after them were stored, in ms since the epoch.
    pub between_ms: [i64; 2],
    /// The node that has lost them.
    pub node: String,
    /// The first and the last missing number.
    pub numbers: [u64; 2],
}

/// The spans of each run, by their first number.
#[derive(Default)]
pub struct Sequences(BTreeMap<String, BTreeMap<u64, Span>>);

impl Sequences {
    /// Returns whether the entry's number is new.
    pub(super) fn add(&mut self, entry: &Entry) -> bool {
        let Some((run, number)) = entry.sequence() else { return true };
        let (spans, time_ms) = (self.0.entry(run.to_owned()).or_default(), entry.written_ms);
        match spans.range_mut(..=number).next_back().map(|it| it.1) {
            Some(span) if number <= span.last => return false,
            Some(span) if number - 1 == span.last => (span.last, span.last_ms) = (number, time_ms),
            _ => {
                let (first, last, first_ms, last_ms) = (number, number, time_ms, time_ms);
                let node = entry.node().to_owned();
                spans.insert(number, Span { node, first, last, first_ms, last_ms });
            }
        }
        true
    }

    pub(crate) fn spans(&self) -> impl Iterator<Item = (&String, &Span)> {
        self.0.iter().flat_map(|(run, spans)| spans.values().map(move |it| (run, it)))
    }

    /// The gaps so far. One at the end of a run cannot be seen.
    pub fn gaps(&self) -> impl Iterator<Item = Gap> {
        let pairs = self.0.values().flat_map(|it| it.values().zip(it.values().skip(1)));
        pairs.filter(|(before, after)| after.first - before.last > 1).map(|(before, after)| Gap {
            between_ms: [before.last_ms, after.first_ms],
            node: after.node.clone(),
            numbers: [before.last + 1, after.first - 1],
        })
    }
}
