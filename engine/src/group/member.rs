//! One member of a classic group.

use std::sync::Arc;

use super::{
    call::{Join, Opaque},
    memory::{Held, Memory, protocols_bytes},
    record::StoredMember,
};
use crate::{coordination::Ticket, limits::GROUP_NEW_MEMBER_WAIT_MS};

/// The answer that a member waits for.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Waits {
    /// None.
    Nothing,
    /// That the next generation is made.
    Join(Ticket),
    /// That the leader hands in the assignment.
    Sync(Ticket),
}

#[derive(Debug)]
pub(super) struct Member {
    pub(super) id: String,
    pub(super) instance_id: Option<String>,
    pub(super) client_id: String,
    pub(super) client_host: String,
    pub(super) session_timeout_ms: i32,
    pub(super) rebalance_timeout_ms: i32,
    /// Best first.
    pub(super) protocols: Vec<(String, Opaque)>,
    pub(super) assignment: Opaque,
    pub(super) waits: Waits,
    /// Its last call that was answered with its part, of which it is told once the log has it.
    pub(super) answered: Option<Ticket>,
    /// Whether it has not been in any generation yet.
    pub(super) is_new: bool,
    /// Whether it has yet to ask for its part of this generation's assignment.
    pub(super) owes_sync: bool,
    /// When it counts as gone, unless it is heard of before.
    expires_at_ms: u64,
    held: Held,
}

impl Join {
    /// Memory of what the joining one says of itself, in bytes, about.
    pub(super) fn said_bytes(&self) -> usize {
        let texts_bytes = self.client_id.len() + self.client_host.len();
        texts_bytes + protocols_bytes(&self.protocols)
    }
}

impl Member {
    /// A member that waits to join.
    pub(super) fn joining(id: String, join: &Join, ticket: Ticket, now_ms: u64) -> Self {
        Self {
            id,
            instance_id: join.instance_id.clone(),
            client_id: join.client_id.clone(),
            client_host: join.client_host.clone(),
            session_timeout_ms: join.session_timeout_ms,
            rebalance_timeout_ms: join.rebalance_timeout_ms,
            protocols: join.protocols.clone(),
            assignment: Arc::default(),
            waits: Waits::Join(ticket),
            answered: None,
            is_new: true,
            owes_sync: false,
            expires_at_ms: now_ms + GROUP_NEW_MEMBER_WAIT_MS,
            held: Held::default(),
        }
    }

    /// A member of the generation that the log holds.
    pub(super) fn stored(member: StoredMember, protocol: Option<&str>) -> Self {
        Self {
            id: member.member_id,
            instance_id: member.instance_id,
            client_id: member.client_id,
            client_host: member.client_host,
            session_timeout_ms: member.session_timeout_ms,
            rebalance_timeout_ms: member.rebalance_timeout_ms,
            protocols: vec![(protocol.unwrap_or_default().to_owned(), member.subscription)],
            assignment: member.assignment,
            waits: Waits::Nothing,
            answered: None,
            is_new: false,
            owes_sync: false,
            expires_at_ms: u64::MAX,
            held: Held::default(),
        }
    }

    /// Takes over what a member says of itself when it joins again.
    pub(super) fn update(&mut self, join: &Join) {
        self.client_id.clone_from(&join.client_id);
        self.client_host.clone_from(&join.client_host);
        self.session_timeout_ms = join.session_timeout_ms;
        self.rebalance_timeout_ms = join.rebalance_timeout_ms;
        self.protocols.clone_from(&join.protocols);
    }

    /// As [`Join::said_bytes`], of what it said last.
    pub(super) fn said_bytes(&self) -> usize {
        let texts_bytes = self.client_id.len() + self.client_host.len();
        texts_bytes + protocols_bytes(&self.protocols)
    }

    /// Counts what is kept of this member of `group`, instead of what was counted before.
    pub(super) fn count(&mut self, memory: &Memory, group: &str) {
        let ids_bytes = self.id.len() + self.instance_id.as_ref().map_or(0, String::len);
        let own_bytes = ids_bytes + self.said_bytes() + self.assignment.len();
        self.held = Held::new(memory, group, own_bytes);
    }

    /// Its session begins anew.
    pub(super) fn heard_of(&mut self, now_ms: u64) {
        self.expires_at_ms = now_ms + u64::from(self.session_timeout_ms.unsigned_abs());
    }

    /// When it counts as gone; `None` while it waits for an answer, which shows that it is there.
    /// That of a new one does not: nothing is known of its client yet.
    pub(super) fn expires_at_ms(&self) -> Option<u64> {
        (self.is_new || self.waits == Waits::Nothing).then_some(self.expires_at_ms)
    }

    pub(super) fn waits_to_join(&self) -> bool {
        matches!(self.waits, Waits::Join(_))
    }

    pub(super) fn speaks(&self, protocol: &str) -> bool {
        self.protocols.iter().any(|(name, _)| name == protocol)
    }

    /// What it says of itself for a protocol; nothing if it does not speak it.
    pub(super) fn metadata(&self, protocol: &str) -> Opaque {
        let found = self.protocols.iter().find(|(name, _)| name == protocol);
        found.map(|(_, metadata)| metadata.clone()).unwrap_or_default()
    }
}
