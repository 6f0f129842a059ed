//! The limits of the audit log.

use std::time::Duration;

/// How long a change waits for the latest metadata, which has the old values of its audit event.
pub(crate) const AUDIT_METADATA_WAIT_MS: i32 = 1_000;

/// A request's audit event reads no further group's old offsets once it has this many.
pub(crate) const AUDIT_OLD_OFFSETS: usize = 100_000;

/// The resources of one audit event. A request with more has several events.
pub(crate) const AUDIT_EVENT_RESOURCES: usize = 20_000;

/// The same for the bytes of their names. Each of a group's partitions repeats its name.
pub(crate) const AUDIT_EVENT_NAME_BYTES: usize = 4 << 20;

/// The failed resources that a request's audit event lists. The others are counted.
pub(crate) const AUDIT_FAILED_RESOURCES: usize = 100;

/// It lists no further one once their names and values have this size.
pub(crate) const AUDIT_FAILED_BYTES: usize = 64 << 10;

/// A connection's commit from outside a group is routine for this long after its previous one.
pub(crate) const AUDIT_COMMIT_MEMORY: Duration = Duration::from_mins(10);

/// The groups for which a connection remembers such commits.
pub(crate) const AUDIT_COMMITTED_GROUPS: usize = 10_000;

/// The characters of a name or a reason that an audit line shows.
pub(crate) const AUDIT_TEXT_CHARS: usize = 300;

/// The characters of a change's resources that its audit line shows.
pub(crate) const AUDIT_LINE_CHARS: usize = 4_000;

/// How long the response to a change waits for the commit of its audit event.
pub(crate) const AUDIT_COMMIT_WAIT: Duration = Duration::from_secs(1);

/// The pause after the audit log's topic has refused a write, and between attempts to turn it on.
pub(crate) const AUDIT_RETRY: Duration = Duration::from_millis(200);

/// The resources in one record of the audit log. A batch ends once it has this size too.
pub(crate) const AUDIT_PART_BYTES: usize = 256 << 10;

/// The queue of a partition of the audit log takes no further event once it has this size.
pub(crate) const AUDIT_QUEUE_BYTES: usize = 16 << 20;

/// Equal logins, denials and reads are merged for this long.
pub(crate) const AUDIT_PERIOD: Duration = Duration::from_secs(60);

/// The distinct events of each of those kinds in a period. That is about 3,000 of them.
pub(crate) const AUDIT_PERIOD_BYTES: usize = 1 << 20;
