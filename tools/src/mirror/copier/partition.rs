//! One partition in a lane: it copies, or waits for its next check after any error.

use std::{
    ops::Range,
    time::{Duration, Instant},
};

use millrace_net::client::{
    error::{self, ClientError},
    mirror::{Append, Appended, Chunk},
};

use super::{
    context::{Context, Route},
    cursor::{Cursor, Fetched, corrupt},
};
use crate::mirror::{checkpoints::Checkpoint, compare::Obstacle, warnings::warn};

/// How often the target hears of an idle partition.
const HEARTBEAT: Duration = Duration::from_secs(2);

/// The first pause after an error. It doubles a few times, and then the error is reported.
const BACKOFF: Duration = Duration::from_millis(100);
const BACKOFF_DOUBLINGS: u32 = 4;

/// A source that reads remote storage may return nothing a few times.
const STALLS_MAX: u32 = 20;

/// The pause after another mirror was faster. This one is then a standby that reads little.
const STANDBY: Duration = Duration::from_millis(500);

#[derive(Debug)]
pub(crate) struct Partition {
    route: Route,
    /// `None` until the partition has passed its check.
    cursor: Option<Cursor>,
    /// When the next check is due or, with a cursor, the next heartbeat.
    due: Instant,
    failures: u32,
    /// Fetches in a row that started with this partition and returned none of its records.
    stalls: u32,
    /// After a rejected append: its end, and the number of batches per append up to there. Halving
    /// that number finds the bad batch, and copies all before it.
    bisection: Option<(i64, usize)>,
}

/// An append that awaits its result.
#[derive(Debug)]
pub(crate) struct Receipt {
    from: i64,
    batches: usize,
    skipped: i64,
    checkpoint: Checkpoint,
}

impl Partition {
    pub(crate) fn new(route: Route) -> Self {
        Self { route, cursor: None, due: Instant::now(), failures: 0, stalls: 0, bisection: None }
    }

    pub(crate) fn route(&self) -> &Route {
        &self.route
    }

    /// `None` unless it is copying.
    pub(crate) fn fetch_offset(&self) -> Option<i64> {
        // A restart must know when the copy of a compacted topic began.
        let may_begin = self.route.tombstone_ms.is_none() || self.route.progress.is_stored();
        let cursor =
            self.cursor.as_ref().filter(|_| may_begin && !self.route.progress.is_stopped());
        cursor.map(Cursor::fetch_offset)
    }

    pub(crate) fn is_behind(&self) -> bool {
        self.cursor.as_ref().is_some_and(|it| it.checkpoint().offset < it.checkpoint().source_end)
    }

    pub(crate) fn needs_check(&self, now: Instant) -> bool {
        self.cursor.is_none() && self.due <= now && !self.route.progress.is_stopped()
    }

    /// Ignores the responses that are in flight, and has the partition checked after `pause`.
    pub(crate) fn check_after(&mut self, pause: Duration) {
        (self.cursor, self.due) = (None, Instant::now() + pause);
    }

    pub(crate) fn fail(&mut self, context: &Context, error: &ClientError) {
        self.check_after(BACKOFF * (1 << self.failures));
        if self.failures == BACKOFF_DOUBLINGS {
            context.retries.report(&format!("copy {}", self.route.name()), error);
        }
        self.failures = BACKOFF_DOUBLINGS.min(self.failures + 1);
        self.route.progress.interrupt(error.is_authorization_failure().then(|| error.to_string()));
        context.request_metadata();
    }

    fn stop(&mut self, reason: String) {
        self.cursor = None;
        self.route.progress.stop(reason);
    }

    pub(crate) fn on_checked(&mut self, context: &Context, verdict: Result<Cursor, Obstacle>) {
        match verdict {
            Ok(cursor) => {
                self.route.progress.advance(cursor.checkpoint().clone());
                self.cursor = Some(cursor);
            }
            Err(Obstacle::Difference(reason)) => self.stop(reason),
            Err(Obstacle::Error(error)) => self.fail(context, &error),
        }
    }

    /// Returns what to send to the target, if anything.
    pub(crate) fn on_fetched(
        &mut self,
        context: &Context,
        chunk: error::Result<Chunk>,
        time_ms: Range<i64>,
        is_first: bool,
    ) -> Option<(Append, Receipt)> {
        let from = self.cursor.as_ref()?.fetch_offset();
        let chunk = chunk.map_err(|error| self.fail(context, &error.during("source"))).ok()?;
        if chunk.is_out_of_range || chunk.offsets.as_ref().is_some_and(|it| it.start > from) {
            self.check_after(Duration::ZERO);
        }
        let (cursor, offsets) = self.cursor.as_mut().zip(chunk.offsets)?;
        let (before, start) = (cursor.checkpoint().clone(), cursor.source_start());
        let known_gap = cursor.unexplained_gap();
        let advanced = cursor.advance(&Fetched {
            records: &chunk.records,
            offsets,
            time_ms,
            is_first,
            tombstone_ms: self.route.tombstone_ms,
            batches_max: self.bisection.filter(|it| from < it.0).map_or(usize::MAX, |it| it.1),
        });
        let checkpoint = cursor.checkpoint().clone();
        let source = cursor.source_start()..checkpoint.source_end;
        if let Some(at) = cursor.unexplained_gap().filter(|_| known_gap.is_none()) {
            let name = self.route.name();
            warn(&format!("{name} is not compacted, but has a gap at offset {at} on the source"));
        }
        let (records, batches) = advanced.map_err(|reason| self.stop(reason)).ok()?;
        let is_stalled = records.is_empty() && self.is_behind();
        self.stalls = if is_stalled { self.stalls.saturating_add(is_first.into()) } else { 0 };
        if self.stalls > STALLS_MAX {
            let cause = format!("the source returns no records at offset {from}, below its end");
            context.retries.report(&format!("copy {}", self.route.name()), &cause);
        }
        let now = Instant::now();
        if records.is_empty() && source.start == start && now < self.due {
            return None;
        }
        self.due = now + HEARTBEAT;
        let receipt =
            Receipt { from, batches, skipped: checkpoint.skipped - before.skipped, checkpoint };
        Some((self.route.append().with(records, source), receipt))
    }

    pub(crate) fn on_appended(
        &mut self,
        context: &Context,
        receipt: Receipt,
        result: error::Result<Appended>,
    ) {
        if self.cursor.is_none() {
            return;
        }
        let Receipt { from, batches, skipped, checkpoint } = receipt;
        match result {
            Ok(Appended::Committed(end)) if end == checkpoint.offset => {
                if skipped > 0 {
                    warn(&format!(
                        "{}: skipped {skipped} offsets below {from}, which the source deleted \
                         before they were copied",
                        self.route.name()
                    ));
                }
                self.failures = 0;
                self.route.progress.advance(checkpoint);
            }
            Ok(Appended::Corrupt(what)) if batches <= 1 => self.stop(corrupt(from, &what)),
            Ok(Appended::Rejected(what)) if batches <= 1 => self.stop(format!(
                "the target does not accept the batch at offset {from} ({what}); if that is one of \
                 its limits, raise it, and run the mirror with --retry-stopped"
            )),
            Ok(Appended::Corrupt(_) | Appended::Rejected(_)) => {
                self.bisection = Some((checkpoint.offset, batches / 2));
                self.check_after(Duration::ZERO);
            }
            // What another mirror appended may have come from another leader of the source.
            Ok(_) => self.check_after(STANDBY),
            Err(error) => self.fail(context, &error.during("target")),
        }
    }
}

impl Receipt {
    pub(crate) fn has_batches(&self) -> bool {
        self.batches > 0
    }
}
