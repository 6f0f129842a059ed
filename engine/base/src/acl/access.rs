//! The authorizer's decisions for one client.

use std::net::IpAddr;

use super::{
    binding::{
        Acl, Entry, Operation, PatternType, PermissionType, Resource, ResourceType, WILDCARD,
    },
    host,
    index::{Acls, Row},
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
    /// See [`Access::forwarded_for`].
    pub origin: Option<IpAddr>,
}

/// What one client may do.
#[derive(Clone, Copy, Debug)]
pub struct Access<'a> {
    /// `None` without an authorizer, and for a super user.
    acls: Option<&'a Acls>,
    allows_if_no_acl: bool,
    user: &'a str,
    address: IpAddr,
    origin: Option<IpAddr>,
}

impl<'a> Access<'a> {
    pub fn new(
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
            origin: None,
        }
    }

    /// For a client that acts for a user at `origin`. Each permission is needed for both addresses.
    #[must_use]
    pub fn forwarded_for(self, origin: Option<IpAddr>) -> Self {
        Self { origin, ..self }
    }

    fn at_origin(&self) -> Option<Self> {
        self.origin.map(|origin| Self { address: origin.to_canonical(), origin: None, ..*self })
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
        (is_allowed || (!has_acls && self.allows_if_no_acl))
            && self.at_origin().is_none_or(|it| it.allows(operation, resource))
    }

    /// Whether the operation is allowed on some resource of this type, existing or not.
    #[must_use]
    pub fn allows_any(&self, operation: Operation, kind: ResourceType) -> bool {
        let Some(acls) = self.acls else { return true };
        // No ACL has an empty name, so only the wildcard and the default apply to it.
        let unnamed = kind.named("");
        let denies = |row: Row<'_>| self.decide(row.1, operation) == Some(PermissionType::Deny);
        let is_effective = |acl: &Acl| match acl.pattern {
            PatternType::Prefixed => !acls.prefixes(kind.named(&acl.name)).any(denies),
            PatternType::Literal => self.allows(operation, kind.named(&acl.name)),
        };
        let origin_lacks = self.at_origin().is_some_and(|it| !it.allows_any(operation, kind));
        if origin_lacks || acls.literals(unnamed).any(denies) {
            return false;
        }
        // Only this user's own grants are searched, so other users' ACLs cost nothing.
        let principals = [self.user, WILDCARD].map(|name| [USER, name].concat());
        let implying = Operation::VALUES.iter().filter(|it| implies(**it, operation));
        let keys = implying.flat_map(|it| principals.iter().map(move |who| (&**who, kind, *it)));
        let mut grants = keys.flat_map(|key| acls.grants(key));
        self.allows(operation, unnamed)
            || grants.any(|acl| self.is_at(&acl.entry.host) && is_effective(acl))
    }

    /// What the entries of one pattern say. A denial wins.
    fn decide(&self, entries: &[Entry], operation: Operation) -> Option<PermissionType> {
        let own = entries_of(entries, self.user).chain(entries_of(entries, WILDCARD));
        let relevant = own.filter(|entry| covers(entry, operation) && self.is_at(&entry.host));
        relevant.map(|entry| entry.permission).min()
    }

    fn is_at(&self, host: &str) -> bool {
        host::matches(host, self.address)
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
    match entry.permission {
        PermissionType::Allow => implies(entry.operation, wanted),
        PermissionType::Deny => [wanted, Operation::All].contains(&entry.operation),
    }
}

/// Whether a client that is allowed `granted` is also allowed `wanted`.
fn implies(granted: Operation, wanted: Operation) -> bool {
    use Operation::{All, Alter, AlterConfigs, Delete, Describe, DescribeConfigs, Read, Write};
    granted == wanted
        || matches!(
            (granted, wanted),
            (All, _) | (Read | Write | Delete | Alter, Describe) | (AlterConfigs, DescribeConfigs)
        )
}
