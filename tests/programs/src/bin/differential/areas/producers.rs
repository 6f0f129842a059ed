//! Idempotent producers: their ids, the order of what they send, and who is told of them.

use kafka_wire::{
    DescribeProducersRequest, InitProducerIdRequest, describe_producers_request::TopicRequest,
};
use millrace_engine::{batch::BatchOptions, types::ProducerId};

use super::{Topic, produce::producing};
use crate::{
    batches::{self, TIME_MS},
    filled::filled,
    session::Session,
};

/// Epoch, first sequence number and records of one batch after the other, and what it is.
const BATCHES: [(i16, i32, usize, &str); 18] = [
    (0, 0, 2, "the first batch"),
    (0, 0, 2, "the first batch again"),
    (0, 3, 1, "a batch behind a gap"),
    (0, 2, 1, "the next batch"),
    (0, 1, 1, "half of a batch that came"),
    (0, 0, 1, "a batch that began like this one"),
    (0, 3, 1, "a fourth"),
    (0, 4, 1, "a fifth"),
    (0, 5, 1, "a sixth"),
    (0, 6, 1, "a seventh"),
    (0, 0, 2, "the first batch, which is forgotten"),
    (0, 6, 1, "the last batch again"),
    (0, -1, 1, "a batch without a place"),
    (1, 1, 1, "a new epoch that does not begin with 0"),
    (1, 0, 1, "a new epoch"),
    (0, 7, 1, "the old epoch"),
    (-1, 0, 1, "no epoch"),
    (1, 1, 1, "the next batch of the new epoch"),
];

pub(super) fn run(session: &mut Session) {
    let topic = Topic::make(session, "sequenced", 5, &[]);
    let mut request =
        filled!(InitProducerIdRequest { transactional_id: None, transaction_timeout_ms: 60_000 });
    // Kafka has none to give until its controller has granted some.
    session.ask_until(0, &request, |answer| answer.error_code == 0);
    let mut producer_id = -1;
    for version in 0..=5 {
        producer_id = session.call("an id for a producer", version, &request).producer_id;
    }
    (request.producer_id, request.producer_epoch) = (producer_id, 0);
    session.call("an id for a producer that has one", 4, &request);
    request.producer_epoch = -1;
    session.call("an id for a producer that has half of one", 4, &request);

    for (epoch, sequence, records, case) in BATCHES {
        let options = numbered(producer_id, epoch, sequence);
        let batch = batches::with(&vec![(None, TIME_MS); records], "v", &options);
        session.call(case, 12, &producing(&topic, 0, batch));
    }
    let one = |id, sequence| batches::with(&[(None, TIME_MS)], "v", &numbered(id, 0, sequence));
    let overtaking = producing(&topic, 4, one(987_653, 5));
    session.call("a second batch to an empty partition", 12, &overtaking);
    for partition in [1, 2] {
        session.ask(12, &producing(&topic, partition, batches::one("a")));
    }
    session.call("a producer that nobody knows", 12, &producing(&topic, 1, one(987_654, 5)));
    let last = one(987_655, i32::MAX);
    session.call("the last of all sequence numbers", 12, &producing(&topic, 2, last));
    session.call("the first behind the last", 12, &producing(&topic, 2, one(987_655, 0)));
    describe(session);
}

fn numbered(id: i64, epoch: i16, sequence: i32) -> BatchOptions {
    BatchOptions {
        producer_id: ProducerId(id),
        producer_epoch: epoch,
        base_sequence: sequence,
        ..BatchOptions::default()
    }
}

fn describe(session: &mut Session) {
    for (case, name, partitions) in [
        ("who wrote", "sequenced", vec![0, 1, 2, 3]),
        ("who wrote to no partition of it", "sequenced", vec![9, -1]),
        ("who wrote to what is not there", "nobodys", vec![0]),
        ("who wrote to what cannot be there", "a b", vec![0]),
        ("who wrote to nothing of it", "sequenced", vec![]),
    ] {
        let topic = filled!(TopicRequest { name: name.into(), partition_indexes: partitions });
        session.call(case, 0, &filled!(DescribeProducersRequest { topics: vec![topic] }));
    }
}
