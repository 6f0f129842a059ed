//! A member by the classic protocol, as the native client has it: what it says is the client's own,
//! and if it leads it assigns ranges.

use std::{
    collections::{BTreeMap, BTreeSet},
    sync::Arc,
    time::Duration,
};

use millrace_engine::io::buf::Chain;
use millrace_net::{
    client::{
        error::Result,
        group::{Assignor, GroupConfig, Member, Need, Partitions},
        link::Link,
    },
    wire::typed::{
        heartbeat::HeartbeatRequest,
        join_group::JoinGroupRequest,
        leave_group::{LeaveGroupRequest, MemberIdentity},
        sync_group::SyncGroupRequest,
    },
};

use crate::member::{Asked, Question, Speaker, Standing, Topic, check};

/// See the module.
pub(crate) struct Classic {
    group: String,
    topic: Topic,
    /// `heartbeat.interval.ms`.
    interval: Duration,
    member: Member,
    /// How many partitions it reads.
    partitions: usize,
}

impl Classic {
    /// One who will join `group`.
    pub(crate) fn new(group: &str, topic: Topic, interval: Duration) -> Self {
        let mut config = GroupConfig::default();
        config.assignors = vec![Assignor::Range];
        let member = Member::new(group, config, BTreeSet::from([Arc::from(topic.name)]));
        Self { group: group.to_owned(), topic, interval, member, partitions: 0 }
    }
}

impl Speaker for Classic {
    fn speak(&mut self, link: &mut Link) -> Result<Asked> {
        match self.member.need() {
            Need::Join => {
                // Ranges are assigned anew each time: one gives up all that it has before.
                let request = self.member.join(&Partitions::new());
                Asked::send(link, &request, i16::MAX, Question::Join)
            }
            Need::Sync => {
                let sizes = BTreeMap::from([(Arc::from(self.topic.name), self.topic.partitions)]);
                Asked::send(link, &self.member.sync(sizes), i16::MAX, Question::Sync)
            }
            Need::Nothing => {
                let identity = self.member.identity();
                let mut request = HeartbeatRequest::default();
                request.group_id = self.group.as_str().into();
                request.generation_id = identity.generation;
                request.member_id = identity.member_id.into();
                Asked::send(link, &request, i16::MAX, Question::Heartbeat)
            }
        }
    }

    fn hear(&mut self, link: &Link, asked: Asked, frame: &Chain) -> Result<Duration> {
        match asked.question {
            Question::Join => {
                self.member.joined(link.read::<JoinGroupRequest>(frame, asked.version)?)?
            }
            Question::Sync => {
                let response = link.read::<SyncGroupRequest>(frame, asked.version)?;
                if let Some(partitions) = self.member.synced(&response)? {
                    self.partitions = partitions.len();
                }
            }
            _ => {
                let response = link.read::<HeartbeatRequest>(frame, asked.version)?;
                if let Err(refusal) = check(response.error_code) {
                    self.member.refused(refusal.code())?;
                }
            }
        }
        let is_settled = self.member.need() == Need::Nothing;
        Ok(if is_settled { self.interval } else { Duration::ZERO })
    }

    fn leave(&mut self, link: &mut Link) -> Result<Asked> {
        let mut leaver = MemberIdentity::default();
        leaver.member_id = self.member.identity().member_id.into();
        let mut request = LeaveGroupRequest::default();
        request.group_id = self.group.as_str().into();
        request.members = vec![leaver];
        Asked::send(link, &request, i16::MAX, Question::Leave)
    }

    fn standing(&self) -> Option<Standing> {
        let epoch = self.member.identity().generation;
        let is_settled = self.member.need() == Need::Nothing;
        is_settled.then_some(Standing { epoch, partitions: self.partitions })
    }

    fn member_id(&self) -> String {
        self.member.identity().member_id
    }
}
