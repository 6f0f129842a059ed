//! What there is on a broker for requests to find: topics with records, groups with members.

use std::{borrow::Cow, io, net::SocketAddr, thread, time::Duration};

use millrace_engine::{
    io::buf::{Chain, Pool, Slice},
    types::TopicId,
};
use millrace_net::wire::{
    Encoder, Request, RequestHeader, Topic,
    typed::{
        metadata::{MetadataRequest, MetadataRequestTopic},
        topic_id,
    },
};

use super::{filled, groups, settings, topics, transactions};
use crate::wire::Connection;

/// A topic whose partition 0 has records.
pub(super) const RECORDS: &str = "records";

/// Memory for frames that are being written, in bytes.
const FRAMES_BYTES: usize = 1 << 20;

/// A broker with all of that, and a connection to it.
pub struct Stage {
    address: SocketAddr,
    pub(super) link: Connection,
    encoder: Encoder,
    /// The wait before each request that sets something up.
    pause: Duration,
    last_id: i32,
    last_name: u32,
    /// The only node.
    pub(super) node_id: i32,
    /// That of [`RECORDS`].
    pub(super) topic_id: TopicId,
    /// The only member of [`groups::MEMBERS`], and the generation of that.
    pub(super) member: (String, i32),
}

impl Stage {
    /// Sets up a fresh broker, in which groups must not wait for members
    /// (`group.initial.rebalance.delay.ms` of 0).
    ///
    /// # Panics
    /// The broker does not do what is asked of it.
    #[must_use]
    pub fn set(address: SocketAddr) -> Self {
        Self::set_slowly(address, Duration::ZERO)
    }

    /// The same for Apache Kafka, whose broker applies a change some time after the response.
    ///
    /// # Panics
    /// As [`Stage::set`].
    #[must_use]
    pub fn set_slowly(address: SocketAddr, pause: Duration) -> Self {
        let mut link = Connection::open(address).expect("the broker listens");
        for topic in [RECORDS, settings::ALTERED, topics::GROWING, transactions::MARKED] {
            link.create_topic(topic, 2).expect("made");
        }
        thread::sleep(pause * 100);
        link.produce(RECORDS, 0, b"value").expect("acknowledged");
        let encoder = Encoder::new(Pool::new(FRAMES_BYTES));
        let (node_id, topic_id, member) = (-1, TopicId::NONE, (String::new(), -1));
        let mut stage = Self {
            address,
            link,
            encoder,
            pause,
            last_id: 0,
            last_name: 0,
            node_id,
            topic_id,
            member,
        };
        (stage.node_id, stage.topic_id, _) = stage.describe(RECORDS);
        stage.member = groups::set(&mut stage);
        stage
    }

    /// Sends a request, a whole frame, and waits for its answer, which is returned without its
    /// length. A connection that fails is replaced.
    pub fn send(&mut self, request: &[u8]) -> io::Result<Chain> {
        let sent = self.link.send_raw(request);
        let failed = match sent.and_then(|()| self.link.receive_frame()) {
            // Behind the length, the API and the version.
            Ok(Some(answer)) if answer[..4] == request[8..12] => {
                return Ok(Chain::from(Slice::copy_of(&answer)));
            }
            Ok(Some(_)) => io::Error::other("the answer to another request"),
            Ok(None) => io::ErrorKind::UnexpectedEof.into(),
            Err(error) => error,
        };
        self.link = Connection::open(self.address)?;
        Err(failed)
    }

    /// A whole frame of a request, under an id of its own.
    pub(super) fn frame<R: Request>(&mut self, version: i16, request: &R) -> Vec<u8> {
        self.last_id += 1;
        let client_id = Some(Cow::Borrowed("proof"));
        let header =
            RequestHeader { key: R::API, version, correlation_id: self.last_id, client_id };
        match self.encoder.request(&header, request) {
            Ok(frame) => frame.to_vec(),
            Err(error) => panic!("{:?} {version} cannot be written: {error}", R::API),
        }
    }

    /// Sends a request that sets something up, and takes its answer apart.
    pub(super) fn ask<R: Request, T>(
        &mut self,
        version: i16,
        request: &R,
        take: impl FnOnce(R::Response<'_>) -> T,
    ) -> T {
        thread::sleep(self.pause);
        let frame = self.frame(version, request);
        let answer = self.send(&frame).expect("the broker answers");
        let (_, answer) = R::read_response(&answer, version).expect("a valid answer");
        take(answer)
    }

    /// The only node's id, and the id and the number of partitions of a topic, which is made if it
    /// is gone.
    pub(super) fn describe(&mut self, topic: &str) -> (i32, TopicId, usize) {
        let named = filled!(MetadataRequestTopic { name: Some(topic.into()) });
        let request = filled!(MetadataRequest { topics: Some(vec![named]) });
        self.ask(12, &request, |answer| {
            let topic = &answer.topics[0];
            (answer.controller_id, topic_id(topic.topic_id), topic.partitions.len())
        })
    }

    /// [`RECORDS`], by name and id, with so many partitions to follow.
    pub(super) fn records(&self, partitions: usize) -> Topic<'static> {
        Topic { name: RECORDS.into(), topic_id: self.topic_id, partitions }
    }

    /// A name that nothing has.
    pub(super) fn new_name(&mut self) -> String {
        self.last_name += 1;
        // Whatever of it damage cuts off, the rest is nobody else's.
        format!("{:08}-new", self.last_name)
    }
}
