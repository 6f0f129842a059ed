//! The part of a connection that rustls runs: each handshake, and all of TLS 1.2.

use std::{
    io::{self, BufRead, IoSlice, Write},
    sync::Arc,
};

use rustls::{
    ClientConfig, ClientConnection, Connection, Error, ProtocolVersion, ServerConfig,
    ServerConnection, Side, pki_types::ServerName,
};

use super::{
    keys::{Secrets, TrafficKey},
    output::Output,
    records::{HEADER_BYTES, Records},
};

/// A connection of rustls that can be replaced by [`Records`] between two records.
pub(super) struct Rustls {
    connection: Connection,
    secrets: Arc<Secrets>,
    /// The bytes of the next record's header that have arrived.
    header: Vec<u8>,
    /// The bytes of the current record's body that have not.
    missing_bytes: usize,
}

impl Rustls {
    pub(super) fn accept(mut config: ServerConfig) -> Result<Self, Error> {
        let secrets = Arc::new(Secrets::default());
        config.key_log = secrets.clone();
        config.enable_secret_extraction = true;
        Ok(Self::new(ServerConnection::new(config.into())?.into(), secrets))
    }

    pub(super) fn connect(
        mut config: ClientConfig,
        name: ServerName<'static>,
    ) -> Result<Self, Error> {
        let secrets = Arc::new(Secrets::default());
        config.key_log = secrets.clone();
        config.enable_secret_extraction = true;
        Ok(Self::new(ClientConnection::new(config.into(), name)?.into(), secrets))
    }

    fn new(mut connection: Connection, secrets: Arc<Secrets>) -> Self {
        // Every call hands on all that it has produced, so nothing piles up.
        connection.set_buffer_limit(None);
        Self { connection, secrets, header: Vec::new(), missing_bytes: 0 }
    }

    pub(super) fn is_handshaking(&self) -> bool {
        self.connection.is_handshaking()
    }

    pub(super) fn certificate(&self) -> Option<Vec<u8>> {
        self.connection.peer_certificates()?.first().map(|der| der.to_vec())
    }

    /// Takes bytes off the front of `bytes`. A handshake takes none beyond the current record.
    pub(super) fn receive(&mut self, bytes: &mut &[u8], out: &mut dyn Output) -> Result<(), Error> {
        let count = if self.is_handshaking() { self.count_in_record(bytes) } else { bytes.len() };
        let mut taken = bytes.split_off(..count).unwrap_or_default();
        while !taken.is_empty() {
            if self.connection.read_tls(&mut taken).map_err(general)? == 0 {
                return Err(general("bytes follow the end of the session"));
            }
            self.connection.process_new_packets()?;
            let mut reader = self.connection.reader();
            while let Ok(plain @ [_, ..]) = reader.fill_buf() {
                let count = plain.len();
                out.append(plain);
                reader.consume(count);
            }
        }
        Ok(())
    }

    /// Counts the first of `bytes` as received, up to the end of a header or a body.
    fn count_in_record(&mut self, bytes: &[u8]) -> usize {
        if self.missing_bytes > 0 {
            let count = self.missing_bytes.min(bytes.len());
            self.missing_bytes -= count;
            return count;
        }
        let count = (HEADER_BYTES - self.header.len()).min(bytes.len());
        self.header.extend_from_slice(&bytes[..count]);
        if let [_, _, _, high, low] = self.header[..] {
            self.missing_bytes = u16::from_be_bytes([high, low]).into();
            self.header.clear();
        }
        count
    }

    pub(super) fn send(
        &mut self,
        plain: &[IoSlice<'_>],
        out: &mut dyn Output,
    ) -> Result<(), Error> {
        let taken = self.connection.writer().write_vectored(plain).map_err(general)?;
        self.flush(out);
        match taken == plain.iter().map(|part| part.len()).sum::<usize>() {
            true => Ok(()),
            false => Err(general("the session takes no more bytes")),
        }
    }

    pub(super) fn flush(&mut self, out: &mut dyn Output) {
        let mut sink = Sink(out);
        while self.connection.wants_write() && self.connection.write_tls(&mut sink).is_ok() {}
    }

    pub(super) fn is_tls13(&self) -> bool {
        self.connection.protocol_version() == Some(ProtocolVersion::TLSv1_3)
    }

    /// Hands over the keys after a handshake of TLS 1.3. Its unsent messages go to `out`.
    pub(super) fn into_records(mut self, out: &mut dyn Output) -> Result<Records, Error> {
        self.flush(out);
        let [client, server] = self.secrets.take();
        let (side, own, other) = match self.connection {
            Connection::Client(_) => (Side::Client, client, server),
            Connection::Server(_) => (Side::Server, server, client),
        };
        let keys = self.connection.dangerous_extract_secrets()?;
        let sending = TrafficKey::resume(own, keys.tx)?;
        Ok(Records::new(side, sending, TrafficKey::resume(other, keys.rx)?))
    }
}

fn general(cause: impl ToString) -> Error {
    Error::General(cause.to_string())
}

struct Sink<'a>(&'a mut dyn Output);

impl Write for Sink<'_> {
    fn write(&mut self, bytes: &[u8]) -> io::Result<usize> {
        self.0.append(bytes);
        Ok(bytes.len())
    }

    fn flush(&mut self) -> io::Result<()> {
        Ok(())
    }
}
