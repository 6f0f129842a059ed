//! Replays the journal files of a log directory into their segments, and removes them.
//!
//! This runs once at startup, before any log of the directory is opened, so the number of shards
//! does not matter. An entry only repeats bytes that its segment has or should have. The order of
//! the files does not matter either, and a replay that is interrupted can start again.

use std::{collections::BTreeMap, io, path::Path};

use futures_util::future::join_all;

use crate::{
    error::{Error, Kind, Result},
    io::{Disk, DiskFile, OpenMode, buf::TailBuf},
    limits::{
        DIRECT_ALIGNMENT_BYTES, JOURNAL_BYTES_MAX, JOURNAL_REPLAYS_AT_ONCE, READ_CHUNK_BYTES,
        SMALL_FILE_CAP_BYTES,
    },
    log::format::{
        files::read_rebuildable,
        in_memory,
        journal::{Header, is_journal_name},
        names::{LOG_SUFFIX, SEAL_SUFFIX, file_name},
        seal_record::SealRecord,
        stale_contents::is_zero,
    },
    types::Offset,
};

/// Bytes without a gap, and their position in a segment file.
struct Run {
    position: usize,
    bytes: Vec<u8>,
}

/// Makes the segments in `directory` durably hold what its journals have acknowledged.
///
/// # Errors
/// `Invalid` for a journal of a later release, and else the error of the disk. No journal with
/// entries that are not yet durable in their segments is removed.
pub async fn replay_journals<D: Disk>(disk: &D, directory: &Path) -> Result<()> {
    let failed = |path: &Path, error| {
        Error::from_io(&format!("cannot replay the journal {}", path.display()), &error)
    };
    let names = disk.list(directory).await.map_err(|error| failed(directory, error))?;
    for name in names.iter().filter(|name| is_journal_name(name)) {
        let path = directory.join(name);
        let read = disk.read_file(&path, JOURNAL_BYTES_MAX).await;
        let file = read.map_err(|error| failed(&path, error))?;
        if let Some(version) = Header::later_version(&file) {
            let text = format!(
                "{}: the journal has version {version}, which a later release wrote; start that \
                 release and stop it with SIGTERM before you downgrade",
                path.display()
            );
            return Err(Error::new(Kind::Invalid, text));
        }
        report(&path, &file);
        replay(disk, directory, &file).await.map_err(|error| failed(&path, error))?;
        remove(disk, &path).await.map_err(|error| failed(&path, error))?;
    }
    Ok(())
}

/// Tells the operator what a journal file holds, and what is wrong with it.
fn report(path: &Path, file: &[u8]) {
    let (path, header) = (path.display(), Header::decode(file));
    let entries = header.into_iter().flat_map(|header| header.entries(file));
    let bytes: usize = entries.map(|entry| entry.bytes.len()).sum();
    if bytes > 0 {
        crate::notice!(info: "millrace: {path}: replaying {bytes} bytes of batches");
    }
    if header.is_some_and(|header| header.has_gap(file)) {
        crate::notice!(
            error: "millrace: {path}: a record of the journal is corrupt; partitions with batches \
             in it may lose those and all later ones; check the disk"
        );
    } else if header.is_none() && !is_zero(file) {
        crate::notice!(
            "millrace: {path}: the journal has no valid header and is ignored; a power cut can \
             cause that without harm, but otherwise its records are lost; check the disk"
        );
    }
}

/// Removes a journal file. It is durably emptied first, so a power cut may bring its name back.
pub(crate) async fn remove<D: Disk>(disk: &D, path: &Path) -> io::Result<()> {
    let file = disk.open(path, OpenMode::WriteExisting).await?;
    file.set_length(0).await?;
    file.sync().await?;
    disk.remove_file(path).await
}

async fn replay<D: Disk>(disk: &D, directory: &Path, file: &[u8]) -> io::Result<()> {
    let mut segments: BTreeMap<(&str, Offset), Vec<Run>> = BTreeMap::new();
    for entry in Header::decode(file).into_iter().flat_map(|header| header.entries(file)) {
        let runs = segments.entry((entry.directory, entry.base)).or_default();
        let position = in_memory(entry.position.into());
        match runs.last_mut() {
            Some(run) if run.position + run.bytes.len() == position => {
                run.bytes.extend_from_slice(entry.bytes);
            }
            _ => runs.push(Run { position, bytes: entry.bytes.to_vec() }),
        }
    }
    let segments: Vec<_> = segments.into_iter().collect();
    for group in segments.chunks(JOURNAL_REPLAYS_AT_ONCE) {
        let restored = group.iter().map(|((name, base), runs)| async move {
            let partition = directory.join(name);
            restore(disk, &partition, *base, runs).await.map_err(|error| {
                let text = format!(
                    "{}: {error}; repair the disk or free space on it, or move this directory \
                     away to start without its records",
                    partition.display()
                );
                io::Error::new(error.kind(), text)
            })
        });
        join_all(restored).await.into_iter().collect::<io::Result<()>>()?;
    }
    Ok(())
}

async fn restore<D: Disk>(disk: &D, dir: &Path, base: Offset, runs: &[Run]) -> io::Result<()> {
    let path = |suffix| dir.join(file_name(base, suffix));
    let file = match disk.open(&path(LOG_SUFFIX), OpenMode::WriteExisting).await {
        // Retention has deleted the segment.
        Err(error) if error.kind() == io::ErrorKind::NotFound => return Ok(()),
        opened => opened?,
    };
    let length = file.length().await?;
    let seal = read_rebuildable(disk, &path(SEAL_SUFFIX), SMALL_FILE_CAP_BYTES).await?;
    let seal = seal.and_then(|bytes| SealRecord::decode(&bytes));
    // A sealed segment is durable. It may also be the work of a release that knows no journals.
    if seal.is_some_and(|seal| seal.base == base && seal.size == length) {
        return Ok(());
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
    file.sync().await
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
