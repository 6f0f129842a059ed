//! Three members of one client share topics in a group, and one is killed half way.
//!
//! The group is settled before the first record is sent. The first member commits half of what it
//! gets, reads on and is killed; then the second half of the records follows. The others have to go
//! on where it had committed, within its session timeout, so that together they read everything,
//! and what is committed in the end is the end of the log.

use std::collections::{BTreeMap, BTreeSet};
use std::fs;
use std::ops::Range;
use std::path::{Path, PathBuf};
use std::process::Command;
use std::thread;
use std::time::{Duration, Instant};

use millrace_net::client::admin::{Admin, OffsetSpec};
use millrace_net::client::config::ClientConfig;
use millrace_net::client::group::Partitions;
use millrace_tests::speed::{self, TIMEOUT};

use crate::Outcome;
use crate::client::Client;
use crate::compare::{Expected, Plant};
use crate::corpus::{Corpus, Profile, RUNS, Shape};
use crate::dump::{DumpReader, Entry, Lane};
use crate::job::{Job, Membership, Protocol};
use crate::member::Member;
use crate::progress::{Progress, VICTIM};
use crate::rdkafka;

/// Members of a group.
pub(crate) const MEMBERS: usize = 3;
/// What the others take behind the end of a session: a heartbeat, a rebalance and a fetch, on a
/// busy machine.
const SETTLING: Duration = Duration::from_secs(10);
const LOOK_AGAIN: Duration = Duration::from_millis(20);

/// One group to be.
pub(crate) struct Trial {
    /// Whose members they are.
    pub client: Client,
    /// How they share.
    pub protocol: Protocol,
    /// After this time without a heartbeat a member is dead.
    pub session_timeout_ms: u64,
    /// The records.
    pub shape: Shape,
    /// An error to put into the expectation.
    pub plant: Option<Plant>,
    /// A command for each member.
    pub commands: Vec<Command>,
    /// An empty folder.
    pub folder: PathBuf,
}

impl Trial {
    /// Runs it against the broker at `bootstrap`, and removes its files where all was well.
    ///
    /// # Errors
    /// The first thing that went wrong, with its partition.
    pub(crate) fn run(mut self, bootstrap: &str) -> Outcome<()> {
        let corpus = Corpus::new(self.shape, self.client.profile());
        let mut group = Group::start(&mut self, &corpus, bootstrap)?;
        group.until(TIMEOUT, |group| Ok(group.unsettled()))?;
        group.send(0..RUNS / 2)?;
        group.until(TIMEOUT, Group::short_of_half)?;
        group.kill_the_victim()?;
        let died = Instant::now();
        group.send(RUNS / 2..RUNS)?;
        let timeout = Duration::from_millis(self.session_timeout_ms) + speed::limit(SETTLING);
        group.until(timeout.saturating_sub(died.elapsed()), |group| Ok(group.left_alone()))?;
        group.until(TIMEOUT, |group| Ok(group.unread()))?;
        // What a rebalance kept its reader from committing, the next owner has yet to read again.
        group.until(TIMEOUT, Group::uncommitted)?;
        group.end()?;
        if let Some(text) = group.uncommitted()? {
            return Err(text.into());
        }
        drop(group);
        plants_are_caught(&corpus, self.shape, &self.folder)?;
        Ok(fs::remove_dir_all(&self.folder)?)
    }
}

/// The records of one lane in the first half of the runs.
#[derive(Clone, Copy)]
struct Half {
    records: usize,
    /// Those that the victim commits.
    committed: usize,
}

/// A running group.
struct Group<'a> {
    name: String,
    folder: PathBuf,
    job: Job,
    halves: BTreeMap<Lane, Half>,
    expected: Expected<'a>,
    progress: Progress,
    members: Vec<Member>,
    admin: Admin,
}

impl<'a> Group<'a> {
    fn start(trial: &mut Trial, corpus: &'a Corpus, bootstrap: &str) -> Outcome<Self> {
        let (client, protocol, now_ms) = (trial.client, trial.protocol, trial.shape.now_ms);
        let name = format!("{}-{}-{now_ms}", client.name(), protocol.word());
        let corpus_path = trial.folder.join("corpus");
        corpus.write(&corpus_path)?;
        let mut job = Job::new(bootstrap, &corpus_path, &name, corpus);
        rdkafka::create_topics(&job)?;
        // Who sends the records keeps the times that the corpus gives them.
        let mut expected = Expected::new(corpus, Profile::FULL, now_ms);
        if let Some(plant) = trial.plant {
            expected.plant(plant)?;
        }
        let halves = halves(&job, corpus, client);
        let lanes = job.lanes.iter().map(|&(topic, partition, records)| {
            let lane = (topic, partition);
            (lane, records, halves.get(&lane).map_or(0, |half| half.committed))
        });
        let progress = Progress::new(lanes);
        let mut members = Vec::new();
        for (number, command) in trial.commands.iter_mut().enumerate() {
            let limited = halves.iter().filter(|_| number == VICTIM);
            let limit = |(lane, half): (&Lane, &Half)| Ok((*lane, i64::try_from(half.committed)?));
            job.membership = Some(Membership {
                group: name.clone(),
                protocol,
                session_timeout_ms: trial.session_timeout_ms,
                isolation: client.default_isolation(),
                limits: limited.map(limit).collect::<Outcome<_>>()?,
            });
            let sheet = trial.folder.join(format!("job-{number}"));
            fs::write(&sheet, job.text())?;
            members.push(Member::start(command, &sheet, &dump_of(&trial.folder, number))?);
        }
        let admin = Admin::connect(ClientConfig::new(bootstrap))?;
        let folder = trial.folder.clone();
        Ok(Self { name, folder, job, halves, expected, progress, members, admin })
    }

    /// Follows the members until `lacking` has nothing to say any more.
    fn until(
        &mut self,
        timeout: Duration,
        mut lacking: impl FnMut(&mut Self) -> Outcome<Option<String>>,
    ) -> Outcome<()> {
        let started = Instant::now();
        loop {
            self.catch_up()?;
            let Some(text) = lacking(self)? else { return Ok(()) };
            if started.elapsed() > timeout {
                return Err(format!("{text}, {} s later", timeout.as_secs()).into());
            }
            for member in &mut self.members {
                member.check()?;
            }
            thread::sleep(LOOK_AGAIN);
        }
    }

    /// Checks what the members have reported since.
    fn catch_up(&mut self) -> Outcome<()> {
        let Self { job, expected, progress, members, .. } = self;
        for (number, member) in members.iter_mut().enumerate() {
            while let Some((topic, offset, record)) = member.next_record()? {
                let lane = (topic, record.partition);
                let content = expected.check_record(topic, offset, &record);
                let checked = content.map_err(|error| error.to_string());
                checked.and_then(|()| progress.read(number, lane, offset)).map_err(|error| {
                    format!("{}: member {number} at offset {offset}: {error}", place(job, lane))
                })?;
            }
        }
        Ok(())
    }

    /// Sends the records of some runs.
    fn send(&self, runs: Range<usize>) -> Outcome<()> {
        let runs = self.job.runs.get(runs).ok_or("the corpus has fewer runs")?.to_vec();
        rdkafka::produce(&Job { runs, ..self.job.clone() }, &self.folder.join("sent"))
    }

    /// Each member is to have its part of the partitions.
    fn unsettled(&self) -> Option<String> {
        let lanes = self.job.lanes.len();
        let owned: BTreeSet<&Lane> = self.members.iter().flat_map(|member| &member.owned).collect();
        let parts: Vec<usize> = self.members.iter().map(|member| member.owned.len()).collect();
        let is_settled = owned.len() == lanes && parts.iter().all(|part| part * MEMBERS == lanes);
        (!is_settled).then(|| format!("the members have {parts:?} of {lanes} partitions"))
    }

    /// The victim is to have read more than it commits of each of its partitions, and to have
    /// committed that.
    fn short_of_half(&mut self) -> Outcome<Option<String>> {
        let owned = self.members.get(VICTIM).map(|victim| victim.owned.clone()).unwrap_or_default();
        let half = |lane: &Lane| self.halves.get(lane).copied().filter(|half| half.records > 0);
        let begun: Vec<_> = owned.iter().filter_map(|lane| Some((*lane, half(lane)?))).collect();
        for (lane, _) in &begun {
            if !self.progress.is_beyond_limit(*lane) {
                return Ok(Some(format!("{}: not half read", place(&self.job, *lane))));
            }
        }
        let committed = self.committed()?;
        for (lane, half) in &begun {
            let at = committed.get(lane).copied().unwrap_or(0);
            if usize::try_from(at)? != half.committed {
                let (place, wanted) = (place(&self.job, *lane), half.committed);
                return Ok(Some(format!("{place}: {at} committed instead of {wanted}")));
            }
        }
        Ok(None)
    }

    fn kill_the_victim(&mut self) -> Outcome<()> {
        let victim = self.members.get_mut(VICTIM).ok_or("no member to kill")?;
        victim.kill()?;
        let owned = victim.owned.clone();
        // What it wrote until then is from before.
        self.catch_up()?;
        self.progress.victim_died(&owned);
        Ok(())
    }

    /// Somebody is to read each partition of the victim.
    fn left_alone(&self) -> Option<String> {
        let lane = self.progress.orphan()?;
        Some(format!("{}: nobody took over from the killed member", place(&self.job, lane)))
    }

    /// Everything is to be read.
    fn unread(&self) -> Option<String> {
        let (lane, offset) = self.progress.missing()?;
        Some(format!("{}: offset {offset} came to no living member", place(&self.job, lane)))
    }

    fn end(&mut self) -> Outcome<()> {
        self.members.iter().try_for_each(Member::tell_to_end)?;
        self.members.iter_mut().try_for_each(Member::wait)?;
        self.catch_up()
    }

    /// What the group has committed, by lane.
    fn committed(&mut self) -> Outcome<BTreeMap<Lane, i64>> {
        let mut committed = BTreeMap::new();
        for ((topic, partition), at) in self.admin.group_offsets(&self.name)? {
            committed.insert((self.job.topic_index(&topic)?, partition), at.offset);
        }
        Ok(committed)
    }

    /// The group is to have committed the end of each log.
    fn uncommitted(&mut self) -> Outcome<Option<String>> {
        let committed = self.committed()?;
        let mut partitions = Partitions::new();
        for &(topic, partition, _) in &self.job.lanes {
            partitions.insert((self.job.topic(topic)?.into(), partition));
        }
        let ends = self.admin.list_offsets_of(&partitions, OffsetSpec::Latest)?;
        for ((topic, partition), end) in ends {
            let lane = (self.job.topic_index(&topic)?, partition);
            let (at, end) = (committed.get(&lane).copied().unwrap_or(0), end?.offset);
            if at != end {
                let place = place(&self.job, lane);
                return Ok(Some(format!("{place}: {at} committed, the log ends at {end}")));
            }
        }
        Ok(None)
    }
}

/// What each lane gets in the first half of the runs, and how much of it the victim commits.
fn halves(job: &Job, corpus: &Corpus, client: Client) -> BTreeMap<Lane, Half> {
    let middle = corpus.runs.get(RUNS / 2).map_or(0, |run| run.records.start);
    let half = |&(topic, partition, _): &(u8, i32, usize)| {
        let lane = corpus.lane(topic, partition);
        let records = lane.iter().filter(|index| **index < middle).count();
        let committed = if client.chooses_offsets() { records / 2 } else { 0 };
        ((topic, partition), Half { records, committed })
    };
    job.lanes.iter().map(half).collect()
}

fn dump_of(folder: &Path, member: usize) -> PathBuf {
    folder.join(format!("member-{member}"))
}

fn place(job: &Job, (topic, partition): Lane) -> String {
    format!("{} partition {partition}", job.topic(topic).unwrap_or("unknown topic"))
}

/// Proves on what the members dumped that each kind of difference would have been found.
fn plants_are_caught(corpus: &Corpus, shape: Shape, folder: &Path) -> Outcome<()> {
    for plant in Plant::ALL {
        let mut expected = Expected::new(corpus, Profile::FULL, shape.now_ms);
        // Members report no acknowledgements.
        if plant == Plant::Offset || !expected.plant(plant)? {
            continue;
        }
        if (0..MEMBERS).all(|member| compare(&expected, &dump_of(folder, member)).is_ok()) {
            return Err(format!("the planted error {plant:?} was not found").into());
        }
    }
    Ok(())
}

fn compare(expected: &Expected<'_>, dump: &Path) -> Outcome<()> {
    let mut reader = DumpReader::open(dump)?;
    while let Some(entry) = reader.next_whole_entry()? {
        if let Entry::Read { topic, offset, record, .. } = entry {
            expected.check_record(topic, offset, &record)?;
        }
    }
    Ok(())
}
