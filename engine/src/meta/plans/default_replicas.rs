//! The replication factor of a topic whose request gives none.
//!
//! Unless `default.replication.factor` is set, it is three, or the number of brokers if that is
//! less. A broker that is down counts, and so does a listed voter that has never started.

use super::{
    assignment::usable_brokers,
    command::{Command, NewTopic},
};
use crate::{
    config::address_text,
    limits::RUN_NUMBER_STEP,
    meta::{
        image::Image,
        records::{levels::CONTROLLER_RUN_LEVEL, record::Record, registration::Registration},
    },
    types::{MirrorChange, NodeId},
};

/// The name of the setting.
pub const DEFAULT_REPLICATION_FACTOR: &str = "default.replication.factor";

/// The incarnation in the registration of a voter that has replicas, but has never started.
pub(super) const NEVER_STARTED: u64 = 0;

impl NewTopic {
    /// Whether the broker chooses its replication factor.
    #[must_use]
    pub fn has_default_replicas(&self) -> bool {
        self.replication_factor == -1 && self.assignments.is_empty()
    }
}

impl Command {
    /// Whether it creates a topic whose replication factor the broker chooses.
    #[must_use]
    pub fn needs_default_replicas(&self) -> bool {
        match self {
            Self::CreateTopic(topic) => topic.has_default_replicas(),
            Self::ChangeMirrors(changes) => changes
                .iter()
                .any(|it| matches!(it.1, MirrorChange::Create { replication_factor: -1, .. })),
            _ => false,
        }
    }
}

impl Image {
    /// The replication factor of a topic whose request gives none.
    #[must_use]
    pub fn default_replication_factor(&self) -> i16 {
        let (unfenced, fenced) = usable_brokers(self);
        let brokers = i16::try_from(unfenced.len() + fenced.len()).unwrap_or(i16::MAX);
        let wanted = self.config().default_replication_factor;
        if self.caps_default_replicas() { wanted.min(brokers).max(1) } else { wanted }
    }

    /// Whether this broker runs for the first time, and too few others are online for the default
    /// replication factor. Brokers that start together with it may be unknown yet.
    #[must_use]
    pub fn may_lack_new_brokers(&self) -> bool {
        self.missing_replicas(usable_brokers(self).0.len()) > 0
            && self.broker(self.node_id()).is_some_and(|own| own.run <= RUN_NUMBER_STEP)
    }

    /// The number of brokers that may get new replicas, and that are online or have been.
    #[must_use]
    pub fn established_broker_count(&self) -> usize {
        let (unfenced, fenced) = usable_brokers(self);
        let has_run = |node: &&NodeId| self.broker(**node).is_some_and(|it| it.run > 0);
        unfenced.len() + fenced.iter().filter(has_run).count()
    }

    /// Registers as many listed voters as the default replication factor lacks, as fenced brokers.
    /// Only a voter itself knows its roles, so this needs all known voters to be brokers.
    pub(super) fn absent_voters(&self) -> Vec<Record> {
        let cluster = &self.config().cluster;
        let voters = cluster.parse_voters().unwrap_or_default();
        let are_brokers = self.is_replicated()
            && self.protocol_level() >= CONTROLLER_RUN_LEVEL
            && voters.iter().all(|(node, _)| self.controller_run(*node).is_none());
        let known = voters.iter().find_map(|(node, _)| self.broker(*node));
        let Some(known) = known.filter(|_| are_brokers) else { return Vec::new() };
        let is_absent = |node: NodeId| {
            !self.has_broker(node)
                && self.takes_new_replicas(node)
                && !cluster.nodes.is_removed_voter(node)
        };
        let absent = voters.iter().filter(|(node, _)| is_absent(*node));
        let (unfenced, fenced) = usable_brokers(self);
        let absent = absent.take(self.missing_replicas(unfenced.len() + fenced.len()));
        let register = |node: NodeId, peer_address: String| {
            Record::BrokerChanged(Registration {
                node,
                incarnation: NEVER_STARTED,
                run: 0,
                is_fenced: true,
                peer_address,
                rack: None,
                shards: known.shards,
                endpoints: vec![Vec::new()],
            })
        };
        absent.map(|(node, (host, port))| register(*node, address_text(host, *port))).collect()
    }

    fn caps_default_replicas(&self) -> bool {
        !self.config().is_set(DEFAULT_REPLICATION_FACTOR)
    }

    /// By how much this many `brokers` would lower the default.
    fn missing_replicas(&self, brokers: usize) -> usize {
        let wanted = usize::from(self.config().default_replication_factor.unsigned_abs());
        if self.caps_default_replicas() { wanted.saturating_sub(brokers) } else { 0 }
    }
}
