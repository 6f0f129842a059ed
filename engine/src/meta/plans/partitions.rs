//! Plans the admin commands that exist only in a cluster: reassignments, elections on request, and
//! unregistering a broker.

use std::collections::BTreeMap;

use super::{
    assignment::{check_replicas, check_take_replicas},
    command::{PartitionChange, PartitionRefusal, Refusal},
    election::{Election, KnownLogs},
    plan::{Plan, PlanOutcome},
    reassignment,
};
use crate::{
    meta::{
        image::{Topic, state::State},
        records::{
            partition::{NO_LEADER, PartitionState},
            record::Record,
        },
    },
    types::{NodeId, TopicId, TopicPartition},
};

impl State {
    pub(super) fn plan_partitions(&self, wanted: &[(TopicPartition, PartitionChange)]) -> Plan {
        let mut changed: BTreeMap<TopicId, BTreeMap<u32, PartitionState>> = BTreeMap::new();
        let mut plan_one = |(id, change): &(TopicPartition, PartitionChange)| {
            let index = id.partition.0.unsigned_abs();
            let topic = self.image().topic_by_id(id.topic);
            let topic = topic.ok_or(PartitionRefusal::UnknownPartition)?;
            let stored = topic.partition(id.partition).ok_or(PartitionRefusal::UnknownPartition)?;
            let before = changed.get(&id.topic).and_then(|it| it.get(&index)).unwrap_or(stored);
            let mut after = self.changed_partition(topic, before, change)?;
            if after != *before {
                after.partition_epoch += 1;
                after.leader_epoch.0 += i32::from(after.leader != before.leader);
                changed.entry(id.topic).or_default().insert(index, after);
            }
            Ok(())
        };
        let results = wanted.iter().map(&mut plan_one).collect();
        let records = changed.into_iter().map(|(id, changes)| Record::PartitionsChanged {
            id,
            changes: changes.into_iter().collect(),
        });
        let answer = PlanOutcome::Partitions(results);
        Plan { records: records.collect(), validate_only: false, answer }
    }

    fn changed_partition(
        &self,
        topic: &Topic,
        state: &PartitionState,
        change: &PartitionChange,
    ) -> Result<PartitionState, PartitionRefusal> {
        match change {
            PartitionChange::Reassign { replicas, may_resize } => {
                let invalid = |text: &str| PartitionRefusal::InvalidAssignment(text.to_owned());
                check_replicas(self.image(), replicas).map_err(|it| invalid(it.message()))?;
                let added = replicas.iter().filter(|node| !state.replicas.contains(node));
                check_take_replicas(self.image(), added).map_err(|it| invalid(it.message()))?;
                if !may_resize && replicas.len() != state.replicas.len() - state.removing.len() {
                    return Err(PartitionRefusal::ReplicationFactorChanged);
                }
                Ok(reassignment::begin(state, replicas))
            }
            PartitionChange::CancelReassignment if state.is_reassigning() => {
                Ok(reassignment::cancel(state))
            }
            PartitionChange::CancelReassignment => Err(PartitionRefusal::NoReassignment),
            PartitionChange::ElectPreferred => match state.replicas.first() {
                Some(first) if *first == state.leader => Err(PartitionRefusal::ElectionNotNeeded),
                Some(first) if self.broker().cluster.nodes.is_drained(*first) => {
                    Err(PartitionRefusal::PreferredLeaderNotAvailable)
                }
                Some(first) if state.isr.contains(first) => {
                    Ok(PartitionState { leader: *first, ..state.clone() })
                }
                _ => Err(PartitionRefusal::PreferredLeaderNotAvailable),
            },
            PartitionChange::ElectUnclean if state.leader == NO_LEADER => {
                let mut after = state.clone();
                // The controller knows the logs, and corrects this choice before it commits it.
                let (alive, logs) = (&self.image().unfenced_brokers(), &KnownLogs::default());
                Election { image: self.image(), topic, alive, logs, allows_unclean: true }
                    .decide(state)
                    .apply(&mut after);
                let is_elected = after.leader != NO_LEADER;
                is_elected.then_some(after).ok_or(PartitionRefusal::NoReplicaAvailable)
            }
            PartitionChange::ElectUnclean => Err(PartitionRefusal::ElectionNotNeeded),
        }
    }

    pub(super) fn plan_unregister(&self, node: NodeId) -> Result<Plan, Refusal> {
        let refuse = |why: &str| Err(Refusal::InvalidRequest(format!("Broker {} {why}", node.0)));
        let mut partitions = self.image().topics().flat_map(|topic| &topic.partitions);
        match self.image().broker(node) {
            None => refuse("is not registered."),
            Some(broker) if !broker.is_fenced => refuse("is running and cannot be unregistered."),
            Some(_) if partitions.any(|state| state.replicas.contains(&node)) => {
                refuse("still has replicas. Reassign them first.")
            }
            Some(_) => Ok(Plan::new(Record::BrokerRemoved(node), false, PlanOutcome::Unregistered)),
        }
    }
}
