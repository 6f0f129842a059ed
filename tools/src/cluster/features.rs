//! `millrace cluster features` and `api-versions`: what the brokers can do.

use millrace_net::client::{
    admin::{ApiRange, Feature, NodeFeatures},
    cluster::Broker,
};

use super::{Query, of_broker};
use crate::{failure::Outcome, gaps::Gaps, json::Json, online, output::Output};

/// Prints the features, of which all brokers know the same levels.
pub(crate) fn features(query: &Query) -> Outcome {
    let (nodes, gaps) = ask(query)?;
    // Only JSON has an entry for each broker.
    if query.json {
        let list = |node: &NodeFeatures| node.features.iter().map(feature).collect();
        return gaps.finish(print_json(&nodes, "features", list));
    }
    let mut output = Output::new();
    if let Some((_, node)) = nodes.first() {
        feature_lines(node).iter().try_for_each(|line| output.line(line))?;
    }
    output.flush()
}

/// Prints the requests of each broker.
pub(crate) fn api_versions(query: &Query) -> Outcome {
    let (nodes, gaps) = ask(query)?;
    gaps.finish(match query.json {
        true => print_json(&nodes, "apis", |node| node.apis.iter().map(api).collect()),
        false => print_apis(&nodes),
    })
}

fn print_apis(nodes: &[(Broker, NodeFeatures)]) -> Outcome {
    let mut output = Output::new();
    for (broker, node) in nodes {
        let rack = broker.rack.as_deref().unwrap_or("null");
        let (address, id) = (broker.address(), broker.node_id);
        output.escaped_line(&format!("{address} (id: {id} rack: {rack} isFenced: false) -> ("))?;
        output.line(&api_lines(node).join(",\n"))?;
        output.line(")")?;
    }
    output.flush()
}

fn ask(query: &Query) -> Outcome<(Vec<(Broker, NodeFeatures)>, Gaps)> {
    let mut admin = query.administration.connect()?;
    let mut nodes = Vec::new();
    let mut gaps = Gaps::default();
    for broker in online::brokers(&mut admin, &mut gaps)? {
        let node = admin.features(broker.node_id)?;
        nodes.push((broker, node));
    }
    Ok((nodes, gaps))
}

/// As `kafka-features.sh` prints them.
fn feature_lines(node: &NodeFeatures) -> Vec<String> {
    let line = |feature: &Feature| {
        format!(
            "Feature: {}\tSupportedMinVersion: {}\tSupportedMaxVersion: {}\t\
             FinalizedVersionLevel: {}\tEpoch: {}",
            feature.name, feature.min, feature.max, feature.level, node.epoch
        )
    };
    node.features.iter().map(line).collect()
}

/// As `kafka-broker-api-versions.sh` prints them: what the broker answers, and which of it this
/// client would use.
fn api_lines(node: &NodeFeatures) -> Vec<String> {
    let line = |api: &ApiRange| {
        let name = api.name.as_deref().unwrap_or("UNKNOWN");
        let versions = if api.min == api.max {
            api.min.to_string()
        } else {
            format!("{} to {}", api.min, api.max)
        };
        let usable = api.usable.map(|version| format!(" [usable: {version}]")).unwrap_or_default();
        format!("\t{name}({}): {versions}{usable}", api.key)
    };
    node.apis.iter().map(line).collect()
}

fn print_json(
    nodes: &[(Broker, NodeFeatures)],
    name: &'static str,
    list: impl Fn(&NodeFeatures) -> Json,
) -> Outcome {
    let object = |(broker, node): &(Broker, NodeFeatures)| {
        let mut fields = of_broker(broker);
        fields.push((name, list(node)));
        Json::Object(fields)
    };
    nodes.iter().map(object).collect::<Json>().print()
}

fn feature(feature: &Feature) -> Json {
    Json::Object(vec![
        ("name", feature.name.as_str().into()),
        ("min", i32::from(feature.min).into()),
        ("max", i32::from(feature.max).into()),
        ("level", i32::from(feature.level).into()),
    ])
}

fn api(api: &ApiRange) -> Json {
    Json::Object(vec![
        ("key", i32::from(api.key).into()),
        ("name", api.name.as_deref().into()),
        ("min", i32::from(api.min).into()),
        ("max", i32::from(api.max).into()),
    ])
}
