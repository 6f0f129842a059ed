//! Share sessions (KIP-932): the epoch and the partitions of each, and their number on a node.
//!
//! A session belongs to its connection and ends with it. None is ever evicted, because that would
//! release the locks of a working consumer.

use std::{
    cell::RefCell,
    collections::{BTreeMap, BTreeSet},
    rc::Rc,
    sync::{
        Arc,
        atomic::{AtomicUsize, Ordering::Relaxed},
    },
};

use millrace_engine::{
    io::runtime::RealEnv,
    shard::{Receipt, ShareSession},
    types::TopicPartition,
};

use crate::{limits::SHARE_SESSIONS_PER_CONNECTION, wire::ErrorCode};

/// The epoch of a request that opens a session.
pub(crate) const OPENING_EPOCH: i32 = 0;

/// The epoch of a request that closes its session.
pub(crate) const CLOSING_EPOCH: i32 = -1;

/// A group ID and a member ID.
pub(crate) type Member = (String, String);

/// The number of sessions on one node, across its shards.
#[derive(Debug, Default)]
pub(crate) struct SessionCount(Arc<AtomicUsize>);

/// Counts as one session until it is dropped.
pub(crate) struct Counted(Arc<AtomicUsize>);

impl SessionCount {
    pub(crate) fn add(&self, limit: usize) -> Option<Counted> {
        let counted = Counted(self.0.clone());
        (self.0.fetch_add(1, Relaxed) < limit).then_some(counted)
    }
}

impl Drop for Counted {
    fn drop(&mut self) {
        self.0.fetch_sub(1, Relaxed);
    }
}

pub(crate) struct Session {
    /// The engine's side, which holds the locks.
    pub(crate) holder: ShareSession<RealEnv>,
    next_epoch: i32,
    partitions: BTreeSet<TopicPartition>,
    /// The version of the metadata in which the client may read all partitions, and their list.
    admitted: Option<(u64, Rc<[TopicPartition]>)>,
    _counted: Counted,
}

impl Session {
    pub(crate) fn new(holder: ShareSession<RealEnv>, counted: Counted) -> Self {
        Self {
            holder,
            next_epoch: 1,
            partitions: BTreeSet::new(),
            admitted: None,
            _counted: counted,
        }
    }

    /// The partitions that its fetches read.
    pub(crate) fn partitions(&self) -> &BTreeSet<TopicPartition> {
        &self.partitions
    }

    /// The partitions that `admit` accepts. Once it has accepted all, it is asked again only when
    /// they or the version of the metadata change.
    pub(crate) fn admitted(
        &mut self,
        version: u64,
        mut admit: impl FnMut(TopicPartition) -> bool,
    ) -> Rc<[TopicPartition]> {
        if let Some((_, all)) = self.admitted.as_ref().filter(|it| it.0 == version) {
            return all.clone();
        }
        let admitted: Rc<[_]> = self.partitions.iter().copied().filter(|id| admit(*id)).collect();
        self.admitted =
            (admitted.len() == self.partitions.len()).then(|| (version, admitted.clone()));
        admitted
    }

    pub(crate) fn update(
        &mut self,
        added: impl Iterator<Item = TopicPartition>,
        forgotten: &[TopicPartition],
    ) {
        let before = self.partitions.len();
        self.partitions.extend(added);
        if self.partitions.len() > before || !forgotten.is_empty() {
            self.admitted = None;
        }
        for id in forgotten {
            self.partitions.remove(id);
            self.holder.forget(*id);
        }
    }
}

/// The sessions of one connection. Its requests start in turn, and each takes its session out.
#[derive(Default)]
pub(crate) struct ShareSessions {
    sessions: RefCell<BTreeMap<Member, Session>>,
    /// That of the ShareFetch response which is being sent.
    receipt: RefCell<Option<Receipt>>,
}

impl ShareSessions {
    /// Takes out the member's session for a request of this epoch. As in Kafka, a session that is
    /// opened again keeps its locks.
    pub(crate) fn take(&self, member: &Member, epoch: i32) -> Result<Session, ErrorCode> {
        let mut sessions = self.sessions.borrow_mut();
        let is_due = |it: &Session| [it.next_epoch, OPENING_EPOCH, CLOSING_EPOCH].contains(&epoch);
        if !sessions.get(member).is_none_or(is_due) {
            return Err(ErrorCode::InvalidShareSessionEpoch);
        }
        let mut session = sessions.remove(member).ok_or(ErrorCode::ShareSessionNotFound)?;
        session.next_epoch = epoch.checked_add(1).unwrap_or(1);
        if epoch == OPENING_EPOCH {
            session.admitted = None;
            for id in std::mem::take(&mut session.partitions) {
                session.holder.forget(id);
            }
        }
        Ok(session)
    }

    pub(crate) fn is_empty(&self) -> bool {
        self.sessions.borrow().is_empty()
    }

    pub(crate) fn is_full(&self) -> bool {
        self.sessions.borrow().len() >= SHARE_SESSIONS_PER_CONNECTION
    }

    pub(crate) fn put(&self, member: Member, session: Session) {
        self.sessions.borrow_mut().insert(member, session);
    }

    /// The connection's next response has the records of `receipt`.
    pub(crate) fn expect_send(&self, receipt: Receipt) {
        self.receipt.replace(Some(receipt));
    }

    /// A ShareFetch response has been written to the connection.
    pub(crate) fn note_sent(&self) {
        self.receipt.take().inspect(Receipt::confirm);
    }
}
