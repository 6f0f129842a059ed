//! The steps of the matrix in which the super user changes and lists ACLs and SCRAM users.

use millrace_engine::acl::{
    Operation::{Read, Write},
    PermissionType::{Allow, Deny},
    ResourceType::{Cluster, Group, Topic},
};
use millrace_net::wire::typed::{
    alter_user_scram_credentials::{
        AlterUserScramCredentialsRequest, ScramCredentialDeletion, ScramCredentialUpsertion,
    },
    create_acls::CreateAclsRequest,
    delete_acls::{DeleteAclsFilter, DeleteAclsRequest},
    describe_acls::DescribeAclsRequest,
    describe_user_scram_credentials::{DescribeUserScramCredentialsRequest, UserName},
};
use millrace_tests::filled;

use super::{Client, acl, listed, name_of};

pub(super) const ANY: i8 = 1;
const MATCH: i8 = 2;
const PREFIXED: i8 = 4;

type Step = fn(&mut Client) -> String;

pub(super) const STEPS: &[(&str, Step)] = &[
    ("create ACLs", create),
    ("list ACLs", |root| list(root, None, ANY)),
    ("list ACLs by name", |root| list(root, Some("pay"), ANY)),
    ("list ACLs that match", |root| list(root, Some("payments"), MATCH)),
    ("list prefixed ACLs", |root| list(root, None, PREFIXED)),
    ("delete ACLs", |root| delete(root, &[("pay", PREFIXED), ("x", ANY), ("payments", MATCH)])),
    ("list remaining ACLs", |root| list(root, None, ANY)),
    ("set users", |root| alter(root, &[], &[("a", 1, 4096), ("b", 2, 16384), ("c", 1, 4095)])),
    ("set invalid users", |root| {
        alter(root, &[], &[("", 1, 4096), ("d", 3, 4096), ("e", 1, 16385)])
    }),
    ("name a user twice", |root| alter(root, &[("b", 2)], &[("b", 1, 4096), ("a", 2, 5000)])),
    ("list users", |root| users(root, &[])),
    ("describe users", |root| users(root, &["a", "b", "b", "c"])),
    ("delete users", |root| alter(root, &[("a", 1), ("b", 1), ("guest", 1)], &[])),
    ("list remaining users", |root| users(root, &[])),
];

fn create(root: &mut Client) -> String {
    let names = ["pay", "pay", "pay*", "payments", "*", ""];
    let mut acls = names.map(|name| acl(Allow, "alice", Read, Topic.named(name))).to_vec();
    acls.extend([Group, Cluster, Topic].map(|it| acl(Deny, "alice", Write, it.named("pay"))));
    acls[8].principal = "alice".into();
    let results = root.ask(3, &filled!(CreateAclsRequest { creations: acls })).results;
    results.iter().map(|it| name_of(it.error_code)).collect::<Vec<_>>().join(" ")
}

/// Lists ACLs of the user `alice`.
pub(super) fn list(root: &mut Client, name: Option<&str>, pattern: i8) -> String {
    let request = filled!(DescribeAclsRequest {
        resource_type_filter: ANY,
        resource_name_filter: name.map(Into::into),
        pattern_type_filter: pattern,
        principal_filter: Some("User:alice".into()),
        host_filter: None,
        operation: ANY,
        permission_type: ANY
    });
    listed(root.ask(3, &request).resources.iter().map(|it| {
        let acls = it.acls.iter().map(|it| (it.host.as_str(), it.operation, it.permission_type));
        let acls: Vec<_> = acls.collect();
        format!("{} {} {} {acls:?}", it.resource_type, it.resource_name, it.pattern_type)
    }))
}

/// Deletes ACLs of the user `alice`.
pub(super) fn delete(root: &mut Client, patterns: &[(&str, i8)]) -> String {
    let filters = patterns.iter().map(|(name, pattern)| {
        filled!(DeleteAclsFilter {
            resource_type_filter: ANY,
            resource_name_filter: Some((*name).into()),
            pattern_type_filter: *pattern,
            principal_filter: Some("User:alice".into()),
            host_filter: None,
            operation: ANY,
            permission_type: ANY
        })
    });
    let response = root.ask(3, &filled!(DeleteAclsRequest { filters: filters.collect() }));
    let results = response.filter_results.iter().map(|result| {
        let names = listed(result.matching_acls.iter().map(|it| it.resource_name.as_str()));
        names + name_of(result.error_code)
    });
    results.collect()
}

pub(super) fn alter(root: &mut Client, deleted: &[(&str, i8)], set: &[(&str, i8, i32)]) -> String {
    let deletions = deleted.iter().map(|&(name, mechanism)| {
        filled!(ScramCredentialDeletion { name: name.into(), mechanism: mechanism })
    });
    let upsertions = set.iter().map(|&(name, mechanism, iterations)| {
        filled!(ScramCredentialUpsertion {
            name: name.into(),
            mechanism: mechanism,
            iterations: iterations,
            salt: vec![1; 16].into(),
            salted_password: vec![2; 32].into()
        })
    });
    let request = filled!(AlterUserScramCredentialsRequest {
        deletions: deletions.collect(),
        upsertions: upsertions.collect()
    });
    let results = root.ask(0, &request).results;
    listed(results.iter().map(|it| format!("{} {}", it.user, name_of(it.error_code))))
}

pub(super) fn users(root: &mut Client, names: &[&str]) -> String {
    let names = names.iter().map(|name| filled!(UserName { name: (*name).into() }));
    let request = filled!(DescribeUserScramCredentialsRequest { users: Some(names.collect()) });
    listed(root.ask(0, &request).results.iter().map(|it| {
        let infos =
            it.credential_infos.iter().map(|it| format!("{}:{}", it.mechanism, it.iterations));
        format!("{} {} {}", it.user, name_of(it.error_code), listed(infos))
    }))
}
