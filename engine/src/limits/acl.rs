//! The limits of ACLs and SCRAM credentials.

use super::{
    ACL_AVERAGE_BYTES, ACL_TOTAL_BYTES_MAX, ACLS_RAISED_MAX, METADATA_FRAME_BYTES_MAX,
    METADATA_GROUP_BYTES, PEER_FRAME_BYTES_MAX,
};

/// The default limit on the ACLs of a cluster.
pub(crate) const ACLS_MAX: usize = 100_000;

/// The filters of one DeleteAcls request that name no resource. Each is compared with every ACL.
pub(crate) const ACL_SCANS_MAX: usize = 100;

/// The ACLs or credentials that one request changes, as in Kafka.
pub(crate) const SECURITY_CHANGES_MAX: usize = 10_000;

/// The metadata records of those changes, in bytes.
pub(crate) const SECURITY_CHANGES_BYTES_MAX: usize = 2 << 20;

/// The default limit on SCRAM credentials. A user has one for each mechanism.
pub(crate) const SCRAM_CREDENTIALS_MAX: usize = 50_000;

/// The name of a user with a SCRAM credential, in bytes.
pub(crate) const SCRAM_USER_BYTES_MAX: usize = 1024;

/// The salt or a key of a SCRAM credential, in bytes.
pub(crate) const SCRAM_FIELD_BYTES_MAX: usize = 256;

/// The record of a SCRAM credential without its name, salt and keys, in bytes.
pub(crate) const SCRAM_RECORD_BYTES: usize = 32;

/// All these records together, in bytes. Only a raised limit on their number can reach it.
pub(crate) const SCRAM_TOTAL_BYTES_MAX: usize =
    SCRAM_CREDENTIALS_MAX * (SCRAM_USER_BYTES_MAX + 3 * SCRAM_FIELD_BYTES_MAX + SCRAM_RECORD_BYTES);

// A change fits into a frame of the log, and all of it into half a snapshot.
const _: () = {
    assert!(METADATA_GROUP_BYTES + SECURITY_CHANGES_BYTES_MAX < METADATA_FRAME_BYTES_MAX);
    assert!(ACL_TOTAL_BYTES_MAX <= ACLS_RAISED_MAX * ACL_AVERAGE_BYTES);
    let acl_bytes = ACLS_RAISED_MAX * (ACL_AVERAGE_BYTES + 32);
    assert!(acl_bytes + SCRAM_TOTAL_BYTES_MAX < PEER_FRAME_BYTES_MAX / 2);
};
