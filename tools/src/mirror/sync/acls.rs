//! Copies ACLs without taking access away from the target's own users.
//!
//! Each copied ACL has a note. All others are the target's own, and are never removed.

use std::collections::BTreeSet;

use millrace_engine::{
    acl::{
        Acl, Filter, Operation, PatternFilter, PatternType, PermissionType, ResourceType, WILDCARD,
        check_host,
    },
    types::lean::LeanSort,
};
use millrace_net::{
    client::{admin::Admin, error::Result},
    wire::{ApiKey, ErrorCode},
};

use super::{Policy, notes::Notes};
use crate::mirror::dialog::none_of;

const ACLS_PER_REQUEST: usize = 500;

/// What it takes to give the target the source's ACLs.
#[derive(Debug, Default)]
pub(crate) struct Changes {
    added: Vec<Acl>,
    removed: Vec<Acl>,
    /// The denials that are not copied, although the target allows what they deny.
    lost: Vec<Acl>,
}

impl Changes {
    /// Compares the two sides. Adds a line to `withheld` for each difference that will remain.
    pub(crate) fn find(
        (source, target): (&mut Admin, &mut Admin),
        notes: &Notes,
        policy: &Policy,
        withheld: &mut Vec<String>,
    ) -> Result<Self> {
        // In this order, an ACL that another mirror has just removed is not created again.
        let ours = list(target).map_err(|it| it.during("ACLs of the target"))?;
        let Some(theirs) = list(source).map_err(|it| it.during("ACLs of the source"))? else {
            return Ok(Self::default());
        };
        let Some(ours) = ours else {
            withheld.extend((!theirs.is_empty()).then(|| {
                "the source's ACLs are not copied, because the target has no authorizer; set \
                 authorizer.class.name there"
                    .to_owned()
            }));
            return Ok(Self::default());
        };
        let (copied, own): (Vec<&Acl>, Vec<&Acl>) =
            ours.iter().partition(|acl| notes.get(&key(acl)).is_some());
        let mut missing = Vec::from_iter(theirs.difference(&ours));
        // Denials come first, so that no user has more access than on the source in between.
        missing.lean_sort_by_key(|acl| acl.entry.permission);
        let (mut changes, mut denials) = (Self::default(), Vec::new());
        for acl in missing {
            let Some(reason) = objection(acl, (&own, &copied), &denials, policy) else {
                changes.added.push(acl.clone());
                continue;
            };
            withheld.push(format!("ACL '{}' is not copied: {reason}", shown(acl)));
            // An ACL with a host name matches no client on the source either.
            let has_effect = check_host(&acl.entry.host).is_ok();
            denials.extend(
                (has_effect && acl.entry.permission == PermissionType::Deny).then_some(acl),
            );
        }
        for acl in copied {
            let why = match denials.iter().find(|it| overrides(it, acl)) {
                _ if !theirs.contains(acl) => super::KEPT.to_owned(),
                Some(denial) => format!("is kept, and allows what '{}' denies", shown(denial)),
                None => continue,
            };
            if policy.may_restrict() {
                changes.removed.push(acl.clone());
            } else {
                withheld.push(format!("ACL '{}' {why}", shown(acl)));
            }
        }
        changes.removed.lean_sort_by_key(|acl| acl.entry.permission == PermissionType::Deny);
        let grants = || ours.iter().filter(|it| !changes.removed.contains(it));
        denials.retain(|denial| grants().any(|it| overrides(denial, it)));
        changes.lost = denials.into_iter().cloned().collect();
        Ok(changes)
    }

    /// Why `topics` must not move, if a user that the source denies would get access.
    pub(crate) fn lost_denials(&self, topics: &[&str]) -> Option<String> {
        let is_concerned =
            |acl: &&Acl| is_for_clients(acl) || topics.iter().any(|it| applies_to(acl, it));
        let lost = self.lost.iter().filter(is_concerned).map(|it| format!("'{}'", shown(it)));
        let line = none_of("the target allows what these ACLs of the source deny", lost).err()?;
        Some(format!("{line}; add them there, or pass --skip-acls"))
    }

    /// Changes the target. A copied ACL has its note for as long as it exists.
    pub(crate) fn apply(&self, target: &mut Admin, notes: &mut Notes) -> Result<()> {
        for acls in self.added.chunks(ACLS_PER_REQUEST) {
            notes.write(target, acls.iter().map(|acl| (key(acl), Some(String::new()))))?;
            target.create_acls(acls).map_err(|it| it.during("cannot copy ACLs"))?;
        }
        for acls in self.removed.chunks(ACLS_PER_REQUEST) {
            let filters = Vec::from_iter(acls.iter().map(exactly));
            target.delete_acls(&filters).map_err(|it| it.during("cannot remove ACLs"))?;
            notes.write(target, acls.iter().map(|acl| (key(acl), None)))?;
        }
        Ok(())
    }
}

/// A line that names those `topics` which no ACL of either side lets a client write to.
pub(crate) fn closed_topics(
    (source, target): (&mut Admin, &mut Admin),
    topics: &[&str],
) -> Result<Option<String>> {
    let Some(mut acls) = list(target)? else { return Ok(None) };
    acls.extend(list(source)?.unwrap_or_default());
    acls.retain(|Acl { entry, .. }| {
        entry.permission == PermissionType::Allow
            && matches!(entry.operation, Operation::Write | Operation::All)
    });
    let closed = topics.iter().filter(|topic| !acls.iter().any(|acl| applies_to(acl, topic)));
    Ok(none_of("no ACL allows Write, so only the target's super.users can produce", closed).err())
}

/// Whether `acl` is about groups or transactional IDs, which any moved client may use.
pub(super) fn is_for_clients(acl: &Acl) -> bool {
    matches!(acl.kind, ResourceType::Group | ResourceType::TransactionalId)
}

pub(super) fn applies_to(acl: &Acl, topic: &str) -> bool {
    acl.kind == ResourceType::Topic
        && match acl.pattern {
            PatternType::Prefixed => topic.starts_with(&*acl.name),
            PatternType::Literal => [WILDCARD, topic].contains(&&*acl.name),
        }
}

/// All ACLs, or `None` without an authorizer.
pub(super) fn list(admin: &mut Admin) -> Result<Option<BTreeSet<Acl>>> {
    matching(admin, &Filter::default())
}

/// As [`list`], for those that `filter` selects.
pub(super) fn matching(admin: &mut Admin, filter: &Filter) -> Result<Option<BTreeSet<Acl>>> {
    if !admin.supports(ApiKey::DescribeAcls)? {
        return Ok(None);
    }
    match admin.describe_acls(filter) {
        Err(error) if error.code() == ErrorCode::SecurityDisabled => Ok(None),
        listed => Ok(Some(listed?.into_iter().collect())),
    }
}

/// Why `acl` must not be copied. `denials` are the denying ACLs that are not copied.
fn objection(
    acl: &Acl,
    (own, copied): (&[&Acl], &[&Acl]),
    denials: &[&Acl],
    policy: &Policy,
) -> Option<String> {
    if let Err(reason) = acl.check().and_then(|()| check_host(&acl.entry.host)) {
        return Some(reason);
    }
    if policy.allows_everyone && !own.iter().any(|it| covers(it, acl)) {
        let reason = "the target has allow.everyone.if.no.acl.found=true, so the first ACL of a \
                      resource locks out all other users; add that one yourself";
        return Some(reason.to_owned());
    }
    if acl.entry.permission == PermissionType::Deny {
        let may_hit_moved =
            acl.kind != ResourceType::Topic || policy.moved.iter().any(|it| applies_to(acl, it));
        if !policy.may_restrict() && may_hit_moved && copied.iter().any(|it| overrides(acl, it)) {
            return Some("it could lock out clients that have moved here".to_owned());
        }
        let grant = own.iter().find(|it| overrides(acl, it))?;
        return Some(format!("it would override the target's own ACL '{}'", shown(grant)));
    }
    let denial = denials.iter().find(|it| overrides(it, acl))?;
    Some(format!("it would allow too much without '{}'", shown(denial)))
}

/// Whether `outer` applies to every resource that `inner` applies to.
pub(super) fn covers(outer: &Acl, inner: &Acl) -> bool {
    outer.kind == inner.kind
        && match outer.pattern {
            PatternType::Prefixed => inner.name.starts_with(&*outer.name),
            PatternType::Literal if &*outer.name == WILDCARD => true,
            PatternType::Literal => (inner.pattern, &inner.name) == (outer.pattern, &outer.name),
        }
}

/// Whether `denial` can deny a request that `grant` allows. Any two hosts may overlap as subnets.
fn overrides(denial: &Acl, grant: &Acl) -> bool {
    use Operation::{All, Alter, AlterConfigs, Delete, Describe, DescribeConfigs, Read, Write};
    let users = [&*denial.entry.principal, &*grant.entry.principal];
    let shares_operation = match (denial.entry.operation, grant.entry.operation) {
        (All, _) | (_, All) => true,
        (Describe, Read | Write | Delete | Alter) | (DescribeConfigs, AlterConfigs) => true,
        (denied, granted) => denied == granted,
    };
    shares_operation
        && grant.entry.permission == PermissionType::Allow
        && (users[0] == users[1] || users.contains(&"User:*"))
        && (covers(denial, grant) || covers(grant, denial))
}

fn exactly(acl: &Acl) -> Filter {
    Filter {
        kind: Some(acl.kind),
        name: Some(acl.name.to_string()),
        pattern: PatternFilter::Only(acl.pattern),
        principal: Some(acl.entry.principal.to_string()),
        host: Some(acl.entry.host.to_string()),
        operation: Some(acl.entry.operation),
        permission: Some(acl.entry.permission),
    }
}

fn key(Acl { kind, pattern, name, entry }: &Acl) -> String {
    let names = [kind.name(), pattern.name(), entry.permission.name(), entry.operation.name()];
    let texts = [name, &entry.principal, &entry.host].map(|it| format!("{}:{it}", it.len()));
    format!("acl {} {}", names.join(" "), texts.join(" "))
}

fn shown(Acl { kind, pattern, name, entry }: &Acl) -> String {
    let (permission, operation) = (entry.permission.name(), entry.operation.name());
    let prefix = if *pattern == PatternType::Prefixed { "prefix " } else { "" };
    let (user, kind, host) = (&entry.principal, kind.name(), &entry.host);
    format!("{permission} {user} {operation} on {kind} {prefix}{name} from {host}")
}
