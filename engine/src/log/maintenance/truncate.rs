//! Truncates the end of a log, as a replica must after it has diverged (KIP-101).
//!
//! This is rare, so it keeps no state. The log is closed and its files are truncated. Opening it
//! again rebuilds producers and indexes as after a crash. Checkpoints and seal records change
//! before the bytes that they cover, and segments are deleted from the last one backwards. A crash
//! thus leaves a valid log that ends between the old end and the new one.

use std::{io, rc::Rc};

use super::{delete, set_aside::KeptTail};
use crate::{
    error::{Error, Kind, Result},
    io::{Disk, DiskFile, Env, OpenMode},
    log::{
        format::{
            files::{self, ignore_missing},
            names::{LOG_SUFFIX, PRODUCERS_SUFFIX, RECOVERY_POINT_SUFFIX, SEAL_SUFFIX, file_name},
            point_record::RecoveryPoint,
            scan::{self, DenseFrom, Scanner},
        },
        recovery::inventory,
        state::{PathGuard, Shared},
        write::{checkpoint, close, seal},
    },
    types::Offset,
};

/// What becomes of the batches that are removed.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(crate) enum Tail {
    Delete,
    SetAside,
}

/// See [`crate::log::Log::close_and_truncate`].
pub(crate) async fn close_and_truncate<E: Env>(
    shared: &Rc<Shared<E>>,
    to: Offset,
    tail: Tail,
) -> Result<()> {
    let dir = shared.dir.display().to_string();
    let refused = || {
        let text = format!(
            "{dir}: cannot truncate to offset {to}: the offset must be in the uncompacted part of \
             the log, and the log must be open and not being compacted"
        );
        Error::new(Kind::Invalid, text)
    };
    {
        let state = shared.state.borrow();
        let offsets = state.offsets.log_start().max(state.dense_from)..state.offsets.log_end();
        if state.status.has_ended() || state.tasks.cleaner.is_running() || !offsets.contains(&to) {
            return Err(refused());
        }
    }
    let closed = match tail {
        Tail::Delete => close::close_unsealed(shared).await,
        // The preallocated space must not be set aside with the batches.
        Tail::SetAside => close::close(shared).await,
    };
    if let Err(error) = closed {
        if matches!(error.kind(), Kind::Full | Kind::Corrupt) || error.is_resource_exhaustion() {
            delete::stop_all_tasks(shared).await;
        }
        return Err(error);
    }
    shared
        .changed
        .wait_for(|| (!shared.state.borrow().status.are_paths_in_use()).then_some(()))
        .await;
    let _paths = PathGuard::begin(shared).ok_or_else(refused)?;
    let outcome = truncate_files(shared, to, tail).await;
    delete::abandon(shared);
    outcome.map_err(|error| match error.kind() {
        // A read has found no free buffer. The log can be opened and truncated again later.
        io::ErrorKind::OutOfMemory => Error::new(
            Kind::Full,
            format!("{dir}: {error}; if this repeats, raise millrace.buffer.bytes"),
        ),
        _ => Error::from_read(&dir, &error),
    })
}

async fn truncate_files<E: Env>(shared: &Rc<Shared<E>>, to: Offset, tail: Tail) -> io::Result<()> {
    let (disk, dir) = (shared.disk(), &shared.dir);
    let names = inventory::sort_out(&shared.env, disk.list(dir).await?).await;
    let (kept, behind) = names.logs.split_at(names.logs.partition_point(|base| *base <= to));
    let base = *kept.last().ok_or(io::ErrorKind::NotFound)?;
    let file = disk.open(&dir.join(file_name(base, LOG_SUFFIX)), OpenMode::WriteExisting).await?;
    let length = file.length().await?;
    let point = RecoveryPoint::read(&shared.env, disk, dir, base, length).await?;
    let point = point.map(|it| (it.record.size, it.record.end)).filter(|(_, end)| *end <= to);
    let (position, known_end) = point.unwrap_or((0, base));
    let scanner = Scanner::new(file.clone(), length, base, DenseFrom(to));
    let (size, end) = last_border(scanner.behind(position, known_end), to).await?;
    assert!(end <= to, "nothing from there on stays");
    let aside = (tail == Tail::SetAside).then(|| KeptTail::new(disk, dir, shared.env.next_u64()));
    if let Some(aside) = &aside {
        let written_end = shared.state.borrow().offsets.durable_end();
        aside.create(&file, size, end..behind.first().copied().unwrap_or(written_end)).await?;
    }
    // The listener relies on offsets that only move forward, and a failing volume would call it.
    drop(shared.on_advance.take());
    shared.state.borrow_mut().rewind(end);
    // Judged by the older checkpoint, the truncation would look like data loss.
    checkpoint::write_both(shared).await?;
    for base in behind.iter().rev() {
        match &aside {
            Some(aside) => aside.take_segment(*base).await?,
            None => files::remove_segment_files(disk, dir, *base).await?,
        }
    }
    let snapshots = names.snapshots.iter().filter(|offset| **offset > end);
    let snapshots = snapshots.map(|offset| file_name(*offset, PRODUCERS_SUFFIX));
    let points = names.points.range(base..).filter(|of| **of > base || point.is_none());
    let points = points.map(|base| file_name(*base, RECOVERY_POINT_SUFFIX));
    for name in snapshots.chain(points).chain([file_name(base, SEAL_SUFFIX)]) {
        ignore_missing(disk.remove_file(&dir.join(name)).await)?;
    }
    disk.sync_dir(dir).await?;
    file.set_length(size).await?;
    file.sync().await?;
    shared.state.borrow_mut().epochs.truncate_from(end);
    seal::write_epochs(shared).await
}

/// File position and offset behind the last batch of a segment that ends at or before `to`.
async fn last_border<F: DiskFile>(
    mut scanner: Scanner<F>,
    to: Offset,
) -> io::Result<(u64, Offset)> {
    assert!(scanner.end() <= to, "the scan begins before that offset");
    loop {
        let border = (scanner.position(), scanner.end());
        let header = scanner.next().await?.ok_or_else(|| scan::no_batch(to, border.0))?;
        if header.next_offset() > to {
            return Ok(border);
        }
    }
}
