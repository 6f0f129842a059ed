//! What the handlers know of a connection, on its way to another shard.
//!
//! Its watches and its fetch session stay behind, and the next Fetch starts new ones.

use std::{cell::Cell, net::IpAddr, rc::Rc};

use super::{
    context::Peer, heartbeat_timing::HeartbeatTiming, quota_charge::Throttle,
    recent_commits::RecentCommits, response_budgets::ReadSpeed, retried_batches::RetriedBatches,
    telemetry::ConnectionTelemetry, unrouted_batches::UnroutedBatches,
};
use crate::security::Login;

/// See the module.
pub(crate) struct MovedPeer {
    listener: usize,
    address: IpAddr,
    authenticated: bool,
    login: Login,
    telemetry: ConnectionTelemetry,
    heartbeat_timing: HeartbeatTiming,
    throttle: Throttle,
    read_speed: ReadSpeed,
    has_deleted_topics: bool,
    retried_batches: RetriedBatches,
    unrouted_batches: UnroutedBatches,
    recent_commits: RecentCommits,
}

impl MovedPeer {
    /// `None` during a login, and for a share consumer, whose locks belong to its shard. No request
    /// of `peer` may be in progress.
    pub(crate) fn of(peer: &Peer) -> Option<Self> {
        peer.share_sessions.is_empty().then_some(())?;
        Some(Self {
            listener: peer.listener,
            address: peer.address,
            authenticated: peer.authenticated,
            login: peer.login.copy_if_complete()?,
            telemetry: (*peer.telemetry).clone(),
            heartbeat_timing: (*peer.heartbeat_timing).clone(),
            throttle: peer.throttle.clone(),
            read_speed: peer.read_speed.get(),
            has_deleted_topics: peer.has_deleted_topics.get(),
            retried_batches: (*peer.retried_batches).clone(),
            unrouted_batches: (*peer.unrouted_batches).clone(),
            recent_commits: (*peer.recent_commits).clone(),
        })
    }

    pub(crate) fn into_peer(self) -> Peer {
        Peer {
            authenticated: self.authenticated,
            login: Rc::new(self.login),
            telemetry: Rc::new(self.telemetry),
            heartbeat_timing: Rc::new(self.heartbeat_timing),
            throttle: self.throttle,
            read_speed: Cell::new(self.read_speed),
            has_deleted_topics: Rc::new(Cell::new(self.has_deleted_topics)),
            retried_batches: Rc::new(self.retried_batches),
            unrouted_batches: Rc::new(self.unrouted_batches),
            recent_commits: Rc::new(self.recent_commits),
            ..Peer::of(self.listener, self.address)
        }
    }
}
