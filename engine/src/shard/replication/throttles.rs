//! Kafka's replication throttles (KIP-73): how fast this node may feed each follower that is not in
//! sync.
//!
//! A broker's rate is divided evenly among the throttled copies that it sends, or receives. The
//! metadata shows all of them, so leaders enforce the followers' rates too, without any messages.
//!
//! A fenced follower may be down, so it takes nothing from the shares of the others. But a node
//! already copies while it starts, so it gets the share that it would have if all were online.

use std::collections::{BTreeMap, BTreeSet};

use crate::{
    limits::NODE_ID_STEP,
    meta::{Image, Topic},
    types::{NodeId, PartitionIndex, TopicPartition},
};

/// The topic setting that lists the throttled replicas, and the broker setting with the rate.
type Side = (&'static str, &'static str);

const LEADER: Side = ("leader.replication.throttled.replicas", "leader.replication.throttled.rate");
const FOLLOWER: Side =
    ("follower.replication.throttled.replicas", "follower.replication.throttled.rate");

/// A partition, and the follower that copies it.
type Copy = (TopicPartition, NodeId);

/// The bytes per second for each throttled copy that this node sends.
#[derive(Debug, Default)]
pub(super) struct Throttles(BTreeMap<Copy, u64>);

impl Throttles {
    pub(super) fn of(image: &Image) -> Self {
        let mut rates = BTreeMap::<Copy, u64>::new();
        let has_rate = |side: &Side| {
            image.brokers().any(|it| image.dynamic_setting(it.node, side.1).is_some())
        };
        for side in [LEADER, FOLLOWER].into_iter().filter(has_rate) {
            for (broker, copies) in throttled_copies(image, side) {
                assert!(!copies.is_empty(), "a broker is listed for its copies");
                let rate = image.dynamic_setting(broker, side.1);
                let Some(rate) = rate.and_then(|it| it.trim().parse::<u64>().ok()) else {
                    continue;
                };
                let online = copies.iter().filter(|(_, copy)| is_online(image, copy.1)).count();
                for &(_, copy) in copies.iter().filter(|it| it.0 == image.node_id()) {
                    let shares = if is_online(image, copy.1) { online } else { copies.len() };
                    let share = rate.div_ceil(shares as u64);
                    rates.entry(copy).and_modify(|it| *it = share.min(*it)).or_insert(share);
                }
            }
        }
        Self(rates)
    }

    /// `None` if the copy is not throttled.
    pub(super) fn rate(&self, partition: TopicPartition, follower: NodeId) -> Option<u64> {
        self.0.get(&(partition, follower)).copied()
    }
}

fn is_online(image: &Image, node: NodeId) -> bool {
    image.broker(node).is_some_and(|broker| !broker.is_fenced)
}

/// The copies that count against each broker's rate on one side, each with its leader.
fn throttled_copies(image: &Image, side: Side) -> BTreeMap<NodeId, Vec<(NodeId, Copy)>> {
    let mut copies = BTreeMap::<_, Vec<_>>::new();
    for topic in image.topics() {
        let Some(is_listed) = listed_replicas(image, topic, side.0) else { continue };
        for (index, state) in (0..).zip(&topic.partitions) {
            let id = TopicPartition { topic: topic.id, partition: PartitionIndex(index) };
            for &follower in state.replicas.iter().filter(|node| !state.isr.contains(node)) {
                let broker = if side == LEADER { state.leader } else { follower };
                if is_online(image, state.leader) && is_listed(index, broker) {
                    assert_ne!(follower, state.leader, "a leader is in its ISR");
                    copies.entry(broker).or_default().push((state.leader, (id, follower)));
                }
            }
        }
    }
    copies
}

/// Tells whether a setting of `topic` lists a partition's replica on a broker, under the broker's
/// own ID or under that of one of its per-core listeners.
fn listed_replicas(
    image: &Image,
    topic: &Topic,
    setting: &str,
) -> Option<impl Fn(i32, NodeId) -> bool + use<>> {
    let text = topic.overrides.get(setting)?;
    let pair = |word: &str| {
        let (partition, broker) = word.split_once(':')?;
        let id: i32 = broker.trim().parse().ok()?;
        let host = if image.has_broker(NodeId(id)) { id } else { id % NODE_ID_STEP };
        Some((partition.trim().parse().ok()?, NodeId(host)))
    };
    let pairs: BTreeSet<(i32, NodeId)> = text.split(',').filter_map(pair).collect();
    let has_all = text.contains('*');
    Some(move |partition, broker| has_all || pairs.contains(&(partition, broker)))
}

#[cfg(test)]
mod tests {
    use std::sync::Arc;

    use super::*;
    use crate::{
        meta::{Command, NewTopic, Record, Registration, State},
        types::TopicId,
    };

    const ID: TopicPartition =
        TopicPartition { topic: TopicId([1; 16]), partition: PartitionIndex(0) };

    fn broker(node: i32, is_fenced: bool) -> Record {
        Record::BrokerChanged(Registration {
            node: NodeId(node),
            incarnation: 7,
            run: 1,
            is_fenced,
            peer_address: "host:1".to_owned(),
            rack: None,
            shards: 1,
            endpoints: vec![Vec::new()],
        })
    }

    /// The rates at which node 1 feeds nodes 2 and 3, if `node` has 600 bytes per second on `side`.
    fn rates(side: Side, node: i32, online: &[i32]) -> [Option<u64>; 2] {
        let empty = State::replicated(Arc::default(), "cluster", NodeId(1));
        let brokers = [broker(1, false), broker(2, true), broker(3, true)];
        let mut state = empty.with_committed(&brokers).expect("valid");
        let assignments = vec![(0, [1, 2, 3].map(NodeId).into())];
        let configs = [(side.0.to_owned(), Some("*".to_owned()))].into();
        let topic = NewTopic { assignments, configs, ..NewTopic::with_defaults("topic") };
        state.execute(&Command::CreateTopic(topic), ID.topic).expect("valid");

        let overrides = [(side.1.to_owned(), "600".to_owned())].into();
        let mut records = vec![Record::BrokerConfigChanged { node: Some(NodeId(node)), overrides }];
        records.extend(online.iter().map(|node| broker(*node, false)));
        let throttles = Throttles::of(state.with_committed(&records).expect("valid").image());
        [2, 3].map(|follower| throttles.rate(ID, NodeId(follower)))
    }

    #[test]
    fn a_fenced_follower_is_throttled_and_takes_no_share_of_the_others() {
        assert_eq!(rates(LEADER, 1, &[2, 3]), [Some(300), Some(300)]);
        assert_eq!(rates(LEADER, 1, &[2]), [Some(600), Some(300)]);
        assert_eq!(rates(LEADER, 1, &[]), [Some(300), Some(300)]);
        assert_eq!(rates(FOLLOWER, 3, &[2]), [None, Some(600)]);
    }
}
