//! The partitions in which a group's offset stands still, although a member has a record to read.
//!
//! Every group's offsets stand still between two commits. So a group is stuck only after twice the
//! time that its last commit took to come.

use std::{
    collections::BTreeMap,
    time::{Duration, Instant},
};

use millrace_engine::types::lean::{LeanCollect, LeanSort};

use super::ages::Position;

/// Twice the default time between the commits of Kafka's consumer.
const LIMIT_MIN: Duration = Duration::from_secs(10);

/// Twice that of Kafka Streams.
const LIMIT_MAX: Duration = Duration::from_secs(60);

pub(in crate::monitor) struct Stuck {
    pub(in crate::monitor) position: Position,
    /// How long this node has seen it stand still.
    pub(in crate::monitor) duration: Duration,
}

#[derive(Default)]
pub(super) struct Waits {
    since: BTreeMap<Position, Instant>,
    /// The longest of the waits that ended last.
    usual: Duration,
}

impl Waits {
    /// Takes the positions at which a record waits now. Returns the stuck ones, longest first.
    pub(super) fn update<'a>(
        &mut self,
        waiting: impl Iterator<Item = &'a Position>,
        now: Instant,
    ) -> Vec<Stuck> {
        let mut ended = std::mem::take(&mut self.since);
        self.since = waiting.map(|it| (it.clone(), ended.remove(it).unwrap_or(now))).collect_map();
        self.usual = ended.values().min().map_or(self.usual, |since| now - *since);
        let limit = (2 * self.usual).clamp(LIMIT_MIN, LIMIT_MAX);
        let mut stuck = Vec::from_iter(self.since.iter().filter(|it| now - *it.1 >= limit));
        stuck.lean_sort_by_key(|it| *it.1);
        stuck.iter().map(|it| Stuck { position: it.0.clone(), duration: now - *it.1 }).collect()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_group_that_commits_every_30_seconds_is_stuck_after_a_minute() {
        let (mut waits, start) = (Waits::default(), Instant::now());
        let mut is_stuck = |offset, seconds| {
            let position = (("t".into(), 0), offset);
            !waits.update([&position].into_iter(), start + Duration::from_secs(seconds)).is_empty()
        };
        let steps = [(0, 0), (0, 9), (0, 10), (1, 30), (1, 55), (2, 60), (2, 119), (2, 120)];
        let seen = steps.map(|(offset, seconds)| is_stuck(offset, seconds));
        assert_eq!(seen, [false, false, true, false, false, false, false, true]);
    }
}
