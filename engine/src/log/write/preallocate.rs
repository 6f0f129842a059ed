//! Preallocates segment files ahead of the writer, in steps.
//!
//! A step is only reserved with `fallocate`, unless the log makes small commits without a journal.
//! Then it is zero-filled, so that appends overwrite initialised extents and change no metadata.
//!
//! Invariant: `preallocated` of a segment covers only synced space in a file whose name is synced.
//! Zeros never overwrite bytes below it. An error here fails the log, except a lack of space or
//! descriptors.

use std::{io, ops::Range, rc::Rc};

use super::{checkpoint, displaced, next_file, out_of_space, pieces, recycle, seal};
use crate::{
    error::Error,
    io::{Disk, DiskFile, Env, OpenMode, Space, health::SpaceClaim, scheduler::IoClass},
    limits::{DIRECT_ALIGNMENT_BYTES, JOURNAL_RECORD_BYTES},
    log::{
        format::names::{LOG_SUFFIX, file_name},
        pacing::planner,
        state::{
            FileOf, Shared, State,
            tasks::journaled::JournalKind,
            volume::{
                clock_guard::monotonic_ms,
                housekeeping::{Priority, Turn},
            },
        },
    },
    types::Offset,
};

const ALIGNMENT: u64 = DIRECT_ALIGNMENT_BYTES as u64;

struct Plan<F> {
    file: Option<Rc<F>>,
    from: u64,
    length: u64,
    may_be_reserved: bool,
}

/// Which write needs the space.
#[derive(Clone, Copy, PartialEq, Eq)]
enum Wanted {
    /// The next write, which has none.
    Now,
    /// A later one.
    Ahead,
}

/// Starts a step in the segment at `base` for a write that waits for it, unless a step is running.
pub(crate) fn start<E: Env>(shared: &Rc<Shared<E>>, base: Offset) {
    start_for(shared, base, Wanted::Now);
}

/// Gives the segment at `base` its file before a write needs it.
pub(super) fn start_ahead_in<E: Env>(shared: &Rc<Shared<E>>, base: Offset) {
    start_for(shared, base, Wanted::Ahead);
}

/// At normal priority: it is little work but much waiting, and at low shares a busy shard would
/// run into its end.
fn start_for<E: Env>(shared: &Rc<Shared<E>>, base: Offset, wanted: Wanted) {
    {
        let mut state = shared.state.borrow_mut();
        if state.tasks.preallocator.is_running() || state.status.has_failed() {
            return;
        }
        assert!(!state.status.is_corrupt(), "a corrupt log takes no appends");
        state.tasks.preallocator.start(base);
    }
    shared.env.spawn_unboxed(run(shared.clone(), base, wanted));
}

/// Preallocates more of the active segment when the appends come near the end of what is
/// preallocated.
pub(crate) fn start_ahead<E: Env>(shared: &Rc<Shared<E>>) {
    if is_due(shared) {
        let base = shared.state.borrow_mut().active().base;
        start_for(shared, base, Wanted::Ahead);
    }
    if is_in_last_step(&shared.state.borrow()) {
        next_file::start_if_near(shared);
    }
}

fn is_in_last_step<E: Env>(state: &State<E>) -> bool {
    state.last_segment().preallocated >= state.settings.segment_bytes
}

/// Whether the active segment will soon need more space.
pub(crate) fn is_due<E: Env>(shared: &Shared<E>) -> bool {
    let state = shared.state.borrow();
    let segment = state.segments.back().expect("a log has a segment");
    let cap = state.settings.segment_bytes.next_multiple_of(ALIGNMENT);
    if segment.preallocated >= cap || segment.file.is_none() {
        return false;
    }
    let free_bytes = segment.preallocated.saturating_sub(segment.size);
    state.tasks.preallocator.is_due(free_bytes, || monotonic_ms(&shared.env))
}

async fn run<E: Env>(shared: Rc<Shared<E>>, base: Offset, wanted: Wanted) {
    let has_file = || shared.state.borrow_mut().segment(base).is_some_and(|it| it.file.is_some());
    let had_file = has_file();
    let turn = if had_file { None } else { Turn::take(&shared, priority_of_new_file).await };
    match if had_file { extend(&shared, base).await } else { create(&shared, base).await } {
        Ok(()) => {
            if !had_file && has_file() {
                if shared.volume.interruption().is_some() {
                    record_new_segment(&shared, base).await;
                }
                shared.state.borrow_mut().tasks.next_file.forget();
            }
            out_of_space::end(&shared);
        }
        Err(error) if Error::is_out_of_resources(&error) => match wanted {
            Wanted::Now => out_of_space::begin(&shared, &error),
            Wanted::Ahead => out_of_space::postpone_preallocation(&shared),
        },
        Err(error) => shared.fail_io("preallocate segment space", &error),
    }
    drop(turn);
    shared.state.borrow_mut().tasks.preallocator.stop();
    shared.changed.notify();
}

/// A prepared file is renamed in its turn, unless an acknowledgement or a close waits for it.
fn priority_of_new_file<E: Env>(state: &State<E>) -> Option<Priority> {
    let may_wait = state.tasks.next_file.prepared().is_some()
        && state.writer.class() == IoClass::SegmentWrite
        && !state.tasks.flusher.is_required()
        && !state.status.has_ended();
    may_wait.then_some(Priority::High)
}

/// Gives the segment at `base` a recycled file, the prepared one or a new one.
async fn create<E: Env>(shared: &Rc<Shared<E>>, base: Offset) -> io::Result<()> {
    seal::caught_up(shared, base).await;
    let is_settled = || (!shared.state.borrow().tasks.next_file.is_creating()).then_some(());
    shared.changed.wait_for(is_settled).await;
    if shared.state.borrow().status.has_failed() {
        return Ok(());
    }
    displaced::claim_name(shared, base).await?;
    if recycle::reuse(shared, base).await? {
        next_file::remove_unused(shared).await;
    } else if !next_file::adopt(shared, base).await? {
        extend(shared, base).await?;
    }
    Ok(())
}

/// Names a replica's new segment in its `durable-end` file. Its space is withheld until then, so
/// that no acknowledged record is in a file whose loss would go unnoticed.
async fn record_new_segment<E: Env>(shared: &Rc<Shared<E>>, base: Offset) {
    assert!(shared.state.borrow().tasks.preallocator.is_running(), "a close waits for this");
    let replace_space = |bytes| {
        let mut state = shared.state.borrow_mut();
        state.segment(base).map_or(0, |it| std::mem::replace(&mut it.preallocated, bytes))
    };
    let bytes = replace_space(0);
    let written = checkpoint::write(shared).await;
    assert_eq!(replace_space(bytes), 0, "one preparation at a time");
    match written {
        Err(error) if !Error::is_out_of_resources(&error) => {
            shared.fail_io("write the durable-end file", &error);
        }
        _done_or_left_to_the_next_checkpoint => {}
    }
}

async fn extend<E: Env>(shared: &Rc<Shared<E>>, base: Offset) -> io::Result<()> {
    let Some(plan) = plan(shared, base) else { return Ok(()) };
    let disk = shared.volume.disk_for_commits();
    let (file, made) = match plan.file {
        Some(file) => (file, false),
        None => {
            // A directory with a segment but no durable-end record would be taken for Kafka's.
            checkpoint::write_if_none(shared).await?;
            let path = shared.dir.join(file_name(base, LOG_SUFFIX));
            (Rc::new(disk.open(&path, OpenMode::Write).await?), true)
        }
    };
    let range = plan.from..plan.from + plan.length;
    let is_reserved = provide(shared, &file, range, plan.may_be_reserved).await?;
    if made {
        disk.sync_dir(&shared.dir).await?;
    }
    let mut state = shared.state.borrow_mut();
    if let Some(segment) = state.segment(base) {
        assert!(segment.is_open(), "a segment being sealed is not extended");
        assert!(segment.preallocated <= plan.from, "one preparation at a time");
        segment.preallocated = plan.from + plan.length;
        segment.file = Some(file);
        let end = segment.origin + segment.preallocated;
        if is_reserved {
            state.tasks.preallocator.reserve_until(end);
        }
    }
    Ok(())
}

/// Gives `file` durable space. Returns whether that is only reserved, and not zero-filled.
pub(super) async fn provide<E: Env>(
    shared: &Shared<E>,
    file: &FileOf<E>,
    range: Range<u64>,
    may_be_reserved: bool,
) -> io::Result<bool> {
    assert!(!range.is_empty(), "a step prepares something");
    assert!(range.start.is_multiple_of(ALIGNMENT), "zeros are written directly");
    let length = range.end - range.start;
    let _claim = claim_space(shared, length).await?;
    let is_reserved = file.allocate(range.start, length).await? && may_be_reserved;
    if !is_reserved {
        write_zeros(shared, file, range).await?;
    }
    file.sync().await?;
    Ok(is_reserved)
}

/// Writes in pieces that wait for the device's scheduler, unless a light commit needs the space.
async fn write_zeros<E: Env>(
    shared: &Shared<E>,
    file: &FileOf<E>,
    mut left: Range<u64>,
) -> io::Result<()> {
    while !left.is_empty() {
        let mut grant = pieces::admit(shared, left.end - left.start, false, class_of_zeros).await;
        let length = pieces::length(grant.as_ref(), left.end - left.start);
        grant.iter_mut().for_each(|grant| grant.set_transferred(length));
        shared.disk().scheduler().run(grant, || file.write_zeros(left.start, length)).await?;
        left.start += length;
    }
    Ok(())
}

fn class_of_zeros<E: Env>(shared: &Shared<E>) -> IoClass {
    let state = shared.state.borrow();
    let next = state.segments.get(state.first_unwritten());
    let is_ahead = next.is_none_or(|next| next.size <= next.preallocated);
    match pieces::class_of(shared) {
        IoClass::Commit | IoClass::BulkCommit if is_ahead => IoClass::SegmentWrite,
        class => class,
    }
}

/// Fails as a full disk does if the step would take the disk's headroom.
///
/// Retention deletes only committed segments, and a commit needs the replicas to store the whole
/// segment. A log with an expired segment may therefore use most of the headroom.
async fn claim_space<E: Env>(shared: &Shared<E>, bytes: u64) -> io::Result<Option<SpaceClaim>> {
    if !shared.volume.keeps_headroom() {
        return Ok(None);
    }
    let (claim, claimed_bytes) = shared.volume.health().claim(bytes);
    let space = shared.volume.disk_for_commits().space(&shared.dir).await?;
    let left_bytes = space.usable_bytes.saturating_sub(claimed_bytes);
    shared.volume.note_space(Space { usable_bytes: left_bytes, ..space });
    let is_expiring = shared.state.borrow().tasks.retention.is_overdue();
    let headroom_bytes = space.headroom_bytes() / if is_expiring { 4 } else { 1 };
    if space.usable_bytes < claimed_bytes + headroom_bytes {
        return Err(io::Error::from_raw_os_error(libc::ENOSPC));
    }
    Ok(Some(claim))
}

fn plan<E: Env>(shared: &Shared<E>, base: Offset) -> Option<Plan<FileOf<E>>> {
    let mut state = shared.state.borrow_mut();
    if state.status.has_failed() {
        return None;
    }
    let end = state.tail.end();
    let usage = state.tasks.preallocator.take_usage(end, monotonic_ms(&shared.env));
    let has_journal = shared.volume.journal(JournalKind::of(&state.settings)).exists();
    let reserve_from_bytes = state.settings.reserve_from_bytes_per_flush;
    let has_small_commits = usage.bytes_per_flush < reserve_from_bytes;
    let may_be_reserved = reserve_from_bytes < u64::MAX
        && !planner::writes_zeros(has_small_commits, has_journal, shared.flow.is_bulk());
    let fills_new_file = !may_be_reserved && state.segment(base)?.file.is_none();
    let step = state.tasks.preallocator.next_step(&usage, fills_new_file);
    let cap = state.settings.segment_bytes;
    let segment = state.segment(base)?;
    let from = segment.preallocated.next_multiple_of(ALIGNMENT);
    let needed = segment.size.next_multiple_of(ALIGNMENT);
    // A file cut in mid-block reaches to the end of that block only if something follows.
    let least = if from > segment.preallocated { needed.max(from + ALIGNMENT) } else { needed };
    let until = (from.max(needed) + step).min(cap.next_multiple_of(ALIGNMENT)).max(least);
    // A recycled file is up to a batch too short. With zeros there, it needs no fsync of its own.
    let tops_up =
        segment.guard.is_some() && cap.saturating_sub(from) <= JOURNAL_RECORD_BYTES as u64;
    (until > from).then(|| Plan {
        file: segment.file.clone(),
        from,
        length: until - from,
        may_be_reserved: may_be_reserved && !tops_up,
    })
}
