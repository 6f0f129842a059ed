//! The flags that name resources, principals and operations, and the ACLs that they stand for.

use std::collections::BTreeSet;

use clap::{ArgGroup, Args};
use millrace_engine::acl::{
    CLUSTER_NAME, Entry, Filter, Operation, PatternFilter, PatternType, PermissionType,
    ResourceType, WILDCARD,
};

use crate::failure::{Failure, Outcome};

/// Which resources.
#[derive(Debug, Args)]
pub(crate) struct Resources {
    /// A topic, or * for all; may be repeated
    #[arg(long, value_name = "NAME")]
    topic: Vec<String>,
    /// A consumer group, or * for all; may be repeated
    #[arg(long, value_name = "ID")]
    group: Vec<String>,
    /// A transactional ID, or * for all; may be repeated
    #[arg(long, value_name = "ID")]
    transactional_id: Vec<String>,
    /// The cluster
    #[arg(long)]
    cluster: bool,
    /// A delegation token, which only Apache Kafka has; may be repeated
    #[arg(long, value_name = "ID")]
    delegation_token: Vec<String>,
    /// A user as the owner of delegation tokens; may be repeated
    #[arg(long, value_name = "User:NAME")]
    user_principal: Vec<String>,
    /// literal or prefixed; to list or remove also any (both types) or match (every ACL that
    /// applies to the name)
    #[arg(long, value_name = "TYPE", default_value = "literal", value_parser = pattern)]
    resource_pattern_type: PatternFilter,
}

/// One resource name, and how it is compared.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct Pattern<'n> {
    pub kind: ResourceType,
    pub name: &'n str,
    pub pattern: PatternFilter,
}

const CLUSTER: Pattern<'_> = Pattern {
    kind: ResourceType::Cluster,
    name: CLUSTER_NAME,
    pattern: PatternFilter::Only(PatternType::Literal),
};

impl Pattern<'_> {
    /// Selects all its ACLs.
    pub(crate) fn filter(&self) -> Filter {
        let name = Some(self.name.to_owned());
        Filter { kind: Some(self.kind), name, pattern: self.pattern, ..Filter::default() }
    }
}

impl Resources {
    /// All that the flags name.
    pub(crate) fn all(&self) -> Vec<Pattern<'_>> {
        let lists = [
            (ResourceType::Topic, &self.topic),
            (ResourceType::Group, &self.group),
            (ResourceType::TransactionalId, &self.transactional_id),
            (ResourceType::DelegationToken, &self.delegation_token),
            (ResourceType::User, &self.user_principal),
        ];
        let pattern = self.resource_pattern_type;
        let named = lists.into_iter().flat_map(|(kind, names)| {
            // As in Kafka, only a transactional ID keeps the spaces around it.
            let keeps_spaces = kind == ResourceType::TransactionalId;
            let names = names.iter().map(move |it| if keeps_spaces { it } else { it.trim() });
            names.map(move |name| Pattern { kind, name, pattern })
        });
        named.chain(self.cluster.then_some(CLUSTER)).collect()
    }
}

/// Who is allowed or denied what. An operation or a host needs a principal, because a removal
/// without one would take all ACLs of the resource.
#[derive(Debug, Args)]
#[command(group = ArgGroup::new("who").multiple(true))]
#[command(group = ArgGroup::new("role").multiple(true).requires_all(["topic", "allow_principal"]))]
pub(crate) struct Rules {
    /// A principal to allow, or User:* for all; may be repeated
    #[arg(long, value_name = "User:NAME", value_parser = principal, group = "who")]
    allow_principal: Vec<String>,
    /// An IP address that they are allowed from; may be repeated [default: all]
    #[arg(long, value_name = "ADDRESS", requires = "allow_principal")]
    allow_host: Vec<String>,
    /// A principal to deny, even if another ACL allows it; may be repeated
    #[arg(long, value_name = "User:NAME", value_parser = principal)]
    #[arg(group = "who", conflicts_with = "role")]
    deny_principal: Vec<String>,
    /// An IP address that they are denied from; may be repeated [default: all]
    #[arg(long, value_name = "ADDRESS", requires = "deny_principal", conflicts_with = "role")]
    deny_host: Vec<String>,
    /// Read, Write, Create, Delete, Alter, Describe, DescribeConfigs, AlterConfigs, ClusterAction
    /// or IdempotentWrite; may be repeated [default: All]
    #[arg(long, value_parser = operation, value_delimiter = ',')]
    #[arg(requires = "who", conflicts_with = "role")]
    operation: Vec<Operation>,
    /// Write, Describe and Create on the topics, and Write and Describe on the transactional IDs
    #[arg(long, group = "role")]
    producer: bool,
    /// With --producer, also IdempotentWrite on the cluster
    #[arg(long, requires = "producer")]
    idempotent: bool,
    /// Read and Describe on the topics, and Read on the groups
    #[arg(long, group = "role", requires = "group")]
    consumer: bool,
}

impl Rules {
    /// The entries for each resource. There are none if no principal is named.
    pub(crate) fn on<'r>(
        &self,
        resources: &'r Resources,
    ) -> Outcome<Vec<(Pattern<'r>, BTreeSet<Entry>)>> {
        // clap waives a required flag that conflicts with a given one.
        if self.idempotent && !self.producer {
            return Err(Failure::line("--idempotent needs --producer"));
        }
        self.warn_if_nobody_matches();
        let mut patterns = resources.all();
        patterns.extend((self.idempotent && !resources.cluster).then_some(CLUSTER));
        if patterns.is_empty() {
            return Err(Failure::line("pass --topic, --group, --transactional-id or --cluster"));
        }
        let mut found = Vec::new();
        for pattern in patterns {
            let (operations, kind) = (self.operations(pattern.kind), pattern.kind.name());
            let valid = pattern.kind.operations();
            if operations.iter().any(|it| *it != Operation::All && !valid.contains(it)) {
                let valid = names(valid);
                return Err(Failure::line(format!(
                    "a {kind} has only the operations All, {valid}"
                )));
            }
            if operations.is_empty() {
                millrace_engine::notice!("millrace: ignoring a {kind}, which this role never uses");
            } else {
                found.push((pattern, self.entries(&operations)));
            }
        }
        Ok(found)
    }

    fn warn_if_nobody_matches(&self) {
        let hosts = self.allow_host.iter().chain(&self.deny_host).map(|host| host.trim());
        let hosts = hosts.filter(|it| millrace_engine::acl::check_host(it).is_err());
        let principals = self.allow_principal.iter().chain(&self.deny_principal);
        let principals = principals.map(String::as_str).filter(|it| !it.starts_with("User:"));
        let hosts = hosts.map(|host| (host, "an IP address, a subnet or *"));
        for (text, form) in hosts.chain(principals.map(|principal| (principal, "User:NAME"))) {
            millrace_engine::notice!(
                "millrace: warning: {text:?} is not {form}, so no client matches"
            );
        }
    }

    fn operations(&self, kind: ResourceType) -> Vec<Operation> {
        use Operation::{All, Create, Describe, IdempotentWrite, Read, Write};
        if !self.producer && !self.consumer {
            return if self.operation.is_empty() { vec![All] } else { self.operation.clone() };
        }
        let roles: [(bool, ResourceType, &[Operation]); 5] = [
            (self.producer, ResourceType::Topic, &[Write, Describe, Create]),
            (self.producer, ResourceType::TransactionalId, &[Write, Describe]),
            (self.idempotent, ResourceType::Cluster, &[IdempotentWrite]),
            (self.consumer, ResourceType::Topic, &[Read, Describe]),
            (self.consumer, ResourceType::Group, &[Read]),
        ];
        let given = roles.into_iter().filter(|(is_given, on, _)| *is_given && *on == kind);
        given.flat_map(|(_, _, operations)| operations).copied().collect()
    }

    fn entries(&self, operations: &[Operation]) -> BTreeSet<Entry> {
        let mut entries = BTreeSet::new();
        for (permission, principals, hosts) in [
            (PermissionType::Allow, &self.allow_principal, &self.allow_host),
            (PermissionType::Deny, &self.deny_principal, &self.deny_host),
        ] {
            let every_host = hosts.is_empty().then_some(WILDCARD);
            for host in hosts.iter().map(|host| host.trim()).chain(every_host) {
                for principal in principals {
                    entries.extend(operations.iter().map(|&operation| Entry {
                        principal: principal.as_str().into(),
                        host: host.into(),
                        operation,
                        permission,
                    }));
                }
            }
        }
        entries
    }
}

/// Reads `TYPE:NAME`.
pub(crate) fn principal(text: &str) -> Result<String, String> {
    match text.trim().split_once(':') {
        Some((kind, name)) if !kind.is_empty() && !name.is_empty() => Ok(text.trim().to_owned()),
        _ => Err("expected a type and a name, such as User:alice".to_owned()),
    }
}

fn operation(text: &str) -> Result<Operation, String> {
    let name = text.trim().replace(['_', '-'], "");
    let found = Operation::VALUES.iter().find(|it| it.name().eq_ignore_ascii_case(&name));
    found.copied().ok_or_else(|| format!("expected one of {}", names(Operation::VALUES)))
}

fn names(operations: &[Operation]) -> String {
    operations.iter().map(|it| it.name()).collect::<Vec<_>>().join(", ")
}

fn pattern(text: &str) -> Result<PatternFilter, &'static str> {
    match text.to_ascii_lowercase().as_str() {
        "literal" => Ok(PatternFilter::Only(PatternType::Literal)),
        "prefixed" => Ok(PatternFilter::Only(PatternType::Prefixed)),
        "any" => Ok(PatternFilter::Any),
        "match" => Ok(PatternFilter::Match),
        _ => Err("expected literal, prefixed, any or match"),
    }
}
