//! Decides when to fsync segments, and runs the group commit of a volume.
//!
//! With `flush.messages=1`, the default, every append that the journal does not take requests a
//! flush, and is acknowledged after it. With a larger value, the log requests a flush after
//! `flush.messages` records or after `flush.ms`. Every log also requests one when a segment rolls,
//! after 10 s without an append, for a checkpoint of the synced journal, before a recovery point,
//! when retention or compaction needs the active segment rolled, and when it is closed.
//!
//! One task per group flushes all logs that have requested it, with at most one flush in flight. A
//! flush covers only writes that had completed before it was submitted. One device flush serves the
//! whole group. Each file gets its own fsync, all of them concurrently, if the device flush does
//! not cover all files, or if a log wrote into space that was reserved but not zero-filled.
//!
//! Bulk topics have a task of their own, and so have the fsyncs of logs that catch up with a
//! leader, so that no light commit waits for either.
//!
//! A light log that is durable but for one write may need no flush. See `writer.rs`.
//!
//! A failed flush is never retried. It fails every log on the disk, in all shards.

use std::{
    cell::{Cell, RefCell},
    io,
    rc::Rc,
    time::Duration,
};

use super::{seal, writer};
use crate::{
    io::{Disk, DiskFile, Env, FlushScope},
    limits::FLUSH_TIMER_STEP,
    log::{
        event::Event,
        state::{
            FileOf, Shared, State,
            tasks::flusher::FlushGroup,
            volume::{
                Volume,
                flush_queue::{FlushQueue, Group},
            },
        },
    },
    planted::{Bug, is_planted},
    types::Offset,
};

/// Requests a flush now, or starts the `flush.ms` timer, as the current settings require.
pub(crate) fn schedule<E: Env>(shared: &Rc<Shared<E>>) {
    let (is_relaxed, is_count_reached) = {
        let state = shared.state.borrow();
        if !wants_flush(&state) {
            return;
        }
        let is_relaxed = !state.settings.flushes_every_message();
        (is_relaxed, state.unflushed_offsets() >= state.settings.flush_messages)
    };
    if is_relaxed && is_count_reached {
        request(shared);
    } else if is_relaxed {
        start_flush_timer(shared);
    }
    enqueue_if_due(shared);
}

/// Whether records wait for the flush of their segment. In a log that has failed, none do.
fn wants_flush<E: Env>(state: &State<E>) -> bool {
    state.has_unflushed() && !state.status.has_failed()
}

/// Whether written bytes must be flushed now, because that was requested or a segment is complete.
fn is_flush_due<E: Env>(state: &State<E>) -> bool {
    let flusher = &state.tasks.flusher;
    let segment_complete =
        state.segments.back().is_some_and(|active| flusher.is_behind(active.origin));
    flusher.is_behind(state.writer.position())
        && (flusher.is_required() || segment_complete)
        && !state.status.has_failed()
}

fn start_flush_timer<E: Env>(shared: &Rc<Shared<E>>) {
    {
        let mut state = shared.state.borrow_mut();
        let never = state.settings.flush_ms == i64::MAX;
        if never || !state.tasks.flusher.try_start_timer() {
            return;
        }
    }
    let shared = shared.clone();
    let env = shared.env.clone();
    env.spawn_unboxed(async move {
        let since_ns = shared.env.monotonic_ns();
        while let Some(left) = time_to_flush(&shared, since_ns) {
            if left.is_zero() {
                request(&shared);
                break;
            }
            // Not all at once: the settings may change meanwhile, and the log may end.
            shared.env.sleep(left.min(FLUSH_TIMER_STEP)).await;
        }
        shared.state.borrow_mut().tasks.flusher.stop_timer();
    });
}

/// How long what waits for its flush since `since_ns` may go on waiting; `None` where nothing does.
fn time_to_flush<E: Env>(shared: &Shared<E>, since_ns: u64) -> Option<Duration> {
    let waited = Duration::from_nanos(shared.env.monotonic_ns() - since_ns);
    let state = shared.state.borrow();
    let allowed = Duration::from_millis(u64::try_from(state.settings.flush_ms).unwrap_or(0));
    wants_flush(&state).then(|| allowed.saturating_sub(waited))
}

/// Has all appends so far written to the segments and flushed.
pub(crate) fn request<E: Env>(shared: &Rc<Shared<E>>) {
    let (end, is_written) = {
        let state = shared.state.borrow();
        (state.tail.end(), state.unwritten_bytes() == 0)
    };
    shared.state.borrow_mut().tasks.flusher.require(end);
    if is_written {
        enqueue_if_due(shared)
    } else {
        writer::kick(shared)
    }
    if shared.state.borrow().last_segment().file.is_none() {
        // The rename of its prepared file stops waiting for a turn.
        shared.changed.notify();
    }
}

/// Makes the next flush cover what the log has written.
pub(crate) fn request_written<E: Env>(shared: &Rc<Shared<E>>) {
    let written = shared.state.borrow().writer.position();
    request_up_to(shared, written);
}

/// Has the log flushed once it is written up to `position`, which the caller has asked for.
pub(crate) fn request_up_to<E: Env>(shared: &Rc<Shared<E>>, position: u64) {
    shared.state.borrow_mut().tasks.flusher.require(position);
    enqueue_if_due(shared);
}

fn enqueue_if_due<E: Env>(shared: &Rc<Shared<E>>) {
    let mut state = shared.state.borrow_mut();
    if !is_flush_due(&state) {
        return;
    }
    // A device flush costs no more if it covers another log, and a volume has one at a time.
    let is_apart = state.offsets.durable_end() < state.writer.catch_up_end()
        && (state.tasks.flusher.needs_file_sync()
            || shared.disk().flush_scope() == FlushScope::File);
    let group = match () {
        () if is_apart => FlushGroup::CatchUp,
        () if shared.flow.is_bulk() => FlushGroup::Bulk,
        () => FlushGroup::Commits,
    };
    if !state.tasks.flusher.try_enqueue(group) {
        return;
    }
    drop(state);
    if shared.volume.flush_queue(group).push(shared) {
        shared.volume.env().spawn(run(shared.volume.clone(), group));
    }
}

/// Runs for as long as the shard lives, so that no request pays for spawning a task.
async fn run<E: Env>(volume: Volume<E>, group: FlushGroup) {
    let queue = volume.flush_queue(group);
    // A commit of ext4's journal takes two requests and whole blocks, so it pays to share it.
    let takes_turns = group == FlushGroup::Bulk && volume.disk().flush_scope() == FlushScope::Disk;
    loop {
        flush_groups(&volume, queue, takes_turns).await;
        queue.wait_for_work().await;
    }
}

async fn flush_groups<E: Env>(volume: &Volume<E>, queue: &FlushQueue<E>, takes_turns: bool) {
    let mut group = Group::new();
    loop {
        // Completions reaped in this turn join the group.
        volume.env().yield_now().await;
        if takes_turns && !queue.is_empty() && volume.planning().plan().is_device_the_limit() {
            volume.disk().scheduler().sync_turn(volume.env()).await;
        }
        queue.take_group(&mut group);
        if group.is_empty() {
            return;
        }
        group.iter().for_each(|log| begin(log));
        let _in_flight = volume.disk().metering().begin_flush();
        flush_group(volume, &mut group).await;
    }
}

/// Flushes what the group's logs have written and tells them, or fails them all.
async fn flush_group<E: Env>(volume: &Volume<E>, group: &mut Group<E>) {
    match flush(volume, group).await {
        Ok(()) => group.drain(..).for_each(|log| end(&log)),
        Err(error) => volume.fail(&error.to_string()),
    }
    group.clear();
}

async fn flush<E: Env>(volume: &Volume<E>, group: &[Rc<Shared<E>>]) -> io::Result<()> {
    let covers_all = volume.disk().flush_scope() == FlushScope::Disk;
    let (mut alone, mut first_covered) = (Vec::new(), None);
    for log in group {
        let needs_own_sync = log.state.borrow_mut().tasks.flusher.take_file_sync();
        if needs_own_sync || !covers_all {
            alone.push(log);
        } else {
            first_covered.get_or_insert(log);
        }
    }
    if !alone.is_empty() {
        sync_each(volume.env(), alone.iter().flat_map(|log| files_to_sync(log))).await?;
    }
    if let Some(first) = first_covered {
        volume.device_flushes().in_turn(volume.disk().flush_for(&first.dir)).await?;
    }
    // Another shard's failed flush may have taken our writes' only error with it.
    volume.health().admit()
}

/// Syncs all files at once and waits for the last; the first failure counts.
async fn sync_each<E: Env>(env: &E, files: impl Iterator<Item = Rc<FileOf<E>>>) -> io::Result<()> {
    struct Syncs {
        left: Cell<usize>,
        failure: RefCell<Option<io::Error>>,
        done: Event,
    }
    let syncs =
        Rc::new(Syncs { left: Cell::new(0), failure: RefCell::default(), done: Event::default() });
    for file in files {
        syncs.left.set(syncs.left.get() + 1);
        let syncs = syncs.clone();
        env.spawn_unboxed(async move {
            if let Err(error) = file.sync().await {
                syncs.failure.borrow_mut().get_or_insert(error);
            }
            syncs.left.set(syncs.left.get() - 1);
            syncs.done.notify();
        });
    }
    syncs.done.wait_for(|| (syncs.left.get() == 0).then_some(())).await;
    syncs.failure.take().map_or(Ok(()), Err)
}

/// Files of a log with writes that are not durable; more than one right after a roll.
fn files_to_sync<E: Env>(log: &Shared<E>) -> Vec<Rc<FileOf<E>>> {
    let state = log.state.borrow();
    let durable_end = state.offsets.durable_end();
    let durable = state.segments.partition_point(|segment| segment.end <= durable_end);
    state.segments.range(durable..).filter_map(|segment| segment.file.clone()).collect()
}

/// Notes what the flush about to be submitted will cover.
fn begin<E: Env>(log: &Shared<E>) {
    let mut state = log.state.borrow_mut();
    assert!(state.writer.end() >= state.offsets.durable_end(), "durable bytes were written");
    state.tasks.preallocator.count_flush();
    let target = if is_planted(Bug::CoverUnreaped) {
        state.writer.submitted_end()
    } else {
        state.writer.end()
    };
    let position = state.writer.position();
    state.tasks.flusher.begin(position, target);
}

/// The flush has completed.
fn end<E: Env>(log: &Rc<Shared<E>>) {
    if !log.state.borrow().status.has_failed() {
        let target = log.state.borrow_mut().tasks.flusher.complete();
        acknowledge(log, target);
    }
}

/// The log's segments are durable up to `target`.
pub(super) fn acknowledge<E: Env>(log: &Rc<Shared<E>>, target: Offset) {
    let offsets = {
        let mut state = log.state.borrow_mut();
        if state.status.has_failed() {
            return;
        }
        assert!(target <= state.writer.end(), "a flush covers what was written, no more");
        state.offsets.set_durable(target);
        // Acknowledge regardless of the current settings: `flush.messages` may have changed since
        // the request, and durable records satisfy any value.
        state.offsets.acknowledge(target);
        log.flow.note_commit();
        state.offsets
    };
    log.changed.notify();
    log.notify_listener(&offsets);
    seal::start(log);
    // It may have waited to change its group.
    enqueue_if_due(log);
}

/// Fsyncs the records before `end`. Returns `false` if the log fails or runs out of space first.
pub(crate) async fn up_to<E: Env>(shared: &Rc<Shared<E>>, end: Offset) -> bool {
    let is_durable = || shared.state.borrow().offsets.durable_end() >= end;
    if !is_durable() {
        request(shared);
    }
    let outcome = || match shared.failure() {
        Some(_) => Some(false),
        None => is_durable().then_some(true),
    };
    shared.changed.wait_for(outcome).await
}
