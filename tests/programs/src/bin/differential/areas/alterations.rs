//! IncrementalAlterConfigs and AlterConfigs, and what is left of the settings afterwards.

use kafka_wire::{
    AlterConfigsRequest, DescribeConfigsRequest, IncrementalAlterConfigsRequest,
    alter_configs_request as replacement,
    incremental_alter_configs_request::{AlterConfigsResource, AlterableConfig},
};

use super::{
    Topic,
    configs::{BROKER, CLIENT_METRICS, GROUP, LOGGER, TOPIC, about},
};
use crate::{filled::filled, session::Session};

/// What a change does, in Kafka's numbers.
pub(super) const SET: i8 = 0;
pub(super) const DELETE: i8 = 1;
const APPEND: i8 = 2;
const SUBTRACT: i8 = 3;

/// A setting, what is done to it, and the value.
type Change = (&'static str, i8, Option<&'static str>);

pub(super) fn run(session: &mut Session) {
    Topic::make(session, "altered", 1, &[("cleanup.policy", "delete")]);
    let look = about(TOPIC, "altered", Some(&OF_TOPIC));
    for (case, changes) in CHANGES {
        session.call(case, 1, &altering(TOPIC, "altered", changes));
        session.call(&format!("{case}, and look"), 4, &look);
    }
    for (case, changes) in REFUSED {
        session.call(case, 1, &altering(TOPIC, "altered", changes));
    }
    let change = [("retention.ms", SET, Some("1"))];
    let mut request = altering(TOPIC, "altered", &change);
    request.validate_only = true;
    session.call("check", 1, &request);
    request.validate_only = false;
    request.resources.extend(altering(TOPIC, "nobodys", &change).resources);
    request.resources.extend(altering(TOPIC, "altered", &change).resources);
    session.call("change a topic twice, and one that is not there", 1, &request);
    session.call("change what is nothing", 1, &IncrementalAlterConfigsRequest::default());
    session.call("look behind all refusals", 4, &look);
    session.call("set in the first version", 0, &altering(TOPIC, "altered", &change));
    for (case, kind, name, changes) in OF_OTHERS {
        session.call(case, 1, &altering(kind, name, changes));
        let of_change: Vec<&str> = changes.iter().map(|(setting, ..)| *setting).collect();
        session.call(&format!("{case}, and look"), 4, &about(kind, name, Some(&of_change)));
    }
    for (case, kind, name, changes) in REFUSED_OF_OTHERS {
        session.call(case, 1, &altering(kind, name, changes));
    }
    replace(session, &look);
}

pub(super) fn altering(kind: i8, name: &str, changes: &[Change]) -> IncrementalAlterConfigsRequest {
    let change = |&(setting, operation, value): &Change| {
        filled!(AlterableConfig {
            name: setting.into(),
            config_operation: operation,
            value: value.map(Into::into),
        })
    };
    let resource = filled!(AlterConfigsResource {
        resource_type: kind,
        resource_name: name.into(),
        configs: changes.iter().map(change).collect(),
    });
    filled!(IncrementalAlterConfigsRequest { resources: vec![resource] })
}

/// What the script changes of the topic.
const OF_TOPIC: [&str; 4] = ["cleanup.policy", "flush.ms", "retention.ms", "segment.bytes"];

const CHANGES: [(&str, &[Change]); 9] = [
    ("set", &[("retention.ms", SET, Some("7000"))]),
    ("set another", &[("segment.bytes", SET, Some("3000000"))]),
    ("delete", &[("retention.ms", DELETE, None)]),
    ("append", &[("cleanup.policy", APPEND, Some("compact"))]),
    ("append what is there", &[("cleanup.policy", APPEND, Some("compact"))]),
    ("subtract", &[("cleanup.policy", SUBTRACT, Some("delete"))]),
    ("subtract what is not there", &[("cleanup.policy", SUBTRACT, Some("delete"))]),
    ("subtract the last", &[("cleanup.policy", SUBTRACT, Some("compact"))]),
    (
        "set one and delete another",
        &[("retention.ms", SET, Some("9000")), ("cleanup.policy", DELETE, None)],
    ),
];

/// Changes that are refused, or change nothing.
const REFUSED: [(&str, &[Change]); 13] = [
    ("delete what is not set", &[("flush.ms", DELETE, None)]),
    ("delete what nobody knows", &[("no.such.setting", DELETE, None)]),
    ("append to a number", &[("retention.ms", APPEND, Some("1"))]),
    ("subtract from a number", &[("retention.ms", SUBTRACT, Some("1"))]),
    ("do what nobody knows", &[("retention.ms", 9, Some("1"))]),
    ("set to nothing", &[("retention.ms", SET, None)]),
    ("set to what is no number", &[("retention.ms", SET, Some("long"))]),
    ("set what nobody knows", &[("no.such.setting", SET, Some("1"))]),
    ("set what has no name", &[("", SET, Some("1"))]),
    ("append what no list may have", &[("cleanup.policy", APPEND, Some("forget"))]),
    ("set one twice", &[("flush.ms", SET, Some("1")), ("flush.ms", SET, Some("2"))]),
    (
        "set a good one and a bad one",
        &[("retention.ms", SET, Some("8000")), ("segment.bytes", SET, Some("none"))],
    ),
    ("change none", &[]),
];

/// What the change is for, whose settings it changes, and how.
type Alteration = (&'static str, i8, &'static str, &'static [Change]);

/// What is set is taken back.
const OF_OTHERS: [Alteration; 8] = [
    ("set of a broker", BROKER, "1", &[("message.max.bytes", SET, Some("2000000"))]),
    ("set of all brokers", BROKER, "", &[("message.max.bytes", SET, Some("3000000"))]),
    ("delete of a broker", BROKER, "1", &[("message.max.bytes", DELETE, None)]),
    ("delete of all brokers", BROKER, "", &[("message.max.bytes", DELETE, None)]),
    ("set a level", LOGGER, "1", &[("root", SET, Some("ERROR"))]),
    ("set the level back", LOGGER, "1", &[("root", SET, Some("WARN"))]),
    ("set of a group", GROUP, "altered", &[("consumer.session.timeout.ms", SET, Some("50000"))]),
    ("delete of a group", GROUP, "altered", &[("consumer.session.timeout.ms", DELETE, None)]),
];

const REFUSED_OF_OTHERS: [Alteration; 14] = [
    ("set what no broker changes", BROKER, "1", &[("num.partitions", SET, Some("9"))]),
    ("set what no broker knows", BROKER, "1", &[("no.such.setting", SET, Some("9"))]),
    ("set of a broker what is no number", BROKER, "1", &[("message.max.bytes", SET, Some("x"))]),
    ("set of a broker that is not there", BROKER, "2", &[("message.max.bytes", SET, Some("9"))]),
    ("set of a broker that is no number", BROKER, "one", &[("message.max.bytes", SET, Some("9"))]),
    ("set a level that nobody knows", LOGGER, "1", &[("root", SET, Some("LOUD"))]),
    ("set the level of what is not there", LOGGER, "1", &[("no.such.logger", SET, Some("INFO"))]),
    ("delete the first level", LOGGER, "1", &[("root", DELETE, None)]),
    ("append to a level", LOGGER, "1", &[("root", APPEND, Some("INFO"))]),
    ("set too little", GROUP, "altered", &[("consumer.session.timeout.ms", SET, Some("1"))]),
    ("set what no group knows", GROUP, "altered", &[("no.such.setting", SET, Some("1"))]),
    ("set of no group", GROUP, "", &[("consumer.session.timeout.ms", SET, Some("50000"))]),
    ("set of clients' metrics what nobody knows", CLIENT_METRICS, "m", &[("x", SET, Some("1"))]),
    ("set of a kind that nobody knows", 99, "altered", &[("x", SET, Some("1"))]),
];

/// A topic's name and all that is to be left of its settings.
type Replacement = (&'static str, &'static str, &'static [(&'static str, Option<&'static str>)]);

const REPLACEMENTS: [Replacement; 7] = [
    ("replace by a number that is none", "altered", &[("retention.ms", Some("x"))]),
    ("replace by nothing", "altered", &[("retention.ms", None)]),
    ("replace by what nobody knows", "altered", &[("no.such.setting", Some("1"))]),
    ("replace by one twice", "altered", &[("flush.ms", Some("1")), ("flush.ms", Some("2"))]),
    ("replace of a topic that is not there", "nobodys", &[("retention.ms", Some("4000"))]),
    ("replace of a topic without a name", "", &[("retention.ms", Some("4000"))]),
    ("replace by none", "altered", &[]),
];

fn replace(session: &mut Session, look: &DescribeConfigsRequest) {
    for version in 0..=2 {
        let value = (1000 + version).to_string();
        let mut request = replacing(TOPIC, "altered", &[("retention.ms", Some(value.as_str()))]);
        request.validate_only = true;
        session.call("check a replacement", version, &request);
        request.validate_only = false;
        session.call("replace", version, &request);
    }
    session.call("look behind a replacement", 4, look);
    for (case, name, settings) in REPLACEMENTS {
        session.call(case, 2, &replacing(TOPIC, name, settings));
    }
    session.call("look behind all replacements", 4, look);
    session.call("replace levels", 2, &replacing(LOGGER, "1", &[("root", Some("INFO"))]));
    session.call("replace settings of a group", 2, &replacing(GROUP, "altered", &[]));
}

fn replacing(kind: i8, name: &str, settings: &[(&str, Option<&str>)]) -> AlterConfigsRequest {
    use replacement::{AlterConfigsResource, AlterableConfig};
    let setting = |&(name, value): &(&str, Option<&str>)| {
        filled!(AlterableConfig { name: name.into(), value: value.map(Into::into) })
    };
    let resource = filled!(AlterConfigsResource {
        resource_type: kind,
        resource_name: name.into(),
        configs: settings.iter().map(setting).collect(),
    });
    filled!(AlterConfigsRequest { resources: vec![resource] })
}
