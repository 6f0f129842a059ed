//! One compaction pass: builds the offset map from the dirty segments, then rewrites each group of
//! segments without obsolete records, oldest first.
//!
//! The order matters. A tombstone's retention starts when no older record of its key is left, so
//! earlier segments must be compacted before it. A pass that a crash or a full disk interrupts
//! leaves each group either done or unchanged, and the next pass starts over.

use std::{rc::Rc, sync::Arc, time::Duration};

use futures_util::future::join;

use super::{
    CleanerLimits, Halt,
    map::OffsetMap,
    output::{self, Output},
    piece::{self, Cleaned, Learned, Rules, Stop, Unmarked},
    plan::{self, InputSegment},
    source::Source,
    swap,
    transactions::Outcomes,
};
use crate::{
    io::{Env, rates::Traffic},
    limits::{CLEAN_FREE_ON_SHARD_BYTES, CLEAN_TRANSACTIONS_MAX},
    log::{
        format::cleaner_offset,
        pacing::throttler::Throttler,
        state::{PathGuard, Shared, tasks::cleaner::CleanableRange},
        write::checkpoint,
    },
    types::Offset,
};

/// Longest sleep before a pass looks again whether it may go on.
const NAP: Duration = Duration::from_millis(100);

/// Cleans the log once. Returns whether it came further.
pub(super) async fn run<E: Env>(
    shared: &Rc<Shared<E>>,
    current_limits: &dyn Fn() -> CleanerLimits,
) -> Result<bool, Halt> {
    let limits = &current_limits();
    let Some(_paths) = PathGuard::begin(shared) else { return Err(Halt::Over) };
    let throttler =
        Throttler::new(shared.volume.rate_limit(Traffic::Compaction), limits.bytes_per_second);
    let mut pass = Pass { shared, current_limits, throttler, unmarked: Unmarked::new() };
    let now_ms = shared.volume.guarded_wall_ms();
    let range = plan::cleanable_range(&shared.state.borrow(), now_ms, shared.volume.clock_jump());
    if range.dirty_bytes == 0 {
        return Ok(false);
    }
    let log_end = shared.state.borrow().offsets.log_end();
    let mut scan = KeyScan::new(&shared.env, &range, limits).await;
    let learned = pass.learn(&mut scan, &range).await;
    let end = scan.end;
    if learned.is_err() || end == range.first_dirty {
        shared.env.run_long(move || drop(scan)).await;
        learned?;
        shared.state.borrow_mut().tasks.cleaner.block(range, log_end);
        return Ok(false);
    }
    assert!((range.first_dirty..=range.end).contains(&end), "what was learned is in reach");
    let rules = Arc::new(pass.rules(scan).await);
    let cleaned = pass.clean_before(end, &rules).await;
    // Freeing the map takes milliseconds.
    shared.env.run_long(move || drop(rules)).await;
    cleaned?;
    shared.check_may_compact()?;
    cleaner_offset::write(shared.disk(), &shared.dir, end).await.map_err(Halt::of_write)?;
    shared.state.borrow_mut().tasks.cleaner.advance_to(end);
    Ok(true)
}

/// Makes gaps in the offsets before `end` legal, durably, before there are any.
async fn allow_gaps<E: Env>(shared: &Rc<Shared<E>>, end: Offset) -> Result<(), Halt> {
    {
        let mut state = shared.state.borrow_mut();
        assert!(end <= state.offsets.durable_end(), "only durable records are cleaned");
        state.dense_from = state.dense_from.max(end);
    }
    // By the older record readers would take gaps for corruption.
    checkpoint::write_both(shared).await.map_err(Halt::of_write)
}

/// Drops a filtered piece, on the compute pool if it has a very large batch.
async fn free<E: Env>(env: &E, cleaned: Cleaned) {
    if cleaned.bytes.len() > CLEAN_FREE_ON_SHARD_BYTES {
        env.run_long(move || drop(cleaned)).await;
    }
}

struct Pass<'a, E: Env> {
    shared: &'a Rc<Shared<E>>,
    current_limits: &'a dyn Fn() -> CleanerLimits,
    throttler: Throttler,
    unmarked: Unmarked,
}

/// What has been learned of the records before `end`.
#[derive(Default)]
struct KeyScan {
    map: OffsetMap,
    outcomes: Outcomes,
    end: Offset,
    stop: Option<Stop>,
}

impl KeyScan {
    /// An empty scan. The allocator may have to clear the map, so the compute pool creates it.
    async fn new<E: Env>(env: &E, range: &CleanableRange, limits: &CleanerLimits) -> Self {
        let records = range.end.distance_from(range.first_dirty);
        let records = u64::try_from(records).expect("the dirty range is not negative");
        let (limits, secret) = (*limits, [env.next_u64(), env.next_u64()]);
        let create = move || OffsetMap::new(records, limits.keys_bytes, limits.load_factor, secret);
        Self { map: env.run_long(create).await, end: range.first_dirty, ..Self::default() }
    }
}

impl<E: Env> Pass<'_, E> {
    /// Adds the keys of the dirty records to `scan`, until its map is full.
    async fn learn(&mut self, scan: &mut KeyScan, range: &CleanableRange) -> Result<(), Halt> {
        self.learn_on(scan, range).await?;
        // Most logs have no transaction, and are not read for their markers.
        if scan.stop == Some(Stop::Undecided) {
            scan.outcomes = self.scan_transactions(scan.end, range).await?;
            self.learn_on(scan, range).await?;
        }
        Ok(())
    }

    async fn learn_on(&mut self, scan: &mut KeyScan, range: &CleanableRange) -> Result<(), Halt> {
        for input in self.segments_from(scan.end, range) {
            let mut source = Source::open(self.shared, input).await?;
            while let Some(piece) = source.next().await? {
                let (bytes, mut taken) = (piece.len(), std::mem::take(scan));
                let work = self.shared.env.run_long(move || {
                    let Learned { end, stop } =
                        piece::learn(&mut taken.map, &taken.outcomes, &piece, taken.end)?;
                    assert!(end >= taken.end, "learning goes on where it ended");
                    Ok(KeyScan { end, stop, ..taken })
                });
                *scan = work.await.map_err(Halt::Unreadable)?;
                if scan.stop.is_some() {
                    return Ok(());
                }
                self.throttle(bytes).await?;
            }
            scan.end = scan.end.max(input.end);
        }
        Ok(())
    }

    /// How the transactions from offset `from` on end, as far as they do within reach.
    async fn scan_transactions(
        &mut self,
        from: Offset,
        range: &CleanableRange,
    ) -> Result<Outcomes, Halt> {
        let mut outcomes = Outcomes::new(CLEAN_TRANSACTIONS_MAX);
        for input in self.segments_from(from, range) {
            let mut source = Source::open(self.shared, input).await?;
            while let Some(piece) = source.next().await? {
                let bytes = piece.len();
                let work = move || {
                    piece::scan_transactions(&mut outcomes, &piece, from).map(|()| outcomes)
                };
                let work = self.shared.env.run_long(work);
                outcomes = work.await.map_err(Halt::Unreadable)?;
                self.throttle(bytes).await?;
            }
        }
        Ok(outcomes)
    }

    fn segments_from(&self, from: Offset, range: &CleanableRange) -> Vec<InputSegment> {
        let inputs = plan::groups(&self.shared.state.borrow(), range.end).into_iter().flatten();
        inputs.filter(|input| input.end > from).collect()
    }

    async fn rules(&self, scan: KeyScan) -> Rules {
        let KeyScan { map, outcomes, end, .. } = scan;
        let (producers, delete_retention_ms) = {
            let state = self.shared.state.borrow();
            (state.producers.clone(), state.settings.delete_retention_ms)
        };
        let named = self.shared.env.run_long(move || producers.named_before(end)).await;
        let now_ms = self.shared.volume.guarded_wall_ms();
        // A tombstone must get its whole time also if a jump of the clock is accepted later.
        let ahead_ms = self.shared.volume.clock_jump().ahead_ms();
        Rules {
            map,
            outcomes,
            end,
            now_ms,
            delete_retention_ms: delete_retention_ms.saturating_add(ahead_ms),
            named,
            epoch_ends: self.epoch_ends(end),
        }
    }

    /// A truncation can make `end` the end of an epoch later.
    fn epoch_ends(&self, end: Offset) -> Vec<Offset> {
        let (state, is_replica) =
            (self.shared.state.borrow(), self.shared.volume.interruption().is_some());
        let starts = state.epochs.entries().starts().iter().skip(1).map(|(_, start)| *start);
        starts.filter(|start| *start < end).chain([end]).filter(|_| is_replica).collect()
    }

    /// Cleans all segments that begin before `end`.
    async fn clean_before(&mut self, end: Offset, rules: &Arc<Rules>) -> Result<(), Halt> {
        allow_gaps(self.shared, end).await?;
        let groups = plan::groups(&self.shared.state.borrow(), end);
        for group in groups {
            self.clean_group(&group, rules).await?;
        }
        Ok(())
    }

    /// Makes one segment of a group, and gives it the group's place. One that would stay as it is
    /// is only read: in a large log most are.
    async fn clean_group(
        &mut self,
        group: &[InputSegment],
        rules: &Arc<Rules>,
    ) -> Result<(), Halt> {
        if let [only] = group
            && !self.changes(*only, rules).await?
        {
            return Ok(());
        }
        let cleaned = match self.write_group(group, rules).await {
            Ok(output) => output.finish().await,
            Err(halt) => Err(halt),
        };
        match cleaned {
            Ok(cleaned) => swap::commit(self.shared, group, cleaned).await,
            Err(halt) => {
                output::discard(self.shared, group[0].base).await;
                Err(halt)
            }
        }
    }

    /// Whether a segment loses anything by `rules`.
    async fn changes(&mut self, input: InputSegment, rules: &Arc<Rules>) -> Result<bool, Halt> {
        let before = self.unmarked.clone();
        let mut source = Source::open(self.shared, input).await?;
        while source.end() < rules.end
            && let Some(piece) = source.next().await?
        {
            let cleaned = self.clean_piece(piece, rules, input.end).await?;
            let changed = cleaned.changed;
            free(&self.shared.env, cleaned).await;
            if changed {
                // It is read again from its start.
                self.unmarked = before;
                return Ok(true);
            }
        }
        Ok(false)
    }

    /// Writes what is left of a group's batches. While one piece is filtered, the next one is read
    /// and the previous one is written.
    async fn write_group(
        &mut self,
        group: &[InputSegment],
        rules: &Arc<Rules>,
    ) -> Result<Output<E>, Halt> {
        let end = group.last().expect("a group has a segment").end;
        let mut output = Output::create(self.shared, group[0].base).await?;
        let mut unwritten = Cleaned::default();
        for input in group {
            let mut source = Source::open(self.shared, *input).await?;
            while let Some(piece) = source.next().await? {
                let work = join(output.write(&unwritten), self.clean_piece(piece, rules, end));
                let (written, cleaned) = work.await;
                written?;
                free(&self.shared.env, std::mem::replace(&mut unwritten, cleaned?)).await;
                self.throttle(unwritten.bytes.len()).await?;
            }
        }
        output.write(&unwritten).await?;
        free(&self.shared.env, unwritten).await;
        Ok(output)
    }

    /// What is left of a piece that was read, of a segment that ends at `end` when it is made.
    async fn clean_piece(
        &mut self,
        piece: Vec<u8>,
        rules: &Arc<Rules>,
        end: Offset,
    ) -> Result<Cleaned, Halt> {
        let (rules, read) = (rules.clone(), piece.len());
        let mut unmarked = std::mem::take(&mut self.unmarked);
        let work =
            move || piece::clean(&rules, &mut unmarked, &piece, end).map(|it| (it, unmarked));
        let cleaned;
        (cleaned, self.unmarked) =
            self.shared.env.run_long(work).await.map_err(Halt::Unreadable)?;
        self.throttle(read).await?;
        Ok(cleaned)
    }

    /// Waits until so many bytes more keep within the rate.
    async fn throttle(&mut self, bytes: usize) -> Result<(), Halt> {
        let env = &self.shared.env;
        let rate = || (self.current_limits)().bytes_per_second;
        self.throttler.set_rate(rate(), env.monotonic_ns());
        self.throttler.count(bytes, env.monotonic_ns());
        self.shared.check_may_compact()?;
        while let Some(pause) = self.throttler.wait(env.monotonic_ns()) {
            env.sleep(pause.min(NAP)).await;
            self.throttler.set_rate(rate(), env.monotonic_ns());
            self.shared.check_may_compact()?;
        }
        env.yield_now().await;
        Ok(())
    }
}
