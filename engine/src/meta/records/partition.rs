//! Who stores and who leads a partition, and the record that changes it in a cluster.

use smallvec::SmallVec;

use super::decoder::{Decoder, put_count};
use crate::types::{LeaderEpoch, NodeId};

/// Replicas of a partition, the preferred leader first.
pub type Replicas = SmallVec<[NodeId; 4]>;

/// The leader of a partition that has none.
pub const NO_LEADER: NodeId = NodeId(-1);

/// What the controller knows about one replica's log. It is stored in a partition's lists.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Standing {
    InSync,
    /// It is outside the ISR, but has every committed record.
    Eligible,
    /// It is the last eligible replica, and its recovery has dropped corrupt records.
    Truncated,
    /// It was the last electable replica when it lost its log, so the partition waits for that log.
    Awaited,
    /// It has lost its log or has an old copy, and has not been in sync since.
    Lost,
    /// It has kept its log, which may lack committed records.
    Lagging,
}

impl Standing {
    pub(crate) fn has_lost_records(self) -> bool {
        matches!(self, Self::Truncated | Self::Awaited | Self::Lost)
    }
}

/// Who keeps and who leads a partition.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct PartitionState {
    /// The leader, or [`NO_LEADER`].
    pub leader: NodeId,
    /// Grows with each change of leader.
    pub leader_epoch: LeaderEpoch,
    /// All replicas. During a reassignment, the new list is followed by those being removed.
    pub replicas: Replicas,
    /// The replicas in sync.
    pub isr: Replicas,
    /// Grows with every change of this state.
    pub partition_epoch: i32,
    /// Replicas outside the ISR that have every committed record (KIP-966). Nothing is committed
    /// while there are any. They are in the order in which they left the ISR.
    pub eligible: Replicas,
    /// Replicas that have lost their log, or have an old copy of it, and have not been in sync
    /// since. The one that was electable for longest is last. It is still eligible if it may only
    /// have lost the end of its log.
    pub emptied: Replicas,
    /// Replicas that a reassignment adds.
    pub adding: Replicas,
    /// Replicas that a reassignment removes once the added ones are in sync.
    pub removing: Replicas,
    /// The leader epoch of the last unclean election.
    pub unclean_epoch: Option<LeaderEpoch>,
}

impl PartitionState {
    /// A new partition that `node` alone keeps.
    #[must_use]
    pub fn new_on(node: NodeId) -> Self {
        let replicas: Replicas = [node].into_iter().collect();
        Self::new(node, LeaderEpoch(0), replicas.clone(), replicas)
    }

    pub(in crate::meta) fn new(
        leader: NodeId,
        epoch: LeaderEpoch,
        replicas: Replicas,
        isr: Replicas,
    ) -> Self {
        Self {
            leader,
            leader_epoch: epoch,
            replicas,
            isr,
            partition_epoch: 0,
            eligible: Replicas::new(),
            emptied: Replicas::new(),
            adding: Replicas::new(),
            removing: Replicas::new(),
            unclean_epoch: None,
        }
    }

    /// How many in-sync replicas `acks=all` needs. As in Kafka, `min.insync.replicas` is capped at
    /// the replication factor. Replicas that are being added do not raise the cap.
    #[must_use]
    pub fn min_isr(&self, configured: usize) -> usize {
        configured.min(self.replicas.len().saturating_sub(self.adding.len())).max(1)
    }

    /// Whether a clean election may choose `node`.
    #[must_use]
    pub fn is_electable(&self, node: NodeId) -> bool {
        self.isr.contains(&node) || self.eligible.contains(&node)
    }

    /// Whether a clean election may choose `node` and nobody else.
    pub(crate) fn depends_on(&self, node: NodeId) -> bool {
        self.is_electable(node) && self.isr.len() + self.eligible.len() == 1
    }

    /// The last eligible replica, if its recovery has dropped corrupt records.
    pub(crate) fn suspect(&self) -> Option<NodeId> {
        self.replica_with(Standing::Truncated)
    }

    pub(crate) fn standing(&self, node: NodeId) -> Standing {
        let has_electable = !self.isr.is_empty() || !self.eligible.is_empty();
        match (self.eligible.contains(&node), self.emptied.contains(&node)) {
            _ if self.isr.contains(&node) => Standing::InSync,
            (true, false) => Standing::Eligible,
            (true, true) => Standing::Truncated,
            (false, true) if !has_electable && self.emptied.last() == Some(&node) => {
                Standing::Awaited
            }
            (false, true) => Standing::Lost,
            (false, false) => Standing::Lagging,
        }
    }

    pub(crate) fn replica_with(&self, standing: Standing) -> Option<NodeId> {
        self.replicas.iter().copied().find(|node| self.standing(*node) == standing)
    }

    /// Takes a replica's eligibility away. If it was the last electable one, it is then awaited.
    pub(in crate::meta) fn mark_incomplete(&mut self, node: NodeId) {
        self.eligible.retain(|other| *other != node);
        self.emptied.retain(|other| *other != node);
        self.emptied.push(node);
    }

    /// If the partition has no leader, the complete replica that left the ISR last. That is its
    /// last leader, unless that one has lost its log while another replica is still eligible.
    #[must_use]
    pub fn last_known_leader(&self) -> Option<NodeId> {
        let last = || self.eligible.last().copied().or(self.replica_with(Standing::Awaited));
        (self.leader == NO_LEADER).then(last)?
    }

    /// Whether a reassignment is in progress.
    #[must_use]
    pub fn is_reassigning(&self) -> bool {
        !self.adding.is_empty() || !self.removing.is_empty()
    }

    /// Appends the fields that a new partition has.
    pub(super) fn put_basic(&self, out: &mut Vec<u8>) {
        out.extend(self.leader.0.to_le_bytes());
        out.extend(self.leader_epoch.0.to_le_bytes());
        put_nodes(out, &self.replicas);
        put_nodes(out, &self.isr);
    }

    pub(super) fn take_basic(rest: &mut Decoder<'_>) -> Result<Self, String> {
        Ok(Self::new(rest.node()?, LeaderEpoch(rest.i32()?), take_nodes(rest)?, take_nodes(rest)?))
    }

    /// Appends all fields.
    pub(super) fn put_full(&self, out: &mut Vec<u8>) {
        self.put_basic(out);
        out.extend(self.partition_epoch.to_le_bytes());
        out.extend(self.unclean_epoch.map_or(-1, |epoch| epoch.0).to_le_bytes());
        for nodes in [&self.eligible, &self.emptied, &self.adding, &self.removing] {
            put_nodes(out, nodes);
        }
    }

    pub(super) fn take_full(rest: &mut Decoder<'_>) -> Result<Self, String> {
        let basic = Self::take_basic(rest)?;
        Ok(Self {
            partition_epoch: rest.i32()?,
            unclean_epoch: Some(LeaderEpoch(rest.i32()?)).filter(|epoch| epoch.0 >= 0),
            eligible: take_nodes(rest)?,
            emptied: take_nodes(rest)?,
            adding: take_nodes(rest)?,
            removing: take_nodes(rest)?,
            ..basic
        })
    }
}

fn put_nodes(out: &mut Vec<u8>, nodes: &Replicas) {
    put_count(out, nodes.len());
    nodes.iter().for_each(|node| out.extend(node.0.to_le_bytes()));
}

fn take_nodes(rest: &mut Decoder<'_>) -> Result<Replicas, String> {
    let count = rest.count(4, usize::from(u16::MAX))?;
    (0..count).map(|_| rest.node()).collect()
}
