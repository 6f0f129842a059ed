//! The limits of settings, ACLs and the files of users.

/// The largest properties, TOML or YAML file that is read, in bytes.
pub(crate) const SETTINGS_FILE_BYTES_MAX: u64 = 4 << 20;

/// The largest JSON, CSV or payload file that is read, in bytes.
pub(crate) const DATA_FILE_BYTES_MAX: u64 = 256 << 20;

/// The largest trace of arrival times that is read, in bytes.
pub(crate) const TRACE_FILE_BYTES_MAX: u64 = 1 << 30;

/// The number of ignored settings that the startup warning names. The rest are counted.
pub(crate) const IGNORED_SETTINGS_NAMED_MAX: usize = 500;

/// The longest batch with one record of a group, in bytes, unless `max.message.bytes` of
/// `__consumer_offsets` is higher. A classic group's record has all subscriptions and assignments.
pub const GROUP_RECORD_BYTES_MAX: usize = 8 << 20;

/// What a batch adds to a record that it has for itself, in bytes, at most: a header and lengths.
pub const GROUP_RECORD_FRAME_BYTES: usize = 128;

/// The lowest default limit on the memory of a shard's group members, in bytes. A consumer takes 1
/// or 2 KiB.
pub const GROUP_MEMBERS_BYTES_MAX: usize = 128 << 20;

/// What their committed offsets may take is so many times that: some two million offsets.
pub const GROUP_OFFSETS_TIMES_MEMBERS: usize = 2;

/// Longest assignment of a group that its shard makes itself, in steps: each is a partition, a
/// member or a name, and takes some 200 ns, so that all take a round of the shard.
pub(crate) const GROUP_ASSIGN_STEPS_MAX: usize = 5_000;

/// Most memory of such an expression once it is compiled, and again of what is remembered while it
/// looks, in bytes. A repetition of classes can ask for gigabytes.
pub const GROUP_EXPRESSION_PROGRAM_BYTES_MAX: usize = 1 << 20;

// The members of a group that fits into its record fit beside others.
const _: () = assert!(4 * GROUP_RECORD_BYTES_MAX <= GROUP_MEMBERS_BYTES_MAX);

/// Bytes of one setting's name in the metadata log.
pub const METADATA_SETTING_NAME_BYTES_MAX: usize = 256;

/// Settings that were changed of one broker, or of all: more than Kafka has, and some of plug-ins.
pub const BROKER_CHANGES_MAX: usize = 1_000;

/// Their bytes in the metadata log.
pub const BROKER_CHANGES_BYTES_MAX: usize = 1 << 20;

/// A link that delivers no frame, and no part of a long one, for this long is closed.
pub const PEER_IDLE_MS: u64 = 5_000;

/// The resource names, principals and hosts of all ACLs together, in bytes.
pub const ACL_TOTAL_BYTES_MAX: usize = 16 << 20;

/// The highest value of `millrace.max.acls`.
pub const ACLS_RAISED_MAX: usize = 400_000;

/// The names may take this many bytes for each ACL that the setting allows, if that is more.
pub const ACL_AVERAGE_BYTES: usize = 72;

/// The resource name, the principal or the host of one ACL, in bytes.
pub const ACL_TEXT_BYTES_MAX: usize = 4096;

/// The pairs of producer and partition that a volume admits until its limit is set.
pub const PRODUCERS_PER_VOLUME: usize = 200_000;

/// The memory that is counted for a pair of producer and partition.
pub const PRODUCER_STATE_BYTES: usize = 200;

/// The share of group members.
pub(crate) const GROUP_MEMBERS_MEMORY_SHARE: u64 = 16;

/// The share of committed offsets and of the state of share groups.
pub(crate) const GROUP_OFFSETS_MEMORY_SHARE: u64 = 8;

/// The share of the state of idempotent producers.
pub(crate) const PRODUCER_STATE_MEMORY_SHARE: u64 = 8;

/// The share of transactional IDs.
pub(crate) const TRANSACTIONAL_IDS_MEMORY_SHARE: u64 = 8;

/// The memory of a transactional ID with a name of usual length, in bytes.
pub(crate) const TRANSACTIONAL_ID_MEMORY_BYTES: usize = 350;

/// The share of open transactions.
pub(crate) const OPEN_TRANSACTIONS_MEMORY_SHARE: u64 = 32;

/// The memory of an open transaction with a few dozen partitions, in bytes.
pub(crate) const OPEN_TRANSACTION_MEMORY_BYTES: usize = 4 << 10;
