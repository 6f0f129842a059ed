//! Chooses the replicas of new partitions, and checks those that a client has chosen.

use super::{command::Refusal, first_broker::first_number, plan::NewId, shard_balance::ShardLoads};
use crate::{
    config::Restriction,
    limits::{PLACEMENT_COUNTED_PARTITIONS_MAX, PLACEMENT_FEW_PARTITIONS, PLACEMENT_IDS_PER_SHARD},
    meta::{
        image::{Image, state::State},
        records::partition::{PartitionState, Replicas},
    },
    types::{
        LeaderEpoch, NodeId, TopicId,
        owner::{owner_in_cluster, owner_of},
    },
};

/// Checks that there are enough registered brokers, with Kafka's messages.
pub(super) fn check_replication_factor(image: &Image, factor: i16) -> Result<usize, Refusal> {
    let registered = if image.is_replicated() { image.brokers().count() } else { 1 };
    let (unfenced, fenced) = usable_brokers(image);
    let usable = unfenced.len() + fenced.len();
    let unable = format!("Unable to replicate the partition {factor} time(s):");
    let message = match usize::try_from(factor) {
        Err(_) | Ok(0) => {
            "Replication factor must be larger than 0, or -1 to use the default value.".to_owned()
        }
        Ok(factor) if usable < registered && (factor > usable || unfenced.is_empty()) => format!(
            "{unable} {} of the {registered} broker(s) are being decommissioned, or are \
             cordoned.",
            registered - usable
        ),
        Ok(_) if unfenced.is_empty() => {
            format!("{unable} All brokers are currently fenced.")
        }
        Ok(factor) if factor <= registered => return Ok(factor),
        Ok(_) => format!(
            "{unable} The target replication factor of {factor} cannot be reached because only \
             {registered} broker(s) are registered."
        ),
    };
    Err(Refusal::InvalidReplicationFactor(message))
}

impl State {
    /// `count` new partitions of the topic `id`, which may exist already. They are spread over the
    /// brokers, their racks and their shards.
    pub(super) fn place(
        &self,
        id: TopicId,
        count: usize,
        factor: i16,
    ) -> Result<Vec<PartitionState>, Refusal> {
        let (image, mut loads) = (self.image(), self.idle_shards());
        if !image.is_replicated() || loads.most_shards() == 1 {
            return go_round_brokers(self, (id, count), count, factor);
        }
        let existing = image.topic_by_id(id).map_or(&[][..], |topic| &topic.partitions);
        loads.add(id, 0, existing);
        // A few added partitions have little to exchange, so the round may start at any broker.
        let has_choice = !existing.is_empty() && count <= PLACEMENT_FEW_PARTITIONS;
        let others = usable_brokers(image).0.len().saturating_sub(1);
        let later_starts = if has_choice { others } else { others.min(1) };
        let round = go_round_brokers(self, (id, count), count + later_starts, factor)?;
        let mut best: Option<((i64, i64), Vec<_>)> = None;
        for partitions in round.windows(count.max(1)) {
            let (mut loads, mut partitions) = (loads.clone(), partitions.to_vec());
            loads.add_evenly(id, existing.len(), &mut partitions);
            if best.as_ref().is_none_or(|it| loads.leader_imbalance() < it.0) {
                best = Some((loads.leader_imbalance(), partitions));
            }
            // With unequal shard counts, the exchanges can get stuck at one start.
            if !has_choice && loads.has_even_leaders() {
                break;
            }
        }
        Ok(best.map(|it| it.1).unwrap_or_default())
    }

    /// The ID for a new topic that puts its `partitions` on the least loaded shards: `drawn`, or
    /// another that `new_id` draws. Any ID keeps the spread of [`State::place`].
    pub(super) fn choose_topic_id(
        &self,
        drawn: TopicId,
        partitions: &[PartitionState],
        new_id: &mut NewId<'_>,
    ) -> Result<TopicId, Refusal> {
        let (image, mut loads) = (self.image(), self.idle_shards());
        if loads.most_shards() == 1
            || partitions.len() > PLACEMENT_FEW_PARTITIONS
            || !(1..=PLACEMENT_COUNTED_PARTITIONS_MAX).contains(&image.partition_count())
        {
            return Ok(drawn);
        }
        image.topics().for_each(|topic| loads.add(topic.id, 0, &topic.partitions));
        let mut best = (loads.under(drawn, partitions), drawn);
        for _ in 0..PLACEMENT_IDS_PER_SHARD * loads.most_shards() {
            let id = new_id(self)?;
            let load = loads.under(id, partitions);
            if load < best.0 {
                best = (load, id);
            }
        }
        Ok(best.1)
    }

    fn idle_shards(&self) -> ShardLoads {
        let image = self.image();
        match image.is_replicated() {
            true => {
                ShardLoads::new(image.brokers().map(|it| (it.node, it.shards)), owner_in_cluster)
            }
            false => ShardLoads::new([(image.node_id(), self.own_shards())].into_iter(), owner_of),
        }
    }
}

/// `count` new partitions, of which `topic` gets the first `added`. Leaders go round the unfenced
/// brokers. The followers shift in each round, so that a dead leader's partitions spread over all
/// others. A broker with a full disk gets a replica only if there are too few others, and after it
/// a fenced one, as in Kafka.
fn go_round_brokers(
    state: &State,
    (topic, added): (TopicId, usize),
    count: usize,
    factor: i16,
) -> Result<Vec<PartitionState>, Refusal> {
    let image = state.image();
    let factor = check_replication_factor(image, factor)?;
    let (unfenced, fenced) = usable_brokers(image);
    assert!(!unfenced.is_empty(), "a new partition has a broker that can lead it");
    let (full, with_space): (Vec<_>, Vec<_>) =
        unfenced.into_iter().partition(|node| state.full_brokers().contains(node));
    let unfenced = alternate_racks(image, if with_space.is_empty() { &full } else { &with_space });
    let place_one = |number: usize| {
        let mut ring = unfenced.clone();
        ring.rotate_left(number % unfenced.len());
        ring[1..].rotate_left(number / unfenced.len() % (unfenced.len() - 1).max(1));
        let mut replicas = Replicas::new();
        spread(image, &mut replicas, &ring, factor);
        spread(image, &mut replicas, &full, factor);
        spread(image, &mut replicas, &fenced, factor);
        assert_eq!(replicas.len(), factor, "the replication factor was checked");
        assign(image, &replicas, factor)
    };
    (first_number(image, &unfenced, topic, added, factor)..).take(count).map(place_one).collect()
}

/// The unfenced and the fenced brokers that may get new replicas.
pub(super) fn usable_brokers(image: &Image) -> (Vec<NodeId>, Vec<NodeId>) {
    let mut unfenced = image.unfenced_brokers();
    let mut fenced: Vec<_> = image.brokers().filter(|it| it.is_fenced).map(|it| it.node).collect();
    for nodes in [&mut unfenced, &mut fenced] {
        nodes.retain(|node| image.takes_new_replicas(*node));
    }
    (unfenced, fenced)
}

/// How many of `nodes` are in the rack of `node`. Brokers without a rack count as one rack.
fn in_same_rack(image: &Image, nodes: &[NodeId], node: NodeId) -> usize {
    let rack = |node| image.broker(node).and_then(|broker| broker.rack.as_deref());
    nodes.iter().filter(|other| rack(**other) == rack(node)).count()
}

/// The first broker of each rack, then the second of each, and so on. Followers that are taken in
/// this order are spread evenly within each rack too.
fn alternate_racks(image: &Image, nodes: &[NodeId]) -> Vec<NodeId> {
    let rank = |(at, node): (usize, &NodeId)| {
        let rack = image.broker(*node).and_then(|broker| broker.rack.as_deref());
        (in_same_rack(image, &nodes[..at], *node), rack, *node)
    };
    let mut ranked: Vec<_> = nodes.iter().enumerate().map(rank).collect();
    ranked.sort_unstable();
    ranked.into_iter().map(|(_, _, node)| node).collect()
}

/// Adds candidates until there are `factor` replicas. Each is the first candidate whose rack has
/// the fewest replicas so far.
pub(super) fn spread(image: &Image, replicas: &mut Replicas, candidates: &[NodeId], factor: usize) {
    while replicas.len() < factor {
        let free = candidates.iter().copied().filter(|node| !replicas.contains(node));
        match free.min_by_key(|node| in_same_rack(image, replicas, *node)) {
            Some(node) => replicas.push(node),
            None => return,
        }
    }
}

/// A new partition on `nodes`, in a topic whose partitions have `factor` replicas.
pub(super) fn assign(
    image: &Image,
    nodes: &[NodeId],
    factor: usize,
) -> Result<PartitionState, Refusal> {
    check_replicas(image, nodes)?;
    check_take_replicas(image, nodes.iter())?;
    if nodes.len() != factor {
        return Err(Refusal::InvalidReplicaAssignment(format!(
            "The manual partition assignment includes a partition with {} replica(s), but this is \
             not consistent with previous partitions, which have {factor} replica(s).",
            nodes.len()
        )));
    }
    let is_unfenced = |node: &NodeId| image.broker(*node).is_none_or(|broker| !broker.is_fenced);
    let isr: Replicas = nodes.iter().copied().filter(is_unfenced).collect();
    let leader = *isr.first().ok_or_else(|| {
        let message = "All brokers specified in the manual partition assignment are fenced.";
        Refusal::InvalidReplicaAssignment(message.to_owned())
    })?;
    Ok(PartitionState::new(leader, LeaderEpoch(0), nodes.iter().copied().collect(), isr))
}

/// Checks brokers that are to get a new replica. An operator may wipe a decommissioned one.
pub(super) fn check_take_replicas<'a>(
    image: &Image,
    mut nodes: impl Iterator<Item = &'a NodeId>,
) -> Result<(), Refusal> {
    let Some(node) = nodes.find(|node| !image.takes_new_replicas(**node)) else { return Ok(()) };
    let why = match image.is_restricted(*node, Restriction::Cordoned) {
        true => "has all of its log directories in cordoned.log.dirs",
        false => "is decommissioned",
    };
    let message = format!("The assignment includes broker {}, which {why}.", node.0);
    Err(Refusal::InvalidReplicaAssignment(message))
}

/// Checks the replicas of one partition: each is a registered broker, and is named once. What is
/// wrong is told in the words of Kafka's controller, which looks at the smallest ids first.
///
/// # Errors
/// [`Refusal::InvalidReplicaAssignment`] for an empty list, a node that there is not, or one that
/// is named more than once.
pub fn check_replicas(image: &Image, nodes: &[NodeId]) -> Result<(), Refusal> {
    let refused = |message: String| Err(Refusal::InvalidReplicaAssignment(message));
    if nodes.is_empty() {
        let message = "The manual partition assignment includes an empty replica list.";
        return refused(message.to_owned());
    }
    let mut ids: Vec<i32> = nodes.iter().map(|node| node.0).collect();
    ids.sort_unstable();
    let mut previous = None;
    for id in ids {
        if !image.has_broker(NodeId(id)) {
            return refused(format!(
                "The manual partition assignment includes broker {id}, but no such broker is \
                 registered."
            ));
        }
        if previous.replace(id) == Some(id) {
            return refused(format!(
                "The manual partition assignment includes the broker {id} more than once."
            ));
        }
    }
    Ok(())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_smallest_id_that_is_wrong_is_told() {
        let image = Image::empty();
        let told = |ids: &[i32]| {
            let nodes: Vec<NodeId> = ids.iter().copied().map(NodeId).collect();
            check_replicas(&image, &nodes).map_err(|refusal| refusal.message().to_owned())
        };
        let unknown = |id: i32| {
            Err(format!(
                "The manual partition assignment includes broker {id}, but no such broker is \
                 registered."
            ))
        };
        let twice = "The manual partition assignment includes the broker 0 more than once.";
        assert_eq!(told(&[0]), Ok(()));
        assert_eq!(told(&[3, 2]), unknown(2));
        assert_eq!(told(&[0, -1, 0]), unknown(-1));
        assert_eq!(told(&[2, 0, 0]), Err(twice.to_owned()));
        assert!(told(&[]).is_err());
    }
}
