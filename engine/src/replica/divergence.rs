//! Compares a follower's log with its leader's by leader epoch (KIP-101, KIP-279).

use crate::{
    planted::{Bug, is_planted},
    types::{LeaderEpoch, Offset},
};

/// What a follower says about its log.
#[derive(Clone, Copy, Debug)]
pub(crate) struct FollowerLog {
    pub(crate) start: Offset,
    pub(crate) end: Offset,
    pub(crate) last_epoch: LeaderEpoch,
    /// The leader's `compacted_end` when the follower began to copy from it into an empty log.
    pub(crate) copied_under: Offset,
}

/// What the leader knows about its own log.
#[derive(Clone, Copy, Debug)]
pub(crate) struct LeaderLog {
    pub(crate) start: Offset,
    pub(crate) end: Offset,
    /// Compaction may have removed records below this offset.
    pub(crate) compacted_end: Offset,
    /// The leader's last epoch at or below the follower's last one, and where it ends.
    pub(crate) shared_epoch: Option<(LeaderEpoch, Offset)>,
    /// Where the leader's oldest epoch starts.
    pub(crate) first_epoch_start: Offset,
}

/// What a follower must do before it can copy.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Verdict {
    /// Nothing: its log is a prefix of the leader's.
    Continue,
    /// It must remove what follows this epoch, which ends at this offset on the leader.
    Truncate(LeaderEpoch, Offset),
    /// It must discard its log.
    Restart,
}

/// The leader's verdict on a follower's log.
pub(crate) fn compare(follower: FollowerLog, leader: LeaderLog) -> Verdict {
    if follower.start == follower.end {
        return if follower.end <= leader.end { Verdict::Continue } else { Verdict::Restart };
    }
    if follower.end < leader.start {
        return Verdict::Restart;
    }
    // The follower may hold a key whose tombstone compaction has removed on the leader.
    if follower.end < leader.compacted_end && follower.copied_under != leader.compacted_end {
        // Compaction can remove whole epochs, so only a later epoch's record proves a difference.
        // The follower must learn of it, because its own records there may be committed.
        let later = leader.shared_epoch.map_or(leader.first_epoch_start, |(_, end)| end);
        return match later.max(leader.start) {
            from if from < follower.end => Verdict::Truncate(follower.last_epoch, from),
            _ => Verdict::Restart,
        };
    }
    match leader.shared_epoch {
        _ if is_planted(Bug::SkipTruncation) && follower.end <= leader.end => Verdict::Continue,
        Some((epoch, end)) if epoch == follower.last_epoch && follower.end <= end => {
            Verdict::Continue
        }
        Some((epoch, end)) => Verdict::Truncate(epoch, end.max(leader.start)),
        None if follower.end == leader.start => Verdict::Continue,
        None => Verdict::Truncate(follower.last_epoch, leader.start),
    }
}

/// Where a follower truncates after [`Verdict::Truncate`], or `None` if it must discard its log.
/// `own_end` is where that epoch ends in its own log, and `keepable` the offsets that it can
/// truncate to.
pub(crate) fn truncation_point(
    leader_end: Offset,
    own_end: Option<Offset>,
    keepable: std::ops::Range<Offset>,
) -> Option<Offset> {
    let point = leader_end.min(own_end.unwrap_or(keepable.start));
    keepable.contains(&point).then_some(point)
}

#[cfg(test)]
mod tests {
    use super::*;

    fn verdict(follower: (i64, i64, i32), compacted: i64, shared: Option<(i32, i64)>) -> Verdict {
        let (start, end, epoch) = follower;
        let follower = FollowerLog {
            start: Offset(start),
            end: Offset(end),
            last_epoch: LeaderEpoch(epoch),
            copied_under: Offset(60),
        };
        let shared_epoch = shared.map(|(epoch, end)| (LeaderEpoch(epoch), Offset(end)));
        let (start, end, compacted_end) = (Offset(10), Offset(100), Offset(compacted));
        compare(
            follower,
            LeaderLog { start, end, compacted_end, shared_epoch, first_epoch_start: start },
        )
    }

    #[test]
    fn only_a_prefix_of_the_leaders_log_continues() {
        let truncate = |epoch, end| Verdict::Truncate(LeaderEpoch(epoch), Offset(end));
        assert_eq!(verdict((0, 50, 2), 0, Some((2, 50))), Verdict::Continue);
        assert_eq!(verdict((0, 51, 2), 0, Some((2, 50))), truncate(2, 50));
        assert_eq!(verdict((0, 40, 3), 0, Some((2, 50))), truncate(2, 50));
        assert_eq!(verdict((0, 40, 1), 0, None), truncate(1, 10));
        assert_eq!(verdict((0, 9, 2), 0, Some((2, 50))), Verdict::Restart);
        assert_eq!(verdict((101, 101, -1), 0, None), Verdict::Restart);
    }

    #[test]
    fn a_follower_that_may_have_missed_a_tombstone_starts_again() {
        assert_eq!(verdict((0, 40, 2), 41, Some((2, 50))), Verdict::Restart);
        assert_eq!(verdict((0, 40, 2), 60, Some((2, 50))), Verdict::Continue);
        assert_eq!(verdict((0, 41, 2), 41, Some((2, 50))), Verdict::Continue);
        assert_eq!(verdict((10, 10, -1), 41, None), Verdict::Continue);
    }

    #[test]
    fn compaction_hides_no_divergence() {
        let truncate = |end| Verdict::Truncate(LeaderEpoch(2), Offset(end));
        assert_eq!(verdict((0, 40, 2), 41, Some((2, 30))), truncate(30));
        assert_eq!(verdict((0, 40, 2), 41, None), truncate(10));
        assert_eq!(verdict((0, 40, 2), 41, Some((1, 45))), Verdict::Restart);
    }
}
