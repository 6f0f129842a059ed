//! The authorizer's decisions for one client.

use std::net::IpAddr;

use super::{
    binding::{Entry, Operation, PatternType, PermissionType, Resource, ResourceType, WILDCARD},
    index::Acls,
};
use crate::config::AuthorizerConfig;

/// The type of every principal that a client can have.
const USER: &str = "User:";

/// A client, for a decision that is made later or on another thread.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Identity {
    /// The user's name, without `User:`.
    pub user: String,
    /// Where it connects from.
    pub address: IpAddr,
}

/// What one client may do.
#[derive(Clone, Copy, Debug)]
pub struct Access<'a> {
    /// `None` without an authorizer, and for a super user.
    acls: Option<&'a Acls>,
    allows_if_no_acl: bool,
    user: &'a str,
    address: IpAddr,
}

impl<'a> Access<'a> {
    pub(crate) fn new(
        acls: &'a Acls,
        config: Option<&AuthorizerConfig>,
        user: &'a str,
        address: IpAddr,
    ) -> Self {
        let is_user = |principal: &String| principal.strip_prefix(USER) == Some(user);
        let config = config.filter(|config| !config.super_users.iter().any(is_user));
        Self {
            acls: config.map(|_| acls),
            allows_if_no_acl: config.is_some_and(|config| config.allow_everyone_if_no_acl),
            user,
            address: address.to_canonical(),
        }
    }

    /// Whether everything is allowed: there is no authorizer, or this is a super user.
    #[must_use]
    pub fn is_unrestricted(&self) -> bool {
        self.acls.is_none()
    }

    /// Whether an ACL allows the operation and none denies it.
    #[must_use]
    pub fn allows(&self, operation: Operation, resource: Resource<'_>) -> bool {
        let Some(acls) = self.acls else { return true };
        let (mut has_acls, mut is_allowed) = (false, false);
        for (_, entries) in acls.literals(resource).chain(acls.prefixes(resource)) {
            has_acls = true;
            match self.decide(entries, operation) {
                Some(PermissionType::Deny) => return false,
                Some(PermissionType::Allow) => is_allowed = true,
                None => {}
            }
        }
        is_allowed || (!has_acls && self.allows_if_no_acl)
    }

    /// Whether the operation is allowed on some resource of this type, existing or not.
    #[must_use]
    pub fn allows_any(&self, operation: Operation, kind: ResourceType) -> bool {
        let Some(acls) = self.acls else { return true };
        let is = |permission, entries| self.decide(entries, operation) == Some(permission);
        let allowed = |pattern| {
            let rows = acls.rows(kind, pattern).filter(|row| is(PermissionType::Allow, row.1));
            rows.map(|(name, _)| kind.named(name))
        };
        // No ACL has an empty name, so only the wildcard and the default apply to it.
        let unnamed = kind.named("");
        let is_open = |prefix| {
            let mut rows = acls.literals(unnamed).chain(acls.prefixes(prefix));
            !rows.any(|row| is(PermissionType::Deny, row.1))
        };
        self.allows(operation, unnamed)
            || allowed(PatternType::Prefixed).any(is_open)
            || allowed(PatternType::Literal).any(|resource| self.allows(operation, resource))
    }

    /// What the entries of one pattern say. A denial wins.
    fn decide(&self, entries: &[Entry], operation: Operation) -> Option<PermissionType> {
        let own = entries_of(entries, self.user).chain(entries_of(entries, WILDCARD));
        let relevant = own.filter(|entry| covers(entry, operation) && self.is_at(&entry.host));
        relevant.map(|entry| entry.permission).min()
    }

    fn is_at(&self, host: &str) -> bool {
        host == WILDCARD || host.parse().is_ok_and(|it: IpAddr| it.to_canonical() == self.address)
    }
}

/// The entries of `user` among sorted ones.
fn entries_of<'a>(entries: &'a [Entry], user: &'a str) -> impl Iterator<Item = &'a Entry> {
    let order = move |entry: &Entry| match entry.principal.strip_prefix(USER) {
        Some(name) => name.cmp(user),
        None => (*entry.principal).cmp(USER),
    };
    let first = entries.partition_point(|entry| order(entry).is_lt());
    entries[first..].iter().take_while(move |entry| order(entry).is_eq())
}

/// Whether `entry` is about `wanted`. Only an entry that allows implies other operations.
fn covers(entry: &Entry, wanted: Operation) -> bool {
    use Operation::{All, Alter, AlterConfigs, Delete, Describe, DescribeConfigs, Read, Write};
    match (entry.operation, wanted) {
        (Read | Write | Delete | Alter, Describe) | (AlterConfigs, DescribeConfigs) => {
            entry.permission == PermissionType::Allow
        }
        (operation, _) => operation == wanted || operation == All,
    }
}
