//! Producers and consumers that call the shards directly, and sometimes at a stale leader.

use std::{
    cell::{Cell, RefCell},
    rc::Rc,
};

use millrace_engine::{
    batch::{Accepted, HEADER_BYTES, Header, MAGIC, checksum},
    io::{
        Clock,
        buf::{Chain, Slice},
    },
    shard::{
        join::Join,
        reads::{FetchPartition, FetchRules, ReadSpec},
    },
    types::{LeaderEpoch, Offset, ProducerId, TopicPartition},
};

use crate::{
    checker::{BatchName, History, batches_of},
    machine::Machine,
};

/// Only compaction looks into the records, so a few bytes stand for one in the other topics.
pub(crate) fn batch_with(
    (producer, sequence): BatchName,
    now_ms: i64,
    change: impl FnOnce(&mut Header),
) -> Accepted {
    let payload = [7; 40];
    let mut header = Header {
        base_offset: Offset(0),
        batch_length: i32::try_from(HEADER_BYTES - 12 + payload.len()).expect("small"),
        partition_leader_epoch: LeaderEpoch(0),
        magic: MAGIC,
        crc: 0,
        attributes: 0,
        last_offset_delta: 0,
        base_timestamp_ms: now_ms,
        max_timestamp_ms: now_ms,
        producer_id: ProducerId(producer),
        producer_epoch: 0,
        base_sequence: sequence,
        record_count: 1,
    };
    change(&mut header);
    header.crc = checksum(&header.encode(), [&payload[..]]);
    Accepted { header, payload: Chain::from(Slice::copy_of(&payload)) }
}

/// Makes the batch with this name and timestamp.
pub(crate) type Encode = fn(BatchName, i64) -> Accepted;

pub(crate) fn plain_batch(name: BatchName, now_ms: i64) -> Accepted {
    batch_with(name, now_ms, |_| ())
}

/// Sends a batch of a new producer with `acks=1`. These make the tails that a new leader may lack.
pub(crate) fn produce_unreplicated(machine: &Machine, partition: TopicPartition, producer: usize) {
    let producer = i64::try_from(producer).expect("small");
    produce(machine, partition, (plain_batch, (producer, 0)), 1, drop);
}

/// An idempotent producer with `acks=all`. It repeats a batch until that is acknowledged.
pub(crate) struct Producer {
    encode: Encode,
    acknowledged: Rc<Cell<i32>>,
    /// The acknowledged batches of [`Producer::send_once`].
    sent_once: Rc<RefCell<Vec<(Offset, BatchName)>>>,
}

impl Producer {
    pub(crate) fn new(encode: Encode) -> Self {
        Self { encode, acknowledged: Rc::default(), sent_once: Rc::default() }
    }

    pub(crate) fn sent_once(&self) -> Vec<(Offset, BatchName)> {
        self.sent_once.borrow().clone()
    }

    pub(crate) fn acknowledged(&self) -> i32 {
        self.acknowledged.get()
    }

    pub(crate) fn send(
        &self,
        machine: &Machine,
        partition: TopicPartition,
        history: &Rc<RefCell<History>>,
    ) {
        let (name, acknowledged) = ((1, self.acknowledged.get()), self.acknowledged.clone());
        let history = history.clone();
        produce(machine, partition, (self.encode, name), -1, move |offset| {
            history.borrow_mut().commit(offset, name);
            acknowledged.set(acknowledged.get().max(name.1 + 1));
        });
    }

    /// Sends a batch once, and only notes its acknowledgement. An unclean election may lose it.
    pub(crate) fn send_once(&self, machine: &Machine, partition: TopicPartition, name: BatchName) {
        let (acknowledged, sent) = (self.acknowledged.clone(), self.sent_once.clone());
        produce(machine, partition, (self.encode, name), -1, move |offset| {
            sent.borrow_mut().push((offset, name));
            acknowledged.update(|count| count + 1);
        });
    }
}

/// Sends one batch, and calls `acknowledged` with its offset if it is.
pub(crate) fn produce(
    machine: &Machine,
    partition: TopicPartition,
    (encode, name): (Encode, BatchName),
    acks: i8,
    acknowledged: impl FnOnce(Offset) + 'static,
) {
    let Some(shard) = machine.shard() else { return };
    machine.spawn(async move {
        let (join, now_ms) = (Join::new(1), shard.env().wall_ms());
        shard.produce(partition, encode(name, now_ms), acks, now_ms, join.slot(0)).await;
        // A long-delayed retry is acknowledged without its offset.
        if let Some(Ok(appended)) = join.wait().await.pop().flatten()
            && appended.base_offset >= Offset(0)
        {
            acknowledged(appended.base_offset);
        }
    });
}

/// Reads the last committed records and what follows them.
pub(crate) fn consume(
    machine: &Machine,
    partition: TopicPartition,
    history: &Rc<RefCell<History>>,
) {
    consume_with(machine, partition, history, |_, _| ());
}

/// As [`consume`], and shows the batches to `check` first.
pub(crate) fn consume_with(
    machine: &Machine,
    partition: TopicPartition,
    history: &Rc<RefCell<History>>,
    check: fn(&mut History, &Chain),
) {
    let Some(shard) = machine.shard() else { return };
    let (offset, history) = ((history.borrow().committed_end().0 - 5).max(0), history.clone());
    let read = ReadSpec {
        offset,
        max_bytes: 1 << 16,
        leader_epoch: -1,
        last_epoch: -1,
        read_committed: false,
        allows_follower: true,
        preferred_replica: -1,
    };
    let rules = FetchRules { max_wait_ms: 0, min_bytes: 1, max_bytes: 1 << 16 };
    machine.spawn(async move {
        let fetched = Box::pin(shard.fetch(&[FetchPartition { partition, read }], rules)).await;
        check(&mut history.borrow_mut(), &fetched[0].records);
        for (offset, _, name) in batches_of(&fetched[0].records) {
            history.borrow_mut().commit(offset, name);
        }
    });
}
