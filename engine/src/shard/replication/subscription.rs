//! A follower's side of one subscription: it appends what the leader sends, and reports how far it
//! has stored the log.
//!
//! Batches that the log cannot take yet wait here and keep their credit. If the log is out of
//! space, the subscription ends, so that it does not hold up the other partitions of the link.
//! Until there is space, further ones only ask for the log start, which DeleteRecords may raise.

use std::{
    cell::{Cell, RefCell},
    collections::VecDeque,
    rc::{Rc, Weak},
};

use super::{
    impairments, missing_start::compare_with_leader, repair::RepairKind, upstream::Upstream,
    window::CatchUpGoal,
};
use crate::{
    batch::{HEADER_BYTES, Header},
    error::Kind,
    io::{
        Env,
        buf::{Chain, TailBuf},
    },
    limits::{FULL_FOLLOWER_POLL, IMPAIRMENT_REPORT_NS},
    log::AppendError,
    peer::replication::{Subscribe, ToFollower, ToLeader},
    planted::{Bug, is_planted},
    replica,
    shard::{
        Shard,
        partition::{Partition, role::Inflow},
    },
    types::{Impairment, LeaderEpoch, Offset},
};

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Phase {
    /// The request is still to be sent on the current connection.
    New,
    Requested,
    /// The log is being prepared for gaps.
    Preparing,
    Copying,
    /// The log is out of space. The request was withdrawn at once, so no batches are sent.
    Polling,
    Ended,
}

/// See the module.
pub(super) struct Subscription<E: Env> {
    session: u64,
    /// The incarnation of the leader.
    leader: u64,
    partition: Weak<Partition<E>>,
    upstream: Weak<Upstream<E>>,
    phase: Cell<Phase>,
    unappended: RefCell<VecDeque<Chain>>,
    /// The acknowledged end and the log start that were reported last.
    reported: Cell<Option<(Offset, Offset)>>,
    leader_start: Cell<Offset>,
    /// The leader epoch since which the leader has been in sync without a restart.
    leader_since: Cell<Option<LeaderEpoch>>,
    /// The log start that is durable, while a higher one is being stored.
    stored_start: Cell<Option<Offset>>,
    /// The state of the disk that was reported last, and when.
    impairment: Cell<Option<(Impairment, u64)>>,
    is_queued: Cell<bool>,
    goal: CatchUpGoal,
}

impl<E: Env> Subscription<E> {
    pub(super) fn start(
        session: u64,
        leader: u64,
        partition: &Rc<Partition<E>>,
        upstream: &Rc<Upstream<E>>,
    ) -> Rc<Self> {
        assert!(partition.is_replicated(), "only a cluster member follows");
        let subscription = Rc::new(Self {
            session,
            leader,
            partition: Rc::downgrade(partition),
            upstream: Rc::downgrade(upstream),
            phase: Cell::new(Phase::New),
            unappended: RefCell::default(),
            reported: Cell::new(None),
            leader_start: Cell::default(),
            leader_since: Cell::new(None),
            stored_start: Cell::new(None),
            impairment: Cell::new(None),
            is_queued: Cell::new(false),
            goal: CatchUpGoal::default(),
        });
        upstream.add(session, subscription.clone());
        subscription.request_turn();
        subscription
    }

    fn partition(&self) -> Option<Rc<Partition<E>>> {
        self.partition.upgrade().filter(|_| !self.has_ended())
    }

    pub(super) fn has_ended(&self) -> bool {
        self.phase.get() == Phase::Ended
    }

    /// Ends it now if the newest image has another leader epoch.
    pub(super) fn refresh_role(&self, shard: &Shard<E>) {
        self.partition().inspect(|partition| super::role_updates::refresh_role(shard, partition));
    }

    /// Asks its link for a turn.
    pub(super) fn request_turn(self: &Rc<Self>) {
        if let Some(upstream) = self.upstream.upgrade().filter(|_| !self.is_queued.replace(true)) {
            upstream.queue(self.clone());
        }
    }

    /// The connection has broken.
    pub(super) fn disconnect(self: &Rc<Self>) {
        match self.phase.get() {
            // The task of such a phase must not find the next connection's phase.
            Phase::Preparing | Phase::Polling => {
                self.partition().iter().for_each(|partition| partition.resign())
            }
            _ => {
                self.partition().inspect(|partition| partition.invalidate_watchers());
                self.phase.set(Phase::New);
                self.unappended.take();
                self.reported.set(None);
                self.request_turn();
            }
        }
    }

    /// The message that follows the request of a log that is out of space, in the same frame.
    pub(super) fn withdrawal(self: &Rc<Self>, shard: &Shard<E>) -> Option<ToLeader> {
        (self.phase.get() == Phase::Polling).then_some(())?;
        let (subscription, env) = (self.clone(), shard.env().clone());
        shard.env().spawn(async move {
            env.sleep(FULL_FOLLOWER_POLL).await;
            subscription.partition().inspect(|partition| partition.resign());
        });
        Some(ToLeader::Unsubscribe { session: self.session })
    }

    /// The message that the log is on an impaired disk, if it is due. It precedes each request.
    pub(super) fn impairment_report(&self, shard: &Shard<E>) -> Option<ToLeader> {
        let partition = self.partition()?;
        let impairment = impairments::of_directory(shard, partition.directory())?;
        let now_ns =
            Some(shard.env().monotonic_ns()).filter(|it| self.must_report(impairment, *it))?;
        self.impairment.set(Some((impairment, now_ns)));
        Some(ToLeader::Impaired {
            topic: partition.id.topic.0,
            partition: partition.id.partition.0,
            node: shard.image().node_id().0,
            is_stalled: impairment == Impairment::Stalled,
        })
    }

    /// Appends what waits, and returns what the leader is to be told.
    pub(super) fn take_turn(self: &Rc<Self>, shard: &Shard<E>) -> Option<ToLeader> {
        self.is_queued.set(false);
        self.refresh_role(shard);
        self.append_waiting(shard);
        let (partition, session) = (self.partition()?, self.session);
        let (log, id) = (partition.log(), partition.id);
        let offsets = log.offsets();
        if self.phase.get() == Phase::New {
            self.phase.set(if log.failure().is_some() { Phase::Polling } else { Phase::Requested });
            return Some(ToLeader::Subscribe(Subscribe {
                session,
                topic: id.topic.0,
                partition: id.partition.0,
                leader_epoch: partition.epoch().0,
                node: shard.image().node_id().0,
                incarnation: shard.replicator().options.incarnation,
                log_start: offsets.log_start().0,
                log_end: offsets.log_end().0,
                last_epoch: log.latest_epoch().map_or(-1, |epoch| epoch.0),
                copied_under: partition.copied_under(self.leader).map_or(-1, |end| end.0),
            }));
        }
        (self.phase.get() == Phase::Copying).then(|| self.adopt_start(shard, &partition))?;
        // It must not join the ISR before its start has been compared with the leader's.
        log.missing_start().is_none().then_some(())?;
        let report = (offsets.ack_end(), self.stored_start.get().unwrap_or(offsets.log_start()));
        assert!(report.0 <= offsets.log_end(), "only the log is acknowledged");
        let is_news = self.reported.replace(Some(report)) != Some(report);
        is_news.then_some(ToLeader::Ack { session, ack_end: report.0.0, log_start: report.1.0 })
    }

    /// Takes a message of the leader. `batches` are those of a `Records` message.
    pub(super) fn take(self: &Rc<Self>, shard: &Shard<E>, message: ToFollower, batches: Chain) {
        let Some(partition) = self.partition() else { return };
        let log = partition.log();
        match message {
            ToFollower::Accepted { .. } if self.phase.get() == Phase::Polling => {}
            ToFollower::Accepted { compacted_end, .. } => self.accept(shard, Offset(compacted_end)),
            ToFollower::Reply { .. } | ToFollower::Response { .. } => {
                unreachable!("a reply has no session")
            }
            ToFollower::InSyncSince { epoch, .. } => {
                self.leader_since.set(Some(LeaderEpoch(epoch)))
            }
            ToFollower::Restart { log_start, .. } => {
                if !shard.replicator().refusals.refuses_to_restart(&partition, Offset(log_start)) {
                    self.restart(shard, &partition, Offset(log_start));
                }
            }
            ToFollower::Truncate { epoch, end, log_start, .. } => {
                self.truncate(
                    shard,
                    &partition,
                    (LeaderEpoch(epoch), Offset(end)),
                    Offset(log_start),
                );
            }
            ToFollower::Records { high_watermark, log_start, .. } => {
                partition.count_work(batches.len(), 0);
                self.unappended.borrow_mut().push_back(batches);
                partition.mark_active();
                self.goal.observe(Offset(high_watermark), shard.env().monotonic_ns());
                if compare_with_leader(&shard.replicator().faults, &partition, Offset(log_start)) {
                    self.request_turn();
                }
                self.append_waiting(shard);
                // What waits must not keep the shared receive buffers.
                self.unappended.borrow_mut().back_mut().into_iter().for_each(copy_out);
                if self.partition().is_some() {
                    log.set_commit_limit(Offset(high_watermark));
                    self.leader_start.set(Offset(log_start));
                    if partition.tier().gate().may_adopt(Offset(log_start)) {
                        self.adopt_start(shard, &partition);
                    }
                    if shard.replicator().repairs.pauses_copy(&partition) {
                        partition.resign();
                    }
                }
                if is_planted(Bug::FollowOldLeader) {
                    self.request_turn();
                }
            }
        }
    }

    /// The leader's log starts at `start`, and the last epoch that both may share ends at `end`.
    fn truncate(
        &self,
        shard: &Shard<E>,
        partition: &Partition<E>,
        (epoch, end): (LeaderEpoch, Offset),
        start: Offset,
    ) {
        let (replicator, log) = (shard.replicator(), partition.log());
        let own_end = log.epoch_end(epoch).map(|(_, end)| end);
        let kept_end = own_end.unwrap_or_default().min(end).max(start);
        if replicator.refusals.refuses_to_drop(partition, kept_end) {
            return;
        }
        replicator.proofs.judge_tail(partition, kept_end, self.leader_since.get());
        let point = replica::truncation_point(end, own_end, log.truncation_points());
        let repair = point.map_or(RepairKind::Restart(start), RepairKind::Truncate);
        replicator.repairs.schedule(partition, repair, shard);
    }

    fn restart(&self, shard: &Shard<E>, partition: &Partition<E>, start: Offset) {
        let replicator = shard.replicator();
        let follows = !partition.leads() || is_planted(Bug::FollowOldLeader);
        assert!(follows, "only a follower discards its log");
        replicator.proofs.judge_log(&replicator.image(), partition, start, self.leader_since.get());
        shard.replicator().repairs.schedule(partition, RepairKind::Restart(start), shard);
    }

    fn accept(self: &Rc<Self>, shard: &Shard<E>, compacted_end: Offset) {
        let Some(partition) = self.partition() else { return };
        shard.replicator().refusals.resolve(partition.id);
        shard.replicator().proofs.note_leader(&partition, self.leader_since.get());
        let is_dense = compacted_end <= partition.log().offsets().log_end();
        partition.note_copy((!is_dense).then_some((self.leader, compacted_end)));
        self.phase.set(if is_dense { Phase::Copying } else { Phase::Preparing });
        if is_dense {
            return self.request_turn();
        }
        let subscription = self.clone();
        shard.env().spawn(async move {
            let adopted = partition.log().adopt_compacted_end(compacted_end).await;
            match (subscription.phase.get(), adopted) {
                (Phase::Preparing, Ok(())) => subscription.phase.set(Phase::Copying),
                (Phase::Preparing, Err(_)) => partition.resign(),
                _ => {}
            }
            subscription.request_turn();
        });
    }

    fn append_waiting(&self, shard: &Shard<E>) {
        let Some((partition, upstream)) = self.partition().zip(self.upstream.upgrade()) else {
            return;
        };
        while self.phase.get() == Phase::Copying && !partition.append_pause.is_on() {
            let Some(batches) = self.unappended.borrow_mut().pop_front() else { return };
            partition.log().catch_up_to(self.goal.offset());
            let (appended, refusal) = append_all(shard, &partition, &batches);
            upstream.return_credit(appended);
            let Some(refusal) = refusal else { continue };
            self.unappended.borrow_mut().push_front(batches.sub(appended..batches.len()));
            match refusal {
                AppendError::Busy => {}
                AppendError::Failed(error) if error.kind() == Kind::Invalid => {
                    crate::notice!("millrace: {}: {error}", shard.name_of(partition.id));
                    self.restart(shard, &partition, self.leader_start.get());
                }
                _ => partition.resign(),
            }
            return;
        }
    }

    /// Deletes the records that the leader says to delete, as far as they are committed here.
    fn adopt_start(self: &Rc<Self>, shard: &Shard<E>, partition: &Rc<Partition<E>>) {
        let offsets = partition.log().offsets();
        let start = self.leader_start.get().min(offsets.high_watermark());
        if start <= partition.log().requested_start() || self.stored_start.get().is_some() {
            return;
        }
        if !partition.tier().gate().may_adopt(self.leader_start.get()) {
            return;
        }
        self.stored_start.set(Some(offsets.log_start()));
        let (subscription, partition) = (self.clone(), partition.clone());
        shard.env().spawn_background(async move {
            let change = partition.append_pause.change().await;
            if subscription.partition().is_some() {
                let _a_failure_ends_the_log = partition.log().delete_records(start).await;
            }
            drop(change);
            subscription.stored_start.set(None);
            subscription.request_turn();
            if partition.tier().remote_records().is_some() {
                let _the_next_check_reports_it = partition.tier().retention().apply().await;
                partition.mark_changed();
            }
        });
    }
}

impl<E: Env> Inflow for Subscription<E> {
    fn end(&self) {
        self.partition().inspect(|partition| partition.log().catch_up_to(Offset(0)));
        self.phase.set(Phase::Ended);
        if let Some(upstream) = self.upstream.upgrade() {
            upstream.remove(self.session, self.unappended.take().iter().map(Chain::len).sum());
        }
    }

    fn is_copying(&self) -> bool {
        self.phase.get() == Phase::Copying
    }

    fn is_stalled(&self) -> bool {
        !self.unappended.borrow().is_empty()
    }

    fn must_report(&self, impairment: Impairment, now_ns: u64) -> bool {
        let is_known = |(it, ns)| it == impairment && now_ns < ns + IMPAIRMENT_REPORT_NS;
        self.phase.get() == Phase::New || !self.impairment.get().is_some_and(is_known)
    }

    fn wake(self: Rc<Self>) {
        self.request_turn();
    }
}

/// Returns how many bytes were appended, and why the rest was not.
fn append_all<E: Env>(
    shard: &Shard<E>,
    partition: &Partition<E>,
    batches: &Chain,
) -> (usize, Option<AppendError>) {
    let (log, mut at) = (partition.log(), 0);
    while let Some(header) = Header::from_chain(batches, at) {
        let end = at + header.size_bytes();
        shard.pool().grow_for_batch(header.size_bytes());
        if let Err(refusal) = log.append_replicated(&header, &batches.sub(at + HEADER_BYTES..end)) {
            return (at, Some(refusal));
        }
        at = end;
    }
    (at, None)
}

fn copy_out(batches: &mut Chain) {
    let mut own = TailBuf::unpooled(batches.len());
    own.append_all(batches);
    *batches = Chain::from(own.freeze());
}
