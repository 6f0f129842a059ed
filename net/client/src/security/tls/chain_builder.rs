//! Collects encrypted or decrypted bytes in pooled buffers.

use millrace_base::io::buf::{Chain, Pool, TailBuf};

/// Collects bytes in buffers that fit their expected total.
pub(crate) struct ChainBuilder<'a> {
    pool: &'a Pool,
    buffer_bytes_max: usize,
    expected_bytes: usize,
    full: Chain,
    last: Option<TailBuf>,
}

impl<'a> ChainBuilder<'a> {
    pub(crate) fn new(pool: &'a Pool, buffer_bytes_max: usize) -> Self {
        Self { pool, buffer_bytes_max, expected_bytes: 0, full: Chain::new(), last: None }
    }

    pub(super) fn expect_bytes(&mut self, bytes: usize) {
        self.expected_bytes = bytes;
    }

    pub(super) fn append(&mut self, mut bytes: &[u8]) {
        while !bytes.is_empty() {
            bytes = &bytes[self.buffer_for(bytes.len()).append(bytes)..];
        }
    }

    /// The last buffer, or a new one if that is full.
    fn buffer_for(&mut self, bytes: usize) -> &mut TailBuf {
        if let Some(last) = self.last.take_if(|last| last.spare() == 0) {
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
