//! The clients that run during the faults: producers, groups, and a reader of committed offsets.

use std::{
    io::{BufRead, BufReader},
    path::Path,
    process::{Child, Command, Stdio},
    sync::{
        Arc,
        atomic::{AtomicBool, Ordering},
    },
    thread::{self, JoinHandle},
    time::Duration,
};

use millrace_tests::{
    install::Outcome,
    kernel,
    view::{self, Servers},
};

use crate::{
    PARTITIONS, TOPIC, check,
    history::{History, Shared},
    librdkafka,
};

/// Which clients run, and how fast.
pub(crate) struct Clients<'a> {
    /// The Java client's jars.
    pub jars: &'a Path,
    /// The Java client's TLS and SASL settings. With them, librdkafka does not run, because this
    /// program's build of it has no TLS.
    pub login: Option<&'a Path>,
    /// The time between two records of a producer in a partition.
    pub pace: Duration,
    /// The length of a Java consumer's poll. It commits after twice that time.
    pub poll: Duration,
}

/// The running clients.
pub(crate) struct Load {
    /// What they have been told.
    pub history: Shared,
    producers: Vec<String>,
    groups: Vec<String>,
    java: Child,
    producer: Option<JoinHandle<()>>,
    stop_producer: Arc<AtomicBool>,
    stop_consumers: Arc<AtomicBool>,
    has_java_flushed: Arc<AtomicBool>,
}

impl Load {
    /// Starts them.
    pub(crate) fn start(servers: &Servers, clients: &Clients<'_>) -> Outcome<Self> {
        let history = Shared::default();
        let [stop_producer, stop_consumers, has_java_flushed] = [(); 3].map(|()| Arc::default());
        let spawn = |flag: &Arc<AtomicBool>, work: Box<Work>| {
            let (servers, flag) = (servers.clone(), flag.clone());
            history.spawn(move |history| work(&servers, history, &flag))
        };
        let mut java = java(&servers.bootstrap, clients).spawn()?;
        let lines = BufReader::new(java.stdout.take().ok_or("no pipe")?);
        spawn(&has_java_flushed, Box::new(|_, history, flag| follow_java(lines, history, flag)));
        let (mut producers, mut producer) = (vec!["java".to_owned()], None);
        let Clients { pace, poll, .. } = *clients;
        if clients.login.is_none() {
            producers.push("librdkafka".to_owned());
            let produce = move |at: &Servers, history: &Shared, stop: &AtomicBool| {
                librdkafka::produce(&at.bootstrap, pace, history, stop)
            };
            producer = Some(spawn(&stop_producer, Box::new(produce)));
            for protocol in ["classic", "classic", "consumer", "consumer"] {
                let consume = move |at: &Servers, history: &Shared, stop: &AtomicBool| {
                    librdkafka::consume(&at.bootstrap, protocol, history, stop)
                };
                spawn(&stop_consumers, Box::new(consume));
            }
        }
        let both = |client| [format!("{client}-classic"), format!("{client}-consumer")];
        let groups: Vec<_> = producers.iter().flat_map(both).collect();
        let watched = groups.clone();
        let watch = move |at: &Servers, history: &Shared, stop: &AtomicBool| {
            watch_commits(at, &watched, poll / 2, history, stop)
        };
        spawn(&stop_consumers, Box::new(watch));
        Ok(Self {
            history,
            producers,
            groups,
            java,
            producer,
            stop_producer,
            stop_consumers,
            has_java_flushed,
        })
    }

    /// Waits until each producer has had a new record acknowledged in each partition.
    pub(crate) fn wait_for_writes(&self) -> Outcome<()> {
        let before = self.history.lock().produced.clone();
        self.wait(|history| {
            let mut all = pairs(&self.producers);
            let stuck = all.find(|key| history.produced.get(key) <= before.get(key))?;
            Some(format!("no write is acknowledged for {stuck:?}"))
        })
    }

    /// Waits until each group has committed all that is acknowledged now, and until its offsets
    /// have been read back.
    pub(crate) fn wait_for_commits(&self) -> Outcome<()> {
        let ends: Vec<_> = (0..PARTITIONS).map(|it| self.history.lock().end(it)).collect();
        self.wait(|history| {
            let mut all = pairs(&self.groups).zip(ends.iter().cycle());
            let (stuck, end) = all.find(|(key, end)| history.committed.get(key) < Some(end))?;
            Some(format!("{stuck:?} has committed {:?} of {end}", history.committed.get(&stuck)))
        })?;
        let checks = self.history.lock().commit_checks + self.groups.len();
        self.wait(|it| (it.commit_checks < checks).then(|| "offsets cannot be read".to_owned()))
    }

    /// Stops the producers, and waits until the groups have committed all records.
    pub(crate) fn drain(&mut self) -> Outcome<()> {
        self.stop_producer.store(true, Ordering::Relaxed);
        drop(self.java.stdin.take());
        self.wait(|_| {
            let done = self.producer.as_ref().is_none_or(JoinHandle::is_finished)
                && self.has_java_flushed.load(Ordering::SeqCst);
            (!done).then(|| "records are not acknowledged".to_owned())
        })?;
        self.wait_for_commits()
    }

    /// Waits until nothing is `missing`. A client's failure ends the wait as an error.
    pub(crate) fn wait(&self, missing: impl Fn(&History) -> Option<String>) -> Outcome<()> {
        view::patiently(|| {
            let history = self.history.lock();
            match (history.failures.first(), missing(&history)) {
                (Some(failure), _) => Ok(Err(failure.clone().into())),
                (None, Some(text)) => Err(format!("timed out: {text}").into()),
                (None, None) => Ok(Ok(())),
            }
        })?
    }
}

impl Drop for Load {
    /// The threads are not joined, because a client may wait for a cluster that is gone.
    fn drop(&mut self) {
        self.stop_producer.store(true, Ordering::Relaxed);
        self.stop_consumers.store(true, Ordering::Relaxed);
        let _may_have_ended = (self.java.kill(), self.java.wait());
    }
}

/// A client's thread, given the servers, the history and a flag.
type Work = dyn FnOnce(&Servers, &Shared, &AtomicBool) -> Outcome<()> + Send;

fn pairs(names: &[String]) -> impl Iterator<Item = (String, i32)> {
    names.iter().flat_map(|name| (0..PARTITIONS).map(|partition| (name.clone(), partition)))
}

fn java(bootstrap: &str, clients: &Clients<'_>) -> Command {
    let mut java = Command::new("java");
    java.args(["-Xmx256m", "-XX:+UseSerialGC", "-XX:TieredStopAtLevel=1", "-XX:-UsePerfData"]);
    java.arg("-cp").arg(clients.jars.join("*"));
    java.arg(millrace_tests::folder().join("clients/java/Chaos.java"));
    java.args([bootstrap, TOPIC, &PARTITIONS.to_string()]);
    java.args([clients.pace, clients.poll].map(|it| it.as_millis().to_string()))
        .args(clients.login);
    kernel::end_with_parent(java.stdin(Stdio::piped()).stdout(Stdio::piped()));
    java
}

fn follow_java(output: impl BufRead, history: &Shared, has_flushed: &AtomicBool) -> Outcome<()> {
    for line in output.lines() {
        match line?.as_str() {
            "flushed" => has_flushed.store(true, Ordering::SeqCst),
            line => history.lock().parse(line).map_err(|_| format!("Java: {line}"))?,
        }
    }
    Err("the Java clients have ended".into())
}

/// Reads the groups' offsets until `stop`. As in Kafka, a coordinator that is cut off does not know
/// of its successor's commits, so it only has to show those from before.
fn watch_commits(
    servers: &Servers,
    groups: &[String],
    interval: Duration,
    history: &Shared,
    stop: &AtomicBool,
) -> Outcome<()> {
    let mut admin = view::patiently(|| view::admin(servers))?;
    for group in groups.iter().cycle().take_while(|_| !stop.load(Ordering::Relaxed)) {
        thread::sleep(interval);
        let acknowledged = {
            let history = history.lock();
            history.committed_before_isolation.as_ref().unwrap_or(&history.committed).clone()
        };
        let Ok(fetched) = admin.group_offsets(group) else { continue };
        let fetched = fetched.iter().map(|((_, partition), it)| (*partition, it.offset)).collect();
        let mut history = history.lock();
        history.failures.extend(check::commits(group, &acknowledged, &fetched));
        history.commit_checks += 1;
    }
    Ok(())
}
