//! The limits on a cluster's metadata. They apply only when a change is planned, so every node can
//! read what a controller with higher limits has stored.

use super::reader::Reader;
use crate::limits::{ACL_AVERAGE_BYTES, ACL_TOTAL_BYTES_MAX};

/// The limits in one node's settings.
#[derive(Clone, Copy, Debug)]
pub struct MetadataLimits {
    /// The most partitions.
    pub partitions: usize,
    /// The most ACLs.
    pub acls: usize,
    /// The size of all ACLs.
    pub acl_bytes: usize,
    /// The most SCRAM credentials.
    pub scram_credentials: usize,
    /// The most groups with settings of their own.
    pub group_settings: usize,
    /// The most quotas.
    pub quotas: usize,
}

pub(super) fn read(reader: &Reader<'_>) -> MetadataLimits {
    let acls: usize = reader.number("millrace.max.acls");
    MetadataLimits {
        partitions: reader.number("millrace.max.partitions"),
        acls,
        acl_bytes: ACL_TOTAL_BYTES_MAX.max(acls * ACL_AVERAGE_BYTES),
        scram_credentials: reader.number("millrace.max.scram.entries"),
        group_settings: reader.number("millrace.max.group.settings"),
        quotas: reader.number("millrace.max.quotas"),
    }
}
