//! Preallocates segment files ahead of the writer, in steps.
//!
//! A step is normally zero-filled and synced. Appends then overwrite initialised extents, so a
//! device flush alone makes them durable. If a log grows a lot between two flushes, writing
//! everything twice costs more than an fsync of its file, so its space is only reserved with
//! `fallocate`.
//!
//! Invariant: `preallocated` of a segment covers only synced space in a file whose name is synced.
//! Zeros never overwrite bytes below it. An error here fails the log, except a lack of space or
//! descriptors.

use std::{io, ops::Range, rc::Rc, time::Duration};

use super::{checkpoint, out_of_space, recycle, seal};
use crate::{
    error::Error,
    io::{Disk, DiskFile, Env, OpenMode},
    limits::{
        DIRECT_ALIGNMENT_BYTES, PREALLOCATE_PAUSE_MAX, PREALLOCATE_PIECE_BYTES,
        PREALLOCATE_PIECES_MAX,
    },
    log::{
        event::Event,
        format::names::{LOG_SUFFIX, file_name},
        state::{FileOf, Shared, volume::clock_guard::monotonic_ms},
    },
    types::Offset,
};

const ALIGNMENT: u64 = DIRECT_ALIGNMENT_BYTES as u64;

struct Plan<F> {
    file: Option<Rc<F>>,
    from: u64,
    length: u64,
    /// Between pieces, while nobody waits for them.
    pause: Duration,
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
    // A step that is under way pauses no longer.
    shared.changed.notify();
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
    shared.env.spawn(run(shared.clone(), base, wanted));
}

/// Preallocates more of the active segment when the appends come near the end of what is
/// preallocated.
pub(crate) fn start_ahead<E: Env>(shared: &Rc<Shared<E>>) {
    let now_ms = monotonic_ms(&shared.env);
    let base = {
        let mut state = shared.state.borrow_mut();
        let cap = state.settings.segment_bytes;
        let segment = state.active();
        let free_bytes = segment.preallocated.saturating_sub(segment.size);
        let can_grow =
            segment.preallocated < cap.next_multiple_of(ALIGNMENT) && segment.file.is_some();
        let base = segment.base;
        if !can_grow || !state.tasks.preallocator.is_due(free_bytes, now_ms) {
            return;
        }
        base
    };
    start_for(shared, base, Wanted::Ahead);
}

async fn run<E: Env>(shared: Rc<Shared<E>>, base: Offset, wanted: Wanted) {
    match extend(&shared, base).await {
        Ok(()) => out_of_space::end(&shared),
        Err(error) if Error::is_out_of_resources(&error) => match wanted {
            Wanted::Now => out_of_space::begin(&shared, &error),
            Wanted::Ahead => out_of_space::postpone_preallocation(&shared),
        },
        Err(error) => shared.fail_io("preallocate segment space", &error),
    }
    shared.state.borrow_mut().tasks.preallocator.stop();
    shared.changed.notify();
}

async fn extend<E: Env>(shared: &Rc<Shared<E>>, base: Offset) -> io::Result<()> {
    let Some(plan) = plan(shared, base) else { return Ok(()) };
    let (file, made) = match plan.file {
        Some(file) => (file, false),
        None => {
            seal::caught_up(shared, base).await;
            if recycle::reuse(shared, base).await? {
                return Ok(());
            }
            // A directory with a segment but no durable-end record would be taken for Kafka's.
            checkpoint::write_if_none(shared).await?;
            let path = shared.dir.join(file_name(base, LOG_SUFFIX));
            (Rc::new(shared.disk().open(&path, OpenMode::Write).await?), true)
        }
    };
    assert!(plan.length > 0, "a step prepares something");
    assert!(plan.from.is_multiple_of(ALIGNMENT), "zeros are written directly");
    let is_reserved = file.allocate(plan.from, plan.length).await? && plan.may_be_reserved;
    if !is_reserved {
        let is_awaited =
            || shared.state.borrow_mut().segment(base).is_some_and(|it| it.size > it.preallocated);
        let range = plan.from..plan.from + plan.length;
        write_zeros(&shared.env, &*file, range, plan.pause, &shared.changed, is_awaited).await?;
    }
    file.sync().await?;
    if made {
        shared.disk().sync_dir(&shared.dir).await?;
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

/// Writes zeros in small pieces with pauses. The next flush also flushes the zeros written so far,
/// and would otherwise wait for a whole step. Once the step `is_awaited` by appends, the remainder
/// is written at once.
async fn write_zeros<E: Env>(
    env: &E,
    file: &impl DiskFile,
    range: Range<u64>,
    pause: Duration,
    changed: &Event,
    is_awaited: impl Fn() -> bool,
) -> io::Result<()> {
    let (mut from, piece_bytes) = (range.start, piece_bytes(range.end - range.start));
    while from < range.end {
        let left = range.end - from;
        let length = if is_awaited() { left } else { left.min(piece_bytes) };
        file.write_zeros(from, length).await?;
        from += length;
        if from < range.end && !pause.is_zero() {
            changed.wait_within(env.sleep(pause), &is_awaited).await;
        }
    }
    Ok(())
}

fn plan<E: Env>(shared: &Shared<E>, base: Offset) -> Option<Plan<FileOf<E>>> {
    let mut state = shared.state.borrow_mut();
    if state.status.has_failed() {
        return None;
    }
    let end = state.tail.end();
    let usage = state.tasks.preallocator.take_usage(end, monotonic_ms(&shared.env));
    let may_be_reserved = usage.bytes_per_flush >= state.settings.reserve_from_bytes_per_flush;
    let has_space = !state.tasks.out_of_space.is_active();
    let fills_new_file = !may_be_reserved && state.segment(base)?.file.is_none();
    let step = state.tasks.preallocator.next_step(&usage, has_space, fills_new_file);
    let cap = state.settings.segment_bytes;
    let segment = state.segment(base)?;
    let from = segment.preallocated.next_multiple_of(ALIGNMENT);
    let needed = segment.size.next_multiple_of(ALIGNMENT);
    // A file cut in mid-block reaches to the end of that block only if something follows.
    let least = if from > segment.preallocated { needed.max(from + ALIGNMENT) } else { needed };
    let until = (from.max(needed) + step).min(cap.next_multiple_of(ALIGNMENT)).max(least);
    let pause = pause(usage.lasted_ms, until.saturating_sub(from));
    (until > from).then(|| Plan {
        file: segment.file.clone(),
        from,
        length: until - from,
        pause,
        may_be_reserved,
    })
}

/// What of a step is written at once.
fn piece_bytes(step_bytes: u64) -> u64 {
    step_bytes
        .div_ceil(PREALLOCATE_PIECES_MAX)
        .next_multiple_of(ALIGNMENT)
        .max(PREALLOCATE_PIECE_BYTES)
}

/// How long to wait between the pieces of a step: done in a quarter of the time that the last one
/// lasted, since half of it is used up when the next one begins.
fn pause(lasted_ms: i64, step_bytes: u64) -> Duration {
    let lasted = Duration::from_millis(u64::try_from(lasted_ms).unwrap_or(0));
    let pieces = u32::try_from(step_bytes / piece_bytes(step_bytes)).unwrap_or(u32::MAX);
    (lasted / 4 / pieces.max(1)).min(PREALLOCATE_PAUSE_MAX)
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::io::{
        Clock,
        fake::{FakeDisk, FakeEnv, FaultPoint, Sim},
    };

    const PIECES: u64 = 8;
    const PAUSE: Duration = Duration::from_millis(3);
    const AWAITED_AFTER: Duration = Duration::from_secs(1);

    /// Writes a step; returns how long it took of the simulated time.
    async fn write_step(env: FakeEnv, disk: FakeDisk, pause: Duration) -> io::Result<Duration> {
        disk.create_dir("/d".as_ref()).await?;
        let file = disk.open("/d/zeros".as_ref(), OpenMode::Write).await?;
        let since_ns = env.monotonic_ns();
        let is_awaited = || Duration::from_nanos(env.monotonic_ns() - since_ns) >= AWAITED_AFTER;
        write_zeros(
            &env,
            &file,
            0..PIECES * PREALLOCATE_PIECE_BYTES,
            pause,
            &Event::default(),
            is_awaited,
        )
        .await?;
        Ok(Duration::from_nanos(env.monotonic_ns() - since_ns))
    }

    /// A step was one write of up to 8 MiB, and the next flush took all of it along.
    #[test]
    fn a_step_ahead_is_written_in_pieces_with_pauses_between() {
        for (pause, at_least) in [(PAUSE, PAUSE * 7), (Duration::ZERO, Duration::ZERO)] {
            let sim = Sim::new(1);
            sim.disk().fail(FaultPoint::Zeros, 8, libc::EIO);
            let took =
                sim.block_on(write_step(sim.env(), sim.disk(), pause)).expect("eight pieces");
            assert!(took >= at_least && took < at_least + PAUSE, "{took:?}");
            let disk = sim.disk();
            let length = sim.block_on(async move { disk.file_length("/d/zeros".as_ref()).await });
            assert_eq!(length.expect("there"), PIECES * PREALLOCATE_PIECE_BYTES);
            sim.disk().fail(FaultPoint::Zeros, 7, libc::EIO);
            sim.block_on(write_step(sim.env(), sim.disk(), pause)).expect_err("not in fewer");
        }
    }

    /// Appends that had caught up with a step waited through all of its pauses.
    #[test]
    fn a_step_that_is_awaited_pauses_no_more() {
        let sim = Sim::new(1);
        let took = sim.block_on(write_step(sim.env(), sim.disk(), AWAITED_AFTER)).expect("written");
        assert!(took < AWAITED_AFTER * 2, "{took:?}");
    }

    #[test]
    fn pieces_are_whole_blocks_and_grow_with_their_step() {
        let pieces = [64 << 10, 1 << 20, (2 << 20) + 4096, 8 << 20].map(piece_bytes);
        assert_eq!(pieces, [128 << 10, 128 << 10, 260 << 10, 1 << 20]);
    }

    #[test]
    fn a_step_is_there_long_before_it_is_needed() {
        for (lasted_ms, step) in [(40, 256 << 10), (900, 4 << 20), (2_400, 4 << 20), (1, 8 << 20)] {
            let pieces = u32::try_from(step / piece_bytes(step)).expect("few");
            let all = pause(lasted_ms, step) * pieces;
            let quarter = Duration::from_millis(u64::try_from(lasted_ms).expect("small")) / 4;
            assert!(all <= quarter, "{all:?} of {lasted_ms} ms");
        }
        assert_eq!(pause(i64::MAX, 8 << 20), PREALLOCATE_PAUSE_MAX);
        assert_eq!(pause(i64::MIN, 8 << 20), Duration::ZERO);
    }
}
