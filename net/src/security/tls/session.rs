//! One TLS connection without I/O: bytes go in, and bytes come out.

use std::{io::IoSlice, mem, sync::Arc};

use millrace_engine::io::buf::Chain;
use rustls::{
    AlertDescription::{BadCertificate, CertificateExpired, CertificateUnknown, UnknownCA},
    CertificateError, ClientConfig, Error, InvalidMessage, ServerConfig,
};
use smallvec::SmallVec;

use super::{
    handshake::Rustls,
    output::{ChainBuilder, Output},
    records::{Records, encrypted_bytes},
    trust::{REISSUE, Refusal},
};
use crate::security::Result;

/// Either side of a connection. After an error it only has an alert left to flush.
pub struct Session {
    state: State,
    /// Records of an earlier state, which must be sent first.
    unsent: Vec<u8>,
    certificate: Option<Vec<u8>>,
}

enum State {
    Rustls(Box<Rustls>),
    Records(Box<Records>),
    Failed(String),
}

impl std::fmt::Debug for Session {
    fn fmt(&self, out: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        out.write_str("Session")
    }
}

impl Session {
    pub(super) fn accept(config: Arc<ServerConfig>) -> Result<Self> {
        Rustls::accept(Arc::unwrap_or_clone(config)).map(Self::new).map_err(|it| explain(&it))
    }

    pub(super) fn connect(config: Arc<ClientConfig>, host: &str) -> Result<Self> {
        let rustls = Rustls::connect(Arc::unwrap_or_clone(config), server_name(host)?);
        rustls.map(Self::new).map_err(|error| explain(&error))
    }

    fn new(rustls: Rustls) -> Self {
        Self { state: State::Rustls(Box::new(rustls)), unsent: Vec::new(), certificate: None }
    }

    /// Whether the handshake needs more bytes.
    #[must_use]
    pub fn is_handshaking(&self) -> bool {
        matches!(&self.state, State::Rustls(rustls) if rustls.is_handshaking())
    }

    /// The other side's verified certificate, if it has shown one.
    pub(crate) fn certificate(&self) -> Option<&[u8]> {
        self.certificate.as_deref()
    }

    /// Takes received bytes, and gives the contents of complete records to `plain`.
    pub fn receive(&mut self, ciphertext: &[u8], mut plain: impl FnMut(&[u8])) -> Result<()> {
        self.receive_into(ciphertext, &mut plain)
    }

    /// As [`Session::receive`], straight into buffers.
    pub(crate) fn decrypt(&mut self, ciphertext: &[u8], out: &mut ChainBuilder<'_>) -> Result<()> {
        let held = if let State::Records(records) = &self.state { records.held_bytes() } else { 0 };
        out.expect_bytes(held + ciphertext.len());
        self.receive_into(ciphertext, out)
    }

    fn receive_into(&mut self, mut bytes: &[u8], out: &mut dyn Output) -> Result<()> {
        while !bytes.is_empty() {
            let was_handshaking = self.is_handshaking();
            let received = match &mut self.state {
                State::Rustls(rustls) => rustls.receive(&mut bytes, out),
                State::Records(records) => records.receive(mem::take(&mut bytes), out),
                State::Failed(cause) => return Err(cause.clone()),
            };
            received.map_err(|error| self.fail(&error))?;
            if was_handshaking && !self.is_handshaking() {
                self.end_handshake()?;
            }
        }
        Ok(())
    }

    fn end_handshake(&mut self) -> Result<()> {
        if let State::Rustls(rustls) = &self.state {
            self.certificate = rustls.certificate();
        }
        let failed = State::Failed("TLS: the handshake has failed".into());
        self.state = match mem::replace(&mut self.state, failed) {
            State::Rustls(rustls) if rustls.is_tls13() => {
                let records = rustls.into_records(&mut |bytes: &[u8]| self.unsent.extend(bytes));
                State::Records(Box::new(records.map_err(|error| explain(&error))?))
            }
            state => state,
        };
        Ok(())
    }

    /// Ends the session, and returns the message for `error`. rustls remembers its own errors.
    fn fail(&mut self, error: &Error) -> String {
        let cause = explain(error);
        if let State::Records(records) = &mut self.state {
            records.send_alert(error, &mut |bytes: &[u8]| self.unsent.extend(bytes));
            self.state = State::Failed(cause.clone());
        }
        cause
    }

    /// Encrypts all of `plain` after the handshake, and gives the records to `ciphertext`.
    pub fn send(&mut self, plain: &[IoSlice<'_>], mut ciphertext: impl FnMut(&[u8])) -> Result<()> {
        self.send_into(plain, &mut ciphertext)
    }

    /// As [`Session::send`], straight into buffers.
    pub(crate) fn encrypt(&mut self, plain: &Chain, mut out: ChainBuilder<'_>) -> Result<Chain> {
        let parts: SmallVec<[_; 8]> = plain.slices().iter().map(|it| IoSlice::new(it)).collect();
        out.expect_bytes(self.unsent.len() + encrypted_bytes(plain.len()));
        self.send_into(&parts, &mut out)?;
        Ok(out.finish())
    }

    fn send_into(&mut self, plain: &[IoSlice<'_>], out: &mut dyn Output) -> Result<()> {
        self.flush(|bytes| out.append(bytes));
        let sent = match &mut self.state {
            State::Rustls(rustls) => rustls.send(plain, out),
            State::Records(records) => records.send(plain, out),
            State::Failed(cause) => return Err(cause.clone()),
        };
        sent.map_err(|error| self.fail(&error))
    }

    /// Gives pending handshake messages and alerts to `ciphertext`.
    pub fn flush(&mut self, mut ciphertext: impl FnMut(&[u8])) {
        if !self.unsent.is_empty() {
            ciphertext(&mem::take(&mut self.unsent));
        }
        if let State::Rustls(rustls) = &mut self.state {
            rustls.flush(&mut ciphertext);
        }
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
        Error::General(cause) => return format!("TLS: {cause}"),
        _ => return format!("TLS: {text}"),
    };
    format!("TLS: {text}: {advice}")
}

#[cfg(test)]
mod tests;
