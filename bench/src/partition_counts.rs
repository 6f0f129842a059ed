//! Lets consumers without a group read the partitions that their topics get during a load.
//!
//! One thread asks for the counts, so that no consumer waits for a response. Invariant: each new
//! partition goes to exactly one of the consumers that share a topic, and is read from its start.

use std::{
    sync::{
        Arc, Weak,
        atomic::{AtomicUsize, Ordering::Relaxed},
    },
    thread,
    time::Duration,
};

use millrace_client::{
    admin::Admin,
    consumer::Consumer,
    error::{ClientError, Result},
    security::ClientSecurity,
};

use crate::security;

/// The time between two requests for the counts.
const INTERVAL: Duration = Duration::from_millis(250);

/// How many partitions some topics have. The thread that asks ends with this value.
#[derive(Debug)]
pub(crate) struct PartitionCounts(Vec<Count>);

#[derive(Debug)]
struct Count {
    topic: String,
    /// Before the load.
    first: usize,
    latest: AtomicUsize,
}

impl PartitionCounts {
    /// `topics` has each name with the count that the consumers know.
    pub(crate) fn watch(
        servers: &str,
        settings: ClientSecurity,
        topics: Vec<(String, usize)>,
    ) -> Result<Arc<Self>> {
        let count = |(topic, first)| Count { topic, first, latest: AtomicUsize::new(first) };
        let counts = Arc::new(Self(topics.into_iter().map(count).collect()));
        let watched = Arc::downgrade(&counts);
        let servers = servers.to_owned();
        let thread = thread::Builder::new().spawn(move || Self::ask(&watched, &servers, &settings));
        thread.map_err(|error| ClientError::from_io("starting a client thread", &error))?;
        Ok(counts)
    }

    /// A failure is left to the clients of the load, which meet it too.
    fn ask(counts: &Weak<Self>, servers: &str, settings: &ClientSecurity) {
        let mut admin: Option<Admin> = None;
        while let Some(counts) = counts.upgrade() {
            admin = admin.or_else(|| security::admin(servers, settings).ok());
            let names = Vec::from_iter(counts.0.iter().map(|it| it.topic.as_str()));
            if let Some(Ok(cluster)) = admin.as_mut().map(|it| it.metadata(Some(&names))) {
                for count in &counts.0 {
                    let found = cluster.topics.get(count.topic.as_str());
                    count.latest.fetch_max(found.map_or(0, |it| it.partitions.len()), Relaxed);
                }
            }
            drop(counts);
            thread::sleep(INTERVAL);
        }
    }
}

/// One consumer's share of the new partitions. Of a topic that had N partitions, the consumer of
/// partition P gets P + N, P + 2 N and so on.
#[derive(Debug)]
pub(crate) struct NewPartitions {
    counts: Arc<PartitionCounts>,
    /// The place of each of its topics in `counts`, and how many partitions it knows of.
    known: Vec<(usize, usize)>,
    assigned: Vec<(String, i32)>,
}

impl NewPartitions {
    /// For the consumer that has the partitions `assigned`.
    pub(crate) fn new(counts: Arc<PartitionCounts>, assigned: &[(&str, i32)]) -> Self {
        let is_read = |it: &(usize, &Count)| assigned.iter().any(|own| own.0 == it.1.topic);
        let known = counts.0.iter().enumerate().filter(is_read).map(|(at, it)| (at, it.first));
        Self {
            known: known.collect(),
            assigned: assigned.iter().map(|it| (it.0.to_owned(), it.1)).collect(),
            counts,
        }
    }

    /// For the only consumer of a topic, which has all of its `partitions`.
    pub(crate) fn of_topic(
        (servers, settings): (&str, ClientSecurity),
        name: &str,
        partitions: &[i32],
    ) -> Result<Self> {
        let topics = vec![(name.to_owned(), partitions.len())];
        let assigned = Vec::from_iter(partitions.iter().map(|it| (name, *it)));
        Ok(Self::new(PartitionCounts::watch(servers, settings, topics)?, &assigned))
    }

    /// Gives `consumer` its partitions that have appeared since the last call.
    pub(crate) fn assign_to(&mut self, consumer: &mut Consumer) -> Result<()> {
        let before = self.assigned.len();
        for (at, known) in &mut self.known {
            let Count { topic, first, latest } = &self.counts.0[*at];
            let latest = latest.load(Relaxed);
            for new in std::mem::replace(known, latest)..latest {
                let [old, new] = [new % first, new].map(|it| i32::try_from(it).unwrap_or(i32::MAX));
                if self.assigned.iter().any(|it| it.1 == old && it.0 == *topic) {
                    self.assigned.push((topic.clone(), new));
                }
            }
        }
        if self.assigned.len() > before {
            consumer.assign(&Vec::from_iter(self.assigned.iter().map(|it| (&*it.0, it.1))));
        }
        let mut added = self.assigned[before..].iter();
        added.try_for_each(|(topic, partition)| consumer.seek_to_beginning(topic, *partition))
    }
}
