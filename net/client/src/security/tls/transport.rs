//! An established TLS session on a shard's sockets and buffers.

use std::{
    cell::{Cell, RefCell},
    io,
};

use millrace_base::io::{
    buf::{Chain, Pool},
    net::Stream,
};

use super::{ChainBuilder, Session};
use crate::{
    limits::{TLS_BUFFER_BYTES, TLS_SEND_BYTES},
    security::Result,
};

/// One task receives and one task sends at a time.
pub struct Transport {
    session: RefCell<Session>,
    pool: Pool,
    /// Whether the socket has not taken all records that were encrypted.
    has_unsent: Cell<bool>,
}

impl Transport {
    pub fn new(session: Session, pool: Pool) -> Self {
        assert!(!session.is_handshaking(), "a handshake is not for a shard's thread");
        Self { session: session.into(), pool, has_unsent: Cell::new(false) }
    }

    /// The session, for another shard.
    pub fn into_session(self) -> Session {
        assert!(!self.has_unsent.get(), "a session moves between two responses");
        self.session.into_inner()
    }

    /// The contents of the records that `ciphertext` completes.
    pub fn decrypt(&self, ciphertext: &[u8]) -> Result<Chain> {
        let mut plain = ChainBuilder::new(&self.pool, TLS_BUFFER_BYTES);
        self.session.borrow_mut().decrypt(ciphertext, &mut plain)?;
        Ok(plain.finish())
    }

    /// Encrypts piece by piece, so that a slow reader holds little ciphertext.
    pub async fn send(&self, stream: &Stream, plain: &Chain) -> io::Result<()> {
        for start in (0..plain.len()).step_by(TLS_SEND_BYTES) {
            let piece = plain.sub(start..plain.len().min(start + TLS_SEND_BYTES));
            let ciphertext = self.encrypt(&piece).map_err(io::Error::other)?;
            self.has_unsent.set(true);
            stream.send(&ciphertext).await?;
            self.has_unsent.set(false);
        }
        Ok(())
    }

    /// Whether the other side has ended its stream with `close_notify`.
    pub fn has_ended(&self) -> bool {
        self.session.borrow().has_ended()
    }

    /// Sends `close_notify`, or the alert for an error. It does not wait for a stalled reader.
    pub fn close(&self, stream: &Stream) {
        let alert = self.session.borrow_mut().close();
        if !alert.is_empty() && !self.has_unsent.get() {
            stream.send_last(&alert);
        }
    }

    fn encrypt(&self, plain: &Chain) -> Result<Chain> {
        self.session.borrow_mut().encrypt(plain, ChainBuilder::new(&self.pool, TLS_BUFFER_BYTES))
    }
}
