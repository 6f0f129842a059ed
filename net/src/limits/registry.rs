//! The limits of the schema registry. docs/reference/limits.md says what happens at each.

use std::time::Duration;

/// The bytes of a stored schema, as a JSON string.
pub(crate) const SCHEMA_BYTES: usize = 1_000_000;

/// The stored value of a KEK or a DEK.
pub(crate) const ENCRYPTION_KEY_BYTES: usize = 64 << 10;

/// The segments and the parameters of a URL together.
pub(crate) const REGISTRY_URL_PARTS: usize = 64;

/// The bytes of a subject's name.
pub(crate) const SUBJECT_BYTES: usize = 1_024;

/// The references of one schema, including those of its references.
pub(crate) const SCHEMA_REFERENCES: usize = 1_000;

/// The bytes of all those schemas.
pub(crate) const SCHEMA_REFERENCE_BYTES: usize = 16 << 20;

/// The versions of all subjects, also the subjects with settings of their own, and the keys.
pub(crate) const REGISTRY_VERSIONS: usize = 100_000;

/// The bytes of their records, unless a sixteenth of the cgroup's memory is less.
pub(crate) const REGISTRY_BYTES: u64 = 256 << 20;

/// The memory of the worker process, unless an eighth of the cgroup's memory is less.
pub(crate) const REGISTRY_WORKER_BYTES: u64 = 512 << 20;

/// The least memory with which the worker process can start and parse.
pub(crate) const REGISTRY_WORKER_BYTES_MIN: u64 = 32 << 20;

/// The CPU time of one job of the worker process, in seconds.
pub(crate) const REGISTRY_JOB_SECONDS: u64 = 5;

/// The worker process is ended after this long without a job.
pub(crate) const REGISTRY_WORKER_IDLE: Duration = Duration::from_secs(60);

/// The bytes of the worker's results that are kept for repeated requests.
pub(crate) const REGISTRY_RESULT_BYTES: usize = 4 << 20;

/// The longest result of a job, and the longest list in a response.
pub(crate) const REGISTRY_RESPONSE_BYTES: usize = 16 << 20;

/// The rows of `GET /schemas`, as in Confluent's registry.
pub(crate) const REGISTRY_SCHEMA_ROWS: usize = 1_000;

/// The body of a request. A schema may be longer in it than it is stored.
pub(crate) const REGISTRY_BODY_BYTES: usize = 4 << 20;

/// The most JSON values in a request's body, in which a schema's text counts as one.
pub(crate) const REGISTRY_BODY_VALUES: usize = 20_000;

/// The line and the headers of a request.
pub(crate) const REGISTRY_HEAD_BYTES: usize = 32 << 10;

/// The bodies of all requests together, and again those of all responses.
pub(crate) const REGISTRY_BUFFER_BYTES: usize = 32 << 20;

/// The time for receiving a request's body, and again for its response.
pub(crate) const REGISTRY_TIMEOUT: Duration = Duration::from_secs(10);

/// The different changes that wait for their turn on one node.
pub(crate) const REGISTRY_WRITERS: usize = 256;

/// The registry's requests that wait for the first shard.
pub(crate) const REGISTRY_QUEUE: usize = 16;

/// Connections to the registry.
pub(crate) const REGISTRY_CONNECTIONS: usize = 1_024;

/// Further connections, which are only told that there are too many.
pub(crate) const REGISTRY_REFUSED_CONNECTIONS: usize = 64;

/// A connection without a request is closed after this long.
pub(crate) const REGISTRY_IDLE: Duration = Duration::from_secs(120);

/// If there are too many connections, one that has been idle for this long gives way.
pub(crate) const REGISTRY_IDLE_WHEN_FULL: Duration = Duration::from_secs(5);

/// How often a node reads the topic without being asked.
pub(crate) const REGISTRY_POLL: Duration = Duration::from_millis(500);

/// The pause before a node asks a leader again, and the longest pause after a conflict.
pub(crate) const REGISTRY_RETRY: Duration = Duration::from_millis(25);

/// How far the IDs jump after the topic may have lost records.
pub(crate) const REGISTRY_ID_JUMP: i32 = 10_000;

/// The passwords that an HTTP listener remembers to be right.
pub(crate) const HTTP_LOGINS_REMEMBERED: usize = 4_096;
