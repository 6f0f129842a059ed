//! Frees disk space gradually: one file at a time, in small steps, with pauses between them.
//!
//! A device that discards freed blocks does nothing else meanwhile, so every flush waits for it.
//! While files are queued, freeing must still keep ahead of the shard's writes. To do so it first
//! takes larger steps, then drops the pauses, then frees several files at once. A volume that is
//! out of space does not pause either.
//!
//! Invariant: no pause is longer than [`RECLAIM_PAUSE_MAX_NS`].

use std::{cell::Cell, io, time::Duration};

use super::Volume;
use crate::{
    io::{DiskFile, Env, oneshot},
    limits::{
        RECLAIM_BYTES_PER_S, RECLAIM_PAUSE_FACTOR, RECLAIM_PAUSE_MAX_NS, RECLAIM_PAUSE_MIN_NS,
        RECLAIM_STEP_MAX_BYTES, RECLAIM_STEP_MIN_BYTES, RECLAIM_TIMES_WRITTEN,
    },
};

/// The two queues of one volume, each with its own rate. The many small files of a deleted topic
/// take minutes, and retention must keep freeing space meanwhile.
#[derive(Default)]
pub(crate) struct Reclaim {
    segments: Queue,
    directories: Queue,
}

#[derive(Default)]
struct Queue {
    /// The number of permits that are held or awaited.
    permits: Cell<usize>,
    /// Completes when the last permit in the queue is released.
    last: Cell<Option<oneshot::Receiver<()>>>,
    /// What the shard had written when that was last looked at.
    written_bytes: Cell<u64>,
    /// What is to be freed to stay ahead of that.
    owed_bytes: Cell<u64>,
    /// The monotonic time at which the next step may begin.
    resume_ns: Cell<u64>,
}

impl Queue {
    /// The shard has written so many bytes in all. Returns what is owed.
    fn owe(&self, written_bytes: u64) -> u64 {
        let more = written_bytes - self.written_bytes.replace(written_bytes);
        self.owed_bytes.update(|owed| owed + more * RECLAIM_TIMES_WRITTEN);
        self.owed_bytes.get()
    }

    /// A step frees so many bytes. Returns what is still owed.
    fn pay(&self, bytes: u64) -> u64 {
        // A small file costs the disk as much as a small step.
        self.owed_bytes.update(|owed| owed.saturating_sub(bytes.max(RECLAIM_STEP_MIN_BYTES)));
        self.owed_bytes.get()
    }

    /// Puts the next step off by `more_ns`. Steps that one stall held up together each come here.
    fn put_off(&self, more_ns: u64, now_ns: u64) {
        self.resume_ns.update(|resume_ns| (resume_ns + more_ns).min(now_ns + RECLAIM_PAUSE_MAX_NS));
    }
}

/// The right to free space, until it is dropped.
pub(crate) struct ReclaimPermit<'a, E: Env> {
    volume: &'a Volume<E>,
    queue: &'a Queue,
    /// Dropping it lets the next permit in the queue proceed.
    next_in_queue: Option<oneshot::Sender<()>>,
    /// While this returns true, steps have the largest size and no pauses.
    is_urgent: &'a dyn Fn() -> bool,
}

impl<'a, E: Env> ReclaimPermit<'a, E> {
    /// Completes when all segments that asked before have had theirs.
    pub(crate) async fn of_segment(volume: &'a Volume<E>) -> Self {
        Self::new(volume, &volume.reclaim().segments).wait_in_queue().await
    }

    /// Completes when all directories that asked before have had theirs.
    pub(crate) async fn of_directory(volume: &'a Volume<E>) -> Self {
        Self::new(volume, &volume.reclaim().directories).wait_in_queue().await
    }

    /// A permit at the rate of the segment queue that does not wait in it, for work that others may
    /// wait for.
    pub(crate) fn without_queueing(volume: &'a Volume<E>) -> Self {
        Self::new(volume, &volume.reclaim().segments)
    }

    fn new(volume: &'a Volume<E>, queue: &'a Queue) -> Self {
        if queue.permits.replace(queue.permits.get() + 1) == 0 {
            queue.written_bytes.set(volume.disk().metering().written_bytes());
            queue.owed_bytes.set(0);
        }
        Self { volume, queue, next_in_queue: None, is_urgent: &|| false }
    }

    async fn wait_in_queue(mut self) -> Self {
        let (next_in_queue, ended) = oneshot::channel();
        self.next_in_queue = Some(next_in_queue);
        if let Some(before) = self.queue.last.replace(Some(ended)) {
            let _nothing_is_sent = before.await;
        }
        self
    }

    /// Takes the largest steps without pauses while `is_urgent` returns true.
    pub(crate) fn hurried_when(mut self, is_urgent: &'a dyn Fn() -> bool) -> Self {
        self.is_urgent = is_urgent;
        self
    }

    /// Whether no other permit of its queue is held or awaited.
    pub(crate) fn is_last(&self) -> bool {
        self.queue.permits.get() == 1
    }

    fn is_hurried(&self) -> bool {
        (self.is_urgent)() || self.volume.is_out_of_space()
    }

    /// Shortens `file` for as long as it `should_continue`, until at most a small step lies behind
    /// `kept_bytes`. Returns how many bytes still do.
    pub(crate) async fn shrink(
        &mut self,
        file: &impl DiskFile,
        kept_bytes: u64,
        should_continue: impl Fn() -> bool,
    ) -> io::Result<u64> {
        let mut left = file.length().await?.saturating_sub(kept_bytes);
        while left > RECLAIM_STEP_MIN_BYTES && should_continue() {
            let step = self.pause(&should_continue).await.min(left);
            left -= step;
            self.take(step, file.set_length(kept_bytes + left)).await?;
        }
        Ok(left)
    }

    /// Runs `step`, which frees so many bytes, when it is due.
    pub(crate) async fn free<T>(&mut self, bytes: u64, step: impl Future<Output = T>) -> T {
        self.pause(|| true).await;
        self.take(bytes, step).await
    }

    /// Waits until the next step is due, while it `should_continue`. Returns that step's size in
    /// bytes.
    async fn pause(&self, should_continue: impl Fn() -> bool) -> u64 {
        let (env, queue) = (self.volume.env(), self.queue);
        while should_continue() && !self.is_hurried() {
            let left_ns = queue.resume_ns.get().saturating_sub(env.monotonic_ns());
            if left_ns < RECLAIM_PAUSE_MIN_NS {
                break;
            }
            env.sleep(Duration::from_nanos(left_ns)).await;
        }
        let owed = queue.owe(self.volume.disk().metering().written_bytes());
        let least = if self.is_hurried() { RECLAIM_STEP_MAX_BYTES } else { RECLAIM_STEP_MIN_BYTES };
        owed.clamp(least, RECLAIM_STEP_MAX_BYTES)
    }

    /// Runs `step` now, and schedules the pause after it.
    async fn take<T>(&mut self, bytes: u64, step: impl Future<Output = T>) -> T {
        let (env, queue) = (self.volume.env(), self.queue);
        let owed = queue.pay(bytes);
        if owed >= RECLAIM_STEP_MAX_BYTES {
            self.next_in_queue = None;
        }
        if owed > 0 || self.is_hurried() {
            return step.await;
        }
        let began_ns = env.monotonic_ns();
        let least_ns = bytes.min(RECLAIM_STEP_MIN_BYTES) * 1_000_000_000 / RECLAIM_BYTES_PER_S;
        // Scheduled before the step, so that permits outside the queue do not start together.
        queue.resume_ns.update(|resume_ns| resume_ns.max(began_ns) + least_ns);
        let freed = step.await;
        let now_ns = env.monotonic_ns();
        let with_pause_ns = (now_ns - began_ns) * (1 + RECLAIM_PAUSE_FACTOR);
        queue.put_off(with_pause_ns.saturating_sub(least_ns), now_ns);
        freed
    }
}

impl<E: Env> Drop for ReclaimPermit<'_, E> {
    fn drop(&mut self) {
        let permits = &self.queue.permits;
        assert!(permits.get() > 0, "each was counted once");
        permits.update(|permits| permits - 1);
    }
}
