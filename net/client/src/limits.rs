//! The limits of TLS, logins and the sink. `millrace_net::limits` adds those of the broker.

use std::time::Duration;

/// Partitions of every topic of a sink that is told no other number.
pub const SINK_PARTITIONS: i32 = 12;

/// Longest request that a sink takes, and the memory for the answers of each connection, in bytes.
pub(crate) const SINK_BUDGET_BYTES: usize = 8 << 20;

/// What a sink reads ahead on each connection, in bytes.
pub(crate) const SINK_READ_BYTES: usize = 16 << 10;

/// The most partitions in one Metadata response of a sink.
pub(crate) const SINK_DESCRIBED_PARTITIONS: usize = 100_000;

/// The most connections of a durable sink.
pub(crate) const SINK_CONNECTIONS: usize = 4_096;

/// The most responses that wait on one of them.
pub(crate) const SINK_RESPONSES: usize = 64;

/// A durable sink stops reading while its next commit has this many bytes.
pub(crate) const SINK_GROUP_BYTES: usize = 32 << 20;

/// The second writes in flight of a sink that writes twice.
pub(crate) const SINK_SECOND_WRITES: usize = 8;

/// The default total size of a sink's reused files.
pub(crate) const SINK_REUSED_BYTES: u64 = 1 << 30;

/// The step in which a sink preallocates a fresh file.
pub(crate) const SINK_ALLOCATE_BYTES: u64 = 64 << 20;

/// A sink leaves this much of a disk free, or a tenth of the disk if that is less.
pub(crate) const SINK_FREE_BYTES: u64 = 4 << 30;

/// The largest buffer for encrypted or decrypted bytes.
pub(crate) const TLS_BUFFER_BYTES: usize = 64 << 10;

/// The bytes that a connection encrypts before it sends them. Their records fit four buffers.
pub(crate) const TLS_SEND_BYTES: usize = 240 << 10;

/// The largest key store, trust store, key set or token response, in bytes.
pub(crate) const SECURITY_FILE_BYTES_MAX: usize = 4 << 20;

/// The time for one call to an OAuth provider.
pub(crate) const IDENTITY_PROVIDER_TIMEOUT: Duration = Duration::from_secs(10);

/// An idle HTTP connection is not used again after this long. Amazon S3 closes it after 20 s.
pub(crate) const HTTP_CONNECTION_IDLE: Duration = Duration::from_secs(15);

/// The longest SCRAM message, in bytes. A server keeps several copies of its nonce.
pub(crate) const SCRAM_MESSAGE_BYTES_MAX: usize = 4 << 10;
