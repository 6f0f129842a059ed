//! The memory into which a session writes encrypted or decrypted bytes.

use millrace_engine::io::buf::{Chain, Pool, TailBuf};
use rustls::Error;

/// Writes into the given bytes, and returns how many of them to keep.
pub(super) type Fill<'a> = &'a mut dyn FnMut(&mut [u8]) -> Result<usize, Error>;

/// A receiver of bytes.
pub(super) trait Output {
    fn append(&mut self, bytes: &[u8]);

    /// Lends `bytes` of memory to `fill`. Nothing is appended if that fails.
    fn append_with(&mut self, bytes: usize, fill: Fill<'_>) -> Result<(), Error> {
        append_copy(self, bytes, fill)
    }
}

fn append_copy(
    out: &mut (impl Output + ?Sized),
    bytes: usize,
    fill: Fill<'_>,
) -> Result<(), Error> {
    let mut buffer = vec![0; bytes];
    if let kept @ 1.. = fill(&mut buffer)? {
        out.append(&buffer[..kept]);
    }
    Ok(())
}

impl<F: FnMut(&[u8])> Output for F {
    fn append(&mut self, bytes: &[u8]) {
        self(bytes);
    }
}

/// Collects bytes in buffers that fit their expected total.
pub(crate) struct ChainBuilder<'a> {
    pool: &'a Pool,
    buffer_bytes_max: usize,
    expected_bytes: usize,
    full: Chain,
    last: Option<TailBuf>,
}

impl<'a> ChainBuilder<'a> {
    /// `buffer_bytes_max` must hold the largest TLS record.
    pub(crate) fn new(pool: &'a Pool, buffer_bytes_max: usize) -> Self {
        Self { pool, buffer_bytes_max, expected_bytes: 0, full: Chain::new(), last: None }
    }

    pub(super) fn expect_bytes(&mut self, bytes: usize) {
        self.expected_bytes = bytes;
    }

    /// The last buffer, or a new one if that has almost no space for `bytes`.
    fn buffer_for(&mut self, bytes: usize) -> &mut TailBuf {
        if let Some(last) = self.last.take_if(|last| last.spare() <= bytes / 16) {
            self.full.push(last.freeze());
        }
        self.last.get_or_insert_with(|| {
            let missing = self.expected_bytes.saturating_sub(self.full.len());
            let size = missing.max(bytes).min(self.buffer_bytes_max);
            let pooled = self.pool.leaves_reserve(size).then(|| self.pool.take(size));
            pooled.flatten().unwrap_or_else(|| TailBuf::unpooled(size))
        })
    }

    pub(crate) fn finish(mut self) -> Chain {
        let Some(last) = self.last.take().filter(|last| !last.is_empty()) else { return self.full };
        // Padded records must not make a few bytes hold a large buffer.
        let is_sparse = last.capacity() > 5 * last.len().max(1 << 10);
        if is_sparse {
            self.expected_bytes = 0;
            self.append(&last);
        }
        self.full.push(self.last.unwrap_or(last).freeze());
        self.full
    }
}

impl Output for ChainBuilder<'_> {
    fn append(&mut self, mut bytes: &[u8]) {
        while !bytes.is_empty() {
            bytes = &bytes[self.buffer_for(bytes.len()).append(bytes)..];
        }
    }

    fn append_with(&mut self, bytes: usize, fill: Fill<'_>) -> Result<(), Error> {
        match self.buffer_for(bytes) {
            buffer if buffer.spare() >= bytes => buffer.append_with(bytes, fill),
            _ => append_copy(self, bytes, fill),
        }
    }
}
