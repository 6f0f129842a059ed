//! ShareFetch and ShareAcknowledge: sessions, locks and acknowledgements.

use kafka_wire::{
    ShareAcknowledgeRequest, ShareFetchRequest,
    share_acknowledge_request::{AcknowledgePartition, AcknowledgeTopic, AcknowledgementBatch},
    share_fetch_request::{AcknowledgementBatch as FetchBatch, FetchPartition, FetchTopic},
};
use kafka_wire_core::Uuid;
use millrace_engine::batch::BatchOptions;

use super::{
    Topic, UNKNOWN,
    alterations::{SET, altering},
    configs::GROUP,
    groups,
    produce::producing,
    share_groups::{has_partitions, joining, reading},
};
use crate::{batches, filled::filled, session::Session};

const MEMBER: &str = "AAAAAAAAAAAAAAAAAAAAAg";

/// Acknowledgement types.
const ACCEPT: i8 = 1;
const RELEASE: i8 = 2;
const REJECT: i8 = 3;
const RENEW: i8 = 4;

/// A first offset, a last offset and their acknowledgement types.
type Acknowledged = (i64, i64, &'static [i8]);

/// The only member of a group, which reads partition 0 from its start.
struct Consumer {
    group: String,
    topic: Uuid,
    /// The session epoch of the last request.
    epoch: i32,
}

impl Consumer {
    fn join(session: &mut Session, group: &str, topic: &Topic) -> Self {
        let settings = [
            ("share.auto.offset.reset", SET, Some("earliest")),
            ("share.delivery.count.limit", SET, Some("2")),
        ];
        session.ask(1, &altering(GROUP, group, &settings));
        session.ask_until(1, &joining(group, MEMBER, topic.name), has_partitions);
        Self { group: group.to_owned(), topic: topic.id, epoch: -1 }
    }

    /// A fetch that waits for records.
    fn fetch(&mut self) -> ShareFetchRequest {
        self.epoch += 1;
        let partitions = vec![FetchPartition::default()];
        filled!(ShareFetchRequest {
            group_id: Some(self.group.as_str().into()),
            member_id: Some(MEMBER.into()),
            share_session_epoch: self.epoch,
            max_wait_ms: 5000,
            min_bytes: 1,
            max_records: 500,
            batch_size: 500,
            topics: vec![filled!(FetchTopic { topic_id: self.topic, partitions: partitions })],
        })
    }

    /// A fetch that expects no records.
    fn poll(&mut self, acknowledged: &[Acknowledged]) -> ShareFetchRequest {
        let batches = acknowledged.iter().map(|it| {
            filled!(FetchBatch {
                first_offset: it.0,
                last_offset: it.1,
                acknowledge_types: it.2.into()
            })
        });
        let mut request = self.fetch();
        request.max_wait_ms = 300;
        request.topics[0].partitions[0].acknowledgement_batches = batches.collect();
        request
    }

    fn acknowledge(&mut self, acknowledged: &[Acknowledged]) -> ShareAcknowledgeRequest {
        self.epoch += 1;
        let batches = acknowledged.iter().map(|&(first, last, types)| {
            filled!(AcknowledgementBatch {
                first_offset: first,
                last_offset: last,
                acknowledge_types: types.into(),
            })
        });
        let partition =
            filled!(AcknowledgePartition { acknowledgement_batches: batches.collect() });
        let topic = filled!(AcknowledgeTopic { topic_id: self.topic, partitions: vec![partition] });
        filled!(ShareAcknowledgeRequest {
            group_id: Some(self.group.as_str().into()),
            member_id: Some(MEMBER.into()),
            share_session_epoch: self.epoch,
            topics: vec![topic],
        })
    }

    /// Gives the next request this session epoch.
    fn at(&mut self, epoch: i32) -> &mut Self {
        self.epoch = epoch - 1;
        self
    }
}

pub(super) fn run(session: &mut Session) {
    let topic = Topic::make(session, "delivered", 1, &[]);
    for value in ["a", "b"] {
        let batch = batches::with(&[(None, 1000); 3], value, &BatchOptions::default());
        session.ask(12, &producing(&topic, 0, batch));
    }
    groups::await_coordinator(session);
    deliver(session, &topic, 1);
    deliver(session, &topic, 2);
    limit_and_renew(session, &topic);
    bad_acknowledgements(session, &topic);
    bad_sessions(session, &topic);
}

fn deliver(session: &mut Session, topic: &Topic, version: i16) {
    let mut consumer = Consumer::join(session, &format!("delivered-{version}"), topic);
    let offsets = reading(&consumer.group, None);
    session.call("fetch", version, &consumer.fetch());
    session.call("fetch while all is locked", version, &consumer.poll(&[]));
    let mixed = consumer.acknowledge(&[(0, 2, &[ACCEPT, RELEASE, REJECT])]);
    session.call("accept, release and reject", version, &mixed);
    session.call("fetch a released record", version, &consumer.fetch());
    let last = consumer.poll(&[(1, 1, &[RELEASE])]);
    session.call("release at the delivery limit in a fetch", version, &last);
    session.call("close the session", version, &consumer.at(-1).acknowledge(&[(3, 3, &[ACCEPT])]));
    session.call("fetch what a closed session held", version, &consumer.fetch());
    session.call("accept the rest", version, &consumer.acknowledge(&[(4, 5, &[ACCEPT])]));
    session.call("read offsets", version - 1, &offsets);
    session.call("close the session in a fetch", version, &consumer.at(-1).poll(&[]));
}

fn limit_and_renew(session: &mut Session, topic: &Topic) {
    let mut consumer = Consumer::join(session, "limited", topic);
    for (case, mode) in [("fetch two records as a batch", 0), ("fetch exactly two records", 1)] {
        let mut request = consumer.fetch();
        (request.max_records, request.share_acquire_mode) = (2, mode);
        session.call(case, 2, &request);
    }
    let renewed: &[Acknowledged] = &[(0, 0, &[RENEW])];
    let mut request = consumer.acknowledge(renewed);
    request.is_renew_ack = true;
    session.call("renew", 2, &request);
    for version in [1, 2] {
        session.call("renew without the flag", version, &consumer.acknowledge(renewed));
    }
    let mut request = consumer.poll(renewed);
    request.is_renew_ack = true;
    (request.max_wait_ms, request.min_bytes, request.max_bytes, request.max_records) = (0, 0, 0, 0);
    session.call("renew in a fetch", 2, &request);
    let mut request = consumer.poll(renewed);
    request.is_renew_ack = true;
    session.call("renew in a fetch that asks for records", 2, &request);
    session.ask(2, &consumer.at(-1).acknowledge(&[]));
}

const ACKNOWLEDGEMENTS: [(&str, &[Acknowledged]); 9] = [
    ("a record twice", &[(4, 4, &[ACCEPT])]),
    ("below the start offset", &[(0, 0, &[ACCEPT])]),
    ("beyond the end", &[(9, 9, &[ACCEPT])]),
    ("a reversed range", &[(2, 1, &[ACCEPT])]),
    ("overlapping ranges", &[(1, 3, &[ACCEPT]), (2, 3, &[ACCEPT])]),
    ("without a type", &[(1, 1, &[])]),
    ("with too few types", &[(1, 3, &[ACCEPT, ACCEPT])]),
    ("with an unknown type", &[(1, 1, &[9])]),
    ("nothing", &[]),
];

fn bad_acknowledgements(session: &mut Session, topic: &Topic) {
    let mut consumer = Consumer::join(session, "mistaken", topic);
    session.ask(2, &consumer.fetch());
    session.ask(2, &consumer.acknowledge(&[(0, 0, &[ACCEPT]), (4, 4, &[ACCEPT])]));
    for (case, acknowledged) in ACKNOWLEDGEMENTS {
        session.call(&format!("acknowledge {case}"), 2, &consumer.acknowledge(acknowledged));
    }
    session.call("acknowledge twice in a fetch", 2, &consumer.poll(&[(4, 4, &[ACCEPT])]));
    for (case, id, index) in [("topic", UNKNOWN, 0), ("partition", topic.id, 9)] {
        consumer.topic = id;
        let mut request = consumer.acknowledge(&[(0, 0, &[ACCEPT])]);
        request.topics[0].partitions[0].partition_index = index;
        session.call(&format!("acknowledge an unknown {case}"), 2, &request);
        // A new session has one topic. Kafka would order two by their random IDs.
        let mut request = consumer.at(0).poll(&[]);
        request.topics[0].partitions[0].partition_index = index;
        session.call(&format!("fetch an unknown {case}"), 2, &request);
    }
    session.ask(2, &consumer.at(-1).acknowledge(&[]));
}

fn bad_sessions(session: &mut Session, topic: &Topic) {
    let mut consumer = Consumer::join(session, "sessionless", topic);
    let first: &[Acknowledged] = &[(0, 0, &[ACCEPT])];
    for epoch in [-1, 0, 1] {
        let case = format!("with epoch {epoch} and no session");
        session.call(&format!("acknowledge {case}"), 2, &consumer.at(epoch).acknowledge(first));
        session.call(&format!("acknowledge in a fetch {case}"), 2, &consumer.at(epoch).poll(first));
    }
    session.ask(2, &consumer.at(0).fetch());
    session.call("fetch with a wrong epoch", 2, &consumer.at(7).poll(&[]));
    session.call("acknowledge with a wrong epoch", 2, &consumer.at(7).acknowledge(first));
    session.ask(2, &consumer.at(-1).acknowledge(&[]));
    let (mut without_group, mut without_member) = (consumer.poll(&[]), consumer.at(0).poll(&[]));
    (without_group.group_id, without_member.member_id) = (None, None);
    session.call("fetch without a group", 2, &without_group);
    session.call("fetch without a member ID", 2, &without_member);
}
