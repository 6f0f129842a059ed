//! The authorizer on examples, and its index against a model that scans a list.

use std::{collections::BTreeSet, net::IpAddr};

use super::{
    Operation::{All, Alter, AlterConfigs, Delete, Describe, DescribeConfigs, Read, Write},
    PatternType::{Literal, Prefixed},
    PermissionType::{Allow, Deny},
    ResourceType::{Group, Topic},
    *,
};
use crate::config::AuthorizerConfig;

const HOST: &str = "10.0.0.1";
const OPERATIONS: [Operation; 8] =
    [All, Read, Write, Delete, Alter, Describe, DescribeConfigs, AlterConfigs];

fn config(allow_everyone_if_no_acl: bool) -> AuthorizerConfig {
    AuthorizerConfig { super_users: vec!["User:root".to_owned()], allow_everyone_if_no_acl }
}

fn address(text: &str) -> IpAddr {
    text.parse().expect("an address")
}

fn of_alice(
    permission: PermissionType,
    operation: Operation,
    pattern: PatternType,
    name: &str,
) -> Acl {
    let entry = Entry { principal: "User:alice".into(), host: "*".into(), operation, permission };
    Acl { kind: Topic, pattern, name: name.into(), entry }
}

fn indexed(list: &[Acl]) -> Acls {
    let mut acls = Acls::default();
    assert!(list.iter().all(|acl| acls.insert(acl)));
    acls
}

#[test]
fn a_denial_wins_and_implies_nothing_and_spares_super_users() {
    let acls =
        indexed(&[of_alice(Allow, Read, Literal, "pay"), of_alice(Deny, Read, Prefixed, "p")]);
    let may = |config: Option<AuthorizerConfig>, user, operation, name| {
        Access::new(&acls, config.as_ref(), user, address(HOST))
            .allows(operation, Topic.named(name))
    };
    assert!(!may(Some(config(false)), "alice", Read, "pay"));
    assert!(may(Some(config(false)), "alice", Describe, "pay"));
    assert!(may(Some(config(false)), "root", Read, "pay"));
    assert!(may(None, "alice", Read, "pay"));
    assert!(!may(Some(config(true)), "bob", Write, "post"), "a prefixed ACL protects it");
    assert!(may(Some(config(true)), "bob", Write, "other"));
    assert!(!may(Some(config(false)), "bob", Write, "other"));
}

#[test]
fn a_host_matches_its_address_or_subnet_in_every_spelling() {
    for (host, client, expected) in [
        ("0:0:0:0:0:0:0:1", "::1", true),
        ("::1", "::1", true),
        (HOST, "::ffff:10.0.0.1", true),
        ("localhost", "127.0.0.1", false),
        ("10.0.0.0/8", "10.255.255.255", true),
        ("10.0.0.0/8", "11.0.0.0", false),
        ("10.0.0.77/25", "::ffff:10.0.0.1", true),
        ("10.0.0.128/25", HOST, false),
        ("10.0.0.1/32", HOST, true),
        ("::ffff:10.0.0.0/104", HOST, true),
        ("0.0.0.0/0", HOST, true),
        ("0.0.0.0/0", "::1", false),
        ("::/0", "2001:db8::1", true),
        ("::/0", HOST, false),
        ("2001:db8::/32", "2001:db8:ffff::1", true),
        ("2001:db8::/32", "2001:db9::1", false),
        ("10.0.0.1/33", HOST, false),
    ] {
        let mut acl = of_alice(Allow, Read, Literal, "t");
        acl.entry.host = host.into();
        let acls = indexed(&[acl]);
        let access = Access::new(&acls, Some(&config(false)), "alice", address(client));
        assert_eq!(access.allows(Read, Topic.named("t")), expected, "{host}");
    }
}

struct Choices(u64);

impl Choices {
    fn pick<T: Clone>(&mut self, values: &[T]) -> T {
        self.0 = self.0.wrapping_mul(6_364_136_223_846_793_005).wrapping_add(1);
        values[usize::try_from(self.0 >> 33).expect("31 bits") % values.len()].clone()
    }

    fn maybe<T>(&mut self, value: T) -> Option<T> {
        self.pick(&[true, false, false]).then_some(value)
    }

    /// The letters include two that share their first byte.
    fn name(&mut self) -> String {
        (0..self.pick(&[1, 2, 2, 3, 4])).map(|_| self.pick(&['a', 'a', 'é', 'è', '*'])).collect()
    }

    fn acl(&mut self) -> Acl {
        let principals = ["User:alice", "User:alice", "User:*", "User:al", "Group:alice", "Z:*"];
        let entry = Entry {
            principal: self.pick(&principals).into(),
            host: self.pick(&["*", HOST, "10.0.0.2"]).into(),
            operation: self.pick(&OPERATIONS),
            permission: self.pick(&[Allow, Allow, Deny]),
        };
        let (kind, pattern) = (self.pick(&[Topic, Topic, Group]), self.pick(PatternType::VALUES));
        Acl { kind, pattern, name: self.name().into(), entry }
    }
}

fn applies(acl: &Acl, name: &str) -> bool {
    match acl.pattern {
        Literal => [name, "*"].contains(&&*acl.name),
        Prefixed => name.starts_with(&*acl.name),
    }
}

fn model_allows(list: &BTreeSet<Acl>, is_open: bool, wanted: Operation, topic: &str) -> bool {
    let found: Vec<_> = list.iter().filter(|it| it.kind == Topic && applies(it, topic)).collect();
    let has = |permission, operations: &[Operation]| {
        found.iter().map(|acl| &acl.entry).any(|entry| {
            ["User:alice", "User:*"].contains(&&*entry.principal)
                && ["*", HOST].contains(&&*entry.host)
                && entry.permission == permission
                && operations.contains(&entry.operation)
        })
    };
    let is_allowed = has(Allow, &[wanted, All])
        || (wanted == Describe && has(Allow, &[Read, Write, Delete, Alter]))
        || (wanted == DescribeConfigs && has(Allow, &[AlterConfigs]));
    if found.is_empty() { is_open } else { is_allowed && !has(Deny, &[wanted, All]) }
}

fn check_filter(acls: &Acls, list: &BTreeSet<Acl>, choices: &mut Choices) {
    use PatternFilter::{Any, Match, Only};
    let Acl { kind, name, entry, .. } = choices.acl();
    let filter = Filter {
        kind: choices.maybe(kind),
        name: choices.maybe(name.to_string()),
        pattern: choices.pick(&[Any, Match, Only(Literal), Only(Prefixed)]),
        principal: choices.maybe(entry.principal.to_string()),
        host: choices.maybe(entry.host.to_string()),
        operation: choices.maybe(entry.operation),
        permission: choices.maybe(entry.permission),
    };
    let expected = list.iter().filter(|acl| {
        let is_named = if filter.pattern == Match { applies(acl, &name) } else { acl.name == name };
        (filter.kind.is_none() || acl.kind == kind)
            && (filter.name.is_none() || is_named)
            && [Any, Match, Only(acl.pattern)].contains(&filter.pattern)
            && (filter.principal.is_none() || acl.entry.principal == entry.principal)
            && (filter.host.is_none() || acl.entry.host == entry.host)
            && (filter.operation.is_none() || acl.entry.operation == entry.operation)
            && (filter.permission.is_none() || acl.entry.permission == entry.permission)
    });
    let mut found: Vec<_> = acls.matching(&filter).collect();
    found.sort();
    assert!(found.iter().eq(expected), "{filter:?}");
}

#[test]
fn the_index_decides_and_filters_as_a_scan_does() {
    let mut outcomes = BTreeSet::new();
    for seed in 0..200 {
        let (mut choices, is_open) = (Choices(seed), seed % 2 == 0);
        let (mut acls, mut list) = (Acls::default(), BTreeSet::new());
        for step in 0..60 {
            let acl = choices.acl();
            assert_eq!(acls.insert(&acl), list.insert(acl));
            if step % 4 == 0 {
                let acl = choices.pick(&Vec::from_iter(&list)).clone();
                assert!(acls.remove(&acl) && list.remove(&acl) && !acls.remove(&acl));
            }
            let access = Access::new(&acls, Some(&config(is_open)), "alice", address(HOST));
            let (operation, name) = (choices.pick(&OPERATIONS[1..]), choices.name());
            let allows = model_allows(&list, is_open, operation, &name);
            assert_eq!(access.allows(operation, Topic.named(&name)), allows, "seed {seed}");
            // No ACL has a `z`, so these names stand for all that there can be.
            let names = list.iter().flat_map(|it| [it.name.to_string(), format!("{}z", it.name)]);
            let any = names.chain(["z".into()]).any(|it| model_allows(&list, is_open, Write, &it));
            assert_eq!(access.allows_any(Write, Topic), any, "seed {seed}");
            outcomes.insert((allows, any));
            check_filter(&acls, &list, &mut choices);
        }
        let key = ("User:alice", Topic, Write);
        let own = list.iter().filter(|Acl { kind, entry, .. }| {
            (&*entry.principal, *kind, entry.operation) == key && entry.permission == Allow
        });
        assert!(acls.grants(key).eq(own), "seed {seed}");
        assert_eq!(acls.count(), list.len());
        assert_eq!(acls.text_bytes(), list.iter().map(Acl::text_bytes).sum::<usize>());
    }
    assert_eq!(outcomes.len(), 4);
}
