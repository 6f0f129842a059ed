//! Fetch sessions (KIP-227): a reader that goes on with one names only what has changed in its
//! request, and is told only what has changed in its partitions.
//!
//! Owns the sessions of one shard: which request goes on with which, and who gives way when there
//! are too many. Time comes in; knows neither logs nor connections. Invariant: whatever clients ask
//! for, sessions take no more memory than their bound, the fetches in them included. Failure
//! behaviour: who finds no session starts over with a full request, as every client does.

mod numbered;
mod partitions;
pub(crate) mod share;
#[cfg(test)]
mod tests;
pub(crate) mod watch;

use std::{
    cell::{Cell, RefCell, RefMut},
    collections::HashMap,
    hash::{BuildHasher, RandomState},
    ops::Range,
    rc::{Rc, Weak},
    task::{Context, Poll, Waker},
};

use millrace_engine::{io::runtime::MemoryScale, types::ShardId};

pub(crate) use self::partitions::{Answers, Partitions};
use crate::{
    limits,
    wire::{
        ErrorCode,
        fetch::{FetchRequest, PartitionData},
    },
};

/// Whose a session is, for as long as it lives.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct Reader {
    /// Whether it names topics by their ids (version 13 on).
    pub(crate) names_ids: bool,
    /// Whether it is a replica: consumers give way to it.
    pub(crate) is_follower: bool,
}

/// The sessions of one shard.
pub(crate) struct Sessions {
    slots: usize,
    /// The memory budget of all sessions, in bytes.
    budget_bytes: usize,
    /// Ids that no other shard gives.
    ids: Range<i32>,
    secret: RandomState,
    /// Ids drawn so far.
    drawn: u64,
    by_id: HashMap<i32, Rc<Session>>,
    /// Memory of all sessions, also of those that ended and still have a fetch under way.
    held_bytes: Rc<Cell<usize>>,
}

struct Session {
    id: i32,
    reader: Reader,
    created_ms: u64,
    used_ms: Cell<u64>,
    /// Number of the request that goes on with it.
    epoch: Cell<i32>,
    /// The waker of the active fetch, if it waits for records.
    waiting: Cell<Option<Waker>>,
    partitions: RefCell<Partitions>,
    /// What it takes of the memory of all sessions.
    own_bytes: Cell<usize>,
    held_bytes: Rc<Cell<usize>>,
}

/// The request that a session is serving. The next request supersedes it, so two fetches of one
/// session never hold memory at the same time.
pub(crate) struct ActiveFetch {
    session: Rc<Session>,
    /// The number of the next request.
    epoch: i32,
}

/// Stands for one request of one session.
pub(crate) struct SessionMark {
    session: Weak<Session>,
    /// The number of the request after it.
    next_epoch: i32,
}

/// What a request gets that goes on with a session.
pub(crate) enum Resumed {
    /// The request is now the active fetch of its session.
    Turn(ActiveFetch),
    /// It left no partition in the session, which ends it. The request stands alone.
    Ended,
}

impl Sessions {
    /// No sessions yet, on one of `shards` shards that have `slots` of them together.
    pub(crate) fn new(shard: ShardId, shards: u16, slots: usize) -> Self {
        assert!(shard.0 < shards, "there is such a shard");
        let count = i32::MAX / i32::from(shards);
        let first = i32::from(shard.0) * count;
        Self {
            slots: slots.div_ceil(usize::from(shards)),
            budget_bytes: limits::SESSIONS_BYTES_PER_SHARD,
            // 0 stands for no session.
            ids: first.max(1)..first + count,
            secret: RandomState::new(),
            drawn: 0,
            by_id: HashMap::new(),
            held_bytes: Rc::default(),
        }
    }

    /// Shrinks the memory budget for a shard under a memory limit.
    pub(crate) fn scaled(self, scale: MemoryScale) -> Self {
        Self { budget_bytes: scale.apply(limits::SESSIONS_BYTES_PER_SHARD), ..self }
    }

    /// Begins a session for the reader of a full request, who was `told` that of its partitions, in
    /// their order. Returns its id, or 0 where there is no room for it; `now_ms` is monotonic.
    pub(crate) fn begin(
        &mut self,
        reader: Reader,
        request: &FetchRequest<'_>,
        told: &[PartitionData<'_>],
        now_ms: u64,
    ) -> i32 {
        let bytes = Partitions::bytes_of(&request.topics);
        if !self.has_memory(bytes, now_ms) || !self.has_slot(reader, told.len(), now_ms) {
            return 0;
        }
        let mut partitions = Partitions::default();
        partitions.ask(&request.topics, told);
        let id = self.draw_id();
        let session = Session {
            id,
            reader,
            created_ms: now_ms,
            used_ms: Cell::new(now_ms),
            epoch: Cell::new(1),
            waiting: Cell::new(None),
            partitions: RefCell::new(partitions),
            own_bytes: Cell::new(0),
            held_bytes: self.held_bytes.clone(),
        };
        session.count_bytes();
        self.by_id.insert(id, Rc::new(session));
        id
    }

    /// Goes on with the session that a request names, and takes over what it changes.
    ///
    /// # Errors
    /// Kafka's code for the whole answer: the session is not here, has got no room for what the
    /// request adds, expects another request, or names topics in the other way.
    pub(crate) fn resume(
        &mut self,
        reader: Reader,
        request: &FetchRequest<'_>,
        now_ms: u64,
    ) -> Result<Resumed, ErrorCode> {
        let asked = request.session;
        let session = self.by_id.get(&asked.id).ok_or(ErrorCode::FetchSessionIdNotFound)?.clone();
        if session.epoch.get() != asked.epoch {
            return Err(ErrorCode::InvalidFetchSessionEpoch);
        }
        if session.reader.names_ids != reader.names_ids {
            return Err(ErrorCode::FetchSessionTopicIdError);
        }
        session.partitions.borrow_mut().change(request);
        if session.partitions.borrow().is_empty() {
            self.end(asked.id);
            return Ok(Resumed::Ended);
        }
        let has_grown = session.count_bytes();
        let is_too_much = session.own_bytes.get() > limits::SESSION_BYTES_MAX
            || self.held_bytes.get() > self.budget_bytes;
        if has_grown && is_too_much {
            self.end(asked.id);
            return Err(ErrorCode::FetchSessionIdNotFound);
        }
        session.used_ms.set(now_ms);
        Ok(Resumed::Turn(ActiveFetch::next(session)))
    }

    /// Ends a session, if it is here. A fetch that is under way in it is still answered.
    pub(crate) fn end(&mut self, id: i32) {
        self.by_id.remove(&id);
    }

    fn draw_id(&mut self) -> i32 {
        let count = u64::from(self.ids.end.abs_diff(self.ids.start));
        loop {
            // Nobody is to guess the id of another's session.
            self.drawn += 1;
            let at = i32::try_from(self.secret.hash_one(self.drawn) % count);
            let id = self.ids.start + at.expect("there are fewer ids than numbers");
            if !self.by_id.contains_key(&id) {
                return id;
            }
        }
    }

    /// Whether there is memory for a session of `bytes`, after ending sessions that nobody uses.
    fn has_memory(&mut self, bytes: usize, now_ms: u64) -> bool {
        if bytes > limits::SESSION_BYTES_MAX {
            return false;
        }
        while self.held_bytes.get() + bytes > self.budget_bytes {
            if !self.end_unused(now_ms) {
                return false;
            }
        }
        true
    }

    /// Whether there is a slot for a session of so many partitions, after ending the one that gives
    /// way to it by Kafka's rules: one that nobody uses, else the least one that is not new and
    /// worth less.
    fn has_slot(&mut self, reader: Reader, partitions: usize, now_ms: u64) -> bool {
        if self.by_id.len() < self.slots || self.end_unused(now_ms) {
            return true;
        }
        let settled = self.by_id.values().filter(|session| session.may_give_way(reader));
        let least = settled.map(|session| session.worth()).min();
        let Some(least) = least.filter(|least| *least <= (reader.is_follower, partitions, 0))
        else {
            return false;
        };
        self.end(least.2);
        true
    }

    /// Ends the session that was not used for longest, if that is long enough.
    fn end_unused(&mut self, now_ms: u64) -> bool {
        let oldest = self.by_id.values().map(|session| (session.used_ms.get(), session.id)).min();
        let unused = oldest.filter(|(used_ms, _)| now_ms - used_ms > limits::SESSION_SETTLED_MS);
        if let Some((_, id)) = unused {
            self.end(id);
        }
        unused.is_some()
    }
}

impl Session {
    /// What it is worth beside others: a replica's more than a consumer's, then by its partitions.
    /// Its id comes last.
    fn worth(&self) -> (bool, usize, i32) {
        (self.reader.is_follower, self.partitions.borrow().len(), self.id)
    }

    /// Whether it has lived long enough to give way to one of `reader`, or has to at once.
    fn may_give_way(&self, reader: Reader) -> bool {
        let is_settled = self.used_ms.get() - self.created_ms > limits::SESSION_SETTLED_MS;
        is_settled || (reader.is_follower && !self.reader.is_follower)
    }

    /// Counts its memory; tells whether there is more than before.
    fn count_bytes(&self) -> bool {
        let bytes = self.partitions.borrow().held_bytes();
        let before = self.own_bytes.replace(bytes);
        self.held_bytes.set(self.held_bytes.get() - before + bytes);
        bytes > before
    }
}

impl Drop for Session {
    fn drop(&mut self) {
        self.held_bytes.set(self.held_bytes.get() - self.own_bytes.get());
    }
}

fn epoch_after(epoch: i32) -> i32 {
    epoch.checked_add(1).unwrap_or(1)
}

impl ActiveFetch {
    /// Supersedes the active fetch of `session`.
    fn next(session: Rc<Session>) -> Self {
        let epoch = epoch_after(session.epoch.get());
        session.epoch.set(epoch);
        if let Some(waiting) = session.waiting.take() {
            waiting.wake();
        }
        Self { session, epoch }
    }

    pub(crate) fn mark(&self) -> SessionMark {
        SessionMark { session: Rc::downgrade(&self.session), next_epoch: self.epoch }
    }

    /// Whether `mark` stands for the request just before this one.
    pub(crate) fn follows(&self, mark: &SessionMark) -> bool {
        std::ptr::eq(mark.session.as_ptr(), Rc::as_ptr(&self.session))
            && epoch_after(mark.next_epoch) == self.epoch
    }

    /// The session's id.
    pub(crate) fn session_id(&self) -> i32 {
        self.session.id
    }

    /// The partitions of the session, or `None` if this fetch is superseded. Drop the result before
    /// any await.
    pub(crate) fn partitions(&self) -> Option<RefMut<'_, Partitions>> {
        let is_ours = self.session.epoch.get() == self.epoch;
        is_ours.then(|| self.session.partitions.borrow_mut())
    }

    /// Ready once this fetch is superseded.
    pub(crate) fn poll_over(&self, context: &mut Context<'_>) -> Poll<()> {
        if self.session.epoch.get() != self.epoch {
            return Poll::Ready(());
        }
        self.session.waiting.set(Some(context.waker().clone()));
        Poll::Pending
    }
}

impl Drop for ActiveFetch {
    fn drop(&mut self) {
        if self.session.epoch.get() == self.epoch {
            self.session.waiting.take();
        }
    }
}
