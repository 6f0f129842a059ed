//! The periodic check of a shard's active replicas and of its links.

use std::rc::Rc;

use super::{ControllerRequests, TableChanges, impairments, role_updates::refresh_role};
use crate::{
    io::Env,
    limits::{COPY_PAUSE_MAX_MS, CUT_OFF_LAG_MS, REPLICAS_PER_TURN},
    peer::control::PartitionAction,
    replica::{LagLimits, Leader},
    shard::{
        Shard,
        partition::{
            Partition,
            events::FaultKind,
            role::{Inflow, Outflow},
        },
    },
    types::NodeId,
};

/// One check, and what it has found so far.
struct Tick {
    elapsed_ms: u64,
    limits: LagLimits,
    /// The longest lag of a follower.
    lag_ms: u64,
    requests: ControllerRequests,
}

/// Other tasks run in between if many replicas are active.
pub(super) async fn run<E: Env>(shard: &Shard<E>, elapsed_ms: u64) {
    let (replicator, applied) = (shard.replicator(), shard.applied_version());
    replicator.removed.borrow_mut().retain(|_, version| *version > applied);
    let image = replicator.image();
    let config = image.config();
    let limits = LagLimits {
        blocking_ms: config.cluster.blocking_max_ms.max(replicator.vitals.grace_ms()),
        any_ms: config.cluster.lag_max_ms,
        copy_pause_ms: COPY_PAUSE_MAX_MS,
    };
    replicator.pace.borrow_mut().tick(elapsed_ms, limits.any_ms);
    replicator.impaired.tick(elapsed_ms);
    let mut tick = Tick { elapsed_ms, limits, lag_ms: 0, requests: ControllerRequests::default() };
    let (active, mut without_role) = (shard.inner.partitions.active().take(), Vec::new());
    replicator.vitals.tick();
    for (turn, ids) in active.chunks(REPLICAS_PER_TURN).enumerate() {
        if turn > 0 {
            shard.env().yield_now().await;
            replicator.vitals.tick();
        }
        for partition in ids.iter().filter_map(|id| shard.find(*id)) {
            tick.check(shard, &partition);
            if !partition.leads() && partition.subscription().is_none() {
                without_role.push(partition.id);
            }
        }
    }
    replicator.vitals.set_blocked_leader(tick.lag_ms >= CUT_OFF_LAG_MS);
    let timeout_ms = config.cluster.link_timeout_ms;
    replicator.upstreams.borrow_mut().retain(|_, it| it.tick(elapsed_ms, timeout_ms));
    replicator.downstreams.borrow().clone().iter().for_each(|it| it.tick(elapsed_ms, timeout_ms));
    let without_role: Vec<_> = without_role.into_iter().filter_map(|id| shard.find(id)).collect();
    shard.tell_controller(&without_role, elapsed_ms, tick.requests);
}

impl Tick {
    fn check<E: Env>(&mut self, shard: &Shard<E>, partition: &Rc<Partition<E>>) {
        let (replicator, elapsed_ms, limits) = (shard.replicator(), self.elapsed_ms, self.limits);
        refresh_role(shard, partition);
        replicator.faults.check_log(partition);
        if partition.leads() && shard.is_sick() {
            partition.resign();
        }
        let impairment = impairments::of_directory(shard, partition.directory());
        let must_report = |inflow: &dyn Inflow| {
            impairment.is_some_and(|it| inflow.must_report(it, shard.env().monotonic_ns()))
        };
        match partition.subscription() {
            None if !partition.leads() => shard.update_role(partition, &replicator.image()),
            Some(it) if it.is_stalled() || must_report(&*it) => it.wake(),
            _ => {}
        }
        let offsets = partition.log().offsets();
        let proposal = partition.update_leader(|leader, feeds| {
            let (committed, ack_end) = (offsets.high_watermark(), offsets.ack_end());
            let counts = |node, it| impairments::counts(shard, partition.id, node, it);
            let own = impairment.filter(|it| counts(shard.image().node_id(), *it));
            let reported = |node| replicator.impaired.get(partition.id, node);
            leader.set_impairments(own, |node| reported(node).filter(|it| counts(node, *it)));
            let pace = &mut replicator.pace.borrow_mut();
            let proposal = leader.tick(elapsed_ms, committed, ack_end, limits, pace).cloned();
            self.lag_ms = leader.longest_lag_ms().max(self.lag_ms);
            for feed in feeds.iter() {
                let rate = replicator.rate(partition.id, feed.follower(), leader);
                feed.throttle(rate, elapsed_ms);
            }
            feeds.iter().filter(|it| it.has_news(&offsets)).cloned().for_each(Outflow::wake);
            proposal
        });
        let is_full = partition.log().failure().is_some();
        let should_resign =
            partition.ask_leader(|it| it.should_resign(is_full, limits, &replicator.pace.borrow()));
        if should_resign == Some(true) && replicator.vitals.has_majority() {
            let name = shard.name_of(partition.id);
            crate::notice!("millrace: handing {name} over, because its disk is full or stalled");
            replicator.faults.raise(partition.id, FaultKind::Stale);
        } else if let Some(proposal) = proposal.flatten() {
            let isr = proposal.followers.iter().map(|(node, it)| (node.0, *it)).collect();
            let partition_epoch = proposal.partition_epoch;
            self.requests.push(partition.id, PartitionAction::AlterIsr { partition_epoch, isr });
        } else if let Some((partition_epoch, NodeId(successor))) =
            partition.ask_leader(Leader::successor).flatten()
        {
            self.requests
                .push(partition.id, PartitionAction::HandOver { partition_epoch, successor });
        }
        partition.end_check();
    }
}
