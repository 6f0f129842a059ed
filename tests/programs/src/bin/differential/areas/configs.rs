//! DescribeConfigs and ListConfigResources: settings of topics, brokers, loggers, groups and
//! subscriptions to clients' metrics, and where each value comes from.

use kafka_wire::{
    DescribeConfigsRequest, ListConfigResourcesRequest,
    describe_configs_request::DescribeConfigsResource,
};

use super::Topic;
use crate::{filled::filled, session::Session};

/// Kafka's numbers of what has settings.
pub(super) const TOPIC: i8 = 2;
pub(super) const BROKER: i8 = 4;
pub(super) const LOGGER: i8 = 8;
pub(super) const CLIENT_METRICS: i8 = 16;
pub(super) const GROUP: i8 = 32;

/// Settings of topics that tools show and clients look at.
const OF_TOPIC: &[&str] = &[
    "cleanup.policy",
    "compression.type",
    "max.message.bytes",
    "message.timestamp.type",
    "min.insync.replicas",
    "retention.bytes",
    "retention.ms",
    "segment.bytes",
];

/// Settings of brokers, of several types, some of which can change and some of which are secret.
const OF_BROKER: &[&str] = &[
    "auto.create.topics.enable",
    "background.threads",
    "compression.type",
    "group.initial.rebalance.delay.ms",
    "log.cleaner.threads",
    "log.retention.hours",
    "log.retention.ms",
    "log.segment.bytes",
    "message.max.bytes",
    "node.id",
    "num.partitions",
    "offsets.topic.num.partitions",
    "ssl.keystore.password",
    "unclean.leader.election.enable",
];

/// Whose settings, and which; all of them where there is no list.
type Question = (&'static str, i8, &'static str, Option<&'static [&'static str]>);

const QUESTIONS: [Question; 20] = [
    ("all of a topic", TOPIC, "configured", None),
    ("an empty list of a topic", TOPIC, "configured", Some(&[])),
    ("what no topic has", TOPIC, "configured", Some(&["no.such.setting", "retention.ms"])),
    ("a topic that is not there", TOPIC, "nobodys", None),
    ("a topic that cannot be there", TOPIC, "a b", None),
    ("a topic without a name", TOPIC, "", None),
    ("a broker", BROKER, "1", Some(OF_BROKER)),
    ("all of a broker", BROKER, "1", None),
    ("all brokers", BROKER, "", None),
    ("a broker that is not there", BROKER, "2", None),
    ("a broker that is no number", BROKER, "one", None),
    ("the first logger", LOGGER, "1", Some(&["root"])),
    ("loggers of all brokers", LOGGER, "", None),
    ("loggers of a broker that is not there", LOGGER, "2", None),
    ("a group", GROUP, "nobodys", None),
    ("a group without a name", GROUP, "", None),
    ("clients' metrics", CLIENT_METRICS, "nobodys", None),
    ("clients' metrics without a name", CLIENT_METRICS, "", None),
    ("nothing that has settings", 0, "nobodys", None),
    ("a kind that nobody knows", 99, "nobodys", None),
];

/// What is asked for by its kinds.
const LISTS: [(&str, &[i8]); 6] = [
    ("all", &[]),
    ("topics", &[TOPIC]),
    ("brokers and their loggers", &[BROKER, LOGGER]),
    ("subscriptions", &[CLIENT_METRICS]),
    ("groups twice", &[GROUP, GROUP]),
    ("a kind that nobody knows", &[TOPIC, 99]),
];

pub(super) fn run(session: &mut Session) {
    Topic::make(session, "configured", 1, &[("retention.ms", "5000")]);
    for version in 1..=4 {
        let mut request = about(TOPIC, "configured", Some(OF_TOPIC));
        session.call("describe a topic", version, &request);
        request.include_synonyms = true;
        session.call("describe a topic with synonyms", version, &request);
    }
    for (case, kind, name, settings) in QUESTIONS {
        let mut request = about(kind, name, settings);
        request.include_synonyms = true;
        session.call(&format!("describe {case}"), 4, &request);
    }
    let mut request = about(TOPIC, "configured", Some(&["retention.ms"]));
    request.include_documentation = true;
    session.call("describe a setting in words", 4, &request);
    let first = request.resources[0].clone();
    request.resources.push(first);
    session.call("describe a setting twice", 4, &request);
    session.call("describe nothing", 4, &DescribeConfigsRequest::default());

    session.call("list clients' metrics", 0, &ListConfigResourcesRequest::default());
    for (case, kinds) in LISTS {
        let request = filled!(ListConfigResourcesRequest { resource_types: kinds.to_vec() });
        session.call(&format!("list {case}"), 1, &request);
    }
}

/// A question for settings of one resource.
pub(super) fn about(kind: i8, name: &str, settings: Option<&[&str]>) -> DescribeConfigsRequest {
    let settings = settings.map(|names| names.iter().map(|&name| name.into()).collect());
    let resource = filled!(DescribeConfigsResource {
        resource_type: kind,
        resource_name: name.into(),
        configuration_keys: settings,
    });
    filled!(DescribeConfigsRequest { resources: vec![resource] })
}
