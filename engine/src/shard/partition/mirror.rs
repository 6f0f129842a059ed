//! Enforces the safety rules of `docs/design/mirror.md` on a partition's leader.
//!
//! Each check reads the shard's image at the moment of the append, because a batch may wait first.

use std::{cell::RefCell, rc::Rc};

use crate::{
    batch::Header,
    io::Env,
    log::Log,
    planted::{Bug, is_planted},
    shard::{
        context::Context,
        failure::Failure,
        values::mirror::{MirrorAppend, MirrorSample},
    },
    types::{LeaderEpoch, MirrorEnd, MirrorState, Offset, TopicPartition},
};

/// Decides who may write to a partition that has a mirror, and tracks that mirror's progress.
pub(in crate::shard) struct Mirroring<E: Env> {
    id: TopicPartition,
    context: Rc<Context<E>>,
    leadership: RefCell<Leadership>,
}

/// What one leader remembers about its mirror.
#[derive(Default)]
struct Leadership {
    progress: Option<Progress>,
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

impl Leadership {
    fn progress(&mut self, now_ns: u64) -> &mut Progress {
        self.progress.get_or_insert(Progress {
            source_end: Offset(0),
            is_stopped: false,
            heard_ns: now_ns,
            complete_ns: now_ns,
            pending: None,
        })
    }
}

impl<E: Env> Mirroring<E> {
    pub(super) fn new(id: TopicPartition, context: Rc<Context<E>>) -> Self {
        Self { id, context, leadership: RefCell::default() }
    }

    /// Forgets the mirror's progress.
    pub(super) fn end_leadership(&self) {
        self.leadership.take();
    }

    pub(in crate::shard) fn state(&self) -> MirrorState {
        self.context.image().mirror_state(self.id.topic)
    }

    /// The offset at which this partition was opened, if it was copied.
    fn cut_over_offset(&self) -> Option<Offset> {
        let index = usize::try_from(self.id.partition.0).ok()?;
        self.context.image().mirror(self.id.topic)?.ends.get(index).copied()
    }

    /// Whether a client can have this leader epoch from the source.
    fn is_source_epoch(&self, epoch: LeaderEpoch) -> bool {
        let image = self.context.image();
        image.mirror(self.id.topic).is_some_and(|it| (0..it.first_epoch.0).contains(&epoch.0))
    }

    /// The offset of the cut-over, if it has happened and `epoch` is one of the source's.
    pub(super) fn source_epoch_end(&self, epoch: LeaderEpoch) -> Option<Offset> {
        self.cut_over_offset().filter(|_| self.is_source_epoch(epoch))
    }

    /// Whether the end of this leader epoch is unknown until the cut-over.
    pub(in crate::shard) fn is_epoch_end_pending(&self, epoch: LeaderEpoch) -> bool {
        self.is_source_epoch(epoch) && self.state().awaits_cut_over()
    }

    /// Why a producer must not append this batch now (rules 1 and 6).
    pub(super) fn refuses_producer(&self, header: &Header, log: &Log<E>) -> Option<Failure> {
        let state = self.context.image().mirror(self.id.topic).map(|mirror| mirror.state);
        let is_closed = match state {
            None => false,
            Some(MirrorState::Open) => self.has_open_copied_transaction(log),
            // The application would otherwise send a stored record to the new cluster again.
            Some(MirrorState::Fenced) => header.is_transactional() || !log.is_duplicate(header),
            Some(MirrorState::Copying | MirrorState::Sealed) => {
                !is_planted(Bug::ProduceToMirror) || self.has_open_copied_transaction(log)
            }
        };
        // All clients retry this error, and know that the batch was not stored.
        is_closed.then_some(Failure::NotEnoughReplicas)
    }

    fn has_open_copied_transaction(&self, log: &Log<E>) -> bool {
        let is_open_below = |end| log.first_open_transaction().is_some_and(|it| it < end);
        self.cut_over_offset().is_some_and(is_open_below) && !is_planted(Bug::OpenWithTransaction)
    }

    /// Whether a marker may take an offset. Otherwise it is only acknowledged. In a copy, all open
    /// transactions are the source's, so no coordinator of this cluster may end one.
    pub(super) fn takes_marker(
        &self,
        ends_transaction: bool,
        is_by_operator: bool,
    ) -> Result<bool, Failure> {
        match self.state() {
            MirrorState::Open => Ok(true),
            MirrorState::Fenced => Ok(ends_transaction),
            MirrorState::Sealed => Ok(ends_transaction && is_by_operator),
            MirrorState::Copying if is_by_operator => Err(Failure::Invalid),
            MirrorState::Copying => Ok(false),
        }
    }

    /// Checks that the mirror with this first epoch is the topic's writer (rule 1). `led_epoch` is
    /// the epoch in which this replica leads, if it does. Returns that epoch.
    pub(in crate::shard) fn check_writer(
        &self,
        first_epoch: LeaderEpoch,
        led_epoch: Option<LeaderEpoch>,
    ) -> Result<LeaderEpoch, Failure> {
        // A leader with a lower epoch has not applied the start of the mirror yet.
        let epoch = led_epoch.filter(|it| *it >= first_epoch).ok_or(Failure::NotOwner)?;
        let image = self.context.image();
        let mirror = image.mirror(self.id.topic).filter(|it| it.first_epoch == first_epoch);
        match mirror.map(|mirror| mirror.state) {
            Some(MirrorState::Copying) => Ok(epoch),
            Some(MirrorState::Sealed) if is_planted(Bug::CopyAfterSeal) => Ok(epoch),
            _ => Err(Failure::FencedLeaderEpoch),
        }
    }

    /// The header with which a mirrored batch is appended at `log_end` (rules 1 to 3).
    pub(super) fn admit(
        &self,
        mut header: Header,
        first_epoch: LeaderEpoch,
        led_epoch: Option<LeaderEpoch>,
        log_end: Offset,
    ) -> Result<Header, Failure> {
        let epoch = self.check_writer(first_epoch, led_epoch)?;
        if !is_planted(Bug::KeepSourceEpoch) {
            header.partition_leader_epoch = epoch;
        }
        if is_planted(Bug::CopyAtAnyOffset) {
            header.base_offset = log_end;
        }
        (header.base_offset == log_end).then_some(header).ok_or(Failure::OffsetOutOfRange)
    }

    /// Notes a request to the leader for the metrics, whether its batches were appended or not.
    pub(in crate::shard) fn note_request(&self, request: &MirrorAppend, high_watermark: Offset) {
        let now_ns = self.context.env().monotonic_ns();
        let mut leadership = self.leadership.borrow_mut();
        let progress = leadership.progress(now_ns);
        (progress.heard_ns, progress.is_stopped) = (now_ns, request.is_stopped);
        if let Some(source_end) = request.source_end {
            progress.source_end = source_end;
            let earlier = *progress.pending.get_or_insert((source_end, now_ns));
            for (end, reported_ns) in [earlier, (source_end, now_ns)] {
                if !request.is_stopped && high_watermark >= end {
                    (progress.complete_ns, progress.pending) = (reported_ns, None);
                }
            }
        }
    }

    /// The metrics of a leader, if its topic has a mirror.
    pub(in crate::shard) fn sample(&self, high_watermark: Offset) -> Option<MirrorSample> {
        let state = self.context.image().mirror(self.id.topic)?.state;
        let now_ns = self.context.env().monotonic_ns();
        let mut leadership = self.leadership.borrow_mut();
        if state != MirrorState::Copying {
            leadership.progress = None;
        }
        let progress = leadership.progress(now_ns);
        Some(MirrorSample {
            state,
            lag_records: progress.source_end.max(high_watermark).distance_from(high_watermark),
            lag_ns: now_ns - progress.complete_ns,
            silence_ns: now_ns - progress.heard_ns,
            is_stopped: progress.is_stopped,
        })
    }

    /// What the cut-over must know about a leader's log, which clients can read from `start` on.
    pub(in crate::shard) fn end(
        &self,
        log: &Log<E>,
        start: Offset,
        is_committed: bool,
    ) -> MirrorEnd {
        let image = self.context.image();
        let low_end = image.low_producer_ids_end();
        let lowest_id = (low_end > 0).then(|| log.active_producers().first().map(|it| it.id.0));
        MirrorEnd {
            state: image.mirror(self.id.topic).map(|mirror| mirror.state),
            log_start: start.0,
            log_end: log.offsets().log_end().0,
            is_committed,
            has_open_transaction: log.open_transactions() > 0,
            is_compacting: log.is_compacting(),
            shared_producer_id: lowest_id.flatten().filter(|id| *id < low_end),
        }
    }
}
