//! Sockets of a shard: listening, receiving into lent buffers, sending chains.
//!
//! Owns the descriptors and what was received and not yet read. Knows nothing of frames. Dropping
//! any future, stream or listener at any time leaks neither descriptor nor buffer and disturbs no
//! other connection.

mod listener;
mod stream;
mod switchboard;

pub(super) use self::listener::Acceptors;
pub use self::{
    listener::{Accepted, Listener, remedy},
    stream::Stream,
    switchboard::{Switchboard, wait_readable},
};

#[cfg(test)]
mod tests;
