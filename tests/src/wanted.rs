//! What a measured figure or ratio is to be, and whether it is.

use std::cmp::Ordering;

/// The bound of one median, or of the ratio of two.
#[derive(Clone, Copy, Debug)]
pub struct Wanted {
    /// The figure's name, such as `p99_ms`.
    pub figure: &'static str,
    /// On which side of the bound the ratio is to lie.
    side: Ordering,
    /// The bound, which may be met exactly.
    bound: f64,
}

impl Wanted {
    /// The ratio of `figure` is to be `bound` or less.
    #[must_use]
    pub const fn at_most(figure: &'static str, bound: f64) -> Self {
        Self { figure, side: Ordering::Less, bound }
    }

    /// The ratio of `figure` is to be `bound` or more.
    #[must_use]
    pub const fn at_least(figure: &'static str, bound: f64) -> Self {
        Self { figure, side: Ordering::Greater, bound }
    }

    /// Whether this ratio will do; one that is no number does not.
    #[must_use]
    pub fn holds(&self, ratio: f64) -> bool {
        let found = ratio.partial_cmp(&self.bound);
        found == Some(self.side) || found == Some(Ordering::Equal)
    }

    /// The bound, and whether `ratio` keeps it, for people: `<= 1.5 holds`.
    #[must_use]
    pub fn verdict(&self, ratio: f64) -> String {
        let sign = if self.side == Ordering::Less { "<=" } else { ">=" };
        let word = if self.holds(ratio) { "holds" } else { "MISSED" };
        format!("{sign} {} {word}", self.bound)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_bound_may_be_met_and_no_number_meets_none() {
        let (most, least) = (Wanted::at_most("a", 1.5), Wanted::at_least("a", 1.5));
        for (ratio, below, above) in [(1.4, true, false), (1.5, true, true), (1.6, false, true)] {
            assert_eq!((most.holds(ratio), least.holds(ratio)), (below, above), "{ratio}");
        }
        assert!(!most.holds(f64::NAN) && !least.holds(f64::NAN));
        assert_eq!([most.verdict(1.0), least.verdict(1.0)], ["<= 1.5 holds", ">= 1.5 MISSED"]);
    }
}
