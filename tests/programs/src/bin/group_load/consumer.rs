//! A member by the consumer protocol (KIP-848), as Kafka's own client has it: it says what has
//! changed, and that it has followed an assignment at once.

use std::{
    sync::atomic::{AtomicU64, Ordering},
    time::Duration,
};

use millrace_engine::io::buf::Chain;
use millrace_net::{
    client::{error::Result, link::Link},
    wire::{
        ErrorCode,
        typed::consumer_group_heartbeat::{ConsumerGroupHeartbeatRequest, request},
    },
};

use crate::member::{Asked, Question, Speaker, Standing, Topic, check};

/// The epochs by which a member joins and leaves.
const JOINS: i32 = 0;
const LEAVES: i32 = -1;

/// `max.poll.interval.ms`: how long it may take to give up partitions.
const REBALANCE_TIMEOUT_MS: i32 = 300_000;

/// See the module.
pub(crate) struct Consumer {
    group: String,
    topic: Topic,
    member_id: String,
    epoch: i32,
    /// As the broker said.
    interval: Duration,
    assigned: Vec<request::TopicPartitions>,
    /// It has yet to say that it reads what it was assigned, and nothing else.
    owes_word: bool,
}

impl Consumer {
    /// One who will join `group`.
    pub(crate) fn new(group: &str, topic: Topic) -> Self {
        static BORN: AtomicU64 = AtomicU64::new(0);
        let number = BORN.fetch_add(1, Ordering::Relaxed);
        Self {
            group: group.to_owned(),
            topic,
            // As long as the ids that real clients make.
            member_id: format!("load-{number:017}"),
            epoch: JOINS,
            interval: Duration::ZERO,
            assigned: Vec::new(),
            owes_word: false,
        }
    }

    fn request(&self, epoch: i32) -> ConsumerGroupHeartbeatRequest {
        let mut request = ConsumerGroupHeartbeatRequest::default();
        request.group_id = self.group.as_str().into();
        request.member_id = self.member_id.as_str().into();
        request.member_epoch = epoch;
        request
    }
}

impl Speaker for Consumer {
    fn speak(&mut self, link: &mut Link) -> Result<Asked> {
        let mut request = self.request(self.epoch);
        if self.epoch == JOINS {
            request.rebalance_timeout_ms = REBALANCE_TIMEOUT_MS;
            request.subscribed_topic_names = Some(vec![self.topic.name.into()]);
            request.topic_partitions = Some(Vec::new());
        } else if self.owes_word {
            request.topic_partitions = Some(self.assigned.clone());
        }
        self.owes_word = false;
        Asked::send(link, &request, i16::MAX, Question::Heartbeat)
    }

    fn hear(&mut self, link: &Link, asked: Asked, frame: &Chain) -> Result<Duration> {
        let response = link.read::<ConsumerGroupHeartbeatRequest>(frame, asked.version)?;
        if let Err(refusal) = check(response.error_code) {
            return match refusal.code() {
                ErrorCode::FencedMemberEpoch | ErrorCode::UnknownMemberId => {
                    (self.epoch, self.owes_word) = (JOINS, false);
                    self.assigned.clear();
                    Ok(Duration::ZERO)
                }
                _ => Err(refusal),
            };
        }
        self.epoch = response.member_epoch;
        let interval_ms = response.heartbeat_interval_ms.max(0).unsigned_abs();
        self.interval = Duration::from_millis(interval_ms.into());
        if let Some(assignment) = response.assignment {
            let told = assignment.topic_partitions.into_iter().map(|topic| {
                let mut owned = request::TopicPartitions::default();
                owned.topic_id = topic.topic_id;
                owned.partitions = topic.partitions;
                owned
            });
            let told: Vec<_> = told.collect();
            self.owes_word = told != self.assigned;
            self.assigned = told;
        }
        Ok(if self.owes_word { Duration::ZERO } else { self.interval })
    }

    fn leave(&mut self, link: &mut Link) -> Result<Asked> {
        Asked::send(link, &self.request(LEAVES), i16::MAX, Question::Leave)
    }

    fn standing(&self) -> Option<Standing> {
        let partitions = self.assigned.iter().map(|topic| topic.partitions.len()).sum();
        let is_settled = self.epoch > JOINS && !self.owes_word;
        is_settled.then_some(Standing { epoch: self.epoch, partitions })
    }

    fn member_id(&self) -> String {
        self.member_id.clone()
    }
}
