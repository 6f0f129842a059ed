//! Reads a sealed segment for compaction, in pieces of whole batches. It waits while the shard is
//! short of buffers.
//!
//! It holds at most one incomplete batch, one chunk of the file, and what it reads ahead.

use std::{io, rc::Rc, time::Duration};

use super::{Halt, plan::InputSegment};
use crate::{
    batch::Header,
    error::Error,
    io::{Disk, DiskFile, Env, OpenMode, buf::Slice, scheduler::IoClass},
    limits::{CLEAN_MEMORY_PAUSE_MS, CLEAN_PIECE_BYTES, CLEAN_READ_AHEAD_BYTES, FRAME_CAP_BYTES},
    log::{
        format::{
            in_memory,
            names::{LOG_SUFFIX, file_name},
        },
        read::parallel,
        state::{FileOf, Shared, pieces::Pieces},
    },
    types::Offset,
};

/// A segment being read.
pub(super) struct Source<'a, E: Env> {
    shared: &'a Rc<Shared<E>>,
    input: InputSegment,
    file: Rc<FileOf<E>>,
    /// The file position after `rest`.
    at: u64,
    /// The bytes that were read and are in no piece yet.
    rest: Vec<u8>,
    /// The reads from `at` on.
    ahead: Pieces,
    /// The offset after the last piece.
    end: Offset,
}

impl<'a, E: Env> Source<'a, E> {
    /// Opens the segment by its name.
    pub(super) async fn open(shared: &'a Rc<Shared<E>>, input: InputSegment) -> Result<Self, Halt> {
        let path = shared.dir.join(file_name(input.base, LOG_SUFFIX));
        let opened = shared.disk().open(&path, OpenMode::Read).await;
        let file = Rc::new(opened.map_err(|error| halt_of(shared, input, error))?);
        if !input.is_current(&shared.state.borrow()) {
            return Err(Halt::Over);
        }
        Ok(Self {
            shared,
            input,
            file,
            at: 0,
            rest: Vec::new(),
            ahead: Pieces::default(),
            end: input.base,
        })
    }

    /// The batches that end in the next chunk in which any ends. `None` at the end of the segment.
    pub(super) async fn next(&mut self) -> Result<Option<Vec<u8>>, Halt> {
        let (mut whole, mut end) = (0, self.end);
        while whole == 0 && self.at < self.input.size {
            let chunk = self.next_chunk().await?;
            self.at += chunk.len() as u64;
            assert!(self.at <= self.input.size, "a read ends within the segment");
            self.rest.extend_from_slice(&chunk);
            (whole, end) = self.whole_batches()?;
        }
        let is_last = whole == self.rest.len() && self.at == self.input.size;
        if whole == 0 && !self.rest.is_empty() || is_last && end != self.input.end {
            return Err(self.refuse("the last batch is truncated"));
        }
        self.end = end;
        let behind = self.rest.split_off(whole);
        assert!(behind.len() <= CLEAN_PIECE_BYTES, "a piece ends in the last chunk");
        let piece = std::mem::replace(&mut self.rest, behind);
        Ok((!piece.is_empty()).then_some(piece))
    }

    /// Reads ahead by as much as it has read so far, because a pass may end after one piece.
    async fn next_chunk(&mut self) -> Result<Slice, Halt> {
        self.shared.check_may_compact()?;
        let bytes = (self.at + 2 * CLEAN_PIECE_BYTES as u64).min(CLEAN_READ_AHEAD_BYTES as u64);
        let wanted = self.at..self.input.size.min(self.at + bytes);
        self.ahead.skip_to(self.at);
        parallel::start(self.shared, &self.file, IoClass::Background, &mut self.ahead, wanted);
        match self.ahead.take(self.at).await {
            Some(chunk) => Ok(chunk),
            None => self.read_chunk().await,
        }
    }

    /// The offset after the last piece.
    pub(super) fn end(&self) -> Offset {
        self.end
    }

    /// The length of the whole batches in `rest`, and the offset after them.
    fn whole_batches(&self) -> Result<(usize, Offset), Halt> {
        let (mut whole, mut end) = (0, self.end);
        while let Some(header) = Header::from_prefix(&self.rest[whole..]) {
            let behind = self.rest.len() - whole + in_memory(self.input.size - self.at);
            if !self.continues(&header, end) || header.size_bytes() > behind {
                let text = format!("no valid batch at file position {}", self.position(whole));
                return Err(self.refuse(&text));
            }
            let next = whole + header.size_bytes();
            if next > self.rest.len() {
                break;
            }
            (whole, end) = (next, header.next_offset());
        }
        Ok((whole, end))
    }

    /// Whether this can be the batch behind offset `end` of the segment. Its checksum covers
    /// neither its length nor its offset, by which its records may seem newer than others.
    fn continues(&self, header: &Header, end: Offset) -> bool {
        header.is_plausible()
            && header.size_bytes() <= FRAME_CAP_BYTES
            && header.base_offset >= end
            && header.next_offset() <= self.input.end
    }

    /// File position of byte `at` of what was read.
    fn position(&self, at: usize) -> u64 {
        self.at - (self.rest.len() - at) as u64
    }

    async fn read_chunk(&self) -> Result<Slice, Halt> {
        let left = in_memory(self.input.size - self.at);
        loop {
            self.shared.check_may_compact()?;
            if self.shared.pool.leaves_reserve(CLEAN_PIECE_BYTES) {
                let file = self.file.scheduled(IoClass::Background);
                match file.read_at(self.at, left.min(CLEAN_PIECE_BYTES)).await {
                    Ok(bytes) if bytes.is_empty() => {
                        return Err(self.refuse("the file is truncated"));
                    }
                    Ok(bytes) => return Ok(bytes),
                    Err(error) if error.kind() == io::ErrorKind::OutOfMemory => {}
                    Err(error) => return Err(halt_of(self.shared, self.input, error)),
                }
            }
            self.shared.env.sleep(Duration::from_millis(CLEAN_MEMORY_PAUSE_MS)).await;
        }
    }

    fn refuse(&self, what: &str) -> Halt {
        refuse(self.shared, self.input, what)
    }
}

/// What a failed read means: nothing, where retention has taken the segment meanwhile.
fn halt_of<E: Env>(shared: &Shared<E>, input: InputSegment, error: io::Error) -> Halt {
    if Error::is_out_of_resources(&error) {
        return Halt::Short(error);
    }
    refuse(shared, input, &error.to_string())
}

fn refuse<E: Env>(shared: &Shared<E>, input: InputSegment, what: &str) -> Halt {
    if input.is_current(&shared.state.borrow()) {
        Halt::Unreadable(format!("cannot read segment {}: {what}", input.base))
    } else {
        Halt::Over
    }
}
