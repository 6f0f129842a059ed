//! How many of a volume's flushes took longer than they should: what tells a slow disk from a slow
//! broker. Knows neither logs nor files.

use std::{fmt, time::Duration};

use crate::limits::FLUSH_BUDGET;

/// The flushes of some span of time.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct FlushTimes {
    /// All of them.
    pub count: u64,
    /// Those that took longer than [`FLUSH_BUDGET`].
    pub over_budget: u64,
    /// What the slowest took.
    pub longest: Duration,
}

impl FlushTimes {
    /// These and one more.
    pub(super) fn with(self, took: Duration) -> Self {
        Self {
            count: self.count + 1,
            over_budget: self.over_budget + u64::from(took > FLUSH_BUDGET),
            longest: self.longest.max(took),
        }
    }
}

impl fmt::Display for FlushTimes {
    fn fmt(&self, out: &mut fmt::Formatter<'_>) -> fmt::Result {
        let Self { count, over_budget, longest } = self;
        write!(out, "{over_budget} of {count} flushes took over {FLUSH_BUDGET:?}")?;
        write!(out, ", up to {longest:.1?}")
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_flushes_beyond_the_budget_are_held_against_the_disk() {
        let took = [1, 2_500, 500, 501].map(Duration::from_millis);
        let times = took.into_iter().fold(FlushTimes::default(), FlushTimes::with);
        assert_eq!(times.to_string(), "2 of 4 flushes took over 500ms, up to 2.5s");
    }
}
