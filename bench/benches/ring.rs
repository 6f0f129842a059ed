//! The append path against the ring below it, on the disk of the build. A round is what one
//! producer has in flight: five batches of 16 KiB to each of twelve files, then one flush.
//!
//! The ring is the shard's, with a task for each write and nothing else, and one buffer. Logs get
//! batches that are checked and of no producer, and seal their segments. Those that recycle are
//! held against a ring that overwrites; those that grow against one that has to make its files too,
//! in either of two ways: zeros first, or reserved space and a sync of each file. Wants 25 GB.
//!
//! One more ring overwrites out of as much memory as the logs' tails have, to tell what the device
//! gains from a buffer that stays in the processor's cache.

mod batches;

use std::{cell::Cell, io, path::Path};

use millrace_bench::spread::Spread;
use millrace_engine::{
    batch::{Rules, TimestampType, check},
    io::{
        Clock, Disk, DiskFile, OpenMode, Spawn,
        buf::{Pool, TailBuf},
        file::{RealDisk, RealFile},
        health::DiskHealth,
        oneshot,
        runtime::{RealEnv, RuntimeOptions, ShardContext, run_shards},
    },
    limits::HUGE_PAGES_FROM_BYTES,
    log::{Log, Settings, Volume},
    types::{LeaderEpoch, ProducerId},
};

const FILES: usize = 12;
const BATCHES: usize = 5;
const BATCH_BYTES: usize = 16 << 10;
const WRITE_BYTES: usize = BATCHES * BATCH_BYTES;
/// Of one run, which fills one segment of each log.
const ROUNDS: usize = 1_200;
const FILE_BYTES: u64 = (ROUNDS * WRITE_BYTES) as u64;
/// Until there are files to recycle.
const WARM_UP_RUNS: usize = 3;
const RUNS: usize = 10;
const TAIL_BYTES: usize = 128 << 20;
const NAMES: [&str; 6] = [
    "ring that overwrites",
    "logs that recycle",
    "ring that writes zeros first",
    "ring that reserves",
    "logs that grow",
    "ring that overwrites out of many buffers",
];

/// What the ring writes into.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Space {
    Written,
    Reserved,
}

fn main() {
    let dir = Path::new(concat!(env!("CARGO_TARGET_TMPDIR"), "/ring"));
    let options = RuntimeOptions { shards: 1, ..RuntimeOptions::default() };
    let shards = run_shards(&options, |shard| compare(shard, dir));
    shards.and_then(|shards| shards.join()).expect("a shard runs");
    std::fs::remove_dir_all(dir).expect("removed");
}

async fn compare(shard: ShardContext<()>, dir: &Path) {
    let (env, disk) = (&shard.env, RealDisk::open(dir).await.expect("a disk"));
    let volume = Volume::new(env.clone(), disk.clone(), DiskHealth::new(), TAIL_BYTES);
    let files = make(env, &disk, &dir.join("overwritten"), Space::Written).await;
    let (mut growing, mut recycling) = (Vec::new(), Vec::new());
    for number in 0..FILES {
        for (logs, retention_bytes) in [(&mut growing, -1), (&mut recycling, 1)] {
            let settings =
                Settings { segment_bytes: FILE_BYTES, retention_bytes, ..Settings::default() };
            let path = dir.join(format!("log{retention_bytes}-{number}"));
            let log = Log::open(env.clone(), volume.clone(), shard.pool.clone(), path, settings);
            logs.push(log.await.expect("opened").0);
        }
    }
    let many = buffers();
    let (one, mut runs) = (&many[..1], Vec::new());
    let scratch = dir.join("grown");
    for _ in 0..WARM_UP_RUNS + RUNS {
        runs.push([
            megabytes_per_s(env, write(env, &disk, &files, Space::Written, one)).await,
            megabytes_per_s(env, append(env, &recycling)).await,
            megabytes_per_s(env, grow(env, &disk, &scratch, Space::Written, one)).await,
            megabytes_per_s(env, grow(env, &disk, &scratch, Space::Reserved, one)).await,
            megabytes_per_s(env, append(env, &growing)).await,
            megabytes_per_s(env, write(env, &disk, &files, Space::Written, &many)).await,
        ]);
        std::fs::remove_dir_all(&scratch).expect("removed");
    }
    let rounds = 2 * runs.len() * ROUNDS;
    println!("the logs took {} flushes for {rounds} rounds", volume.flushes());
    report(&runs[WARM_UP_RUNS..]);
}

fn report(runs: &[[f64; NAMES.len()]]) {
    let spread = |at: usize| Spread::of(runs.iter().map(|run| run[at]));
    for (at, name) in NAMES.into_iter().enumerate() {
        println!("{name}: {:.0} MB/s, spread {:.0} %", spread(at).median, spread(at).percent());
    }
    for (logs, ring) in [(1, 0), (4, 2), (4, 3), (4, 0), (1, 5)] {
        let ratios = Spread::of(runs.iter().map(|run| run[logs] / run[ring]));
        let (logs, ring, percent) = (NAMES[logs], NAMES[ring], ratios.percent());
        println!("{logs} to the {ring}, run by run: {:.2}, spread {percent:.0} %", ratios.median);
    }
}

/// New files in `dir`, each with its space at once.
async fn make(env: &RealEnv, disk: &RealDisk, dir: &Path, space: Space) -> Vec<RealFile> {
    disk.create_dir(dir).await.expect("made");
    let mut files = Vec::new();
    for number in 0..FILES {
        files.push(disk.open(&dir.join(number.to_string()), OpenMode::Write).await.expect("made"));
    }
    let prepare = |file: RealFile| async move {
        file.allocate(0, FILE_BYTES).await?;
        if space == Space::Written {
            file.write_zeros(0, FILE_BYTES).await?;
        }
        file.sync().await
    };
    all(env, files.iter().cloned().map(prepare)).await;
    files
}

async fn grow(env: &RealEnv, disk: &RealDisk, dir: &Path, space: Space, buffers: &[TailBuf]) {
    let files = make(env, disk, &dir.join(format!("{space:?}")), space).await;
    write(env, disk, &files, space, buffers).await;
}

/// Filled for one write each, and in huge pages, as those of the logs are.
fn buffers() -> Vec<TailBuf> {
    let pool = Pool::new(HUGE_PAGES_FROM_BYTES + TAIL_BYTES);
    let mut buffers: Vec<_> = std::iter::from_fn(|| pool.take(WRITE_BYTES)).collect();
    buffers
        .drain(..buffers.len() * HUGE_PAGES_FROM_BYTES / (HUGE_PAGES_FROM_BYTES + TAIL_BYTES) + 1);
    let bytes = batches::batch_of(BATCH_BYTES).repeat(BATCHES);
    for buffer in &mut buffers {
        buffer.append(&bytes);
    }
    buffers
}

async fn megabytes_per_s(env: &RealEnv, run: impl Future<Output = ()>) -> f64 {
    let began_ns = env.monotonic_ns();
    run.await;
    (FILES * ROUNDS * WRITE_BYTES) as f64 * 1e3 / (env.monotonic_ns() - began_ns) as f64
}

async fn write(
    env: &RealEnv,
    disk: &RealDisk,
    files: &[RealFile],
    space: Space,
    buffers: &[TailBuf],
) {
    let mut buffers = buffers.iter().cycle();
    for at in (0..FILE_BYTES).step_by(WRITE_BYTES) {
        let write = |file: RealFile| {
            let ranges = [buffers.next().expect("there is one").io_range(0..WRITE_BYTES)];
            async move { file.write_at(&ranges, at).await }
        };
        all(env, files.iter().cloned().map(write)).await;
        match space {
            Space::Written => disk.flush().await.expect("flushed"),
            Space::Reserved => {
                all(env, files.iter().cloned().map(|file| async move { file.sync().await })).await;
            }
        }
    }
}

async fn all(env: &RealEnv, calls: impl Iterator<Item: Future<Output = io::Result<()>> + 'static>) {
    let started = calls.map(|call| {
        let (done, ended) = oneshot::channel();
        env.spawn(async move { done.send(call.await) });
        ended
    });
    for ended in started.collect::<Vec<_>>() {
        ended.await.expect("it ends").expect("the disk does it");
    }
}

async fn append(env: &RealEnv, logs: &[Log<RealEnv>]) {
    let bytes = batches::received(&batches::batch_of(BATCH_BYTES));
    let rules = Rules { timestamp_type: TimestampType::LogAppendTime, ..Rules::default() };
    for _ in 0..ROUNDS {
        let mut batch = check(&bytes, &rules, env.wall_ms()).expect("a good batch");
        batch.header.producer_id = ProducerId::NONE;
        let start = |log: &Log<RealEnv>| {
            for _ in 0..BATCHES {
                log.append(&batch, LeaderEpoch(0), env.wall_ms()).expect("taken");
            }
            let (done, durable) = oneshot::channel();
            let done = Cell::new(Some(done));
            log.set_on_advance(Box::new(move |marks| {
                if marks.durable_end() == marks.log_end()
                    && let Some(done) = done.take()
                {
                    done.send(());
                }
            }));
            durable
        };
        for durable in logs.iter().map(start).collect::<Vec<_>>() {
            durable.await.expect("flushed");
        }
    }
    for log in logs {
        log.apply_retention(env.wall_ms()).await.expect("applied");
    }
}
