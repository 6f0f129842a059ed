//! A cleaned segment takes the place of those that it was made of, in one durable step.
//!
//! The step is the swap record `<base>.swap`: once it is durable the new segment is the log's, here
//! and for every later start, which finishes what a crash cut short. Only then do names change:
//! the old files become `.deleted`, the new ones take their names, the directory is synced, the
//! record goes, and that is synced before anything else can happen to these names.
//!
//! Readers never meet a name that is changing: from the record on the log has the new segment with
//! its open file and its indexes, until all names are right. Failure: before the record, nothing
//! has happened; behind it, the log fails, and its open files still are the right ones.

use std::{io, path::Path, rc::Rc, time::Duration};

use super::{
    Halt,
    output::{self, Made},
    plan::Member,
};
use crate::{
    error::Error,
    io::{Disk, Env, OpenMode},
    limits::SHORTAGE_PAUSE_MS,
    log::{
        format::{
            frame::{Fields, Format},
            scan::{DenseFrom, Scanner},
        },
        maintenance::delete::{self, ignore_missing},
        recovery::sealed_segment,
        state::{
            FileOf, Shared, State,
            segment::{
                CLEANED_SUFFIX, DELETED_SUFFIX, INDEX_SUFFIX, LOG_SUFFIX, PRODUCERS_SUFFIX,
                SEAL_SUFFIX, SWAP_SUFFIX, TIME_INDEX_SUFFIX, file_name,
            },
        },
        write::seal::SealRecord,
    },
    planted::{Bug, is_planted},
    types::Offset,
};

const FORMAT: Format = Format { magic: *b"MRSR", version: 1 };

const PAUSE: Duration = Duration::from_millis(SHORTAGE_PAUSE_MS);

/// Which segments a new one replaces.
#[derive(Clone, Debug, PartialEq, Eq)]
struct SwapRecord {
    /// Bases of the old segments, ascending; the first is the new one's.
    replaced: Vec<Offset>,
    seal: SealRecord,
}

impl SwapRecord {
    fn encode(&self) -> Vec<u8> {
        let count = u32::try_from(self.replaced.len()).expect("far fewer than 2^32 segments");
        let mut content = count.to_be_bytes().to_vec();
        for base in &self.replaced {
            content.extend_from_slice(&base.0.to_be_bytes());
        }
        content.extend_from_slice(&self.seal.encode());
        FORMAT.encode(&content)
    }

    /// The record in a file's bytes; `None` for damage.
    fn decode(bytes: &[u8]) -> Option<Self> {
        let mut fields = Fields(FORMAT.decode(bytes)?);
        let mut replaced = Vec::new();
        for _ in 0..fields.u32()? {
            replaced.push(Offset(fields.i64()?));
        }
        let seal = SealRecord::decode(fields.0)?;
        let inside = replaced.iter().all(|base| (seal.base..seal.end).contains(base));
        let begins = replaced.first() == Some(&seal.base) && seal.base.0 >= 0;
        let good = begins && inside && replaced.is_sorted_by(|earlier, later| earlier < later);
        good.then_some(Self { replaced, seal })
    }
}

/// Gives `made` the place of `group`; durable when it completes.
pub(super) async fn commit<E: Env>(
    shared: &Rc<Shared<E>>,
    group: &[Member],
    made: Made<FileOf<E>>,
) -> Result<(), Halt> {
    let base = group[0].base;
    let record =
        SwapRecord { replaced: group.iter().map(|member| member.base).collect(), seal: made.seal };
    assert!(made.seal.base == base, "a segment keeps its name");
    assert!(group.last().map(|last| last.end) == Some(made.seal.end), "and its last offset");
    for member in group {
        delete::make_way(shared, member.base, || shared.clean_goes_on().is_ok()).await;
    }
    let is_free = || shared.state.borrow().reindexing.is_none().then_some(());
    shared.changed.wait_for(is_free).await;
    if let Err(halt) = begin(shared, group) {
        output::discard(shared, base).await;
        return Err(halt);
    }
    let path = shared.dir.join(file_name(base, SWAP_SUFFIX));
    if is_planted(Bug::SwapWithoutRecord) {
        promote(shared.disk(), &shared.dir, &record).await.map_err(Halt::of_write)?;
    } else if let Err(error) = shared.disk().write_file(&path, &record.encode()).await {
        return Err(retract(shared, base, error).await);
    }
    take_place(shared, group, made);
    finish(shared, &record).await?;
    settle(shared, &record);
    Ok(())
}

/// Keeps retention away from the segments, if they are all there.
fn begin<E: Env>(shared: &Shared<E>, group: &[Member]) -> Result<(), Halt> {
    shared.clean_goes_on()?;
    let mut state = shared.state.borrow_mut();
    assert!(!state.damaged, "a damaged log is not written to");
    if !group.iter().all(|member| member.is_current(&state)) {
        return Err(Halt::Over);
    }
    assert!(!state.cleaner.swapping, "one swap at a time");
    state.cleaner.swapping = true;
    Ok(())
}

/// The record could not be written for `error`. Where that was for want of something, its name may
/// be there all the same, and must not be when anything else happens to these files.
async fn retract<E: Env>(shared: &Rc<Shared<E>>, base: Offset, error: io::Error) -> Halt {
    if !Error::is_shortage(&error) {
        return Halt::Failed(error);
    }
    let gone = with_patience(shared, async || {
        let path = shared.dir.join(file_name(base, SWAP_SUFFIX));
        ignore_missing(shared.disk().remove_file(&path).await)?;
        shared.disk().sync_dir(&shared.dir).await
    });
    if let Err(halt) = gone.await {
        return halt;
    }
    shared.state.borrow_mut().cleaner.swapping = false;
    output::discard(shared, base).await;
    Halt::Short(error)
}

/// The new segment in memory, with an open file and indexes that stay until names are right.
fn take_place<E: Env>(shared: &Shared<E>, group: &[Member], made: Made<FileOf<E>>) {
    let mut state = shared.state.borrow_mut();
    let state: &mut State<E> = &mut state;
    let (base, end) = (made.seal.base, made.seal.end);
    let at = state.segments.partition_point(|segment| segment.base < base);
    let old = at..at + group.len();
    let same = state.segments.range(old.clone()).zip(group).all(|(old, new)| old.base == new.base);
    assert!(same, "retention leaves alone what is being swapped");
    assert!(old.end < state.segments.len(), "the active segment is never cleaned");
    let mut segment = sealed_segment(&made.seal, state.segments[old.end - 1].begun_ms);
    segment.age = state.segments[old.end - 1].age.after_compaction(segment.size);
    segment.origin = state.segments[at].origin;
    state.cleaner.swaps += 1;
    segment.generation = state.cleaner.swaps;
    segment.pinned = true;
    segment.file = Some(Rc::new(made.file));
    segment.cached = Some(Rc::new(made.indexes));
    let behind = state.segments[old.end].origin;
    drop(state.segments.drain(old));
    state.segments.insert(at, segment);
    // Positions in the tail are those of the old files.
    state.tail.evict_before(behind);
    assert!(state.tail.first_offset().is_none_or(|first| first >= end), "none is left");
    shared.volume.read_ahead().forget_range(shared, base, end);
}

/// Changes the names, as long as it takes.
async fn finish<E: Env>(shared: &Rc<Shared<E>>, record: &SwapRecord) -> Result<(), Halt> {
    with_patience(shared, async || promote(shared.disk(), &shared.dir, record).await).await
}

/// Does `work` again and again while it is short of anything, until the log ends; the next start
/// finishes it then.
async fn with_patience<E: Env>(
    shared: &Rc<Shared<E>>,
    work: impl AsyncFn() -> io::Result<()>,
) -> Result<(), Halt> {
    loop {
        match work().await {
            Err(error) if Error::is_shortage(&error) => {
                shared.clean_may_write()?;
                shared.env.sleep(PAUSE).await;
                shared.clean_may_write()?;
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
            assert!(segment.pinned, "it was until now");
            segment.pinned = false;
            segment.file = None;
            segment.cached = None;
        }
        state.cleaner.swapping = false;
        state.settings.file_delete_delay_ms
    };
    shared.changed.notify();
    let delay = Duration::from_millis(u64::try_from(delay_ms).unwrap_or(0));
    for base in &record.replaced {
        delete::unlink_later(shared, *base, delay);
    }
}

/// Gives the new files their names. May be repeated after any part of it.
async fn promote<D: Disk>(disk: &D, dir: &Path, record: &SwapRecord) -> io::Result<()> {
    let base = record.seal.base;
    let path = |suffix| dir.join(file_name(base, suffix));
    let cleaned = |suffix| dir.join(file_name(base, suffix) + CLEANED_SUFFIX);
    let is_made = is_made(disk, &cleaned(LOG_SUFFIX), &path(LOG_SUFFIX), record).await?;
    for other in record.replaced.iter().filter(|other| **other != base) {
        delete::rename_aside(disk, dir, *other).await?;
        // No segment ends there any more.
        ignore_missing(disk.remove_file(&dir.join(file_name(*other, PRODUCERS_SUFFIX))).await)?;
    }
    if is_made {
        let aside = dir.join(file_name(base, LOG_SUFFIX) + DELETED_SUFFIX);
        ignore_missing(disk.rename(&path(LOG_SUFFIX), &aside).await)?;
        disk.rename(&cleaned(LOG_SUFFIX), &path(LOG_SUFFIX)).await?;
    }
    for suffix in [INDEX_SUFFIX, TIME_INDEX_SUFFIX, SEAL_SUFFIX] {
        ignore_missing(disk.rename(&cleaned(suffix), &path(suffix)).await)?;
    }
    disk.sync_dir(dir).await?;
    ignore_missing(disk.remove_file(&path(SWAP_SUFFIX)).await)?;
    disk.sync_dir(dir).await
}

/// Whether the new batches wait at `cleaned` for their name; where not, they have it. Refused are
/// others than the record names at both, before anything is renamed.
async fn is_made<D: Disk>(
    disk: &D,
    cleaned: &Path,
    named: &Path,
    record: &SwapRecord,
) -> io::Result<bool> {
    let size = record.seal.size;
    for (path, is_made) in [(cleaned, true), (named, false)] {
        match disk.file_length(path).await {
            Ok(length) if length == size => return Ok(is_made),
            Ok(length) => {
                let path = path.display();
                let text = format!("{path} has {length} bytes where its swap record names {size}");
                return Err(io::Error::new(io::ErrorKind::InvalidData, text));
            }
            Err(error) if error.kind() == io::ErrorKind::NotFound => {}
            Err(error) => return Err(error),
        }
    }
    let path = cleaned.display();
    let text = format!("{path} is not there, which its swap record names");
    Err(io::Error::new(io::ErrorKind::InvalidData, text))
}

/// Refuses new batches that are not all there and whole: once they have their name, the old ones
/// are removed.
async fn check<D: Disk>(disk: &D, dir: &Path, record: &SwapRecord) -> io::Result<()> {
    let SealRecord { base, end, size, .. } = record.seal;
    let named = dir.join(file_name(base, LOG_SUFFIX));
    let cleaned = dir.join(file_name(base, LOG_SUFFIX) + CLEANED_SUFFIX);
    let path = if is_made(disk, &cleaned, &named, record).await? { cleaned } else { named };
    let file = disk.open(&path, OpenMode::Read).await?;
    let mut scanner = Scanner::new(file, size, base, DenseFrom(end));
    let mut reached = base;
    while let Some(header) = scanner.next().await? {
        reached = header.next_offset();
    }
    if (scanner.position(), reached) == (size, end) {
        return Ok(());
    }
    let text = format!(
        "{} is damaged at file position {}, so that a swap of segments cannot be finished; nothing \
         was changed; the segments that it replaces are there still: take `{DELETED_SUFFIX}` off \
         their names where it is, and remove `{}`",
        path.display(),
        scanner.position(),
        file_name(base, SWAP_SUFFIX),
    );
    Err(io::Error::new(io::ErrorKind::InvalidData, text))
}

/// Finishes the swap that the record at `base` names, at a start, before anything is read. The new
/// segment is read whole: few starts have a swap to finish, and none has more than one of a log.
///
/// # Errors
/// The disk's; `InvalidData`, with nothing changed, for damage of the record or of the batches. No
/// crash does that, and what was renamed by then only the record tells.
pub(in crate::log) async fn redo<D: Disk>(disk: &D, dir: &Path, base: Offset) -> io::Result<()> {
    let path = dir.join(file_name(base, SWAP_SUFFIX));
    let bytes = disk.read_file(&path, crate::limits::SMALL_FILE_CAP_BYTES).await?;
    let record = SwapRecord::decode(&bytes).filter(|record| record.seal.base == base);
    let Some(record) = record else {
        let path = path.display();
        let text = format!(
            "{path} is damaged, so that a swap of segments cannot be finished; nothing was \
             changed; remove it if no segment is missing, else restore the partition"
        );
        return Err(io::Error::new(io::ErrorKind::InvalidData, text));
    };
    check(disk, dir, &record).await?;
    promote(disk, dir, &record).await
}
