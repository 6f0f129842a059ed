//! What a log line says about a request that closes its connection.

use std::fmt;

use millrace_base::{io::buf::Chain, limits::EVENT_TEXT_CHARS};

use super::{ApiKey, DecodeError, RequestHeader, versions::PRODUCE_SERVED_FROM};

/// A request that cannot be served, with as much of its header as can be read.
pub struct InvalidRequest {
    header: Option<Header>,
    error: DecodeError,
}

struct Header {
    key: i16,
    version: i16,
    client_id: String,
}

impl InvalidRequest {
    /// The bytes of a frame that hold its API, its version and what is shown of its client ID.
    pub const FRONT_BYTES: usize = 10 + EVENT_TEXT_CHARS;

    /// `front` has the first bytes after the frame's length, however many have arrived.
    pub fn of_front(front: &[u8], error: DecodeError) -> Self {
        let header = front.split_first_chunk().map(|([k0, k1, v0, v1], rest)| {
            let id = rest.get(4..).and_then(<[u8]>::split_first_chunk).map(|(length, id)| {
                let length = usize::try_from(i16::from_be_bytes(*length)).unwrap_or(0);
                String::from_utf8_lossy(id.get(..length).unwrap_or(id)).into_owned()
            });
            let [key, version] = [[*k0, *k1], [*v0, *v1]].map(i16::from_be_bytes);
            Header { key, version, client_id: id.unwrap_or_default() }
        });
        Self { header, error }
    }

    pub fn of_frame(frame: &Chain, error: DecodeError) -> Self {
        Self::of_front(&frame.sub(0..frame.len().min(Self::FRONT_BYTES)).to_vec(), error)
    }

    pub fn of_header(header: &RequestHeader<'_>, error: DecodeError) -> Self {
        let id = header.client_id.as_deref().unwrap_or_default();
        let client_id = id.chars().take(EVENT_TEXT_CHARS).collect();
        let header = Header { key: header.key.code(), version: header.version, client_id };
        Self { header: Some(header), error }
    }
}

impl fmt::Display for Header {
    fn fmt(&self, out: &mut fmt::Formatter<'_>) -> fmt::Result {
        let Self { key, version, client_id } = self;
        match client_id.is_empty() {
            true => out.write_str("a client")?,
            // The quotes and escapes keep the ID from forging a line.
            false => write!(out, "client {client_id:?}")?,
        }
        match ApiKey::from_i16(*key) {
            Some(api) => write!(out, " sent {api:?} version {version}"),
            None => write!(out, " sent API key {key} version {version}"),
        }
    }
}

impl fmt::Display for InvalidRequest {
    fn fmt(&self, out: &mut fmt::Formatter<'_>) -> fmt::Result {
        let header = self.header.as_ref();
        let is_kafka = header.is_some_and(|it| ApiKey::from_i16(it.key).is_some());
        match (header, self.error) {
            (_, DecodeError::FrameLength { claimed, .. }) if is_tls(claimed) => out.write_str(
                "it began a TLS handshake, but the listener has no TLS; check the client's \
                 security.protocol",
            ),
            (_, DecodeError::FrameLength { claimed, .. }) if is_node(claimed) => out.write_str(
                "it is a node that takes this client listener for a controller listener; check \
                 that node's controller.quorum.voters or controller.quorum.bootstrap.servers",
            ),
            (Some(header), DecodeError::FrameLength { claimed, cap_bytes })
                if is_kafka && usize::try_from(claimed).is_ok_and(|it| it > cap_bytes) =>
            {
                write!(out, "{header} with {claimed} bytes, and the limit is {cap_bytes}")?;
                match header.key == ApiKey::Produce.code() {
                    true => out.write_str(" (socket.request.max.bytes)"),
                    false => Ok(()),
                }
            }
            (_, DecodeError::FrameLength { claimed, .. }) => write!(
                out,
                "its first bytes announce a request of {claimed} bytes; check that it speaks \
                 Kafka's protocol"
            ),
            (Some(header), DecodeError::UnknownApi(_)) => {
                write!(out, "{header}, which this listener does not support")
            }
            (Some(header), DecodeError::UnsupportedVersion(key, version)) => {
                let min = if key == ApiKey::Produce { PRODUCE_SERVED_FROM } else { key.api().min };
                let advice = if version < min { "; upgrade the client" } else { "" };
                write!(
                    out,
                    "{header}, but versions {min} to {} are supported{advice}",
                    key.api().max
                )
            }
            (Some(header), error) => write!(out, "{header}, which is malformed: {error}"),
            (None, error) => write!(out, "its request is malformed: {error}"),
        }
    }
}

/// Whether a frame's length is really the start of a link between nodes.
fn is_node(claimed: i32) -> bool {
    claimed.to_be_bytes().starts_with(b"MRP")
}

/// Whether a frame's length is really the start of a TLS handshake record.
fn is_tls(claimed: i32) -> bool {
    matches!(claimed.to_be_bytes(), [0x16, 3, ..])
}
