//! Batches as Apache Kafka may have left them: compressed, of transactions, damaged.

use super::*;
use crate::{
    batch::{BatchBuilder, BatchOptions, Codec, NewRecord},
    error::{Kind, Result},
    group::{
        Now, Ticket,
        call::{Call, Committed, FetchOffsets, GroupResponse},
    },
    io::{
        buf::{Chain, Slice},
        fake::Sim,
    },
    shard::coordinator::load::replay,
    types::{Offset, ProducerId},
};

const GROUP: &str = "readers";

/// A log in memory.
#[derive(Default)]
struct Batches {
    bytes: Vec<u8>,
    next: i64,
}

impl Batches {
    fn push(&mut self, options: BatchOptions, key: &[u8], value: Option<&[u8]>) {
        let mut builder = BatchBuilder::new();
        let record = NewRecord { key: Some(key), value, ..NewRecord::default() };
        builder.push(&record).expect("it fits");
        let options = BatchOptions { base_offset: Offset(self.next), ..options };
        builder.finish(&options, &mut self.bytes).expect("it has a record");
        self.next += 1;
    }

    fn commit(&mut self, options: BatchOptions, topic: &str, offset: i64) {
        let (topic, metadata) = (topic.into(), Arc::default());
        let committed = Committed { topic, partition: 0, offset, leader_epoch: -1, metadata };
        let record = record::offset(GROUP, &committed, 1, -1);
        self.push(options, &record.key, record.value.as_deref());
    }

    /// The end of a producer's transaction.
    fn end(&mut self, producer: i64, marker: u8) {
        let options = BatchOptions { control: true, ..in_transaction(producer) };
        self.push(options, &[0, 0, 0, marker], Some(&[0; 6]));
    }

    /// The offsets that a coordinator knows which was made out of this log, by topic.
    fn load(&self) -> Result<Vec<(String, i64)>> {
        let (sim, batches) = (Sim::new(1), Chain::from(Slice::copy_of(&self.bytes)));
        let (env, next) = (sim.env(), self.next);
        let mut coordinator = sim.block_on(async move {
            let mut loaded = Loaded::new(Coordinator::default());
            assert_eq!(replay(&env, &mut loaded, &batches).await?, Offset(next));
            Result::Ok(loaded.coordinator)
        })?;
        let fetch = FetchOffsets { group: GROUP.to_owned(), ..FetchOffsets::default() };
        let call = Call::FetchOffsets(fetch);
        let mut actions = coordinator.call(Now::default(), Ticket(1), [0; 16], call);
        let Some((_, Ok(GroupResponse::Offsets(offsets)))) = actions.answers.pop() else {
            panic!("offsets are told at once")
        };
        Ok(offsets.into_iter().map(|one| (one.topic.to_string(), one.offset)).collect())
    }
}

fn in_transaction(producer: i64) -> BatchOptions {
    let producer_id = ProducerId(producer);
    BatchOptions { transactional: true, producer_id, ..BatchOptions::default() }
}

fn offsets(expected: &[(&str, i64)]) -> Vec<(String, i64)> {
    expected.iter().map(|(topic, offset)| ((*topic).to_owned(), *offset)).collect()
}

#[test]
fn every_codec_is_read() {
    let mut log = Batches::default();
    for (codec, offset) in Codec::ALL.into_iter().zip(1..) {
        log.commit(BatchOptions { codec, ..BatchOptions::default() }, codec.name(), offset);
    }
    let expected = [("gzip", 2), ("lz4", 4), ("none", 1), ("snappy", 3), ("zstd", 5)];
    assert_eq!(log.load().expect("whole"), offsets(&expected));
}

#[test]
fn offsets_of_a_transaction_count_once_it_is_committed() {
    let mut log = Batches::default();
    log.commit(BatchOptions::default(), "orders", 1);
    log.commit(in_transaction(1), "orders", 2);
    log.commit(in_transaction(2), "notes", 3);
    assert_eq!(log.load().expect("whole"), offsets(&[("orders", 1)]));
    log.end(2, 0);
    assert_eq!(log.load().expect("whole"), offsets(&[("orders", 1)]), "aborted");
    log.end(1, 1);
    assert_eq!(log.load().expect("whole"), offsets(&[("orders", 2)]), "committed");
    log.end(2, 1);
    assert_eq!(log.load().expect("whole"), offsets(&[("orders", 2)]), "that one was over");
}

#[test]
fn damage_is_told_with_its_place_and_nothing_is_made_of_the_rest() {
    let mut log = Batches::default();
    log.commit(BatchOptions::default(), "orders", 1);
    let first = log.bytes.len();
    log.commit(BatchOptions::default(), "orders", 2);
    log.bytes[first + 70] ^= 1;
    let error = log.load().expect_err("one bit is wrong");
    assert_eq!(error.kind(), Kind::Corrupt);
    assert_eq!(error.to_string(), "corrupt batch at offset 1: wrong checksum");
    let mut log = Batches::default();
    log.push(BatchOptions::default(), &[0, 1, 9], None);
    assert_eq!(log.load().expect_err("no key of Kafka's").kind(), Kind::Corrupt);
    let mut log = Batches::default();
    log.push(BatchOptions::default(), &[0, 99, 1, 2, 3], None);
    assert_eq!(log.load().expect("of a kind that is not known"), []);
}
