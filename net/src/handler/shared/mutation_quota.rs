//! The quota on partitions that a client creates or deletes (`controller_mutation_rate`, KIP-599).
//!
//! As in Kafka, a request may change any number of partitions while some quota is left. After that,
//! newer clients get THROTTLING_QUOTA_EXCEEDED for each topic, and older clients are throttled. A
//! topic that fails for another reason gets that error and uses no quota.

use std::cell::Cell;

use millrace_engine::{
    io::Clock,
    quota::{Account, Key},
};

use super::{Broker, Peer};
use crate::wire::{ApiKey, ErrorCode, RequestHeader};

/// How one request takes of its client's quota.
pub(in crate::handler) struct Mutations {
    account: Option<Account>,
    /// Whether it is refused where nothing is left.
    is_strict: bool,
    /// Whether its client is held back then.
    is_told: bool,
    /// Until when, on the monotonic clock.
    until_ns: Cell<u64>,
}

impl Mutations {
    /// That of a request with this header.
    pub(in crate::handler) fn of(broker: &Broker, peer: &Peer, header: &RequestHeader<'_>) -> Self {
        let strict_since = match header.key {
            ApiKey::CreateTopics => Some(6),
            ApiKey::DeleteTopics => Some(5),
            ApiKey::CreatePartitions => Some(3),
            // It asks for a topic, and makes one by the way: such a client asks again.
            ApiKey::Metadata | ApiKey::StreamsGroupHeartbeat => Some(0),
            _ => None,
        };
        let account = strict_since.and_then(|_| {
            let client_id = header.client_id.as_deref().unwrap_or_default();
            broker.shard.account(Key::ControllerMutationRate, peer.user(), client_id)
        });
        Self {
            account,
            is_strict: strict_since.is_some_and(|since| header.version >= since),
            is_told: !matches!(header.key, ApiKey::Metadata | ApiKey::StreamsGroupHeartbeat),
            until_ns: Cell::new(0),
        }
    }

    /// Whether the client has such a quota.
    pub(in crate::handler) fn has_quota(&self) -> bool {
        self.account.is_some()
    }

    /// Whether nothing more is to be made or deleted, as the quota is used up.
    pub(in crate::handler) fn is_spent(&self, broker: &Broker) -> bool {
        let account = self.account.as_ref().filter(|_| self.is_strict);
        account.is_some_and(|account| broker.shard.estimate(account, 0.0) > 0)
    }

    /// The refusal for that, with Kafka's words.
    pub(in crate::handler) fn refuse(&self, broker: &Broker) -> (ErrorCode, &'static str) {
        let delay_ms =
            self.account.as_ref().map_or(0, |account| broker.shard.estimate(account, 0.0));
        self.hold_back(broker, delay_ms);
        (ErrorCode::ThrottlingQuotaExceeded, "The throttling quota has been exceeded.")
    }

    /// Counts partitions that were made or deleted.
    pub(in crate::handler) fn count(&self, broker: &Broker, partitions: usize) {
        let Some(account) = &self.account else { return };
        let delay_ms = broker.shard.charge(account, partitions as f64);
        if !self.is_strict {
            self.hold_back(broker, delay_ms);
        }
    }

    fn hold_back(&self, broker: &Broker, delay_ms: u32) {
        if self.is_told && delay_ms > 0 {
            let now_ns = broker.shard.env().monotonic_ns();
            self.until_ns.set(now_ns + u64::from(delay_ms) * 1_000_000);
        }
    }

    /// For how many milliseconds more the client is to be held back.
    pub(in crate::handler) fn delay_ms(&self, broker: &Broker) -> u32 {
        match self.until_ns.get() {
            0 => 0,
            until_ns => {
                let left_ns = until_ns.saturating_sub(broker.shard.env().monotonic_ns());
                u32::try_from(left_ns.div_ceil(1_000_000)).unwrap_or(u32::MAX)
            }
        }
    }
}
