//! A consumer in a group: partitions that it is assigned, and offsets that are committed for it.
//!
//! Each poll first does what the group asks for. Before partitions are given up, what was read of
//! them is committed, if `enable.auto.commit` is on; whoever commits by hand does so between polls.
//!
//! Failure: a member that has lost its place commits nothing, as others read its partitions from
//! the last commit on; whoever commits by hand is told.

use std::{
    collections::BTreeSet,
    sync::Arc,
    time::{Duration, Instant},
};

use millrace_base::types::lean::LeanCollect;

use super::{Consumer, Position};
use crate::{
    config::ConsumerConfig,
    error::{ClientError, Result},
    group::{
        Committed, Coordinator, GroupConfig, GroupMetadata, HeartbeatThread, Identity,
        LAST_COMMIT_MAX, Membership, Offsets, Partitions, fetch,
    },
    links::{Backoff, Links},
    security::ClientSecurity,
    wire::ErrorCode,
};

/// Least time for an exchange with the coordinator, however short a poll is.
const EXCHANGE_MIN: Duration = Duration::from_secs(1);

/// How long an answer is looked for while there are partitions to read; one whose time is over is
/// not seen at all.
const CHECK_TIMEOUT: Duration = Duration::from_millis(2);

/// Most time that a closing consumer waits for its last commit, as in Kafka.
const CLOSE_MAX: Duration = Duration::from_secs(30);

/// The group of a consumer that has one.
#[derive(Debug)]
pub(crate) struct Group {
    id: String,
    config: GroupConfig,
    coordinator: Coordinator,
    heartbeat: HeartbeatThread,
    /// While it is subscribed, and not assigned by hand.
    membership: Option<Membership>,
    /// Partitions were lost, and who commits by hand has not been told.
    has_lost: bool,
    next_commit: Instant,
    /// Of looking for committed offsets.
    backoff: Backoff,
    not_before: Instant,
}

impl Group {
    /// The group that `config` names, if it does.
    ///
    /// # Errors
    /// `Invalid` when its settings contradict each other.
    pub(crate) fn of(config: &ConsumerConfig, security: &ClientSecurity) -> Result<Option<Self>> {
        let Some(id) = config.group.group_id.clone() else { return Ok(None) };
        config.group.validate()?;
        let now = Instant::now();
        Ok(Some(Self {
            coordinator: Coordinator::of(&id),
            heartbeat: HeartbeatThread::start(
                &id,
                &config.group,
                Links::secured(config.client.clone(), security),
            )?,
            config: config.group.clone(),
            id,
            membership: None,
            has_lost: false,
            next_commit: now + Duration::from_millis(config.group.auto_commit_interval_ms),
            backoff: Backoff::new(config.client.retry_backoff_ms),
            not_before: now,
        }))
    }

    /// As whom to commit.
    ///
    /// # Errors
    /// That a member has lost its place: as nobody it could commit for the partitions of others.
    fn identity(&self) -> Result<Identity> {
        match &self.membership {
            None => Ok(Identity::nobody()),
            Some(membership) if membership.is_lost() => Err(self.lost()),
            Some(membership) => Ok(membership.identity()),
        }
    }

    /// What Kafka's own client calls a failed commit.
    fn lost(&self) -> ClientError {
        let message = "cannot commit because this consumer is no longer a group member; its \
            partitions will be read again from the last committed offsets";
        let error = ClientError::refused(ErrorCode::UnknownMemberId, Some(message));
        error.during(&format!("group {}", self.id))
    }

    /// Commits offsets and waits for the coordinator's word.
    fn commit(&self, offsets: Offsets, deadline: Instant) -> Result<()> {
        let result = self.heartbeat.commit(self.identity()?, offsets, deadline);
        let is_joining = self.membership.as_ref().is_some_and(|it| !it.is_settled());
        match result {
            // It is a member all the same, and learns of its next generation when it polls.
            Err(error) if is_joining && error.code() == ErrorCode::IllegalGeneration => {
                Err(ClientError::refused(ErrorCode::RebalanceInProgress, None))
            }
            result => result,
        }
    }

    /// Leaves the other members to themselves.
    pub(crate) fn leave(&mut self) {
        self.has_lost = false;
        if self.membership.take().is_some() {
            self.heartbeat.leave();
        }
    }
}

impl Consumer {
    /// Subscribes to `topics` as a member of `group.id`, replacing any earlier subscription.
    /// Partitions are assigned during later polls.
    ///
    /// # Errors
    /// `Invalid` if `group.id` is not set.
    pub fn subscribe(&mut self, topics: &[&str]) -> Result<()> {
        let Some(group) = &mut self.group else { return Err(no_group()) };
        let topics: BTreeSet<Arc<str>> = topics.iter().map(|topic| Arc::from(*topic)).collect();
        if let Some(membership) = &mut group.membership {
            membership.take_back(&group.heartbeat);
            membership.subscribe(topics);
            return Ok(());
        }
        group.membership = Some(Membership::new(
            &group.id,
            &group.config,
            topics,
            self.config.allow_auto_create_topics,
            self.config.client.retry_backoff_ms,
        ));
        self.take_on(&Partitions::new());
        Ok(())
    }

    /// Returns the currently assigned partitions.
    #[must_use]
    pub fn assignment(&self) -> Partitions {
        self.positions.iter().map(|it| (it.topic.clone(), it.partition)).collect()
    }

    /// Why a subscribed consumer does not know its partitions yet. `None` if it does.
    #[must_use]
    pub fn join_problem(&self) -> Option<ClientError> {
        let membership = self.group.as_ref()?.membership.as_ref().filter(|it| !it.is_settled())?;
        let rebalancing = || ClientError::refused(ErrorCode::RebalanceInProgress, None);
        Some(membership.last_error().cloned().unwrap_or_else(rebalancing))
    }

    /// Synchronously commits the offsets of all records that polls have returned, for the assigned
    /// partitions.
    ///
    /// # Errors
    /// `Invalid` if `group.id` is not set, or the coordinator's error. `UNKNOWN_MEMBER_ID` means
    /// that this consumer was removed from the group, and other members resume its partitions from
    /// the last commit. It is returned once even if a later poll has already dropped those
    /// partitions. After `REBALANCE_IN_PROGRESS`, poll and commit again.
    pub fn commit(&mut self) -> Result<()> {
        let offsets = self.consumed();
        self.commit_offsets(offsets)
    }

    /// Commits offsets of the caller's choice, as [`Consumer::commit`] does.
    ///
    /// # Errors
    /// As [`Consumer::commit`].
    pub fn commit_offsets(&mut self, offsets: Offsets) -> Result<()> {
        let deadline = self.links.deadline();
        let Some(group) = &mut self.group else { return Err(no_group()) };
        if std::mem::take(&mut group.has_lost) {
            return Err(group.lost());
        }
        if offsets.is_empty() { Ok(()) } else { group.commit(offsets, deadline) }
    }

    /// Commits what was read, if `enable.auto.commit` is on, and leaves the group.
    ///
    /// # Errors
    /// When the commit fails; the group is left all the same.
    pub fn close(mut self) -> Result<()> {
        let offsets = self.consumed();
        let Some(group) = &mut self.group else { return Ok(()) };
        let deadline = Instant::now() + CLOSE_MAX;
        let is_due = group.config.enable_auto_commit && !offsets.is_empty();
        let result = if is_due { group.commit(offsets, deadline) } else { Ok(()) };
        group.heartbeat.close();
        result
    }

    /// Returns this consumer's group and membership, for committing offsets in a transaction.
    ///
    /// # Errors
    /// `Invalid` if `group.id` is not set, and `UNKNOWN_MEMBER_ID` as for [`Consumer::commit`].
    pub fn group_metadata(&mut self) -> Result<GroupMetadata> {
        let Some(group) = &mut self.group else { return Err(no_group()) };
        if std::mem::take(&mut group.has_lost) {
            return Err(group.lost());
        }
        Ok(GroupMetadata::of_member(&group.id, group.identity()?))
    }

    /// Returns the offsets that [`Consumer::commit`] would commit: the position after the last
    /// returned record, for each assigned partition whose position is known.
    #[must_use]
    pub fn consumed(&self) -> Offsets {
        let mut offsets: Offsets = self
            .positions
            .iter()
            .filter_map(|it| {
                let offset = self.positions.offset(&it.topic, it.partition).ok()?;
                Some(((it.topic.clone(), it.partition), Committed::at(offset)))
            })
            .collect_map();
        // Taken out of their batch, and not returned yet; the first is the next one.
        for record in self.ready.iter().rev() {
            offsets.insert((record.topic.clone(), record.partition), Committed::at(record.offset));
        }
        offsets
    }

    /// Does what the group asks for, until `deadline` where there is nothing to read meanwhile.
    ///
    /// # Errors
    /// A refusal that no repetition helps.
    pub(super) fn poll_group(&mut self, deadline: Instant) -> Result<()> {
        let Some(group) = &mut self.group else { return Ok(()) };
        let refusal = group.heartbeat.polled();
        let Some(membership) = &mut group.membership else { return self.auto_commit_if_due() };
        membership.take_back(&group.heartbeat);
        if let Some(code) = refusal {
            membership.refused(code)?;
        }
        membership.watch_topics(&mut self.links);
        if membership.is_settled() {
            return self.auto_commit_if_due();
        }
        if membership.begins_to_join() {
            // Joining waits for it.
            self.commit_later(Instant::now() + LAST_COMMIT_MAX);
        }
        self.give_up_before_join();
        let owned = self.assignment();
        let until = if owned.is_empty() { deadline } else { Instant::now() + CHECK_TIMEOUT };
        let Some(group) = &mut self.group else { return Ok(()) };
        let Some(membership) = &mut group.membership else { return Ok(()) };
        let assigned = membership.advance(&mut self.links, &group.heartbeat, &owned, until)?;
        if let Some(last_error) = membership.last_error() {
            let name = format!("group {}", group.id).into();
            self.fetches.outages.note(&name, -1, last_error, Instant::now());
        }
        match assigned {
            Some(assigned) => self.take_assignment(&owned, &assigned),
            None => {
                // The answer may have been that it is no member any more.
                self.give_up_before_join();
                return self.auto_commit_if_due();
            }
        }
        Ok(())
    }

    /// Has what was read committed before `deadline`, if `enable.auto.commit` is on, and does not
    /// wait. Where it fails, what was read since the last one is read again, as in Kafka.
    fn commit_later(&self, deadline: Instant) {
        let Some(group) = self.group.as_ref().filter(|it| it.config.enable_auto_commit) else {
            return;
        };
        let offsets = self.consumed();
        if let Ok(identity) = group.identity()
            && !offsets.is_empty()
        {
            group.heartbeat.commit_later(identity, offsets, deadline);
        }
    }

    /// Whoever joins gives up its partitions, unless all its ways to assign them are cooperative
    /// and they are still its own.
    fn give_up_before_join(&mut self) {
        let Some(group) = &mut self.group else { return };
        let Some(membership) = &group.membership else { return };
        let is_lost = membership.is_lost();
        let gives_up = is_lost || !group.config.is_cooperative();
        if membership.is_to_join() && gives_up && self.positions.iter().next().is_some() {
            group.has_lost |= is_lost;
            self.take_on(&Partitions::new());
        }
    }

    fn take_assignment(&mut self, owned: &Partitions, assigned: &Partitions) {
        if !owned.is_subset(assigned) {
            // Nobody else gets them before all have joined once more, which waits for this.
            self.commit_later(Instant::now() + LAST_COMMIT_MAX);
            let membership = self.group.as_mut().and_then(|group| group.membership.as_mut());
            membership.into_iter().for_each(Membership::rejoin);
        }
        self.take_on(assigned);
    }

    fn take_on(&mut self, partitions: &Partitions) {
        let list: Vec<(&str, i32)> =
            partitions.iter().map(|(topic, partition)| (&**topic, *partition)).collect();
        self.read_only(&list);
    }

    /// Commits what was read every `auto.commit.interval.ms`, without waiting for it.
    fn auto_commit_if_due(&mut self) -> Result<()> {
        let now = Instant::now();
        let group = self.group.as_mut().filter(|group| now >= group.next_commit);
        if let Some(group) = group {
            group.next_commit = now + Duration::from_millis(group.config.auto_commit_interval_ms);
            self.commit_later(self.links.deadline());
        }
        Ok(())
    }

    /// Looks up where the group has read to, for partitions that start there.
    pub(super) fn find_committed(&mut self, deadline: Instant) -> Result<()> {
        let wanted = self.positions.committed();
        let Some(group) = &mut self.group else { return Ok(()) };
        let now = Instant::now();
        if wanted.is_empty() || now < group.not_before {
            return Ok(());
        }
        let deadline = deadline.max(now + EXCHANGE_MIN);
        let found = group.coordinator.with(&mut self.links, deadline, |links, node_id| {
            fetch(links, node_id, &group.id, Some(&wanted), true, deadline)
        });
        match found {
            Ok(found) => {
                group.backoff = Backoff::new(self.config.client.retry_backoff_ms);
                for (topic, partition) in &wanted {
                    let committed = found.get(&(topic.clone(), *partition));
                    let position = committed.map_or(Position::Unset, |it| Position::At(it.offset));
                    self.positions.seek(topic, *partition, position)?;
                }
                Ok(())
            }
            // The next poll asks again.
            Err(error) if error.is_retriable() => {
                group.not_before = Instant::now() + group.backoff.next_wait();
                for (topic, partition) in &wanted {
                    self.fetches.outages.note(topic, *partition, &error, Instant::now());
                }
                Ok(())
            }
            Err(error) => Err(error),
        }
    }
}

fn no_group() -> ClientError {
    ClientError::invalid("this operation needs a consumer group; set group.id")
}

#[cfg(test)]
mod tests {
    use super::*;

    /// It committed as nobody, which a group without members takes, over what others had committed.
    #[test]
    fn who_has_lost_its_place_commits_nothing() {
        let mut config = ConsumerConfig::new("127.0.0.1:1");
        config.set("group.id", "g").expect("a setting of Kafka's");
        let mut group =
            Group::of(&config, &ClientSecurity::default()).expect("valid").expect("it has an id");
        assert_eq!(group.identity(), Ok(Identity::nobody()), "partitions of its own choice");
        group.membership = Some(Membership::new("g", &group.config, BTreeSet::new(), false, 100));
        let offsets = Offsets::from([(("t".into(), 0), Committed::at(1))]);
        let refused = group.commit(offsets, Instant::now()).expect_err("it is no member");
        assert_eq!(refused.code(), ErrorCode::UnknownMemberId, "{refused}");
    }
}
