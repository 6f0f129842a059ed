//! Consumer lag, measured on a thread of its own. Pages read the last result.
//!
//! The thread is a client of the cluster, because a group's coordinator and the leaders of its
//! partitions are different nodes. It measures the groups that this node coordinates, and all
//! groups while a console is open.

mod ages;
mod group;
mod measure;
mod round;
mod stuck;

use std::{
    io,
    sync::{
        Arc, Mutex,
        atomic::{AtomicBool, Ordering},
        mpsc::{self, Receiver, RecvTimeoutError, SyncSender},
    },
    thread,
    time::{Duration, Instant},
};

use millrace_engine::{
    group::{OFFSETS_TOPIC, partition_of},
    meta::Image,
    types::{NodeId, PartitionIndex},
};

use self::measure::Measurer;
pub(super) use self::{
    group::{GroupLag, TopicLag},
    stuck::Stuck,
};
use super::{MetadataWatch, lock, own_client::OwnClient};
use crate::{
    client::links::Links,
    limits::{CONSOLE_WATCH, LAG_CALL_TIMEOUT_MS},
};

/// A failure is logged after this many in a row. A few are normal during a fail-over.
const FAILURES_BEFORE_WARNING: u32 = 5;

/// The groups at one time.
pub(super) struct Measurement {
    pub(super) groups: Vec<Arc<GroupLag>>,
    pub(super) time: Instant,
    /// Whether it has the groups of the other nodes too.
    pub(super) is_of_cluster: bool,
}

/// The handle of the thread, which ends when this is dropped. Nobody waits for that, because a
/// call to a dead node may be in progress.
pub(super) struct LagWatch {
    shared: Arc<Shared>,
    wake: SyncSender<()>,
}

struct Shared {
    latest: Mutex<Arc<Measurement>>,
    /// When a console last asked.
    watched: Mutex<Option<Instant>>,
    must_stop: AtomicBool,
}

impl Shared {
    fn is_watched(&self) -> bool {
        lock(&self.watched).is_some_and(|time| time.elapsed() < CONSOLE_WATCH)
    }
}

impl LagWatch {
    /// Starts measuring.
    pub(super) fn start(
        client: &OwnClient,
        interval_ms: u64,
        metadata: Arc<MetadataWatch>,
    ) -> io::Result<Self> {
        let none = Measurement { groups: Vec::new(), time: Instant::now(), is_of_cluster: false };
        let shared = Arc::new(Shared {
            latest: Mutex::new(Arc::new(none)),
            watched: Mutex::new(None),
            must_stop: AtomicBool::new(false),
        });
        let (own, (wake, woken)) = (shared.clone(), mpsc::sync_channel(1));
        let interval = Duration::from_millis(interval_ms);
        let measurer = Measurer::new(client, interval);
        let run = move || run(&own, &woken, measurer, interval, &metadata);
        thread::Builder::new().name("lag".to_owned()).spawn(run)?;
        Ok(Self { shared, wake })
    }

    pub(super) fn latest(&self) -> Arc<Measurement> {
        lock(&self.shared.latest).clone()
    }

    /// The last measurement of the group `id`.
    pub(super) fn group(&self, id: &str) -> Option<Arc<GroupLag>> {
        self.latest().groups.iter().find(|it| it.id == id).cloned()
    }

    /// Has the groups of all nodes measured for a while.
    pub(super) fn watch_cluster(&self) {
        let was_watched = self.shared.is_watched();
        *lock(&self.shared.watched) = Some(Instant::now());
        if !was_watched {
            let _is_awake_or_gone = self.wake.try_send(());
        }
    }

    /// Ends the measurements.
    pub(super) fn stop(&self) {
        self.shared.must_stop.store(true, Ordering::Release);
    }
}

impl Drop for LagWatch {
    fn drop(&mut self) {
        self.stop();
    }
}

/// The node that coordinates `group`.
pub(super) fn coordinator(image: &Image, group: &str) -> Option<NodeId> {
    let topic = image.topic(OFFSETS_TOPIC)?;
    let index = partition_of(group, i32::try_from(topic.partitions.len()).ok()?);
    topic.partition(PartitionIndex(index)).map(|state| state.leader)
}

fn links(client: &OwnClient) -> Links {
    client.links("millrace-lag", LAG_CALL_TIMEOUT_MS)
}

fn run(
    shared: &Shared,
    woken: &Receiver<()>,
    mut measurer: Measurer,
    interval: Duration,
    metadata: &MetadataWatch,
) {
    let (mut pause, mut failures) = (interval, 0);
    while woken.recv_timeout(pause) != Err(RecvTimeoutError::Disconnected)
        && !shared.must_stop.load(Ordering::Acquire)
    {
        let Some(image) = metadata.image() else { continue };
        let is_of_cluster = shared.is_watched();
        let is_wanted = |node: Option<NodeId>| is_of_cluster || node == Some(image.node_id());
        let mut coordinators = image.topic(OFFSETS_TOPIC).into_iter().flat_map(|it| &it.partitions);
        let measured = if coordinators.any(|state| is_wanted(Some(state.leader))) {
            measurer.measure((!is_of_cluster).then_some(image.node_id()), &shared.must_stop)
        } else {
            Ok((Vec::new(), Duration::ZERO))
        };
        match measured {
            Ok((groups, cost)) => {
                let measurement = Measurement { groups, time: Instant::now(), is_of_cluster };
                *lock(&shared.latest) = Arc::new(measurement);
                (pause, failures) = (interval.max(cost), 0);
            }
            Err(error) => {
                failures += 1;
                if failures == FAILURES_BEFORE_WARNING {
                    millrace_engine::notice!(
                        "millrace: cannot measure consumer lag, so its metrics are stale: {error}; \
                         this node must reach the advertised address of every other broker"
                    );
                }
            }
        }
    }
}
