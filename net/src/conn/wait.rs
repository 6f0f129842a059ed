//! What becomes of the bytes that arrive while a connection's reader waits.
//!
//! Unless the shard is overloaded, the kernel goes on receiving into buffers that all connections
//! share. These bytes count against the budget at once. They leave the buffers after two sweeps at
//! most, and sooner if memory is short.

use std::{
    cell::Cell,
    future::{Future, poll_fn},
    pin::pin,
    rc::Rc,
    task::Poll,
};

use millrace_engine::io::{Clock, race};

use super::{Shared, frames::Frames};

/// Whether a reader waits.
#[derive(Default)]
pub(super) struct Wait {
    since: Cell<Option<Since>>,
    /// Some of what it has cut no frame of yet lies in shared buffers.
    is_loose: Cell<bool>,
}

impl Wait {
    pub(super) fn is_on(&self) -> bool {
        self.since.get().is_some()
    }
}

#[derive(Clone, Copy, PartialEq, Eq)]
enum Since {
    LastLook,
    Before,
}

/// Awaits `work` without reading. If it takes long, the bytes received meanwhile are moved out of
/// the shared receive buffers.
pub(super) async fn pause_reading<T>(
    shared: &Rc<Shared>,
    frames: &mut Frames,
    work: impl Future<Output = T>,
) -> T {
    let mut work = pin!(work);
    // Most work is done at once.
    if let Poll::Ready(done) = poll_fn(|context| Poll::Ready(work.as_mut().poll(context))).await {
        return done;
    }
    shared.wait.since.set(Some(Since::LastLook));
    shared.connections.waiting.update(|count| count + 1);
    let done = loop {
        shared.count_unread(frames);
        let news = async { _ = race(shared.stream.until_unread(), shared.nudge.wait()).await };
        if let Some(done) = race(work.as_mut(), news).await {
            break done;
        }
    };
    shared.end_wait();
    done
}

impl Shared {
    /// Moves what has arrived into `frames`, and out of the shared buffers if that is due. At the
    /// end of the connection it is dropped.
    fn count_unread(&self, frames: &mut Frames) {
        let unread = self.stream.take_unread();
        if self.closing.get() {
            frames.clear();
        } else {
            unread.for_each(|slice| self.received(slice, frames));
        }
        if self.is_metered() {
            self.stream.stop_reading_ahead();
        }
        if self.is_metered() || self.nudge.is_fired() || self.stream.pool_pressure() {
            frames.settle();
        }
        self.nudge.rearm();
        self.wait.is_loose.set(frames.is_loose());
        self.begun(frames.held_bytes());
    }

    fn end_wait(&self) {
        self.wait.since.set(None);
        self.connections.waiting.update(|count| count - 1);
        if self.begun.bytes() > 0 {
            // It was not the client that took its time.
            self.begun(0);
            self.heard_ns.set(self.broker.shard.env().monotonic_ns());
        }
    }

    /// Looks whether the reader waits, and makes it let go of shared buffers that it has kept since
    /// the last look, or that are short.
    pub(super) fn check_wait(&self) -> bool {
        let Some(since) = self.wait.since.get() else { return false };
        self.wait.since.set(Some(Since::Before));
        let is_due = since == Since::Before || self.stream.pool_pressure();
        if is_due && self.wait.is_loose.get() {
            self.nudge.fire();
        }
        true
    }
}
