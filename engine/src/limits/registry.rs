//! The bounds of the schema registry's topic.

use std::time::Duration;

/// The largest batch of the registry. The smallest `millrace.buffer.bytes` can take it.
pub(crate) const SCHEMA_BATCH_BYTES_MAX: usize = 2 << 20;

/// How long a node waits for the leader of the topic before it asks again.
pub(crate) const SCHEMA_CALL_TIMEOUT: Duration = Duration::from_secs(3);
