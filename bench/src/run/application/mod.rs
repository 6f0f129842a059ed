//! A load with the user's own records, and the threads that watch the application meanwhile.
//!
//! Producers note each record here before they send it. Readers of the reply topics and a watcher
//! of the group run on the load's clock. A thread that fails makes the load invalid.

mod lag;
mod pending;
mod replies;

use std::{
    sync::{
        Arc, Mutex, MutexGuard, OnceLock, PoisonError,
        atomic::{AtomicBool, Ordering::Relaxed},
        mpsc,
    },
    thread,
    time::Duration,
};

use millrace_client::{
    error::{ClientError, Result},
    security::ClientSecurity,
};
use serde::{Deserialize, Serialize};

use self::{
    lag::Watcher,
    pending::Pending,
    replies::{Matcher, Reader},
};
use super::clock::Clock;
use crate::{
    payload::Stamp,
    scenario::Scenario,
    security,
    templates::{Identity, Record, Schemas, Templates},
    topic,
};

pub(super) use lag::Lag;
pub(super) use pending::{Replies, SecondOfReplies};

/// How long no reply must come before the application counts as finished, so that repeats are seen.
const QUIET: Duration = SECOND;

const SECOND: Duration = Duration::from_secs(1);

/// How often the end of the replies is looked for.
const POLL_INTERVAL: Duration = Duration::from_millis(20);

/// A reader that works for this share of a second may have delayed the replies.
const SATURATED_SHARE: f64 = 0.8;

/// The longest wait for an application's backlog, in reply timeouts.
const BACKLOG_TIMEOUTS: u32 = 30;

/// What was seen of the application in one load.
#[derive(Clone, Debug, Default, Serialize, Deserialize)]
pub(crate) struct Observed {
    pub(crate) replies: Option<Replies>,
    /// The lag at the end of each second, where it is known.
    pub(crate) lags: Vec<Option<Lag>>,
    /// Whether the group reads only other topics than the load's, and those got no record.
    #[serde(default)]
    pub(crate) has_idle_topics: bool,
    /// Why the replies or the lag are not known.
    pub(crate) failure: Option<String>,
}

/// What the threads of such a load share.
#[derive(Debug)]
pub(crate) struct Application {
    templates: Arc<Templates>,
    schemas: Option<Arc<dyn Schemas>>,
    identity: Identity,
    producers: u64,
    /// Whether another load may follow, which must not meet the backlog of this one.
    has_successor: bool,
    pending: Option<Mutex<Pending>>,
    lags: Mutex<Vec<Option<Lag>>>,
    has_idle_topics: AtomicBool,
    failure: OnceLock<String>,
    /// `None` if the load was given up before its start.
    clock: OnceLock<Option<Clock>>,
    is_over: AtomicBool,
}

fn lock<T>(mutex: &Mutex<T>) -> MutexGuard<'_, T> {
    mutex.lock().unwrap_or_else(PoisonError::into_inner)
}

/// Fails unless the topics and the group of the application exist, and the replies may be read.
pub(crate) fn check(load: &Scenario, servers: &str) -> Result<()> {
    if !load.needs_existing_topics() {
        return Ok(());
    }
    let connect = |security: &ClientSecurity| security::admin(servers, security);
    let mut writer = connect(&load.producer_security().build()?)?;
    for name in topic::names(&load.topic, load.topics) {
        topic::existing_partitions(&mut writer, "--topic", &name)?;
    }
    let mut reader = connect(&load.consumer_security().build()?)?;
    for name in load.reply_topics() {
        topic::existing_partitions(&mut reader, "--reply-topic", name)?;
        topic::require_read(&mut reader, "--reply-topic", name)?;
    }
    if load.watch_group.is_empty() { Ok(()) } else { Watcher::connect(load, servers).map(drop) }
}

impl Application {
    pub(crate) fn new(
        load: &Scenario,
        templates: Arc<Templates>,
        schemas: Option<Arc<dyn Schemas>>,
        has_successor: bool,
    ) -> Self {
        Self {
            templates,
            schemas,
            identity: Identity::fresh(),
            producers: load.producers.into(),
            has_successor,
            pending: (!load.reply_topic.is_empty()).then(|| Mutex::new(Pending::new(load))),
            lags: Mutex::default(),
            has_idle_topics: AtomicBool::new(false),
            failure: OnceLock::new(),
            clock: OnceLock::new(),
            is_over: AtomicBool::new(false),
        }
    }

    pub(crate) fn templates(&self) -> &Templates {
        &self.templates
    }

    /// Makes the record of `stamp`, whose reply is expected from now on. Each producer calls this
    /// once for each of its records, in order.
    pub(crate) fn make(&self, stamp: Stamp, record: &mut Record) -> Result<()> {
        let index = stamp.sequence * self.producers + u64::from(stamp.producer);
        self.templates.make(self.identity, index, record)?;
        match (&self.pending, self.failure.get()) {
            (Some(_), Some(cause)) => return Err(ClientError::invalid(cause.clone())),
            (Some(pending), None) => lock(pending).send(stamp.producer, stamp.due),
            (None, _) => {}
        }
        Ok(())
    }

    /// Applies `read` to the replies so far.
    pub(crate) fn with_replies<T>(&self, read: impl FnOnce(&Replies) -> T) -> Option<T> {
        Some(read(lock(self.pending.as_ref()?).replies()))
    }

    pub(crate) fn latest_lag(&self) -> Option<Lag> {
        lock(&self.lags).last().copied().flatten()
    }

    /// Connects the readers of the replies and the watcher of the group.
    pub(crate) fn watch(self: &Arc<Self>, load: &Scenario, servers: &str) -> Result<Watch> {
        let watch = Watch(self.clone());
        if let Some((_, place)) = load.match_places()? {
            let mut admin = security::admin(servers, &load.consumer_security().build()?)?;
            let starts = replies::starts(&mut admin, load)?;
            let matcher = Matcher {
                identity: self.identity,
                place,
                schemas: self.schemas.clone(),
                has_numbers: self.templates.have_id(),
            };
            for own in starts.chunks(starts.len().div_ceil(load.consumers.max(1) as usize).max(1)) {
                let (load, servers) = (load.clone(), servers.to_owned());
                let (own, matcher) = (own.to_vec(), matcher.clone());
                let connect = move || Reader::connect(&load, &servers, &own, matcher);
                self.spawn(connect, Self::read_replies)?;
            }
        }
        if !load.watch_group.is_empty() {
            let (load, servers) = (load.clone(), servers.to_owned());
            self.spawn(move || Watcher::connect(&load, &servers), Self::sample_lag)?;
        }
        Ok(watch)
    }

    /// Waits until the thread has connected. Nobody waits for its end, which a broker could delay.
    fn spawn<T: 'static>(
        self: &Arc<Self>,
        connect: impl FnOnce() -> Result<T> + Send + 'static,
        run: fn(&Self, T, Clock),
    ) -> Result<()> {
        let this = self.clone();
        let (ready, connected) = mpsc::sync_channel(1);
        let body = move || {
            let client = connect();
            let _is_awaited = ready.send(client.as_ref().map(drop).map_err(Clone::clone));
            if let (Ok(client), Some(clock)) = (client, *this.clock.wait()) {
                run(&this, client, clock);
            }
        };
        let failed = |error| ClientError::from_io("starting a client thread", &error);
        thread::Builder::new().spawn(body).map_err(failed)?;
        connected.recv().map_err(|_| ClientError::invalid("a client thread has ended"))?
    }

    fn read_replies(&self, mut reader: Reader, clock: Clock) {
        let Some(pending) = &self.pending else { return };
        let mut found = Vec::new();
        let mut second = Duration::ZERO;
        let mut busy = Duration::ZERO;
        while !self.is_over.load(Relaxed) {
            let polled_at = clock.now();
            if let Err(error) = reader.poll(&mut found) {
                self.failure.get_or_init(|| format!("the replies cannot be read: {error}"));
                return;
            }
            let now = clock.now();
            if !found.is_empty() {
                busy += now.saturating_sub(clock.at(reader.readable_at()).max(polled_at));
            }
            let mut pending = lock(pending);
            found.drain(..).for_each(|it| pending.receive(it, now));
            pending.expire(now);
            if now >= second + SECOND {
                if busy > (now - second).mul_f64(SATURATED_SHARE) {
                    pending.note_saturated_second();
                }
                second = now;
                busy = Duration::ZERO;
            }
        }
    }

    /// A second in which the group cannot be asked has no sample.
    fn sample_lag(&self, mut watcher: Watcher, clock: Clock) {
        loop {
            let second = clock.now().as_secs();
            clock.sleep_until(Duration::from_secs(second + 1));
            if self.is_over.load(Relaxed) {
                return;
            }
            let lag = watcher.sample().ok();
            self.has_idle_topics.store(watcher.has_idle_topics(), Relaxed);
            let mut lags = lock(&self.lags);
            lags.resize(usize::try_from(second).unwrap_or(0), None);
            lags.push(lag);
        }
    }

    /// Whether replies are still to be waited for. Only a successor waits beyond the timeout, for
    /// as long as late replies come.
    fn awaits_replies(&self, now: Duration, deadline: Duration) -> bool {
        let Some(pending) = &self.pending else { return false };
        let pending = lock(pending);
        let is_recent = |at: Option<Duration>| at.is_some_and(|at| now < at + QUIET);
        self.failure.get().is_none()
            && (pending.open() > 0
                || is_recent(pending.replies().last_heard) && now < deadline
                || is_recent(pending.repaid_at()) && self.has_successor)
    }

    /// Whether the last sample of the load is missing, or a successor waits while the lag shrinks.
    fn awaits_lag(&self, load: &Scenario, now: Duration, end: Duration) -> bool {
        let lags = lock(&self.lags);
        let is_sampled = lags.len() as u64 >= end.as_secs() || now > end + load.reply_timeout();
        let after = lags.iter().enumerate().skip(usize::try_from(end.as_secs()).unwrap_or(0));
        let least = after.filter_map(|(second, lag)| Some((lag.as_ref()?.records, second))).min();
        let since = least.map_or(end, |(_, second)| Duration::from_secs(second as u64));
        let is_shrinking = least.is_none_or(|it| it.0 > 0) && now < since + load.reply_timeout();
        !load.watch_group.is_empty() && (!is_sampled || self.has_successor && is_shrinking)
    }
}

/// The threads that watch the application. They end when this is dropped.
pub(crate) struct Watch(Arc<Application>);

impl Watch {
    pub(crate) fn start(&self, clock: Clock) {
        self.0.clock.get_or_init(|| Some(clock));
    }

    /// Waits for the last replies of a load that has ended at `end`, as long as `go_on` agrees.
    pub(crate) fn finish(
        self,
        load: &Scenario,
        (clock, end): (Clock, Duration),
        go_on: &mut dyn FnMut() -> bool,
    ) -> Observed {
        let it = &self.0;
        let deadline = clock.now() + load.reply_timeout();
        while (it.awaits_replies(clock.now(), deadline) || it.awaits_lag(load, clock.now(), end))
            && clock.now() < deadline + load.reply_timeout() * BACKLOG_TIMEOUTS
            && go_on()
        {
            thread::sleep(POLL_INTERVAL);
        }
        let mut lags = lock(&it.lags).clone();
        lags.truncate(usize::try_from(end.as_secs()).unwrap_or(usize::MAX));
        Observed {
            replies: it.with_replies(Clone::clone),
            lags,
            has_idle_topics: it.has_idle_topics.load(Relaxed),
            failure: it.failure.get().cloned(),
        }
    }
}

impl Drop for Watch {
    fn drop(&mut self) {
        self.0.is_over.store(true, Relaxed);
        self.0.clock.get_or_init(|| None);
    }
}
