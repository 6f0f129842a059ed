//! The scenarios that have a name.

/// Name and file of each, in the order in which they are listed.
const SCENARIOS: &[(&str, &str)] = &[
    ("small-latency", include_str!("../../scenarios/small-latency.toml")),
    ("throughput-1k", include_str!("../../scenarios/throughput-1k.toml")),
    ("capacity", include_str!("../../scenarios/capacity.toml")),
    ("durable", include_str!("../../scenarios/durable.toml")),
    ("fan-out", include_str!("../../scenarios/fan-out.toml")),
    ("catch-up-read", include_str!("../../scenarios/catch-up-read.toml")),
    ("backlog", include_str!("../../scenarios/backlog.toml")),
    ("many-partitions", include_str!("../../scenarios/many-partitions.toml")),
    ("many-connections", include_str!("../../scenarios/many-connections.toml")),
    ("batching-sweep", include_str!("../../scenarios/batching-sweep.toml")),
    ("acks-sweep", include_str!("../../scenarios/acks-sweep.toml")),
    ("fair", include_str!("../../scenarios/fair.toml")),
    ("failover", include_str!("../../scenarios/failover.toml")),
    ("production-day", include_str!("../../scenarios/production-day.toml")),
    ("transactions", include_str!("../../scenarios/transactions.toml")),
    ("queue", include_str!("../../scenarios/queue.toml")),
    ("steady-1k", include_str!("../../scenarios/steady-1k.toml")),
    ("full-rate", include_str!("../../scenarios/full-rate.toml")),
    ("hop", include_str!("../../scenarios/hop.toml")),
    ("at-rest", include_str!("../../scenarios/at-rest.toml")),
];

/// The names of all scenarios.
pub fn names() -> impl Iterator<Item = &'static str> {
    SCENARIOS.iter().map(|(name, _)| *name)
}

/// The file of the scenario with this name.
pub(super) fn text(name: &str) -> Option<&'static str> {
    SCENARIOS.iter().find(|(known, _)| *known == name).map(|(_, text)| *text)
}
