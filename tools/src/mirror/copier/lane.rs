//! A thread that copies partitions from one source broker to one target broker.
//!
//! The next fetch is sent before the previous one is appended, and several appends are in flight.
//! Records are held only until they are written to the socket: after an error they are fetched
//! again. A slow broker therefore delays only its own lanes, and queues nothing in memory.

use std::{
    collections::VecDeque,
    io,
    sync::{Arc, Mutex, Weak},
    thread,
    time::{Duration, Instant},
};

use millrace_engine::types::lean::LeanCollect;
use millrace_net::client::{
    error::Result,
    mirror::{Append, Chunk, Connection, SentAppend, SentFetch},
};

use super::{
    context::{Context, Route},
    partition::{Partition, Receipt},
    prefix_check,
};
use crate::{
    groups::now_ms,
    mirror::{budget::lock, compare::Comparer},
};

const APPENDS_IN_FLIGHT: usize = 4;
const APPEND_TIMEOUT: Duration = Duration::from_secs(15);
const FETCH_WAIT_MS: i32 = 250;

/// The longest sleep between two checks for a new assignment.
const TICK: Duration = Duration::from_millis(50);

/// A lane that has caught up pauses between fetches, so that each request carries more records.
const LINGER: Duration = Duration::from_millis(10);
const LINGER_PER_PARTITION: Duration = Duration::from_micros(50);

/// If fetches have no topic IDs, a topic could be replaced unnoticed during a longer pause.
const UNWATCHED_MAX: Duration = Duration::from_secs(5);

/// The work of a lane. All routes have the same two brokers, and are sorted by topic.
#[derive(Clone, Debug, PartialEq)]
pub(crate) struct Assignment {
    pub routes: Vec<Route>,
    pub fetch_bytes: usize,
}

/// The handle of a lane. The thread ends after it is dropped.
#[derive(Debug)]
pub(crate) struct Lane(Arc<Mutex<Option<Assignment>>>);

impl Lane {
    pub(crate) fn spawn(context: Arc<Context>) -> io::Result<Self> {
        let inbox = Arc::default();
        let weak = Arc::downgrade(&inbox);
        let work = move || {
            Worker {
                context: &context,
                inbox: weak,
                partitions: Vec::new(),
                fetch_bytes: 0,
                first: 0,
            }
            .run()
        };
        thread::Builder::new().name("mirror-lane".to_owned()).spawn(work).map(|_| Self(inbox))
    }

    pub(crate) fn assign(&self, assignment: Assignment) {
        *lock(&self.0) = Some(assignment);
    }
}

/// The two connections and their requests in flight, which name partitions by index.
struct Session {
    source: Connection,
    target: Connection,
    fetch: Option<Fetch>,
    appends: VecDeque<(SentAppend, Vec<(usize, Receipt)>)>,
    next_fetch_at: Instant,
    /// When the last fetch without topic IDs was sent.
    watched_at: Option<Instant>,
}

struct Fetch {
    sent: SentFetch,
    indexes: Vec<usize>,
    sent_ms: i64,
}

struct Worker<'a> {
    context: &'a Context,
    inbox: Weak<Mutex<Option<Assignment>>>,
    partitions: Vec<Partition>,
    fetch_bytes: usize,
    /// The partition with which the next fetch starts. The broker fills a response in order.
    first: usize,
}

impl Worker<'_> {
    fn run(mut self) {
        while !self.has_ended() {
            self.adopt_assignment();
            if !self.needs_check() {
                thread::sleep(TICK);
            } else if let Err(error) = self.connect().and_then(|session| self.copy(session)) {
                self.partitions.iter_mut().for_each(|it| it.fail(self.context, &error));
            }
        }
    }

    fn has_ended(&self) -> bool {
        self.context.has_ended() || self.inbox.strong_count() == 0
    }

    fn needs_check(&self) -> bool {
        let now = Instant::now();
        self.partitions.iter().any(|it| it.needs_check(now))
    }

    /// Whether there is work that needs all responses to be received first.
    fn must_drain(&self) -> bool {
        let is_current = |it: &mut Assignment| {
            it.fetch_bytes == self.fetch_bytes
                && it.routes.iter().eq(self.partitions.iter().map(Partition::route))
        };
        let has_assignment = self.inbox.upgrade().is_some_and(|inbox| {
            let mut inbox = lock(&inbox);
            inbox.take_if(is_current);
            inbox.is_some()
        });
        has_assignment || self.needs_check()
    }

    fn adopt_assignment(&mut self) {
        let Some(assignment) = self.inbox.upgrade().and_then(|it| lock(&it).take()) else { return };
        let key = |route: &Route| (route.source.topic.clone(), route.source.partition);
        let mut known = self.partitions.drain(..).map(|it| (key(it.route()), it)).collect_map();
        for route in assignment.routes {
            let unchanged = known.remove(&key(&route)).filter(|it| *it.route() == route);
            self.partitions.push(unchanged.unwrap_or_else(|| Partition::new(route)));
        }
        self.fetch_bytes = assignment.fetch_bytes;
    }

    fn connect(&self) -> Result<Session> {
        let (sides, route) = (&self.context.sides, self.partitions[0].route());
        Ok(Session {
            source: sides.source.connect(&route.source.address)?,
            target: sides.target.connect(&route.target.address)?,
            fetch: None,
            appends: VecDeque::new(),
            next_fetch_at: Instant::now(),
            watched_at: None,
        })
    }

    fn copy(&mut self, mut session: Session) -> Result<()> {
        while !self.has_ended() {
            if let Some(fetch) = session.fetch.take() {
                self.forward(&mut session, fetch)?;
                continue;
            }
            let pause = session.next_fetch_at.saturating_duration_since(Instant::now());
            if pause > TICK {
                self.receive_appends(&mut session, 0)?;
                thread::sleep(TICK);
                continue;
            }
            thread::sleep(pause);
            if session.watched_at.take().is_some_and(|it| it.elapsed() > UNWATCHED_MAX) {
                self.receive_appends(&mut session, 0)?;
                self.partitions.iter_mut().for_each(|it| it.check_after(Duration::ZERO));
            }
            if self.must_drain() {
                self.receive_appends(&mut session, 0)?;
                self.adopt_assignment();
                self.check(&mut session)?;
            }
            self.send_fetch(&mut session)?;
        }
        Ok(())
    }

    fn check(&mut self, session: &mut Session) -> Result<()> {
        // Those that are due soon come along, so that they share the requests.
        let soon = Instant::now() + TICK;
        let due = Vec::from_iter(self.partitions.iter_mut().filter(|it| it.needs_check(soon)));
        if due.is_empty() {
            return Ok(());
        }
        let comparer = Comparer {
            connections: [&mut session.source, &mut session.target],
            budget: &self.context.budget,
            fetch_bytes: self.fetch_bytes,
        };
        let routes = Vec::from_iter(due.iter().map(|it| it.route()));
        let verdicts = prefix_check::check(self.context, comparer, &routes)?;
        due.into_iter()
            .zip(verdicts)
            .for_each(|(it, verdict)| it.on_checked(self.context, verdict));
        Ok(())
    }

    fn send_fetch(&self, session: &mut Session) -> Result<()> {
        let count = self.partitions.len();
        let entries = (0..count).map(|it| (it + self.first) % count).filter_map(|index| {
            let partition = &self.partitions[index];
            Some((index, (&partition.route().source, partition.fetch_offset()?, self.fetch_bytes)))
        });
        let (indexes, wanted): (Vec<_>, Vec<_>) = entries.unzip();
        if wanted.is_empty() {
            session.next_fetch_at = Instant::now() + TICK;
            return Ok(());
        }
        let sent_ms = now_ms();
        let sent = session.source.send_fetch(&wanted, self.fetch_bytes, FETCH_WAIT_MS)?;
        session.watched_at = (!sent.has_topic_ids()).then(Instant::now);
        session.fetch = Some(Fetch { sent, indexes, sent_ms });
        Ok(())
    }

    /// Receives a fetch response, and sends its records to the target.
    fn forward(&mut self, session: &mut Session, fetch: Fetch) -> Result<()> {
        let (budget, mut memory) = (&self.context.budget, None);
        let chunks = session
            .source
            .receive_fetch(fetch.sent, |bytes| memory = Some(budget.reserve(bytes)))?;
        let bytes: usize = chunks.iter().flatten().map(|it| it.records.len()).sum();
        let (appends, receipts) = self.plan(&fetch.indexes, chunks, fetch.sent_ms);
        let now = Instant::now();
        session.next_fetch_at = budget.charge(bytes, now).max(session.source.throttled_until());
        let has_batches = receipts.iter().any(|it| it.1.has_batches());
        if !has_batches || !self.partitions.iter().any(Partition::is_behind) {
            let count = u32::try_from(fetch.indexes.len()).unwrap_or(u32::MAX);
            session.next_fetch_at =
                session.next_fetch_at.max(now + LINGER + LINGER_PER_PARTITION * count);
        }
        let is_watched = session.watched_at.is_none_or(|it| it.elapsed() <= UNWATCHED_MAX);
        if session.next_fetch_at <= now && is_watched && !self.must_drain() {
            self.send_fetch(session)?;
        }
        if session.target.must_drain() {
            self.receive_appends(session, 0)?;
        }
        if !appends.is_empty() && !self.has_ended() {
            session
                .appends
                .push_back((session.target.send_append(appends, APPEND_TIMEOUT)?, receipts));
        }
        drop(memory);
        self.receive_appends(session, if has_batches { APPENDS_IN_FLIGHT - 1 } else { 0 })
    }

    fn plan(
        &mut self,
        indexes: &[usize],
        chunks: Vec<Result<Chunk>>,
        sent_ms: i64,
    ) -> (Vec<Append>, Vec<(usize, Receipt)>) {
        let (time_ms, mut planned, mut starved) = (sent_ms..now_ms(), Vec::new(), None);
        for (&index, chunk) in indexes.iter().zip(chunks) {
            let partition = &mut self.partitions[index];
            let is_first = index == indexes[0];
            let entry = partition.on_fetched(self.context, chunk, time_ms.clone(), is_first);
            let is_served = is_first || entry.as_ref().is_some_and(|it| it.1.has_batches());
            if !is_served && partition.is_behind() {
                starved.get_or_insert(index);
            }
            planned.extend(entry.map(|(append, receipt)| (append, (index, receipt))));
        }
        self.first = starved.unwrap_or(indexes[0] + 1);
        planned.into_iter().unzip()
    }

    /// Receives responses until at most `left` appends are in flight.
    fn receive_appends(&mut self, session: &mut Session, left: usize) -> Result<()> {
        let count = session.appends.len().saturating_sub(left);
        for (sent, receipts) in session.appends.drain(..count) {
            for (result, (index, receipt)) in
                session.target.receive_append(sent)?.into_iter().zip(receipts)
            {
                self.partitions[index].on_appended(self.context, receipt, result);
            }
        }
        Ok(())
    }
}
