//! The library's log storage and state machine: the log in memory, backed by the quorum's file.
//!
//! Invariant: a vote or an entry is durable before the library is told so. The state machine is
//! not stored. A start loads the last snapshot and applies the entries that are known to be
//! committed. The leader says what is committed after them.

use std::{
    cell::{Cell, RefCell},
    collections::BTreeMap,
    fmt::Debug,
    io,
    ops::RangeBounds,
    rc::Rc,
    time::Duration,
};

use futures_util::{Stream, StreamExt};
use openraft::{
    EntryPayload, LogState, RaftLogReader, RaftSnapshotBuilder, StoredMembership,
    storage::{EntryResponder, IOFlushed, RaftLogStorage, RaftStateMachine},
    type_config::alias::{
        EntryOf, LogIdOf, SnapshotMetaOf, SnapshotOf, StoredMembershipOf, VoteOf,
    },
};

use super::{
    Types,
    convert::{from_entry, from_id, from_members, from_vote, to_entry, to_id, to_meta, to_vote},
    file::QuorumFile,
    timing::Backoff,
    writer::{Write, Writer},
};
use crate::{
    cluster::{metadata::Metadata, runtime::Runtime},
    error::{Error, Kind, Result},
    meta::{Record, replicated::decode_records},
    peer::control::{Entry, EntryId, EntryMark, MemberId, Payload, Role, Snapshot, Stored, Vote},
    planted::{Bug, is_planted},
    types::NodeId,
};

/// What the file holds.
#[derive(Default)]
pub(super) struct Contents {
    member: Option<MemberId>,
    origin: Option<u64>,
    vote: Option<Vote>,
    snapshot: Option<Rc<Snapshot>>,
    entries: BTreeMap<u64, Entry>,
    purged: Option<EntryId>,
}

impl Contents {
    pub(super) fn of(records: Vec<Stored>) -> Self {
        let mut contents = Self::default();
        records.into_iter().for_each(|record| contents.apply(record));
        contents.entries = contents.entries.split_off(&contents.snapshot_end());
        contents.origin = contents.origin.filter(|_| contents.has_log());
        contents
    }

    pub(super) fn origin(&self) -> Option<u64> {
        self.origin
    }

    pub(super) fn last(&self) -> Option<EntryId> {
        self.entries.last_key_value().map(|(_, entry)| entry.id).or(self.purged)
    }

    /// The addresses of the latest members.
    pub(super) fn addresses(&self) -> impl Iterator<Item = &String> {
        let changed = self.entries.values().rev().find_map(|entry| match &entry.payload {
            Payload::Members(members) => Some(members),
            _ => None,
        });
        let members = changed.or(self.snapshot.as_ref().map(|it| &it.members));
        members.into_iter().flat_map(|it| &it.addresses).map(|(_, address)| address)
    }

    /// Whether the snapshot or any entry, committed or not, creates a topic.
    pub(super) fn has_topics(&self) -> bool {
        self.meta_records().any(|record| matches!(record, Record::TopicCreated { .. }))
    }

    fn meta_records(&self) -> impl Iterator<Item = Record> {
        let changes = self.entries.values().filter_map(|entry| match &entry.payload {
            Payload::Change(change) => Some(&change.records),
            _ => None,
        });
        let all = self.snapshot.iter().map(|it| &it.records).chain(changes);
        all.flat_map(|bytes| decode_records(bytes).unwrap_or_default())
    }

    fn apply(&mut self, record: Stored) {
        match record {
            Stored::Member(member) => self.member = Some(member),
            Stored::Origin(origin) => self.origin = Some(origin),
            Stored::Vote(vote) => self.vote = Some(vote),
            Stored::Snapshot(snapshot) => {
                self.purged = snapshot.last;
                self.snapshot = Some(Rc::new(snapshot));
            }
            Stored::Entry(entry) => drop(self.entries.insert(entry.id.index, entry)),
            Stored::Truncate(from) => drop(self.entries.split_off(&from)),
        }
    }

    fn snapshot_end(&self) -> u64 {
        self.snapshot.as_ref().and_then(|snapshot| snapshot.last).map_or(0, |id| id.index + 1)
    }

    fn has_log(&self) -> bool {
        self.snapshot.is_some() || !self.entries.is_empty()
    }

    fn records(&self) -> Vec<Stored> {
        let mut records: Vec<_> = self.member.map(Stored::Member).into_iter().collect();
        records.extend(self.origin.map(Stored::Origin));
        records.extend(self.vote.map(Stored::Vote));
        records.extend(self.snapshot.as_deref().cloned().map(Stored::Snapshot));
        let entries = self.entries.range(self.snapshot_end()..);
        records.extend(entries.map(|(_, entry)| Stored::Entry(entry.clone())));
        records
    }
}

struct Inner {
    writer: Rc<Writer>,
    backoff: Backoff,
    contents: RefCell<Contents>,
    metadata: Rc<Metadata>,
    applied: RefCell<(Option<LogIdOf<Types>>, StoredMembershipOf<Types>)>,
    has_had_topics: Cell<bool>,
    /// The index of a purged entry that a replication stream has just asked for.
    purged_read: Cell<Option<u64>>,
    /// Since when Raft's own task has been waiting for a write.
    blocked_since: Cell<Option<Duration>>,
    is_installing: Cell<bool>,
}

/// See the module; clones share everything.
#[derive(Clone)]
pub(super) struct Store(Rc<Inner>);

fn invalid(what: &str) -> io::Error {
    io::Error::new(io::ErrorKind::InvalidData, format!("{what} has invalid members"))
}

/// The records of the file.
pub(super) async fn read(file: &dyn QuorumFile) -> Result<Vec<Stored>> {
    let path = file.path().display().to_string();
    file.read().await.map_err(|error| match error.kind() {
        io::ErrorKind::InvalidData => {
            let remedy = "if most other voters are intact, delete it to copy it from them";
            Error::new(Kind::Corrupt, format!("{path}: {error}; {remedy}"))
        }
        _ => Error::from_io(&path, &error),
    })
}

impl Store {
    /// Rewrites the file from its `records`, which drops a torn end and makes the rest durable.
    pub(super) async fn open(
        node: NodeId,
        file: Box<dyn QuorumFile>,
        records: Vec<Stored>,
        metadata: Rc<Metadata>,
    ) -> Result<Self> {
        let path = file.path().display().to_string();
        let mut contents = Contents::of(records);
        let has_had_topics = Cell::new(contents.has_topics());
        // A copy of another node's file gives this node that log, but not that node's vote.
        contents.member = contents.member.filter(|it| it.node == node.0);
        contents.member.get_or_insert(MemberId { node: node.0, disk: Runtime::current().random() });
        file.replace(contents.records()).await.map_err(|error| Error::from_io(&path, &error))?;
        let (snapshot, contents) = (contents.snapshot.clone(), RefCell::new(contents));
        let (applied, backoff) = Default::default();
        let store = Self(Rc::new(Inner {
            writer: Writer::start(file),
            backoff,
            contents,
            metadata,
            applied,
            has_had_topics,
            purged_read: Cell::new(None),
            blocked_since: Cell::new(None),
            is_installing: Cell::new(false),
        }));
        let loaded = snapshot.map_or(Ok(()), |snapshot| store.load(&snapshot));
        loaded.map_err(|error| Error::from_io(&path, &error))?;
        Ok(store)
    }

    pub(super) fn member(&self) -> MemberId {
        self.0.contents.borrow().member.expect("it was set when the file was opened")
    }

    pub(super) fn origin(&self) -> Option<u64> {
        self.0.contents.borrow().origin
    }

    /// It becomes durable with the first entry or snapshot.
    pub(super) fn set_origin(&self, origin: u64) {
        self.0.contents.borrow_mut().origin = Some(origin);
    }

    pub(super) fn has_log(&self) -> bool {
        self.0.contents.borrow().has_log()
    }

    pub(super) fn last(&self) -> Option<EntryId> {
        self.0.contents.borrow().last()
    }

    /// The term of the last vote.
    pub(super) fn term(&self) -> u64 {
        self.0.contents.borrow().vote.map_or(0, |it| it.term)
    }

    /// Whether the last vote has made this node the leader of `term`.
    pub(super) fn has_won(&self, term: u64) -> bool {
        let won = Vote { term, candidate: self.member(), is_committed: true };
        self.0.contents.borrow().vote == Some(won)
    }

    /// Whether another node has won the term of `vote`. A restored voter has then voted twice.
    pub(super) fn has_other_leader(&self, vote: Vote) -> bool {
        let own = self.0.contents.borrow().vote;
        own.is_some_and(|it| {
            it.is_committed && it.term == vote.term && it.candidate != vote.candidate
        })
    }

    /// The entry with this index, if it comes after the snapshot.
    pub(super) fn mark_at(&self, index: u64) -> Option<EntryMark> {
        let contents = self.0.contents.borrow();
        let entry = contents.entries.get(&index).filter(|_| index >= contents.snapshot_end())?;
        let change = if let Payload::Change(change) = &entry.payload { change.id } else { 0 };
        Some(EntryMark { id: entry.id, change: Some(change) })
    }

    /// The last entry that was applied.
    pub(super) fn applied(&self) -> Option<EntryMark> {
        let id = self.0.applied.borrow().0.as_ref().map(from_id)?;
        Some(EntryMark { id, change: self.mark_at(id.index).and_then(|it| it.change) })
    }

    /// Whether the file had a topic at startup, or the metadata has had one at any call since.
    pub(super) fn has_had_topics(&self) -> bool {
        let seen = &self.0.has_had_topics;
        seen.set(seen.get() || self.0.metadata.image().topic_count() > 0);
        seen.get()
    }

    /// The last runs of each node in the log, committed or not. This decodes the whole log.
    pub(super) fn logged_runs(&self) -> BTreeMap<(i32, Role), u64> {
        let mut runs = BTreeMap::new();
        for record in self.0.contents.borrow().meta_records() {
            match record {
                Record::BrokerChanged(it) => runs.insert((it.node.0, Role::Broker), it.run),
                Record::ControllerChanged(it) => {
                    runs.insert((it.node.0, Role::OnlyController { disk: it.disk }), it.number)
                }
                _ => None,
            };
        }
        runs
    }

    pub(super) fn role(&self) -> Role {
        match self.0.metadata.image().config().cluster.is_broker {
            true => Role::Broker,
            false => Role::OnlyController { disk: self.member().disk },
        }
    }

    /// Waits for the writes so far. An entry can be applied before this node has fsynced it.
    pub(super) async fn flush(&self) {
        self.0.writer.flush().await;
    }

    /// The run number and the incarnation that the applied metadata has for a node.
    pub(super) fn applied_run(&self, node: i32, role: Role) -> Option<(u64, u64)> {
        let (image, node) = (self.0.metadata.image(), NodeId(node));
        match role {
            Role::Broker => image.broker(node).map(|it| (it.run, it.incarnation)),
            Role::OnlyController { disk } => {
                let run = image.controller_run(node).filter(|it| it.disk == disk);
                run.map(|it| (it.number, it.incarnation))
            }
        }
    }

    /// Whether this node has caught up with a controller since it started.
    pub(super) fn has_joined(&self) -> bool {
        self.0.metadata.is_current()
    }

    /// Whether shards act on the metadata.
    pub(super) fn has_shards(&self) -> bool {
        self.has_joined() && self.0.metadata.image().config().cluster.is_broker
    }

    /// Whether a replication stream has found the entry at `index` purged since the last such call.
    pub(super) fn take_purged_read(&self, index: u64) -> bool {
        let is_purged = self.0.purged_read.get() == Some(index);
        self.0.purged_read.update(|read| read.filter(|_| !is_purged));
        is_purged
    }

    /// How long Raft's own task has been waiting for a write.
    pub(super) fn blocked_for(&self) -> Duration {
        self.0.blocked_since.get().map_or(Duration::ZERO, |it| Runtime::current().now() - it)
    }

    /// Whether a leader's snapshot would have to wait for another one, or for Raft's task.
    pub(super) fn would_queue_a_snapshot(&self) -> bool {
        self.0.is_installing.get() || self.0.blocked_since.get().is_some()
    }

    /// Whether the log has the entry `id`, and later ones.
    pub(super) fn continues_after(&self, id: EntryId) -> bool {
        self.mark_at(id.index).is_some_and(|it| it.id == id) && self.last() > Some(id)
    }

    pub(super) fn writer(&self) -> Rc<Writer> {
        self.0.writer.clone()
    }

    pub(super) fn backoff(&self) -> &Backoff {
        &self.0.backoff
    }

    /// Applies records in memory. The write must be queued before the task yields.
    fn stage(&self, records: Vec<Stored>) -> Write {
        records.iter().for_each(|record| self.0.contents.borrow_mut().apply(record.clone()));
        Write::Append(records)
    }

    async fn persist(&self, records: Vec<Stored>) -> io::Result<()> {
        self.0.blocked_since.set(Some(Runtime::current().now()));
        let result = self.0.writer.write(self.stage(records)).await;
        self.0.blocked_since.set(None);
        result
    }

    fn load(&self, snapshot: &Snapshot) -> io::Result<()> {
        let meta = to_meta(snapshot).ok_or_else(|| invalid("a snapshot"))?;
        self.0.metadata.install(snapshot.version, &snapshot.records).map_err(io::Error::other)?;
        self.0.applied.replace((meta.last_log_id, meta.last_membership));
        Ok(())
    }

    async fn save(&self, snapshot: Rc<Snapshot>) -> io::Result<()> {
        let records = {
            let mut contents = self.0.contents.borrow_mut();
            if snapshot.last.map_or(0, |id| id.index + 1) < contents.snapshot_end() {
                return Ok(());
            }
            contents.snapshot = Some(snapshot);
            contents.records()
        };
        self.0.writer.write(Write::Replace(records)).await
    }
}

fn wrap(snapshot: Rc<Snapshot>) -> io::Result<SnapshotOf<Types, Rc<Snapshot>>> {
    let meta = to_meta(&snapshot).ok_or_else(|| invalid("a snapshot"))?;
    Ok(openraft::Snapshot { meta, snapshot })
}

impl RaftLogReader<Types> for Store {
    async fn try_get_log_entries<R: RangeBounds<u64> + Clone + Debug>(
        &mut self,
        range: R,
    ) -> io::Result<Vec<EntryOf<Types>>> {
        let contents = self.0.contents.borrow();
        let entries = contents.entries.range(range).map(|(_, entry)| to_entry(entry.clone()));
        entries.collect::<Option<_>>().ok_or_else(|| invalid("an entry"))
    }

    /// When a heartbeat finds a restored member, the library gives up that member's replication
    /// stream without stopping it, and may purge its next entries. The later ones would leave a
    /// gap. So the stream gets none, and its link ends it; see [`Store::take_purged_read`].
    async fn limited_get_log_entries(
        &mut self,
        start: u64,
        end: u64,
    ) -> io::Result<Vec<EntryOf<Types>>> {
        if self.0.contents.borrow().purged.is_some_and(|last| start <= last.index) {
            self.0.purged_read.set(Some(start));
            return Ok(Vec::new());
        }
        self.try_get_log_entries(start..end).await
    }

    async fn read_vote(&mut self) -> io::Result<Option<VoteOf<Types>>> {
        Ok(self.0.contents.borrow().vote.map(to_vote))
    }
}

impl RaftLogStorage<Types> for Store {
    type LogReader = Self;

    async fn get_log_state(&mut self) -> io::Result<LogState<Types>> {
        let contents = self.0.contents.borrow();
        Ok(LogState {
            last_purged_log_id: contents.purged.map(to_id),
            last_log_id: contents.last().map(to_id),
        })
    }

    async fn get_log_reader(&mut self) -> Self {
        self.clone()
    }

    async fn save_vote(&mut self, vote: &VoteOf<Types>) -> io::Result<()> {
        let (vote, runtime) = (from_vote(vote), Runtime::current());
        let (began, before) = (runtime.now(), self.0.contents.borrow().vote);
        if before == Some(Vote { is_committed: false, ..vote }) {
            // The vote is durable, and that it has won is no new promise. Waiting would stop the
            // heartbeats. The winner's entries are written after this, and fail if this fails.
            self.0.writer.submit(self.stage(vec![Stored::Vote(vote)]), drop);
        } else {
            self.0.backoff.begin_vote();
            self.persist(vec![Stored::Vote(vote)]).await?;
        }
        match vote.is_committed {
            true => self.0.backoff.found_leader(),
            false => self.0.backoff.voted(runtime.now(), runtime.now() - began, runtime.random()),
        }
        Ok(())
    }

    /// The members change one step at a time, so the second last change is committed. The library
    /// assumes that at a start, and must not truncate that entry before it installs a snapshot.
    async fn read_committed(&mut self) -> io::Result<Option<LogIdOf<Types>>> {
        let contents = self.0.contents.borrow();
        let mut changes =
            contents.entries.values().filter(|it| matches!(it.payload, Payload::Members(_)));
        Ok(changes.nth_back(1).map(|entry| to_id(entry.id)))
    }

    async fn append<I>(&mut self, entries: I, flushed: IOFlushed<Types>) -> io::Result<()>
    where
        I: IntoIterator<Item = EntryOf<Types>>,
    {
        let origin = self.origin().filter(|_| !self.has_log()).map(Stored::Origin);
        let entries = entries.into_iter().map(from_entry).map(Stored::Entry);
        let write = self.stage(origin.into_iter().chain(entries).collect());
        if is_planted(Bug::KeepQuorumWhenSick) {
            flushed.io_completed(self.0.writer.write(write).await);
        } else {
            self.0.writer.submit(write, move |result| flushed.io_completed(result));
        }
        Ok(())
    }

    async fn truncate_after(&mut self, last: Option<LogIdOf<Types>>) -> io::Result<()> {
        self.persist(vec![Stored::Truncate(last.map_or(0, |id| id.index + 1))]).await
    }

    /// Only memory is freed. The file lost these entries when the snapshot was saved.
    async fn purge(&mut self, last: LogIdOf<Types>) -> io::Result<()> {
        let mut contents = self.0.contents.borrow_mut();
        contents.entries = contents.entries.split_off(&(last.index + 1));
        contents.purged = Some(from_id(&last));
        Ok(())
    }
}

/// A snapshot that has been taken and is still to be saved.
pub(super) struct SnapshotWriter(Store, Rc<Snapshot>);

impl RaftSnapshotBuilder<Types> for SnapshotWriter {
    type SnapshotData = Rc<Snapshot>;

    async fn build_snapshot(&mut self) -> io::Result<SnapshotOf<Types, Rc<Snapshot>>> {
        self.0.save(self.1.clone()).await?;
        wrap(self.1.clone())
    }
}

impl RaftStateMachine<Types> for Store {
    type SnapshotData = Rc<Snapshot>;
    type SnapshotBuilder = SnapshotWriter;

    async fn applied_state(
        &mut self,
    ) -> io::Result<(Option<LogIdOf<Types>>, StoredMembershipOf<Types>)> {
        Ok(self.0.applied.borrow().clone())
    }

    async fn apply<S>(&mut self, entries: S) -> io::Result<()>
    where
        S: Stream<Item = io::Result<EntryResponder<Types>>> + Unpin,
    {
        for item in entries.collect::<Vec<_>>().await {
            let (entry, responder) = item?;
            let mut applied = self.0.applied.borrow_mut();
            match entry.payload {
                EntryPayload::Blank => {}
                EntryPayload::Normal(it) => self.0.metadata.apply(&it).map_err(io::Error::other)?,
                EntryPayload::Membership(it) => {
                    applied.1 = StoredMembership::new(Some(entry.log_id), it);
                }
            }
            applied.0 = Some(entry.log_id);
            responder.into_iter().for_each(|responder| responder.send(()));
        }
        self.0.metadata.publish();
        Ok(())
    }

    async fn get_snapshot_builder(&mut self) -> SnapshotWriter {
        let ((version, records), applied) = (self.0.metadata.snapshot(), self.0.applied.borrow());
        let snapshot = Snapshot {
            last: applied.0.as_ref().map(from_id),
            members_entry: applied.1.log_id().as_ref().map(from_id),
            members: from_members(applied.1.membership()),
            version,
            records,
        };
        SnapshotWriter(self.clone(), Rc::new(snapshot))
    }

    async fn install_snapshot(
        &mut self,
        _meta: &SnapshotMetaOf<Types>,
        snapshot: Rc<Snapshot>,
    ) -> io::Result<()> {
        self.load(&snapshot)?;
        self.0.is_installing.set(true);
        let result = self.save(snapshot).await;
        self.0.is_installing.set(false);
        result
    }

    async fn get_current_snapshot(
        &mut self,
    ) -> io::Result<Option<SnapshotOf<Types, Rc<Snapshot>>>> {
        self.0.contents.borrow().snapshot.clone().map(wrap).transpose()
    }
}
