//! What concerns several nodes, asked of a cluster of one. All answers are those of Apache Kafka
//! 4.2 as a single node, texts included.

use millrace_net::wire::{
    ErrorCode,
    typed::{
        alter_partition_reassignments::{
            AlterPartitionReassignmentsRequest, ReassignablePartition, ReassignableTopic,
        },
        describe_cluster::DescribeClusterRequest,
        describe_quorum::{self, DescribeQuorumRequest},
        elect_leaders::{ElectLeadersRequest, TopicPartitions},
        list_partition_reassignments::ListPartitionReassignmentsRequest,
        unregister_broker::UnregisterBrokerRequest,
        update_features::{FeatureUpdateKey, UpdateFeaturesRequest},
    },
};

use crate::rig::{Connection, Rig};

/// Of one partition: its index, the error code and the text.
type Told = (i32, i16, Option<String>);

fn told(partition: i32, error: ErrorCode, text: Option<&str>) -> Told {
    (partition, error.code(), text.map(str::to_owned))
}

/// The only node's id.
fn node(link: &Connection) -> i32 {
    let mut request = DescribeClusterRequest::default();
    request.endpoint_type = 1;
    link.call(1, &request, |response| response.controller_id)
}

/// What comes of giving partitions of a topic other replicas: the error of all, and of each.
pub(crate) fn reassign(
    link: &Connection,
    topic: &str,
    wanted: &[(i32, Option<Vec<i32>>)],
    timeout_ms: i32,
) -> (i16, Vec<Told>) {
    let partition = |(index, replicas): &(i32, Option<Vec<i32>>)| {
        let mut partition = ReassignablePartition::default();
        partition.partition_index = *index;
        partition.replicas.clone_from(replicas);
        partition
    };
    let mut named = ReassignableTopic::default();
    named.name = topic.into();
    named.partitions = wanted.iter().map(partition).collect();
    let mut request = AlterPartitionReassignmentsRequest::default();
    request.topics = vec![named];
    request.timeout_ms = timeout_ms;
    link.call(1, &request, |response| {
        assert_eq!(response.responses[0].name.as_str(), topic);
        let partitions = response.responses[0].partitions.iter().map(|partition| {
            let text = partition.error_message.as_ref().map(ToString::to_string);
            (partition.partition_index, partition.error_code, text)
        });
        (response.error_code, partitions.collect())
    })
}

#[test]
fn a_partition_can_only_be_where_it_is() {
    let rig = Rig::start();
    let link = rig.connect();
    let node = node(&link);
    let other = node + 1;
    let no_such = format!(
        "The manual partition assignment includes broker {other}, but no such broker is registered."
    );
    let twice =
        format!("The manual partition assignment includes the broker {node} more than once.");
    let empty = "The manual partition assignment includes an empty replica list.";
    let wanted = [
        (0, Some(vec![node])),
        (0, None),
        (1, Some(vec![other])),
        (1, Some(vec![other, node])),
        (2, Some(vec![node, node])),
        (3, Some(vec![])),
        (4, Some(vec![node])),
    ];
    let invalid = ErrorCode::InvalidReplicaAssignment;
    let unknown = ErrorCode::UnknownTopicOrPartition;
    let expected = vec![
        told(0, ErrorCode::None, None),
        told(0, ErrorCode::NoReassignmentInProgress, None),
        told(1, invalid, Some(&no_such)),
        told(1, invalid, Some(&no_such)),
        told(2, invalid, Some(&twice)),
        told(3, invalid, Some(empty)),
        told(4, unknown, Some("Unable to find partition orders:4.")),
    ];
    assert_eq!(reassign(&link, "orders", &wanted, 5_000), (0, expected));
    let expected = vec![told(0, unknown, Some("Unable to find a topic named nope."))];
    assert_eq!(reassign(&link, "nope", &wanted[..1], 5_000), (0, expected));
    let late = ErrorCode::RequestTimedOut;
    let expected = (late.code(), vec![told(0, late, None)]);
    assert_eq!(reassign(&link, "orders", &wanted[..1], 0), expected);

    let request = ListPartitionReassignmentsRequest::default();
    let listed = link.call(0, &request, |answer| (answer.error_code, answer.topics.len()));
    assert_eq!(listed, (0, 0));
}

/// What comes of an election: the error of all, and by topic that of each partition.
fn elect(
    link: &Connection,
    version: i16,
    election_type: i8,
    named: Option<&[(&str, &[i32])]>,
    timeout_ms: i32,
) -> (i16, Vec<(String, Vec<Told>)>) {
    let topic = |(name, partitions): &(&str, &[i32])| {
        let mut topic = TopicPartitions::default();
        topic.topic = (*name).into();
        topic.partitions = partitions.to_vec();
        topic
    };
    let mut request = ElectLeadersRequest::default();
    request.election_type = election_type;
    request.topic_partitions = named.map(|topics| topics.iter().map(topic).collect());
    request.timeout_ms = timeout_ms;
    link.call(version, &request, |response| {
        let topics = response.replica_election_results.iter().map(|topic| {
            let partitions = topic.partition_result.iter().map(|partition| {
                let text = partition.error_message.as_ref().map(ToString::to_string);
                (partition.partition_id, partition.error_code, text)
            });
            (topic.topic.to_string(), partitions.collect())
        });
        (response.error_code, topics.collect())
    })
}

#[test]
fn who_leads_is_the_only_one_that_can() {
    let rig = Rig::start();
    let link = rig.connect();
    let named: &[(&str, &[i32])] = &[("orders", &[0, 9]), ("nope", &[0])];
    let unknown = ErrorCode::UnknownTopicOrPartition;
    let not_needed = "Leader election not needed for topic partition.";
    let orders = vec![
        told(0, ErrorCode::ElectionNotNeeded, Some(not_needed)),
        told(9, unknown, Some("No such partition as orders-9")),
    ];
    let nope = vec![told(0, unknown, Some("No such topic as nope"))];
    let expected = vec![("orders".to_owned(), orders), ("nope".to_owned(), nope)];
    for (version, election_type) in [(0, 0), (1, 0), (2, 0), (2, 1)] {
        let answer = elect(&link, version, election_type, Some(named), 5_000);
        assert_eq!(answer, (0, expected.clone()), "{version} {election_type}");
        let answer = elect(&link, version, election_type, None, 5_000);
        assert_eq!(answer, (0, vec![("orders".to_owned(), vec![])]), "{version} {election_type}");
    }
    let each = |error: ErrorCode, text| vec![("orders".to_owned(), vec![told(0, error, text)])];
    let named: &[(&str, &[i32])] = &[("orders", &[0])];
    let invalid = ErrorCode::InvalidRequest;
    let expected = (invalid.code(), each(invalid, Some("Unknown election type 2")));
    assert_eq!(elect(&link, 2, 2, Some(named), 5_000), expected);
    let late = ErrorCode::RequestTimedOut;
    assert_eq!(elect(&link, 2, 0, Some(named), 0), (late.code(), each(late, None)));
    assert_eq!(elect(&link, 2, 0, None, 0), (late.code(), vec![]));
    // The oldest version has no error for the request as a whole, and none may be lost for that.
    assert_eq!(elect(&link, 0, 0, Some(named), 0), (0, each(late, None)));
}

fn quorum_request(topic: &str, partitions: &[i32]) -> DescribeQuorumRequest {
    let partition = |index: &i32| {
        let mut partition = describe_quorum::request::PartitionData::default();
        partition.partition_index = *index;
        partition
    };
    let mut named = describe_quorum::request::TopicData::default();
    named.topic_name = topic.into();
    named.partitions = partitions.iter().map(partition).collect();
    let mut request = DescribeQuorumRequest::default();
    request.topics = vec![named];
    request
}

#[test]
fn the_quorum_is_this_node() {
    let rig = Rig::start();
    let link = rig.connect();
    let (node, port) = (node(&link), rig.address().port());
    let request = quorum_request("__cluster_metadata", &[0]);
    let end = |version| {
        link.call(version, &request, |response| {
            assert_eq!((response.error_code, response.topics.len()), (0, 1));
            let partition = &response.topics[0].partitions[0];
            assert_eq!((partition.error_code, partition.leader_id), (0, node));
            assert!(partition.observers.is_empty());
            let [voter] = &partition.current_voters[..] else { panic!("{partition:?}") };
            assert_eq!((voter.replica_id, voter.log_end_offset), (node, partition.high_watermark));
            assert_eq!(voter.last_caught_up_timestamp > 0, version > 0);
            let nodes = response.nodes.iter().map(|node| (node.node_id, node.listeners[0].port));
            let expected = if version < 2 { vec![] } else { vec![(node, port)] };
            assert_eq!(nodes.collect::<Vec<_>>(), expected);
            partition.high_watermark
        })
    };
    let before = [0, 1, 2].map(end);
    assert!(before[0] > 0 && before == [before[0]; 3], "{before:?}");
    rig.create("other", &[]);
    assert!(end(2) > before[0], "a new topic is a record of the metadata");
}

#[test]
fn no_other_partition_has_a_quorum() {
    let rig = Rig::start();
    let link = rig.connect();
    let unknown = ErrorCode::UnknownTopicOrPartition.code();
    let cases: [(&str, &[i32]); 4] = [
        ("orders", &[0]),
        ("__cluster_metadata", &[1]),
        ("__cluster_metadata", &[0, 1]),
        ("__cluster_metadata", &[]),
    ];
    for (topic, partitions) in cases {
        for (version, text) in [(1, ""), (2, "This server does not host this topic-partition.")] {
            link.call(version, &quorum_request(topic, partitions), |response| {
                assert_eq!((response.error_code, response.nodes.len()), (0, 0));
                let answered = response.topics[0].partitions.iter().map(|partition| {
                    let message = partition.error_message.as_ref().map(ToString::to_string);
                    assert_eq!(message.unwrap_or_default(), text);
                    (partition.partition_index, partition.error_code)
                });
                let expected = partitions.iter().map(|index| (*index, unknown));
                assert!(answered.eq(expected), "{topic} {partitions:?}");
            });
        }
    }
}

/// What comes of giving features of the cluster other levels, each with the number of its kind of
/// upgrade: the error, its text, and the features that are named one by one.
pub(crate) fn update_features(
    link: &Connection,
    version: i16,
    wanted: &[(&str, i16, i8)],
) -> (i16, Option<String>, Vec<String>) {
    let update = |(feature, level, upgrade_type): &(&str, i16, i8)| {
        let mut update = FeatureUpdateKey::default();
        update.feature = (*feature).into();
        update.max_version_level = *level;
        update.upgrade_type = *upgrade_type;
        update
    };
    let mut request = UpdateFeaturesRequest::default();
    request.feature_updates = wanted.iter().map(update).collect();
    link.call(version, &request, |response| {
        let named = response.results.iter().map(|result| {
            let text = result.error_message.as_ref().map(ToString::to_string);
            assert_eq!((result.error_code, text), (0, Some("NONE".to_owned())));
            result.feature.to_string()
        });
        let text = response.error_message.as_ref().map(ToString::to_string);
        (response.error_code, text, named.collect())
    })
}

#[test]
fn levels_of_features_are_what_kafka_lets_them_be() {
    let rig = Rig::start();
    let link = rig.connect();
    let wanted = [("metadata.version", 24, 2), ("group.version", 1, 1)];
    // Before the types of upgrades there was none but the first.
    let none = [("metadata.version", 29, 1), ("group.version", 1, 1)];
    let each = vec!["group.version".to_owned(), "metadata.version".to_owned()];
    assert_eq!(update_features(&link, 0, &none), (0, None, each.clone()));
    assert_eq!(update_features(&link, 1, &wanted), (0, None, each));
    assert_eq!(update_features(&link, 2, &none), (0, None, vec![]));
    let text = format!(
        "The update failed for all features since the following feature had an error: Invalid \
         update version 2 for feature group.version. Local controller {} only supports versions \
         0-1",
        node(&link)
    );
    let refused = (ErrorCode::InvalidUpdateVersion.code(), Some(text), vec![]);
    for version in 0..=2 {
        let wanted = [("group.version", 2, 1), ("metadata.version", 29, 1)];
        assert_eq!(update_features(&link, version, &wanted), refused, "{version}");
    }
}

/// Without it nothing would be served any more, which Kafka does not keep anybody from.
#[test]
fn the_only_broker_stays_registered() {
    let rig = Rig::start();
    let link = rig.connect();
    let unregister = |id| {
        let mut request = UnregisterBrokerRequest::default();
        request.broker_id = id;
        link.call(0, &request, |response| {
            let text = response.error_message.as_ref().map(ToString::to_string);
            (response.error_code, text.unwrap_or_default())
        })
    };
    let node = node(&link);
    let other = node + 1;
    let text = format!("Broker ID {other} is not currently registered");
    assert_eq!(unregister(other), (ErrorCode::BrokerIdNotRegistered.code(), text));
    assert_eq!(unregister(node).0, ErrorCode::InvalidRequest.code());
    rig.create("served", &[]);
}
