//! A node's audit log: the calls that record an event, on any thread. None waits for a disk.
//!
//! `event` has the types and their OCSF JSON, `access` the logins and denials, and `queue` what
//! waits for the topic. A shard empties the queues. docs/audit-log.md shows the events.

mod access;
mod event;
mod queue;

use std::{
    sync::{
        Arc, Mutex, MutexGuard, OnceLock, PoisonError,
        atomic::{AtomicBool, Ordering},
    },
    time::{Duration, SystemTime},
};

use millrace_engine::{
    io::oneshot,
    meta::{AUDIT_PARTITIONS, Image},
    notice,
};

use self::{
    access::{Kind, Repeats},
    event::{Quoted, Source, Stamp},
};
pub(crate) use self::{
    access::{denials, failed_logins},
    event::{Activity, Actor, Event, Outcome, Resource},
    queue::Queue,
};
use crate::limits::AUDIT_LINE_CHARS;

/// The partition of the topic that has the administrators' changes, and the nodes' own events.
pub(crate) const CHANGES: u8 = 0;

/// The partition that has the logins, the denials and the console's reads.
pub(crate) const ACCESS: u8 = 1;

/// The partition that has the changes that need no administrative right.
pub(crate) const CLIENTS: u8 = 2;

/// Clones share the log. The default is off.
#[derive(Clone, Default)]
pub(crate) struct AuditLog(Arc<Shared>);

#[derive(Default)]
struct Shared {
    is_on: AtomicBool,
    source: OnceLock<Source>,
    queues: [Queue; AUDIT_PARTITIONS as usize],
    repeats: Mutex<Repeats>,
}

impl AuditLog {
    /// Whether auditing is on in the newest metadata that this node has. It reads one flag.
    pub(crate) fn is_on(&self) -> bool {
        self.0.is_on.load(Ordering::Acquire)
    }

    /// Records a change, or a read of the console. Call it only if [`AuditLog::is_on`] before or
    /// after the change, so that turning auditing on and off is recorded too.
    ///
    /// The result completes when the event is committed, or at once if there is no use in waiting.
    /// Wait for it for at most `AUDIT_COMMIT_WAIT`, or drop it.
    ///
    /// An event is left out if it has no resources, or if the ACLs have denied all of them. Those
    /// are recorded as denials, so that a user without rights cannot displace the changes.
    pub(crate) fn record(&self, event: &Event<'_>) -> oneshot::Receiver<()> {
        let (waiter, committed) = oneshot::channel();
        if event.resources.iter().all(|it| it.outcome.is_denial()) {
            return committed;
        }
        let parts = event.parts();
        if event.activity == Activity::Read {
            for part in parts {
                self.merge(Kind::Read, &part, || part.clone());
            }
            return committed;
        }
        let Event { actor, operation, .. } = event;
        let (user, host) = (Quoted(&actor.user), actor.host());
        let (_, status) = event.status();
        let resources = event.resources_text(AUDIT_LINE_CHARS);
        notice!(
            info: "millrace: audit: change: user={user} host={host} api={operation} \
                   status={status} resources={resources}"
        );
        self.enqueue(event.partition(), &parts, Stamp::once(), Some(waiter));
        committed
    }

    /// Records an event of the node itself, such as `Startup`.
    pub(crate) fn record_own(&self, operation: &str) {
        self.enqueue(CHANGES, &[event::own(operation)], Stamp::once(), None);
    }

    /// Takes each image, from the one with which the node has caught up.
    pub(crate) fn follow(&self, image: &Image) {
        let is_first = self.0.source.get().is_none();
        self.0.source.get_or_init(|| Source::new(image));
        let is_on = image.is_auditing();
        if self.0.is_on.swap(is_on, Ordering::AcqRel) != is_on && !is_first {
            self.end_period();
            self.record_own(if is_on { "AuditOn" } else { "AuditOff" });
        }
    }

    /// The events that wait for this partition.
    pub(crate) fn queue(&self, partition: u8) -> &Queue {
        &self.0.queues[usize::from(partition)]
    }

    /// The number of records that wait, and how long the oldest has.
    pub(crate) fn backlog(&self) -> (usize, Duration) {
        let each = self.0.queues.iter().map(Queue::backlog);
        each.fold((0, Duration::ZERO), |all, it| (all.0 + it.0, all.1.max(it.1)))
    }

    /// Records the number of events that this partition's queue has had no space for.
    pub(crate) fn record_overflow(&self, partition: u8) {
        let count = self.queue(partition).take_overflow();
        if count > 0 {
            let stamp = Stamp { count, ..Stamp::once() };
            self.enqueue(partition, &[event::own("EventsDropped")], stamp, None);
        }
    }

    fn enqueue(
        &self,
        partition: u8,
        parts: &[String],
        stamp: Stamp,
        waiter: Option<oneshot::Sender<()>>,
    ) {
        // A node that is only a controller has no shard that could write them.
        let Some(source) = self.0.source.get().filter(|it| it.is_broker) else { return };
        let queue = self.queue(partition);
        let first = queue.take_sequences(parts.len());
        queue.push(source.complete(parts, stamp, partition, first), stamp.count, waiter);
    }
}

fn lock<T>(mutex: &Mutex<T>) -> MutexGuard<'_, T> {
    mutex.lock().unwrap_or_else(PoisonError::into_inner)
}

fn wall_ms() -> u64 {
    let since = SystemTime::UNIX_EPOCH.elapsed().unwrap_or_default();
    u64::try_from(since.as_millis()).unwrap_or(u64::MAX)
}
