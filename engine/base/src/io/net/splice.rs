//! Sends large responses without a copy. `vmsplice` puts references to the buffers' pages into a
//! pipe, and `splice` moves them on to the socket.
//!
//! The kernel does not say when it has finished with such a page. A spliced buffer is therefore
//! never written again: its memory is unmapped when the last user drops it, and the kernel keeps
//! the pages for as long as the socket needs them.

use std::{
    cell::{Cell, RefCell},
    fs::OpenOptions,
    io::{self, PipeReader, PipeWriter, Write},
    os::fd::{AsFd, BorrowedFd, OwnedFd},
};

use crate::{
    io::{
        buf::{Chain, Slice},
        sys,
    },
    limits::{
        SEND_PIECE_BYTES, SPLICE_AFTER_SENDS, SPLICE_MIN_BYTES, SPLICE_SLICE_MIN_BYTES,
        SPLICE_SLICES_MAX,
    },
};

thread_local! {
    static PIPE: RefCell<Option<Pipe>> = const { RefCell::new(None) };
    /// The kernel or a seccomp filter has refused a call that splicing needs.
    static IS_REFUSED: Cell<bool> = const { Cell::new(false) };
}

/// The next bytes of a response, most of which can be spliced.
pub(super) struct Piece(Vec<Slice>);

/// A thread's pipe. It is empty between two calls of [`Piece::send`].
struct Pipe {
    reader: PipeReader,
    writer: PipeWriter,
    /// Takes what a full socket leaves in the pipe.
    null: OwnedFd,
}

/// Splicing saves less than replacing the buffer costs for a small part of it, and for the first
/// readers of a tail. A reader of the cache is behind, and gains from the shorter send.
fn is_worth_splicing(slice: &Slice) -> bool {
    slice.len() >= SPLICE_SLICE_MIN_BYTES
        && slice.can_be_spliced()
        && (slice.is_cached() || slice.times_sent() >= SPLICE_AFTER_SENDS)
}

/// Notes that a response has sent `bytes`, so that later readers may get them spliced.
pub(super) fn count_sent(bytes: &Chain) {
    if bytes.len() >= SPLICE_MIN_BYTES {
        bytes.slices().iter().for_each(Slice::count_sent);
    }
}

impl Piece {
    /// The piece after the first `skip` of `bytes`, or `None` if copying it is cheaper.
    pub(super) fn of(bytes: &Chain, skip: usize) -> Option<Self> {
        if bytes.len() - skip < SPLICE_MIN_BYTES || IS_REFUSED.get() {
            return None;
        }
        let part = bytes.sub(skip..bytes.len().min(skip + SEND_PIECE_BYTES));
        let slices = part.slices().iter().take(SPLICE_SLICES_MAX);
        let spliced = slices.clone().filter(|slice| is_worth_splicing(slice));
        let spliced_bytes: usize = spliced.map(|slice| slice.len()).sum();
        (spliced_bytes >= SPLICE_MIN_BYTES).then(|| Self(slices.cloned().collect()))
    }

    /// Sends as many bytes as the non-blocking `socket` takes. `None` means that nothing was sent
    /// because this thread cannot splice, so the caller must copy the bytes.
    pub(super) fn send(&self, socket: BorrowedFd<'_>) -> Option<io::Result<usize>> {
        let filled = PIPE.take().map_or_else(Pipe::open, Ok).and_then(|pipe| {
            let count = pipe.fill(&self.0)?;
            Ok((pipe, count))
        });
        let (pipe, count) = filled.map_err(|error| note_refusal(&error)).ok()?;
        let sent = sys::splice(pipe.reader.as_fd(), socket, count);
        let left = count - sent.as_ref().map_or(0, |sent| *sent);
        // A pipe that is not known to be empty is dropped, or its bytes would reach another client.
        if left == 0 || pipe.discard(left) {
            PIPE.set(Some(pipe));
        }
        match sent {
            Err(error) if note_refusal(&error) => None,
            other => Some(other),
        }
    }
}

/// Turns splicing off if `error` says that it will never work here. Returns whether it is off.
fn note_refusal(error: &io::Error) -> bool {
    use libc::{EACCES, EINVAL, ENOENT, ENOSYS, EPERM};
    IS_REFUSED.set(matches!(error.raw_os_error(), Some(EACCES | EINVAL | ENOENT | ENOSYS | EPERM)));
    IS_REFUSED.get()
}

impl Pipe {
    fn open() -> io::Result<Self> {
        #[expect(clippy::disallowed_methods, reason = "no disk is involved")]
        let null = OpenOptions::new().write(true).open("/dev/null")?.into();
        let (reader, writer) = io::pipe()?;
        sys::set_nonblocking(writer.as_fd())?;
        sys::set_pipe_bytes(writer.as_fd(), SEND_PIECE_BYTES)?;
        Ok(Self { reader, writer, null })
    }

    /// Puts the slices into the pipe until it is full. Returns how many bytes, at least one.
    fn fill(&self, slices: &[Slice]) -> io::Result<usize> {
        let mut total = 0;
        for slice in slices {
            let put = if is_worth_splicing(slice) {
                sys::vmsplice(self.writer.as_fd(), slice)
            } else {
                (&self.writer).write(slice)
            };
            let count = match put {
                Err(error) if error.kind() == io::ErrorKind::WouldBlock && total > 0 => break,
                other => other?,
            };
            total += count;
            if count < slice.len() {
                break;
            }
        }
        Ok(total)
    }

    /// Empties a pipe that holds `bytes`. Returns whether that has worked.
    fn discard(&self, bytes: usize) -> bool {
        sys::splice(self.reader.as_fd(), self.null.as_fd(), bytes).is_ok_and(|count| count == bytes)
    }
}
