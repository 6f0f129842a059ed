//! One run on one data directory: cycles of load, a fault, a restart and a check of all partitions.
//!
//! Partitions are checked before any producer retries, because a retry could hide a loss. The first
//! violation or error ends the run, and its folder is kept for inspection.

use std::{
    fs,
    path::Path,
    process::Command,
    sync::{
        OnceLock,
        atomic::{AtomicBool, AtomicUsize, Ordering},
    },
    thread,
    time::{Duration, Instant},
};

use millrace_tests::{
    broker::{self, Broker, Options},
    install::Outcome,
    power::{Cut, Disk, Medium},
    random::Random,
    timeouts,
    wire::Connection,
};

use crate::{
    check,
    clients::{Producer, Reader, TOPIC},
    other_programs,
    suite::{Bug, Space, Suite},
    tally::Tally,
};

const PARTITIONS: i32 = 4;
/// Some share a partition.
const PRODUCERS: i32 = 6;
/// Acknowledgements before a fault, at most.
const ANSWERS_MAX: usize = 200;
/// Batches of a producer in a cycle, should the fault be late.
const BATCHES_MAX: usize = 2_000;
/// Writes and flushes between the decision to cut the power and the cut, at most.
const REQUESTS_MAX: usize = 40;
/// Segments end after a few batches, after many, or when they are full.
const SEGMENT_MS: [&str; 3] = ["10", "100", "100000000"];
/// Cycles of a life in which one log gets large batches and keeps them all.
const HEAVY_CYCLES: usize = 4;
/// Of each partition, where files are to be recycled; more than is ever without an answer.
const RETENTION_BYTES: usize = 4 << 20;
/// A log that is silent for so long writes a recovery point.
const SILENCE: Duration = Duration::from_secs(13);
/// What a broker calls a disk on which one flush covers all files.
const ONE_FLUSH: &str = "direct pre-written";
/// What a broker says of a synced journal that is corrupt.
const JOURNAL_ALARM: &str = "may have lost acknowledged records";

/// What a life is to be.
#[derive(Clone, Copy)]
pub(crate) struct Plan {
    /// Its faults.
    pub suite: Suite,
    /// What is wrong on purpose.
    pub bug: Option<Bug>,
    /// Of all choices; the timing is the host's.
    pub seed: u64,
    /// It ends after so many cycles,
    pub cycles: usize,
    /// or with the first that ends after this.
    pub deadline: Option<Instant>,
    /// Where its brokers listen.
    pub port: u16,
}

impl Plan {
    /// By the seed, so that lives one behind the other have each in turn.
    fn space(&self) -> Space {
        let spaces = if self.bug.is_some() { &[Space::Zeroed] } else { self.suite.spaces() };
        spaces[usize::try_from(self.seed % spaces.len() as u64).expect("they are few")]
    }

    /// Whether its time is used up.
    pub(crate) fn is_over(&self) -> bool {
        self.deadline.is_some_and(|deadline| Instant::now() > deadline)
    }
}

/// Lives one life; what was done and found, and what ended it early.
pub(crate) fn live(plan: Plan) -> (Tally, Outcome<()>) {
    let mut folder = broker::fresh_folder("faults");
    let data_dir = folder.path().join("data");
    let mut life = Life {
        plan,
        data_dir: &data_dir,
        disk: None,
        producers: Vec::new(),
        readers: (0..PARTITIONS).map(Reader::new).collect(),
        random: Random::new(plan.seed),
        tally: Tally::default(),
    };
    let mut outcome = life.run();
    life.tally.records = life.producers.iter().map(Producer::records).sum();
    if let (Err(error), None) = (&outcome, plan.bug) {
        folder.disable_cleanup(true);
        on_medium(life.disk.as_ref(), |medium| {
            fs::write(folder.path().join("image"), medium.bytes())
        });
        let (cycles, kept) = (life.tally.cycles, folder.path().display());
        outcome = Err(format!("after {cycles} cycles: {error}; see {kept}").into());
    }
    (life.tally, outcome)
}

struct Life<'a> {
    plan: Plan,
    data_dir: &'a Path,
    disk: Option<Disk>,
    producers: Vec<Producer>,
    readers: Vec<Reader>,
    random: Random,
    tally: Tally,
}

impl Life<'_> {
    fn run(&mut self) -> Outcome<()> {
        let is_heavy = self.plan.space() == Space::Reserved;
        let mut broker = self.begin()?;
        if is_heavy && self.random.below(3) == 0 {
            self.producers[0].run(broker.address(), 10, &AtomicUsize::new(0))?;
            thread::sleep(SILENCE);
        }
        for _ in 0..self.plan.cycles.min(if is_heavy { HEAVY_CYCLES } else { usize::MAX }) {
            let mut answers = self.random.below(ANSWERS_MAX);
            if self.disk.is_some() && self.random.below(4) == 0 {
                // A start after a kill finds what nobody has flushed, and must not vouch for it.
                self.load(broker, answers, None)?;
                broker = self.start()?;
                self.check(&broker)?;
                answers = 0;
            }
            self.run_other_program(&broker)?;
            let scale = 1 + self.random.below(REQUESTS_MAX);
            let requests = self.disk.is_some().then(|| self.random.below(scale));
            self.load(broker, answers, requests)?;
            self.tally.cycles += 1;
            self.tally.unanswered += self.producers.iter().map(Producer::unanswered).sum::<usize>();
            self.reboot()?;
            self.tally.recycled += usize::from(has_file(self.data_dir, "*.fence")?);
            self.tally.prepared += usize::from(has_file(self.data_dir, "*.next")?);
            if self.disk.is_some() && self.random.below(4) == 0 {
                self.cut_a_start()?;
            }
            broker = self.start()?;
            self.check(&broker)?;
            if self.plan.is_over() {
                break;
            }
        }
        for producer in &mut self.producers {
            producer.run(broker.address(), 1, &AtomicUsize::new(0))?;
        }
        self.check(&broker)
    }

    /// Makes the disk, the first broker, the topic and its producers.
    fn begin(&mut self) -> Outcome<Broker> {
        let Plan { suite, bug, .. } = self.plan;
        fs::create_dir(self.data_dir)?;
        let space = self.plan.space();
        let is_journaled = space == Space::Journaled;
        self.disk = suite
            .file_system()
            .map(|kind| Disk::new(kind, is_journaled, self.data_dir))
            .transpose()?;
        let broker = self.start()?;
        let has_one_flush = suite.file_system() == Some("ext4") && !is_journaled;
        if self.disk.is_some() && broker.log().contains(ONE_FLUSH) != has_one_flush {
            return Err(format!("the broker chose the wrong flush mode for {space:?} space").into());
        }
        let segment_ms = SEGMENT_MS[self.random.below(SEGMENT_MS.len())];
        let retention_bytes = RETENTION_BYTES.to_string();
        let mut settings = match space {
            Space::Reserved => vec![("segment.bytes", "8388608")],
            Space::Recycled => {
                vec![("segment.bytes", "1048576"), ("retention.bytes", &retention_bytes)]
            }
            // Frequent rolls would replace the changed files before the fault.
            Space::Shared | Space::Punched => vec![("segment.bytes", "1048576")],
            Space::Zeroed | Space::Journaled => {
                vec![("segment.bytes", "1048576"), ("segment.ms", segment_ms)]
            }
        };
        if bug == Some(Bug::AcknowledgeBeforeFlush) {
            settings.push(("flush.messages", "1000000"));
        }
        let mut link = Connection::open(broker.address())?;
        link.create_topic_with(TOPIC, PARTITIONS, &settings)?;
        for number in 0..PRODUCERS {
            let id = (bug != Some(Bug::NoIdempotence)).then(|| link.producer_id()).transpose()?;
            let random = Random::new(self.random.bits());
            let mut producer = Producer::new(number % PARTITIONS, id, random)?;
            producer.heavy_bytes = match (space, producer.partition) {
                (Space::Reserved, 0) => Some(200_000),
                (Space::Recycled, 0) => Some(100_000),
                _ => None,
            };
            self.producers.push(producer);
        }
        self.check(&broker)?;
        if bug == Some(Bug::LyingDevice) {
            on_medium(self.disk.as_ref(), Medium::lie);
        }
        Ok(broker)
    }

    /// Lets another program change the blocks of the segments that the broker has open.
    fn run_other_program(&mut self, broker: &Broker) -> Outcome<()> {
        let program = match self.plan.space() {
            Space::Shared => other_programs::copy_with_reflinks,
            Space::Punched => other_programs::dig_holes,
            _ => return Ok(()),
        };
        // After a start, the first append opens the segment and zero-fills space ahead.
        for producer in &mut self.producers {
            producer.run(broker.address(), 1, &AtomicUsize::new(0))?;
        }
        program(self.data_dir)
    }

    fn start(&mut self) -> Outcome<Broker> {
        let (data_dir, port) = (Some(self.data_dir.to_owned()), Some(self.plan.port));
        let options = Options { data_dir, port, ..Options::default() };
        let options = options.with("log.retention.check.interval.ms", "10");
        // Most starts use journals, and fill them many times.
        let journal_bytes = ["0", "131072", "131072", "1048576"][self.random.below(4)];
        // Digging holes loses the writes in flight, and a journal writes segments at any time.
        let journal_bytes = if self.plan.space() == Space::Punched { "0" } else { journal_bytes };
        let options = options.with("millrace.journal.bytes", journal_bytes);
        // A device that is said to be full makes logs change their route with each size of batch.
        let (bytes_per_s, requests_per_s) = [("0", "0"), ("8192", "1")][self.random.below(2)];
        let options = options.with("millrace.disk.bytes.per.second", bytes_per_s);
        let options = options.with("millrace.disk.requests.per.second", requests_per_s);
        let shards = [1, 2, 8][self.random.below(3)];
        Broker::try_start(options.with_shards(shards)).map_err(|failed| {
            format!(
                "the broker did not start: {}",
                failed.stderr.lines().last().unwrap_or_default()
            )
            .into()
        })
    }

    /// The power goes once more, during the recovery or right after it.
    fn cut_a_start(&mut self) -> Outcome<()> {
        let requests = self.random.below(3 * REQUESTS_MAX);
        on_medium(self.disk.as_ref(), |medium| medium.cut_after(requests));
        let started = self.start().map(drop);
        if !is_powered_off(self.disk.as_ref()) {
            started?;
        }
        self.reboot()
    }

    fn reboot(&mut self) -> Outcome<()> {
        let Some(disk) = &mut self.disk else { return Ok(()) };
        let cut = match self.plan.bug {
            // Any other breaks the file system, and no check would get to see a log.
            Some(Bug::LyingDevice) => Cut::Dropped,
            _ => [Cut::Dropped, Cut::Reordered, Cut::Torn][self.random.below(3)],
        };
        self.tally.unflushed += disk.reboot(cut, &mut self.random)?;
        if self.plan.space() == Space::Shared {
            other_programs::remove_copy(self.data_dir)?;
        }
        Ok(())
    }

    /// Lets all clients work, and kills the broker after so many `answers`: at once, or when the
    /// power has gone after so many more `requests`. Whatever it says until it is dead counts.
    fn load(&mut self, mut broker: Broker, answers: usize, requests: Option<usize>) -> Outcome<()> {
        let (address, disk) = (broker.address(), self.disk.as_ref());
        let (answered, killed) = (AtomicUsize::new(0), AtomicBool::new(false));
        let early = OnceLock::new();
        let ended = |outcome: Outcome<()>| {
            if let Err(error) = outcome
                && !killed.load(Ordering::SeqCst)
                && !is_powered_off(disk)
            {
                let _ = early.set(format!("a client failed before the fault: {error}"));
            }
        };
        let waited = thread::scope(|scope| {
            for producer in &mut self.producers {
                scope.spawn(|| ended(producer.run(address, BATCHES_MAX, &answered)));
            }
            for reader in &mut self.readers {
                scope.spawn(|| ended(reader.follow(address)));
            }
            let enough = || answered.load(Ordering::Relaxed) >= answers || early.get().is_some();
            let waited = timeouts::until("acknowledgements", enough).and_then(|()| {
                let Some(requests) = requests else { return Ok(()) };
                on_medium(disk, |medium| medium.cut_after(requests));
                timeouts::until("writes", || is_powered_off(disk) || early.get().is_some())
            });
            killed.store(true, Ordering::SeqCst);
            broker.kill();
            waited
        });
        early.into_inner().map_or(waited, |error| Err(error.into()))
    }

    /// Reads all logs from their beginnings; what they have now they must have for ever.
    fn check(&mut self, broker: &Broker) -> Outcome<()> {
        let mut link = Connection::open(broker.address())?;
        let mut found = Vec::new();
        if self.plan.bug.is_none() && broker.log().contains(JOURNAL_ALARM) {
            found.push(format!("a crash was reported as corruption: {}", broker.log()));
        }
        for reader in &mut self.readers {
            let partition = reader.partition;
            let mut served = std::mem::take(&mut reader.log);
            reader
                .catch_up(&mut link)
                .map_err(|error| format!("partition {partition}: {error}"))?;
            served.append(&mut reader.passed);
            let producers = self.producers.iter().filter(|one| one.partition == partition);
            let sent = producers.clone().flat_map(|producer| &producer.sent);
            let promised = producers.flat_map(|producer| &producer.promised).chain(&served);
            let kept_bytes = check::bytes_from(reader.start, sent.clone(), promised.clone());
            let was_due = self.plan.space() == Space::Recycled && kept_bytes >= RETENTION_BYTES;
            let start = if was_due { reader.start } else { 0 };
            let harms = check::harms(&reader.log, start, sent, promised);
            harms.iter().for_each(|(harm, _)| *self.tally.harmed(*harm) += 1);
            if let Some((harm, offset)) = harms.first() {
                found.push(format!("{harm:?} in partition {partition} at offset {offset}"));
            }
        }
        if found.is_empty() { Ok(()) } else { Err(found.join(", ").into()) }
    }
}

/// Asked of another process: this one serves the disk.
fn has_file(data_dir: &Path, pattern: &str) -> Outcome<bool> {
    Ok(!Command::new("find").arg(data_dir).args(["-name", pattern]).output()?.stdout.is_empty())
}

fn on_medium<T>(disk: Option<&Disk>, act: impl FnOnce(&mut Medium) -> T) -> Option<T> {
    Some(act(&mut *disk?.medium()?))
}

fn is_powered_off(disk: Option<&Disk>) -> bool {
    on_medium(disk, |medium| medium.is_powered_off()) == Some(true)
}
