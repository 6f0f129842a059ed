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

use millrace_tests::{install::Outcome, kernel, view};

use crate::{
    PARTITIONS, TOPIC, check,
    history::{History, Shared},
    librdkafka,
};

const PRODUCERS: [&str; 2] = ["java", "librdkafka"];
const GROUPS: [&str; 4] =
    ["java-classic", "java-consumer", "librdkafka-classic", "librdkafka-consumer"];

/// The running clients.
pub struct Load {
    /// What they have been told.
    pub history: Shared,
    java: Child,
    producer: JoinHandle<()>,
    stop_producer: Arc<AtomicBool>,
    stop_consumers: Arc<AtomicBool>,
    has_java_flushed: Arc<AtomicBool>,
}

impl Load {
    /// Starts them. Each producer sends a record to each partition once per `pace`.
    pub fn start(bootstrap: &str, jars: &Path, pace: Duration) -> Outcome<Self> {
        let history = Shared::default();
        let [stop_producer, stop_consumers, has_java_flushed] = [(); 3].map(|()| Arc::default());
        let spawn = |flag: &Arc<AtomicBool>, work: Box<Work>| {
            let (bootstrap, history, flag) = (bootstrap.to_owned(), history.clone(), flag.clone());
            thread::spawn(move || {
                if let Err(error) = work(&bootstrap, &history, &flag) {
                    history.fail(format!("a client gave up: {error}"));
                }
            })
        };
        let mut java = java(bootstrap, jars, pace).spawn()?;
        let lines = BufReader::new(java.stdout.take().ok_or("no pipe")?);
        spawn(&has_java_flushed, Box::new(|_, history, flag| follow_java(lines, history, flag)));
        let produce = move |at: &str, history: &Shared, stop: &AtomicBool| {
            librdkafka::produce(at, pace, history, stop)
        };
        let producer = spawn(&stop_producer, Box::new(produce));
        for protocol in ["classic", "classic", "consumer", "consumer"] {
            let consume = move |at: &str, history: &Shared, stop: &AtomicBool| {
                librdkafka::consume(at, protocol, history, stop)
            };
            spawn(&stop_consumers, Box::new(consume));
        }
        spawn(&stop_consumers, Box::new(watch_commits));
        Ok(Self { history, java, producer, stop_producer, stop_consumers, has_java_flushed })
    }

    /// Waits until each producer has had a new record acknowledged in each partition.
    pub fn wait_for_writes(&self) -> Outcome<()> {
        let before = self.history.lock().produced.clone();
        self.wait(|history| {
            let mut all = pairs(&PRODUCERS);
            let stuck = all.find(|key| history.produced.get(key) <= before.get(key))?;
            Some(format!("no write is acknowledged for {stuck:?}"))
        })
    }

    /// Waits until each group has committed all that is acknowledged now, and until its offsets
    /// have been read back.
    pub fn wait_for_commits(&self) -> Outcome<()> {
        let ends: Vec<_> = (0..PARTITIONS).map(|it| self.history.lock().end(it)).collect();
        self.wait(|history| {
            let mut all = pairs(&GROUPS).zip(ends.iter().cycle());
            let (stuck, end) = all.find(|(key, end)| history.committed.get(key) < Some(end))?;
            Some(format!("{stuck:?} has committed {:?} of {end}", history.committed.get(&stuck)))
        })?;
        let checks = self.history.lock().commit_checks + GROUPS.len();
        self.wait(|it| (it.commit_checks < checks).then(|| "offsets cannot be read".to_owned()))
    }

    /// Stops the producers, and waits until the groups have committed all records.
    pub fn drain(&mut self) -> Outcome<()> {
        self.stop_producer.store(true, Ordering::Relaxed);
        drop(self.java.stdin.take());
        self.wait(|_| {
            let done = self.producer.is_finished() && self.has_java_flushed.load(Ordering::SeqCst);
            (!done).then(|| "records are not acknowledged".to_owned())
        })?;
        self.wait_for_commits()
    }

    /// Waits until nothing is `missing`. A client's failure ends the wait as an error.
    fn wait(&self, missing: impl Fn(&History) -> Option<String>) -> Outcome<()> {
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

/// A client's thread, given the bootstrap servers, the history and a flag.
type Work = dyn FnOnce(&str, &Shared, &AtomicBool) -> Outcome<()> + Send;

fn pairs(names: &[&str]) -> impl Iterator<Item = (String, i32)> {
    names.iter().flat_map(|name| (0..PARTITIONS).map(|partition| ((*name).to_owned(), partition)))
}

fn java(bootstrap: &str, jars: &Path, pace: Duration) -> Command {
    let mut java = Command::new("java");
    java.args(["-Xmx256m", "-XX:+UseSerialGC", "-XX:TieredStopAtLevel=1", "-XX:-UsePerfData"]);
    java.arg("-cp").arg(jars.join("*"));
    java.arg(millrace_tests::folder().join("clients/java/Chaos.java"));
    java.args([bootstrap, TOPIC, &PARTITIONS.to_string(), &pace.as_millis().to_string()]);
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
fn watch_commits(bootstrap: &str, history: &Shared, stop: &AtomicBool) -> Outcome<()> {
    let mut admin = view::admin(bootstrap)?;
    for group in GROUPS.iter().cycle().take_while(|_| !stop.load(Ordering::Relaxed)) {
        thread::sleep(Duration::from_millis(50));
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
