//! The temporary topics and groups of a run, which must not outlive it.
//!
//! A load deletes its own. For a run that is killed first, a second process reads their names from
//! a pipe, and deletes them when the pipe closes. Invariant: only names that this run made up are
//! deleted.

use std::{
    collections::BTreeMap,
    io::{self, BufRead, Write},
    os::unix::process::CommandExt,
    process::{Child, Command, Stdio},
    thread,
    time::{Duration, Instant},
};

use millrace_client::error::{ClientError, Result};
use serde::{Deserialize, Serialize};

use crate::{
    payload::new_run, scenario::Scenario, security, target::Target, topic::TEMPORARY_TOPIC,
};

/// The wait before each attempt. A client that outlives the run could create a topic again.
const PAUSE: Duration = Duration::from_secs(1);

/// How long deleting is tried. A group keeps its killed members for their session timeout.
const RETRY_LIMIT: Duration = Duration::from_secs(60);

/// What the current load has on its cluster.
#[derive(Default, Serialize, Deserialize)]
pub(crate) struct Temporaries {
    servers: String,
    /// As `name=value`. They include secrets, and travel only through the pipe.
    security: Vec<String>,
    topics: Vec<String>,
    groups: Vec<String>,
}

impl Temporaries {
    pub(crate) fn new(
        scenario: &Scenario,
        servers: &str,
        topics: &[String],
        groups: Vec<String>,
    ) -> Self {
        let security = scenario.producer_security();
        let security = security.iter().map(|(name, value)| format!("{name}={value}")).collect();
        let topics = if scenario.topic.is_empty() { topics.to_vec() } else { Vec::new() };
        Self { servers: servers.to_owned(), security, topics, groups }
    }

    fn is_empty(&self) -> bool {
        self.topics.is_empty() && self.groups.is_empty()
    }

    /// Tries to delete everything, and returns the first error. What is gone already is no error.
    pub(crate) fn delete(&self) -> Result<()> {
        if self.is_empty() {
            return Ok(());
        }
        let mut admin =
            security::admin(&self.servers, &security::among(&self.security, &[]).build()?)?;
        let [topics, groups] = [&self.topics, &self.groups].map(|names| {
            names.iter().map(String::as_str).filter(|it| it.starts_with(TEMPORARY_TOPIC))
        });
        let mut results = admin.delete_topics(&Vec::from_iter(topics))?;
        results.extend(groups.map(|group| admin.delete_group(group)));
        let mut errors = results.into_iter().filter_map(Result::err);
        errors.find(|it| !it.is_unknown_topic() && !it.is_unknown_group()).map_or(Ok(()), Err)
    }
}

/// Keeps track of a run's temporary topics. The default one has no second process.
#[derive(Debug, Default)]
pub struct Cleaner {
    process: Option<Child>,
    /// Whether the process has something to delete.
    has_work: bool,
    /// How the names of topics start that could not be deleted, by their cluster and settings.
    undeleted: BTreeMap<String, String>,
    /// How the names of the next new topics start, if another host has chosen that.
    next_prefix: Option<String>,
}

/// How the names of a load's new temporary topics start.
pub(crate) fn new_prefix() -> String {
    format!("{TEMPORARY_TOPIC}{:08x}", new_run())
}

impl Cleaner {
    /// Starts `command`, which must call [`serve`]. A terminal's signals do not reach it.
    ///
    /// # Errors
    /// If it does not start.
    pub fn start(command: &mut Command) -> Result<Self> {
        command.stdin(Stdio::piped()).stdout(Stdio::null()).stderr(Stdio::null()).process_group(0);
        let process =
            command.spawn().map_err(|it| ClientError::from_io("the clean-up process", &it))?;
        Ok(Self {
            process: Some(process),
            has_work: false,
            undeleted: BTreeMap::new(),
            next_prefix: None,
        })
    }

    pub(crate) fn use_next(&mut self, prefix: String) {
        self.next_prefix = Some(prefix);
    }

    /// How the names of a load's topics start. Topics that could not be deleted are used again.
    pub(crate) fn prefix(&mut self, scenario: &Scenario, servers: &str) -> String {
        if !scenario.topic.is_empty() {
            return scenario.topic.clone();
        }
        let earlier = self.undeleted.remove(&shape(scenario, servers));
        earlier.or(self.next_prefix.take()).unwrap_or_else(new_prefix)
    }

    pub(crate) fn note_undeleted(&mut self, scenario: &Scenario, servers: &str, prefix: &str) {
        self.undeleted.insert(shape(scenario, servers), prefix.to_owned());
    }

    /// Replaces what is deleted if this process ends. Started nodes end with it.
    pub(crate) fn guard(&mut self, target: &Target, temporaries: &Temporaries) {
        if target.nodes().is_ok() {
            return;
        }
        self.has_work = !temporaries.is_empty();
        if let Some(pipe) = self.process.as_mut().and_then(|it| it.stdin.as_mut()) {
            let line = serde_json::to_string(temporaries).expect("it has only text") + "\n";
            let _the_load_still_deletes_them = pipe.write_all(line.as_bytes());
        }
    }
}

impl Drop for Cleaner {
    fn drop(&mut self) {
        // Waiting closes the pipe first. A process with work goes on in the background.
        let _ended_either_way = self.process.as_mut().filter(|_| !self.has_work).map(Child::wait);
    }
}

fn shape(it: &Scenario, servers: &str) -> String {
    format!("{:?}", (servers, it.topics, it.partitions, it.replication_factor, it.topic_configs()))
}

/// Reads what a [`Cleaner`] sends until its process ends, and deletes what is left.
///
/// # Errors
/// If that fails for a minute, or is not allowed.
pub fn serve(input: impl BufRead) -> Result<()> {
    let lines = input.lines().map_while(io::Result::ok);
    let left = lines.filter_map(|it| serde_json::from_str::<Temporaries>(&it).ok()).last();
    let Some(left) = left.filter(|it| !it.is_empty()) else { return Ok(()) };
    let deadline = Instant::now() + RETRY_LIMIT;
    loop {
        thread::sleep(PAUSE);
        match left.delete() {
            Err(error) if !error.is_authorization_failure() && Instant::now() < deadline => {}
            outcome => return outcome,
        }
    }
}
