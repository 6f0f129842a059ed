//! Messages between the benchmark and a worker, over a socket or the pipes of `ssh` or `kubectl`.
//!
//! A message is a line with its length, and then its bytes. Other lines are skipped, such as the
//! output of a login script. Both ends send an empty line each second, because a cut link does not
//! close a pipe. Threads do the reading and writing, so that no caller blocks on a cut link.

use std::{
    io::{self, BufRead, BufReader, Read, Write},
    sync::{
        Arc, Mutex, PoisonError,
        mpsc::{self, Receiver, RecvTimeoutError, SyncSender},
    },
    thread,
    time::{Duration, Instant},
};

const HEADER: &str = "millrace-bench ";
const HEADER_BYTES_MAX: u64 = 4 << 10;
const HEARTBEAT_INTERVAL: Duration = Duration::from_secs(1);
pub(crate) const POLL_INTERVAL: Duration = Duration::from_millis(100);

/// The longest silence before the first byte. A pod's worker starts before `kubectl` attaches.
const FIRST_SILENCE_MAX: Duration = Duration::from_secs(120);

/// The longest silence afterwards. A worker gives up first, so that its clients have stopped when
/// the benchmark deletes their topics.
pub(crate) const WORKER_SILENCE_MAX: Duration = Duration::from_secs(15);
pub(crate) const RUNNER_SILENCE_MAX: Duration = Duration::from_secs(20);

/// One end of a connection. Dropping it closes its output.
pub(crate) struct Pipe {
    outgoing: SyncSender<Vec<u8>>,
    incoming: Receiver<Vec<u8>>,
    deadline: Deadline,
}

/// When the other end counts as gone. Each byte from it postpones that.
#[derive(Clone)]
pub(crate) struct Deadline(Arc<Mutex<Instant>>);

impl Deadline {
    pub(crate) fn has_passed(&self) -> bool {
        Instant::now() >= *self.0.lock().unwrap_or_else(PoisonError::into_inner)
    }

    fn set(&self, left: Duration) {
        *self.0.lock().unwrap_or_else(PoisonError::into_inner) = Instant::now() + left;
    }
}

struct Watched {
    input: Box<dyn Read + Send>,
    deadline: Deadline,
    silence_max: Duration,
}

impl Read for Watched {
    fn read(&mut self, bytes: &mut [u8]) -> io::Result<usize> {
        self.input.read(bytes).inspect(|_| self.deadline.set(self.silence_max))
    }
}

impl Pipe {
    /// Writes `preamble` to `output` before any message.
    pub(crate) fn new(
        input: Box<dyn Read + Send>,
        mut output: Box<dyn Write + Send>,
        preamble: Arc<[u8]>,
        silence_max: Duration,
    ) -> io::Result<Self> {
        // A request is one message, or two if it has a file.
        let ((outgoing, unsent), (received, incoming)) =
            (mpsc::sync_channel(2), mpsc::sync_channel(2));
        let deadline = Deadline(Arc::new(Mutex::new(Instant::now() + FIRST_SILENCE_MAX)));
        let mut input = BufReader::new(Watched { input, deadline: deadline.clone(), silence_max });
        thread::Builder::new().spawn(move || {
            while read_message(&mut input).is_some_and(|it| received.send(it).is_ok()) {}
            drop(received);
            input.get_ref().deadline.set(Duration::ZERO);
        })?;
        thread::Builder::new().spawn(move || {
            output.write_all(&preamble)?;
            drop(preamble);
            write_messages(&unsent, &mut *output)
        })?;
        Ok(Self { outgoing, incoming, deadline })
    }

    pub(crate) fn deadline(&self) -> Deadline {
        self.deadline.clone()
    }

    /// Queues a message. The next [`Pipe::receive`] reports a failure.
    pub(crate) fn send(&self, message: Vec<u8>) {
        let _closed = self.outgoing.try_send(message);
    }

    /// Waits for a message, for as long as the other end is alive and `go_on` agrees.
    pub(crate) fn receive(&self, go_on: &dyn Fn() -> bool) -> io::Result<Vec<u8>> {
        loop {
            let is_silent = self.deadline.has_passed();
            let failure = match self.incoming.recv_timeout(POLL_INTERVAL) {
                Ok(message) => return Ok(message),
                Err(RecvTimeoutError::Disconnected) => io::ErrorKind::UnexpectedEof,
                Err(_) if is_silent => io::ErrorKind::TimedOut,
                Err(_) if !go_on() => io::ErrorKind::Interrupted,
                Err(_) => continue,
            };
            return Err(failure.into());
        }
    }
}

/// Returns `None` at the end of the input, also within a message.
fn read_message(input: &mut dyn BufRead) -> Option<Vec<u8>> {
    loop {
        let mut bytes = Vec::new();
        input.take(HEADER_BYTES_MAX).read_until(b'\n', &mut bytes).ok().filter(|it| *it > 0)?;
        let header = str::from_utf8(&bytes).ok().and_then(|it| it.strip_prefix(HEADER));
        if let Some(length) = header.and_then(|it| it.trim_end().parse::<u32>().ok()) {
            bytes.clear();
            input.take(length.into()).read_to_end(&mut bytes).ok()?;
            return (bytes.len() == length as usize).then_some(bytes);
        }
    }
}

fn write_messages(unsent: &Receiver<Vec<u8>>, output: &mut dyn Write) -> io::Result<()> {
    loop {
        let bytes = match unsent.recv_timeout(HEARTBEAT_INTERVAL) {
            Ok(it) => [format!("\n{HEADER}{}\n", it.len()).as_bytes(), &it, b"\n"].concat(),
            Err(RecvTimeoutError::Timeout) => vec![b'\n'],
            Err(RecvTimeoutError::Disconnected) => return Ok(()),
        };
        output.write_all(&bytes)?;
        output.flush()?;
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn other_output_is_skipped_and_a_truncated_message_is_dropped() {
        let mut input = &b"Welcome\xff\n\nmillrace-bench 3\na\nb\nmillrace-bench 4000000000\nc"[..];
        assert_eq!(read_message(&mut input).as_deref(), Some(&b"a\nb"[..]));
        assert_eq!(read_message(&mut input), None);
    }
}
