//! The conditions of a load that the command does not decide: its brokers, its topic and its hosts.

use std::collections::BTreeMap;

use millrace_base::text::shown_value;
use millrace_client::murmur2::murmur2;

use crate::{
    accounting::host,
    run::{host_watch::HostLoad, measurement::Measurement},
    scenario::Scenario,
    target::Target,
};

/// Facts by name, for each subject. The text after a line break tells alike subjects apart.
pub(crate) type Conditions = BTreeMap<String, BTreeMap<String, String>>;

/// Parts of the names of facts that differ between a cluster's brokers, or between their startups.
const OWN_TO_A_NODE: [&str; 7] =
    ["listener", "node.id", "broker.id", "rack", "controller.quorum", "log.dir", "metrics"];

/// The facts of a host that can change its speed.
const OF_A_HOST: [&str; 6] = ["cores", "cpu", "cpu_governor", "kernel", "machine", "mitigations"];

pub(crate) fn of(target: &Target, scenario: &Scenario, load: &Measurement) -> Conditions {
    let kept = |facts: &BTreeMap<String, String>, is_kept: &dyn Fn(&str) -> bool| {
        let facts = facts.iter().filter(|(name, _)| is_kept(name));
        facts.map(|(name, value)| (name.clone(), shown_value(name, value))).collect()
    };
    let (name, is_started) = (&target.name, target.nodes().is_ok());
    let broker = kept(&load.broker, &|fact| {
        !(OWN_TO_A_NODE.iter().any(|it| fact.contains(it)) || is_started && fact == "cluster.id")
    });
    let Scenario { partitions, replication_factor, .. } = scenario;
    let shape = format!("{:?}", (partitions, replication_factor, scenario.topic_configs()));
    let topic = format!("the topic on {name}\n{}", murmur2(shape.as_bytes()));
    let mut all = Conditions::from([
        (format!("the brokers of {name}"), broker),
        (topic, kept(&load.topic.facts, &|_| true)),
    ]);
    let own = load.hosts.is_empty().then(host::facts);
    for (number, facts) in (1..).zip(load.hosts.iter().map(HostLoad::facts).chain(&own)) {
        all.insert(format!("host {number} of {name}"), kept(facts, &|it| OF_A_HOST.contains(&it)));
    }
    all
}

/// Describes the first subject that both have, and whose facts differ.
pub(crate) fn change(earlier: &Conditions, now: &Conditions) -> Option<String> {
    now.iter().find_map(|(subject, now)| {
        let earlier = earlier.get(subject).filter(|earlier| *earlier != now)?;
        let names = earlier.keys().chain(now.keys().filter(|name| !earlier.contains_key(*name)));
        let changed = names.filter(|name| earlier.get(*name) != now.get(*name)).map(|name| {
            let [was, is] = [earlier, now].map(|it| it.get(name).map_or("not set", String::as_str));
            format!("{name} was {was} and is {is}")
        });
        Some(format!("{}: {}", subject.lines().next()?, changed.collect::<Vec<_>>().join(", ")))
    })
}
