//! The job that adds or removes ACLs.

use std::collections::BTreeSet;

use millrace_engine::acl::{
    Access, Acl, Acls, Entry, Filter, Operation, PatternFilter, PatternType, PermissionType,
    ResourceType, WILDCARD, check_host,
};
use serde::{Deserialize, Serialize};
use serde_json::json;

use super::{Command, Item, Job, Plan, Report, User};
use crate::client::error::{ClientError, Result};

#[derive(Deserialize)]
#[serde(deny_unknown_fields)]
pub(super) struct ChangeAcls {
    #[serde(default)]
    remove: bool,
    acls: Vec<Binding>,
}

/// An ACL in the words of an audit event.
#[derive(Deserialize, Serialize)]
#[serde(deny_unknown_fields)]
struct Binding {
    resource_type: String,
    name: String,
    pattern_type: String,
    principal: String,
    host: String,
    operation: String,
    permission: String,
}

impl Binding {
    fn parse(&self) -> Result<Acl> {
        fn find<T: Copy>(all: &[T], name: fn(T) -> &'static str, text: &str) -> Result<T> {
            let found = all.iter().copied().find(|it| name(*it) == text);
            found.ok_or_else(|| ClientError::invalid(format!("An ACL cannot have {text}.")))
        }
        let acl = Acl {
            kind: find(ResourceType::VALUES, ResourceType::name, &self.resource_type)?,
            pattern: find(PatternType::VALUES, PatternType::name, &self.pattern_type)?,
            name: self.name.as_str().into(),
            entry: Entry {
                principal: self.principal.as_str().into(),
                host: self.host.as_str().into(),
                operation: find(Operation::VALUES, Operation::name, &self.operation)?,
                permission: find(PermissionType::VALUES, PermissionType::name, &self.permission)?,
            },
        };
        acl.check().map(|()| acl).map_err(ClientError::invalid)
    }
}

impl Job for ChangeAcls {
    type Work = Vec<Acl>;

    fn commands(&self) -> Vec<Command> {
        let command = |acl: Acl| {
            let command =
                Command::new(if self.remove { "acls remove --force" } else { "acls add" });
            let side = acl.entry.permission.name().to_ascii_lowercase();
            let command = match acl.kind {
                ResourceType::Topic => command.option("topic", &acl.name),
                ResourceType::Group => command.option("group", &acl.name),
                ResourceType::Cluster => command.flag("cluster"),
                ResourceType::TransactionalId => command.option("transactional-id", &acl.name),
                ResourceType::DelegationToken => command.option("delegation-token", &acl.name),
                ResourceType::User => command.option("user-principal", &acl.name),
            };
            command
                .option("resource-pattern-type", acl.pattern.name().to_ascii_lowercase())
                .option(&format!("{side}-principal"), &acl.entry.principal)
                .option(&format!("{side}-host"), &acl.entry.host)
                .option("operation", acl.entry.operation.name())
        };
        self.acls.iter().flat_map(Binding::parse).map(command).collect()
    }

    fn plan(&self, user: &mut User) -> Result<(Plan, Self::Work)> {
        let mut old = Acls::default();
        for acl in user.admin.describe_acls(&Filter::default())? {
            old.insert(&acl);
        }
        let mut new = old.clone();
        let mut changed = Vec::new();
        let mut undo = Vec::new();
        for binding in &self.acls {
            let acl = binding.parse()?;
            if if self.remove { new.remove(&acl) } else { new.insert(&acl) } {
                changed.push(acl);
                undo.push(binding);
            }
        }
        let item = |acl: &Acl| {
            let Entry { principal, host, operation, permission } = &acl.entry;
            let host = if &**host == WILDCARD { "any host" } else { host };
            let text = format!("{} {} from {host}", permission.name(), operation.name());
            let prefix = if acl.pattern == PatternType::Prefixed { "the prefix " } else { "" };
            let name = format!("{principal} on {prefix}{}", acl.kind.named(&acl.name));
            let note = if self.remove || can_match(acl) { "" } else { "It matches no request." };
            let old = self.remove.then(|| text.clone());
            Item::new(name, old, (!self.remove).then_some(text)).with_note(note)
        };
        let warnings = changed.iter().flat_map(|acl| side_effects(user, acl, [&old, &new]));
        let title = if self.remove { "Remove ACLs" } else { "Add ACLs" };
        let plan = Plan {
            items: changed.iter().map(item).collect(),
            warnings: BTreeSet::from_iter(warnings).into_iter().collect(),
            undo: Some(("acls", json!({ "remove": !self.remove, "acls": undo }))),
            ..Plan::on_cluster(Operation::Alter, title)
        };
        Ok((plan, changed))
    }

    /// One request has all of them, because the first may take away the right to make the next.
    fn apply(&self, acls: Self::Work, user: &mut User) -> Result<Report> {
        if self.remove {
            user.admin.delete_acls(&Vec::from_iter(acls.iter().map(only)))?;
        } else {
            user.admin.create_acls(&acls)?;
        }
        Ok(Report::default())
    }
}

fn only(acl: &Acl) -> Filter {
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

fn can_match(Acl { kind, entry, .. }: &Acl) -> bool {
    (entry.operation == Operation::All || kind.operations().contains(&entry.operation))
        && entry.principal.starts_with("User:")
        && check_host(&entry.host).is_ok()
}

/// What the signed-in user, and users without an ACL of their own, lose or gain on the resources of
/// `acl`. With `allow.everyone.if.no.acl.found`, a resource's first ACL locks those out, and the
/// removal of its last one lets them in.
fn side_effects(user: &User, acl: &Acl, [old, new]: [&Acls; 2]) -> Vec<String> {
    let viewer = &user.viewer;
    let config = viewer.image().config().security.authorizer.as_ref();
    let name =
        format!("{}{}", acl.name, if acl.pattern == PatternType::Prefixed { "*" } else { "" });
    let resource = acl.kind.named(&name);
    let others = "Users without an ACL of their own";
    let effects = [
        (others, "", "lose", old, new),
        (others, "", "gain", new, old),
        ("You", viewer.user(), "lose", old, new),
    ];
    let sentence = |(subject, user, verb, with, without)| {
        let allows =
            |acls, it| Access::new(acls, config, user, viewer.address()).allows(it, resource);
        let differing = acl.kind.operations().iter();
        let differing = differing.filter(|it| allows(with, **it) && !allows(without, **it));
        let names = Vec::from_iter(differing.map(|it| it.name())).join(", ");
        (!names.is_empty()).then(|| format!("{subject} will {verb} {names} on {resource}."))
    };
    effects.into_iter().filter_map(sentence).collect()
}
