//! Follows the topic into the store, and appends to it. Waiting requests share their round trips.

use std::{
    sync::{
        Arc, Mutex,
        atomic::{AtomicU64, Ordering},
    },
    time::{Instant, SystemTime, UNIX_EPOCH},
};

use millrace_engine::{
    limits::{EVENT_LINES_MAX, EVENT_LINES_PERIOD},
    meta::SCHEMAS_TOPIC,
    notice::{Level, RateLimit},
    shard::schema_log::{Change, Chunk, Cursor, Entry, Position, Progress, Seen},
};

use super::{lock, meters::Holdings, record::Record, store::Store};
use crate::{
    handler::{TopicFailure, TopicQueue, TopicRequest},
    limits::REGISTRY_VERSIONS,
};

type Result<T> = std::result::Result<T, TopicFailure>;

/// Work whose result serves everybody who has asked for it before it began.
#[derive(Default)]
struct Shared {
    begun: AtomicU64,
    /// The number and the result of the last round that has ended.
    last: tokio::sync::Mutex<Option<(u64, Result<()>)>>,
}

impl Shared {
    async fn run(&self, work: impl Future<Output = Result<()>>) -> Result<()> {
        let asked = self.begun.load(Ordering::Relaxed);
        let mut last = self.last.lock().await;
        if let Some((_, result)) = last.as_ref().filter(|it| it.0 > asked) {
            return result.clone();
        }
        let round = self.begun.fetch_add(1, Ordering::Relaxed) + 1;
        last.insert((round, work.await)).1.clone()
    }
}

/// A store, and how far the topic has been read into it.
#[derive(Default)]
struct Replica {
    store: Store,
    cursor: Cursor,
    unreadable: u64,
    /// Whether records were left out for lack of memory.
    is_incomplete: bool,
}

struct State {
    served: Replica,
    /// It replaces the served one once it has caught up. Known IDs are served meanwhile.
    loading: Option<Replica>,
    warnings: RateLimit,
    /// See [`Holdings::current_at`].
    current_at: Instant,
}

pub(super) struct Topic {
    queue: Arc<TopicQueue>,
    bytes_max: u64,
    started: Instant,
    state: Mutex<State>,
    /// Only one task at a time moves a cursor.
    reading: tokio::sync::Mutex<()>,
    reads: Shared,
    barriers: Shared,
}

/// What has been read, for one decision.
pub(super) struct View<'a> {
    pub(super) store: &'a Store,
    pub(super) position: Position,
    pub(super) bytes_max: u64,
}

impl Topic {
    pub(super) fn new(queue: Arc<TopicQueue>, bytes_max: u64) -> Self {
        let warnings = RateLimit::new("unreadable schemas", EVENT_LINES_MAX, EVENT_LINES_PERIOD);
        let started = Instant::now();
        let loading = Some(Replica::default());
        let state = State { served: Replica::default(), loading, warnings, current_at: started };
        Self {
            queue,
            bytes_max,
            started,
            state: Mutex::new(state),
            reading: Default::default(),
            reads: Shared::default(),
            barriers: Shared::default(),
        }
    }

    pub(super) fn view<T>(&self, look: impl FnOnce(View<'_>) -> T) -> T {
        let Replica { store, cursor, .. } = &lock(&self.state).served;
        look(View { store, position: cursor.position(), bytes_max: self.bytes_max })
    }

    /// What the served store is known to have now, without asking a shard.
    pub(super) fn seen(&self) -> Seen {
        let state = lock(&self.state);
        let is_whole = state.loading.is_none() && !state.served.is_incomplete;
        if is_whole { state.served.cursor.seen() } else { Seen::Memory }
    }

    pub(super) fn holdings(&self) -> Holdings {
        let State { served: Replica { store, unreadable, .. }, current_at, .. } =
            &*lock(&self.state);
        let versions = store.version_count();
        let of_versions = versions as f64 / REGISTRY_VERSIONS as f64;
        let fullness = of_versions.max(store.bytes() as f64 / self.bytes_max as f64);
        Holdings { current_at: *current_at, versions, fullness, unreadable: *unreadable }
    }

    /// Reads what is new, for no request.
    pub(super) async fn poll(&self) {
        if self.seen() != Seen::Memory || self.read(TopicRequest::Poll).await.is_ok() {
            lock(&self.state).current_at = Instant::now();
        }
    }

    /// Reads what the leader has committed by now.
    pub(super) async fn catch_up(&self) -> Result<()> {
        self.reads.run(self.read(TopicRequest::Read)).await
    }

    /// Reads all that any node has acknowledged by now (rule 4).
    pub(super) async fn confirm(&self) -> Result<()> {
        self.barriers.run(async { self.queue.ask(TopicRequest::Confirm).await.map(drop) }).await?;
        self.catch_up().await
    }

    /// Commits `records` as one batch, if nothing has changed since `position` (rule 3).
    /// The cluster is first raised to the protocol `level`.
    pub(super) async fn append(
        &self,
        position: Position,
        records: &[Record],
        level: u16,
    ) -> Result<()> {
        let now = SystemTime::now().duration_since(UNIX_EPOCH).unwrap_or_default();
        let records = records.iter().map(|it| (&it.key[..], it.value.as_deref()));
        let change = Change::new(records, i64::try_from(now.as_millis()).unwrap_or(0));
        let change =
            change.ok_or_else(|| TopicFailure::Refused("The change is too large.".into()))?;
        self.check_complete()?;
        self.queue.ask(TopicRequest::Append(position, change, level)).await.map(drop)
    }

    async fn read(&self, request: fn(Position) -> TopicRequest) -> Result<()> {
        let _turn = self.reading.lock().await;
        loop {
            let position = {
                let state = lock(&self.state);
                state.loading.as_ref().unwrap_or(&state.served).cursor.position()
            };
            if self.apply(&self.queue.ask(request(position)).await?) {
                return self.check_complete();
            }
        }
    }

    /// Returns whether the served store has caught up.
    fn apply(&self, chunk: &Chunk) -> bool {
        let State { served, loading, warnings, .. } = &mut *lock(&self.state);
        let Replica { store, cursor, unreadable, is_incomplete } =
            loading.as_mut().unwrap_or(served);
        let progress = cursor.advance(chunk, &mut |Entry { offset, key, value, .. }| {
            // Producers can write the topic too, and must not exhaust the broker's memory.
            if value.is_some() && store.bytes() > 2 * self.bytes_max {
                *is_incomplete = true;
            } else if !key.is_some_and(|key| store.apply(offset.0, key, value)) {
                *unreadable += 1;
                let line = format_args!(
                    "the schema registry skips offset {offset} of {SCHEMAS_TOPIC}, which it cannot \
                     read ({unreadable} so far)"
                );
                warnings.log(self.started.elapsed(), Level::Warn, line);
            }
        });
        match progress {
            Progress::Restarted => *loading = Some(Replica::default()),
            Progress::CaughtUp => loading.take().into_iter().for_each(|it| *served = it),
            _ => {}
        }
        progress == Progress::CaughtUp
    }

    fn check_complete(&self) -> Result<()> {
        if !lock(&self.state).served.is_incomplete {
            return Ok(());
        }
        Err(TopicFailure::Blocked(format!(
            "{SCHEMAS_TOPIC} holds more than the {} MiB that this broker can load. Write \
             tombstones for its surplus records or raise the broker's memory limit, and restart \
             the broker once the topic is compacted.",
            (2 * self.bytes_max) >> 20
        )))
    }
}
