//! Reads records that only the bucket has. A read never waits: it returns what has been
//! downloaded, and starts the downloads that it and the next reads need.

use std::rc::Rc;

use super::{
    Remote, TieredLog,
    cache::{Content, Priority},
    downloads::Downloads,
};
use crate::{
    io::{
        Env,
        buf::{Chain, Slice},
    },
    limits::TIER_READ_AHEAD_BLOCKS,
    log::AbortedIndex,
    shard::messaging::frame::ReadMode,
    tier::{Index, Manifest, Range, batches_of},
    types::Offset,
};

/// The sequential readers of one partition that are recognized at a time.
const READERS_TRACKED: usize = 32;

pub(in crate::shard) enum RemoteRead {
    /// Whole batches, and the aborted transactions among them. There are none if a strict read has
    /// found the first one too large.
    Ready(Chain, AbortedIndex),
    /// The partition's watchers and listeners are woken when it is worth another try.
    Pending,
    /// An object is corrupt or missing.
    Corrupt,
    /// The bucket has no record before this offset, from which the local log is to be read.
    Local(Offset),
}

/// One read so far.
struct Gathering {
    next: Offset,
    up_to: Offset,
    max_bytes: usize,
    batches: Chain,
    mode: ReadMode,
    /// Whether it has come to a batch that does not fit.
    is_full: bool,
}

impl Gathering {
    /// Takes the batches of `block` that fit. Returns whether it has come to the block's end.
    /// Batches without records are skipped at the front, because some clients never get past them.
    fn take(&mut self, block: &Slice) -> bool {
        let (mut taken, mut is_through) = (0..0, true);
        for (at, header) in batches_of(block) {
            let (end, has_one) =
                (at + header.size_bytes(), !self.batches.is_empty() || !taken.is_empty());
            let is_skipped =
                header.next_offset() <= self.next || (!has_one && header.record_count == 0);
            let must_fit = has_one || (self.mode == ReadMode::Strict && !is_skipped);
            self.is_full = must_fit && self.batches.len() + end - taken.start > self.max_bytes;
            if self.is_full || header.next_offset() > self.up_to {
                is_through = false;
                break;
            }
            taken = if is_skipped { end..end } else { taken.start..end };
            self.next = self.next.max(header.next_offset());
        }
        if !taken.is_empty() {
            self.batches.push(block.sub(taken));
        }
        is_through
    }
}

impl<E: Env> TieredLog<'_, E> {
    /// Reads up to `max_bytes` from `from` on. A count leaves the downloads as they are for the
    /// read that follows.
    pub(in crate::shard) fn read(
        &self,
        from: Offset,
        max_bytes: usize,
        up_to: Offset,
        mode: ReadMode,
    ) -> RemoteRead {
        let local = self.log().offsets().log_start();
        let Some(remote) = (from < local).then(|| self.remote_records()).flatten() else {
            return RemoteRead::Local(from);
        };
        let Some((folder, manifest)) = remote.known.borrow().clone() else {
            return RemoteRead::Pending;
        };
        if from < manifest.start() || manifest.ranges().is_empty() {
            return RemoteRead::Local(from);
        }
        let downloads = Downloads::new(self, &remote, &folder);
        // The cluster that owns the bucket goes on, with other records than this one may get.
        let up_to = if self.is_read_only() { up_to.min(local) } else { up_to };
        let max_bytes = if mode == ReadMode::Count { 0 } else { max_bytes };
        let mut read =
            Gathering { next: from, up_to, max_bytes, batches: Chain::new(), mode, is_full: false };
        let result = gather(&downloads, &manifest, local, &mut read);
        if matches!(&result, RemoteRead::Ready(it, _) if !it.is_empty()) && mode != ReadMode::Count
        {
            remote.note_read_end(read.next);
        }
        let is_sequential = remote.read_ends.borrow().contains(&from);
        let blocks = if is_sequential { TIER_READ_AHEAD_BLOCKS } else { 2 };
        read_ahead(&downloads, &manifest, read.next..local, blocks);
        result
    }
}

impl Remote {
    fn note_read_end(self: &Rc<Self>, end: Offset) {
        let mut ends = self.read_ends.borrow_mut();
        ends.truncate(READERS_TRACKED - 1);
        ends.push_front(end);
    }
}

/// A result has the batches of only one range, whose index has their aborted transactions.
fn gather<E: Env>(
    downloads: &Downloads<'_, E>,
    manifest: &Rc<Manifest>,
    local: Offset,
    read: &mut Gathering,
) -> RemoteRead {
    while read.next < local {
        let ranges = match downloads.ranges(manifest, read.next, Priority::Awaited) {
            Content::Ready(ranges) => ranges,
            Content::Loading => return RemoteRead::Pending,
            Content::Corrupt => return RemoteRead::Corrupt,
        };
        // A manifest that ends before the local log lacks records, which must not be skipped.
        let Some(range) = ranges.ranges_from(read.next).first() else { return RemoteRead::Corrupt };
        assert!(!range.is_page, "a page has no pages");
        let index = match downloads.index(range, Priority::Awaited) {
            Content::Ready(index) => index,
            Content::Loading => return RemoteRead::Pending,
            Content::Corrupt => return RemoteRead::Corrupt,
        };
        downloads.release_index(range);
        let stopped = gather_range(downloads, range, &index, read);
        if !read.batches.is_empty() || read.is_full {
            return RemoteRead::Ready(std::mem::take(&mut read.batches), index.aborted().clone());
        }
        if let Some(result) = stopped {
            return result;
        }
        read.next = range.end;
    }
    RemoteRead::Local(read.next)
}

/// Returns why it has stopped before the end of the range.
fn gather_range<E: Env>(
    downloads: &Downloads<'_, E>,
    range: &Range,
    index: &Index,
    read: &mut Gathering,
) -> Option<RemoteRead> {
    for block in index.blocks_from(read.next) {
        let priority = if read.batches.is_empty() { Priority::Awaited } else { Priority::Expected };
        let is_through = match downloads.block(range, block, priority) {
            Content::Ready(bytes) => read.take(&bytes),
            Content::Loading => return Some(RemoteRead::Pending),
            Content::Corrupt => return Some(RemoteRead::Corrupt),
        };
        if read.mode != ReadMode::Count {
            downloads.release(
                range,
                block,
                if is_through { Priority::Passed } else { Priority::Begun },
            );
        }
        if !is_through {
            return Some(RemoteRead::Pending);
        }
    }
    None
}

/// Starts the downloads of the first `blocks` that have `offsets`.
fn read_ahead<E: Env>(
    downloads: &Downloads<'_, E>,
    manifest: &Rc<Manifest>,
    offsets: std::ops::Range<Offset>,
    mut blocks: usize,
) {
    let mut next = offsets.start;
    while blocks > 0 && next < offsets.end {
        let Content::Ready(ranges) = downloads.ranges(manifest, next, Priority::Expected) else {
            return;
        };
        let Some(range) = ranges.ranges_from(next).first() else { return };
        let Content::Ready(index) = downloads.index(range, Priority::Expected) else {
            (next, blocks) = (range.end, blocks.saturating_sub(range.blocks_at_most()));
            continue;
        };
        for block in index.blocks_from(next).iter().take(blocks) {
            if next < offsets.end {
                downloads.block(range, block, Priority::Expected);
            }
            (next, blocks) = (block.end, blocks - 1);
        }
        next = range.end;
    }
}
