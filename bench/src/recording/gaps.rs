//! Times in which a partition acknowledged nothing although a record waited for it.
//!
//! Gaps are measured per partition, because the other partitions may keep acknowledging during a
//! fault. A gap starts at the partition's previous acknowledgement, or when the next record is due
//! if that is later. So neither a low rate nor the draining of a backlog counts as a gap.

use std::{collections::BTreeMap, ops::Range, time::Duration};

use serde::{Deserialize, Serialize};

use crate::{latency::microseconds, result::Gap, tally::tick};

/// The number of a topic and one of its partitions.
pub(crate) type Partition = (usize, i32);

#[derive(Clone, Copy, Debug, Serialize, Deserialize)]
struct Wait {
    from: Duration,
    length: Duration,
    partition: Partition,
}

/// The gaps of one producer, or the merged gaps of several.
#[derive(Clone, Debug, Default, Serialize, Deserialize)]
pub(crate) struct Gaps {
    /// The longest gap that ended in each tick, so that memory does not grow with the rate.
    longest: BTreeMap<u64, Wait>,
    /// The latest acknowledgement of each partition. It is of no use after a merge.
    #[serde(skip)]
    latest: BTreeMap<Partition, Duration>,
}

impl Gaps {
    /// Notes a record that was due at `due`, and was acknowledged or failed at `ended`.
    pub(crate) fn note(&mut self, partition: Partition, due: Duration, ended: Duration) {
        let latest = self.latest.entry(partition).or_default();
        let from = due.max(*latest);
        *latest = ended.max(*latest);
        self.keep(Wait { from, length: ended.saturating_sub(from), partition });
    }

    fn keep(&mut self, wait: Wait) {
        let kept = self.longest.entry(tick(wait.from + wait.length)).or_insert(wait);
        if wait.length > kept.length {
            *kept = wait;
        }
    }

    /// Adds the gaps of another producer.
    pub(crate) fn add(&mut self, other: &Self) {
        other.longest.values().for_each(|wait| self.keep(*wait));
    }

    /// The longest gap that overlaps `span`. Only its part from the start of `span` on counts,
    /// because a fault is not the cause of an earlier wait.
    pub(crate) fn longest(&self, span: &Range<Duration>) -> Option<Gap> {
        self.longest_of(span, |_| true)
    }

    /// The longest gaps of `span` before and after `border`. A gap that crosses the border counts
    /// whole, for the side that has most of it.
    pub(crate) fn longest_around(
        &self,
        span: &Range<Duration>,
        border: Duration,
    ) -> [Option<Gap>; 2] {
        let is_after = |wait: &Wait| wait.from + wait.length / 2 >= border;
        [false, true].map(|side| self.longest_of(span, |wait| is_after(wait) == side))
    }

    fn longest_of(&self, span: &Range<Duration>, counts: impl Fn(&Wait) -> bool) -> Option<Gap> {
        let later = self.longest.range(tick(span.start)..).map(|(_, wait)| wait);
        let overlapping = later.filter(|it| it.from < span.end && it.from + it.length > span.start);
        let clipped = overlapping.map(|wait| {
            let from = wait.from.max(span.start);
            Wait { from, length: wait.from + wait.length - from, ..*wait }
        });
        let Wait { from, length, partition } =
            clipped.filter(counts).max_by_key(|wait| wait.length)?;
        let (topic, partition) = partition;
        Some(Gap { from_s: from.as_secs_f64(), length_us: microseconds(length), topic, partition })
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const MS: Duration = Duration::from_millis(1);

    /// Start and length in ms, and the partition.
    fn longest(gaps: &Gaps, span_ms: Range<u32>) -> Option<(f64, f64, i32)> {
        let gap = gaps.longest(&(MS * span_ms.start..MS * span_ms.end))?;
        Some(((gap.from_s * 1e3).round(), (gap.length_us / 1e3).round(), gap.partition))
    }

    #[test]
    fn one_stalled_partition_is_a_gap_while_the_others_acknowledge() {
        let mut gaps = Gaps::default();
        for due_ms in (0..9_000).step_by(10) {
            gaps.note((0, 0), MS * due_ms, MS * (due_ms + 2));
            let ended_ms = if (2_000..5_000).contains(&due_ms) { 5_000 } else { due_ms + 2 };
            gaps.note((0, 1), MS * due_ms, MS * ended_ms);
        }
        assert_eq!(longest(&gaps, 1_900..2_500), Some((2_000.0, 3_000.0, 1)));
        assert_eq!(longest(&gaps, 2_400..2_500), Some((2_400.0, 2_600.0, 1)));
        assert_eq!(longest(&gaps, 0..2_000).map(|it| it.1), Some(2.0));
        assert_eq!(longest(&gaps, 5_100..9_000).map(|it| it.1), Some(2.0));
        assert_eq!(longest(&gaps, 10_000..11_000), None);
    }

    #[test]
    fn neither_an_idle_partition_nor_a_draining_backlog_is_a_gap() {
        let mut gaps = Gaps::default();
        gaps.note((0, 0), Duration::ZERO, MS * 5);
        gaps.note((0, 0), MS * 8_000, MS * 8_005);
        for step in 1..=20 {
            gaps.note((0, 1), MS * step, MS * 200 * step);
        }
        assert_eq!(longest(&gaps, 0..9_000).map(|it| it.1), Some(200.0));
    }

    #[test]
    fn the_gap_of_one_producer_survives_a_merge() {
        let (mut stalled, mut all) = (Gaps::default(), Gaps::default());
        stalled.note((0, 3), MS * 100, MS * 950);
        all.note((0, 3), MS * 940, MS * 945);
        all.add(&stalled);
        assert_eq!(longest(&all, 0..1_000), Some((100.0, 850.0, 3)));
    }
}
