//! A load with the user's own records, and the threads that watch the application meanwhile.
//!
//! Each process with producers has its own. Producers note each record here before they send it.
//! Readers of the reply topics and a watcher of the group run on the load's clock. A thread that
//! fails makes the load invalid.

mod checks;
mod contents;
mod lag;
mod observed;
mod pending;
mod recipe;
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

use millrace_client::error::{ClientError, Result};

use self::{
    checks::Checks,
    contents::Matcher,
    lag::Watcher,
    observed::Group,
    pending::Pending,
    replies::{Inbox, Reader},
};
use super::clock::Clock;
use crate::{
    payload::Stamp,
    scenario::Scenario,
    security,
    templates::{Identity, Record, Templates},
    topic,
};

#[cfg(test)]
pub(super) use observed::PartitionLags;
pub(super) use observed::{Lag, Latest, Observed, Replies, SecondOfPartition, SecondOfReplies};
pub(super) use pending::Destination;
pub(super) use recipe::Recipe;
pub(super) use replies::Scratch;

/// How long no reply must come before the application counts as finished, so that repeats are seen.
const QUIET: Duration = SECOND;

const SECOND: Duration = Duration::from_secs(1);

/// A reader that works for this share of a second may have delayed the replies.
const SATURATED_SHARE: f64 = 0.8;

/// The longest wait for an application's backlog, in reply timeouts.
const BACKLOG_TIMEOUTS: u32 = 30;

/// What the threads of such a load share in one process.
#[derive(Debug)]
pub(crate) struct Application {
    templates: Arc<Templates>,
    identity: Identity,
    producers: u64,
    /// Whether another load may follow, which must not meet the backlog of this one.
    has_successor: bool,
    inbox: Option<Inbox>,
    /// `None` unless this process watches the group.
    group: Option<Mutex<Group>>,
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
    let mut writer = security::admin(servers, &load.producer_security().build()?)?;
    for name in topic::names(&load.topic, load.topics) {
        topic::existing_partitions(&mut writer, "--topic", &name)?;
    }
    let (reply_servers, settings) = load.reply_cluster(servers);
    let reader = settings.build().and_then(|it| security::admin(reply_servers, &it));
    let mut reader = reader.map_err(|error| match load.has_reply_cluster() {
        true => error.during("the cluster of the replies"),
        false => error,
    })?;
    for name in load.reply_topics() {
        topic::existing_partitions(&mut reader, load.reply_flag(name), name)?;
        topic::require_read(&mut reader, load.reply_flag(name), name)?;
    }
    if load.watch_group.is_empty() { Ok(()) } else { Watcher::connect(load, servers).map(drop) }
}

impl Application {
    /// That of the process with the producers `own`. The one with the first watches the group.
    fn new(load: &Scenario, recipe: &Recipe, own: &[u32]) -> Result<Self> {
        let templates = recipe.templates()?;
        let identity = recipe.identity();
        let inbox = load.match_places()?.map(|places| -> Result<Inbox> {
            let checks = Checks::new(load, &templates)?;
            let with_kind = |name: &str| (name.to_owned(), load.is_error_topic(name));
            Ok(Inbox {
                matcher: Matcher { identity, has_numbers: templates.have_id() },
                places,
                schemas: recipe.schemas.clone(),
                templates: templates.clone(),
                file_ids: [
                    (!load.key_schema_file.is_empty()).then_some(load.key_schema_id),
                    (!load.schema_file.is_empty()).then_some(load.schema_id),
                ],
                topics: load.reply_topics().into_iter().map(with_kind).collect(),
                is_own: (0..load.producers).map(|it| own.contains(&it)).collect(),
                pending: Mutex::new(Pending::new(load, checks.digests())),
                checks,
            })
        });
        Ok(Self {
            inbox: inbox.transpose()?,
            templates,
            identity,
            producers: load.producers.into(),
            has_successor: recipe.has_successor,
            group: (!load.watch_group.is_empty() && own.contains(&0)).then(Mutex::default),
            failure: OnceLock::new(),
            clock: OnceLock::new(),
            is_over: AtomicBool::new(false),
        })
    }

    pub(crate) fn templates(&self) -> &Templates {
        &self.templates
    }

    /// Makes the record of `stamp`.
    pub(crate) fn make(&self, stamp: Stamp, record: &mut Record) -> Result<()> {
        if let Some(cause) = self.failure.get() {
            return Err(ClientError::invalid(cause.clone()));
        }
        let index = stamp.sequence * self.producers + u64::from(stamp.producer);
        self.templates.make(self.identity, index, record)
    }

    /// Expects a reply to `record` from now on. Each producer calls this once for each of its
    /// records, in order, after it has queued the record and before it sends it.
    pub(crate) fn expect(
        &self,
        (stamp, record): (Stamp, &Record),
        destination: Destination,
        scratch: &mut Scratch,
    ) {
        let Some(inbox) = &self.inbox else { return };
        inbox.checks.digest((&self.templates, record), &mut scratch.text, &mut scratch.digests);
        lock(&inbox.pending).send(stamp.producer, stamp.due, destination, &scratch.digests);
    }

    pub(crate) fn latest(&self) -> Latest {
        Latest {
            replies: self.inbox.as_ref().map(|it| lock(&it.pending).replies.totals.clone()),
            lag: self.group.as_ref().and_then(|it| *lock(it).lags.last()?),
        }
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
        let Some(inbox) = &self.inbox else { return };
        let mut second = Duration::ZERO;
        let mut busy = Duration::ZERO;
        while !self.is_over.load(Relaxed) {
            match reader.poll(inbox, clock) {
                Ok(worked) => busy += worked,
                Err(error) => {
                    self.failure.get_or_init(|| format!("the replies cannot be read: {error}"));
                    return;
                }
            }
            let now = clock.now();
            let mut pending = lock(&inbox.pending);
            pending.expire(now);
            if now >= second + SECOND {
                let is_saturated = busy > (now - second).mul_f64(SATURATED_SHARE);
                pending.replies.saturated_s += u64::from(is_saturated);
                second = now;
                busy = Duration::ZERO;
            }
        }
    }

    fn sample_lag(&self, mut watcher: Watcher, clock: Clock) {
        let Some(group) = &self.group else { return };
        loop {
            let second = clock.now().as_secs();
            clock.sleep_until(Duration::from_secs(second + 1));
            if self.is_over.load(Relaxed) {
                return;
            }
            let sample = watcher.sample().ok();
            watcher.note(&mut lock(group), usize::try_from(second).unwrap_or(0), sample);
        }
    }

    /// Whether replies are still to be waited for. Only a successor waits beyond the timeout, for
    /// as long as late replies come.
    fn awaits_replies(&self, now: Duration, deadline: Duration) -> bool {
        let Some(inbox) = &self.inbox else { return false };
        let pending = lock(&inbox.pending);
        let is_recent = |at: Option<Duration>| at.is_some_and(|at| now < at + QUIET);
        self.failure.get().is_none()
            && (pending.open() > 0
                || is_recent(pending.replies.last_heard) && now < deadline
                || is_recent(pending.repaid_at()) && self.has_successor)
    }

    /// Whether the last sample of the load is missing, or a successor waits while the lag shrinks.
    fn awaits_lag(&self, timeout: Duration, now: Duration, end: Duration) -> bool {
        let Some(group) = &self.group else { return false };
        let group = lock(group);
        let is_sampled = group.lags.len() as u64 >= end.as_secs() || now > end + timeout;
        let after = group.lags.iter().enumerate().skip(usize::try_from(end.as_secs()).unwrap_or(0));
        let least = after.filter_map(|(second, lag)| Some((lag.as_ref()?.records, second))).min();
        let since = least.map_or(end, |(_, second)| Duration::from_secs(second as u64));
        let is_shrinking = least.is_none_or(|it| it.0 > 0) && now < since + timeout;
        !is_sampled || self.has_successor && is_shrinking
    }
}

/// The threads that watch the application. They end when this is dropped.
pub(crate) struct Watch {
    application: Arc<Application>,
    timeout: Duration,
    /// When the load has ended, and when the last of its records times out.
    ends: Option<(Duration, Duration)>,
}

impl Watch {
    /// Connects the readers of the replies to the producers `own`, and the watcher of the group.
    pub(crate) fn connect(
        (load, servers): (&Scenario, &str),
        recipe: &Recipe,
        own: &[u32],
    ) -> Result<Self> {
        let application = Arc::new(Application::new(load, recipe, own)?);
        let watch = Self { application, timeout: load.reply_timeout(), ends: None };
        let it = &watch.application;
        let place = || (load.clone(), servers.to_owned());
        if it.inbox.is_some() {
            let (starts, counts) = replies::starts(load, servers)?;
            for own in starts.chunks(starts.len().div_ceil(load.consumers.max(1) as usize).max(1)) {
                let (load, servers) = place();
                let own = own.to_vec();
                let counts = counts.clone();
                let connect = move || Reader::connect(&load, &servers, &own, counts);
                it.spawn(connect, Application::read_replies)?;
            }
        }
        if it.group.is_some() {
            let (load, servers) = place();
            it.spawn(move || Watcher::connect(&load, &servers), Application::sample_lag)?;
        }
        Ok(watch)
    }

    pub(crate) fn application(&self) -> &Arc<Application> {
        &self.application
    }

    pub(crate) fn start(&self, clock: Clock) {
        self.application.clock.get_or_init(|| Some(clock));
    }

    /// Whether replies or samples of a load that has ended at `end` are still to come.
    pub(crate) fn is_waiting(&mut self, end: Duration) -> bool {
        let it = &self.application;
        let Some(Some(clock)) = it.clock.get() else { return false };
        let now = clock.now();
        let (_, deadline) = *self.ends.get_or_insert((end, now + self.timeout));
        (it.awaits_replies(now, deadline) || it.awaits_lag(self.timeout, now, end))
            && now < deadline + self.timeout * BACKLOG_TIMEOUTS
    }

    pub(crate) fn finish(self) -> Observed {
        let it = &self.application;
        let mut group = it.group.as_ref().map(|it| lock(it).clone()).unwrap_or_default();
        let seconds = self.ends.and_then(|it| usize::try_from(it.0.as_secs()).ok());
        let each = group.partitions.iter_mut().map(|it| &mut it.lags).chain([&mut group.lags]);
        each.for_each(|it| it.truncate(seconds.unwrap_or(usize::MAX)));
        Observed {
            replies: it.inbox.as_ref().map(|it| lock(&it.pending).replies.clone()),
            group,
            failure: it.failure.get().cloned(),
        }
    }
}

impl Drop for Watch {
    fn drop(&mut self) {
        self.application.is_over.store(true, Relaxed);
        self.application.clock.get_or_init(|| None);
    }
}
