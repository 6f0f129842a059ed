//! Membership in a share group, and the leaders of the assigned partitions.
//!
//! Heartbeats need no thread of their own. Locks belong to a session and not to the membership, so
//! a member that expires between two polls loses nothing, and joins again.

use std::{
    collections::{BTreeMap, BTreeSet},
    sync::Arc,
    time::{Duration, Instant},
};

use millrace_base::types::{TopicId, uuid_text};

use crate::{
    codes::checked,
    error::{ClientError, Result, no_leader},
    group::Coordinator,
    links::{Backoff, Links},
    security::scram::new_salt,
    wire::{
        ErrorCode,
        typed::{
            share_group_heartbeat::{ShareGroupHeartbeatRequest, ShareGroupHeartbeatResponse},
            topic_id,
        },
    },
};

const JOIN_EPOCH: i32 = 0;
const LEAVE_EPOCH: i32 = -1;

/// How long a poll waits for a heartbeat or for metadata, before it returns to its fetches.
const CALL_TIMEOUT: Duration = Duration::from_secs(5);

/// A topic ID and a partition index.
pub(super) type PartitionId = (TopicId, i32);

/// Partitions, each with the name of its topic.
pub(super) type Named = BTreeMap<PartitionId, Arc<str>>;

#[derive(Debug)]
pub(super) struct Member {
    coordinator: Coordinator,
    id: String,
    epoch: i32,
    topics: Vec<String>,
    assigned: BTreeSet<PartitionId>,
    by_leader: BTreeMap<i32, Arc<Named>>,
    heartbeat_at: Instant,
    /// When the leaders are looked up again, if one is unknown or may have changed.
    lookup_at: Option<Instant>,
    backoff: Backoff,
}

impl Member {
    pub(super) fn new(group_id: &str, topics: &[&str], backoff_ms: u64) -> Self {
        Self {
            coordinator: Coordinator::of(group_id),
            id: uuid_text(new_salt().first_chunk().expect("a salt has 16 random bytes or more")),
            epoch: JOIN_EPOCH,
            topics: topics.iter().map(|it| (*it).to_owned()).collect(),
            assigned: BTreeSet::new(),
            by_leader: BTreeMap::new(),
            heartbeat_at: Instant::now(),
            lookup_at: None,
            backoff: Backoff::new(backoff_ms),
        }
    }

    pub(super) fn id(&self) -> &str {
        &self.id
    }

    /// The assigned partitions that have a leader, by its node ID.
    pub(super) fn by_leader(&self) -> &BTreeMap<i32, Arc<Named>> {
        &self.by_leader
    }

    /// When the next heartbeat or lookup is due.
    pub(super) fn due(&self) -> Instant {
        self.lookup_at.into_iter().fold(self.heartbeat_at, Instant::min)
    }

    pub(super) fn doubt_leaders(&mut self) {
        self.lookup_at.get_or_insert_with(Instant::now);
    }

    /// Sends a heartbeat if one is due.
    pub(super) fn heartbeat(&mut self, links: &mut Links) -> Result<()> {
        if Instant::now() < self.heartbeat_at {
            return Ok(());
        }
        let response = self.send(links);
        // A member without partitions asks early, because they come with a later heartbeat.
        self.heartbeat_at = Instant::now() + self.backoff.next_wait();
        let response = match response {
            Err(error) if self.epoch != JOIN_EPOCH && has_expired(&error) => {
                self.epoch = JOIN_EPOCH;
                return Ok(());
            }
            response => response.inspect_err(|_| self.doubt_leaders())?,
        };
        self.epoch = response.member_epoch;
        if let Some(assignment) = response.assignment {
            self.assigned.clear();
            for topic in assignment.topic_partitions {
                let id = topic_id(topic.topic_id);
                self.assigned.extend(topic.partitions.iter().map(|index| (id, *index)));
            }
            self.lookup_at = Some(Instant::now());
        }
        if !self.assigned.is_empty() {
            let interval_ms = response.heartbeat_interval_ms.max(1).unsigned_abs();
            self.heartbeat_at = Instant::now() + Duration::from_millis(interval_ms.into());
            self.backoff = Backoff::new(links.config().retry_backoff_ms);
        }
        Ok(())
    }

    /// Looks up the leaders if that is due.
    pub(super) fn find_leaders(&mut self, links: &mut Links) -> Result<()> {
        if self.lookup_at.is_none_or(|at| Instant::now() < at) {
            return Ok(());
        }
        let names: Vec<_> = self.topics.iter().map(String::as_str).collect();
        let refreshed = links.refresh(Some(&names), false, Instant::now() + CALL_TIMEOUT);
        let found = refreshed.and_then(|()| self.route(links));
        self.lookup_at = found.is_err().then(|| Instant::now() + self.backoff.next_wait());
        found
    }

    fn route(&mut self, links: &Links) -> Result<()> {
        let (cluster, mut result) = (links.cluster(), Ok(()));
        self.by_leader.clear();
        for &(id, index) in &self.assigned {
            let Some(topic) = cluster.topics.values().find(|it| it.topic_id == id) else {
                result = Err(ClientError::refused(ErrorCode::UnknownTopicId, None));
                continue;
            };
            let Some(leader) = cluster.leader(&topic.name, index) else {
                result = Err(no_leader(&topic.name, index));
                continue;
            };
            let led = self.by_leader.entry(leader.node_id).or_default();
            Arc::make_mut(led).insert((id, index), topic.name.as_str().into());
        }
        result
    }

    pub(super) fn leave(&mut self, links: &mut Links) {
        if self.epoch > JOIN_EPOCH {
            self.epoch = LEAVE_EPOCH;
            let _expires_otherwise = self.send(links);
        }
    }

    fn send(&mut self, links: &mut Links) -> Result<ShareGroupHeartbeatResponse> {
        let mut request = ShareGroupHeartbeatRequest::default();
        request.group_id = self.coordinator.key().into();
        (request.member_id, request.member_epoch) = (self.id.as_str().into(), self.epoch);
        // With the topics, the response repeats an assignment whose first response was lost.
        request.subscribed_topic_names =
            Some(self.topics.iter().map(|it| it.as_str().into()).collect());
        let deadline = Instant::now() + CALL_TIMEOUT;
        self.coordinator.with(links, deadline, |links, node_id| {
            let response = links.call_node(node_id, &request, deadline)?;
            checked(response.error_code, response.error_message.as_deref())?;
            Ok(response)
        })
    }
}

fn has_expired(error: &ClientError) -> bool {
    error.is_unknown_group()
        || matches!(error.code(), ErrorCode::UnknownMemberId | ErrorCode::FencedMemberEpoch)
}
