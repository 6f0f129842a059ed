//! TLS on a link. Both halves share one session, which neither locks while it waits for the socket.
//!
//! Only the sending half writes, so a reply to a key update leaves with the next request.

use std::{
    fmt,
    io::{self, Read, Write},
    net::TcpStream,
    sync::{
        Arc, Mutex, MutexGuard, PoisonError,
        atomic::{AtomicBool, Ordering},
    },
    time::Instant,
};

use millrace_base::io::{buf::Chain, net::send_last};

use super::{BUFFERS, set_read_deadline};
use crate::{
    error::{ClientError, Kind, Result},
    security::tls::{ChainBuilder, Session},
};

/// The largest buffer for encrypted or decrypted bytes.
const BUFFER_BYTES: usize = 256 << 10;

/// One full record, with any overhead.
const RECORD_BYTES: usize = 17 << 10;

/// The most that one read takes from the socket. With a record that has begun, it fits a buffer.
const READ_BYTES_MAX: usize = BUFFER_BYTES - RECORD_BYTES;

/// The session of both halves. It is closed when the last of them is dropped.
struct SharedSession {
    session: Mutex<Session>,
    socket: Arc<TcpStream>,
    /// Whether the socket has not taken all records that were encrypted.
    has_unsent: AtomicBool,
}

impl SharedSession {
    fn lock(&self) -> MutexGuard<'_, Session> {
        self.session.lock().unwrap_or_else(PoisonError::into_inner)
    }

    /// Sends `close_notify`, or the alert for an error. It does not wait for a stalled broker.
    fn close(&self) {
        let alert = self.lock().close();
        if !alert.is_empty() && !self.has_unsent.load(Ordering::Relaxed) {
            send_last(&self.socket, &alert);
        }
    }
}

impl Drop for SharedSession {
    fn drop(&mut self) {
        self.close();
    }
}

/// The sending half of a session.
pub(super) struct Encryptor {
    session: Arc<SharedSession>,
}

/// The receiving half of a session.
pub(crate) struct Decryptor {
    session: Arc<SharedSession>,
    address: String,
    ciphertext: Vec<u8>,
    /// Decrypted bytes that no frame has taken yet.
    unread: Chain,
    /// With TLS 1.3, a broker rejects a client certificate after the client's handshake has ended.
    is_accepted: bool,
}

/// Runs the client's side of a handshake. Its last message leaves with the first request.
pub(super) fn handshake(
    session: Session,
    socket: &Arc<TcpStream>,
    address: &str,
    deadline: Instant,
) -> Result<(Encryptor, Decryptor)> {
    let (stream, has_unsent) = (&**socket, AtomicBool::new(false));
    let session = SharedSession { session: session.into(), socket: socket.clone(), has_unsent };
    let session = Arc::new(session);
    let mut decryptor = Decryptor {
        session: session.clone(),
        address: address.to_owned(),
        ciphertext: Vec::new(),
        unread: Chain::new(),
        is_accepted: false,
    };
    let flush = |mut stream: &TcpStream| {
        let flight = session.lock().take_pending();
        stream.write_all(&flight)
    };
    while session.lock().is_handshaking() {
        let sent = flush(stream).and_then(|()| set_read_deadline(stream, Some(deadline)));
        sent.map_err(|error| ClientError::from_io(address, &error))?;
        if let Err(error) = decryptor.read_once(stream, 0) {
            return Err(error.if_dropped("check that this is a TLS listener for clients"));
        }
    }
    Ok((Encryptor { session }, decryptor))
}

impl Encryptor {
    /// Returns the records for `frame`, which must be sent in the order of these calls.
    pub(super) fn encrypt(&self, frame: &Chain) -> Result<Chain> {
        let records = self.session.lock().encrypt(frame, ChainBuilder::new(&BUFFERS, BUFFER_BYTES));
        let records = records.map_err(|cause| ClientError::new(Kind::Unreachable, cause))?;
        self.session.has_unsent.store(true, Ordering::Relaxed);
        Ok(records)
    }

    /// The socket has taken all records of [`Encryptor::encrypt`].
    pub(super) fn note_sent(&self) {
        self.session.has_unsent.store(false, Ordering::Relaxed);
    }

    pub(super) fn close(&self) {
        self.session.close();
    }
}

impl Decryptor {
    /// Appends the content of the records that `ciphertext` completes to `plain`.
    pub(crate) fn decrypt(&self, ciphertext: &[u8], plain: &mut Chain) -> Result<()> {
        let mut content = ChainBuilder::new(&BUFFERS, BUFFER_BYTES);
        let received = self.session.lock().decrypt(ciphertext, &mut content);
        content.finish().slices().iter().for_each(|slice| plain.push(slice.clone()));
        received.map_err(|cause| {
            let address = &self.address;
            if self.is_accepted {
                return ClientError::new(Kind::Unreachable, format!("{address}: {cause}"));
            }
            ClientError::unauthenticated(&format!("the handshake with {address} failed: {cause}"))
        })
    }

    /// Fails as at the end of the stream if the broker has sent `close_notify`.
    pub(crate) fn check_open(&self) -> Result<()> {
        match self.session.lock().has_ended() {
            true => Err(ClientError::from_io(&self.address, &io::ErrorKind::UnexpectedEof.into())),
            false => Ok(()),
        }
    }

    pub(super) fn has_unread(&self) -> bool {
        !self.unread.is_empty()
    }

    /// Reads from `stream` until there are `length` decrypted bytes, and takes them.
    pub(super) fn take(&mut self, stream: &TcpStream, length: usize) -> Result<Chain> {
        while self.unread.len() < length {
            self.read_once(stream, length - self.unread.len())?;
        }
        self.is_accepted = true;
        let taken = self.unread.sub(0..length);
        self.unread = self.unread.sub(length..self.unread.len());
        Ok(taken)
    }

    fn read_once(&mut self, mut stream: &TcpStream, missing_bytes: usize) -> Result<()> {
        self.check_open()?;
        let wanted = (missing_bytes + RECORD_BYTES).min(READ_BYTES_MAX);
        self.ciphertext.resize(self.ciphertext.len().max(wanted), 0);
        let count = match stream.read(&mut self.ciphertext) {
            Ok(0) => Err(io::ErrorKind::UnexpectedEof.into()),
            Err(error) if error.kind() == io::ErrorKind::Interrupted => return Ok(()),
            read => read,
        };
        let count = count.map_err(|error| ClientError::from_io(&self.address, &error))?;
        let mut unread = std::mem::take(&mut self.unread);
        let before = unread.len();
        let decrypted = self.decrypt(&self.ciphertext[..count], &mut unread);
        self.unread = unread;
        // A response still counts if an alert follows it. The next read fails.
        if self.unread.len() > before { Ok(()) } else { decrypted }
    }
}

impl fmt::Debug for Encryptor {
    fn fmt(&self, out: &mut fmt::Formatter<'_>) -> fmt::Result {
        out.debug_struct("Encryptor").finish_non_exhaustive()
    }
}

impl fmt::Debug for Decryptor {
    fn fmt(&self, out: &mut fmt::Formatter<'_>) -> fmt::Result {
        out.debug_struct("Decryptor").finish_non_exhaustive()
    }
}
