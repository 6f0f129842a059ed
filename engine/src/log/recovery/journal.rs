//! Replays the journal files of a log directory into their segments, and removes them.
//!
//! This runs once at startup, before any log of the directory is opened, so the number of shards
//! does not matter. An entry only repeats bytes that its segment has or should have. The order of
//! the files does not matter either, and a replay that is interrupted can start again.
//!
//! If a journal of a cluster member is damaged, a [`LossMarker`] is stored before any file goes.
//! Records that cannot be replayed are set aside. So is a journal that returns after a startup has
//! gone on without it, because newer records may have taken the places of its entries.

pub(crate) mod preview;

use std::{
    collections::{BTreeMap, BTreeSet},
    io,
    path::{Path, PathBuf},
};

use futures_util::future::join_all;

use crate::{
    batch,
    error::{Error, Kind, Result},
    io::{Disk, DiskFile, OpenMode, buf::TailBuf},
    limits::{
        DIRECT_ALIGNMENT_BYTES, JOURNAL_BYTES_MAX, JOURNAL_REPLAYS_AT_ONCE, READ_CHUNK_BYTES,
        SMALL_FILE_CAP_BYTES,
    },
    log::format::{
        durable_end::{self, Checkpoint, CheckpointFile},
        files::{ignore_missing, read_rebuildable},
        in_memory,
        journal::{self, Ending, HEADER_BYTES, Header, is_journal_name},
        journal_manifest::{Manifest, is_journal_manifest_name},
        loss_marker::{LossMarker, RUN_FILE_NAME},
        names::{
            LOG_SUFFIX, NEXT_SUFFIX, RECYCLE_GUARD_SUFFIX, SEAL_SUFFIX, file_name, parse_name,
        },
        seal_record::SealRecord,
        set_aside::Reason,
        stale_contents::is_zero,
    },
    log::state::volume::Interruption,
    planted::{Bug, is_planted},
    types::Offset,
};

/// Bytes without a gap, and their position in a segment file.
#[derive(PartialEq, Eq)]
pub(crate) struct Run {
    pub(crate) position: usize,
    pub(crate) bytes: Vec<u8>,
}

/// Makes the segments in `directory` durably hold what its journals have acknowledged.
///
/// # Errors
/// `Invalid` for a journal of a later release, and else the error of the disk. No journal with
/// entries that are not yet durable in their segments is removed.
pub async fn replay_journals<D: Disk>(disk: &D, directory: &Path) -> Result<()> {
    replay_all(disk, directory, Interruption::PowerCut).await
}

/// As [`replay_journals`], if the host has not lost power since the journals were written. An
/// invalid last record is then corrupt and not torn.
///
/// # Errors
/// As [`replay_journals`].
pub async fn replay_journals_after_kill<D: Disk>(disk: &D, directory: &Path) -> Result<()> {
    replay_all(disk, directory, Interruption::Kill).await
}

fn failed(path: &Path, error: &io::Error) -> Error {
    Error::from_io(&format!("cannot replay the journal {}", path.display()), error)
}

async fn replay_all<D: Disk>(disk: &D, directory: &Path, after: Interruption) -> Result<()> {
    let names = disk.list(directory).await.map_err(|error| failed(directory, &error))?;
    let is_member = names.iter().any(|name| name == RUN_FILE_NAME);
    let manifests = names.iter().filter(|name| is_journal_manifest_name(name));
    let manifests: Vec<_> = manifests.map(|name| directory.join(name)).collect();
    let journals = || names.iter().filter(|name| is_journal_name(name));
    let mut expected = expected_files(disk, directory, &names).await?;
    let (mut found, mut kept) = (Vec::new(), Vec::new());
    for name in journals() {
        let path = directory.join(name);
        if names.contains(&missed_name(name)) {
            expected.remove(name);
            kept.push(name);
            continue;
        }
        let file = read(disk, &path).await?;
        let damage = Damage::find(&file, expected.remove(name), after);
        let is_whole = replay(disk, directory, &file).await.map_err(|it| failed(&path, &it))?;
        if !is_whole || (damage.is_some() && has_unread_records(&file)) {
            kept.push(name);
        }
        found.extend(damage.map(|it| (path, it)));
    }
    let missing = |manifest: &Manifest| Damage {
        what: "is missing",
        is_synced: manifest.is_synced,
        may_be_torn: false,
    };
    found.extend(expected.iter().map(|(name, it)| (directory.join(name), missing(it))));
    for (path, damage) in found {
        let marker = damage.report(&path);
        if is_member && !is_planted(Bug::TrustDamagedJournal) {
            marker.store(disk, directory).await.map_err(|error| failed(&path, &error))?;
        }
    }
    for name in expected.keys() {
        let marked = mark_missed(disk, directory, name).await;
        marked.map_err(|error| failed(&directory.join(name), &error))?;
    }
    remove_manifests(disk, &manifests).await.map_err(|error| failed(directory, &error))?;
    // Each shard may have left two files, and each removal waits for an fsync.
    for some in Vec::from_iter(journals()).chunks(JOURNAL_REPLAYS_AT_ONCE) {
        let removals = some.iter().map(async |name| {
            let path = directory.join(name);
            let gone = match kept.contains(name) {
                true => set_file_aside(disk, directory, name).await,
                false => remove(disk, &path).await,
            };
            gone.map_err(|error| failed(&path, &error))
        });
        join_all(removals).await.into_iter().collect::<Result<()>>()?;
    }
    Ok(())
}

/// The empty file that says that a startup has gone on without the journal file `name`.
fn missed_name(name: &str) -> String {
    format!("millrace.missed.{}", name.split('.').next().unwrap_or(name))
}

async fn mark_missed<D: Disk>(disk: &D, directory: &Path, name: &str) -> io::Result<()> {
    disk.open(&directory.join(missed_name(name)), OpenMode::Write).await?.sync().await?;
    disk.sync_dir(directory).await
}

/// The length of the journal file that starts with `header`. It may have grown since its manifest.
fn full_length(header: &[u8], manifest: Manifest) -> u64 {
    manifest.file_bytes.max(Header::file_bytes(header).unwrap_or(0))
}

/// What a replay of one log directory would go on without.
#[derive(Debug, Default)]
pub struct ReplayLosses {
    /// The fsynced journal files that may lack acknowledged records, each with what is wrong with
    /// it. No power cut explains these.
    pub journals: BTreeMap<String, &'static str>,
    /// The partitions that have records in the journals, but lack the end of their logs. A replay
    /// would set those records aside, so a log that is put back later would lack them.
    pub logs: BTreeSet<String>,
}

impl ReplayLosses {
    /// Reads the journals of `directory`, and changes nothing.
    ///
    /// # Errors
    /// `Invalid` for a journal of a later release, and else the error of the disk.
    pub async fn find<D: Disk>(disk: &D, directory: &Path) -> Result<Self> {
        let names = disk.list(directory).await.map_err(|error| failed(directory, &error))?;
        let mut expected = expected_files(disk, directory, &names).await?;
        let mut losses = Self::default();
        for name in names.iter().filter(|name| is_journal_name(name)) {
            let manifest = expected.remove(name);
            if names.contains(&missed_name(name)) {
                continue;
            }
            let path = directory.join(name);
            let file = disk.read_file(&path, JOURNAL_BYTES_MAX).await;
            let file = file.map_err(|error| failed(&path, &error))?;
            check_version(&path, &file)?;
            let damage = Damage::find(&file, manifest, Interruption::PowerCut);
            let damage = damage.filter(|it| it.is_synced && !it.may_be_torn);
            losses.journals.extend(damage.map(|it| (name.clone(), it.what)));
            let entries = Header::decode(&file).into_iter().flat_map(|it| it.live_entries(&file));
            let last: BTreeMap<_, _> = entries.map(|entry| (entry.directory, entry)).collect();
            for (name, entry) in last {
                let dir = directory.join(name);
                // The replay reports an error of the disk.
                if lacks_segment(disk, &dir, entry.base, entry.bytes).await.unwrap_or(false) {
                    losses.logs.insert(name.to_owned());
                }
            }
        }
        let missing = expected.into_iter().filter(|(_, manifest)| manifest.is_synced);
        losses.journals.extend(missing.map(|(name, _)| (name, "is missing")));
        Ok(losses)
    }
}

/// Whether the log in `dir` ends before the segment at `base`, although retention has not deleted
/// the `batches` of that segment.
async fn lacks_segment<D: Disk>(
    disk: &D,
    dir: &Path,
    base: Offset,
    batches: &[u8],
) -> io::Result<bool> {
    let names = match disk.list(dir).await {
        Err(error) if error.kind() == io::ErrorKind::NotFound => return Ok(true),
        listed => listed?,
    };
    if names.iter().filter_map(|name| parse_name(name, LOG_SUFFIX)).any(|found| found >= base)
        || prepared_file(&names, base).is_some()
    {
        return Ok(false);
    }
    Ok(first_offset_if_kept(batches, recorded_log_start(disk, dir).await?).is_some())
}

/// The name of the file that was prepared for the segment at `base`, and has not been renamed.
fn prepared_file(names: &[String], base: Offset) -> Option<String> {
    let offsets = |suffix| names.iter().filter_map(move |name| parse_name(name, suffix));
    let from = offsets(NEXT_SUFFIX).filter(|from| *from <= base).max()?;
    offsets(LOG_SUFFIX).all(|other| other < from).then(|| file_name(from, NEXT_SUFFIX))
}

/// Opens the segment at `base`, which may still have the name of a prepared file.
async fn open_segment<D: Disk>(disk: &D, dir: &Path, base: Offset) -> io::Result<D::File> {
    let path = dir.join(file_name(base, LOG_SUFFIX));
    match disk.open(&path, OpenMode::WriteExisting).await {
        Err(error) if error.kind() == io::ErrorKind::NotFound => {
            let name = prepared_file(&disk.list(dir).await?, base).ok_or(error)?;
            disk.rename(&dir.join(name), &path).await?;
            disk.open(&path, OpenMode::WriteExisting).await
        }
        opened => opened,
    }
}

/// The first offset of `batches`, unless all their records lie before `log_start`.
fn first_offset_if_kept(mut batches: &[u8], log_start: Offset) -> Option<Offset> {
    let first = batch::Header::from_prefix(batches)?.base_offset;
    loop {
        let header = batch::Header::from_prefix(batches)?;
        if header.next_offset() > log_start {
            return Some(first);
        }
        batches = batches.get(header.size_bytes().max(1)..)?;
    }
}

async fn recorded_log_start<D: Disk>(disk: &D, dir: &Path) -> io::Result<Offset> {
    let path = dir.join(durable_end::FILE_NAME);
    let record = read_rebuildable(disk, &path, SMALL_FILE_CAP_BYTES).await?;
    Ok(match Checkpoint::find(&record.unwrap_or_default()) {
        CheckpointFile::Good(record) => record.log_start,
        CheckpointFile::Unwritten | CheckpointFile::Corrupt => Offset(0),
    })
}

/// The journal files that the manifests among `names` list.
async fn expected_files<D: Disk>(
    disk: &D,
    directory: &Path,
    names: &[String],
) -> Result<BTreeMap<String, Manifest>> {
    let mut expected = BTreeMap::new();
    for name in names.iter().filter(|name| is_journal_manifest_name(name)) {
        let path = directory.join(name);
        let bytes = read_rebuildable(disk, &path, SMALL_FILE_CAP_BYTES).await;
        let bytes = bytes.map_err(|error| failed(&path, &error))?;
        if let Some(manifest) = bytes.and_then(|bytes| Manifest::decode(&bytes)) {
            expected.extend(manifest.ids.map(|id| (journal::file_name(id), manifest)));
        }
    }
    Ok(expected)
}

fn has_unread_records(file: &[u8]) -> bool {
    match Header::decode(file) {
        Some(header) => header.ending(file) != Ending::Clean,
        None => !is_zero(file.get(HEADER_BYTES..).unwrap_or_default()),
    }
}

async fn set_file_aside<D: Disk>(disk: &D, directory: &Path, name: &str) -> io::Result<()> {
    let aside = format!("{name}-{}", Reason::Unreplayed.word());
    assert!(!is_journal_name(&aside), "a later replay would overwrite newer records");
    let aside = directory.join(aside);
    disk.rename(&directory.join(name), &aside).await?;
    crate::notice!(
        "millrace: a journal was not fully replayed, and is kept as {}",
        aside.display()
    );
    disk.sync_dir(directory).await
}

/// Stores a [`LossMarker`] if a replica lacks its last segment. Its `durable-end` file may be too
/// old to name that segment. A missing directory is reported by itself.
async fn mark_lost_end<D: Disk>(
    disk: &D,
    directory: &Path,
    (name, base): (&str, Offset),
    runs: &[Run],
) -> io::Result<()> {
    let dir = directory.join(name);
    let lengths = disk.file_lengths([directory.join(RUN_FILE_NAME), dir.clone()]).await;
    let is_absent =
        |it: &io::Result<u64>| it.as_ref().is_err_and(|it| it.kind() == io::ErrorKind::NotFound);
    let Some(last) = runs.last().filter(|_| !lengths.iter().any(is_absent)) else { return Ok(()) };
    let is_replaced = disk.file_length(&dir.join(file_name(base, LOG_SUFFIX))).await.is_ok();
    if is_replaced || lacks_segment(disk, &dir, base, &last.bytes).await? {
        LossMarker::Any.store(disk, directory).await?;
    }
    Ok(())
}

/// Keeps the batches of a segment that is missing from the partition directory `name`, unless
/// retention has deleted them.
async fn set_runs_aside<D: Disk>(
    disk: &D,
    directory: &Path,
    (name, id): (&str, u64),
    runs: &[Run],
) -> io::Result<()> {
    let log_start = recorded_log_start(disk, &directory.join(name)).await?;
    let dir = directory.join(Reason::Unreplayed.directory_name(name, id));
    for run in runs {
        let Some(first) = first_offset_if_kept(&run.bytes, log_start) else { continue };
        disk.create_dir(&dir).await?;
        disk.write_file(&dir.join(file_name(first, LOG_SUFFIX)), &run.bytes).await?;
        disk.sync_dir(directory).await?;
        crate::notice!(
            error: "millrace: a journal has records of {name} from offset {first} on, but their \
             segment is missing or was replaced; they are kept in {}; see `millrace log set-aside`",
            dir.display()
        );
    }
    Ok(())
}

fn check_version(path: &Path, file: &[u8]) -> Result<()> {
    let Some(version) = Header::later_version(file) else { return Ok(()) };
    let text = format!(
        "{}: the journal has version {version}, which a later release wrote; start that release \
         and stop it with SIGTERM before you downgrade",
        path.display()
    );
    Err(Error::new(Kind::Invalid, text))
}

async fn read<D: Disk>(disk: &D, path: &Path) -> Result<Vec<u8>> {
    let file = disk.read_file(path, JOURNAL_BYTES_MAX).await.map_err(|it| failed(path, &it))?;
    check_version(path, &file)?;
    let path = path.display();
    let entries = Header::decode(&file).into_iter().flat_map(|it| it.live_entries(&file));
    let bytes: usize = entries.map(|entry| entry.bytes.len()).sum();
    if bytes > 0 {
        crate::notice!(info: "millrace: {path}: replaying {bytes} bytes of batches");
    }
    Ok(file)
}

/// Why a journal file may lack records that were acknowledged.
struct Damage {
    what: &'static str,
    is_synced: bool,
    /// Whether a power cut can cause it too, however rarely.
    may_be_torn: bool,
}

impl Damage {
    /// A file has no `manifest` while it is created or removed, or if an older release wrote it.
    fn find(file: &[u8], manifest: Option<Manifest>, after: Interruption) -> Option<Self> {
        let header = Header::decode(file);
        let is_synced = manifest.map(|it| it.is_synced).or(header.map(|it| it.is_padded));
        let is_synced = is_synced.unwrap_or(true);
        let has_records = || {
            let parts = file.split_at_checked(HEADER_BYTES);
            parts.is_some_and(|(header, records)| !is_zero(header) && !is_zero(records))
        };
        let is_truncated = |manifest| (file.len() as u64) < full_length(file, manifest);
        let what = match header.map(|header| header.ending(file)) {
            _ if manifest.is_some_and(is_truncated) => "is truncated",
            None if manifest.is_some() || has_records() => "has no valid header",
            Some(Ending::Corrupt) => "has a corrupt record",
            // A kill can interrupt a write to the page cache.
            Some(Ending::Invalid) if is_synced && after == Interruption::Kill => {
                "has a corrupt record"
            }
            _ => return None,
        };
        let may_be_torn = !manifest.is_some_and(is_truncated)
            && header.is_some_and(|header| !header.is_surely_corrupt(file));
        Some(Self { what, is_synced, may_be_torn })
    }

    /// Tells the operator, and returns what the controller must be told.
    fn report(&self, path: &Path) -> LossMarker {
        let (path, what) = (path.display(), self.what);
        if self.is_synced {
            crate::notice!(
                error: "millrace: {path}: the journal {what}; partitions in this log directory may \
                 have lost acknowledged records; check the disk"
            );
            return LossMarker::Any;
        }
        crate::notice!(
            "millrace: {path}: the journal {what}; topics with flush.messages above 1 may have \
             lost their last records; unless the host has lost power, check the disk"
        );
        LossMarker::Unflushed
    }
}

/// Removes manifests of one log directory, durably. Their journal files may go afterwards.
pub(crate) async fn remove_manifests<D: Disk>(disk: &D, paths: &[PathBuf]) -> io::Result<()> {
    let Some(first) = paths.first() else { return Ok(()) };
    for path in paths {
        assert_eq!(path.parent(), first.parent(), "one sync covers them all");
        ignore_missing(disk.remove_file(path).await)?;
    }
    disk.sync_dir(first.parent().expect("a manifest is in a log directory")).await
}

/// Removes a journal file. It is durably emptied first, so a power cut may bring its name back.
pub(crate) async fn remove<D: Disk>(disk: &D, path: &Path) -> io::Result<()> {
    let file = disk.open(path, OpenMode::WriteExisting).await?;
    file.set_length(0).await?;
    file.sync().await?;
    disk.remove_file(path).await
}

/// The bytes that a journal file has for each partition directory and segment.
fn runs_of(header: Header, file: &[u8]) -> BTreeMap<(&str, Offset), Vec<Run>> {
    let mut segments: BTreeMap<(&str, Offset), Vec<Run>> = BTreeMap::new();
    for entry in header.live_entries(file) {
        let runs = segments.entry((entry.directory, entry.base)).or_default();
        let position = in_memory(entry.position.into());
        match runs.last_mut() {
            Some(run) if run.position + run.bytes.len() == position => {
                run.bytes.extend_from_slice(entry.bytes);
            }
            _ => runs.push(Run { position, bytes: entry.bytes.to_vec() }),
        }
    }
    segments
}

/// Returns whether all valid entries are in their segments, set aside or deleted by retention.
async fn replay<D: Disk>(disk: &D, directory: &Path, file: &[u8]) -> io::Result<bool> {
    let Some(header) = Header::decode(file) else { return Ok(true) };
    let segments: Vec<_> = runs_of(header, file).into_iter().collect();
    let mut is_whole = true;
    for group in segments.chunks(JOURNAL_REPLAYS_AT_ONCE) {
        let restored = group.iter().map(|((name, base), runs)| async move {
            let partition = directory.join(name);
            restore(disk, &partition, *base, runs).await.map_err(|error| {
                let text = format!(
                    "{}: {error}; repair the disk or free space on it, or move this directory \
                     away and set millrace.forgotten.files={name} to start without its records",
                    partition.display()
                );
                io::Error::new(error.kind(), text)
            })
        });
        for (((name, base), runs), is_found) in group.iter().zip(join_all(restored).await) {
            if !is_found? {
                mark_lost_end(disk, directory, (name, *base), runs).await?;
                match set_runs_aside(disk, directory, (name, header.nonce), runs).await {
                    Err(error) if Error::is_out_of_resources(&error) => is_whole = false,
                    kept => kept?,
                }
            }
        }
    }
    Ok(is_whole)
}

/// Whether another program has put `file` where the segment at `base` belongs, before the log could
/// rename its prepared file. Of the log's own files, only a recycled one starts with other bytes.
async fn is_foreign<D: Disk>(
    disk: &D,
    dir: &Path,
    base: Offset,
    (file, runs): (&D::File, &[Run]),
) -> io::Result<bool> {
    let start = file.read_at(0, batch::HEADER_BYTES).await?.to_vec();
    let first = runs.first().filter(|run| run.position == 0);
    if is_zero(&start) || first.is_some_and(|run| run.bytes.starts_with(&start)) {
        return Ok(false);
    }
    let mut names = disk.list(dir).await?;
    names.retain(|name| *name != file_name(base, LOG_SUFFIX));
    let is_recycled = names.contains(&file_name(base, RECYCLE_GUARD_SUFFIX));
    if is_recycled || prepared_file(&names, base).is_none() {
        return Ok(false);
    }
    Ok(first.is_some() || starts_otherwise(disk, dir, base, &start).await?)
}

/// Whether any journal file has other bytes than `start` for the start of the segment at `base`.
async fn starts_otherwise<D: Disk>(
    disk: &D,
    dir: &Path,
    base: Offset,
    start: &[u8],
) -> io::Result<bool> {
    let directory = dir.parent().expect("a partition is in a log directory");
    let names = disk.list(directory).await?;
    for name in names.iter().filter(|it| is_journal_name(it) && !names.contains(&missed_name(it))) {
        let file = disk.read_file(&directory.join(name), JOURNAL_BYTES_MAX).await?;
        let entries = Header::decode(&file).into_iter().flat_map(|it| it.live_entries(&file));
        let mut own = entries.filter(|it| dir.ends_with(it.directory) && it.base == base);
        if own.any(|it| it.position == 0 && !it.bytes.starts_with(start)) {
            return Ok(true);
        }
    }
    Ok(false)
}

/// A sealed segment is durable. It may also be the work of a release that knows no journals.
async fn is_sealed<D: Disk>(disk: &D, dir: &Path, base: Offset, length: u64) -> io::Result<bool> {
    let path = dir.join(file_name(base, SEAL_SUFFIX));
    let seal = read_rebuildable(disk, &path, SMALL_FILE_CAP_BYTES).await?;
    let seal = seal.and_then(|bytes| SealRecord::decode(&bytes));
    Ok(seal.is_some_and(|seal| seal.base == base && seal.size == length))
}

/// Returns whether the log's own segment exists.
async fn restore<D: Disk>(disk: &D, dir: &Path, base: Offset, runs: &[Run]) -> io::Result<bool> {
    let file = match open_segment(disk, dir, base).await {
        Err(error) if error.kind() == io::ErrorKind::NotFound => return Ok(false),
        opened => opened?,
    };
    if is_foreign(disk, dir, base, (&file, runs)).await? {
        return Ok(false);
    }
    let length = file.length().await?;
    if is_sealed(disk, dir, base, length).await? {
        return Ok(true);
    }
    // A late write of the killed process would put older contents over the replayed blocks.
    if !file.wait_for_writes().await {
        file.set_length(length).await?;
    }
    for run in runs {
        let piece_bytes = READ_CHUNK_BYTES - DIRECT_ALIGNMENT_BYTES;
        let positions = (run.position..).step_by(piece_bytes);
        for (position, piece) in positions.zip(run.bytes.chunks(piece_bytes)) {
            overwrite(&file, position, piece).await?;
        }
    }
    file.sync().await?;
    // This replay or a killed process may have renamed the file just before its first entry.
    if runs.iter().any(|run| run.position == 0) {
        disk.sync_dir(dir).await?;
    }
    Ok(true)
}

/// Writes `piece` at `position`, and keeps the rest of its blocks. It does so even if the bytes
/// are there: after a failed fsync, the page cache has clean pages that the disk lacks.
async fn overwrite(file: &impl DiskFile, position: usize, piece: &[u8]) -> io::Result<()> {
    let skip = position % DIRECT_ALIGNMENT_BYTES;
    let (start, end) = ((position - skip) as u64, skip + piece.len());
    let span = end.next_multiple_of(DIRECT_ALIGNMENT_BYTES);
    let mut blocks = file.read_at(start, span).await?.to_vec();
    blocks.resize(span, 0);
    blocks[skip..end].copy_from_slice(piece);
    let mut buffer = TailBuf::unpooled(span);
    buffer.append(&blocks);
    file.write_at(&[buffer.io_range(0..span)], start).await
}
