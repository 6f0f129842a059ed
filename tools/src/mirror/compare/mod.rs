//! Compares ranges of the partitions that one source broker and one target broker lead.

mod records;

use std::{
    ops::Range,
    thread,
    time::{Duration, Instant},
};

use millrace_net::client::{
    error::{ClientError, Kind, Result},
    mirror::{Chunk, Connection, Leader},
};
pub(crate) use records::{Digest, Observer, key_hash};

use super::{batches::Batches, budget::Budget};

/// A partition's first fetch is small, because a broker also returns records beyond the range.
const FIRST_FETCH_BYTES: usize = 32 << 10;

/// A broker may answer a few fetches without records, for example while it reads remote storage.
const EMPTY_FETCHES_MAX: u32 = 3;
const FETCH_WAIT_MS: i32 = 250;

const SIDES: [&str; 2] = ["source", "target"];

/// Why work on a partition cannot go on.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) enum Obstacle {
    /// The two sides differ, or one is corrupt.
    Difference(String),
    /// A request failed, and may succeed later.
    Error(ClientError),
}

impl Obstacle {
    /// A state that is expected to pass.
    pub(crate) fn retriable(text: impl Into<String>) -> Self {
        Self::Error(ClientError::new(Kind::Unreachable, text))
    }

    /// An error from `side`.
    pub(crate) fn at(side: &'static str) -> impl Fn(ClientError) -> Self {
        move |error| Self::Error(error.during(side))
    }
}

/// The comparison of one partition. It skips offsets that either side has deleted.
#[derive(Clone, Debug)]
pub(crate) struct Comparison {
    left: Range<i64>,
    is_compacted: bool,
    fetch_bytes: usize,
    empty_fetches: u32,
    obstacle: Option<Obstacle>,
    findings: Findings,
}

/// What a comparison has learned.
#[derive(Clone, Copy, Debug, Default)]
pub(crate) struct Findings {
    /// Whether compaction has left a record on only one side.
    pub is_uneven: bool,
    /// The source's leader epoch of the batch with which the range ends.
    pub last_epoch: Option<i32>,
    /// The highest timestamp that was read from the target, or 0.
    pub newest_ms: i64,
}

/// A comparison with the partition's leaders on the source and on the target.
pub(crate) type Job<'a> = ([Leader; 2], &'a mut Comparison);

impl Comparison {
    pub(crate) fn new(offsets: Range<i64>, is_compacted: bool) -> Self {
        let (empty_fetches, obstacle, findings) = Default::default();
        Self {
            left: offsets,
            is_compacted,
            fetch_bytes: FIRST_FETCH_BYTES,
            empty_fetches,
            obstacle,
            findings,
        }
    }

    /// The first offset that has not been compared.
    pub(crate) fn position(&self) -> i64 {
        self.left.start
    }

    pub(crate) fn is_pending(&self) -> bool {
        !self.left.is_empty() && self.obstacle.is_none()
    }

    /// The result so far. After an error, the comparison can be run again.
    pub(crate) fn take_result(&mut self) -> std::result::Result<Findings, Obstacle> {
        self.empty_fetches = 0;
        self.obstacle.take().map_or(Ok(self.findings), Err)
    }

    fn skip_to(&mut self, start: Result<i64>, side: &'static str, fetched_at: i64) {
        match start {
            Ok(start) if start > fetched_at => self.left.start = self.left.start.max(start),
            Ok(_) => {
                let text = format!("the {side}'s log ends before offset {fetched_at}");
                self.obstacle = Some(Obstacle::Difference(text));
            }
            Err(error) => self.obstacle = Some(Obstacle::at(side)(error)),
        }
    }

    /// `None` if the fetch must be repeated.
    fn batches_of(
        &mut self,
        chunk: Result<Chunk>,
        side: &'static str,
        is_first: bool,
    ) -> std::result::Result<Option<Batches>, Obstacle> {
        let (chunk, from) = (chunk.map_err(Obstacle::at(side))?, self.left.start);
        let Some(offsets) = chunk.offsets else { return Ok(None) };
        let batches = Batches::split(&chunk.records, from).map_err(|reason| {
            Obstacle::Difference(format!("the {side} is corrupt at offset {from}: {reason}"))
        })?;
        if batches.end().is_some() {
            return Ok(Some(batches));
        }
        // Only the first partition of a fetch gets a batch that is above the limits.
        self.empty_fetches += u32::from(is_first);
        if offsets.end <= from || self.empty_fetches > EMPTY_FETCHES_MAX {
            return Err(Obstacle::retriable(format!(
                "the {side} returns no records at offset {from}"
            )));
        }
        Ok(None)
    }

    fn advance(
        &mut self,
        (source, target): (Result<Chunk>, Result<Chunk>),
        is_first: bool,
        observer: &mut Option<Observer<'_>>,
    ) -> std::result::Result<(), Obstacle> {
        let source = self.batches_of(source, SIDES[0], is_first)?;
        let target = self.batches_of(target, SIDES[1], is_first)?;
        let Some((source, target)) = source.zip(target) else { return Ok(()) };
        let end = [source.end(), target.end()].into_iter().flatten().fold(self.left.end, i64::min);
        let compared =
            records::compare([&source, &target], self.left.start..end, self.is_compacted, observer);
        self.findings.is_uneven |= compared.map_err(Obstacle::Difference)?;
        let last = source.list().iter().find(|it| it.header.next_offset().0 == self.left.end);
        self.findings.last_epoch =
            last.map(|it| it.header.partition_leader_epoch.0).filter(|it| *it >= 0);
        let times = target.list().iter().map(|it| it.header.max_timestamp_ms);
        self.findings.newest_ms = times.fold(self.findings.newest_ms, i64::max);
        (self.left.start, self.empty_fetches) = (end, 0);
        Ok(())
    }
}

/// Runs comparisons over two connections that have no request in flight.
pub(crate) struct Comparer<'a> {
    /// To the source and to the target.
    pub connections: [&'a mut Connection; 2],
    pub budget: &'a Budget,
    pub fetch_bytes: usize,
}

impl Comparer<'_> {
    /// Runs `jobs`, which are sorted by topic, until none is pending.
    pub(crate) fn run(
        &mut self,
        jobs: &mut [Job<'_>],
        observer: &mut Option<Observer<'_>>,
    ) -> Result<()> {
        loop {
            let (mut round, mut bytes) = (Vec::new(), 0);
            for job in jobs.iter_mut().filter(|job| job.1.is_pending()) {
                bytes += job.1.fetch_bytes;
                if bytes > self.fetch_bytes && !round.is_empty() {
                    break;
                }
                round.push(job);
            }
            if round.is_empty() {
                return Ok(());
            }
            let pause = self.compare_once(&mut round, observer)?;
            thread::sleep(pause);
        }
    }

    /// Fetches once from each side. Returns the pause that the rate limit asks for.
    fn compare_once(
        &mut self,
        jobs: &mut [&mut Job<'_>],
        observer: &mut Option<Observer<'_>>,
    ) -> Result<Duration> {
        let positions = Vec::from_iter(jobs.iter().map(|job| job.1.position()));
        let [to_source, to_target] = [0, 1].map(|side| {
            let wanted = jobs.iter().map(|job| (&job.0[side], job.1.position(), job.1.fetch_bytes));
            self.connections[side].send_fetch(
                &Vec::from_iter(wanted),
                self.fetch_bytes,
                FETCH_WAIT_MS,
            )
        });
        // One reservation covers both responses, because waiting for a second could deadlock.
        let (budget, fetch_bytes, mut memory) = (self.budget, self.fetch_bytes, None);
        let admit = |bytes: usize| memory = Some(budget.reserve(bytes + bytes.max(fetch_bytes)));
        let source = self.connections[0].receive_fetch(to_source?, admit)?;
        let target = self.connections[1].receive_fetch(to_target?, |_| ())?;
        let bytes = source.iter().flatten().map(|it| it.records.len()).sum();
        for (side, chunks) in [&source, &target].into_iter().enumerate() {
            let is_outside = |at: &usize| chunks[*at].as_ref().is_ok_and(|it| it.is_out_of_range);
            let outside = Vec::from_iter((0..jobs.len()).filter(is_outside));
            let leaders = Vec::from_iter(outside.iter().map(|at| &jobs[*at].0[side]));
            for (start, at) in self.connections[side].log_starts(&leaders)?.into_iter().zip(outside)
            {
                jobs[at].1.skip_to(start, SIDES[side], positions[at]);
            }
        }
        for (at, chunks) in source.into_iter().zip(target).enumerate() {
            let comparison = &mut *jobs[at].1;
            if comparison.is_pending() && comparison.position() == positions[at] {
                comparison.obstacle = comparison.advance(chunks, at == 0, observer).err();
                comparison.fetch_bytes = fetch_bytes.min(comparison.fetch_bytes * 4);
            }
        }
        drop(memory);
        let now = Instant::now();
        Ok(budget.charge(bytes, now).saturating_duration_since(now))
    }
}
