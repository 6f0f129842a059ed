//! A member of a group: its connection to the coordinator and the questions that are open there.
//!
//! Owns the order of answers. What is said, and what follows, is a [`Speaker`]'s of one protocol.

use std::{
    collections::VecDeque,
    io,
    net::SocketAddr,
    os::fd::{AsFd, BorrowedFd},
    time::{Duration, Instant},
};

use millrace_engine::io::buf::Chain;
use millrace_net::{
    client::{
        config::ClientConfig,
        error::{ClientError, Result},
        link::Link,
    },
    wire::{
        ErrorCode, Request,
        typed::offset_commit::{
            OffsetCommitRequest, OffsetCommitRequestPartition, OffsetCommitRequestTopic,
        },
    },
};

use crate::{classic::Classic, consumer::Consumer};

/// How long an answer may take once it has begun to come.
const ANSWER_TIMEOUT: Duration = Duration::from_secs(10);

/// Pause after a refusal that may pass: `retry.backoff.ms` of real clients.
const RETRY_AFTER: Duration = Duration::from_millis(100);

/// The newest version of OffsetCommit that names topics and not their ids.
const COMMIT_BY_NAME: i16 = 9;

/// By which protocol members join.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Protocol {
    /// JoinGroup and SyncGroup: a member assigns.
    Classic,
    /// ConsumerGroupHeartbeat (KIP-848): the broker assigns.
    Consumer,
}

impl Protocol {
    /// Both of them.
    pub(crate) const BOTH: [Self; 2] = [Self::Classic, Self::Consumer];

    /// Kafka's `group.protocol`.
    pub(crate) fn name(self) -> &'static str {
        match self {
            Self::Classic => "classic",
            Self::Consumer => "consumer",
        }
    }
}

/// The topic that members read.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Topic {
    /// Its name.
    pub name: &'static str,
    /// How many it has.
    pub partitions: i32,
}

/// What a member has asked.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Question {
    /// To be in the next generation.
    Join,
    /// What it reads there.
    Sync,
    /// Whether there is news.
    Heartbeat,
    /// To be let go.
    Leave,
    /// A commit that was due at this time.
    Commit(Instant),
}

/// A question without an answer yet.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Asked {
    id: i32,
    /// In which it was asked.
    pub version: i16,
    /// What it was.
    pub question: Question,
}

impl Asked {
    /// Sends `request` in the highest common version that is at most `cap`.
    pub(crate) fn send<R: Request>(
        link: &mut Link,
        request: &R,
        cap: i16,
        question: Question,
    ) -> Result<Self> {
        let (id, version) = link.send(request, cap)?;
        Ok(Self { id, version, question })
    }
}

/// Where a member is that waits for nothing.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct Standing {
    /// Its generation, or its epoch.
    pub epoch: i32,
    /// How many partitions it reads.
    pub partitions: usize,
}

/// What a member says, by one of the protocols.
pub(crate) trait Speaker {
    /// Says what comes next.
    fn speak(&mut self, link: &mut Link) -> Result<Asked>;
    /// Takes the answer to what it has said. Returns how long it is silent now.
    fn hear(&mut self, link: &Link, asked: Asked, frame: &Chain) -> Result<Duration>;
    /// Leaves its group.
    fn leave(&mut self, link: &mut Link) -> Result<Asked>;
    /// `None` while it joins or changes partitions.
    fn standing(&self) -> Option<Standing>;
    /// Its id, by which it commits.
    fn member_id(&self) -> String;
}

/// What came of an answer.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Heard {
    /// It speaks again at this time.
    SpeaksAt(Instant),
    /// A commit was acknowledged so long after it was due.
    Committed(Duration),
    /// Nothing follows.
    Nothing,
    /// It has left its group.
    Gone,
}

/// See the module.
pub(crate) struct Member {
    group: String,
    topic: Topic,
    link: Link,
    speaker: Box<dyn Speaker>,
    asked: VecDeque<Asked>,
    is_leaving: bool,
}

impl Member {
    /// Connects one who will join `group`, and reports every `interval` where the broker does not
    /// say how often.
    pub(crate) fn open(
        address: SocketAddr,
        protocol: Protocol,
        group: &str,
        topic: Topic,
        interval: Duration,
    ) -> io::Result<Self> {
        let speaker: Box<dyn Speaker> = match protocol {
            Protocol::Classic => Box::new(Classic::new(group, topic, interval)),
            Protocol::Consumer => Box::new(Consumer::new(group, topic)),
        };
        let address = address.to_string();
        let link = Link::open(&address, &ClientConfig::new(&address)).map_err(io::Error::other)?;
        let (group, asked) = (group.to_owned(), VecDeque::new());
        Ok(Self { group, topic, link, speaker, asked, is_leaving: false })
    }

    /// Its group.
    pub(crate) fn group(&self) -> &str {
        &self.group
    }

    /// Whether it has said that it leaves.
    pub(crate) fn is_leaving(&self) -> bool {
        self.is_leaving
    }

    /// `None` while it joins or changes partitions.
    pub(crate) fn standing(&self) -> Option<Standing> {
        self.speaker.standing()
    }

    /// Joins, reports or does whatever else comes next.
    pub(crate) fn speak(&mut self) -> io::Result<()> {
        let asked = self.speaker.speak(&mut self.link).map_err(io::Error::other)?;
        self.asked.push_back(asked);
        Ok(())
    }

    /// Leaves the group.
    pub(crate) fn leave(&mut self) -> io::Result<()> {
        let asked = self.speaker.leave(&mut self.link).map_err(io::Error::other)?;
        self.asked.push_back(asked);
        self.is_leaving = true;
        Ok(())
    }

    /// Commits the offset that was due at `due` for the partition `partition`.
    pub(crate) fn commit(&mut self, partition: i32, offset: i64, due: Instant) -> io::Result<()> {
        let epoch = self.standing().map_or(-1, |standing| standing.epoch);
        let (member_id, topic) = (self.speaker.member_id(), self.topic.name);
        let request = commit_request(&self.group, &member_id, epoch, topic, partition, offset);
        let question = Question::Commit(due);
        let asked = Asked::send(&mut self.link, &request, COMMIT_BY_NAME, question);
        self.asked.push_back(asked.map_err(io::Error::other)?);
        Ok(())
    }

    /// Takes an answer that has begun to come.
    pub(crate) fn hear(&mut self) -> io::Result<Heard> {
        let closed = || io::Error::other("a broker closed a connection that asked nothing");
        let asked = self.asked.pop_front().ok_or_else(closed)?;
        let until = Instant::now() + ANSWER_TIMEOUT;
        let frame = self.link.receive(asked.id, until).map_err(io::Error::other)?;
        let heard = match asked.question {
            Question::Commit(due) => committed(&self.link, asked.version, &frame)
                .map(|()| Heard::Committed(due.elapsed())),
            Question::Leave => Ok(Heard::Gone),
            _ if self.is_leaving => Ok(Heard::Nothing),
            _ => self.hear_speaker(asked, &frame),
        };
        heard.map_err(io::Error::other)
    }

    fn hear_speaker(&mut self, asked: Asked, frame: &Chain) -> Result<Heard> {
        let pause = match self.speaker.hear(&self.link, asked, frame) {
            Err(error) if error.is_retriable() => RETRY_AFTER,
            heard => heard?,
        };
        Ok(Heard::SpeaksAt(Instant::now() + pause))
    }
}

impl AsFd for Member {
    fn as_fd(&self) -> BorrowedFd<'_> {
        self.link.as_fd()
    }
}

/// A commit of one offset; with an empty `member_id` and the epoch -1 by a consumer that belongs to
/// no group.
fn commit_request(
    group: &str,
    member_id: &str,
    epoch: i32,
    topic: &str,
    partition: i32,
    offset: i64,
) -> OffsetCommitRequest {
    let mut committed = OffsetCommitRequestPartition::default();
    committed.partition_index = partition;
    committed.committed_offset = offset;
    let mut named = OffsetCommitRequestTopic::default();
    named.name = topic.into();
    named.partitions = vec![committed];
    let mut request = OffsetCommitRequest::default();
    request.group_id = group.into();
    request.member_id = member_id.into();
    request.generation_id_or_member_epoch = epoch;
    request.topics = vec![named];
    request
}

/// The answer to a commit of one offset.
fn committed(link: &Link, version: i16, frame: &Chain) -> Result<()> {
    let response = link.read::<OffsetCommitRequest>(frame, version)?;
    let mut partitions = response.topics.iter().flat_map(|topic| &topic.partitions);
    partitions.try_for_each(|partition| check(partition.error_code))
}

/// Commits an offset for a group that has no members.
pub(crate) fn commit_alone(link: &mut Link, group: &str, topic: Topic) -> Result<()> {
    let request = commit_request(group, "", -1, topic.name, 0, 1);
    let until = Instant::now() + ANSWER_TIMEOUT;
    let (frame, version) = link.exchange(&request, COMMIT_BY_NAME, until)?;
    committed(link, version, &frame)
}

/// What an error code in an answer means.
pub(crate) fn check(code: i16) -> Result<()> {
    let code = ErrorCode::from_i16(code);
    if code.is_none() { Ok(()) } else { Err(ClientError::refused(code, None)) }
}
