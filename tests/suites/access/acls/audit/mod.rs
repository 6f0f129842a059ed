//! The audit events of administrative changes, with their outcomes and their old and new values.

mod metadata;
pub(super) mod offsets;
mod registry;

use std::{fs, net::SocketAddr};

use millrace_net::{
    handler::{Effect, ROWS},
    wire::{
        ApiKey,
        typed::{
            delete_acls::{DeleteAclsFilter, DeleteAclsRequest},
            incremental_alter_configs::{
                AlterConfigsResource, AlterableConfig, IncrementalAlterConfigsRequest,
            },
        },
    },
};
use millrace_tests::{
    audit_log::wait_for,
    cluster::Cluster,
    cluster_admin::STEADY,
    exchange::{Exchange, Stage},
    filled,
    registry::{LISTENER, Registry},
};
use serde_json::{Value, json};

use super::{Client, secure};

const TOPIC: i8 = 2;
const BROKER: i8 = 4;
const GROUP: i8 = 32;

/// Every secret in these tests starts with this.
const SECRET: &str = "hunter2";

/// A change of this group and one of its ACLs mark the end of some events in their partitions.
const MARKER: &str = "marker";

fn resource(kind: i8, name: &str, settings: &[(&str, Option<&str>)]) -> AlterConfigsResource {
    let configs = settings.iter().map(|(name, value)| {
        filled!(AlterableConfig {
            name: (*name).into(),
            config_operation: value.is_none().into(),
            value: value.map(Into::into),
        })
    });
    filled!(AlterConfigsResource {
        resource_type: kind,
        resource_name: name.into(),
        configs: configs.collect(),
    })
}

/// Sets or deletes settings, and returns the error code.
fn set(client: &mut Client, kind: i8, name: &str, settings: &[(&str, Option<&str>)]) -> i16 {
    let resources = vec![resource(kind, name, settings)];
    let request = filled!(IncrementalAlterConfigsRequest { resources: resources });
    client.ask(1, &request).responses[0].error_code
}

/// Deletes the ACLs of the resources with this name, or of all.
fn delete_acls(root: &mut Client, name: Option<&str>) {
    let filter = filled!(DeleteAclsFilter {
        resource_type_filter: 1,
        resource_name_filter: name.map(Into::into),
        pattern_type_filter: 1,
        principal_filter: None,
        host_filter: None,
        operation: 1,
        permission_type: 1,
    });
    root.ask(3, &filled!(DeleteAclsRequest { filters: vec![filter] }));
}

fn turn_on(root: &mut Client) {
    assert_eq!(set(root, BROKER, "", &[("millrace.audit.enable", Some("true"))]), 0);
}

/// A row for each resource: the operation, the type, the name, and the data without the topic's ID.
fn rows(events: &[Value]) -> Vec<Value> {
    let rows = events.iter().flat_map(|event| {
        event["resources"].as_array().into_iter().flatten().map(move |it| {
            let mut data = it["data"].as_object().expect("an object").clone();
            let status = data.remove("status").expect("an outcome");
            assert_eq!(status == "Success", !data.contains_key("status_code"), "{event}");
            data.remove("topic_id");
            json!([event["api"]["operation"], it["type"], it["name"], data])
        })
    });
    rows.collect()
}

#[track_caller]
fn assert_rows(events: &[Value], expected: &Value) {
    let lines = |rows: &[Value]| rows.iter().map(|it| it.to_string() + "\n").collect::<String>();
    let found = lines(&rows(events));
    let expected = lines(expected.as_array().expect("rows"));
    assert!(found == expected, "found:\n{found}expected:\n{expected}");
}

/// One node that audits, with a registry and the user `app`.
pub(super) struct Rig {
    cluster: Cluster,
    pub(super) root: Client,
    pub(super) users: SocketAddr,
    registry: Registry,
    markers: usize,
}

impl Rig {
    pub(super) fn start() -> Self {
        let registry = Registry::default();
        let own = [(LISTENER, registry.address()), ("millrace.cluster.enable", "false")];
        let mut cluster = Cluster::configure(&["127.0.0.1"], 1, &[&STEADY[..], &own].concat());
        let users = secure(cluster.node(1), ["app"]);
        cluster.start_all();
        let mut root = Client::anonymous(cluster.node(1).address());
        turn_on(&mut root);
        Self { cluster, root, users, registry, markers: 0 }
    }

    /// The changes since the last call: those of partition 0, and then those of partition 2.
    pub(super) fn events(&mut self) -> Vec<Value> {
        assert_eq!(set(&mut self.root, GROUP, MARKER, &[]), 0);
        delete_acls(&mut self.root, Some(MARKER));
        self.markers += 1;
        let is_marker = |it: &Value| it["resources"][0]["name"] == MARKER;
        let is_complete =
            |all: &[Value]| all.iter().filter(|it| is_marker(it)).count() == self.markers;
        let newest = |partition| {
            let mut all = wait_for(&self.cluster.bootstrap(), partition, is_complete);
            all.retain(|it| it["activity_id"] != 99);
            all.split(is_marker).nth(self.markers - 1).expect("they were counted").to_vec()
        };
        [0, 2].map(newest).concat()
    }

    pub(super) fn denials(&self, count: usize) -> Vec<Value> {
        let is_denial = |it: &Value| it["status_code"] == "DENIED";
        let has_all = |all: &[Value]| all.iter().filter(|it| is_denial(it)).count() >= count;
        wait_for(&self.cluster.bootstrap(), 1, has_all).into_iter().filter(is_denial).collect()
    }

    fn assert_no_secret(&mut self) {
        let topic =
            [0, 1, 2].map(|partition| wait_for(&self.cluster.bootstrap(), partition, |_| true));
        let log = self.cluster.node(1).log();
        assert!(log.contains("audit: change:"), "{log}");
        for text in [json!(topic).to_string(), log] {
            assert!(!text.contains(SECRET), "{text}");
        }
    }
}

#[test]
fn each_administrative_request_is_one_event_and_other_requests_are_none() {
    const CLIENT_ID_AT: usize = 14;
    let page = concat!(env!("CARGO_MANIFEST_DIR"), "/../docs/reference/audit-operations.md");
    let page = fs::read_to_string(page).expect("the reference");
    let mut rig = Rig::start();
    let (mut stage, mut expected) = (Stage::set(rig.cluster.node(1).address()), Vec::new());
    for row in ROWS {
        let (key, is_audited) = (row.api_key, row.effect == Effect::Administers);
        assert!(!is_audited || page.contains(&format!("`{key:?}`")), "{key:?} is not documented");
        let versions = (0..=key.api().max).filter(|it| key.serves(*it));
        for version in versions.filter(|it| is_audited || *it == key.api().max) {
            let mut frame = (Exchange::of(key).expect("an exchange").request)(&mut stage, version);
            frame[CLIENT_ID_AT..][..5].copy_from_slice(b"audit");
            stage.send(&frame).expect("a response");
            // The stage sends these two as a member.
            if is_audited && ![ApiKey::OffsetCommit, ApiKey::LeaveGroup].contains(&key) {
                expected.push(format!("{key:?}"));
            }
        }
    }
    let events = rig.events();
    let own = events.iter().filter(|it| it["actor"]["app_name"] == "audit");
    let mut found = Vec::from_iter(own.filter_map(|it| it["api"]["operation"].as_str()));
    found.sort_unstable();
    expected.sort_unstable();
    assert_eq!(found, expected);
}
