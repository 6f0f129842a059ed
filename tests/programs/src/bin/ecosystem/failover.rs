//! Runs one system against three nodes, and kills a broker while records flow.

use std::{
    path::{Path, PathBuf},
    process::Command,
    time::{Duration, Instant},
};

use millrace_tests::{
    broker::fresh_folder,
    cluster::Cluster,
    install::{self, Outcome},
    java::Java,
    port::free_port,
    transcript::{Transcript, tail},
    view::{self, Servers, View, patiently},
};

use crate::{
    events::Tally,
    feed::{self, Feed},
    loopback,
    postgres::{self, Postgres},
    process::{self, Process},
    received::{Received, Topic},
    systems::{Route, System},
};

/// The time for each step. The first step includes the system's startup.
const LIMIT: Duration = Duration::from_secs(240);
/// The result must stay correct for this long, because duplicates may come late.
const QUIET: Duration = Duration::from_secs(5);

/// These events wait for the system when it starts.
const BACKLOG: usize = 100;
/// The system has received at least this many events at the kill.
const BEFORE_KILL: usize = 1000;
/// Before the kill, the feed is at most this many events ahead of a slow system.
const WINDOW: usize = 1000;
/// This many events are sent after the kill.
const AFTER_KILL: usize = 2000;

const PARTITIONS: i32 = 6;
/// Every topic is replicated. The internal ones have one partition, and so one coordinator.
const SETTINGS: [(&str, &str); 5] = [
    ("num.partitions", "6"),
    ("default.replication.factor", "3"),
    ("min.insync.replicas", "2"),
    ("transaction.state.log.num.partitions", "1"),
    ("group.initial.rebalance.delay.ms", "0"),
];

/// Fetches and builds a system once, and returns its folder.
pub(crate) fn install(system: &System) -> Outcome<PathBuf> {
    let home = install::cache("ecosystem")?.join(system.name);
    Java::install(system.name, &process::sources(system.name), &home)?;
    if let Route::TableToTopic(_) = system.route {
        postgres::install()?;
    }
    Ok(home)
}

/// Runs a system against fresh clusters, and returns a line that says what it has received.
pub(crate) fn run(system: &System, home: &Path, transcript: &mut Transcript) -> Outcome<String> {
    let folder = fresh_folder("ecosystem");
    let (mut run, command) = Run::start(system, home, folder.path())?;
    let judged = run.judge(system);
    let mut log = run.process.log()?;
    if judged.is_err() {
        // The transcript may be lost with the machine.
        println!("{}", tail(&log));
        for node in run.clusters.iter_mut().flat_map(|(cluster, _)| cluster.nodes()) {
            log += &format!("\n---- the broker at {}\n{}", node.address(), node.log());
        }
    }
    let verdict = judged.as_ref().map_or_else(ToString::to_string, |it| format!("passed: {it}"));
    transcript.add(&format!("{}: {verdict}", system.name), &command, &log)?;
    judged
}

/// The parts of a run. They stop in this order.
struct Run {
    process: Process,
    feed: Feed,
    received: Received,
    /// Each cluster, with the topic through which the events pass.
    clusters: Vec<(Cluster, &'static str)>,
}

impl Run {
    fn start(system: &System, home: &Path, folder: &Path) -> Outcome<(Self, Command)> {
        let topics = match system.route {
            Route::TopicToStore | Route::TopicToTopic(_) => vec![feed::TOPIC],
            Route::TopicToBackup(copy) => vec![feed::TOPIC, copy],
            Route::TableToTopic(topic) => vec![topic],
        };
        let clusters: Vec<_> =
            topics.into_iter().map(|topic| (Cluster::start_steady(&SETTINGS), topic)).collect();
        let (first, last) = (clusters[0].0.bootstrap(), clusters[clusters.len() - 1].0.bootstrap());
        let port = free_port();
        let feed = if let Route::TableToTopic(_) = system.route {
            Feed::to_table(Postgres::start(port)?)
        } else {
            view::create_topic(&Servers::plaintext(&first), feed::TOPIC, PARTITIONS)?;
            Feed::to_topic(&first)?
        };
        feed.send_up_to(BACKLOG);
        let received = match system.route {
            Route::TopicToStore => Received::File(folder.join("received")),
            Route::TopicToTopic(name) | Route::TopicToBackup(name) | Route::TableToTopic(name) => {
                Received::Topic(Box::new(Topic::connect(&last, name)?))
            }
        };
        let fill = |text: &str| {
            let text = text.replace("@BOOTSTRAP@", &first).replace("@BACKUP@", &last);
            text.replace("@PORT@", &port.to_string()).replace("@FOLDER@", &folder.to_string_lossy())
        };
        process::copy_configuration(&process::sources(system.name), folder, fill)?;
        let mut command = system.program.command(home, folder);
        command.args(system.arguments.iter().map(|it| fill(it))).current_dir(folder);
        // The runs are too short for the optimizing compiler to pay off.
        command.env("JDK_JAVA_OPTIONS", "-XX:TieredStopAtLevel=1 -Dfile.encoding=UTF-8");
        let process = Process::start(&mut command, folder.join("log"))?;
        Ok((Self { process, feed, received, clusters }, command))
    }

    fn judge(&mut self, system: &System) -> Outcome<String> {
        self.wait_for(BACKLOG)?;
        loopback::check(self.process.id())?;
        let mut before = BACKLOG;
        while before < BEFORE_KILL {
            self.feed.send_up_to(before + WINDOW);
            before = self.wait_for(before + 1)?.distinct;
        }
        let killed = self.kill_leaders()?;
        let is_transactional = killed.last().is_some_and(|it| it.contains("__transaction_state"));
        if matches!(system.route, Route::TopicToBackup(_) | Route::TableToTopic(_))
            && !is_transactional
        {
            return Err("the system has used no transaction".into());
        }
        let total = self.feed.sent()? + AFTER_KILL;
        self.feed.send_up_to(total);
        self.wait_for(total)?;
        if let Some(group) = system.group {
            patiently(|| self.check_commits(group, total))?;
        }
        // The fail-over must not have lost what was read before it.
        self.received.start_again()?;
        self.wait_for(total)?;
        let complete = Instant::now();
        while complete.elapsed() < QUIET {
            self.tally()?;
        }
        loopback::check(self.process.id())?;
        let Tally { distinct, duplicates } = self.tally()?;
        let summary = format!(
            "{distinct} of {total} records, {duplicates} duplicates; \
             after {before} records, killed {}",
            killed.join(", and ")
        );
        let is_right = distinct == total && (duplicates == 0 || system.may_duplicate);
        if is_right { Ok(summary) } else { Err(summary.into()) }
    }

    /// Kills a leader in each cluster while the feed is sending, and says what each one led.
    fn kill_leaders(&mut self) -> Outcome<Vec<String>> {
        let victims = self.clusters.iter_mut().map(|(cluster, topic)| victim(cluster, topic));
        let victims: Vec<_> = victims.collect::<Outcome<_>>()?;
        let limit = self.feed.sent()? + WINDOW;
        self.feed.send_up_to(limit);
        self.wait_for(limit - WINDOW + 1)?;
        self.feed.send_up_to(usize::MAX);
        for ((cluster, _), (id, _)) in self.clusters.iter_mut().zip(&victims) {
            cluster.node(*id).kill();
        }
        Ok(victims.into_iter().map(|(_, roles)| roles).collect())
    }

    /// Waits until the system has received at least `count` different events.
    fn wait_for(&mut self, count: usize) -> Outcome<Tally> {
        let start = Instant::now();
        loop {
            let tally = self.tally()?;
            if tally.distinct >= count {
                return Ok(tally);
            }
            if start.elapsed() > LIMIT {
                return Err(format!("{} of {count} records after {LIMIT:?}", tally.distinct).into());
            }
        }
    }

    fn tally(&mut self) -> Outcome<Tally> {
        if let Some(status) = self.process.status()? {
            return Err(format!("ended with {status}").into());
        }
        let received = self.received.read()?;
        Tally::of(&received, self.feed.sent()?)
    }

    /// Fails unless the group's offsets cover all events, which needs a new coordinator.
    fn check_commits(&mut self, group: &str, total: usize) -> Outcome<()> {
        let offsets = self.clusters[0].0.admin().group_offsets(group)?;
        let committed: i64 = offsets.values().map(|it| it.offset).sum();
        if usize::try_from(committed) == Ok(total) {
            return Ok(());
        }
        Err(format!("group {group} has committed {committed} of {total} records").into())
    }
}

/// Chooses the broker to kill, and says what it leads. It must lead a part of `topic`.
///
/// The broker is the transaction coordinator if there is one, or else the group coordinator.
fn victim(cluster: &mut Cluster, topic: &str) -> Outcome<(i32, String)> {
    let partitions = View::in_sync(&Servers::plaintext(&cluster.bootstrap()), topic)?.partitions;
    let topics = cluster.admin().metadata(None)?.topics;
    let (chosen_by, victim) = ["__transaction_state", "__consumer_offsets", topic]
        .into_iter()
        .find_map(|name| Some((name, topics.get(name)?.partitions.first()?.leader)))
        .ok_or("the topic is missing")?;
    let led = partitions.iter().filter(|it| it.leader == victim).count();
    if led == 0 {
        return Err(format!("broker {victim} leads no partition of {topic}").into());
    }
    Ok((victim, format!("the leader of {chosen_by}-0 and of {led} partitions of {topic}")))
}
