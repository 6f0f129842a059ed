//! The levels that decide which records a metadata log or a cluster may use.

/// The format level of a single node's metadata. Level 1 had no directories. Level 2 had no broker
/// or group settings, client quotas or feature levels.
pub(in crate::meta) const FORMAT_LEVEL: u16 = 3;

/// The highest protocol level that this release supports. A release that adds a replicated record
/// or a peer message raises this. An upgraded cluster keeps its level, which
/// `Image::protocol_level` shows, until it is finalized or first needs a higher one.
pub const PROTOCOL_LEVEL_MAX: u16 = 11;

/// The name under which ApiVersions shows the protocol level, and UpdateFeatures raises it.
pub const PROTOCOL_FEATURE: &str = "millrace.protocol.level";

/// The protocol level that added the mirror record.
pub(crate) const MIRROR_LEVEL: u16 = 5;

/// The protocol level that added share groups and streams groups.
pub(in crate::meta) const SHARE_LEVEL: u16 = 6;

/// The format level of a cluster member's metadata. A single node stays at level 3.
pub(in crate::meta) const CLUSTER_FORMAT_LEVEL: u16 = 4;

/// The protocol level that added the record of a client metrics subscription.
pub(in crate::meta) const CLIENT_METRICS_LEVEL: u16 = 6;

/// The protocol level that added the tier record.
pub(in crate::meta) const TIER_LEVEL: u16 = 7;

/// The protocol level that added pages to the manifests in a bucket.
pub(in crate::meta) const TIER_PAGE_LEVEL: u16 = 8;

/// The protocol level that added the runs of nodes that are only controllers.
pub(crate) const CONTROLLER_RUN_LEVEL: u16 = 8;

/// The protocol level that added the calls of the schema registry.
pub const REGISTRY_LEVEL: u16 = 10;

/// The protocol level from which every node's schema registry applies contexts, rules and aliases.
pub const REGISTRY_RULES_LEVEL: u16 = 11;

/// The protocol level that added the audit log.
pub const AUDIT_LEVEL: u16 = 11;
