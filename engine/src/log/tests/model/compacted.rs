//! A compacted log under random work, cleanings, removals of its oldest records and restarts:
//! whoever reads it ends up with the last value of each key, however slowly, and each record read
//! is one that was appended there.
//!
//! Readers that take their time are the point of `delete.retention.ms`: half of the seeds keep
//! tombstones for ever, and then a reader may fall behind any number of cleanings.

use std::{collections::BTreeMap, path::Path, time::Duration};

use super::{
    driver::try_start,
    partition::{harm_indexes, open},
};
use crate::{
    batch::{BatchBuilder, BatchOptions, Codec, HEADER_BYTES, Header, NewRecord, for_each_record},
    error::{Error, Kind},
    io::{
        Clock, Spawn,
        buf::{Pool, Slice},
        fake::{FakeEnv, FaultPoint, Random, Sim, StepFault},
    },
    log::{AppendError, CleanerLimits, Log, Read, Settings, Volume, write::seal},
    types::{LeaderEpoch, Offset, ProducerId},
};

const DIR: &str = "/data/compacted-0";
const FOR_EVER_MS: i64 = 1 << 40;

/// A record: key, value and time.
type Record = (Vec<u8>, Option<Vec<u8>>, i64);

/// What a reader ends up with.
type Table = BTreeMap<Vec<u8>, Vec<u8>>;

/// A reader that goes on where it was.
#[derive(Default)]
struct Follower {
    /// Where it began.
    since: Offset,
    at: Offset,
    table: Table,
}

struct World {
    sim: Sim,
    volume: Volume<FakeEnv>,
    pool: Pool,
    log: Log<FakeEnv>,
    settings: Settings,
    /// By offset.
    history: Vec<Record>,
    follower: Follower,
    sequence: i32,
    /// Start of the log that a deletion of records was acknowledged for.
    deleted_to: Offset,
}

/// Runs one seed; panics when something does not hold.
pub(super) fn run(seed: u64) {
    let mut random = Random::new(seed ^ 0xC0DE);
    let mut world = World::new(seed, &mut random);
    for _ in 0..1 + random.below(4) {
        if random.chance(15) {
            let points = [FaultPoint::Write, FaultPoint::SyncDir, FaultPoint::Other];
            let errno = [libc::EIO, libc::ENOSPC][random.below(2)];
            world.sim.disk().fail(points[random.below(3)], random.below(60), errno);
        }
        for _ in 0..20 + random.below(100) {
            world.step(&mut random);
        }
        if random.chance(50) {
            world.run_into_a_swap(&mut random);
        }
        world = world.restart(&mut random);
    }
}

/// One cleaning with a fault at one of its I/O steps, a restart, and the comparison. Returns
/// whether there is such a step.
pub(super) fn survive(seed: u64, fault: StepFault, step: usize) -> bool {
    let mut random = Random::new(seed);
    let mut world = World::new(seed, &mut random);
    while world.log.segment_count() < 4 {
        world.append(&mut random);
        world.sim.settle();
    }
    world.sim.advance(Duration::from_secs(3));
    fault.set(&world.sim.disk(), step);
    world.clean(&mut random);
    world.sim.settle();
    let is_met = !world.sim.disk().fault_lies_ahead();
    world.restart(&mut Random::new(seed ^ step as u64));
    is_met
}

fn settings(random: &mut Random) -> Settings {
    Settings {
        segment_bytes: [1_500, 6_000, 30_000][random.below(3)],
        index_interval_bytes: [0, 300][random.below(2)],
        retention_ms: -1,
        retention_bytes: [-1, -1, 10_000][random.below(3)],
        compact: true,
        delete_retention_ms: [0, 3_000, FOR_EVER_MS, FOR_EVER_MS][random.below(4)],
        min_compaction_lag_ms: [0, 0, 2_000][random.below(3)],
        max_compaction_lag_ms: [5_000, i64::MAX][random.below(2)],
        min_cleanable_dirty_ratio: [0.0, 0.3][random.below(2)],
        file_delete_delay_ms: [0, 1_000][random.below(2)],
        ..Settings::default()
    }
}

fn start(sim: &Sim) -> (Volume<FakeEnv>, Pool) {
    try_start(sim, 64 << 10).expect("the journals are replayed after any crash")
}

impl Follower {
    fn from(start: Offset) -> Self {
        Self { since: start, at: start, table: Table::new() }
    }
}

impl World {
    fn new(seed: u64, random: &mut Random) -> Self {
        let sim = Sim::new(seed);
        let (volume, pool) = start(&sim);
        let settings = settings(random);
        let (log, _) = open(&sim, &volume, &pool, Path::new(DIR), &settings);
        let follower = Follower::default();
        Self {
            sim,
            volume,
            pool,
            log,
            settings,
            history: Vec::new(),
            follower,
            sequence: 0,
            deleted_to: Offset(0),
        }
    }

    fn step(&mut self, random: &mut Random) {
        match random.below(100) {
            0..50 => self.append(random),
            50..60 => self.clean(random),
            60..75 => self.follow(random),
            75..78 => self.read_all(),
            78 if random.chance(20) => self.delete_records(random),
            79 => self.retain(random),
            80..84 => self.sim.advance(Duration::from_millis(random.below(3_000) as u64)),
            _ => {
                self.sim.run(random.below(80));
            }
        }
    }

    fn append(&mut self, random: &mut Random) {
        let now_ms = self.sim.env().wall_ms();
        let (mut builder, mut records) = (BatchBuilder::new(), Vec::new());
        for _ in 0..1 + random.below(6) {
            let key = vec![random.below(12).to_le_bytes()[0]; 1 + random.below(3)];
            let value = random.chance(75).then(|| random.bits().to_le_bytes().repeat(12));
            let timestamp_ms = now_ms - i64::try_from(random.below(20)).expect("small");
            records.push((key, value, timestamp_ms));
        }
        for (key, value, timestamp_ms) in &records {
            let (key, value) = (Some(&key[..]), value.as_deref());
            let record = NewRecord { timestamp_ms: *timestamp_ms, key, value, headers: &[] };
            builder.push(&record).expect("it fits");
        }
        let mut options =
            BatchOptions { codec: Codec::ALL[random.below(5)], ..BatchOptions::default() };
        let idempotent = random.chance(50);
        if idempotent {
            (options.producer_id, options.producer_epoch) = (ProducerId(5), 0);
            options.base_sequence = self.sequence;
        }
        let mut bytes = Vec::new();
        let header = builder.finish(&options, &mut bytes).expect("it has records");
        let payload = Slice::copy_of(&bytes[HEADER_BYTES..]).into();
        match self.log.append_parts(&header, &payload, LeaderEpoch(0), now_ms) {
            Ok(appended) => {
                assert_eq!(usize::try_from(appended.base_offset.0), Ok(self.history.len()));
                assert!(!appended.duplicate);
                self.sequence += if idempotent { header.record_count } else { 0 };
                self.history.extend(records);
            }
            Err(AppendError::Busy | AppendError::Failed(_)) => {}
            Err(other) => panic!("a good batch is refused: {other:?}"),
        }
    }

    /// Begins a cleaning, or waits for its end as well.
    fn clean(&self, random: &mut Random) {
        let (log, now_ms) = (self.log.clone(), self.sim.env().wall_ms());
        let keys_bytes = [100, 1 << 16][random.below(2)];
        let limits = CleanerLimits { keys_bytes, load_factor: 0.9, bytes_per_second: f64::MAX };
        if log.dirty_ratio(now_ms).is_none() {
            return;
        }
        let cleaning = async move {
            let cleaned = log.compact(&|| limits).await;
            let explained = |error: Error| {
                // A file that could not be opened leaves the log as it is.
                let left_alone = error.kind() == Kind::Corrupt || error.is_resource_exhaustion();
                assert!(left_alone || log.failure().is_some(), "{error}");
            };
            cleaned.map(drop).unwrap_or_else(explained);
        };
        if random.chance(50) { self.sim.block_on(cleaning) } else { self.sim.env().spawn(cleaning) }
    }

    /// Goes on until a swap is half done, if one is due: chance alone seldom ends a life there.
    fn run_into_a_swap(&self, random: &mut Random) {
        self.sim.settle();
        self.clean(random);
        for _ in 0..1_000 {
            if self.log.shared.state.borrow().tasks.cleaner.is_swapping() {
                break;
            }
            self.sim.run(1);
        }
        self.sim.run(random.below(40));
    }

    /// Moves the start of the log to anywhere before its end.
    fn delete_records(&mut self, random: &mut Random) {
        let marks = self.log.offsets();
        let left = marks.high_watermark().distance_from(marks.log_start());
        let count = random.below(usize::try_from(left).expect("not negative") + 1) / 2;
        let to = marks.log_start().plus(i64::try_from(count).expect("small"));
        let log = self.log.clone();
        match self.sim.block_on(async move { log.delete_records(to).await }) {
            Ok(start) => self.deleted_to = self.deleted_to.max(start),
            Err(error) => {
                assert!(error.is_resource_exhaustion() || self.log.failure().is_some(), "{error}");
            }
        }
    }

    /// Begins a round of retention, or waits for its end as well.
    fn retain(&self, random: &mut Random) {
        let (log, now_ms) = (self.log.clone(), self.sim.env().wall_ms());
        let retention = async move {
            let _fails_with_the_log = log.apply_retention(now_ms).await;
        };
        if random.chance(50) {
            self.sim.block_on(retention);
        } else {
            self.sim.env().spawn(retention);
        }
    }

    /// The table of all records from `since` to `end`.
    fn table(&self, since: Offset, end: Offset) -> Table {
        let mut table = Table::new();
        let [since, end] = [since, end].map(|at| usize::try_from(at.0).expect("not negative"));
        for record in &self.history[since..end] {
            note(&mut table, record);
        }
        table
    }

    /// One read of the slow reader.
    fn follow(&mut self, random: &mut Random) {
        let end = self.log.offsets().high_watermark();
        let mut follower = std::mem::take(&mut self.follower);
        let reaches_end = self.read_on(&mut follower, [1, 400, 4_000][random.below(3)], end);
        if reaches_end && self.settings.delete_retention_ms == FOR_EVER_MS {
            let expected = self.table(follower.since, end);
            assert_eq!(follower.table, expected, "the slow reader at {end}");
        }
        self.follower = follower;
    }

    /// Reads on from where `follower` is; whether it is at the end now.
    fn read_on(&self, follower: &mut Follower, max_bytes: usize, end: Offset) -> bool {
        let start = self.log.offsets().log_start();
        if follower.at < start {
            // It was too slow, and begins anew.
            *follower = Follower::from(start);
        }
        if follower.at >= end {
            return false;
        }
        let chain = match self.log.read(follower.at, max_bytes, end) {
            Read::Ready(chain) => chain,
            Read::Empty => return false,
            Read::OutOfRange => panic!("{} is in the log", follower.at),
            Read::Cold(cold) => {
                let log = self.log.clone();
                match self.sim.block_on(async move { log.read_cold(cold).await }) {
                    Ok(chain) => chain,
                    // An injected fault.
                    Err(error) if matches!(error.kind(), Kind::Fatal | Kind::Full) => return false,
                    Err(_) if follower.at < self.log.offsets().log_start() => return false,
                    Err(error) => panic!("cold read at {}: {error}", follower.at),
                }
            }
        };
        let bytes = chain.to_vec();
        let mut rest = &bytes[..];
        while let Some(header) = Header::from_prefix(rest) {
            let (batch, behind) = rest.split_at(header.size_bytes());
            assert!(crate::batch::is_intact(batch), "batch at {}", header.base_offset);
            assert!(header.next_offset() > follower.at, "reads go forward");
            self.take(batch, follower);
            follower.at = header.next_offset();
            rest = behind;
        }
        if bytes.is_empty() {
            follower.at = end;
        }
        follower.at >= end
    }

    fn take(&self, batch: &[u8], follower: &mut Follower) {
        for_each_record(batch, 1 << 20, |header, record| {
            let offset = record.offset(header);
            let known = &self.history[usize::try_from(offset.0).expect("not negative")];
            assert_eq!(record.key, Some(&known.0[..]), "at {offset}");
            assert_eq!(record.value, known.1.as_deref(), "at {offset}");
            assert_eq!(record.timestamp_ms(header), known.2, "at {offset}");
            if offset >= follower.at {
                note(&mut follower.table, known);
            }
            true
        })
        .expect("readable");
    }

    /// A reader that begins and ends now.
    fn read_all(&self) {
        let end = self.log.offsets().high_watermark();
        let (mut follower, mut vain) = (Follower::from(self.log.offsets().log_start()), 0);
        while follower.at < end {
            let before = follower.at;
            self.read_on(&mut follower, 3_000, end);
            let deleted = before < self.log.offsets().log_start();
            vain += usize::from(follower.at == before && !deleted);
            assert!(
                vain <= 1,
                "one fault at most is injected, and the read stands still at {before}"
            );
        }
        let expected = self.table(follower.since, end);
        assert_eq!(follower.table, expected, "a reader up to {end}");
    }

    fn restart(self, random: &mut Random) -> Self {
        let required = self.log.offsets().ack_end();
        let clean = random.chance(25);
        if clean {
            let log = self.log.clone();
            let closed = self.sim.block_on(async move { log.close().await });
            assert!(closed.is_ok() || self.log.failure().is_some(), "{closed:?}");
        }
        // Retention that was under way may have gone on until now.
        let before = self.log.offsets();
        let Self { sim, volume, pool, log, settings, mut history, follower, deleted_to, .. } = self;
        drop((volume, pool, log));
        let killed = !clean && random.chance(30);
        let sim = if killed { sim.kill(random.bits()) } else { sim.crash(random.bits()) };
        let (volume, pool) = start(&sim);
        harm_indexes(&sim, Path::new(DIR), random);
        let (log, report) = open(&sim, &volume, &pool, Path::new(DIR), &settings);
        assert_eq!(report.damage, Vec::<String>::new());
        let marks = log.offsets();
        assert!(marks.log_end() >= required, "acknowledged to {required}, {marks:?} is left");
        // Retention is not acknowledged to anybody.
        let starts = deleted_to..=before.log_start();
        assert!(starts.contains(&marks.log_start()), "{marks:?} of {before:?}");
        history.truncate(usize::try_from(marks.log_end().0).expect("not negative"));
        assert_eq!(usize::try_from(marks.log_end().0), Ok(history.len()), "nothing was invented");
        let sequence = expected_sequence(&log);
        let world =
            Self { sim, volume, pool, log, settings, history, follower, sequence, deleted_to };
        world.read_all();
        let shared = &world.log.shared;
        assert!(shared.state.borrow().tasks.cleaner.first_dirty() <= marks.log_end());
        seal::start(shared);
        world
    }
}

/// The sequence number that the log waits for from the one producer.
fn expected_sequence(log: &Log<FakeEnv>) -> i32 {
    let known = log.active_producers().into_iter().find(|producer| producer.id == ProducerId(5));
    known.map_or(0, |producer| producer.last_sequence + 1)
}

fn note(table: &mut Table, (key, value, _): &Record) {
    match value {
        Some(value) => table.insert(key.clone(), value.clone()),
        None => table.remove(key),
    };
}

/// The model would prove nothing of a log that is never cleaned.
#[test]
fn a_seed_cleans() {
    let mut random = Random::new(1);
    let mut world = World::new(1, &mut random);
    world.settings.min_compaction_lag_ms = 0;
    world.log.set_settings(world.settings.clone()).expect("valid");
    for _ in 0..200 {
        world.append(&mut random);
        world.sim.settle();
    }
    let before = world.log.size_bytes();
    let limits = CleanerLimits { keys_bytes: 1 << 16, load_factor: 0.9, bytes_per_second: 1e9 };
    let log = world.log.clone();
    assert!(world.sim.block_on(async move { log.compact(&|| limits).await }).expect("cleaned"));
    assert!(world.log.size_bytes() * 2 < before);
    world.read_all();
}
