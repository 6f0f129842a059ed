//! The settings that make a node part of a cluster: its roles, the quorum and the peer listener.
//!
//! They are checked only when a node starts as a member. A single node starts with any values here
//! that name no other node.

use std::path::{Path, PathBuf};

use super::{
    ConfigError, NodeStates, SecurityProtocol,
    listener::{self, Address},
    reader::Reader,
};
use crate::{
    limits::PEER_IDLE_MS,
    text::{self, FileKind},
    types::{NodeId, lean::LeanSort},
};

pub(super) const VOTERS: &str = "controller.quorum.voters";
pub(super) const BOOTSTRAP: &str = "controller.quorum.bootstrap.servers";
pub(super) const PEER_LISTENER: &str = "millrace.peer.listener";
const RACK_AWARE_SELECTOR: &str = "org.apache.kafka.common.replica.RackAwareReplicaSelector";

/// The default of `replica.socket.timeout.ms`. Many files repeat it, which must not slow down the
/// detection of a dead link.
const KAFKA_SOCKET_TIMEOUT_MS: i64 = 30_000;

pub(crate) type HostAndPort = (String, u16);

/// The cluster settings as they were given.
#[derive(Clone, Debug)]
pub struct ClusterConfig {
    /// `millrace.cluster.enable`; `None` decides by the other settings.
    pub enable: Option<bool>,
    /// Whether `process.roles` has `broker` or is not set.
    pub is_broker: bool,
    /// Whether `process.roles` has `controller` or is not set.
    pub is_controller: bool,
    /// `auto.leader.rebalance.enable` with `leader.imbalance.check.interval.seconds`.
    pub rebalance_interval_s: Option<u64>,
    /// `offsets.topic.replication.factor`.
    pub offsets_replication_factor: usize,
    /// `replica.lag.time.max.ms`.
    pub lag_max_ms: u64,
    /// `millrace.replica.blocking.max.ms`.
    pub blocking_max_ms: u64,
    /// `millrace.replica.catch.up.bytes.per.second`, of all shards together.
    pub catch_up_bytes_per_second: u64,
    /// `millrace.broker.silence.max.ms`.
    pub silence_max_ms: u64,
    /// `millrace.quorum.snapshot.entries`.
    pub snapshot_entries: u64,
    /// Whether `replica.selector.class` sends consumers to a replica in their own rack (KIP-392).
    pub serves_from_followers: bool,
    /// The nodes that an operator has taken out of service.
    pub nodes: NodeStates,
    /// `controller.quorum.election.timeout.ms`.
    pub quorum_election_ms: u64,
    /// `controller.quorum.fetch.timeout.ms`.
    pub quorum_fetch_ms: u64,
    /// `millrace.disk.slow.min.ms`.
    pub slow_commit_ms: u64,
    /// `controller.quorum.request.timeout.ms`.
    pub quorum_request_ms: u64,
    /// The silence after which a replication link is closed, from `replica.socket.timeout.ms`.
    pub link_timeout_ms: u64,
    voters: Vec<String>,
    bootstrap: Vec<String>,
    pub(super) peer_listener: Option<String>,
    metadata_log_dir: Option<PathBuf>,
    pub(super) inter_broker_listener: Option<String>,
    pub(super) inter_broker_protocol: SecurityProtocol,
    pub(super) controller_listeners: Vec<String>,
    pub(super) listeners: Vec<String>,
    pub(super) advertised: Vec<String>,
    pub(super) protocols: String,
}

pub(super) fn read(reader: &Reader<'_>) -> ClusterConfig {
    let roles = reader.list("process.roles");
    let has_role = |role: &str| roles.is_empty() || roles.iter().any(|it| it == role);
    let text = |name: &str| reader.text(name).filter(|text| !text.is_empty());
    let rebalances = text("auto.leader.rebalance.enable").is_some_and(|it| it == "true");
    ClusterConfig {
        enable: text("millrace.cluster.enable").and_then(|it| it.parse().ok()),
        is_broker: has_role("broker"),
        is_controller: has_role("controller"),
        rebalance_interval_s: rebalances
            .then(|| reader.number("leader.imbalance.check.interval.seconds")),
        offsets_replication_factor: reader.number("offsets.topic.replication.factor"),
        lag_max_ms: reader.integer("replica.lag.time.max.ms").try_into().unwrap_or(0),
        blocking_max_ms: reader.number("millrace.replica.blocking.max.ms"),
        catch_up_bytes_per_second: reader.number("millrace.replica.catch.up.bytes.per.second"),
        silence_max_ms: reader.number("millrace.broker.silence.max.ms"),
        snapshot_entries: reader.number("millrace.quorum.snapshot.entries"),
        serves_from_followers: text("replica.selector.class")
            .is_some_and(|class| class == RACK_AWARE_SELECTOR),
        nodes: NodeStates::read(reader),
        quorum_election_ms: reader.number("controller.quorum.election.timeout.ms"),
        quorum_fetch_ms: reader.number("controller.quorum.fetch.timeout.ms"),
        slow_commit_ms: reader.number("millrace.disk.slow.min.ms"),
        quorum_request_ms: reader.number("controller.quorum.request.timeout.ms"),
        link_timeout_ms: match reader.integer("replica.socket.timeout.ms") {
            ..=KAFKA_SOCKET_TIMEOUT_MS => PEER_IDLE_MS,
            longer => longer.unsigned_abs(),
        },
        voters: reader.list(VOTERS),
        bootstrap: reader.list(BOOTSTRAP),
        peer_listener: text(PEER_LISTENER),
        metadata_log_dir: text("metadata.log.dir").map(PathBuf::from),
        inter_broker_listener: text("inter.broker.listener.name"),
        inter_broker_protocol: text("security.inter.broker.protocol")
            .and_then(|name| name.parse().ok())
            .unwrap_or(SecurityProtocol::Plaintext),
        controller_listeners: reader.list("controller.listener.names"),
        listeners: reader.list("listeners"),
        advertised: reader.list("advertised.listeners"),
        protocols: text("listener.security.protocol.map").unwrap_or_default(),
    }
}

/// Where a node without the broker role keeps its data if only `metadata.log.dir` is given. Data
/// that an earlier release has put in the default directory stays there.
pub(super) fn controller_log_dir(reader: &Reader<'_>) -> Option<PathBuf> {
    let cluster = read(reader);
    let is_in_use = |dir: &String| {
        text::read(&Path::new(dir).join("millrace.meta"), FileKind::Properties).is_ok()
    };
    let has_other = reader.is_given("log.dirs")
        || reader.is_given("log.dir")
        || reader.list("log.dir").iter().any(is_in_use);
    cluster.metadata_log_dir.filter(|_| !cluster.is_broker && !has_other)
}

impl ClusterConfig {
    /// Whether the settings describe more than one node.
    #[must_use]
    pub fn names_other_nodes(&self) -> bool {
        let seeds = if self.voters.is_empty() { &self.bootstrap } else { &self.voters };
        let has_one_role = self.is_broker != self.is_controller;
        self.enable.unwrap_or(seeds.len() > 1 || (has_one_role && !seeds.is_empty()))
    }

    /// Whether the settings name any voter, as those of a cluster member must.
    #[must_use]
    pub fn names_a_quorum(&self) -> bool {
        !self.voters.is_empty() || !self.bootstrap.is_empty()
    }

    /// Kafka's `metadata.log.dir`, in which scripts look for `meta.properties`.
    pub fn metadata_log_dir(&self) -> Option<&Path> {
        self.metadata_log_dir.as_deref()
    }

    /// Whether a static voter has the name `localhost`. A bootstrap server does not count, because
    /// its quorum may have other voters.
    pub fn lists_localhost(&self) -> bool {
        self.voters.iter().any(|voter| voter.contains("@localhost:"))
    }

    pub(super) fn has_static_voters(&self) -> bool {
        !self.voters.is_empty()
    }

    pub(super) fn lists_only_another_voter(&self, node: NodeId) -> bool {
        self.parse_voters().is_ok_and(|voters| matches!(voters[..], [(id, _)] if id != node))
    }

    pub(super) fn has_controller_listener(&self) -> bool {
        self.controller_address(&self.listeners).is_some()
    }

    /// The ID and the address of each voter.
    pub fn parse_voters(&self) -> Result<Vec<(NodeId, HostAndPort)>, ConfigError> {
        let mut voters = Vec::new();
        for text in &self.voters {
            let parsed = text.split_once('@').and_then(|(id, address)| {
                let id = id.trim().parse().ok().filter(|id| *id >= 0)?;
                Some((NodeId(id), reachable(address)?))
            });
            voters
                .push(parsed.ok_or_else(|| error(VOTERS, &format!("{text} is not ID@HOST:PORT")))?);
        }
        voters.lean_sort();
        match voters.windows(2).find(|pair| pair[0].0 == pair[1].0) {
            Some(pair) => Err(error(VOTERS, &format!("node {} is listed twice", pair[0].0.0))),
            None => Ok(voters),
        }
    }

    pub(super) fn parse_bootstrap(&self) -> Result<Vec<(String, u16)>, ConfigError> {
        let parse = |text: &String| {
            let address = text.split_once("://").map_or(text.as_str(), |(_, address)| address);
            reachable(address).ok_or_else(|| error(BOOTSTRAP, &format!("{text} is not HOST:PORT")))
        };
        self.bootstrap.iter().map(parse).collect()
    }

    /// The host and port of the controller listener among `texts`.
    pub(super) fn controller_address(&self, texts: &[String]) -> Option<(String, u16)> {
        let name = self.controller_listeners.first()?;
        let mut addresses = texts.iter().filter_map(|text| Address::parse("listeners", text).ok());
        addresses.find(|it| it.name.eq_ignore_ascii_case(name)).map(|it| (it.host, it.port))
    }
}

/// `HOST:PORT`, with an IPv6 address in brackets.
#[must_use]
pub fn address_text(host: &str, port: u16) -> String {
    if host.contains(':') { format!("[{host}]:{port}") } else { format!("{host}:{port}") }
}

fn reachable(text: &str) -> Option<(String, u16)> {
    listener::host_and_port(text.trim()).filter(|(host, port)| !host.is_empty() && *port != 0)
}

pub(super) fn error(setting: &str, reason: &str) -> ConfigError {
    ConfigError::new(setting, format!("{setting}: {reason}"))
}
