//! Changes of topics, settings, ACLs and users.

use std::collections::BTreeSet;

use millrace_engine::{
    acl::{
        Operation::{AlterConfigs, Read},
        PermissionType::Allow,
        ResourceType::{Cluster as WholeCluster, Topic},
    },
    types::MirrorChange,
};
use millrace_net::wire::{
    mirror::{ChangeRequest, VERSION},
    typed::{
        alter_client_quotas::{AlterClientQuotasRequest, request as quota},
        alter_configs as old,
        alter_user_scram_credentials::{
            AlterUserScramCredentialsRequest, ScramCredentialUpsertion,
        },
        create_partitions::{CreatePartitionsRequest, CreatePartitionsTopic},
        create_topics::{CreatableTopic, CreatableTopicConfig, CreateTopicsRequest},
        delete_records::{DeleteRecordsPartition, DeleteRecordsRequest, DeleteRecordsTopic},
        find_coordinator::FindCoordinatorRequest,
        metadata::{MetadataRequest, MetadataRequestTopic},
    },
};
use millrace_tests::{
    audit_log::nodes_of,
    cluster::eventually,
    streams::{join, word_count},
};

use super::{super::acl, *};

fn creation(name: &str, setting: (&str, &str), is_dry_run: bool) -> CreateTopicsRequest {
    let config =
        filled!(CreatableTopicConfig { name: setting.0.into(), value: Some(setting.1.into()) });
    let topic = filled!(CreatableTopic {
        name: name.into(),
        num_partitions: -1,
        replication_factor: -1,
        configs: vec![config],
    });
    filled!(CreateTopicsRequest { topics: vec![topic], validate_only: is_dry_run })
}

#[test]
fn a_topic_is_followed_from_its_creation_to_its_deletion() {
    let mut rig = Rig::start();
    let root = &mut rig.root;
    for is_dry_run in [true, false] {
        root.ask(7, &creation("t", ("retention.ms", "-1"), is_dry_run));
    }
    let grown = filled!(CreatePartitionsTopic { name: "t".into(), count: 2, assignments: None });
    let growth = filled!(CreatePartitionsRequest { topics: vec![grown], timeout_ms: 60_000 });
    (0..2).for_each(|_| drop(root.ask(3, &growth)));
    (0..3).for_each(|_| drop(root.link.produce("t", 1, SECRET.as_bytes())));
    let partitions = vec![filled!(DeleteRecordsPartition { partition_index: 1, offset: -1 })];
    let topics = vec![filled!(DeleteRecordsTopic { name: "t".into(), partitions: partitions })];
    root.ask(2, &filled!(DeleteRecordsRequest { topics: topics, timeout_ms: 60_000 }));
    for change in [MirrorChange::Fence, MirrorChange::Unfence] {
        let changes = vec![("t".to_owned(), change)];
        root.exchange(VERSION, &ChangeRequest { timeout_ms: 60_000, changes });
    }
    root.link.delete_topic("t").expect("deleted");
    let topics = vec![filled!(MetadataRequestTopic { name: Some("auto".into()) })];
    let lookup = filled!(MetadataRequest { topics: Some(topics) });
    (0..2).for_each(|_| drop(root.ask(12, &lookup)));

    let topic = |n, own| json!({"partitions": n, "replication_factor": 1, "settings": own});
    let own = json!({"retention.ms": "-1"});
    let events = rig.events();
    assert_rows(
        &events,
        &json!([
            ["IncrementalAlterConfigs", "Broker", "",
                {"old": {"millrace.audit.enable": null}, "new": {"millrace.audit.enable": "true"}}],
            ["CreateTopics", "Topic", "t", {"old": null, "new": topic(1, &own)}],
            ["CreatePartitions", "Topic", "t",
                {"old": {"partitions": 1}, "new": {"partitions": 2}}],
            ["DeleteRecords", "Topic", "t",
                {"partition": 1, "old": {"start_offset": 0}, "new": {"start_offset": 3}}],
            ["AlterMirrors", "Topic", "t",
                {"old": {"mirror": "open"}, "new": {"mirror": "fenced"}}],
            ["AlterMirrors", "Topic", "t",
                {"old": {"mirror": "fenced"}, "new": {"mirror": "open"}}],
            ["DeleteTopics", "Topic", "t", {"old": topic(2, &own), "new": null}],
            ["AutoCreateTopic", "Topic", "auto", {"old": null, "new": topic(1, &json!({}))}],
            ["CreatePartitions", "Topic", "t", {"old": {"partitions": 2}, "new": {"partitions": 2},
                "status_code": "INVALID_PARTITIONS"}],
        ]),
    );
    let id = |at: usize| events[at]["resources"][0]["data"]["topic_id"].as_str().expect("an ID");
    assert!(id(1) == id(6) && id(1) != id(7));
    rig.assert_no_secret();
}

#[test]
fn a_storage_error_has_an_unknown_outcome() {
    let mut rig = Rig::start();
    fs::write(rig.cluster.node(1).data_dir().join("t-0"), "no directory").expect("our own folder");
    rig.root.ask(7, &creation("t", ("retention.ms", "-1"), false));
    let partitions = vec![filled!(DeleteRecordsPartition { offset: -1 })];
    let topics = vec![filled!(DeleteRecordsTopic { name: "t".into(), partitions: partitions })];
    rig.root.ask(2, &filled!(DeleteRecordsRequest { topics: topics, timeout_ms: 60_000 }));
    let is_it = |it: &Value| it["api"]["operation"] == "DeleteRecords";
    let events = wait_for(&rig.cluster.bootstrap(), 0, |all| all.iter().any(is_it));
    let event = events.into_iter().find(is_it).expect("it was found");
    assert_eq!([&event["status"], &event["status_code"]], ["Unknown", "KAFKA_STORAGE_ERROR"]);
}

#[test]
fn the_topics_of_a_streams_group_are_recorded_as_its_members() {
    let mut rig = Rig::start();
    rig.root.link.create_topic("lines", 1).expect("a topic");
    rig.root.ask(3, &filled!(FindCoordinatorRequest { key: "app".into() }));
    rig.events();
    let request = join("app", "m", word_count("app", "lines"));
    eventually("it has joined", || (rig.root.ask(0, &request).error_code == 0).then_some(()));
    let found = Vec::from_iter(rows(&rig.events()).iter().map(|it| json!([it[0], it[2]])));
    let expected = ["app-changelog", "app-repartition"].map(|it| json!(["AutoCreateTopic", it]));
    assert!(found.len() == 2 && expected.iter().all(|it| found.contains(it)), "{found:?}");
}

#[test]
fn settings_have_their_old_values_and_no_secret_is_copied() {
    let mut rig = Rig::start();
    rig.root.link.create_topic_with("t", 1, &[("retention.ms", "5000")]).expect("a topic");
    rig.events();
    let root = &mut rig.root;
    set(root, TOPIC, "t", &[("retention.ms", None), ("segment.ms", Some("60000"))]);
    set(root, TOPIC, "t", &[("segment.ms", Some("soon"))]);
    let configs = vec![filled!(old::AlterableConfig {
        name: "retention.ms".into(),
        value: Some("7".into())
    })];
    let all = filled!(old::AlterConfigsResource {
        resource_type: TOPIC,
        resource_name: "t".into(),
        configs: configs
    });
    root.ask(2, &filled!(old::AlterConfigsRequest { resources: vec![all] }));
    set(root, 8, "1", &[("root", Some("DEBUG"))]);
    let (jaas, url) =
        ("listener.name.users.plain.sasl.jaas.config", "sasl.oauthbearer.jwks.endpoint.url");
    set(root, BROKER, "1", &[("ssl.key.password", Some(SECRET)), (jaas, Some(SECRET))]);
    set(root, BROKER, "", &[(url, Some("https://me:hunter2@localhost/keys"))]);
    set(root, BROKER, "", &[("plugin.token", Some(SECRET))]);
    set(root, BROKER, "", &[("plugin.token", None)]);
    root.ask(7, &creation("u", ("token", SECRET), false));
    let upsertions = vec![filled!(ScramCredentialUpsertion {
        name: "eve".into(),
        mechanism: 1,
        iterations: 4096,
        salt: SECRET.as_bytes().to_vec().into(),
        salted_password: format!("{SECRET:_<32}").into(),
    })];
    root.ask(0, &filled!(AlterUserScramCredentialsRequest { upsertions: upsertions }));

    let (alter, hidden) = ("IncrementalAlterConfigs", json!({"hidden": true}));
    assert_rows(
        &rig.events(),
        &json!([
            [alter, "Topic", "t", {"old": {"retention.ms": "5000", "segment.ms": null},
                "new": {"retention.ms": null, "segment.ms": "60000"}}],
            ["AlterConfigs", "Topic", "t", {"old": {"retention.ms": null, "segment.ms": "60000"},
                "new": {"retention.ms": "7", "segment.ms": null}}],
            [alter, "BrokerLogger", "1", {"old": {"root": "INFO"}, "new": {"root": "DEBUG"}}],
            [alter, "Broker", "", {"old": {"plugin.token": null}, "new": {"plugin.token": hidden}}],
            [alter, "Broker", "", {"old": {"plugin.token": hidden}, "new": {"plugin.token": null}}],
            ["AlterUserScramCredentials", "User", "eve",
                {"old": null, "new": {"mechanism": "SCRAM-SHA-256", "iterations": 4096,
                    "password": {"hidden": true}}}],
            [alter, "Topic", "t", {"old": {"segment.ms": "60000"}, "new": {"segment.ms": "soon"},
                "status_code": "INVALID_CONFIG"}],
            [alter, "Broker", "1", {"old": {jaas: null, "ssl.key.password": null},
                "new": {jaas: hidden, "ssl.key.password": hidden},
                "status_code": "INVALID_REQUEST"}],
            [alter, "Broker", "", {"old": {url: null}, "new": {url: hidden},
                "status_code": "INVALID_REQUEST"}],
            ["CreateTopics", "Topic", "u", {"old": null, "status_code": "INVALID_CONFIG",
                "new": {"partitions": -1, "replication_factor": -1,
                    "settings": {"token": hidden}}}],
        ]),
    );
    rig.assert_no_secret();
}

#[test]
fn acls_and_quotas_have_what_an_undo_needs() {
    let mut rig = Rig::start();
    rig.events();
    (0..2).for_each(|_| rig.root.create(vec![acl(Allow, "app", Read, Topic.named("t*"))]));
    delete_acls(&mut rig.root, None);
    let entry = |rate: Option<f64>| {
        let user = filled!(quota::EntityData { entity_type: "user".into(), entity_name: None });
        let op = filled!(quota::OpData {
            key: "producer_byte_rate".into(),
            value: rate.unwrap_or_default(),
            remove: rate.is_none(),
        });
        filled!(quota::EntryData { entity: vec![user], ops: vec![op] })
    };
    // The response to the first request has only an error, although its first entry is applied.
    for entries in [vec![entry(Some(1e9)), entry(Some(2e9))], vec![entry(None)]] {
        rig.root.ask(1, &filled!(AlterClientQuotasRequest { entries: entries }));
    }

    let acl = json!({"resource_type": "Topic", "pattern_type": "Prefixed", "principal": "User:app",
        "host": "*", "operation": "Read", "permission": "Allow"});
    let (quotas, name, entity) = ("AlterClientQuotas", "user=<default>", json!({"user": null}));
    let rate = |it: Option<f64>| json!({"producer_byte_rate": it});
    assert_rows(
        &rig.events(),
        &json!([
            ["CreateAcls", "Acl", "t", {"old": null, "new": acl}],
            ["CreateAcls", "Acl", "t", {"old": acl, "new": acl}],
            ["DeleteAcls", "Acl", "t", {"old": acl, "new": null}],
            [quotas, "Quota", name, {"entity": entity, "old": rate(None), "new": rate(Some(1e9))}],
            [quotas, "Quota", name, {"entity": entity, "old": rate(None), "new": rate(Some(2e9)),
                "status_code": "INVALID_REQUEST"}],
            [quotas, "Quota", name, {"entity": entity, "old": rate(Some(1e9)), "new": rate(None)}],
        ]),
    );
}

#[test]
fn denied_resources_neither_hide_a_change_nor_fill_the_log() {
    let mut rig = Rig::start();
    rig.root.link.create_topic("z", 1).expect("a topic");
    let cluster = WholeCluster.named("kafka-cluster");
    rig.root
        .create([Topic.named("z"), cluster].map(|it| acl(Allow, "app", AlterConfigs, it)).into());
    rig.events();
    let mut app = Client::login(rig.users, "app");
    let change = [("retention.ms", Some("9"))];
    assert_ne!(set(&mut app, TOPIC, "a", &change), 0);
    let names = (0..1_000).map(|it| format!("a{it}")).chain(["z".to_owned()]);
    let resources = names.map(|name| resource(TOPIC, &name, &change)).collect();
    app.ask(1, &filled!(IncrementalAlterConfigsRequest { resources: resources }));
    // The second entry for the same resource is denied.
    let entries = [("log.retention.ms", Some("9")), ("millrace.audit.enable", Some("false"))];
    let resources = entries.map(|it| resource(BROKER, "", &[it])).into();
    app.ask(1, &filled!(IncrementalAlterConfigsRequest { resources: resources }));

    let events = rig.events();
    assert_eq!(Vec::from_iter(events.iter().map(|it| &it["status"])), ["Partial", "Success"]);
    assert_eq!(events[0]["actor"]["user"]["name"], "app");
    let (rows, denied) = (rows(&events), "TOPIC_AUTHORIZATION_FAILED");
    assert_eq!(rows[0][3], json!({"new": {"retention.ms": "9"}, "status_code": denied}));
    assert_eq!(
        Value::from_iter(rows[100..].iter().map(|it| json!([it[1], it[3]]))),
        json!([
            ["Topic", {"old": {"retention.ms": null}, "new": {"retention.ms": "9"}}],
            ["Omitted", {"count": 900, "status_code": denied}],
            ["Broker", {"old": {"log.retention.ms": null, "millrace.audit.enable": "true"},
                "new": {"log.retention.ms": "9", "millrace.audit.enable": "true"}}],
        ])
    );
}

#[test]
fn any_node_records_its_clients_change_once_with_the_value_that_another_node_has_set() {
    const CHANGES: usize = 12;
    let mut cluster = Cluster::start_steady(&[]);
    let mut clients = Vec::from_iter(cluster.brokers().into_iter().map(Client::anonymous));
    cluster.create_topic("t", &[&[1, 2]], &[]);
    turn_on(&mut clients[0]);
    wait_for(&cluster.bootstrap(), 0, |it| nodes_of(it, "AuditOn").len() == 3);
    for number in 0..CHANGES {
        let value = number.to_string();
        assert_eq!(set(&mut clients[number % 3], TOPIC, "t", &[("retention.ms", Some(&value))]), 0);
    }
    assert!(cluster.reassign("t", 0, Some(&[2, 1])).is_none());
    cluster.elect_preferred("t");

    let is_of_topic = |it: &&Value| it["resources"][0]["name"] == "t" && it["status"] == "Success";
    let has_all = |all: &[Value]| all.iter().filter(is_of_topic).count() >= CHANGES + 2;
    let events = wait_for(&cluster.bootstrap(), 0, has_all);
    let summary = |it: &Value| {
        let data = &it["resources"][0]["data"];
        let node = data["new"].get("retention.ms").map(|_| &it["metadata"]["reporter"]["uid"]);
        json!([node, data["old"], data["new"]]).to_string()
    };
    let found = BTreeSet::from_iter(events.iter().filter(is_of_topic).map(summary));
    let value = |it: Option<usize>| json!({"retention.ms": it.map(|it| it.to_string())});
    let settings = (0..CHANGES)
        .map(|it| json!([(it % 3 + 1).to_string(), value(it.checked_sub(1)), value(Some(it))]));
    let expected = settings.chain([
        json!([null, {"replicas": [1, 2]}, {"replicas": [2, 1]}]),
        json!([null, {"leader": 1}, {"leader": 2, "unclean": false}]),
    ]);
    assert_eq!(found, expected.map(|it| it.to_string()).collect());
    assert_eq!(events.iter().filter(is_of_topic).count(), found.len());
}
