//! Enforces the safety rules of `docs/design/mirror.md` on a partition's leader.
//!
//! Each check reads the shard's image at the moment of the append, because a batch may wait first.

use std::collections::BTreeMap;

use super::{Partition, ProduceReply, Purpose, Wanted};
use crate::{
    batch::{Accepted, Header},
    io::Env,
    limits::REFUSED_PRODUCERS_KEPT,
    log::Appended,
    planted::{AnyBug, is_planted},
    shard::{
        failure::Failure,
        values::mirror::{MirrorAppend, MirrorSample},
    },
    types::{LeaderEpoch, MirrorEnd, MirrorState, Offset, ProducerId},
};

/// What one leader remembers about its mirror and about the producers that wait for the cut-over.
#[derive(Default)]
pub(super) struct Mirroring {
    progress: Option<Progress>,
    /// The epoch and the lowest refused sequence number of each producer. The log takes any number
    /// from a new producer, so a later batch that is in flight at the cut-over could overtake it.
    refused: BTreeMap<ProducerId, (i16, i32)>,
}

#[derive(Clone, Copy)]
struct Progress {
    source_end: Offset,
    is_stopped: bool,
    heard_ns: u64,
    /// The copy has all records that the source had at this time.
    complete_ns: u64,
    /// An end of the source that the copy has yet to reach, and when it was reported.
    pending: Option<(Offset, u64)>,
}

impl Mirroring {
    fn progress(&mut self, now_ns: u64) -> &mut Progress {
        self.progress.get_or_insert(Progress {
            source_end: Offset(0),
            is_stopped: false,
            heard_ns: now_ns,
            complete_ns: now_ns,
            pending: None,
        })
    }

    fn note_refused(&mut self, header: &Header) {
        if header.is_idempotent() && !self.overtakes_refused(header) {
            self.refused.insert(header.producer_id, (header.producer_epoch, header.base_sequence));
            if self.refused.len() > REFUSED_PRODUCERS_KEPT {
                // The lowest ID was given out first.
                self.refused.pop_first();
            }
        }
    }

    /// Whether an earlier batch of the producer was refused.
    fn overtakes_refused(&self, header: &Header) -> bool {
        self.refused.get(&header.producer_id).is_some_and(|&(epoch, first)| {
            header.producer_epoch == epoch && header.base_sequence > first
        })
    }
}

impl<E: Env> Partition<E> {
    pub(in crate::shard) fn mirror_state(&self) -> MirrorState {
        self.context().image().mirror_state(self.id.topic)
    }

    /// The offset at which this partition was opened, if it was copied.
    pub(super) fn cut_over_offset(&self) -> Option<Offset> {
        let index = usize::try_from(self.id.partition.0).ok()?;
        self.context().image().mirror(self.id.topic)?.ends.get(index).copied()
    }

    /// Whether a client can have this leader epoch from the source.
    pub(super) fn is_source_epoch(&self, epoch: LeaderEpoch) -> bool {
        let image = self.context().image();
        image.mirror(self.id.topic).is_some_and(|it| (0..it.first_epoch.0).contains(&epoch.0))
    }

    /// Whether the end of this leader epoch is unknown until the cut-over.
    pub(in crate::shard) fn is_epoch_end_pending(&self, epoch: LeaderEpoch) -> bool {
        self.is_source_epoch(epoch) && self.mirror_state().awaits_cut_over()
    }

    /// Follows the jump of the leader epoch on a single node, which has no roles to do that.
    pub(in crate::shard) fn raise_epoch_if_alone(&self, epoch: LeaderEpoch) {
        if !self.is_replicated() {
            self.epoch.set(epoch.max(self.epoch()));
        }
    }

    /// Why a producer must not append this batch now (rules 1 and 6).
    pub(super) fn mirror_refuses_producer(&self, header: &Header) -> Option<Failure> {
        let state = self.context().image().mirror(self.id.topic).map(|mirror| mirror.state);
        let is_closed = match state {
            None => false,
            Some(MirrorState::Open) => self.has_open_copied_transaction(),
            // The application would otherwise send a stored record to the new cluster again.
            Some(MirrorState::Fenced) => {
                header.is_transactional() || !self.log().is_duplicate(header)
            }
            Some(MirrorState::Copying | MirrorState::Sealed) => {
                !is_planted(AnyBug::ProduceToMirror) || self.has_open_copied_transaction()
            }
        };
        let mut mirroring = self.mirroring.borrow_mut();
        if is_closed {
            mirroring.note_refused(header);
            // All clients retry this error, and know that the batch was not stored.
            return Some(Failure::NotEnoughReplicas);
        }
        (mirroring.overtakes_refused(header) && self.log().producer(header.producer_id).is_none())
            .then_some(Failure::OutOfOrderSequence)
    }

    /// Called after the append of a producer's batch. From now on, the log checks its order.
    pub(super) fn forget_refused(&self, producer: ProducerId) {
        self.mirroring.borrow_mut().refused.remove(&producer);
    }

    fn has_open_copied_transaction(&self) -> bool {
        let is_open_below = |end| self.log().first_open_transaction().is_some_and(|it| it < end);
        self.cut_over_offset().is_some_and(is_open_below)
            && !is_planted(AnyBug::OpenWithTransaction)
    }

    /// Whether a marker may take an offset. Otherwise it is only acknowledged. In a copy, all open
    /// transactions are the source's, so no coordinator of this cluster may end one.
    pub(super) fn mirror_takes_marker(
        &self,
        ends_transaction: bool,
        is_by_operator: bool,
    ) -> Result<bool, Failure> {
        match self.mirror_state() {
            MirrorState::Open => Ok(true),
            MirrorState::Fenced => Ok(ends_transaction),
            MirrorState::Sealed => Ok(ends_transaction && is_by_operator),
            MirrorState::Copying if is_by_operator => Err(Failure::Invalid),
            MirrorState::Copying => Ok(false),
        }
    }

    /// Replies when the current log end is committed.
    pub(in crate::shard) fn acknowledge_end(&self, reply: ProduceReply) {
        let last = self.log().offsets().log_end().plus(-1);
        match self.refusal(-1).or_else(|| Some(self.log().failure()?.kind().into())) {
            Some(failure) => self.answer(reply, Err(failure)),
            None => self.appended(self.stored_at(last, last), -1, reply),
        }
    }

    fn stored_at(&self, base_offset: Offset, last_offset: Offset) -> Appended {
        let log_start = self.log().offsets().log_start();
        Appended { base_offset, last_offset, log_append_time_ms: -1, log_start, duplicate: false }
    }

    /// Checks that the mirror with this first epoch is the topic's writer (rule 1).
    pub(in crate::shard) fn check_mirror(&self, first_epoch: LeaderEpoch) -> Result<(), Failure> {
        // A leader with a lower epoch has not applied the start of the mirror yet.
        if !self.leads() || self.epoch() < first_epoch {
            return Err(Failure::NotOwner);
        }
        let image = self.context().image();
        let mirror = image.mirror(self.id.topic).filter(|it| it.first_epoch == first_epoch);
        match mirror.map(|mirror| mirror.state) {
            Some(MirrorState::Copying) => Ok(()),
            Some(MirrorState::Sealed) if is_planted(AnyBug::CopyAfterSeal) => Ok(()),
            _ => Err(Failure::FencedLeaderEpoch),
        }
    }

    /// As [`Partition::produce`] with `acks=all`, for a batch that keeps its offsets.
    pub(in crate::shard) fn produce_mirrored(
        &self,
        batch: Accepted,
        first_epoch: LeaderEpoch,
        now_ms: i64,
        reply: ProduceReply,
    ) {
        let acks = if is_planted(AnyBug::AcknowledgeUncommittedCopy) { 0 } else { -1 };
        let purpose = Some(Box::new(Purpose::Mirrored(first_epoch)));
        self.enqueue(Wanted { batch, acks, now_ms, reply, purpose });
    }

    /// As [`Partition::append`], for a mirrored batch (rules 2 and 3).
    pub(super) fn append_mirrored(
        &self,
        wanted: Wanted,
        first_epoch: LeaderEpoch,
    ) -> Option<Wanted> {
        let (log, mut header) = (self.log(), wanted.batch.header);
        if !is_planted(AnyBug::KeepSourceEpoch) {
            header.partition_leader_epoch = self.epoch();
        }
        if is_planted(AnyBug::CopyAtAnyOffset) {
            header.base_offset = log.offsets().log_end();
        }
        let is_misplaced = header.base_offset != log.offsets().log_end();
        let refusal = self.check_mirror(first_epoch).err();
        if let Some(failure) = refusal.or(is_misplaced.then_some(Failure::OffsetOutOfRange)) {
            self.answer(wanted.reply, Err(failure));
            return None;
        }
        self.context().pool().grow_for_batch(header.size_bytes());
        let result = log.append_mirrored(&header, &wanted.batch.payload, wanted.now_ms);
        self.conclude(
            wanted,
            result.map(|()| self.stored_at(header.base_offset, header.last_offset())),
        )
    }

    /// Notes a request of the mirror for the metrics, whether its batches were appended or not.
    pub(in crate::shard) fn note_mirror_request(&self, request: &MirrorAppend) {
        if !self.leads() {
            return;
        }
        let now_ns = self.context().env().monotonic_ns();
        let mut mirroring = self.mirroring.borrow_mut();
        let progress = mirroring.progress(now_ns);
        (progress.heard_ns, progress.is_stopped) = (now_ns, request.is_stopped);
        if let Some(source_end) = request.source_end {
            progress.source_end = source_end;
            let high_watermark = self.log().offsets().high_watermark();
            let earlier = *progress.pending.get_or_insert((source_end, now_ns));
            for (end, reported_ns) in [earlier, (source_end, now_ns)] {
                if !request.is_stopped && high_watermark >= end {
                    (progress.complete_ns, progress.pending) = (reported_ns, None);
                }
            }
        }
    }

    /// The metrics of this replica, if it leads and has a mirror.
    pub(in crate::shard) fn sample_mirror(&self) -> Option<MirrorSample> {
        let state = self.context().image().mirror(self.id.topic).filter(|_| self.leads())?.state;
        let now_ns = self.context().env().monotonic_ns();
        let mut mirroring = self.mirroring.borrow_mut();
        if state != MirrorState::Copying {
            mirroring.progress = None;
        }
        let progress = mirroring.progress(now_ns);
        let high_watermark = self.log().offsets().high_watermark();
        Some(MirrorSample {
            state,
            lag_records: progress.source_end.max(high_watermark).distance_from(high_watermark),
            lag_ns: now_ns - progress.complete_ns,
            silence_ns: now_ns - progress.heard_ns,
            is_stopped: progress.is_stopped,
        })
    }

    pub(in crate::shard) fn mirror_end(&self) -> Result<MirrorEnd, Failure> {
        let (log, image) = (self.log(), self.context().image());
        if !self.leads() {
            return Err(Failure::NotOwner);
        }
        if log.may_have_lost_its_end() {
            return Err(Failure::Storage);
        }
        let (offsets, low_end) = (log.offsets(), image.low_producer_ids_end());
        // A follower that has not reported to this leader may still have a longer log.
        let is_confirmed = self.ask_leader(|it| it.commit_limit() >= offsets.log_end());
        let lowest_id = (low_end > 0).then(|| log.active_producers().first().map(|it| it.id.0));
        Ok(MirrorEnd {
            state: image.mirror(self.id.topic).map(|mirror| mirror.state),
            log_start: self.readable_start().unwrap_or_default().0,
            log_end: offsets.log_end().0,
            is_committed: self.is_settled() && is_confirmed.unwrap_or(true),
            has_open_transaction: log.open_transactions() > 0,
            is_compacting: log.is_compacting(),
            shared_producer_id: lowest_id.flatten().filter(|id| *id < low_end),
        })
    }
}
