//! The watches that a connection keeps between its fetches, and their memory budget.
//!
//! They end with the connection. If the budget is spent, they end with the request, and the next
//! fetch visits all its partitions.

use std::{cell::Cell, rc::Rc};

use millrace_engine::{io::runtime::RealEnv, shard::FetchWatch};

use super::SessionMark;

/// What decides how the partitions of a session are read, apart from its requests' changes.
pub(crate) struct Terms {
    pub(crate) image_version: u64,
    pub(crate) api_version: i16,
    pub(crate) isolation_level: i8,
    pub(crate) rack: Box<str>,
}

/// The session whose partitions a [`Watched`] wants, as of one of its requests.
pub(crate) struct Followed {
    pub(crate) session: SessionMark,
    pub(crate) terms: Terms,
    /// The numbers of the session's partitions that were refused. Each request checks them again.
    pub(crate) refused: Vec<u32>,
}

/// A connection's watches.
pub(crate) struct Watched {
    pub(crate) watch: FetchWatch<RealEnv>,
    /// `None` if the last request named all its partitions.
    pub(crate) followed: Option<Followed>,
}

/// The bytes that are left for the watches of one shard's connections.
pub(crate) struct WatchBudget(Rc<Cell<usize>>);

impl WatchBudget {
    pub(crate) fn new(bytes: usize) -> Self {
        Self(Rc::new(Cell::new(bytes)))
    }

    fn take(&self, bytes: usize) -> Option<Taken> {
        self.0.set(self.0.get().checked_sub(bytes)?);
        Some(Taken(self.0.clone(), bytes))
    }
}

/// A part of the budget, which returns when this is dropped.
pub(crate) struct Taken(Rc<Cell<usize>>, usize);

impl Drop for Taken {
    fn drop(&mut self) {
        self.0.update(|left| left + self.1);
    }
}

/// Where a connection keeps its watches. Its requests run in turn, and each fetch takes them out.
#[derive(Default)]
pub(crate) struct KeptWatches(Cell<Option<(Box<Watched>, Taken)>>);

impl KeptWatches {
    /// The caller holds the part of the budget until its fetch ends.
    pub(crate) fn take(&self) -> Option<(Box<Watched>, Taken)> {
        self.0.take()
    }

    pub(crate) fn keep(&self, watched: Box<Watched>, budget: &WatchBudget) {
        let followed = watched.followed.as_ref();
        let own = followed.map_or(0, |it| it.terms.rack.len() + 4 * it.refused.capacity());
        self.0.set(budget.take(watched.watch.held_bytes() + own).map(|taken| (watched, taken)));
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_budget_refuses_what_exceeds_it_and_gets_back_what_is_dropped() {
        let budget = WatchBudget::new(10);
        let first = budget.take(7).expect("it fits");
        assert!(budget.take(4).is_none());
        drop(first);
        assert!(budget.take(10).is_some());
    }
}
