//! Replicas whose oldest segments were removed by hand. The partition goes on with the oldest
//! records that any replica has.
//!
//! Such a replica gives up its place in the ISR if the partition can spare it. As a follower, it
//! is copied again if its leader has some of the records. As the leader, it lets only the follower
//! with the oldest records catch up, which then takes over. It gives the records up once every
//! follower has shown that it lacks them too. Retention or DeleteRecords also ends that wait.

use std::{cell::RefCell, collections::BTreeMap};

use super::{faults::Faults, hosted};
use crate::{
    error::{Error, Kind},
    io::Env,
    meta::Image,
    replica::{FollowerLog, Verdict},
    shard::partition::Partition,
    types::{LeaderEpoch, NodeId, Offset, TopicPartition},
};

/// The first of the missing offsets that each follower has, if it has any.
type Offers = BTreeMap<NodeId, Option<Offset>>;

/// What the leaders with a missing start have heard from their followers.
#[derive(Default)]
pub(super) struct MissingStarts {
    offers: RefCell<BTreeMap<(TopicPartition, LeaderEpoch), Offers>>,
}

impl MissingStarts {
    /// Whether the leader may answer a subscription with `verdict` now.
    pub(super) fn admits<E: Env>(
        &self,
        image: &Image,
        partition: &Partition<E>,
        (node, follower): (NodeId, &FollowerLog),
        verdict: Verdict,
    ) -> bool {
        assert!(partition.leads(), "only a leader admits followers");
        let log = partition.log();
        let Some(missing) = log.missing_start() else { return true };
        let Some(state) = hosted(image, partition.id) else { return false };
        let first = follower.start.max(missing.start);
        let offer = (first < follower.end.min(missing.end)).then_some(first);
        let mut all = self.offers.borrow_mut();
        let offers = all.entry((partition.id, partition.epoch())).or_default();
        offers.insert(node, offer);
        let has_heard = |it: &NodeId| *it == image.node_id() || offers.contains_key(it);
        if offer != Some(missing.start) && !state.replicas.iter().all(has_heard) {
            return false;
        }
        let keeps_its_log = match verdict {
            Verdict::Continue => follower.end > missing.end,
            Verdict::Truncate(_, end) => end > missing.end && end >= log.compacted_end(),
            Verdict::Restart => false,
        };
        let start = match offers.values().flatten().min() {
            None => missing.end,
            Some(best) if offer == Some(*best) && keeps_its_log => follower.start,
            Some(_) => return false,
        };
        // The bucket's backup of a compacted topic would lose the records that are given up.
        let tier = partition.tier();
        if start > missing.start && tier.remote().is_some() && tier.remote_records().is_none() {
            return false;
        }
        // A follower with a missing start learns from this that there is nothing older to copy.
        log.give_up_below(start);
        true
    }

    /// Forgets what was heard in leader epochs that have ended.
    pub(super) fn expire(&self, image: &Image) {
        let lasts = |id, epoch| hosted(image, id).is_some_and(|it| it.leader_epoch == epoch);
        self.offers.borrow_mut().retain(|(id, epoch), _| lasts(*id, *epoch));
    }
}

/// The `start` of a follower that is out of sync, if the leader has nothing older, and otherwise 0.
/// Sent back, it deletes nothing, and spares a follower with a missing start a useless copy.
pub(super) fn lacked_by_both<E: Env>(
    image: &Image,
    partition: &Partition<E>,
    follower: NodeId,
    start: Offset,
) -> Offset {
    let is_out = hosted(image, partition.id).is_some_and(|it| !it.is_electable(follower));
    if is_out && start <= partition.log().offsets().log_start() { start } else { Offset(0) }
}

/// Has a follower copied again, unless the records that it is missing are below `leader_start`.
/// Returns whether it had a missing start.
pub(super) fn compare_with_leader<E: Env>(
    faults: &Faults<E>,
    partition: &Partition<E>,
    leader_start: Offset,
) -> bool {
    let Some(missing) = partition.log().missing_start() else { return false };
    if leader_start < missing.end {
        let error = Error::new(Kind::Corrupt, "its oldest segments are missing");
        faults.report_damage(partition, &error);
    } else {
        partition.log().give_up_below(missing.end);
    }
    true
}
