//! Former names of methods and constants, kept so that existing callers still compile.

use std::time::Instant;

use super::{
    error::Result,
    producer::{
        DirectProducer, Timings,
        accumulator::{Accumulator, Done},
        batch::Appended,
    },
};

impl<T> DirectProducer<T> {
    /// The former name of [`Self::poll`].
    #[deprecated(note = "renamed to `poll`")]
    pub fn turn(&mut self, until: Instant) -> Result<impl ExactSizeIterator<Item = Done<T>>> {
        self.poll(until)
    }
}

impl<O> Done<O> {
    /// The former name of [`Self::into_results`].
    #[deprecated(note = "renamed to `into_results`")]
    pub fn into_fate(self) -> (Result<Appended>, impl Iterator<Item = (O, Timings)>) {
        self.into_results()
    }
}

impl<O> Accumulator<O> {
    /// The former name of [`Self::set_flushing`].
    #[deprecated(note = "renamed to `set_flushing`")]
    pub fn set_hurry(&mut self, on: bool) {
        self.set_flushing(on);
    }
}

impl Appended {
    /// The former name of [`Self::UNKNOWN_OFFSET`].
    #[deprecated(note = "renamed to `UNKNOWN_OFFSET`")]
    pub const SOMEWHERE: Self = Self::UNKNOWN_OFFSET;
}
