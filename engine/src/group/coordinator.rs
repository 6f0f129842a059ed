//! The groups of one partition of `__consumer_offsets`, and when each has something to do.

mod cleanup;
mod delete;
mod expiry;
mod list;

use std::{
    collections::{BTreeMap, BTreeSet, VecDeque},
    sync::Arc,
};

use super::{
    actions::{Actions, Rebalance},
    call::{
        Call, CommitOffsets, Committed, DeleteOffsets, FetchOffsets, GroupResponse, Join, Leave,
        Refusal,
        consumer::{HeartbeatRequest, HeartbeatResponse, epoch},
    },
    context::Context,
    entry::{Entry, Group},
    memory::Memory,
    pace::Pace,
    record::{self, RecordError, Stored},
    share, streams,
    topics::{Topics, View},
    work::Done,
};
use crate::{
    batch::Marker,
    config::CoordinatorConfig as Settings,
    coordination::{Now, Ticket},
    limits::GROUPS_PER_STEP,
    types::{ProducerId, uuid_text},
};

/// The coordinator of the groups that fall on one partition.
#[derive(Debug, Default)]
pub struct Coordinator {
    settings: Settings,
    memory: Memory,
    pace: Pace,
    view: View,
    groups: BTreeMap<String, Entry>,
    /// The groups for which each producer has committed offsets in its open transaction.
    pending: BTreeMap<ProducerId, BTreeSet<String>>,
    /// When each group wants to be woken, at the latest then.
    deadlines: BTreeSet<(u64, String)>,
    /// When expired offsets are looked for.
    next_expiry_check_ms: u64,
    expiries: expiry::Expiries,
    /// The replayed groups for which [`Coordinator::begin`] has something to do.
    to_begin: BTreeSet<String>,
    /// The wall time of that call.
    began_ms: i64,
    /// Grows when a group appears, disappears, gets its first member or loses its last.
    list_changes: u64,
    /// At most two: one that has begun, and one for the topics that were deleted since.
    deletions: VecDeque<cleanup::Deletion>,
    /// The groups that are being deleted, each with the call that waits for that.
    deleted_groups: BTreeMap<String, Ticket>,
}

impl Coordinator {
    /// One that knows of no group.
    #[must_use]
    pub fn new(settings: Settings) -> Self {
        Self { settings, ..Self::default() }
    }

    /// The same, which shares the memory of its members with others.
    #[must_use]
    pub fn sharing(self, memory: Memory) -> Self {
        Self { memory, ..self }
    }

    /// The same, whose members share a rate of heartbeats with those of others.
    pub(crate) fn pacing(self, pace: Pace) -> Self {
        Self { pace, ..self }
    }

    /// Takes a record of the log; all of them, in order, before anything else.
    ///
    /// # Errors
    /// The record is not what Kafka or this coordinator writes; nothing has changed.
    pub(crate) fn replay(&mut self, key: &[u8], value: Option<&[u8]>) -> Result<(), RecordError> {
        let stored = record::parse(key, value)?;
        let id = match &stored {
            Stored::Offset { group, .. }
            | Stored::Group { group, .. }
            | Stored::Consumer { group, .. } => group.clone(),
            Stored::Other => return self.replay_other(key, value),
        };
        self.replay_into(&id, |entry| entry.replay(stored));
        Ok(())
    }

    /// Replays a record that [`Stored`] has no variant for. It skips unknown types.
    fn replay_other(&mut self, key: &[u8], value: Option<&[u8]>) -> Result<(), RecordError> {
        if let Some((id, part)) = share::record::parse(key, value)? {
            self.replay_into(&id, |entry| entry.replay_share(part, value.is_none()));
        } else if let Some((id, part)) = streams::record::parse(key, value)? {
            self.replay_into(&id, |entry| entry.replay_streams(part, value.is_none()));
        }
        Ok(())
    }

    fn replay_into(&mut self, id: &str, replay: impl FnOnce(&mut Entry)) {
        let entry = self.groups.entry(id.to_owned()).or_insert_with(|| Entry::new(id));
        replay(entry);
        entry.count_offsets(&self.memory);
        self.expiries.note_change(id, entry);
        match entry.must_begin() {
            true => self.to_begin.insert(id.to_owned()),
            false => self.to_begin.remove(id),
        };
        if entry.is_unborn() {
            self.forget(id);
        }
    }

    /// As [`Coordinator::replay`], for a record in the transaction of `producer`.
    ///
    /// # Errors
    /// As [`Coordinator::replay`].
    pub(crate) fn replay_in_transaction(
        &mut self,
        producer: ProducerId,
        key: &[u8],
        value: Option<&[u8]>,
    ) -> Result<(), RecordError> {
        // Transactions hold nothing but offsets.
        if let Stored::Offset { group, topic, partition, value: Some(stored) } =
            record::parse(key, value)?
        {
            self.replay_into(&group, |entry| {
                entry.offsets.set_pending(&group, (topic, partition), producer, stored);
            });
            self.pending.entry(producer).or_default().insert(group);
        }
        Ok(())
    }

    /// Takes the marker that ends the transaction of `producer`, during the replay or later.
    pub(crate) fn end_transaction(&mut self, producer: ProducerId, outcome: Marker) {
        for id in self.pending.remove(&producer).unwrap_or_default() {
            let Some(entry) = self.groups.get_mut(&id) else { continue };
            entry.offsets.end_transaction(&id, producer, outcome);
            self.expiries.note_change(&id, entry);
            entry.count_offsets(&self.memory);
            if entry.is_unborn() {
                self.forget(&id);
            }
        }
    }

    /// Tells of the cluster's topics as they are now; `are_new` says whether there are some that
    /// there were not before. Groups that read them hear of it when a member speaks.
    pub fn set_topics(&mut self, topics: Arc<dyn Topics>, are_new: bool) {
        self.view.update(topics, are_new);
    }

    /// Changes the limit for new records.
    pub(crate) fn set_record_bytes_max(&mut self, bytes: usize) {
        self.settings.record_bytes_max = bytes;
    }

    /// Begins to serve what was replayed: members that the log holds have their session timeouts
    /// from now on to be heard of, so that nobody needs to join again after a restart.
    pub fn begin(&mut self, now: Now) {
        self.next_expiry_check_ms =
            now.monotonic_ms + self.settings.offsets_retention_check_interval_ms;
        self.began_ms = now.wall_ms;
        for id in std::mem::take(&mut self.to_begin) {
            let Some(entry) = self.groups.get_mut(&id) else { continue };
            let (settings, memory, pace, view) =
                (&self.settings, &self.memory, &self.pace, &self.view);
            let out = &mut Actions::default();
            entry.begin_sessions(&Context { settings, memory, pace, now, view, out });
            self.settle(&id);
        }
    }

    /// Answers a call now or later. `fresh_id` are random bytes, for a member that needs an id.
    pub fn call(&mut self, now: Now, ticket: Ticket, fresh_id: [u8; 16], call: Call) -> Actions {
        let mut out = Actions::default();
        if let Some(id) = call.group() {
            self.complete_group_deletion(id, &mut out);
        }
        match self.answer(now, ticket, fresh_id, call, &mut out) {
            Ok(None) => {}
            Ok(Some(answer)) => out.answers.push((ticket, Ok(answer))),
            Err(refusal) => out.answers.push((ticket, Err(refusal))),
        }
        out
    }

    /// The answer, or `None` where the group gives it itself, maybe later.
    fn answer(
        &mut self,
        now: Now,
        ticket: Ticket,
        fresh_id: [u8; 16],
        call: Call,
        out: &mut Actions,
    ) -> Result<Option<GroupResponse>, Refusal> {
        let answer = match call {
            Call::Join(join) => return self.join(now, ticket, fresh_id, &join, out).map(|()| None),
            Call::Sync(sync) => {
                let id = named(&sync.caller.group)?.to_owned();
                self.with(&id, now, out, |entry, context| entry.sync(*sync, ticket, context))
                    .ok_or(Refusal::UnknownMember)??;
                return Ok(None);
            }
            Call::Heartbeat(caller) => {
                let id = named(&caller.group)?;
                self.with(id, now, out, |entry, context| entry.heartbeat(&caller, context))
                    .ok_or(Refusal::UnknownMember)??;
                GroupResponse::Alive
            }
            Call::Beat(request) => GroupResponse::Beaten(Box::new(
                self.consumer_heartbeat(now, fresh_id, *request, out)?,
            )),
            Call::Leave(leave) => self.leave(now, &leave, out)?,
            Call::CommitOffsets(commit) => self.commit(now, commit, None, out)?,
            Call::CommitInTransaction(producer, commit) => {
                self.commit(now, commit, Some(producer.id), out)?
            }
            Call::FetchOffsets(fetch) => GroupResponse::Offsets(self.fetch(&fetch, out)?),
            Call::FetchStableOffsets(fetch) => self.fetch_stable(&fetch, out)?,
            Call::DeleteOffsets(delete) => self.delete_offsets(now, &delete, out)?,
            Call::Describe(id) => {
                let Some(Group::Classic(classic)) = self.group(&id) else {
                    return Err(Refusal::NoSuchGroup);
                };
                GroupResponse::Described(Box::new(classic.described()))
            }
            Call::DescribeConsumers(id) => {
                let Some(Group::Consumer(consumer)) = self.group(named(&id)?) else {
                    return Err(Refusal::NoSuchGroup);
                };
                let described = consumer.described(&self.settings.consumer);
                GroupResponse::ConsumersDescribed(Box::new(described))
            }
            Call::Delete(id) => return self.delete(&id, ticket, out).map(|()| None),
            Call::List => {
                GroupResponse::Listed(self.groups.values().filter_map(Entry::listed).collect())
            }
        };
        Ok(Some(answer))
    }

    #[cfg(test)]
    pub(super) fn listings(&self) -> Vec<super::call::Listing> {
        self.groups.values().map(Entry::listing).collect()
    }

    pub(super) fn group(&self, id: &str) -> Option<&Group> {
        self.groups.get(id).map(|entry| &entry.group)
    }

    pub(super) fn view(&self) -> &View {
        &self.view
    }

    /// Has a group do something, then makes the next generation if it can be made.
    pub(super) fn with<T>(
        &mut self,
        id: &str,
        now: Now,
        out: &mut Actions,
        work: impl FnOnce(&mut Entry, &mut Context<'_>) -> T,
    ) -> Option<T> {
        self.complete_group_deletion(id, out);
        let entry = self.groups.get_mut(id)?;
        let (settings, memory, pace, view) = (&self.settings, &self.memory, &self.pace, &self.view);
        let mut context = Context { settings, memory, pace, now, view, out };
        let (before, _) = entry.generation_and_size();
        let was = (entry.is_unborn(), entry.is_empty());
        let result = work(entry, &mut context);
        entry.advance(&mut context);
        self.list_changes += u64::from(was != (entry.is_unborn(), entry.is_empty()));
        let (generation, members) = entry.generation_and_size();
        if generation > before {
            out.rebalances.push(Rebalance { group: id.to_owned(), generation, members });
        }
        self.settle(id);
        Some(result)
    }

    /// As [`Coordinator::with`], but creates a missing entry. It stays only if `work` uses it.
    pub(super) fn with_new<T>(
        &mut self,
        id: &str,
        now: Now,
        out: &mut Actions,
        work: impl FnOnce(&mut Entry, &mut Context<'_>) -> T,
    ) -> T {
        self.complete_group_deletion(id, out);
        if !self.groups.contains_key(id) {
            self.groups.insert(id.to_owned(), Entry::new(id));
        }
        self.with(id, now, out, work).expect("the entry exists")
    }

    /// Notes when a group is to be woken, unless that is noted for an earlier time, and forgets one
    /// that nobody would miss.
    fn settle(&mut self, id: &str) {
        let Some(entry) = self.groups.get_mut(id) else { return };
        if entry.is_unborn() {
            return self.forget(id);
        }
        entry.count_offsets(&self.memory);
        self.expiries.note_change(id, entry);
        let Some(wake_ms) = entry.wake_at_ms() else { return };
        if entry.noted_ms.is_some_and(|noted_ms| noted_ms <= wake_ms) {
            return;
        }
        if let Some(noted_ms) = entry.noted_ms.replace(wake_ms) {
            self.deadlines.remove(&(noted_ms, id.to_owned()));
        }
        self.deadlines.insert((wake_ms, id.to_owned()));
    }

    fn forget(&mut self, id: &str) {
        let Some(mut entry) = self.groups.remove(id) else { return };
        self.list_changes += 1;
        self.expiries.set(id, &mut entry, None);
        if let Some(noted_ms) = entry.noted_ms {
            self.deadlines.remove(&(noted_ms, id.to_owned()));
        }
    }

    fn join(
        &mut self,
        now: Now,
        ticket: Ticket,
        fresh_id: [u8; 16],
        join: &Join,
        out: &mut Actions,
    ) -> Result<(), Refusal> {
        let id = named(&join.group)?;
        let Settings { min_session_timeout_ms, max_session_timeout_ms, .. } = self.settings;
        if !(min_session_timeout_ms..=max_session_timeout_ms).contains(&join.session_timeout_ms) {
            return Err(Refusal::InvalidSessionTimeout);
        }
        if !self.groups.contains_key(id) {
            if !join.member_id.is_empty() {
                return Err(Refusal::UnknownMember);
            }
            self.groups.insert(id.to_owned(), Entry::new(id));
        }
        self.with(id, now, out, |entry, context| entry.join(join, ticket, fresh_id, context))
            .ok_or(Refusal::UnknownMember)?
    }

    fn leave(
        &mut self,
        now: Now,
        leave: &Leave,
        out: &mut Actions,
    ) -> Result<GroupResponse, Refusal> {
        let id = named(&leave.group)?;
        let left = self.with(id, now, out, |entry, context| entry.leave(&leave.members, context));
        let unknown = || leave.members.iter().map(|_| Err(Refusal::UnknownMember)).collect();
        Ok(GroupResponse::Left(left.unwrap_or_else(unknown)))
    }

    /// A heartbeat of the consumer protocol, by which members also come and go.
    fn consumer_heartbeat(
        &mut self,
        now: Now,
        fresh_id: [u8; 16],
        mut request: HeartbeatRequest,
        out: &mut Actions,
    ) -> Result<HeartbeatResponse, Refusal> {
        let id = named(&request.group)?.to_owned();
        if !self.groups.contains_key(&id) {
            if request.epoch != epoch::JOIN {
                return Err(Refusal::NoSuchGroup);
            }
            self.groups.insert(id.clone(), Entry::new(&id));
        }
        if request.member_id.is_empty() {
            request.member_id = uuid_text(&fresh_id);
        }
        self.with(&id, now, out, |entry, context| entry.consumer_heartbeat(request, context))
            .ok_or(Refusal::NoSuchGroup)?
    }

    /// Takes what came of some [`Work`](super::Work), whatever has happened since it was asked for.
    pub fn done(&mut self, now: Now, done: Done) -> Actions {
        let (mut out, id) = (Actions::default(), done.group().to_owned());
        self.with(&id, now, &mut out, |entry, context| match &mut entry.group {
            Group::Classic(_) => {}
            Group::Consumer(consumer) => consumer.take(done, context),
            Group::Share(share) => share.take(done, context),
            Group::Streams(streams) => streams.take(done, context),
        });
        out
    }

    fn commit(
        &mut self,
        now: Now,
        commit: CommitOffsets,
        producer: Option<ProducerId>,
        out: &mut Actions,
    ) -> Result<GroupResponse, Refusal> {
        // The shard that accepted the request may already know a new topic of a deleted name.
        let topics = commit.offsets.iter().map(|it| &it.topic);
        let deleted = topics.filter(|it| self.is_deleted(it)).cloned().collect();
        self.forget_now(&deleted, out);
        let id = commit.caller.group.clone();
        if !self.groups.contains_key(&id) {
            if commit.caller.generation >= 0 {
                return Err(Refusal::NoSuchGroup);
            }
            self.groups.insert(id.clone(), Entry::new(&id));
        }
        let outcome =
            self.with(&id, now, out, |entry, context| entry.commit(commit, producer, context));
        if let Some(producer) = producer.filter(|_| !out.transactional_records.is_empty()) {
            self.pending.entry(producer).or_default().insert(id);
        }
        outcome.ok_or(Refusal::NoSuchGroup)?.map(GroupResponse::Committed)
    }

    fn fetch_stable(
        &mut self,
        fetch: &FetchOffsets,
        out: &mut Actions,
    ) -> Result<GroupResponse, Refusal> {
        let found = self.fetch(fetch, out)?;
        let entry = self.groups.get(&fetch.group);
        let judged = found.into_iter().map(|it| {
            let is_stable =
                entry.is_none_or(|entry| entry.offsets.is_stable(&it.topic, it.partition));
            (it, is_stable)
        });
        Ok(GroupResponse::StableOffsets(judged.collect()))
    }

    fn fetch(
        &mut self,
        fetch: &FetchOffsets,
        out: &mut Actions,
    ) -> Result<Vec<Committed>, Refusal> {
        self.forget_deleted_in(&fetch.group, out);
        let nothing = Entry::new("");
        let entry = self.groups.get(&fetch.group).unwrap_or(&nothing);
        entry.check_fetch(fetch)?;
        Ok(match &fetch.partitions {
            None => entry.offsets.all(),
            Some(partitions) => partitions
                .iter()
                .map(|(topic, partition)| entry.offsets.get(topic, *partition))
                .collect(),
        })
    }

    fn delete_offsets(
        &mut self,
        now: Now,
        delete: &DeleteOffsets,
        out: &mut Actions,
    ) -> Result<GroupResponse, Refusal> {
        let outcome = self.with(named(&delete.group)?, now, out, |entry, context| {
            entry.delete_offsets(delete, &mut context.out.records)
        });
        outcome.ok_or(Refusal::NoSuchGroup)?.map(GroupResponse::OffsetsDeleted)
    }

    /// Lets `change` alter the share-partitions of each share group.
    pub(super) fn for_each_share(&mut self, mut change: impl FnMut(&mut share::Group)) {
        for entry in self.groups.values_mut() {
            if let Group::Share(share) = &mut entry.group {
                change(share);
                entry.count_offsets(&self.memory);
            }
        }
    }

    /// When [`Coordinator::wake`] has something to do, in monotonic ms; `None` for never.
    pub(crate) fn wake_at_ms(&self) -> Option<u64> {
        let deadline = self.deadlines.first().map(|(at_ms, _)| *at_ms);
        let look = (!self.groups.is_empty()).then_some(self.next_expiry_check_ms);
        let deletion = (!self.deletions.is_empty() || !self.deleted_groups.is_empty()).then_some(0);
        [deadline, look, deletion].into_iter().flatten().min()
    }

    /// Does what is due: members whose sessions are over go, rebalances end, offsets expire.
    /// One call does a limited amount of work, and the rest stays due.
    pub(crate) fn wake(&mut self, now: Now) -> Actions {
        let mut out = Actions::default();
        let due = self.deadlines.extract_if(..(now.monotonic_ms + 1, String::new()), |_| true);
        let due: Vec<_> = due.take(GROUPS_PER_STEP).collect();
        for (_, id) in due {
            if let Some(entry) = self.groups.get_mut(&id) {
                entry.noted_ms = None;
            }
            self.with(&id, now, &mut out, |entry, context| entry.expire(context));
        }
        self.continue_deletion(&mut out);
        self.continue_group_deletion(&mut out);
        if self.next_expiry_check_ms <= now.monotonic_ms {
            self.expire_offsets(now, &mut out);
        }
        out
    }
}

/// The id of a group. Only to commit and fetch offsets does one without it exist.
pub(super) fn named(group: &str) -> Result<&str, Refusal> {
    if group.is_empty() { Err(Refusal::InvalidGroupId) } else { Ok(group) }
}
