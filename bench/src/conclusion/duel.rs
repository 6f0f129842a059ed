//! Which of two brokers or clusters is faster under equal conditions, and whether that is noise.

use super::{
    points::{Entry, Percentile, Row},
    sentence::Sentence,
    sides,
};
use crate::{
    advice::judge::SAME,
    result::{Behind, RunResult},
    spread::{Spread, ratio_range},
};

/// The rows of `run` for each set of conditions, if it sets the latencies of several brokers or
/// clusters against each other.
pub(crate) fn contested(run: &RunResult) -> Option<Vec<Row<'_>>> {
    let rows = (sides(run).len() > 1).then(|| Row::of_bests(run))?;
    rows.iter().all(|it| !it.seeks_rate).then_some(rows)
}

/// A latency divided by that of the first broker or cluster.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Ratio {
    /// That of the medians over the repetitions.
    pub(crate) value: f64,
    /// What the repetitions allow it to be; `None` with too few.
    pub(crate) range: Option<(f64, f64)>,
}

/// An entry against the first one of its row.
pub(crate) struct Duel<'d, 'r> {
    pub(crate) first: &'d Entry<'r>,
    pub(crate) other: &'d Entry<'r>,
}

impl<'d, 'r> Duel<'d, 'r> {
    pub(crate) fn all(row: &'d Row<'r>) -> impl Iterator<Item = Self> {
        row.entries[1..].iter().map(move |other| Self { first: &row.entries[0], other })
    }

    fn is_fair(&self) -> bool {
        self.first.point.guarantee().is_same_as(self.other.point.guarantee())
    }

    /// `None` unless both count and have the same guarantee.
    pub(crate) fn ratio(&self, percentile: Percentile) -> Option<Ratio> {
        let [first, other] = [self.first, self.other].map(|it| percentile.each(it.point));
        let median = |each: &[f64]| Spread::of(each.iter().copied()).median;
        let value = median(&other) / median(&first);
        (self.is_fair() && self.first.counts && self.other.counts && value.is_finite())
            .then(|| Ratio { value, range: ratio_range(&first, &other) })
    }

    /// The lower and the higher entry, if their `percentile` differs by more than the noise.
    fn in_order(&self, percentile: Percentile) -> Option<[&'d Entry<'r>; 2]> {
        let Ratio { value, range } = self.ratio(percentile)?;
        match range? {
            (low, _) if low > 1.0 && value > SAME => Some([self.first, self.other]),
            (_, high) if high < 1.0 && value * SAME < 1.0 => Some([self.other, self.first]),
            _ => None,
        }
    }

    /// The side whose `percentile` is lower, unless the other does as well with other settings.
    fn lower(&self, percentile: Percentile) -> Option<&'r str> {
        let [lower, higher] = self.in_order(percentile)?;
        let is_lower = percentile.of(lower.point).median < percentile.of(higher.quickest).median;
        is_lower.then(|| lower.side())
    }

    /// The sides that fell behind the rate.
    pub(crate) fn behind(&self) -> Vec<&'r str> {
        let both = [self.first, self.other].into_iter();
        both.filter(|it| it.point.behind == Some(Behind::Brokers)).map(Entry::side).collect()
    }

    /// The sides that are better in any respect.
    pub(crate) fn leaders(&self) -> Vec<&'r str> {
        let mut sides =
            Vec::from_iter(Percentile::BOTH.into_iter().filter_map(|it| self.lower(it)));
        sides.dedup();
        sides
    }

    /// The outcome as a clause.
    pub(crate) fn outcome(&self) -> Sentence {
        let won = |side: &str, how: &str| Sentence::default().stress(side, format!("{side} {how}"));
        let counted = [self.first, self.other].into_iter().find(|it| it.counts);
        let ratio = self.ratio(Percentile::P50);
        match (&self.behind()[..], counted, Percentile::BOTH.map(|it| self.lower(it))) {
            _ if !self.is_fair() => Sentence::new("nothing is ranked"),
            ([_, _], ..) => Sentence::new("neither keeps up"),
            ([_], Some(entry), _) => won(entry.side(), "alone keeps up"),
            _ if ratio.is_none() => Sentence::new("a side has no result"),
            _ if ratio.is_some_and(|it| it.range.is_none()) => {
                Sentence::new("the noise is unknown")
            }
            (.., [Some(one), Some(other)]) if one == other => won(one, "is faster"),
            (.., [Some(one), Some(other)]) => {
                won(one, "is faster at p50").text(", ").then(Some(won(other, "at p99")))
            }
            (.., [Some(side), None]) => won(side, "is faster at p50"),
            (.., [None, Some(side)]) => won(side, "is faster at p99"),
            _ if self.in_order(Percentile::P50).is_some() => Sentence::new("the settings decide"),
            (.., [None, None]) => Sentence::new("the difference is within the noise"),
        }
    }
}
