//! An open file of the fake disk; checks that direct I/O is aligned.

use std::{io, rc::Rc};

use super::{
    Random,
    disk::FakeDisk,
    fault::FaultPoint,
    inode::{Change, Inode},
};
use crate::{
    io::{
        DiskFile, OpenMode,
        buf::{IoRange, Slice, TailBuf},
    },
    limits::DIRECT_ALIGNMENT_BYTES,
};

/// Less than a real disk finds worth it, as the segments of tests are small.
const ALLOCATE_BYTES: u64 = 16 << 10;

/// An open file.
#[derive(Clone)]
pub struct FakeFile {
    disk: FakeDisk,
    id: u64,
    mode: OpenMode,
    /// Counts as one open file.
    _descriptor: Rc<()>,
}

fn size(bytes: u64) -> usize {
    usize::try_from(bytes).expect("a test file fits into memory")
}

impl FakeFile {
    pub(super) fn new(disk: FakeDisk, id: u64, mode: OpenMode, descriptor: Rc<()>) -> Self {
        Self { disk, id, mode, _descriptor: descriptor }
    }

    /// The buffer of a direct read, which starts at the alignment below.
    fn buffer(&self, offset: u64, length: usize) -> io::Result<TailBuf> {
        let span = length + size(offset % DIRECT_ALIGNMENT_BYTES as u64);
        match &self.disk.state.borrow().pool {
            Some(pool) => pool.take(span).ok_or_else(|| io::ErrorKind::OutOfMemory.into()),
            None => Ok(TailBuf::unpooled(span)),
        }
    }

    async fn change(
        &self,
        point: FaultPoint,
        change: impl FnOnce() -> Change + 'static,
    ) -> io::Result<()> {
        assert!(self.mode != OpenMode::Read, "a file opened for reading is not written");
        let (id, now_ms) = (self.id, self.disk.world.wall_ms());
        let (change_id, outcome) = self
            .disk
            .operation(move |state| {
                state.inject(&[point])?;
                let (mut change, mut outcome) = (change(), Ok(()));
                if point == FaultPoint::Write && state.faults.is_at(FaultPoint::ShortWrite) {
                    outcome = state.inject(&[FaultPoint::ShortWrite]);
                }
                if let (Err(_), Change::Write(_, bytes)) = (&outcome, &mut change) {
                    bytes.truncate(Random::new(state.fresh_id()).below(bytes.len()));
                }
                state.check_space(Some(id), change.end())?;
                let change_id = state.fresh_id();
                if let Some(inode) = state.inodes.get_mut(&id) {
                    inode.apply(change_id, change);
                    inode.modified_ms = now_ms;
                }
                Ok((change_id, outcome))
            })
            .await?;
        if let Some(inode) = self.disk.state.borrow_mut().inodes.get_mut(&id) {
            inode.reap(change_id);
        }
        outcome
    }
}

fn assert_aligned(bytes: u64) {
    let aligned = bytes.is_multiple_of(DIRECT_ALIGNMENT_BYTES as u64);
    assert!(aligned, "direct I/O is aligned, {bytes} is not");
}

impl DiskFile for FakeFile {
    async fn write_at(&self, ranges: &[IoRange], offset: u64) -> io::Result<()> {
        if self.mode != OpenMode::WriteCached {
            assert_aligned(offset);
            ranges.iter().for_each(|range| assert_aligned(range.len() as u64));
        }
        let ranges = ranges.to_vec();
        self.change(FaultPoint::Write, move || {
            // The device reads the memory now, not when the write was submitted.
            let bytes = ranges.iter().map(IoRange::copy_bytes).collect::<Vec<_>>().concat();
            Change::Write(size(offset), bytes)
        })
        .await
    }

    async fn allocate(&self, offset: u64, length: u64) -> io::Result<bool> {
        assert_aligned(offset);
        assert_aligned(length);
        if length < ALLOCATE_BYTES {
            return Ok(false);
        }
        let before = self.disk.state.borrow().inodes.get(&self.id).map(|it| it.current.len());
        let end = size(offset + length).max(before.unwrap_or(0));
        self.change(FaultPoint::Zeros, move || Change::Length(end)).await?;
        Ok(true)
    }

    async fn write_zeros(&self, offset: u64, length: u64) -> io::Result<()> {
        assert_aligned(offset);
        assert_aligned(length);
        self.change(FaultPoint::Zeros, move || Change::Write(size(offset), vec![0; size(length)]))
            .await
    }

    async fn read_at(&self, offset: u64, length: usize) -> io::Result<Slice> {
        let id = self.id;
        self.disk.state.borrow_mut().reads += 1;
        let buffer = self.buffer(offset, length)?;
        self.disk
            .operation(move |state| {
                state.inject(&[FaultPoint::Read])?;
                let bytes = state.inodes.get(&id).map_or(&[][..], |inode| &inode.current[..]);
                let start = size(offset).min(bytes.len());
                let end = start.saturating_add(length).min(bytes.len());
                let mut buffer = buffer;
                assert_eq!(buffer.append(&bytes[start..end]), end - start, "a read fits");
                Ok(buffer.freeze())
            })
            .await
    }

    async fn sync(&self) -> io::Result<()> {
        let id = self.id;
        let covered = {
            let mut state = self.disk.state.borrow_mut();
            state.syncs += 1;
            state.inodes.get(&id).map(|inode| inode.covered(false)).unwrap_or_default()
        };
        self.disk.world.delay_sync().await;
        self.disk
            .operation(move |state| {
                state.inject_flush(FaultPoint::Sync)?;
                if let Some(inode) = state.inodes.get_mut(&id) {
                    inode.settle(&covered);
                }
                Ok(())
            })
            .await
    }

    async fn set_length(&self, length: u64) -> io::Result<()> {
        self.change(FaultPoint::Other, move || Change::Length(size(length))).await
    }

    /// What was in flight at a kill has happened by the restart, or never does.
    async fn wait_for_writes(&self) -> bool {
        true
    }

    fn links(&self) -> io::Result<u64> {
        Ok(1)
    }

    async fn is_overwritable(&self) -> bool {
        let state = self.disk.state.borrow();
        state.inodes.get(&self.id).is_some_and(|inode| inode.is_initialised(0, inode.current.len()))
    }

    /// No other program changes the files of a fake disk.
    fn flush_covers(&self, _offset: u64, _length: u64) -> bool {
        true
    }

    async fn length(&self) -> io::Result<u64> {
        let id = self.id;
        self.disk
            .operation(move |state| {
                Ok(state.inodes.get(&id).map_or(0, |inode: &Inode| inode.current.len() as u64))
            })
            .await
    }
}
