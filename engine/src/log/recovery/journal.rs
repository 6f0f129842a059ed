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
    },
    log::format::{
        in_memory,
        journal::{Header, is_journal_name},
        names::{LOG_SUFFIX, file_name},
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
        replay(disk, directory, &file).await.map_err(|error| failed(&path, error))?;
        remove(disk, &path).await.map_err(|error| failed(&path, error))?;
    }
    Ok(())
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
            restore(disk, &directory.join(name).join(file_name(*base, LOG_SUFFIX)), runs).await
        });
        join_all(restored).await.into_iter().collect::<io::Result<()>>()?;
    }
    Ok(())
}

async fn restore<D: Disk>(disk: &D, path: &Path, runs: &[Run]) -> io::Result<()> {
    let file = match disk.open(path, OpenMode::WriteExisting).await {
        // Retention has deleted the segment.
        Err(error) if error.kind() == io::ErrorKind::NotFound => return Ok(()),
        opened => opened?,
    };
    // A late write of the killed process would put older contents over the replayed blocks. A file
    // system that cannot wait for such writes has no direct I/O, and so has none.
    file.wait_for_writes().await;
    for run in runs {
        let piece_bytes = READ_CHUNK_BYTES - DIRECT_ALIGNMENT_BYTES;
        let positions = (run.position..).step_by(piece_bytes);
        for (position, piece) in positions.zip(run.bytes.chunks(piece_bytes)) {
            overwrite(&file, position, piece).await?;
        }
    }
    // Even if nothing was written: after a kill, the bytes may only be in a cache.
    file.sync().await
}

/// Writes `piece` at `position`, unless it is there. The rest of its blocks stays as it is.
async fn overwrite(file: &impl DiskFile, position: usize, piece: &[u8]) -> io::Result<()> {
    let skip = position % DIRECT_ALIGNMENT_BYTES;
    let (start, end) = ((position - skip) as u64, skip + piece.len());
    let span = end.next_multiple_of(DIRECT_ALIGNMENT_BYTES);
    let found = file.read_at(start, span).await?;
    if found.get(skip..end) == Some(piece) {
        return Ok(());
    }
    let mut blocks = found.to_vec();
    blocks.resize(span, 0);
    blocks[skip..end].copy_from_slice(piece);
    let mut buffer = TailBuf::unpooled(span);
    buffer.append(&blocks);
    file.write_at(&[buffer.io_range(0..span)], start).await
}
