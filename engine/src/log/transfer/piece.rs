//! The bytes of one file on their way into a copy, in pieces of at most [`READ_CHUNK_BYTES`].
//!
//! Reads take their buffers where the shard's others do not need them; writes are direct, of whole
//! blocks, and the last one is written again when more follows.

use std::{io, time::Duration};

use super::{Transfer, failed};
use crate::{
    error::Result,
    io::{
        Disk, DiskFile, Env, OpenMode,
        buf::{Slice, TailBuf},
        scheduler::IoClass,
    },
    limits::{
        CLEAN_MEMORY_PAUSE_MS, DIRECT_ALIGNMENT_BYTES, PREALLOCATE_STEP_MAX_BYTES,
        RATE_CHECK_INTERVAL, READ_CHUNK_BYTES,
    },
    log::{format::in_memory, state::PathGuard},
};

const ALIGNMENT: u64 = DIRECT_ALIGNMENT_BYTES as u64;

/// The priority of the copy relative to other I/O.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Priority {
    /// The copy is background work.
    Low,
    /// The copy gets a larger share of the disks, or it would never catch up with a growing log.
    High,
    /// Appends wait for the copy, so it ignores the scheduler, the rate limit and the reserve.
    Exclusive,
}

impl<E: Env> Transfer<E> {
    /// Brings a file of the copy, which has its first `has` bytes, to the first `length` bytes of
    /// the log's, or to all of them. Durable when it completes, but for its name; `reached` hears
    /// how many there are. Returns whether the log has the file.
    pub(super) async fn extend(
        &self,
        name: &str,
        has: u64,
        length: Option<u64>,
        reached: impl Fn(u64),
    ) -> Result<bool> {
        let (from, to) = (self.log.dir.join(name), self.dir.join(name));
        self.admit()?;
        let source = {
            let paths = PathGuard::begin(&self.log);
            let opened = self.log.disk().open(&from, OpenMode::Read).await;
            drop(paths);
            match opened {
                Err(error) if error.kind() == io::ErrorKind::NotFound => return Ok(false),
                other => other.map_err(failed(&from))?,
            }
        };
        let length = match length {
            Some(length) => length,
            None => source.length().await.map_err(failed(&from))?,
        };
        let target = self.disk.open(&to, OpenMode::Write).await.map_err(failed(&to))?;
        let mut at = has - has % ALIGNMENT;
        let mut admitted_until = at;
        while at < length {
            // Records and other copies take space meanwhile.
            if at >= admitted_until && self.priority.get() != Priority::Exclusive {
                let step = PREALLOCATE_STEP_MAX_BYTES.min(length - at);
                self.volume.admit_copy(&self.dir, self.size_bytes() + step, step).await?;
                admitted_until = at + step;
            }
            let [source, target] = [&source, &target].map(|file| match self.priority.get() {
                Priority::Low => file.scheduled(IoClass::Background),
                Priority::High => file.scheduled(IoClass::CatchUp),
                Priority::Exclusive => file.clone(),
            });
            let wanted = in_memory(length - at).min(READ_CHUNK_BYTES);
            let bytes = self.read(&source, at, wanted).await?.map_err(failed(&from))?;
            write(&target, at, &bytes).await.map_err(failed(&to))?;
            at += bytes.len() as u64;
            reached(at);
            self.pause(bytes.len()).await?;
        }
        target.set_length(length).await.map_err(failed(&to))?;
        target.sync().await.map_err(failed(&to))?;
        Ok(true)
    }

    /// Exactly `length` bytes, once there are buffers for them; the outer error says that the copy
    /// is not wanted any more.
    async fn read(
        &self,
        file: &impl DiskFile,
        at: u64,
        length: usize,
    ) -> Result<io::Result<Slice>> {
        loop {
            self.admit()?;
            if self.priority.get() == Priority::Exclusive || self.log.pool.leaves_reserve(length) {
                match file.read_at(at, length).await {
                    Ok(bytes) if bytes.len() < length => {
                        return Ok(Err(io::ErrorKind::UnexpectedEof.into()));
                    }
                    Err(error) if error.kind() == io::ErrorKind::OutOfMemory => {
                        self.log.volume.evict(length);
                    }
                    done => return Ok(done),
                }
            }
            self.log.env.sleep(Duration::from_millis(CLEAN_MEMORY_PAUSE_MS)).await;
        }
    }

    /// Keeps to the rate limit. A new rate or the end of the move interrupts a long pause.
    async fn pause(&self, bytes: usize) -> Result<()> {
        let (env, now_ns) = (&self.log.env, self.log.env.monotonic_ns());
        if self.priority.get() != Priority::Exclusive {
            self.throttler.borrow_mut().count(bytes, now_ns);
        }
        env.yield_now().await;
        let left = || self.throttler.borrow().wait(env.monotonic_ns());
        while let Some(pause) = left() {
            env.sleep(pause.min(RATE_CHECK_INTERVAL)).await;
            self.admit()?;
        }
        Ok(())
    }
}

/// Writes `bytes` at `at`, which is aligned, with zeros up to the end of the last block.
async fn write(file: &impl DiskFile, at: u64, bytes: &[u8]) -> io::Result<()> {
    let mut block = TailBuf::unpooled(bytes.len());
    let taken = block.append(bytes);
    assert!(taken == bytes.len() && at.is_multiple_of(ALIGNMENT), "a piece is whole blocks");
    block.zero_to_alignment();
    let range = block.io_range(0..taken.next_multiple_of(DIRECT_ALIGNMENT_BYTES));
    file.write_at(&[range], at).await
}
