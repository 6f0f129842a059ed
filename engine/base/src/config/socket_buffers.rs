//! The settings for the kernel's socket buffers.

use super::{lookup::broker_definition, reader::Reader};

/// The sizes that the operator has chosen. `None` leaves a size automatic.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct SocketBuffers {
    /// `socket.send.buffer.bytes`.
    pub send_bytes: Option<usize>,
    /// `socket.receive.buffer.bytes`.
    pub receive_bytes: Option<usize>,
    /// `replica.socket.receive.buffer.bytes`.
    pub replica_receive_bytes: Option<usize>,
}

/// Kafka's stock `server.properties` spells out the defaults. They do not count as a choice,
/// because they would limit a connection to about 100 KiB per round trip.
pub(super) fn read(reader: &Reader<'_>) -> SocketBuffers {
    let chosen = |name| {
        let bytes = usize::try_from(reader.integer(name)).ok()?;
        (bytes > 0 && broker_definition(name)?.default?.parse() != Ok(bytes)).then_some(bytes)
    };
    SocketBuffers {
        send_bytes: chosen("socket.send.buffer.bytes"),
        receive_bytes: chosen("socket.receive.buffer.bytes"),
        replica_receive_bytes: chosen("replica.socket.receive.buffer.bytes"),
    }
}
