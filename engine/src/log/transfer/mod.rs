//! A copy of a log in another directory, on another disk for most, made while the log is served.
//!
//! Owns which bytes are in the copy. Knows neither topics nor when the log is to stand still: its
//! owner does, and says which of the two counts ([`moved`]). Bytes are copied unchanged, corrupt
//! ones too: who reads them compares checksums, here as there.
//!
//! Invariant: what is in a segment's file up to what was written does not change while it is
//! copied. Compaction, which replaces files, waits; retention takes whole segments, and then the
//! copy loses them as well. Failure: any error leaves the log as it is; the copy is worth nothing.

pub(crate) mod moved;
mod piece;

use std::{
    cell::{Cell, RefCell},
    collections::BTreeMap,
    io,
    path::{Path, PathBuf},
    rc::Rc,
};

use crate::{
    error::{Error, Kind, Result},
    io::{Disk, Env, race, rates::Traffic, sticky::StickyDisk},
    limits::RATE_CHECK_INTERVAL,
    log::{
        format::{
            durable_end::{self, Checkpoint},
            files::ignore_missing,
            names::{
                DELETED_SUFFIX, INDEX_SUFFIX, LOG_SUFFIX, SEAL_SUFFIX, TIME_INDEX_SUFFIX,
                file_name, is_unfinished, parse_name,
            },
        },
        handle::Log,
        pacing::throttler::Throttler,
        state::{Shared, volume::Volume},
        write::checkpoint,
    },
    types::Offset,
};
use piece::Priority;

/// Files that are beside a sealed segment's batches.
const BESIDE: [&str; 3] = [INDEX_SUFFIX, TIME_INDEX_SUFFIX, SEAL_SUFFIX];

/// A copy of a log that is being made.
pub(crate) struct Transfer<E: Env> {
    log: Rc<Shared<E>>,
    /// That of the copy, with its disk.
    volume: Volume<E>,
    disk: StickyDisk<E::Disk>,
    dir: PathBuf,
    segments: RefCell<BTreeMap<Offset, Copied>>,
    /// It is not wanted any more.
    cancelled: Cell<bool>,
    priority: Cell<Priority>,
    throttler: RefCell<Throttler>,
}

/// What the copy has of a segment.
#[derive(Clone, Copy, Debug, Default)]
struct Copied {
    bytes: u64,
    /// Offset behind what there is, as far as that is known.
    end: Option<Offset>,
    /// With all that is beside the batches of a sealed one.
    is_whole: bool,
}

/// What the log has of a segment in its file.
#[derive(Clone, Copy, Debug)]
struct Part {
    base: Offset,
    bytes: u64,
    end: Offset,
    is_sealed: bool,
}

impl<E: Env> Transfer<E> {
    /// Begins a copy of `log` in `dir`, which is made, on the disk of `volume`. The log is not
    /// compacted for as long as this is there.
    ///
    /// # Errors
    /// The disk's.
    pub(crate) async fn begin(log: &Log<E>, volume: &Volume<E>, dir: PathBuf) -> Result<Self> {
        let log = log.shared.clone();
        log.state.borrow_mut().tasks.cleaner.hold();
        let throttler = Throttler::new(log.volume.rate_limit(Traffic::Moves), f64::MAX);
        let transfer = Self {
            log,
            volume: volume.clone(),
            disk: volume.disk().clone(),
            dir,
            segments: RefCell::default(),
            cancelled: Cell::new(false),
            priority: Cell::new(Priority::Low),
            throttler: RefCell::new(throttler),
        };
        let log = &transfer.log;
        log.changed
            .wait_for(|| (!log.state.borrow().tasks.cleaner.is_running()).then_some(()))
            .await;
        if let Err(error) = transfer.disk.create_dir(&transfer.dir).await {
            let _may_stay = transfer.disk.remove_dir(&transfer.dir).await;
            return Err(failed(&transfer.dir)(error));
        }
        Ok(transfer)
    }

    /// The directory of the copy.
    pub(crate) fn dir(&self) -> &Path {
        &self.dir
    }

    /// Ends the work on the copy as soon as may be, with an error.
    pub(crate) fn cancel(&self) {
        self.cancelled.set(true);
    }

    /// Bytes of batches in the copy.
    pub(crate) fn size_bytes(&self) -> u64 {
        self.segments.borrow().values().map(|copied| copied.bytes).sum()
    }

    /// Offsets that the log has and the copy has not, at most.
    pub(crate) fn offset_lag(&self) -> i64 {
        let offsets = self.log.state.borrow().offsets;
        let ends = self.segments.borrow();
        let reached = ends.values().filter_map(|copied| copied.end).max();
        offsets.log_end().distance_from(
            reached.map_or(offsets.log_start(), |end| {
                end.clamp(offsets.log_start(), offsets.log_end())
            }),
        )
    }

    /// Bytes of batches that the log has in its files and the copy has not.
    pub(crate) fn left_bytes(&self) -> u64 {
        let known = self.segments.borrow();
        let left = |part: &Part| part.bytes - known.get(&part.base).map_or(0, |has| has.bytes);
        self.parts().iter().map(left).sum()
    }

    /// Copies what the log has now, at `bytes_per_second` at most. The first time the disks rest
    /// for as long as each piece took; from then on the copy catches up with what came meanwhile.
    ///
    /// # Errors
    /// The disks', and `Retry` once the copy is not wanted any more.
    pub(crate) async fn follow(&self, bytes_per_second: &dyn Fn() -> f64) -> Result<()> {
        let env = &self.log.env;
        let update =
            || self.throttler.borrow_mut().set_rate(bytes_per_second(), env.monotonic_ns());
        update();
        let updates = async {
            loop {
                env.sleep(RATE_CHECK_INTERVAL).await;
                update();
            }
        };
        race(self.copy_segments(), updates).await.expect("the updates never end")?;
        self.priority.set(Priority::High);
        Ok(())
    }

    /// Brings the copy to where the log is, which stands still: no append is taken, and nobody is
    /// at work on its files. All of it is durable when it completes.
    ///
    /// # Errors
    /// As [`Transfer::follow`].
    pub(crate) async fn complete(&self) -> Result<()> {
        self.priority.set(Priority::Exclusive);
        self.copy_segments().await?;
        let names = self.log.disk().list(&self.log.dir).await.map_err(failed(&self.log.dir))?;
        for name in names.iter().filter(|name| self.is_wanted(name)) {
            // Of a segment without a batch there is only space preallocated for some.
            let length = parse_name(name, LOG_SUFFIX).map(|_| 0);
            self.extend(name, 0, length, |_| {}).await?;
        }
        if let Some(record) = self.record_without_removed_segment() {
            let path = self.dir.join(durable_end::FILE_NAME);
            self.disk.write_file(&path, &record.encode_file()).await.map_err(failed(&path))?;
        }
        self.disk.sync_dir(&self.dir).await.map_err(failed(&self.dir))
    }

    /// The copy lacks a segment that retention is still removing. On a full disk the log's own
    /// checkpoint may still name it, and a replica would take that for a loss.
    fn record_without_removed_segment(&self) -> Option<Checkpoint> {
        let state = self.log.state.borrow();
        let is_due = state.tasks.retention.removing().is_some() && !state.status.is_corrupt();
        is_due.then(|| checkpoint::next_record(&self.log, &state))
    }

    /// Whether a file of the log is to be copied that is no segment's, or an empty one's.
    fn is_wanted(&self, name: &str) -> bool {
        let is_over =
            name.ends_with(DELETED_SUFFIX) || is_unfinished(name) || name == moved::FILE_NAME;
        let of_segment = |suffix| parse_name(name, suffix);
        // What retention could not rename yet is not the log's any more. As a segment without its
        // batches it would end the copy there.
        let removing = self.log.state.borrow().tasks.retention.removing();
        if removing.is_some()
            && removing == [LOG_SUFFIX].into_iter().chain(BESIDE).find_map(of_segment)
        {
            return false;
        }
        let known = self.segments.borrow();
        let is_there = match of_segment(LOG_SUFFIX) {
            Some(base) => known.get(&base).is_some_and(|copied| copied.bytes > 0),
            None => {
                let base = BESIDE.into_iter().find_map(of_segment);
                base.is_some_and(|base| known.get(&base).is_some_and(|copied| copied.is_whole))
            }
        };
        !is_over && !is_there
    }

    async fn copy_segments(&self) -> Result<()> {
        let parts = self.parts();
        self.forget_removed(&parts).await?;
        for part in &parts {
            let copied = self.copy_segment(part).await;
            // Retention may have taken it meanwhile; what there is goes with the next look.
            if copied.is_err() && self.log.state.borrow_mut().segment(part.base).is_some() {
                return copied;
            }
        }
        Ok(())
    }

    /// What the log has in its files now.
    fn parts(&self) -> Vec<Part> {
        let state = self.log.state.borrow();
        let parts = state.segments.iter().map(|segment| {
            let (bytes, end) = state.written_part(segment);
            Part { base: segment.base, bytes, end, is_sealed: segment.is_sealed() }
        });
        parts.collect()
    }

    /// Takes segments out of the copy that the log has no more.
    async fn forget_removed(&self, parts: &[Part]) -> Result<()> {
        let is_gone = |base: &Offset| parts.binary_search_by_key(base, |part| part.base).is_err();
        let known: Vec<Offset> = self.segments.borrow().keys().copied().collect();
        for base in known.into_iter().filter(is_gone) {
            for suffix in [LOG_SUFFIX].into_iter().chain(BESIDE) {
                let path = self.dir.join(file_name(base, suffix));
                ignore_missing(self.disk.remove_file(&path).await).map_err(failed(&path))?;
            }
            self.segments.borrow_mut().remove(&base);
        }
        Ok(())
    }

    async fn copy_segment(&self, part: &Part) -> Result<()> {
        let known = self.segments.borrow().get(&part.base).copied().unwrap_or_default();
        assert!(known.bytes <= part.bytes, "what was written stays");
        if known.bytes < part.bytes {
            let name = file_name(part.base, LOG_SUFFIX);
            let reached = |bytes| self.note(part.base, |copied| copied.bytes = bytes);
            // Known from the start on: a part of it is to be removed as well.
            reached(known.bytes);
            if !self.extend(&name, known.bytes, Some(part.bytes), reached).await? {
                let path = self.log.dir.join(name);
                return Err(failed(&path)(io::ErrorKind::NotFound.into()));
            }
            self.note(part.base, |copied| copied.end = Some(part.end));
        }
        if part.is_sealed && !known.is_whole {
            for suffix in BESIDE {
                // An index that is missing is made again, here as there.
                let _is_there = self.extend(&file_name(part.base, suffix), 0, None, |_| {}).await?;
            }
            self.note(part.base, |copied| copied.is_whole = true);
        }
        Ok(())
    }

    fn note(&self, base: Offset, change: impl FnOnce(&mut Copied)) {
        change(self.segments.borrow_mut().entry(base).or_default());
    }

    /// Whether the work is to go on.
    fn admit(&self) -> Result<()> {
        if self.cancelled.get() || self.log.state.borrow().status.is_deleted() {
            let text = format!(
                "{}: the move was cancelled, or the partition was deleted",
                self.dir.display()
            );
            return Err(Error::new(Kind::Retry, text));
        }
        Ok(())
    }
}

impl<E: Env> Drop for Transfer<E> {
    fn drop(&mut self) {
        self.log.state.borrow_mut().tasks.cleaner.release();
    }
}

/// What an I/O error about `path` is for the engine.
fn failed(path: &Path) -> impl Fn(io::Error) -> Error + use<'_> {
    |error| Error::from_io(&path.display().to_string(), &error)
}
