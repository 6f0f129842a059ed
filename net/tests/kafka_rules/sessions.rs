//! Fetch sessions (KIP-227) and what an answer says of leaders and diverging logs, as a client sees
//! them. Connections are dealt out to the two shards in turn, so every other one is of the same.

use std::time::Instant;

use millrace_engine::types::TopicId;
use millrace_net::wire::{
    ErrorCode, Grouped, Item, LeaderIdAndEpoch, Topic,
    fetch::{
        EpochEndOffset, FetchPartition, FetchRequest, FetchResponse, FetchSession, PartitionData,
    },
    typed::{metadata::MetadataRequest, topic_id},
};

use crate::{
    BY_ID,
    rig::{BY_NAME, Connection, Rig, batch},
    speed::TIMEOUT,
};

/// The newest version there is.
const NEWEST: i16 = 18;

/// Longer than any test waits for an answer.
const LONG_MS: i32 = 3_600_000;

/// A reader of one topic, as it names it.
struct Reader<'a> {
    connection: &'a Connection,
    version: i16,
    topic: Topic<'static>,
    max_bytes: i32,
}

/// What an answer said: its error, the session, and of each partition its index, error and bytes.
#[derive(Debug, PartialEq)]
struct Told {
    error: ErrorCode,
    session: i32,
    partitions: Vec<(i32, ErrorCode, usize)>,
}

impl<'a> Reader<'a> {
    fn new(connection: &'a Connection, version: i16) -> Self {
        let mut topic = Topic { name: "orders".into(), ..Topic::default() };
        if version >= BY_ID {
            topic = Topic { topic_id: id_of_orders(connection), ..Topic::default() };
        }
        Self { connection, version, topic, max_bytes: 1 << 20 }
    }

    /// The same reader over another connection.
    fn over<'b>(&self, connection: &'b Connection) -> Reader<'b> {
        let Self { version, max_bytes, .. } = *self;
        Reader { connection, version, topic: self.topic.clone(), max_bytes }
    }

    fn send(&self, (id, epoch): (i32, i32), asked: &[(i32, i64)], forgotten: &[i32], wait_ms: i32) {
        let partitions: Vec<_> = asked
            .iter()
            .map(|(index, offset)| FetchPartition::new(*index, *offset, 1 << 20))
            .collect();
        let topics = |partitions: usize| {
            let topic = Topic { partitions, ..self.topic.clone() };
            if partitions > 0 { vec![topic] } else { vec![] }
        };
        let (wanted, dropped) = (topics(asked.len()), topics(forgotten.len()));
        let request = FetchRequest {
            max_wait_ms: wait_ms,
            min_bytes: 1,
            max_bytes: self.max_bytes,
            session: FetchSession { id, epoch },
            topics: Grouped::Values { topics: &wanted, partitions: &partitions },
            forgotten: Grouped::Values { topics: &dropped, partitions: forgotten },
            ..FetchRequest::default()
        };
        self.connection.send(self.version, &request);
    }

    fn receive(&self) -> Told {
        self.connection.receive::<FetchRequest<'_>, _>(self.version, |response| told(&response))
    }

    /// Asks and is answered at once.
    fn call(&self, session: (i32, i32), asked: &[(i32, i64)], forgotten: &[i32]) -> Told {
        self.send(session, asked, forgotten, 0);
        self.receive()
    }

    /// Begins a session that reads these from the start.
    fn begin(&self, partitions: &[i32]) -> i32 {
        let asked: Vec<_> = partitions.iter().map(|index| (*index, 0)).collect();
        let told = self.call((0, 0), &asked, &[]);
        assert_eq!((told.error, told.partitions.len()), (ErrorCode::None, partitions.len()));
        told.session
    }
}

fn id_of_orders(connection: &Connection) -> TopicId {
    let mut request = MetadataRequest::default();
    request.topics = None;
    connection.call(12, &request, |response| topic_id(response.topics[0].topic_id))
}

fn told(response: &FetchResponse<'_>) -> Told {
    let partitions = response.topics.iter().filter_map(|item| match item {
        Item::Partition(data) => Some((data.index, data.error_code, data.records.len())),
        Item::Topic(_) => None,
    });
    let partitions = partitions.collect();
    Told { error: response.error_code, session: response.session_id, partitions }
}

fn refused(error: ErrorCode) -> Told {
    Told { error, session: 0, partitions: vec![] }
}

#[test]
fn a_session_is_told_only_what_has_changed() {
    let rig = Rig::start();
    let (connection, size) = (rig.connect(), batch(1_000).len());
    for (version, offset) in [(7, 0), (BY_NAME, 1), (BY_ID, 2), (NEWEST, 3)] {
        let reader = Reader::new(&connection, version);
        let all: Vec<_> = (0..4).map(|index| (index, offset)).collect();
        let full = reader.call((0, 0), &all, &[]);
        let session = full.session;
        let nothing = |index| (index, ErrorCode::None, 0);
        assert!(session > 0);
        assert_eq!(full.partitions, [0, 1, 2, 3].map(nothing), "version {version}");
        let changed = |partitions| Told { error: ErrorCode::None, session, partitions };
        assert_eq!(reader.call((session, 1), &[], &[]), changed(vec![]));
        connection.produce(2, 1_000, 30_000);
        connection.produce(0, 1_000, 30_000);
        // Records come until they are named as read.
        let records = |index| (index, ErrorCode::None, size);
        assert_eq!(reader.call((session, 2), &[], &[]), changed(vec![records(0), records(2)]));
        assert_eq!(reader.call((session, 3), &[(2, offset + 1)], &[]), changed(vec![records(0)]));
        assert_eq!(reader.call((session, 4), &[(0, offset + 1)], &[]), changed(vec![]));
        // What is forgotten is not told of, and comes back as new.
        connection.produce(1, 1_000, 30_000);
        connection.produce(3, 1_000, 30_000);
        assert_eq!(reader.call((session, 5), &[], &[3, 9]), changed(vec![records(1)]));
        let again = reader.call((session, 6), &[(1, offset + 1), (3, offset + 1)], &[]);
        assert_eq!(again, changed(vec![nothing(3)]));
        // A session without a partition ends with that.
        let last = reader.call((session, 7), &[], &[0, 1, 2, 3]);
        assert_eq!(last, Told { session: 0, ..changed(vec![]) });
        let gone = reader.call((session, 8), &[], &[]);
        assert_eq!(gone, refused(ErrorCode::FetchSessionIdNotFound));
    }
}

#[test]
fn an_unknown_partition_of_a_session_is_told_each_time() {
    let rig = Rig::start();
    let connection = rig.connect();
    for (version, unknown) in
        [(BY_NAME, ErrorCode::UnknownTopicOrPartition), (NEWEST, ErrorCode::UnknownTopicId)]
    {
        let mut reader = Reader::new(&connection, version);
        let session = reader.begin(&[0, 1]);
        let known = reader.topic.clone();
        reader.topic = match version {
            BY_NAME => Topic { name: "none".into(), ..Topic::default() },
            _ => Topic { topic_id: TopicId([7; 16]), ..Topic::default() },
        };
        for epoch in [1, 2] {
            let told = reader.call((session, epoch), &[(0, 0)], &[]);
            assert_eq!((told.error, told.partitions), (ErrorCode::None, vec![(0, unknown, 0)]));
        }
        reader.topic = known;
        let told = reader.call((session, 3), &[(9, 0)], &[]).partitions;
        assert_eq!(told, [(0, unknown, 0), (9, ErrorCode::UnknownTopicOrPartition, 0)]);
    }
}

#[test]
fn a_session_refuses_what_is_not_its_next_request() {
    let rig = Rig::start();
    let connection = rig.connect();
    let reader = Reader::new(&connection, BY_NAME);
    let by_id = Reader::new(&connection, BY_ID);
    let session = reader.begin(&[0]);
    let wrong = refused(ErrorCode::InvalidFetchSessionEpoch);
    assert_eq!(reader.call((session, 2), &[], &[]), wrong);
    assert_eq!(by_id.call((session, 1), &[], &[]), refused(ErrorCode::FetchSessionTopicIdError));
    assert_eq!(reader.call((session, 1), &[], &[]).error, ErrorCode::None);
    assert_eq!(reader.call((session, 1), &[], &[]), wrong, "it came already");
    let missing = refused(ErrorCode::FetchSessionIdNotFound);
    assert_eq!(reader.call((0, 1), &[], &[]), missing);
    assert_eq!(reader.call((0, -2), &[], &[]), missing);
    // A full request ends the session that it names, with a new one or without.
    let next = reader.call((session, 0), &[(0, 0)], &[]).session;
    assert!(next > 0 && next != session);
    assert_eq!(reader.call((session, 2), &[], &[]), missing);
    assert_eq!(reader.call((next, -1), &[(0, 0)], &[]).session, 0);
    assert_eq!(reader.call((next, 1), &[], &[]), missing);
}

#[test]
fn a_waiting_session_is_woken_by_its_partitions_and_by_its_next_request() {
    let rig = Rig::start();
    let connections = [rig.connect(), rig.connect(), rig.connect()];
    let reader = Reader::new(&connections[0], NEWEST);
    let session = reader.begin(&[0, 1, 2, 3]);
    reader.send((session, 1), &[], &[], LONG_MS);
    connections[1].produce(3, 1_000, 30_000);
    assert_eq!(reader.receive().partitions, [(3, ErrorCode::None, batch(1_000).len())]);
    // The client has given the connection up and goes on over another one.
    let begun = Instant::now();
    reader.send((session, 2), &[(3, 1)], &[], LONG_MS);
    let other = reader.over(&connections[2]);
    while other.call((session, 3), &[], &[]).error != ErrorCode::None {
        assert!(begun.elapsed() < TIMEOUT, "the first request has come");
    }
    let over = Told { session, ..refused(ErrorCode::InvalidFetchSessionEpoch) };
    assert_eq!(reader.receive(), over, "nobody waits for it any more");
}

/// One that is always full would leave nothing for the others.
#[test]
fn no_partition_of_a_session_starves() {
    let rig = Rig::start();
    let connection = rig.connect();
    for index in [0, 1, 2, 3].repeat(3) {
        connection.produce(index, 10_000, 30_000);
    }
    let mut reader = Reader::new(&connection, BY_NAME);
    reader.max_bytes = i32::try_from(batch(10_000).len()).expect("small");
    let session = reader.call((0, 0), &[(0, 0), (1, 0), (2, 0), (3, 0)], &[]).session;
    let served = (1..=8).map(|epoch| {
        let told = reader.call((session, epoch), &[], &[]).partitions;
        let served: Vec<_> = told.iter().filter(|(.., bytes)| *bytes > 0).collect();
        assert_eq!(served.len(), 1, "{told:?}");
        served[0].0
    });
    assert_eq!(served.collect::<Vec<_>>(), [0, 1, 2, 3, 0, 1, 2, 3]);
}

#[test]
fn a_broker_without_slots_answers_in_full() {
    let rig = Rig::start_with(&["max.incremental.fetch.session.cache.slots=0"]);
    let connection = rig.connect();
    let reader = Reader::new(&connection, NEWEST);
    for _ in 0..2 {
        assert_eq!(reader.begin(&[0, 1]), 0);
    }
}

/// What stands for a consumer in place of a replica's node.
const CONSUMER: i32 = -1;

/// Sends one partition of "orders" in a Fetch of its own, as this replica or a consumer, and takes
/// the answer apart.
fn fetch_one<T>(
    connection: &Connection,
    version: i16,
    (replica_id, asked): (i32, FetchPartition),
    wait_ms: i32,
    take: impl FnOnce(&FetchResponse<'_>, PartitionData<'_>) -> T,
) -> T {
    let reader = Reader::new(connection, version);
    let topics = [Topic { partitions: 1, ..reader.topic }];
    let topics = Grouped::Values { topics: &topics, partitions: &[asked] };
    let request = FetchRequest {
        replica_id,
        max_wait_ms: wait_ms,
        min_bytes: 1,
        max_bytes: 1_000,
        topics,
        ..Default::default()
    };
    connection.call(version, &request, |response| match response.topics.iter().nth(1) {
        Some(Item::Partition(data)) => take(&response, data),
        _ => panic!("one topic and one partition: {response:?}"),
    })
}

/// KIP-951: the client need not ask for metadata first. No node but this one has replicas, so each
/// that takes itself for one is sent to the leader; it was given records, as a consumer is.
#[test]
fn who_is_at_the_wrong_leader_is_told_of_the_right_one() {
    let rig = Rig::start_with(&["broker.rack=b7"]);
    let connection = rig.connect();
    assert_eq!(connection.produce(1, 10, 30_000).0, ErrorCode::None);
    let asked = FetchPartition::new(1, 0, 1_000);
    for version in [BY_NAME, 15, 16, NEWEST] {
        fetch_one(&connection, version, (7, asked), LONG_MS, |response, data| {
            assert_eq!(data.error_code, ErrorCode::NotLeaderOrFollower);
            assert!(data.records.is_empty());
            assert_eq!(data.preferred_read_replica, -1);
            let nodes: Vec<_> = response.node_endpoints.iter().collect();
            if version < 16 {
                assert!(data.current_leader.is_none() && nodes.is_empty());
                return;
            }
            let leader = LeaderIdAndEpoch { leader_id: 1, leader_epoch: 0 };
            assert_eq!(data.current_leader, Some(leader));
            let node = &nodes[0];
            assert_eq!((nodes.len(), node.node_id, node.rack.as_deref()), (1, 1, Some("b7")));
            assert_eq!(node.port, i32::from(rig.address().port()));
        });
    }
    // One that is too new is not sent anywhere.
    let new = FetchPartition { current_leader_epoch: 7, ..asked };
    fetch_one(&connection, NEWEST, (CONSUMER, new), LONG_MS, |response, data| {
        assert_eq!(data.error_code, ErrorCode::UnknownLeaderEpoch);
        assert!(data.current_leader.is_none() && response.node_endpoints.is_empty());
    });
}

/// KIP-595: a reader whose log is another one behind some offset is told where to go back to.
#[test]
fn a_reader_whose_log_diverges_is_told_where() {
    let rig = Rig::start();
    let connection = rig.connect();
    let asked = |last_fetched_epoch, offset| FetchPartition {
        last_fetched_epoch,
        ..FetchPartition::new(0, offset, 1_000)
    };
    let found = |asked, wait_ms| {
        // Each shard owns one of the two.
        let both = [0, 1].map(|index| {
            fetch_one(
                &connection,
                BY_NAME,
                (CONSUMER, FetchPartition { index, ..asked }),
                wait_ms,
                |_, data| {
                    (data.error_code, data.diverging_epoch, data.high_watermark, data.records.len())
                },
            )
        });
        assert_eq!(both[0], both[1]);
        both[0]
    };
    assert_eq!(found(asked(0, 0), 0), (ErrorCode::None, None, 0, 0), "an epoch without records");
    for partition in [0, 0, 1, 1] {
        connection.produce(partition, 100, 30_000);
    }
    let diverging = Some(EpochEndOffset { epoch: 0, end_offset: 2 });
    assert_eq!(found(asked(0, 9), LONG_MS), (ErrorCode::None, diverging, 2, 0));
    assert_eq!(found(asked(0, 2), 0), (ErrorCode::None, None, 2, 0));
    assert_eq!(found(asked(0, 1), LONG_MS).3, batch(100).len());
    assert_eq!(found(asked(1, 1), LONG_MS).0, ErrorCode::OffsetOutOfRange, "nobody knows it");
    assert_eq!(found(asked(-1, 9), LONG_MS).0, ErrorCode::OffsetOutOfRange);
}
