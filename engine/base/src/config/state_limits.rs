//! Derives a shard's limits on the state of clients from the settings and the node's memory.

use super::reader::Reader;
use crate::limits::{
    GROUP_MEMBERS_BYTES_MAX, GROUP_MEMBERS_MEMORY_SHARE, GROUP_OFFSETS_MEMORY_SHARE,
    GROUP_OFFSETS_TIMES_MEMBERS, OPEN_TRANSACTION_MEMORY_BYTES, OPEN_TRANSACTIONS_MEMORY_SHARE,
    PRODUCER_STATE_BYTES, PRODUCER_STATE_MEMORY_SHARE, PRODUCERS_PER_VOLUME,
    TRANSACTIONAL_ID_MEMORY_BYTES, TRANSACTIONAL_IDS_MEMORY_SHARE,
};

/// The limits of one shard.
#[derive(Clone, Copy, Debug)]
pub struct StateLimits {
    /// The memory for the members of groups.
    pub group_members_bytes: usize,
    /// The memory for their committed offsets.
    pub group_offsets_bytes: usize,
    /// For each log directory.
    pub producer_state_bytes: usize,
    /// The IDs that its coordinators divide, if that gives each more than the default of
    /// `millrace.transaction.max.ids`. It is 0 if that setting is given.
    pub transactional_ids: usize,
    /// The same for `millrace.transaction.max.open`.
    pub open_transactions: usize,
}

pub(super) fn read(
    reader: &Reader<'_>,
    memory_bytes: u64,
    shards: u16,
    directories: usize,
) -> StateLimits {
    let per_shard = |bytes: u64| usize::try_from(bytes / u64::from(shards)).unwrap_or(usize::MAX);
    let limit = |name, share: u64, least_bytes: usize| match u64::try_from(reader.integer(name)) {
        Ok(bytes) => per_shard(bytes),
        Err(_) => per_shard(memory_bytes / share).max(least_bytes),
    };
    let unless_given =
        |name, share: u64| if reader.is_given(name) { 0 } else { per_shard(memory_bytes / share) };
    let ids_bytes = unless_given("millrace.transaction.max.ids", TRANSACTIONAL_IDS_MEMORY_SHARE);
    let open_bytes = unless_given("millrace.transaction.max.open", OPEN_TRANSACTIONS_MEMORY_SHARE);
    StateLimits {
        group_members_bytes: limit(
            "millrace.group.members.bytes",
            GROUP_MEMBERS_MEMORY_SHARE,
            GROUP_MEMBERS_BYTES_MAX,
        ),
        group_offsets_bytes: limit(
            "millrace.group.offsets.bytes",
            GROUP_OFFSETS_MEMORY_SHARE,
            GROUP_MEMBERS_BYTES_MAX * GROUP_OFFSETS_TIMES_MEMBERS,
        ),
        producer_state_bytes: limit(
            "millrace.producer.state.bytes",
            PRODUCER_STATE_MEMORY_SHARE,
            PRODUCERS_PER_VOLUME * PRODUCER_STATE_BYTES * directories,
        ) / directories,
        transactional_ids: ids_bytes / TRANSACTIONAL_ID_MEMORY_BYTES,
        open_transactions: open_bytes / OPEN_TRANSACTION_MEMORY_BYTES,
    }
}
