//! A share consumer that sends exactly the requests that a test asks for.

use std::{io::Read, net::SocketAddr, ops::Range, thread, time::Duration};

use millrace_engine::{
    batch::Header,
    io::buf::{Chain, Pool, Slice},
};
use millrace_net::wire::{
    Encoder, ErrorCode, Request, RequestHeader,
    typed::{
        Uuid,
        metadata::{MetadataRequest, MetadataRequestTopic},
        share_acknowledge::{
            self, AcknowledgePartition, AcknowledgeTopic, ShareAcknowledgeRequest,
        },
        share_fetch::{FetchPartition, FetchTopic, ShareFetchRequest, ShareFetchResponse},
    },
};
use millrace_tests::{cluster::eventually, cluster_admin::ask, filled, wire::Connection};

use super::{GROUP, TOPIC};

/// Offsets with one acknowledgement type for all, or one for each.
pub(super) type Batch<'a> = (Range<i64>, &'a [i8]);

/// Locked offsets with their delivery counts.
pub(super) type Locks = Vec<(Range<i64>, i16)>;

/// Longer than any test waits for a response, so that a missed wake-up fails the test.
pub(super) const FOR_EVER_MS: i32 = 3_600_000;

pub(super) struct Consumer {
    pub(super) connection: Connection,
    /// The next fetch. It names all partitions of the topic.
    pub(super) request: ShareFetchRequest,
}

impl Consumer {
    pub(super) fn new(broker: SocketAddr) -> Self {
        let named = filled!(MetadataRequestTopic { name: Some(TOPIC.into()) });
        let request = filled!(MetadataRequest { topics: Some(vec![named]) });
        let topic = ask(broker, 12, &request, |mut it| it.topics.remove(0));
        let partitions = (0..).map(|index| filled!(FetchPartition { partition_index: index }));
        let partitions = partitions.take(topic.partitions.len()).collect();
        let connection = Connection::open(broker).expect("it listens");
        let member = connection.stream().local_addr().expect("connected").to_string();
        let request = filled!(ShareFetchRequest {
            group_id: Some(GROUP.into()),
            member_id: Some(member.into()),
            max_records: 500,
            batch_size: 500,
            topics: vec![filled!(FetchTopic { topic_id: topic.topic_id, partitions: partitions })],
        });
        Self { connection, request }
    }

    /// One that never gets more than `max_records`.
    pub(super) fn limited(broker: SocketAddr, max_records: i32) -> Self {
        let mut consumer = Self::new(broker);
        (consumer.request.share_acquire_mode, consumer.request.max_records) = (1, max_records);
        consumer
    }

    /// Raises the read timeout, because the broker takes 15 s to time a request out.
    pub(super) fn wait_patiently(&self) {
        let timeout = Some(millrace_tests::speed::TIMEOUT);
        self.connection.stream().set_read_timeout(timeout).expect("a positive timeout");
    }

    pub(super) fn topic_id(&self) -> Uuid {
        self.request.topics[0].topic_id
    }

    fn send<R: Request>(&mut self, request: &R) {
        let client_id = Some("worker".into());
        let header = RequestHeader { key: R::API, version: 2, correlation_id: 1, client_id };
        let frame = Encoder::new(Pool::new(1 << 20)).request(&header, request);
        self.connection.send_raw(&frame.expect("a request").to_vec()).expect("sent");
        self.request.share_session_epoch += 1;
    }

    fn frame(&mut self) -> Chain {
        Slice::copy_of(&self.connection.receive_frame().expect("in time").expect("open")).into()
    }

    pub(super) fn begin_fetch(&mut self, max_wait_ms: i32) {
        self.request.max_wait_ms = max_wait_ms;
        self.send(&self.request.clone());
        self.request.topics[0].partitions[0].acknowledgement_batches.clear();
    }

    pub(super) fn fetched(&mut self) -> ShareFetchResponse {
        ShareFetchRequest::read_response(&self.frame(), 2).expect("a valid response").1
    }

    /// Reads the response at no more than 5 MB/s.
    pub(super) fn fetched_slowly(&mut self) -> ShareFetchResponse {
        let (mut stream, mut length) = (self.connection.stream(), [0; 4]);
        stream.read_exact(&mut length).expect("the connection stays open");
        let mut frame = vec![0; u32::from_be_bytes(length) as usize];
        for piece in frame.chunks_mut(250_000) {
            stream.read_exact(piece).expect("the connection stays open");
            thread::sleep(Duration::from_millis(50));
        }
        let frame = Slice::copy_of(&frame).into();
        ShareFetchRequest::read_response(&frame, 2).expect("a valid response").1
    }

    pub(super) fn fetch(&mut self) -> ShareFetchResponse {
        self.begin_fetch(0);
        self.fetched()
    }

    /// Locks what is available now. Like any client, it retries while leadership moves.
    pub(super) fn poll(&mut self) -> Locks {
        let is_served = |it: &ShareFetchResponse| error_of(it) != ErrorCode::NotLeaderOrFollower;
        locks(&eventually("the leader delivers", || Some(self.fetch()).filter(is_served)))
    }

    /// Waits for records.
    pub(super) fn take(&mut self) -> Locks {
        eventually("records come", || Some(self.poll()).filter(|it| !it.is_empty()))
    }

    pub(super) fn begin_acknowledge(&mut self, partition: i32, batches: &[Batch<'_>]) {
        let batch = |(offsets, types): &Batch<'_>| {
            filled!(share_acknowledge::AcknowledgementBatch {
                first_offset: offsets.start,
                last_offset: offsets.end - 1,
                acknowledge_types: types.to_vec(),
            })
        };
        let partition = filled!(AcknowledgePartition {
            partition_index: partition,
            acknowledgement_batches: batches.iter().map(batch).collect(),
        });
        let topic =
            filled!(AcknowledgeTopic { topic_id: self.topic_id(), partitions: vec![partition] });
        self.send(&filled!(ShareAcknowledgeRequest {
            group_id: self.request.group_id.clone(),
            member_id: self.request.member_id.clone(),
            share_session_epoch: self.request.share_session_epoch,
            is_renew_ack: batches.iter().any(|it| it.1 == [super::RENEW]),
            topics: vec![topic],
        }));
    }

    pub(super) fn acknowledged(&mut self) -> ErrorCode {
        let response = ShareAcknowledgeRequest::read_response(&self.frame(), 2).expect("valid").1;
        let of_partition = response.responses.first().map(|it| it.partitions[0].error_code);
        assert_eq!(of_partition.is_some(), response.error_code == 0);
        ErrorCode::from_i16(of_partition.unwrap_or(response.error_code))
    }

    /// Acknowledges records of partition 0.
    pub(super) fn try_acknowledge(&mut self, batches: &[Batch<'_>]) -> ErrorCode {
        self.begin_acknowledge(0, batches);
        self.acknowledged()
    }

    #[track_caller]
    pub(super) fn acknowledge(&mut self, offsets: Range<i64>, types: &[i8]) {
        assert_eq!(self.try_acknowledge(&[(offsets, types)]), ErrorCode::None);
    }

    /// Whether no response arrives for a moment.
    pub(super) fn stays_unanswered(&self) -> bool {
        let stream = self.connection.stream();
        let timeout = stream.read_timeout().expect("a socket");
        stream.set_read_timeout(Some(super::QUIET)).expect("a socket");
        let is_silent = stream.peek(&mut [0]).is_err();
        stream.set_read_timeout(timeout).expect("a socket");
        is_silent
    }
}

/// The first error in a response.
pub(super) fn error_of(response: &ShareFetchResponse) -> ErrorCode {
    let partitions = response.responses.iter().flat_map(|it| &it.partitions);
    let mut codes = partitions.flat_map(|it| [it.error_code, it.acknowledge_error_code]);
    ErrorCode::from_i16(codes.find(|it| *it != 0).unwrap_or(response.error_code))
}

/// The locks in a response, which must have no error and exactly the batches of those locks.
#[track_caller]
pub(super) fn locks(response: &ShareFetchResponse) -> Locks {
    assert_eq!(error_of(response), ErrorCode::None, "{response:?}");
    let mut all = Locks::new();
    for partition in response.responses.iter().flat_map(|it| &it.partitions) {
        let acquired = partition.acquired_records.iter();
        let own = acquired.map(|it| (it.first_offset..it.last_offset + 1, it.delivery_count));
        let mut unsent: Vec<i64> = own.clone().flat_map(|it| it.0).collect();
        for (header, _) in batches(&partition.records) {
            let offsets = header.base_offset.0..header.next_offset().0;
            assert!(unsent.first().is_some_and(|it| offsets.contains(it)), "{offsets:?}");
            unsent.retain(|it| !offsets.contains(it));
        }
        assert!(unsent.is_empty(), "{unsent:?} are locked, but were not sent");
        all.extend(own);
    }
    all
}

pub(super) fn batches(mut bytes: &[u8]) -> impl Iterator<Item = (Header, &[u8])> {
    std::iter::from_fn(move || {
        let header = Header::from_prefix(bytes)?;
        Some((header, bytes.split_off(..header.size_bytes())?))
    })
}
