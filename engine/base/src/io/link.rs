//! Connections between nodes, as traits, so that a simulator can replace the network.

use std::{io, pin::Pin, rc::Rc, time::Duration};

use super::{
    buf::{Chain, Slice},
    net::{Handshake, Incoming, Stream},
};

/// A boxed future that stays on its thread.
pub type LocalFuture<'a, T> = Pin<Box<dyn Future<Output = T> + 'a>>;

/// The thread of another node that a link leads to.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Destination {
    /// The control thread, for heartbeats and the metadata quorum.
    Control,
    /// A shard, for replication.
    Shard(u16),
}

/// An ordered stream of bytes in both directions. Dropping it closes it.
pub trait Link {
    /// The next received bytes, or `None` once the link is closed. One task receives at a time.
    fn receive(&self) -> LocalFuture<'_, Option<Slice>>;
    /// Sends all of `bytes`. One task sends at a time.
    fn send<'a>(&'a self, bytes: &'a Chain) -> LocalFuture<'a, io::Result<()>>;
    /// Closes both directions.
    fn close(&self);
    /// The time since the other host last acknowledged anything on this link, if that is known.
    /// Its kernel does so even while the process is stalled.
    fn host_silence(&self) -> Option<Duration> {
        None
    }
    /// The TCP connection, if the link has one.
    fn socket(&self) -> Option<&Stream> {
        None
    }
    /// The shortest recent round trip, or zero if it is unknown.
    fn round_trip(&self) -> Duration {
        self.socket().map_or(Duration::ZERO, Stream::round_trip)
    }
    /// The node ID that the other side has authenticated as, unless the link is plaintext.
    fn node(&self) -> Option<i32> {
        None
    }
    /// Whether the other side may speak as `node`.
    fn may_be(&self, node: i32) -> bool {
        self.node().is_none_or(|proven| proven == node)
    }
}

/// Opens links to other nodes.
pub trait Network {
    /// Connects to the peer listener at `address`, which is `HOST:PORT`. The error is
    /// `ConnectionRefused` if the host answers that nothing listens there.
    fn connect<'a>(
        &'a self,
        address: &'a str,
        destination: Destination,
    ) -> LocalFuture<'a, io::Result<Rc<dyn Link>>>;

    /// If the name in `address` has several addresses, and more than `tried`, makes the next
    /// connection go to another one. Returns whether it did.
    fn prefer_next_address(&self, _address: &str, _tried: usize) -> bool {
        false
    }

    /// How much longer than the TCP connection [`Network::connect`] may take, for TLS and logins.
    /// A network that needs such time limits the TCP connection by itself.
    fn login_timeout(&self) -> Duration {
        Duration::ZERO
    }

    /// Completes a connection that another node has opened. `None` if it is refused.
    fn accept(&self, incoming: Incoming) -> LocalFuture<'_, Option<Rc<dyn Link>>> {
        let is_plain = incoming.handshake() == Handshake::None;
        Box::pin(async move { is_plain.then(|| Rc::new(incoming.attach()) as Rc<dyn Link>) })
    }
}

/// Logs the first connection that is refused because a thread serves too many.
pub fn warn_of_connection_limit() {
    static ONCE: std::sync::Once = std::sync::Once::new();
    ONCE.call_once(|| {
        crate::notice!(
            "millrace: refusing connections of other nodes, because one thread already serves {}; \
             check what else connects to the controller listener",
            crate::limits::PEER_CONNECTIONS_MAX
        );
    });
}
