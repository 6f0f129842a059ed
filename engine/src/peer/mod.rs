//! The protocol between nodes: its frames and messages. It knows nothing of what they cause.
//!
//! Control links carry heartbeats, the metadata quorum and requests to the controller. Replication
//! links lead from a follower's shard to a leader's shard. docs/design/format-peer.md has the
//! bytes.

pub(crate) mod control;
pub(crate) mod frame;
pub(crate) mod replication;

/// Logs the first connection that is refused because a thread serves too many.
pub(crate) fn warn_of_connection_limit() {
    static ONCE: std::sync::Once = std::sync::Once::new();
    ONCE.call_once(|| {
        crate::notice!(
            "millrace: refusing connections of other nodes, because one thread already serves {}; \
             check what else connects to the controller listener",
            crate::limits::PEER_CONNECTIONS_MAX
        );
    });
}
