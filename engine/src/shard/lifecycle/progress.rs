//! How far the shards have come in one step of applying metadata images.
//!
//! Each shard reports to the first one, which tells all others when the slowest has advanced. A
//! step therefore costs two messages per shard, not one per pair of shards.

use std::{
    cell::{Cell, RefCell},
    rc::Rc,
};

use crate::{
    io::{Env, buf::Chain},
    shard::{
        messaging::{
            frame::Header,
            postbox::{COLLECTOR, Postbox},
        },
        sync::signal::Signal,
    },
    types::ShardId,
};

/// The image versions that this shard and all shards have reached, and the tasks that wait.
pub(super) struct Progress {
    id: ShardId,
    /// Builds the step's message from the sender and a version.
    header: fn(u16, u64) -> Header,
    own: Cell<u64>,
    lowest: Cell<u64>,
    /// The version of each shard. Only the collector has any.
    reported: RefCell<Vec<u64>>,
    waiting: RefCell<Vec<Rc<Signal>>>,
}

impl Progress {
    pub(super) fn new(id: ShardId, shards: u16, header: fn(u16, u64) -> Header) -> Self {
        let reported = RefCell::new(vec![0; if id == COLLECTOR { shards.into() } else { 0 }]);
        let (own, lowest, waiting) = Default::default();
        Self { id, header, own, lowest, reported, waiting }
    }

    /// The version that this shard has reached.
    pub(super) fn own(&self) -> u64 {
        self.own.get()
    }

    /// Notes that this shard has reached `version`.
    pub(super) fn reach<E: Env>(&self, postbox: &Rc<Postbox<E>>, version: u64) {
        assert!(version >= self.own.replace(version), "images are applied in their order");
        match self.id {
            COLLECTOR => self.receive(postbox, self.id, version),
            _ => postbox.post(COLLECTOR, &(self.header)(self.id.0, version), Chain::new()),
        }
    }

    /// Takes a shard's own version on the collector, and elsewhere the lowest of all shards.
    pub(super) fn receive<E: Env>(&self, postbox: &Rc<Postbox<E>>, from: ShardId, version: u64) {
        let lowest = match self.id {
            COLLECTOR => self.collect(from, version),
            _ if from == COLLECTOR => version,
            _ => return,
        };
        if lowest <= self.lowest.get() {
            return;
        }
        self.lowest.set(lowest);
        if self.id == COLLECTOR {
            postbox.broadcast(&(self.header)(self.id.0, lowest));
        }
        self.waiting.take().iter().for_each(|signal| signal.fire());
    }

    /// Notes the version of one shard, and returns the lowest.
    fn collect(&self, from: ShardId, version: u64) -> u64 {
        let mut reported = self.reported.borrow_mut();
        let known = &mut reported[usize::from(from.0)];
        *known = version.max(*known);
        reported.iter().copied().min().expect("there is a shard")
    }

    /// Completes when no shard is behind `version`.
    pub(super) async fn everywhere(&self, version: u64) {
        while self.lowest.get() < version {
            let signal = Rc::<Signal>::default();
            self.waiting.borrow_mut().retain(|it| Rc::strong_count(it) > 1);
            self.waiting.borrow_mut().push(signal.clone());
            signal.wait().await;
        }
    }
}
