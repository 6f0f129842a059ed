//! Replaces a group of segments with their compacted version, in one durable step.
//!
//! That step is writing `<base>.swap`. From then on the new segment belongs to the log, and
//! recovery completes the swap after a crash. The old files are then renamed to `.deleted`, the new
//! ones get their final names, and the directory is synced. Last, the swap file is removed durably.
//!
//! Readers never open a name that is changing, because the new segment's file and indexes are
//! pinned in memory meanwhile. A failure before the swap file changes nothing. A failure after it
//! fails the log, whose open files are still the right ones.

use std::{io, rc::Rc, time::Duration};

use super::{
    Halt,
    output::{self, CleanedSegment},
    plan::InputSegment,
};
use crate::{
    error::Error,
    io::{Disk, Env},
    limits::SHORTAGE_PAUSE_MS,
    log::{
        format::{
            files::ignore_missing,
            names::{SWAP_SUFFIX, file_name},
            swap_record::{self, SwapRecord},
        },
        maintenance::delete,
        state::{FileOf, Shared, State, segment::Segment},
        write::journal,
    },
    planted::{Bug, is_planted},
    types::Offset,
};

const PAUSE: Duration = Duration::from_millis(SHORTAGE_PAUSE_MS);

/// Gives `cleaned` the place of `group`; durable when it completes.
pub(super) async fn commit<E: Env>(
    shared: &Rc<Shared<E>>,
    group: &[InputSegment],
    cleaned: CleanedSegment<FileOf<E>>,
) -> Result<(), Halt> {
    let base = group[0].base;
    let record =
        SwapRecord { replaced: group.iter().map(|input| input.base).collect(), seal: cleaned.seal };
    assert!(cleaned.seal.base == base, "a segment keeps its name");
    assert!(group.last().map(|last| last.end) == Some(cleaned.seal.end), "and its last offset");
    for input in group {
        delete::make_way(shared, input.base, || shared.check_may_compact().is_ok()).await;
    }
    journal::drop_entries_below(shared, cleaned.seal.end).await.map_err(Halt::Failed)?;
    let is_free = || shared.state.borrow().tasks.reindexer.replacing().is_none().then_some(());
    shared.changed.wait_for(is_free).await;
    if let Err(halt) = begin(shared, group) {
        output::discard(shared, base).await;
        return Err(halt);
    }
    let path = shared.dir.join(file_name(base, SWAP_SUFFIX));
    if is_planted(Bug::SwapWithoutRecord) {
        swap_record::promote(shared.disk(), &shared.dir, &record).await.map_err(Halt::of_write)?;
    } else if let Err(error) = shared.disk().write_file(&path, &record.encode()).await {
        return Err(retract(shared, base, error).await);
    }
    install(shared, group, cleaned);
    finish(shared, &record).await?;
    settle(shared, &record);
    Ok(())
}

/// Keeps retention away from the segments, if they are all there.
fn begin<E: Env>(shared: &Shared<E>, group: &[InputSegment]) -> Result<(), Halt> {
    shared.check_may_compact()?;
    let mut state = shared.state.borrow_mut();
    assert!(!state.status.is_corrupt(), "a corrupt log is not written to");
    if !group.iter().all(|input| input.is_current(&state)) {
        return Err(Halt::Over);
    }
    state.tasks.cleaner.begin_swap();
    Ok(())
}

/// The record could not be written for `error`. Where that was for lack of something, its name may
/// be there all the same, and must not be when anything else happens to these files.
async fn retract<E: Env>(shared: &Rc<Shared<E>>, base: Offset, error: io::Error) -> Halt {
    if !Error::is_out_of_resources(&error) {
        return Halt::Failed(error);
    }
    let gone = with_retries(shared, async || {
        let path = shared.dir.join(file_name(base, SWAP_SUFFIX));
        ignore_missing(shared.disk().remove_file(&path).await)?;
        shared.disk().sync_dir(&shared.dir).await
    });
    if let Err(halt) = gone.await {
        return halt;
    }
    shared.state.borrow_mut().tasks.cleaner.end_swap();
    output::discard(shared, base).await;
    Halt::Short(error)
}

/// The new segment in memory, with an open file and indexes that stay until names are right.
fn install<E: Env>(shared: &Shared<E>, group: &[InputSegment], cleaned: CleanedSegment<FileOf<E>>) {
    let mut state = shared.state.borrow_mut();
    let state: &mut State<E> = &mut state;
    let (base, end) = (cleaned.seal.base, cleaned.seal.end);
    let at = state.segments.partition_point(|segment| segment.base < base);
    let old = at..at + group.len();
    let same = state.segments.range(old.clone()).zip(group).all(|(old, new)| old.base == new.base);
    assert!(same, "retention leaves alone what is being swapped");
    assert!(old.end < state.segments.len(), "the active segment is never cleaned");
    let begun_ms = state.segments[old.end - 1].begun_ms();
    let mut segment = Segment::pinned(&cleaned.seal, cleaned.indexes, cleaned.file, begun_ms);
    segment.age = state.segments[old.end - 1].age.after_compaction(segment.size);
    segment.origin = state.segments[at].origin;
    segment.generation = state.tasks.cleaner.next_generation();
    let behind = state.segments[old.end].origin;
    drop(state.segments.drain(old));
    state.segments.insert(at, segment);
    // Positions in the tail are those of the old files.
    let keep = shared.cache_evicted(state);
    state.tail.evict_before(behind, &keep);
    assert!(state.tail.first_offset().is_none_or(|first| first >= end), "none is left");
    shared.volume.read_ahead().forget_range(shared, base, end);
    shared.forget_cached(base..end);
}

/// Changes the names, as long as it takes.
async fn finish<E: Env>(shared: &Rc<Shared<E>>, record: &SwapRecord) -> Result<(), Halt> {
    with_retries(shared, async || swap_record::promote(shared.disk(), &shared.dir, record).await)
        .await
}

/// Does `work` again and again while it is short of anything, until the log ends; the next startup
/// finishes it then.
async fn with_retries<E: Env>(
    shared: &Rc<Shared<E>>,
    work: impl AsyncFn() -> io::Result<()>,
) -> Result<(), Halt> {
    loop {
        match work().await {
            Err(error) if Error::is_out_of_resources(&error) => {
                shared.check_may_write()?;
                shared.env.sleep(PAUSE).await;
                shared.check_may_write()?;
            }
            Err(error) => return Err(Halt::Failed(error)),
            Ok(()) => return Ok(()),
        }
    }
}

/// All names are right: readers open files by them again, and what was replaced goes.
fn settle<E: Env>(shared: &Rc<Shared<E>>, record: &SwapRecord) {
    let delay_ms = {
        let mut state = shared.state.borrow_mut();
        if let Some(segment) = state.segment(record.seal.base) {
            segment.unpin();
        }
        state.tasks.cleaner.end_swap();
        state.settings.file_delete_delay_ms
    };
    shared.changed.notify();
    let delay = Duration::from_millis(u64::try_from(delay_ms).unwrap_or(0));
    for base in &record.replaced {
        delete::unlink_later(shared, *base, delay);
    }
}
