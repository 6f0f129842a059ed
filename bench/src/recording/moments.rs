//! When some of the records passed a place, so that two places can be held against each other.
//!
//! Every [`STRIDE`]th record of each producer is kept, and the stride doubles whenever the memory
//! is used up. The choice does not depend on how long a record took, so the sample is unbiased.

use std::{num::NonZeroU64, time::Duration};

use serde::{Deserialize, Serialize};

use crate::{
    latency::{Distribution, nanoseconds},
    payload::Stamp,
};

/// One record in so many is kept.
const STRIDE: u64 = 16;

/// The most places of all producers together.
const PLACES_MAX: usize = 1 << 17;

/// Times in nanoseconds, 1 at least, by producer and place in its order.
#[derive(Clone, Debug, Default, Serialize, Deserialize)]
pub(crate) struct Moments {
    producers: Vec<Vec<Option<NonZeroU64>>>,
    /// How often the stride has been doubled.
    doublings: u32,
    /// The total length of `producers`.
    places: usize,
}

impl Moments {
    /// Notes a record that passes now.
    pub(crate) fn note(&mut self, stamp: Stamp, now: Duration) {
        let stride = STRIDE << self.doublings;
        if stamp.sequence & (stride - 1) == 0 {
            let producer = usize::try_from(stamp.producer).expect("there are few producers");
            self.keep(producer, stamp.sequence, NonZeroU64::new(nanoseconds(now).max(1)));
        }
    }

    fn keep(&mut self, producer: usize, sequence: u64, time: Option<NonZeroU64>) {
        let stride = STRIDE << self.doublings;
        if !sequence.is_multiple_of(stride) || time.is_none() {
            return;
        }
        let place = usize::try_from(sequence / stride).expect("they fit memory");
        if producer >= self.producers.len() {
            self.producers.resize_with(producer + 1, Vec::new);
        }
        let instants = &mut self.producers[producer];
        if place >= instants.len() {
            self.places += place + 1 - instants.len();
            instants.resize(place + 1, None);
        }
        instants[place] = instants[place].or(time);
        while self.places > PLACES_MAX {
            self.producers.iter_mut().for_each(|it| *it = it.iter().step_by(2).copied().collect());
            self.places = self.producers.iter().map(Vec::len).sum();
            self.doublings += 1;
        }
    }

    /// Each place with its producer and sequence.
    fn all(&self) -> impl Iterator<Item = (usize, u64, Option<NonZeroU64>)> {
        let stride = STRIDE << self.doublings;
        self.producers.iter().enumerate().flat_map(move |(producer, instants)| {
            (0..).zip(instants).map(move |(place, time)| (producer, place * stride, *time))
        })
    }

    fn get(&self, producer: usize, sequence: u64) -> Option<NonZeroU64> {
        let stride = STRIDE << self.doublings;
        let place =
            usize::try_from(sequence / stride).ok().filter(|_| sequence.is_multiple_of(stride))?;
        *self.producers.get(producer)?.get(place)?
    }

    /// Adds those of other records.
    pub(crate) fn merge(&mut self, other: &Self) {
        other.all().for_each(|(producer, sequence, time)| self.keep(producer, sequence, time));
    }

    /// Adds to `times` how long each record took from here to `later`, from the sequence `first` of
    /// each producer on. One that was there before counts as 0.
    pub(crate) fn distances(&self, later: &Self, first: &[u64], times: &mut Distribution) {
        self.pairs(later, first).for_each(|(from, to)| times.record(to.saturating_sub(from)));
    }

    /// The times here and in `other` of each record that has both, from `first` on likewise.
    pub(crate) fn pairs(
        &self,
        other: &Self,
        first: &[u64],
    ) -> impl Iterator<Item = (Duration, Duration)> {
        let time = |ns: NonZeroU64| Duration::from_nanos(ns.get());
        let counted = self.all().filter(|it| it.1 >= first.get(it.0).copied().unwrap_or(0));
        counted.filter_map(move |(producer, sequence, mine)| {
            Some((time(mine?), time(other.get(producer, sequence)?)))
        })
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_long_run_keeps_a_bounded_sample_that_still_pairs_with_a_short_one() {
        let (mut long, mut short) = (Moments::default(), Moments::default());
        for place in 0..1_000_000 {
            let stamp = Stamp { producer: 0, sequence: place * STRIDE, due: Duration::ZERO };
            long.note(stamp, Duration::from_secs(place + 1));
            if place < 800 {
                short.note(stamp, Duration::from_secs(place + 1));
            }
        }
        assert_eq!(long.producers[0].len(), 125_000);
        assert_eq!(short.pairs(&long, &[]).filter(|(one, other)| one == other).count(), 100);
    }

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
