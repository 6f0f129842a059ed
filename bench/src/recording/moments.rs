//! When some of the records passed a place, so that two places can be held against each other.
//!
//! Every [`STRIDE`]th record of each producer is kept: which ones does not depend on how long they
//! took, so the distribution is that of all, and a run of a hundred million takes a few dozen MB.

use std::{num::NonZeroU64, time::Duration};

use serde::{Deserialize, Serialize};

use crate::{
    latency::{Distribution, nanoseconds},
    payload::Stamp,
};

/// One record in so many is kept.
const STRIDE: u64 = 16;

/// Times in nanoseconds, 1 at least, by producer and place in its order.
#[derive(Clone, Debug, Default, Serialize, Deserialize)]
pub struct Moments {
    producers: Vec<Vec<Option<NonZeroU64>>>,
}

impl Moments {
    /// Notes a record that passes now.
    pub fn note(&mut self, stamp: Stamp, now: Duration) {
        if !stamp.sequence.is_multiple_of(STRIDE) {
            return;
        }
        let producer = usize::try_from(stamp.producer).expect("there are few producers");
        let place = usize::try_from(stamp.sequence / STRIDE).expect("they fit memory");
        if producer >= self.producers.len() {
            self.producers.resize_with(producer + 1, Vec::new);
        }
        let instants = &mut self.producers[producer];
        if place >= instants.len() {
            instants.resize(place + 1, None);
        }
        instants[place] = NonZeroU64::new(nanoseconds(now).max(1));
    }

    /// Adds those of other records.
    pub fn merge(&mut self, other: &Self) {
        let count = self.producers.len().max(other.producers.len());
        self.producers.resize_with(count, Vec::new);
        for (mine, theirs) in self.producers.iter_mut().zip(&other.producers) {
            mine.resize(mine.len().max(theirs.len()), None);
            mine.iter_mut().zip(theirs).for_each(|(mine, theirs)| *mine = mine.or(*theirs));
        }
    }

    /// Adds to `times` how long each record took from here to `later`, from the sequence `first` of
    /// each producer on. One that was there before counts as 0.
    pub fn distances(&self, later: &Self, first: &[u64], times: &mut Distribution) {
        self.pairs(later, first).for_each(|(from, to)| times.record(to.saturating_sub(from)));
    }

    /// The times here and in `other` of each record that has both, from `first` on likewise.
    pub fn pairs(&self, other: &Self, first: &[u64]) -> impl Iterator<Item = (Duration, Duration)> {
        let time = |ns: &Option<NonZeroU64>| ns.map(|ns| Duration::from_nanos(ns.get()));
        let producers = self.producers.iter().zip(&other.producers).enumerate();
        producers.flat_map(move |(producer, (mine, theirs))| {
            let first = first.get(producer).copied().unwrap_or(0).div_ceil(STRIDE);
            let counted =
                mine.iter().zip(theirs).skip(usize::try_from(first).unwrap_or(usize::MAX));
            counted.filter_map(move |(mine, theirs)| time(mine).zip(time(theirs)))
        })
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_way_between_two_places_is_that_of_the_records_that_passed_both() {
        let ms = Duration::from_millis;
        let (mut from, mut to) = (Moments::default(), Moments::default());
        for sequence in 0..STRIDE * 100 {
            let stamp = Stamp { producer: 1, sequence, due: Duration::ZERO };
            from.note(stamp, ms(10));
            if sequence < STRIDE * 90 {
                to.note(stamp, ms(if sequence < STRIDE * 50 { 5 } else { 30 }));
            }
        }
        let mut times = Distribution::new();
        from.distances(&to, &[0, STRIDE * 9 + 1], &mut times);
        assert_eq!(times.count(), 80, "ten were in the warm-up, ten never came");
        assert_eq!(times.at(0.4), Duration::ZERO, "delivered before it was acknowledged");
        assert!(times.at(1.0) >= ms(20) && times.at(1.0) < ms(21));
    }
}
