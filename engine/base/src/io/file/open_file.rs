//! An open file on the shard's ring.

use std::{
    fmt,
    fs::File,
    io, mem,
    os::fd::{AsFd, AsRawFd, OwnedFd},
    rc::Rc,
    sync::Arc,
};

use super::{disk::Shared, zeros};
use crate::{
    error::FlushFailed,
    io::{
        DiskFile, FlushScope,
        buf::{IoRange, Slice, TailBuf},
        ring::IOVECS_MAX,
        sys,
    },
    limits::DIRECT_ALIGNMENT_BYTES,
};

const ALIGNMENT: u64 = DIRECT_ALIGNMENT_BYTES as u64;

/// Buffered writes below this run in place: handing one to a kernel worker costs more (measured
/// on ext4: 0.65 times the throughput at 64 KiB, 0.87 at 1 MiB).
const INLINE_WRITE_BYTES: usize = 256 << 10;

/// An open file; clones share the descriptor.
#[derive(Clone)]
pub struct RealFile {
    open: Rc<Open>,
}

struct Open {
    disk: Rc<Shared>,
    fd: Arc<OwnedFd>,
    /// It was opened with [`crate::io::OpenMode::WriteCached`].
    is_cached: bool,
}

impl fmt::Debug for RealFile {
    fn fmt(&self, out: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(out, "RealFile({})", self.open.fd.as_raw_fd())
    }
}

impl Drop for Open {
    fn drop(&mut self) {
        // The last close of a removed file frees its blocks, tens of milliseconds for a segment.
        // Another descriptor takes its place, so that none but that thread's handle is left.
        let fd = mem::replace(&mut self.fd, self.disk.flush_handle.clone());
        self.disk.blocking.start(Box::new(move || drop(fd)));
    }
}

impl RealFile {
    pub(super) fn new(disk: Rc<Shared>, file: File, is_cached: bool) -> Self {
        Self { open: Rc::new(Open { disk, fd: Arc::new(file.into()), is_cached }) }
    }

    /// The descriptor, for a call on another thread.
    pub(super) fn fd(&self) -> Arc<OwnedFd> {
        self.open.fd.clone()
    }

    /// Any descriptor as a file of `disk`, to see failures that a real file does not have.
    #[cfg(test)]
    pub(super) fn of(disk: &super::RealDisk, file: File) -> Self {
        Self::new(disk.shared.clone(), file, false)
    }

    /// Writes at most [`IOVECS_MAX`] ranges; a short write is an error.
    async fn write_part(&self, ranges: &[IoRange], offset: u64, flags: i32) -> io::Result<u64> {
        let length = ranges.iter().map(IoRange::len).sum::<usize>();
        let written = self.write_some(ranges, offset, flags).await?;
        if written != length {
            let text = format!(
                "short write: only {written} of {length} bytes were written at position {offset}"
            );
            return Err(io::Error::new(io::ErrorKind::WriteZero, text));
        }
        Ok(u64::try_from(length).expect("lengths fit in 64 bits"))
    }

    /// Writes at most [`IOVECS_MAX`] ranges, or as much of them as there is room for; returns how
    /// many bytes. `flags` are those of `pwritev2`.
    async fn write_some(&self, ranges: &[IoRange], offset: u64, flags: i32) -> io::Result<usize> {
        let Open { disk, fd, is_cached } = &*self.open;
        let length = ranges.iter().map(IoRange::len).sum::<usize>();
        let capabilities = &disk.capabilities;
        let aligned = |range: &IoRange| {
            range.as_ptr().addr().is_multiple_of(DIRECT_ALIGNMENT_BYTES)
                && range.len().is_multiple_of(DIRECT_ALIGNMENT_BYTES)
        };
        let is_direct = capabilities.direct && !is_cached;
        assert!(
            !is_direct || offset.is_multiple_of(ALIGNMENT) && ranges.iter().all(aligned),
            "direct writes are aligned"
        );
        let is_quick = !capabilities.ring_buffers_inline && length < INLINE_WRITE_BYTES;
        let inline = !is_direct && flags == 0 && (is_quick || *is_cached);
        loop {
            let result = if inline {
                sys::write_ranges(fd.as_fd(), ranges, offset, 0)
            } else {
                disk.ring.write(disk.queue, fd, ranges, offset, flags).await.0
            };
            match result {
                Err(error) if error.kind() == io::ErrorKind::Interrupted => {}
                other => return other,
            }
        }
    }

    fn buffer(&self, bytes: usize) -> io::Result<TailBuf> {
        let pooled = self.open.disk.pool.take(bytes).ok_or_else(|| {
            io::Error::new(io::ErrorKind::OutOfMemory, "this shard has no free buffer to read into")
        })?;
        // An unaligned span around the largest read is longer than any pooled buffer.
        Ok(if pooled.capacity() < bytes { TailBuf::unpooled(bytes) } else { pooled })
    }

    /// Fills `buffer` with up to `span` bytes from `start`; less only at the end of the file.
    async fn fill(&self, mut buffer: TailBuf, start: u64, span: usize) -> io::Result<TailBuf> {
        let Open { disk, fd, .. } = &*self.open;
        let mut at = start;
        while buffer.len() < span {
            let left = span - buffer.len();
            let (result, back) = disk.ring.read(disk.queue, fd, buffer, left, at).await;
            buffer = back.expect("a read hands its buffer back");
            let count = match result {
                Err(error) if error.kind() == io::ErrorKind::Interrupted => continue,
                other => other?,
            };
            buffer.advance(count);
            at += u64::try_from(count).expect("lengths fit in 64 bits");
            // A direct read that stops off the alignment has met the end, and cannot go on there.
            if count == 0 || disk.capabilities.direct && !at.is_multiple_of(ALIGNMENT) {
                break;
            }
        }
        Ok(buffer)
    }
}

impl DiskFile for RealFile {
    async fn write_at(&self, ranges: &[IoRange], offset: u64) -> io::Result<()> {
        let mut at = offset;
        for part in ranges.chunks(IOVECS_MAX) {
            at += self.write_part(part, at, 0).await?;
        }
        Ok(())
    }

    /// One request to the kernel, and on a device with FUA or no volatile cache one to the device.
    async fn write_durably(&self, ranges: &[IoRange], offset: u64) -> io::Result<()> {
        let mut at = offset;
        for part in ranges.chunks(IOVECS_MAX) {
            at += self.write_part(part, at, libc::RWF_DSYNC).await.map_err(FlushFailed::mark)?;
        }
        Ok(())
    }

    async fn allocate(&self, offset: u64, length: u64) -> io::Result<bool> {
        let fd = self.open.fd.clone();
        let threads = &self.open.disk.blocking_for_commits;
        threads.run(move || sys::allocate(fd.as_fd(), offset, length)).await
    }

    async fn write_zeros(&self, offset: u64, length: u64) -> io::Result<()> {
        assert!(offset.is_multiple_of(ALIGNMENT), "zeros are aligned");
        assert!(length.is_multiple_of(ALIGNMENT), "zeros are aligned");
        let end = offset + length;
        let mut at = offset;
        while at < end {
            let left = usize::try_from(end - at).unwrap_or(usize::MAX);
            let written = if left < zeros::BLOCK_BYTES {
                self.write_some(&[self.open.disk.zeros.part(left)], at, 0).await?
            } else {
                self.write_some(self.open.disk.zeros.blocks(left), at, 0).await?
            };
            // A file system that runs full takes what fits and says no more than that.
            let whole = written - written % DIRECT_ALIGNMENT_BYTES;
            if whole == 0 {
                return Err(io::Error::from_raw_os_error(libc::ENOSPC));
            }
            at += u64::try_from(whole).expect("lengths fit in 64 bits");
        }
        Ok(())
    }

    async fn read_at(&self, offset: u64, length: usize) -> io::Result<Slice> {
        let before = if self.open.disk.capabilities.direct { offset % ALIGNMENT } else { 0 };
        let skip = usize::try_from(before).expect("less than the alignment");
        let mut span = skip + length;
        if self.open.disk.capabilities.direct {
            span = span.next_multiple_of(DIRECT_ALIGNMENT_BYTES);
        }
        let buffer = self.fill(self.buffer(span)?, offset - before, span).await?;
        let end = buffer.len().min(skip + length);
        Ok(buffer.slice(skip.min(end)..end))
    }

    async fn sync(&self) -> io::Result<()> {
        let Open { disk, fd, .. } = &*self.open;
        let synced = disk.ring.sync_data(disk.queue, fd).await.0;
        synced.map(drop).map_err(FlushFailed::mark)
    }

    async fn set_length(&self, length: u64) -> io::Result<()> {
        let fd = self.open.fd.clone();
        self.open.disk.blocking.run(move || sys::set_length(fd.as_fd(), length)).await
    }

    /// ext4 and XFS wait for direct I/O in every `fallocate`, even if the range is allocated.
    async fn wait_for_writes(&self) -> bool {
        let (disk, fd) = (&self.open.disk, self.open.fd.clone());
        let allocate = move || sys::allocate(fd.as_fd(), 0, 1).unwrap_or(false);
        disk.capabilities.cheap_overwrites && disk.blocking.run(allocate).await
    }

    async fn length(&self) -> io::Result<u64> {
        sys::length(self.open.fd.as_fd())
    }

    fn links(&self) -> io::Result<u64> {
        sys::links(self.open.fd.as_fd())
    }

    async fn is_overwritable(&self) -> bool {
        let fd = self.open.fd.clone();
        let asked =
            self.open.disk.blocking_for_commits.run(move || sys::is_overwritable(fd.as_fd()));
        asked.await.unwrap_or(false)
    }

    /// Runs on the shard. ext4 answers in about a microsecond, from the extent cache that the write
    /// is about to use anyway.
    fn flush_covers(&self, offset: u64, length: u64) -> bool {
        let Open { disk, fd, .. } = &*self.open;
        disk.capabilities.flush_scope == FlushScope::Disk
            && sys::has_plain_extents(fd.as_fd(), offset..offset + length).unwrap_or(false)
    }
}
