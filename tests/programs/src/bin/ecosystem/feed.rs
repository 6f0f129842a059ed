//! Sends numbered events to a topic or a table, at a steady rate and on a thread of its own.

use std::{
    ops::Range,
    sync::{
        Arc, OnceLock,
        atomic::{AtomicUsize, Ordering},
    },
    thread::{self, JoinHandle},
    time::Duration,
};

use millrace_net::client::{
    config::ProducerConfig,
    producer::{Producer, ProducerRecord},
};
use millrace_tests::install::Outcome;

use crate::{events, postgres::Postgres};

/// The topic that systems read.
pub(crate) const TOPIC: &str = "events";

/// The feed sends this many events after each `PAUSE`, which makes at most 200 a second.
const STEP: usize = 10;
const PAUSE: Duration = Duration::from_millis(50);

/// What the feed's thread and its owner share.
#[derive(Default)]
struct Progress {
    /// The events below this ID have been sent, or are being sent.
    sent: AtomicUsize,
    /// The feed pauses at this ID.
    limit: AtomicUsize,
    /// The first failure, or an empty text after the owner is gone. It ends the thread.
    end: OnceLock<String>,
}

/// A feed. It starts paused.
pub(crate) struct Feed {
    progress: Arc<Progress>,
    thread: Option<JoinHandle<()>>,
}

impl Feed {
    /// Writes to [`TOPIC`] with an idempotent producer, so that the topic has no duplicates.
    pub(crate) fn to_topic(bootstrap: &str) -> Outcome<Self> {
        let producer = Producer::connect(ProducerConfig::new(bootstrap))?;
        Ok(Self::start(move |ids, progress| {
            for id in ids {
                let (key, value) = (id.to_string(), events::json(id));
                let (key, value) = (Some(key.as_bytes()), Some(value.as_bytes()));
                let record = ProducerRecord { topic: TOPIC, key, value, ..Default::default() };
                let progress = progress.clone();
                let delivered = move |result: Result<_, _>| {
                    if let Err(error) = result {
                        progress.end.get_or_init(|| format!("event {id}: {error}"));
                    }
                };
                producer.send(&record, Some(Box::new(delivered)))?;
            }
            Ok(())
        }))
    }

    /// Inserts rows into the server's table. The server stops with the feed.
    pub(crate) fn to_table(postgres: Postgres) -> Self {
        Self::start(move |ids, _| postgres.insert(ids))
    }

    fn start(send: impl Fn(Range<usize>, &Arc<Progress>) -> Outcome<()> + Send + 'static) -> Self {
        let progress = Arc::<Progress>::default();
        let shared = progress.clone();
        let thread = thread::spawn(move || {
            while shared.end.get().is_none() {
                let first = shared.sent.load(Ordering::SeqCst);
                let end = (first + STEP).min(shared.limit.load(Ordering::SeqCst));
                if first < end {
                    shared.sent.store(end, Ordering::SeqCst);
                    if let Err(error) = send(first..end, &shared) {
                        shared.end.get_or_init(|| error.to_string());
                    }
                }
                thread::sleep(PAUSE);
            }
        });
        Self { progress, thread: Some(thread) }
    }

    /// Lets it continue until it has sent `count` events in all.
    pub(crate) fn send_up_to(&self, count: usize) {
        self.progress.limit.store(count, Ordering::SeqCst);
    }

    /// The number of events that it has sent. Fails if a write has failed.
    pub(crate) fn sent(&self) -> Outcome<usize> {
        match self.progress.end.get() {
            Some(error) => Err(format!("the feed failed: {error}").into()),
            None => Ok(self.progress.sent.load(Ordering::SeqCst)),
        }
    }
}

impl Drop for Feed {
    fn drop(&mut self) {
        self.progress.end.get_or_init(String::new);
        let _may_have_panicked = self.thread.take().map(JoinHandle::join);
    }
}
