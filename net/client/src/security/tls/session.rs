//! One TLS connection without I/O: bytes go in, and bytes come out. rustls runs the protocol.

use std::{
    io::{self, BufRead, IoSlice, Write},
    sync::Arc,
};

use millrace_base::io::buf::Chain;
use rustls::{
    AlertDescription::{BadCertificate, CertificateExpired, CertificateUnknown, UnknownCA},
    CertificateError, ClientConfig, ClientConnection, Connection, Error, InvalidMessage,
    ServerConfig, ServerConnection,
};
use smallvec::SmallVec;

use super::{
    ChainBuilder,
    key_updates::KeyUpdates,
    trust::{REISSUE, Refusal},
};
use crate::security::Result;

const HEADER_BYTES: usize = 5;

/// The most data in a record.
const CONTENT_BYTES_MAX: usize = 1 << 14;

/// The header, the explicit nonce of TLS 1.2 and the tag.
const OVERHEAD_BYTES_MAX: usize = HEADER_BYTES + 8 + 16;

/// Either side of a connection. After an error it only has an alert left to flush.
pub struct Session {
    connection: Box<Connection>,
    position: RecordPosition,
    key_updates: KeyUpdates,
    failure: Option<String>,
    /// The other side has sent `close_notify`.
    has_ended: bool,
}

/// Where the received bytes end within a record.
#[derive(Default)]
struct RecordPosition {
    header: [u8; HEADER_BYTES],
    received_bytes: usize,
}

impl RecordPosition {
    /// Takes the front of `bytes`, up to the end of the current record.
    fn advance<'a>(&mut self, bytes: &mut &'a [u8]) -> &'a [u8] {
        let missing_header = self.header.iter_mut().skip(self.received_bytes);
        missing_header.zip(*bytes).for_each(|(place, byte)| *place = *byte);
        let [.., high, low] = self.header;
        // With an incomplete header, this size is still beyond `bytes`.
        let record_bytes = HEADER_BYTES + usize::from(u16::from_be_bytes([high, low]));
        let (taken, rest) = bytes.split_at(bytes.len().min(record_bytes - self.received_bytes));
        self.received_bytes = (self.received_bytes + taken.len()) % record_bytes;
        *bytes = rest;
        taken
    }
}

impl std::fmt::Debug for Session {
    fn fmt(&self, out: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        out.write_str("Session")
    }
}

impl Session {
    pub(super) fn accept(config: Arc<ServerConfig>) -> Result<Self> {
        ServerConnection::new(config).map(Self::new).map_err(|error| explain(&error))
    }

    pub(super) fn connect(config: Arc<ClientConfig>, host: &str) -> Result<Self> {
        let connection = ClientConnection::new(config, server_name(host)?);
        connection.map(Self::new).map_err(|error| explain(&error))
    }

    fn new(connection: impl Into<Connection>) -> Self {
        let mut connection = Box::new(connection.into());
        // Every call hands on all that it has produced, so nothing piles up.
        connection.set_buffer_limit(None);
        let (position, key_updates) = Default::default();
        Self { connection, position, key_updates, failure: None, has_ended: false }
    }

    /// Whether the handshake needs more bytes.
    #[must_use]
    pub fn is_handshaking(&self) -> bool {
        self.connection.is_handshaking()
    }

    /// Whether the other side has ended its stream with `close_notify`.
    pub fn has_ended(&self) -> bool {
        self.has_ended
    }

    /// The other side's verified certificate, if it has shown one.
    pub fn certificate(&self) -> Option<&[u8]> {
        let chain = self.connection.peer_certificates().filter(|_| !self.is_handshaking())?;
        chain.first().map(AsRef::as_ref)
    }

    /// Takes received bytes, and gives the contents of complete records to `plain`. Bytes after a
    /// `close_notify` are ignored.
    pub(crate) fn receive(
        &mut self,
        ciphertext: &[u8],
        mut plain: impl FnMut(&[u8]),
    ) -> Result<()> {
        self.check()?;
        self.receive_records(ciphertext, &mut plain).map_err(|error| self.fail(&error))
    }

    /// As [`Session::receive`], into buffers.
    pub(crate) fn decrypt(&mut self, ciphertext: &[u8], out: &mut ChainBuilder<'_>) -> Result<()> {
        out.expect_bytes(self.position.received_bytes + ciphertext.len());
        self.receive(ciphertext, |bytes| out.append(bytes))
    }

    fn receive_records(
        &mut self,
        mut bytes: &[u8],
        plain: &mut dyn FnMut(&[u8]),
    ) -> std::result::Result<(), Error> {
        while !bytes.is_empty() && !self.has_ended {
            let (mut part, mut has_data) = (self.position.advance(&mut bytes), false);
            while !part.is_empty() && self.connection.read_tls(&mut part).map_err(general)? > 0 {}
            self.has_ended = self.connection.process_new_packets()?.peer_has_closed();
            let mut reader = self.connection.reader();
            while let Ok(content @ [_, ..]) = reader.fill_buf() {
                let count = content.len();
                plain(content);
                reader.consume(count);
                has_data = true;
            }
            if self.position.received_bytes == 0 && !self.is_handshaking() {
                self.key_updates.note_received(&mut self.connection, has_data)?;
            }
        }
        Ok(())
    }

    fn check(&self) -> Result<()> {
        self.failure.clone().map_or(Ok(()), Err)
    }

    /// Ends the session, and returns the message for `error`.
    fn fail(&mut self, error: &Error) -> String {
        self.failure.insert(explain(error)).clone()
    }

    /// Encrypts all of `plain` after the handshake, and gives the records to `ciphertext`.
    pub fn send(&mut self, plain: &[IoSlice<'_>], ciphertext: impl FnMut(&[u8])) -> Result<()> {
        self.check()?;
        let bytes: usize = plain.iter().map(|part| part.len()).sum();
        match self.connection.writer().write_vectored(plain) {
            Ok(taken) if taken == bytes => self.flush(ciphertext),
            // rustls has queued a close_notify.
            _ => return Err(self.fail(&general("the key is used up, and TLS 1.2 cannot renew it"))),
        }
        self.key_updates.note_sent(bytes.div_ceil(CONTENT_BYTES_MAX));
        Ok(())
    }

    /// As [`Session::send`], into buffers.
    pub(crate) fn encrypt(&mut self, plain: &Chain, mut out: ChainBuilder<'_>) -> Result<Chain> {
        let parts: SmallVec<[_; 8]> = plain.slices().iter().map(|it| IoSlice::new(it)).collect();
        let records = plain.len().div_ceil(CONTENT_BYTES_MAX);
        out.expect_bytes(plain.len() + records * OVERHEAD_BYTES_MAX);
        self.send(&parts, |bytes| out.append(bytes))?;
        Ok(out.finish())
    }

    /// Gives pending handshake messages and alerts to `ciphertext`.
    pub(crate) fn flush(&mut self, mut ciphertext: impl FnMut(&[u8])) {
        let mut sink = Sink(&mut ciphertext);
        while self.connection.wants_write() && self.connection.write_tls(&mut sink).is_ok() {}
    }

    /// Ends the session, and returns its last bytes: `close_notify`, or the alert that rustls has
    /// for its error. A further call returns none.
    pub fn close(&mut self) -> Vec<u8> {
        if !self.is_handshaking() && self.failure.is_none() {
            self.connection.send_close_notify();
        }
        self.failure.get_or_insert_with(|| "TLS: the connection is closed".into());
        self.take_pending()
    }

    /// As [`Session::receive`], into a vector.
    pub fn receive_all(&mut self, ciphertext: &[u8]) -> Result<Vec<u8>> {
        let mut plain = Vec::new();
        self.receive(ciphertext, |bytes| plain.extend_from_slice(bytes)).map(|()| plain)
    }

    /// As [`Session::flush`], into a vector.
    pub fn take_pending(&mut self) -> Vec<u8> {
        let mut ciphertext = Vec::new();
        self.flush(|bytes| ciphertext.extend_from_slice(bytes));
        ciphertext
    }
}

struct Sink<'a>(&'a mut dyn FnMut(&[u8]));

impl Write for Sink<'_> {
    fn write(&mut self, bytes: &[u8]) -> io::Result<usize> {
        self.0(bytes);
        Ok(bytes.len())
    }

    fn flush(&mut self) -> io::Result<()> {
        Ok(())
    }
}

fn general(cause: impl ToString) -> Error {
    Error::General(cause.to_string())
}

pub(in crate::security) fn server_name(
    host: &str,
) -> Result<rustls::pki_types::ServerName<'static>> {
    let name = host.trim_matches(['[', ']']).to_owned();
    name.try_into().map_err(|_| format!("{host:?} is not a valid host name"))
}

fn explain(error: &Error) -> String {
    let text = error.to_string();
    let advice = match error {
        Error::InvalidMessage(InvalidMessage::InvalidContentType) => {
            "the other side does not speak TLS; check security.protocol"
        }
        Error::InvalidCertificate(CertificateError::UnknownIssuer) => {
            "the trust store lacks the authority that signed the certificate"
        }
        Error::AlertReceived(
            BadCertificate | CertificateExpired | CertificateUnknown | UnknownCA,
        ) => "the other side refused this side's certificate; check its authority, host and expiry",
        Error::AlertReceived(_) => "the other side refused the connection, and its log says why",
        Error::InvalidCertificate(CertificateError::Other(it)) if it.0.is::<Refusal>() => {
            return format!("TLS: {}", it.0);
        }
        _ if text.contains("UnsupportedCertVersion") => {
            return format!("TLS: the certificate has X.509 version 2; reissue it with {REISSUE}");
        }
        _ if text.contains("CaUsedAsEndEntity") => {
            return format!(
                "TLS: the certificate has CA:TRUE and is not in the trust store; reissue it with \
                 {REISSUE}"
            );
        }
        Error::General(cause) => return format!("TLS: {cause}"),
        _ => return format!("TLS: {text}"),
    };
    format!("TLS: {text}: {advice}")
}

#[cfg(test)]
mod tests;
