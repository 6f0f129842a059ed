//! An established TLS session on a shard's sockets and buffers.

use std::{
    cell::RefCell,
    io::{self, IoSlice},
};

use millrace_engine::io::{
    buf::{Chain, Pool, TailBuf},
    net::Stream,
};

use super::Session;
use crate::{
    limits::{TLS_BUFFER_BYTES, TLS_SEND_BYTES},
    security::Result,
};

/// More than a TLS record adds to its contents.
const RECORD_OVERHEAD_BYTES: usize = 32;

/// One task receives and one task sends at a time.
pub(crate) struct Transport {
    session: RefCell<Session>,
    pool: Pool,
}

impl Transport {
    pub(crate) fn new(session: Session, pool: Pool) -> Self {
        assert!(!session.is_handshaking(), "a handshake is not for a shard's thread");
        Self { session: session.into(), pool }
    }

    /// The contents of the records that `ciphertext` completes.
    pub(crate) fn decrypt(&self, ciphertext: &[u8]) -> Result<Chain> {
        let mut plain = ChainBuilder::new(&self.pool, ciphertext.len());
        self.session.borrow_mut().receive(ciphertext, |bytes| plain.append(bytes))?;
        let plain = plain.finish();
        if 2 * plain.len() + RECORD_OVERHEAD_BYTES >= ciphertext.len() {
            return Ok(plain);
        }
        // Padded records must not make a few bytes hold a large buffer.
        let mut fitting = ChainBuilder::new(&self.pool, plain.len());
        plain.slices().iter().for_each(|slice| fitting.append(slice));
        Ok(fitting.finish())
    }

    /// Encrypts piece by piece, so that a slow reader holds little ciphertext.
    pub(crate) async fn send(&self, stream: &Stream, plain: &Chain) -> io::Result<()> {
        for start in (0..plain.len()).step_by(TLS_SEND_BYTES) {
            let ciphertext =
                self.encrypt(&plain.sub(start..plain.len().min(start + TLS_SEND_BYTES)));
            stream.send(&ciphertext.map_err(io::Error::other)?).await?;
        }
        Ok(())
    }

    fn encrypt(&self, plain: &Chain) -> Result<Chain> {
        let parts: Vec<_> = plain.slices().iter().map(|slice| IoSlice::new(slice)).collect();
        let mut ciphertext = ChainBuilder::new(&self.pool, plain.len() + RECORD_OVERHEAD_BYTES);
        self.session.borrow_mut().send(&parts, |bytes| ciphertext.append(bytes))?;
        Ok(ciphertext.finish())
    }
}

/// Collects bytes in buffers that fit their expected total.
struct ChainBuilder<'a> {
    pool: &'a Pool,
    expected_bytes: usize,
    full: Chain,
    last: Option<TailBuf>,
}

impl<'a> ChainBuilder<'a> {
    fn new(pool: &'a Pool, expected_bytes: usize) -> Self {
        Self { pool, expected_bytes, full: Chain::new(), last: None }
    }

    fn append(&mut self, mut bytes: &[u8]) {
        while !bytes.is_empty() {
            let mut last = self.last.take().unwrap_or_else(|| {
                let missing = self.expected_bytes.saturating_sub(self.full.len());
                let size = missing.max(bytes.len()).min(TLS_BUFFER_BYTES);
                let pooled = self.pool.leaves_reserve(size).then(|| self.pool.take(size));
                pooled.flatten().unwrap_or_else(|| TailBuf::unpooled(size))
            });
            bytes = &bytes[last.append(bytes)..];
            match last.spare() {
                0 => self.full.push(last.freeze()),
                _ => self.last = Some(last),
            }
        }
    }

    fn finish(mut self) -> Chain {
        self.last.into_iter().for_each(|last| self.full.push(last.freeze()));
        self.full
    }
}
