//! What a tiered partition knows about its records in the bucket. The tasks are in `tiering`.
//!
//! The log stays local: its start is the first local offset, and only clients see the manifest's.
//! This module sees a partition only as a [`Replica`].
//! Comments refer to the rules of docs/design/tiered-storage.md by number.

mod cache;
mod downloads;
pub(in crate::shard) mod gate;
pub(in crate::shard) mod reads;
mod retention;
pub(in crate::shard) mod search;
pub(in crate::shard) mod shared;

use std::{
    cell::{Cell, RefCell},
    collections::VecDeque,
    rc::Rc,
    sync::Arc,
};

use self::{gate::Gate, retention::Retention, search::Search, shared::RemoteShared};
use super::append_pause::AppendPause;
use crate::{
    error::Error,
    io::{Env, race},
    limits::TIER_REQUEST_WAIT,
    log::{Event, Log},
    planted::{Bug, is_planted},
    shard::{context::Context, failure::Failure, sync::signal::Signal},
    tier::{Folder, Manifest},
    types::{LeaderEpoch, Offset, Tier, TopicPartition},
};

/// A manifest that was read or written in this leader epoch, and its folder.
pub(in crate::shard) type Known = (Folder, Rc<Manifest>);

/// How the leader stands with the bucket.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(in crate::shard) enum Standing {
    #[default]
    Unclaimed,
    /// It has claimed a manifest that matches its log.
    Claimed,
    /// It may not change the bucket, and has only read the manifest.
    Reading,
    /// A download has found that another leader has changed the manifest.
    Doubted,
    /// Its last attempt has failed.
    Failing,
}

/// The new log of a follower that must start again.
#[derive(Clone, Default)]
enum Restart {
    #[default]
    None,
    /// The leader's log starts here. The manifest is still to be read.
    Wanted(Offset),
    /// It starts here, with this producer snapshot.
    Ready(Offset, Option<Vec<u8>>),
}

/// What a follower knows about its leader's log start (rule 4).
#[derive(Clone, Copy, Default, PartialEq, Eq)]
enum LeaderStart {
    #[default]
    Unknown,
    /// It is ahead of this replica's, and may be ahead of the bucket's end.
    Unchecked(Offset),
    /// Adopting it loses nothing, and the leader moves it only as far as the bucket allows.
    Trusted,
}

/// One partition's tier during one leader epoch.
pub(in crate::shard) struct Remote {
    tier: Arc<Tier>,
    epoch: LeaderEpoch,
    known: RefCell<Option<Known>>,
    standing: Cell<Standing>,
    /// The end of the last manifest that was claimed, unless something has cast doubt on it.
    uploaded_end: Cell<Offset>,
    /// Why its task keeps failing.
    problem: RefCell<Option<Error>>,
    leader_start: Cell<LeaderStart>,
    /// What this replica's directory was last told about the bucket.
    noted: Cell<Option<gate::Agreement>>,
    /// The offset below which a client has asked for deletion.
    wanted_start: Cell<Offset>,
    restart: RefCell<Restart>,
    /// The offsets at which the latest reads ended, by which sequential readers are recognized.
    read_ends: RefCell<VecDeque<Offset>>,
    has_task: Cell<bool>,
    has_work: Signal,
    changed: Event,
}

impl Remote {
    fn new(tier: Arc<Tier>, epoch: LeaderEpoch) -> Self {
        let (known, standing, wanted_start, restart, read_ends) = Default::default();
        let (has_task, has_work, changed) = Default::default();
        let (uploaded_end, problem, leader_start, noted) = Default::default();
        Self {
            tier,
            epoch,
            known,
            standing,
            uploaded_end,
            problem,
            leader_start,
            noted,
            wanted_start,
            restart,
            read_ends,
            has_task,
            has_work,
            changed,
        }
    }

    pub(in crate::shard) fn tier(&self) -> &Tier {
        &self.tier
    }

    pub(in crate::shard) fn epoch(&self) -> LeaderEpoch {
        self.epoch
    }

    pub(in crate::shard) fn manifest(&self) -> Option<Rc<Manifest>> {
        self.known.borrow().as_ref().map(|(_, manifest)| manifest.clone())
    }

    pub(in crate::shard) fn standing(&self) -> Standing {
        self.standing.get()
    }

    pub(in crate::shard) fn set_standing(&self, standing: Standing) {
        self.standing.set(standing);
    }

    /// Lets local retention delete the records below `end`.
    pub(in crate::shard) fn set_uploaded_end(&self, end: Offset) {
        self.uploaded_end.set(end);
    }

    pub(in crate::shard) fn problem(&self) -> Option<Error> {
        self.problem.borrow().clone()
    }

    pub(in crate::shard) fn set_problem(&self, problem: Option<Error>) {
        self.problem.replace(problem);
    }

    /// The log start of its leader, while this follower may not adopt it.
    pub(in crate::shard) fn unchecked_leader_start(&self) -> Option<Offset> {
        match self.leader_start.get() {
            LeaderStart::Unchecked(start) => Some(start),
            LeaderStart::Unknown | LeaderStart::Trusted => None,
        }
    }

    pub(in crate::shard) fn trust_leader_start(&self) {
        self.leader_start.set(LeaderStart::Trusted);
    }

    /// Has its task look for work now.
    pub(in crate::shard) fn wake(&self) {
        self.has_work.fire();
    }

    pub(in crate::shard) fn wanted_start(&self) -> Offset {
        self.wanted_start.get()
    }

    /// Has the leader delete the records below `start`, first in the bucket and then locally.
    pub(in crate::shard) fn request_start(&self, start: Offset) {
        if start > self.wanted_start.get() {
            self.wanted_start.set(start);
            self.has_work.fire();
        }
    }

    /// Returns `false` if it has a task already.
    pub(in crate::shard) fn begin_task(&self) -> bool {
        !self.has_task.replace(true)
    }

    pub(in crate::shard) fn end_task(&self) {
        assert!(self.has_task.replace(false), "a task ends once");
    }

    /// Completes when its task is needed before the next check.
    pub(in crate::shard) async fn work(&self) {
        self.has_work.wait().await;
        self.has_work.rearm();
    }
}

/// What tiering remembers about one open partition.
#[derive(Default)]
pub(super) struct Tiered {
    remote: RefCell<Option<Rc<Remote>>>,
    /// The last leader epoch in which the log was made to agree with the bucket (rule 5).
    reconciled: Cell<Option<LeaderEpoch>>,
    /// Whether the only replica, on a single node, does not serve clients yet.
    is_held: Cell<bool>,
}

impl Tiered {
    pub(super) fn is_held(&self) -> bool {
        self.is_held.get()
    }
}

/// What tiering needs of a partition.
pub(super) trait Replica<E: Env> {
    fn log(&self) -> Rc<Log<E>>;

    fn epoch(&self) -> LeaderEpoch;

    /// Whether it serves clients.
    fn leads(&self) -> bool;

    /// Whether it belongs to a cluster member, and not to a single node.
    fn is_replicated(&self) -> bool;

    fn append_pause(&self) -> &AppendPause;

    /// Has its waiting fetches and share-partitions read again.
    fn wake_readers(&self);
}

/// A partition's log together with its records in the bucket. Without a tier, it is just the log.
pub(in crate::shard) struct TieredLog<'a, E: Env> {
    id: TopicPartition,
    replica: &'a dyn Replica<E>,
    state: &'a Tiered,
    shared: &'a Rc<RemoteShared<E>>,
}

impl<'a, E: Env> TieredLog<'a, E> {
    pub(super) fn new(
        id: TopicPartition,
        replica: &'a dyn Replica<E>,
        state: &'a Tiered,
        shared: &'a Rc<RemoteShared<E>>,
    ) -> Self {
        Self { id, replica, state, shared }
    }

    pub(in crate::shard) fn gate(self) -> Gate<'a, E> {
        Gate::new(self)
    }

    pub(in crate::shard) fn retention(self) -> Retention<'a, E> {
        Retention::new(self)
    }

    pub(in crate::shard) fn search(self) -> Search<'a, E> {
        Search::new(self)
    }

    fn context(&self) -> &Context<E> {
        self.shared.context()
    }

    fn log(&self) -> Rc<Log<E>> {
        self.replica.log()
    }

    fn is_read_only(&self) -> bool {
        self.context().image().config().tier().is_some_and(|it| it.is_read_only)
    }

    fn has_bucket(&self) -> bool {
        self.context().image().config().tier().is_some()
    }

    /// Its tier in the current leader epoch, if it has a manifest.
    pub(in crate::shard) fn remote(&self) -> Option<Rc<Remote>> {
        let image = self.context().image();
        let tier = image.ready_tier(self.id);
        let (mut remote, epoch) = (self.state.remote.borrow_mut(), self.replica.epoch());
        if remote.as_ref().map(|it| (it.tier.id, it.epoch)) != tier.map(|it| (it.id, epoch)) {
            let new = tier.map(|tier| Rc::new(Remote::new(tier.clone(), epoch)));
            if let Some(old) = std::mem::replace(&mut *remote, new) {
                old.has_work.fire();
                old.changed.notify();
            }
            self.shared.wake();
        }
        remote.clone()
    }

    /// As [`TieredLog::remote`], if the bucket may have records that the log lacks.
    pub(in crate::shard) fn remote_records(&self) -> Option<Rc<Remote>> {
        self.remote().filter(|remote| !remote.tier.is_backup)
    }

    /// Whether `remote` is still this partition's.
    pub(in crate::shard) fn has_remote(&self, remote: &Rc<Remote>) -> bool {
        self.remote().is_some_and(|own| Rc::ptr_eq(&own, remote))
    }

    /// Publishes the latest manifest.
    pub(in crate::shard) fn learn(&self, remote: &Remote, known: Known) {
        let start = self.readable_start();
        let was_unknown = remote.known.replace(Some(known)).is_none();
        remote.changed.notify();
        if was_unknown || self.readable_start() != start {
            self.replica.wake_readers();
        }
    }

    /// The log start offset that clients see. `None` while the manifest is unknown (rule 6).
    pub(in crate::shard) fn readable_start(&self) -> Option<Offset> {
        let local = self.log().offsets().log_start();
        let Some(remote) = self.remote_records().filter(|_| local > Offset(0)) else {
            return Some(local);
        };
        match &*remote.known.borrow() {
            Some((_, manifest)) if manifest.ranges().is_empty() => Some(local),
            Some((_, manifest)) => Some(manifest.start().min(local)),
            None => is_planted(Bug::ResetWhileUnknown).then_some(local),
        }
    }

    /// Completes with what `look` finds in the manifest. `Busy` if that takes too long.
    async fn wait_for_manifest<T>(
        &self,
        remote: &Rc<Remote>,
        look: impl Fn(&Known) -> Option<T>,
    ) -> Result<T, Failure> {
        let found = remote.changed.wait_for(|| match self.has_remote(remote) {
            true => remote.known.borrow().as_ref().and_then(&look).map(Ok),
            false => Some(Err(Failure::NotOwner)),
        });
        let limit = self.context().env().sleep(TIER_REQUEST_WAIT);
        race(found, limit).await.unwrap_or(Err(Failure::Busy))
    }

    /// Deletes the records below `start` in the bucket, if the partition has any there.
    pub(in crate::shard) async fn delete_below(&self, start: Offset) -> Result<(), Failure> {
        let Some(remote) = self.remote_records() else { return Ok(()) };
        remote.request_start(start);
        self.wait_for_manifest(&remote, |(_, it)| (it.start() >= start).then_some(())).await
    }
}
