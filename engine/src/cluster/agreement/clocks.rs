//! Chooses the clock that a node goes by. It does no I/O, and each clock is given as its origin.

use crate::{config::NEVER, limits::CLOCK_TOLERANCE_MS};

/// Whether two clocks count as equal.
pub(super) fn agree(one: i64, other: i64) -> bool {
    one.abs_diff(other) <= CLOCK_TOLERANCE_MS
}

/// The first of these clocks that most of them agree with. One clock alone proves nothing.
pub(super) fn of_most(clocks: &[i64]) -> Option<i64> {
    let votes = |clock: i64| clocks.iter().filter(|other| agree(clock, **other)).count();
    clocks.iter().copied().find(|clock| votes(*clock) > (clocks.len() / 2).max(1))
}

/// The time of one node.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(super) struct Choice {
    /// The clock that replaces its system clock.
    pub(super) replacement: Option<i64>,
    /// By how much the clock in use may be ahead.
    pub(super) margin_ms: i64,
}

/// `common` is the last clock that most nodes have agreed with. `slowest` is the earliest clock
/// that may be right, or `None` while this node waits to hear a second one.
pub(super) fn choose(own: i64, common: Option<i64>, slowest: Option<i64>) -> Choice {
    let replacement = common.filter(|it| !agree(own, *it));
    let used = replacement.unwrap_or(own);
    let margin = |slowest| if agree(used, slowest) { 0 } else { (used - slowest).max(0) };
    Choice { replacement, margin_ms: slowest.map_or(NEVER, margin) }
}

#[cfg(test)]
mod tests {
    use super::*;

    const DAY: i64 = 86_400_000;

    #[test]
    fn a_majority_needs_two_clocks_and_more_than_half() {
        assert_eq!(of_most(&[DAY, 5, 0]), Some(5));
        assert_eq!(of_most(&[0, 5]), Some(0));
        for clocks in [&[0][..], &[0, DAY], &[0, DAY, -DAY], &[0, 0, DAY, DAY]] {
            assert_eq!(of_most(clocks), None);
        }
    }

    #[test]
    fn nothing_expires_by_a_time_that_is_in_doubt() {
        let choice = |replacement, margin_ms| Choice { replacement, margin_ms };
        assert_eq!(choose(5, Some(0), Some(5)), choice(None, 0));
        assert_eq!(choose(DAY, Some(0), Some(DAY)), choice(Some(0), 0));
        assert_eq!(choose(0, Some(DAY), Some(0)), choice(Some(DAY), DAY));
        assert_eq!(choose(DAY, None, Some(0)), choice(None, DAY));
        assert_eq!(choose(DAY, None, None), choice(None, NEVER));
    }
}
