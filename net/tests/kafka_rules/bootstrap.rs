//! What clients need before they can begin: a cluster that looks like one release of Kafka, with
//! names and ids for what is in it, and topics that are served once they are there.

use std::{
    io::{ErrorKind, Read},
    time::Instant,
};

use millrace_net::wire::{
    ErrorCode,
    api_versions::ApiVersionsRequest,
    typed::{
        Uuid,
        create_topics::CreateTopicsRequest,
        describe_cluster::DescribeClusterRequest,
        describe_configs::{DescribeConfigsRequest, DescribeConfigsResource},
        metadata::{MetadataRequest, MetadataRequestTopic},
    },
};

use crate::{
    admin::creatable,
    rig::{Connection, Rig, batch},
    socket::Socket,
};

/// What Apache Kafka 4.2 offers to clients: number, lowest and highest version of each API. It is
/// released, so this never changes.
const KAFKA_4_2: &str = "\
    0:0-13 1:4-18 2:1-11 3:0-13 8:2-10 9:1-10 10:0-6 11:0-9 12:0-4 13:0-5 14:0-5 15:0-6 \
    16:0-5 17:0-1 18:0-4 19:2-7 20:1-6 21:0-2 22:0-5 23:2-4 24:0-5 25:0-4 26:0-5 27:1-2 \
    28:0-5 29:1-3 30:1-3 31:1-3 32:1-4 33:0-2 34:1-2 35:1-4 36:0-2 37:0-3 38:1-3 39:1-2 \
    40:1-2 41:1-3 42:0-2 43:0-2 44:0-1 45:0-1 46:0-0 47:0-0 48:0-1 49:0-1 50:0-0 51:0-0 \
    55:0-2 57:0-2 60:0-2 61:0-0 64:0-0 65:0-0 66:0-2 68:0-1 69:0-1 71:0-0 74:0-1 75:0-0 \
    80:0-1 81:0-0 72:0-0 76:1-1 77:1-1 78:1-2 79:1-2 88:0-0 89:0-0 90:0-1 91:0-0 92:0-0";

/// AddPartitionsToTxn without versions 4 and 5, which only Kafka's brokers send to each other.
const FOR_CLIENTS_ONLY: &str = "24:0-3";

/// StreamsGroupHeartbeat as in Kafka 4.4, because Java reports its stored state only in version 1.
const FOR_STORED_STATE: &str = "88:0-1";

/// Kafka's resource type of topics.
const TOPIC: i8 = 2;

/// Some clients tell from the versions which Kafka this is, and refuse to go on where it is none.
#[test]
fn the_versions_that_are_offered_are_those_of_one_release() {
    let rig = Rig::start();
    let offered = rig.connect().call(0, &ApiVersionsRequest::default(), |response| {
        let apis = response.api_keys.iter();
        let apis = apis.map(|it| format!("{}:{}-{}", it.api_key, it.min_version, it.max_version));
        apis.collect::<Vec<_>>()
    });
    let exceptions = [FOR_CLIENTS_ONLY, FOR_STORED_STATE];
    let is_known = |api: &str| KAFKA_4_2.split(' ').chain(exceptions).any(|it| it == api);
    let others: Vec<_> = offered.iter().filter(|api| !is_known(api)).collect();
    assert!(!offered.is_empty() && others.is_empty(), "not of Apache Kafka 4.2: {others:?}");
}

/// Clients then leave it to the broker to add partitions to a transaction (KIP-890).
#[test]
fn transaction_version_2_is_finalized() {
    let rig = Rig::start();
    let request = ApiVersionsRequest {
        client_software_name: "rules".into(),
        client_software_version: "1".into(),
        forwarded: None,
    };
    rig.connect().call(4, &request, |response| {
        let mut finalized = response.finalized_features.iter();
        assert!(response.finalized_features_epoch >= 0, "else clients look at none of them");
        let feature = finalized.find(|feature| feature.name == "transaction.version");
        assert_eq!(feature.map(|feature| feature.max_version_level), Some(2));
    });
}

fn asking(topics: &[&str], may_create: bool) -> MetadataRequest {
    let topic = |name: &&str| {
        let mut topic = MetadataRequestTopic::default();
        topic.name = Some((*name).into());
        topic
    };
    let mut request = MetadataRequest::default();
    request.topics = Some(topics.iter().map(topic).collect());
    request.allow_auto_topic_creation = may_create;
    request
}

/// librdkafka forgets all brokers for good where an answer has topics and no broker, and others do
/// not start without the cluster's id. Each question is the first that its connection asks.
#[test]
fn every_answer_names_the_broker_and_the_cluster() {
    let rig = Rig::start();
    let port = i32::from(rig.address().port());
    // The first asks for all of them in the oldest version, and for none in the others.
    let questions: [&[&str]; 4] = [&[], &["orders"], &["b@d"], &["orders", "b@d"]];
    let mut clusters = Vec::new();
    for version in 0..=13 {
        for topics in questions {
            rig.connect().call(version, &asking(topics, version < 4), |response| {
                let [broker] = &response.brokers[..] else { panic!("{response:?}") };
                assert_eq!(broker.port, port);
                assert!(version < 1 || response.controller_id == broker.node_id);
                clusters.extend(response.cluster_id.as_ref().map(ToString::to_string));
            });
        }
    }
    let mut request = DescribeClusterRequest::default();
    request.endpoint_type = 1;
    let told = rig.connect().call(1, &request, |response| response.cluster_id.to_string());
    assert!(!told.is_empty() && clusters == vec![told; 12 * 4], "{clusters:?}");
}

fn id_of(connection: &Connection, version: i16, topic: &str) -> Uuid {
    connection.call(version, &asking(&[topic], false), |response| response.topics[0].topic_id)
}

/// An id of zeros had clients fetch by it all the same.
#[test]
fn a_topic_keeps_its_id_and_the_next_one_of_its_name_has_another() {
    let mut rig = Rig::start();
    let first = id_of(&rig.connect(), 10, "orders");
    assert_ne!(first, Uuid::ZERO);
    rig.restart(|_| ());
    let connection = rig.connect();
    for version in 10..=13 {
        assert_eq!(id_of(&connection, version, "orders"), first, "version {version}");
    }
    rig.delete("orders");
    rig.create("orders", &[]);
    let next = id_of(&connection, 13, "orders");
    assert!(next != Uuid::ZERO && next != first, "{next:?}");
}

/// For seconds it was unknown, or had no leader, and clients that do not try again failed.
#[test]
fn a_topic_is_served_everywhere_once_its_creation_is_answered() {
    let rig = Rig::start();
    // Connections are dealt out to the two shards in turn.
    let connections = [rig.connect(), rig.connect()];
    for number in 0..20 {
        let topic = format!("new-{number}");
        rig.create(&topic, &[]);
        for (offset, connection) in (0..).zip(&connections) {
            for partition in 0..4 {
                let appended = connection.append(&topic, partition, &batch(10));
                assert_eq!(appended, (ErrorCode::None, offset), "{topic}-{partition}");
            }
        }
    }
}

/// Java's client asks for the broker's defaults so, where CreateTopics has version 4.
#[test]
fn a_topic_without_numbers_has_those_of_the_broker() {
    let rig = Rig::start_with(&["num.partitions=3"]);
    let connection = rig.connect();
    for version in 4..=7 {
        let name = format!("version-{version}");
        let mut topic = creatable(&name, -1);
        topic.replication_factor = -1;
        let mut request = CreateTopicsRequest::default();
        request.topics = vec![topic];
        let told = connection.call(version, &request, |response| {
            let topic = &response.topics[0];
            (topic.error_code, topic.error_message.as_ref().map(ToString::to_string))
        });
        assert_eq!(told, (0, None), "version {version}");
        let partitions = connection.call(9, &asking(&[&name], false), |response| {
            let partitions = response.topics[0].partitions.iter();
            partitions.map(|partition| partition.replica_nodes.len()).collect::<Vec<_>>()
        });
        assert_eq!(partitions, [1, 1, 1], "version {version}");
    }
}

/// Connect and Schema Registry start only where their topics say `compact`, and that it was chosen.
#[test]
fn a_topic_tells_its_cleanup_policy_and_who_chose_it() {
    const CHOSEN: i8 = 1;
    const DEFAULT: i8 = 5;
    let rig = Rig::start();
    rig.create("chosen", &[("cleanup.policy", "compact")]);
    let connection = rig.connect();
    let resource = |topic: &&str| {
        let mut resource = DescribeConfigsResource::default();
        resource.resource_type = TOPIC;
        resource.resource_name = (*topic).into();
        resource.configuration_keys = None;
        resource
    };
    let mut request = DescribeConfigsRequest::default();
    request.resources = ["chosen", "orders"].iter().map(resource).collect();
    for version in 1..=4 {
        let told = connection.call(version, &request, |response| {
            let policies = response.results.iter().map(|result| {
                let mut configs = result.configs.iter();
                let policy = configs.find(|config| &*config.name == "cleanup.policy");
                let policy = policy.expect("every setting is told");
                let value = policy.value.as_ref().expect("it has a value").to_string();
                (value, policy.config_source)
            });
            policies.collect::<Vec<_>>()
        });
        let expected = [("compact".to_owned(), CHOSEN), ("delete".to_owned(), DEFAULT)];
        assert_eq!(told, expected, "version {version}");
    }
}

/// Where a connection vanished without a word, clients waited for the answer to their next request.
#[test]
fn an_idle_connection_is_ended_with_a_word() {
    let rig = Rig::start_with(&["connections.max.idle.ms=1000"]);
    let socket = Socket::open(rig.address());
    let begun = Instant::now();
    let end = (&socket.stream).read_exact(&mut [0; 1]).expect_err("nobody sends anything");
    assert_eq!(end.kind(), ErrorKind::UnexpectedEof, "after {:?}", begun.elapsed());
}
