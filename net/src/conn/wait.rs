//! What a connection's reader leaves lying while it waits: for an answer that makes room, or for
//! work on a request.
//!
//! Owns whether it waits. The kernel goes on receiving for it, into buffers that all connections of
//! the shard share. Invariant: they are free again after two looks of the sweep at most, after one
//! where they are short, and what was in them counts among the begun frames from then on.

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
    shared.begin_wait(frames);
    let done = loop {
        if let Some(done) = race(work.as_mut(), shared.nudge.wait()).await {
            break done;
        }
        shared.nudge.rearm();
        shared.release_buffers(frames);
    };
    shared.end_wait();
    done
}

impl Shared {
    fn begin_wait(&self, frames: &mut Frames) {
        self.wait.since.set(Some(Since::LastLook));
        self.wait.is_loose.set(frames.is_loose());
        self.connections.waiting.update(|count| count + 1);
        if self.stream.pool_pressure() {
            self.release_buffers(frames);
        } else if frames.is_settled() {
            // What an earlier wait has settled is to count in this one as well.
            self.begun(frames.held_bytes());
        }
    }

    /// Moves what was received into memory of its own, which counts. At the end of the connection
    /// nobody takes it any more, and nothing counts: it goes.
    fn release_buffers(&self, frames: &mut Frames) {
        let unread = self.stream.take_unread();
        if self.closing.get() {
            frames.clear();
        } else {
            for slice in unread {
                self.received(slice, frames);
            }
            frames.settle();
        }
        self.wait.is_loose.set(false);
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
        if is_due && (self.wait.is_loose.get() || self.stream.has_unread()) {
            self.nudge.fire();
        }
        true
    }
}
