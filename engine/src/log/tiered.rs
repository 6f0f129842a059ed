//! The part of [`Log`] that only tiered partitions use.

use std::{rc::Rc, time::Duration};

use crate::{
    batch::{EndMarker, HEADER_BYTES, Header, TimestampedOffset},
    error::{Error, Kind, Result},
    io::{Env, buf::Chain, scheduler::IoClass},
    limits::GROUP_LOAD_PAUSE_MS,
    log::{
        format::snapshot,
        handle::Log,
        maintenance::retention::{self, Binding, LocalRetention},
        producers::Producers,
        read::{Read, timestamps},
        state::Shared,
        state::volume::clock_guard::ClockJump,
    },
    types::{Offset, ProducerId, ProducerIdAndEpoch},
};

/// One segment, as far as uploads and the bucket's retention care.
#[derive(Clone, Copy, Debug)]
pub(crate) struct SegmentSpan {
    pub(crate) base: Offset,
    pub(crate) end: Offset,
    pub(crate) bytes: u64,
    /// The largest record timestamp, or -1.
    pub(crate) max_timestamp_ms: i64,
    /// When it was rolled, or else when the log was opened. `None` for the active segment.
    pub(crate) rolled_ms: Option<i64>,
}

/// Suspends the compaction of a log until it is dropped.
pub(crate) struct CompactionHold<E: Env>(Rc<Shared<E>>);

impl<E: Env> Drop for CompactionHold<E> {
    fn drop(&mut self) {
        self.0.state.borrow_mut().tasks.cleaner.release();
    }
}

impl<E: Env> Log<E> {
    /// The segments that have records at or after `from`, oldest first.
    pub(crate) fn segments_from(&self, from: Offset) -> Vec<SegmentSpan> {
        let segments = &self.shared.state.borrow().segments;
        let first = segments.partition_point(|segment| segment.end <= from);
        let spans = (first..segments.len()).map(|at| SegmentSpan {
            base: segments[at].base,
            end: segments[at].end,
            bytes: segments[at].size,
            max_timestamp_ms: segments[at].max_timestamp_ms(),
            rolled_ms: segments.get(at + 1).map(|next| next.begun_ms()),
        });
        spans.filter(|span| span.bytes > 0).collect()
    }

    /// The producers at the log's end, for work on another thread. No entry is copied.
    pub(crate) fn producer_snapshot(&self) -> ProducerSnapshot {
        ProducerSnapshot(self.shared.state.borrow().producers.clone())
    }

    /// As [`Log::apply_retention`], with `local` in place of the topic's retention.
    pub(crate) async fn apply_local_retention(
        &self,
        now_ms: i64,
        local: LocalRetention,
    ) -> Result<usize> {
        retention::apply_retention(&self.shared, now_ms, Some(local), Binding::default()).await
    }

    /// The jump that [`Log::guarded_wall_ms`] has left out.
    pub(crate) fn clock_jump(&self) -> ClockJump {
        self.shared.volume.clock_jump()
    }

    /// Completes when no compaction is running, and none will start while the result lives.
    pub(crate) async fn hold_compaction(&self) -> CompactionHold<E> {
        self.shared.state.borrow_mut().tasks.cleaner.hold();
        let hold = CompactionHold(self.shared.clone());
        self.shared.changed.wait_for(|| (!self.is_compacting()).then_some(())).await;
        hold
    }

    /// As [`Log::read`], from memory or disk. The result is empty only if no batch is left before
    /// `up_to`, and the read fails if `from` has been deleted.
    pub(crate) async fn read_fully(
        &self,
        from: Offset,
        max_bytes: usize,
        up_to: Offset,
    ) -> Result<Chain> {
        loop {
            let cold = match self.read(from, max_bytes, up_to) {
                Read::Ready(batches) => return Ok(batches),
                Read::Empty => return Ok(Chain::new()),
                Read::OutOfRange => {
                    return Err(Error::new(Kind::Retry, format!("offset {from} is not on disk")));
                }
                Read::Cold(cold) => cold,
            };
            match self.read_cold_or_retry(cold.in_class(IoClass::Background)).await {
                Err(error) if error.kind() == Kind::Retry => {
                    self.shared.env.sleep(Duration::from_millis(GROUP_LOAD_PAUSE_MS)).await;
                }
                read => return read,
            }
        }
    }

    /// The first record of one batch, at or after `start`, whose timestamp is at least `ms`.
    pub(crate) async fn search_batch(
        &self,
        batch: &Chain,
        start: Offset,
        ms: i64,
    ) -> Option<TimestampedOffset> {
        let header = Header::from_chain(batch, 0)?;
        assert_eq!(header.size_bytes(), batch.len(), "it is one whole batch");
        let payload = batch.sub(HEADER_BYTES..batch.len());
        timestamps::find_at_or_after(&self.shared, &header, &payload, start, ms).await
    }
}

/// The state of a log's producers at an offset, built from the batches before it.
#[derive(Clone, Default)]
pub(crate) struct ProducerSnapshot(Producers);

/// A transaction without a marker.
#[derive(Clone, Copy, Debug)]
pub(crate) struct OpenTransaction {
    pub(crate) producer: ProducerIdAndEpoch,
    pub(crate) first_offset: Offset,
}

impl ProducerSnapshot {
    /// The snapshot in the bytes of a `.producers` file, with its offset.
    pub(crate) fn decode(bytes: &[u8]) -> Option<(Self, Offset)> {
        snapshot::decode(bytes).map(|(producers, end)| (Self(producers), end))
    }

    /// The bytes of a `.producers` file at `end`.
    pub(crate) fn encode(&self, end: Offset) -> Vec<u8> {
        snapshot::encode(&self.0, end)
    }

    pub(crate) fn contains(&self, id: ProducerId) -> bool {
        self.0.describe_one(id).is_some()
    }

    /// Takes the next batch, whose records start `payload`.
    pub(crate) fn add(&mut self, header: &Header, payload: &[u8]) {
        self.0.remember(header);
        if let Some(marker) = EndMarker::parse(header, payload) {
            self.0.remember_marker(header, marker);
        }
    }

    /// Forgets the aborted transactions before `end`.
    pub(crate) fn trim(&mut self, end: Offset) {
        self.0.transactions_mut().forget_aborted_before(end);
    }

    /// Keeps the producers that the `log` knows, but no more than every release can read. A replica
    /// that starts from this snapshot refuses the retries of those that either has evicted.
    pub(crate) fn limit_to(&mut self, log: &Self, now_ms: i64) {
        self.0.forget_idle_unless(|id| log.contains(id));
        self.0.add_evicted(log.0.evicted());
        self.0.evict_beyond(crate::limits::PRODUCERS_PER_LOG, now_ms);
    }

    /// Ascending by producer ID.
    pub(crate) fn open_transactions(&self) -> Vec<OpenTransaction> {
        if self.0.transactions().open_count() == 0 {
            return Vec::new();
        }
        let open = self.0.describe().into_iter().filter_map(|it| {
            let producer = ProducerIdAndEpoch { id: it.id, epoch: it.epoch };
            Some(OpenTransaction { producer, first_offset: it.transaction_start? })
        });
        open.collect()
    }
}
