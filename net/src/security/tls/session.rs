//! One TLS connection without I/O: bytes go in, and bytes come out.

use std::{
    io::{self, BufRead, IoSlice, Write},
    sync::Arc,
};

use rustls::{
    AlertDescription::{BadCertificate, CertificateExpired, CertificateUnknown, UnknownCA},
    CertificateError, ClientConfig, ClientConnection, Connection, Error, InvalidMessage,
    ServerConfig, ServerConnection,
};

use super::trust::{REISSUE, Refusal};
use crate::security::Result;

/// Either side of a connection. After an error it only has an alert left to flush.
pub struct Session(Box<Connection>);

impl std::fmt::Debug for Session {
    fn fmt(&self, out: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        out.write_str("Session")
    }
}

impl Session {
    pub(super) fn accept(config: Arc<ServerConfig>) -> Result<Self> {
        Ok(Self::new(ServerConnection::new(config).map_err(|error| explain(&error))?.into()))
    }

    pub(super) fn connect(config: Arc<ClientConfig>, host: &str) -> Result<Self> {
        let connection = ClientConnection::new(config, server_name(host)?);
        Ok(Self::new(connection.map_err(|error| explain(&error))?.into()))
    }

    fn new(mut connection: Connection) -> Self {
        // Every call hands on all that it has produced, so nothing piles up.
        connection.set_buffer_limit(None);
        Self(Box::new(connection))
    }

    /// Whether the handshake needs more bytes.
    #[must_use]
    pub fn is_handshaking(&self) -> bool {
        self.0.is_handshaking()
    }

    /// The other side's verified certificate, if it has shown one.
    pub(crate) fn certificate(&self) -> Option<&[u8]> {
        let chain = self.0.peer_certificates().filter(|_| !self.is_handshaking())?;
        chain.first().map(|der| &der[..])
    }

    /// Takes received bytes, and gives the contents of complete records to `plain`.
    pub fn receive(&mut self, mut ciphertext: &[u8], mut plain: impl FnMut(&[u8])) -> Result<()> {
        while !ciphertext.is_empty() {
            if self.0.read_tls(&mut ciphertext).map_err(|error| format!("TLS: {error}"))? == 0 {
                return Err("TLS: bytes follow the end of the session".into());
            }
            self.0.process_new_packets().map_err(|error| explain(&error))?;
            let mut reader = self.0.reader();
            while let Ok(bytes @ [_, ..]) = reader.fill_buf() {
                let count = bytes.len();
                plain(bytes);
                reader.consume(count);
            }
        }
        Ok(())
    }

    /// Encrypts all of `plain` after the handshake, and gives the records to `ciphertext`.
    pub fn send(&mut self, plain: &[IoSlice<'_>], ciphertext: impl FnMut(&[u8])) -> Result<()> {
        let taken = self.0.writer().write_vectored(plain).map_err(|it| format!("TLS: {it}"))?;
        self.flush(ciphertext);
        match taken == plain.iter().map(|part| part.len()).sum::<usize>() {
            true => Ok(()),
            false => Err("TLS: the session takes no more bytes".into()),
        }
    }

    /// Gives pending handshake messages and alerts to `ciphertext`.
    pub fn flush(&mut self, ciphertext: impl FnMut(&[u8])) {
        let mut sink = Sink(ciphertext);
        while self.0.wants_write() && self.0.write_tls(&mut sink).is_ok() {}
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
        _ => return format!("TLS: {text}"),
    };
    format!("TLS: {text}: {advice}")
}

struct Sink<F>(F);

impl<F: FnMut(&[u8])> Write for Sink<F> {
    fn write(&mut self, bytes: &[u8]) -> io::Result<usize> {
        self.0(bytes);
        Ok(bytes.len())
    }

    fn flush(&mut self) -> io::Result<()> {
        Ok(())
    }
}
