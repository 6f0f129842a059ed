//! Access control lists, and the decisions of Kafka's `StandardAuthorizer`, without I/O.
//!
//! The metadata image holds the [`Acls`]. `Image::access` gives a client's [`Access`] to them, on
//! any thread.

mod access;
mod binding;
mod filter;
mod host;
mod index;

pub use access::{Access, Identity};
pub use binding::{
    Acl, CLUSTER_NAME, Entry, Operation, PatternType, PermissionType, Resource, ResourceType,
    WILDCARD,
};
pub use filter::{Filter, PatternFilter};
pub use host::check_host;
pub use index::Acls;

#[cfg(test)]
mod tests;
