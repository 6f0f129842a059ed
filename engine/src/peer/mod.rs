//! The protocol between nodes: its frames and messages. It knows nothing of what they cause.
//!
//! Control links carry heartbeats, the metadata quorum and requests to the controller. Replication
//! links lead from a follower's shard to a leader's shard. docs/design/format-peer.md has the
//! bytes.

pub(crate) mod control;
pub(crate) mod frame;
pub(crate) mod replication;
