//! The fsync floor: the latency of a bare writer that makes a scenario's bytes durable on schedule.
//!
//! The writer takes all records that are due, overwrites the next blocks of a written file and
//! calls fdatasync. Meanwhile the scenario's producers send to a null sink, so that the writer
//! shares the CPUs as a broker does. Latency counts from when a record was due.

use std::{
    fs::{self, File},
    io,
    os::unix::fs::{FileExt, OpenOptionsExt},
    path::{Path, PathBuf},
    sync::{
        OnceLock,
        atomic::{AtomicBool, Ordering::Relaxed},
    },
    thread,
    time::{Duration, Instant},
};

use millrace_base::text::escape_controls;
use millrace_client::{
    error::{ClientError, Result},
    keep_on,
    sink::{self, SinkOptions},
};

use super::{
    clients::client_set::ClientSet,
    clock::{Clock, wake_on_time},
    figures::summary::measured_time,
    job::{Job, layout::TopicPart},
    measure::{load, watch::Told},
};
use crate::{
    accounting::host,
    hosts::interrupted,
    latency::Distribution,
    payload::new_run,
    random::Random,
    result::{FsyncFloor, Repetition},
    scenario::{Mode, Scenario, Timetable},
    settings::first_broken,
};

/// Direct writes are aligned to this, in the file and in memory.
const BLOCK_BYTES: usize = 4 << 10;

/// The largest write. A larger commit takes several writes and one fdatasync.
const WRITE_BYTES: usize = 1 << 20;

/// The size of the file, which is overwritten in a circle.
const FILE_BYTES: usize = 64 << 20;

/// The most records of one commit, which bounds the memory of a writer that falls behind.
const COMMIT_RECORDS_MAX: usize = 1 << 20;

/// A writer that is still behind this long after the load stops. The records that are left count
/// as if they were durable then, which keeps the floor a lower bound.
const OVERTIME: Duration = Duration::from_secs(10);

/// Linux's flag, which the standard library lacks. Other architectures use buffered writes.
const O_DIRECT: Option<i32> = if cfg!(target_arch = "x86_64") {
    Some(0o40_000)
} else if cfg!(target_arch = "aarch64") {
    Some(0o200_000)
} else {
    None
};

/// A bare writer with its file, and what it has measured.
#[derive(Debug)]
pub struct FloorWriter {
    directory: PathBuf,
    file: WrittenFile,
    /// The address of the null sink.
    sink: String,
    turns: Vec<Turn>,
}

/// One repetition, without its warm-up.
#[derive(Debug, Default)]
struct Turn {
    /// From when each record was due until it was durable.
    latency: Distribution,
    /// The time of each write with its fdatasync.
    commits: Distribution,
    /// When the last commit ended.
    last: Duration,
    disk_was_idle: Option<bool>,
}

impl FloorWriter {
    /// Writes the file for the first point of `scenario` in `directory`, which is created if it is
    /// missing.
    ///
    /// # Errors
    /// If the scenario has no single schedule, or the file cannot be written.
    pub fn create(directory: &Path, scenario: &Scenario) -> Result<Self> {
        let scenario = &scenario.points()?.swap_remove(0).1;
        first_broken(&[
            (scenario.mode == Mode::Paced, "--fsync-floor needs a schedule; use --mode paced"),
            (!scenario.has_backlog(), "--fsync-floor measures writes, not the read of a backlog"),
        ])?;
        let failed = |error| failure(directory, &error);
        let file = WrittenFile::create(directory, FILE_BYTES, O_DIRECT).map_err(failed)?;
        let options = SinkOptions { partitions: scenario.partitions, ..SinkOptions::default() };
        let sink = sink::start(0, options).map_err(failed)?.to_string();
        let directory = std::path::absolute(directory).map_err(failed)?;
        Ok(Self { directory, file, sink, turns: Vec::new() })
    }

    pub(super) fn directory(&self) -> PathBuf {
        self.directory.clone()
    }

    /// Measures one repetition, while `client_sets` send the same load to the sink.
    pub(super) fn measure(
        &mut self,
        (scenario, samples): (&Scenario, &[Vec<u8>]),
        client_sets: &mut [Box<dyn ClientSet>],
        broker_cpus: &[usize],
        disk_was_idle: Option<bool>,
        told: Told<'_>,
    ) -> Result<()> {
        let topic =
            |number| TopicPart { number, name: format!("floor-{number}"), starts: Vec::new() };
        let topics = (0..scenario.topics as usize).map(topic).collect();
        // The sink is on loopback, and has no TLS or SASL.
        let job = Job::new(&scenario.with_security(&Default::default()), &self.sink, topics)?;
        let job = Job { samples: samples.to_vec(), ..job };
        let (clock, is_cancelled) = (OnceLock::<Option<Clock>>::new(), AtomicBool::new(false));
        let file = &mut self.file;
        let (loaded, written) = thread::scope(|scope| {
            let writer = scope.spawn(|| {
                wake_on_time();
                if !broker_cpus.is_empty() {
                    keep_on(broker_cpus)?;
                }
                let Some(clock) = *clock.wait() else { return Ok(Turn::default()) };
                let mut device = RealDevice { file, clock, is_cancelled: &is_cancelled };
                follow(&job.arrivals, scenario, &mut device)
            });
            // The first call comes when the load starts.
            let loaded = load(&job, client_sets, None, &mut |at, records_per_s| {
                clock.get_or_init(|| Some(Clock::new(Instant::now())));
                told(at, records_per_s)
            });
            let loaded =
                loaded.and_then(|it| if it.cut_at.is_some() { Err(interrupted()) } else { Ok(it) });
            is_cancelled.store(loaded.is_err(), Relaxed);
            clock.get_or_init(|| None);
            (loaded, writer.join().expect("the writer does not panic"))
        });
        if loaded.is_err() {
            client_sets.iter_mut().for_each(|client_set| drop(client_set.finish()));
        }
        if let Some(error) = loaded?.handed.refused {
            return Err(ClientError::invalid(error).during("the load beside --fsync-floor"));
        }
        let turn = written.map_err(|error| failure(&self.directory, &error))?;
        self.turns.push(Turn { disk_was_idle, ..turn });
        Ok(())
    }

    /// The figures of all repetitions of `scenario` so far.
    pub(super) fn result(&self, scenario: &Scenario) -> FsyncFloor {
        let (mut latency, mut commits) = (Distribution::new(), Distribution::new());
        for turn in &self.turns {
            latency.add(&turn.latency);
            commits.add(&turn.commits);
        }
        FsyncFloor {
            latency_us: latency.published(),
            commit_us: commits.published(),
            direct: self.file.is_direct,
            file_system: host::file_system(std::process::id(), &self.directory.to_string_lossy()),
            repetitions: self.turns.iter().map(|turn| turn.repetition(scenario)).collect(),
        }
    }
}

fn failure(directory: &Path, error: &io::Error) -> ClientError {
    let text = format!("--fsync-floor {}: {error}", directory.display());
    ClientError::invalid(escape_controls(&text))
}

impl Turn {
    fn repetition(&self, scenario: &Scenario) -> Repetition {
        let measured = measured_time(scenario, scenario.end(), self.last, &self.latency);
        Repetition {
            throughput_records_per_s: self.latency.count() as f64 / measured.as_secs_f64(),
            ack_p50_us: self.latency.beyond_us(2),
            ack_p99_us: self.latency.beyond_us(100),
            ack_p99_9_us: self.latency.beyond_us(1_000),
            disk_was_idle: self.disk_was_idle,
            ..Repetition::default()
        }
    }
}

/// A clock and a disk. Tests replace them.
trait Device {
    /// Returns the time since the start, once that is at least `then`.
    fn wait_until(&mut self, then: Duration) -> io::Result<Duration>;
    /// Makes so many bytes durable, and returns the time.
    fn commit(&mut self, bytes: usize) -> io::Result<Duration>;
}

/// Commits the records of `arrivals` in an open loop: each commit takes all that are due.
fn follow(arrivals: &Timetable, scenario: &Scenario, device: &mut impl Device) -> io::Result<Turn> {
    let all = arrivals.merged();
    let mut schedule = all.of_producer(0).peekable();
    let (mut turn, mut group) = (Turn::default(), Vec::new());
    let counts = |due: &Duration| *due >= scenario.warmup();
    while let Some(&first) = schedule.peek()
        && turn.last < scenario.end() + OVERTIME
    {
        let began = device.wait_until(first)?;
        let due = std::iter::from_fn(|| schedule.next_if(|due| *due <= began));
        group.extend(due.take(COMMIT_RECORDS_MAX));
        turn.last = device.commit(group.len().saturating_mul(scenario.record_size_bytes))?;
        if counts(&began) {
            turn.commits.record(turn.last - began);
        }
        group.drain(..).filter(counts).for_each(|due| turn.latency.record(turn.last - due));
    }
    schedule.filter(counts).for_each(|due| turn.latency.record(turn.last - due));
    Ok(turn)
}

struct RealDevice<'d> {
    file: &'d mut WrittenFile,
    clock: Clock,
    is_cancelled: &'d AtomicBool,
}

impl Device for RealDevice<'_> {
    fn wait_until(&mut self, then: Duration) -> io::Result<Duration> {
        while !self.is_cancelled.load(Relaxed) {
            let now = self.clock.now();
            if now >= then {
                return Ok(now);
            }
            self.clock.sleep_until(then.min(now + Duration::from_secs(1)));
        }
        Err(io::ErrorKind::Interrupted.into())
    }

    fn commit(&mut self, bytes: usize) -> io::Result<Duration> {
        self.file.commit(bytes).map(|()| self.clock.now())
    }
}

/// A file whose blocks are all written, so that an overwrite allocates nothing. It has no name,
/// so it disappears however the process ends.
#[derive(Debug)]
struct WrittenFile {
    file: File,
    is_direct: bool,
    length: usize,
    position: usize,
    /// Random bytes, which no layer can compress, with room to align them.
    noise: Vec<u8>,
}

impl WrittenFile {
    /// Falls back to buffered writes if the file system refuses the flag `direct`.
    fn create(directory: &Path, length: usize, direct: Option<i32>) -> io::Result<Self> {
        fs::create_dir_all(directory)?;
        let path = directory.join(format!(".fsync-floor-{:08x}", new_run()));
        let buffered = File::create_new(&path)?;
        let direct = direct.map(|flag| File::options().write(true).custom_flags(flag).open(&path));
        fs::remove_file(&path)?;
        match direct.map(|file| Self::filled(file?, true, length)) {
            Some(Err(error)) if error.kind() != io::ErrorKind::InvalidInput => Err(error),
            Some(Ok(file)) => Ok(file),
            _ => Self::filled(buffered, false, length),
        }
    }

    fn filled(file: File, is_direct: bool, length: usize) -> io::Result<Self> {
        let mut random = Random::new(0);
        let words = std::iter::repeat_with(|| random.bits().to_le_bytes());
        let noise = words.flatten().take(WRITE_BYTES + BLOCK_BYTES).collect();
        let mut file = Self { file, is_direct, length, position: 0, noise };
        file.commit(length)?;
        Ok(file)
    }

    /// Overwrites the next whole blocks that hold `bytes`, and waits until they are durable.
    fn commit(&mut self, bytes: usize) -> io::Result<()> {
        let address = self.noise.as_ptr().addr();
        let aligned = &self.noise[address.next_multiple_of(BLOCK_BYTES) - address..];
        let mut left = bytes.next_multiple_of(BLOCK_BYTES);
        while left > 0 {
            let step = left.min(WRITE_BYTES).min(self.length - self.position);
            self.file.write_all_at(&aligned[..step], self.position as u64)?;
            self.position = (self.position + step) % self.length;
            left -= step;
        }
        self.file.sync_data()
    }
}

#[cfg(test)]
mod tests;
