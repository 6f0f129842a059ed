//! Sockets of a shard: listening, receiving into lent buffers, sending chains.
//!
//! Owns the descriptors and what was received and not yet read. Knows nothing of frames. Dropping
//! any future, stream or listener at any time leaks neither descriptor nor buffer and disturbs no
//! other connection.

mod blocking;
mod buffers;
mod disconnect;
mod listener;
mod peer;
mod poller;
mod splice;
mod stream;
mod tcp;

pub(super) use self::listener::Acceptors;
pub use self::{
    blocking::{receive_exact, receive_into, send_last},
    buffers::BufferKind,
    disconnect::disconnect_clients,
    listener::{Accepted, Listener, remedy},
    peer::{Handshake, Incoming, TcpNetwork},
    poller::{Poller, wait_readable},
    stream::Stream,
};

#[cfg(test)]
mod tests;
