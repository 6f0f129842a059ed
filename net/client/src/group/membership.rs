//! Runs the JoinGroup and SyncGroup exchange in steps that fit within each poll.
//!
//! Both requests wait for other members, so they stay pending while the caller continues. The
//! [`Member`] decides what to send. The [`HeartbeatThread`] sends heartbeats, and watches for the
//! JoinGroup response between polls.

use std::{
    collections::BTreeSet,
    sync::Arc,
    time::{Duration, Instant},
};

use millrace_base::types::lean::LeanCollect;

use super::{
    assignor::TopicSizes,
    coordinator::Coordinator,
    heartbeat_thread::HeartbeatThread,
    member::{Member, Need},
    offsets::Identity,
    pending_request::PendingRequest,
    settings::GroupConfig,
    subscription::Partitions,
};
use crate::{
    error::{ClientError, Result},
    link::Link,
    links::{BACKOFF_MAX_MS, Backoff, Links},
    wire::{
        ErrorCode,
        typed::{join_group::JoinGroupRequest, sync_group::SyncGroupRequest},
    },
};

/// How much longer than the other members have an answer to JoinGroup may take, as in Kafka.
const JOIN_GRACE: Duration = Duration::from_secs(5);

/// Most time that a rebalance is held up for the last commit before it.
pub(crate) const LAST_COMMIT_MAX: Duration = Duration::from_secs(5);

/// What one step came to.
enum Step {
    /// There is more to do.
    Further,
    /// The answer is not there yet.
    Waiting,
    /// These partitions are the member's.
    Assigned(Partitions),
}

/// A member with its connection.
#[derive(Debug)]
pub(crate) struct Membership {
    member: Member,
    coordinator: Coordinator,
    /// While nothing is asked over it.
    link: Option<Link>,
    pending: Option<PendingRequest>,
    join_timeout: Duration,
    first_backoff_ms: u64,
    backoff: Backoff,
    not_before: Instant,
    may_create_topics: bool,
    /// When the partitions of the group's topics were last looked at.
    refreshed_at: Instant,
    /// When to check next whether a refresh is due.
    next_topic_check: Instant,
    is_joining: bool,
    /// Until when joining waits for commits.
    held_until: Instant,
    /// Why joining takes long.
    last_error: Option<ClientError>,
}

impl Membership {
    /// One who will join `group_id` to read `topics`.
    pub(crate) fn new(
        group_id: &str,
        config: &GroupConfig,
        topics: BTreeSet<Arc<str>>,
        may_create_topics: bool,
        first_backoff_ms: u64,
    ) -> Self {
        Self {
            member: Member::new(group_id, config.clone(), topics),
            coordinator: Coordinator::of(group_id),
            link: None,
            pending: None,
            join_timeout: config.max_poll_interval() + JOIN_GRACE,
            first_backoff_ms,
            backoff: Backoff::new(first_backoff_ms),
            not_before: Instant::now(),
            may_create_topics,
            next_topic_check: Instant::now(),
            refreshed_at: Instant::now(),
            is_joining: false,
            held_until: Instant::now(),
            last_error: None,
        }
    }

    /// Reads these topics from the next generation on.
    pub(crate) fn subscribe(&mut self, topics: BTreeSet<Arc<str>>) {
        self.member.subscribe(topics);
        // Its answer would be taken for one to what is asked for these.
        self.pending = None;
    }

    /// The caller polls, and looks for answers itself.
    pub(crate) fn take_back(&mut self, heartbeat: &HeartbeatThread) {
        self.pending = self.pending.take().or_else(|| heartbeat.take_back());
    }

    /// A heartbeat or a commit was refused.
    ///
    /// # Errors
    /// Where joining again does not help.
    pub(crate) fn refused(&mut self, code: ErrorCode) -> Result<()> {
        // What the group is asked now it refuses itself, if it has gone on.
        if self.pending.is_some() { Ok(()) } else { self.member.refused(code) }
    }

    /// Joins again, as the same member.
    pub(crate) fn rejoin(&mut self) {
        self.member.rejoin();
    }

    /// Whether there is nothing to do but to read.
    pub(crate) fn is_settled(&self) -> bool {
        self.member.need() == Need::Nothing
    }

    /// Whether the group is to be joined.
    pub(crate) fn is_to_join(&self) -> bool {
        self.member.need() == Need::Join
    }

    /// Whether the group is to be joined, and this is the first time that it is noticed.
    pub(crate) fn begins_to_join(&mut self) -> bool {
        let begins = self.is_to_join() && !std::mem::replace(&mut self.is_joining, true);
        if begins {
            self.held_until = Instant::now() + LAST_COMMIT_MAX;
        }
        begins
    }

    /// Whether others may read the partitions that were assigned.
    pub(crate) fn is_lost(&self) -> bool {
        self.member.is_lost()
    }

    /// As whom to commit.
    pub(crate) fn identity(&self) -> Identity {
        self.member.identity()
    }

    /// Why the group is not joined yet, where something is in the way.
    pub(crate) fn last_error(&self) -> Option<&ClientError> {
        self.last_error.as_ref()
    }

    /// Goes on with joining until `until`, once what was to be committed is; comes behind
    /// [`Membership::take_back`]. Returns the partitions to read, once there is a new assignment.
    ///
    /// # Errors
    /// A refusal that no repetition helps.
    pub(crate) fn advance(
        &mut self,
        links: &mut Links,
        heartbeat: &HeartbeatThread,
        owned: &Partitions,
        until: Instant,
    ) -> Result<Option<Partitions>> {
        let assigned = self.go_on(links, heartbeat, owned, until);
        if let Some(pending) = self.pending.take_if(|pending| pending.is_join()) {
            heartbeat.watch(pending);
        }
        assigned
    }

    fn go_on(
        &mut self,
        links: &mut Links,
        heartbeat: &HeartbeatThread,
        owned: &Partitions,
        until: Instant,
    ) -> Result<Option<Partitions>> {
        while self.member.need() != Need::Nothing {
            if self.member.is_lost() && !owned.is_empty() {
                // Others may have read on there; they are given up before anything else.
                return Ok(None);
            }
            let pause = self.not_before.min(until).saturating_duration_since(Instant::now());
            std::thread::sleep(pause);
            if Instant::now() < self.not_before {
                return Ok(None);
            }
            match self.step(links, heartbeat, owned, until) {
                Ok(Step::Further) => {}
                Ok(Step::Waiting) => return Ok(None),
                Ok(Step::Assigned(partitions)) => {
                    heartbeat.belong(self.member.identity());
                    self.backoff = Backoff::new(self.first_backoff_ms);
                    (self.refreshed_at, self.last_error) = (Instant::now(), None);
                    self.is_joining = false;
                    return Ok(Some(partitions));
                }
                Err(error) => {
                    self.link = None;
                    if !error.is_retriable() {
                        return Err(error);
                    }
                    self.coordinator.forget();
                    self.not_before = Instant::now() + self.backoff.next_wait();
                    self.last_error = Some(error);
                }
            }
        }
        Ok(None)
    }

    fn step(
        &mut self,
        links: &mut Links,
        heartbeat: &HeartbeatThread,
        owned: &Partitions,
        until: Instant,
    ) -> Result<Step> {
        let Some(mut pending) = self.pending.take() else {
            if self.member.need() == Need::Sync {
                // It belongs to the group, and the others may take their time.
                heartbeat.belong(self.member.identity());
            } else if heartbeat.has_committed(until.min(self.held_until))
                || Instant::now() >= self.held_until
            {
                heartbeat.join(self.member.identity());
            } else {
                // The next generation would overtake a commit of this one, which is refused then.
                return Ok(Step::Waiting);
            }
            return self.ask(links, owned).map(|()| Step::Further);
        };
        if !pending.wait(until)? {
            self.pending = Some(pending);
            return Ok(Step::Waiting);
        }
        let step = if pending.is_join() {
            self.member.joined(pending.read::<JoinGroupRequest>()?)?;
            Step::Further
        } else {
            let response = pending.read::<SyncGroupRequest>()?;
            self.member.synced(&response)?.map_or(Step::Further, Step::Assigned)
        };
        self.link = Some(pending.into_link());
        Ok(step)
    }

    fn ask(&mut self, links: &mut Links, owned: &Partitions) -> Result<()> {
        let request_timeout = Duration::from_millis(links.config().request_timeout_ms);
        let now = Instant::now();
        let is_join = self.member.need() == Need::Join;
        let sizes =
            if is_join { TopicSizes::new() } else { self.sizes(links, now + request_timeout)? };
        let mut link = match self.link.take() {
            Some(link) => link,
            None => {
                let address = self.coordinator.address(links, now + request_timeout)?;
                links.open_link(&address)?
            }
        };
        let (sent, longest) = if is_join {
            (link.send(&self.member.join(owned), i16::MAX)?, request_timeout.max(self.join_timeout))
        } else {
            (link.send(&self.member.sync(sizes), i16::MAX)?, request_timeout)
        };
        let overdue = Instant::now() + longest;
        self.pending = Some(PendingRequest::new(link, sent, is_join, overdue, request_timeout));
        Ok(())
    }

    /// How many partitions the topics have that this member assigns, where it leads.
    fn sizes(&mut self, links: &mut Links, deadline: Instant) -> Result<TopicSizes> {
        let topics = self.member.topics_to_assign();
        if topics.is_empty() {
            return Ok(TopicSizes::new());
        }
        let names: Vec<&str> = topics.iter().map(|topic| &**topic).collect();
        links.refresh(Some(&names), self.may_create_topics, deadline)?;
        self.refreshed_at = Instant::now();
        let known = &links.cluster().topics;
        // The leader also sizes the topics of other members, which it need not be allowed to see.
        let mut own = self.member.topics().filter_map(|topic| known.get(topic)?.failure());
        own.find(ClientError::is_authorization_failure).map_or(Ok(()), Err)?;
        let size = |topic: &Arc<str>| {
            let count = known.get(&**topic).map_or(0, |info| info.partitions.len());
            i32::try_from(count).unwrap_or(i32::MAX)
        };
        // One that there is not is kept with none, so that its coming is seen.
        Ok(topics.iter().map(|topic| (topic.clone(), size(topic))).collect_map())
    }

    /// Where this member leads: looks now and then whether topics have come or grown, and has the
    /// group assign anew if so.
    pub(crate) fn watch_topics(&mut self, links: &mut Links) {
        /// The check visits every topic, which is too much work for each poll.
        const CHECK_INTERVAL: Duration = Duration::from_millis(100);
        let now = Instant::now();
        if self.member.need() != Need::Nothing || now < self.next_topic_check {
            return;
        }
        self.next_topic_check = now + CHECK_INTERVAL;
        let topics = self.member.topics_to_assign();
        let known = &links.cluster().topics;
        let is_one_missing = topics
            .iter()
            .any(|topic| known.get(&**topic).is_none_or(|info| info.partitions.is_empty()));
        let max_age_ms = links.config().metadata_max_age_ms;
        let age_ms = if is_one_missing { max_age_ms.min(BACKOFF_MAX_MS) } else { max_age_ms };
        if topics.is_empty() || self.refreshed_at.elapsed() < Duration::from_millis(age_ms) {
            return;
        }
        self.refreshed_at = Instant::now();
        let request_timeout = Duration::from_millis(links.config().request_timeout_ms);
        // What fails now is looked at again later.
        if let Ok(sizes) = self.sizes(links, Instant::now() + request_timeout) {
            self.member.saw(&sizes);
        }
    }
}

#[cfg(test)]
mod tests {
    use super::{
        super::offsets::{Committed, Offsets},
        *,
    };
    use crate::config::ClientConfig;

    /// The last commit of partitions that were given up came behind the next generation, and was
    /// refused: whoever got them read again what was read.
    #[test]
    fn joining_waits_for_what_is_to_be_committed() {
        let client = ClientConfig { retry_backoff_ms: 50, ..ClientConfig::new("127.0.0.1:1") };
        let config = GroupConfig::default();
        let heartbeat =
            HeartbeatThread::start("g", &config, Links::new(client.clone())).expect("a thread");
        let mut links = Links::new(client);
        let mut membership = Membership::new("g", &config, BTreeSet::new(), false, 50);
        assert!(membership.begins_to_join());
        let started = Instant::now();
        let offsets = Offsets::from([(("t".into(), 0), Committed::at(1))]);
        heartbeat.commit_later(Identity::nobody(), offsets, started + Duration::from_secs(1));
        // Nobody is there to be asked: it has trouble once it begins.
        while membership.last_error().is_none() {
            assert!(started.elapsed() < Duration::from_secs(30), "it does not begin");
            let until = Instant::now() + Duration::from_millis(10);
            let assigned = membership.advance(&mut links, &heartbeat, &Partitions::new(), until);
            assert_eq!(assigned, Ok(None));
        }
        assert!(heartbeat.has_committed(started), "the commit ends first");
        assert!(started.elapsed() > Duration::from_millis(300), "it was tried for a while");
    }
}
