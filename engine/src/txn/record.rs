//! The records of `__transaction_state`: Kafka's `TransactionLogKey` version 0 and
//! `TransactionLogValue` version 1, with one tagged field of our own. docs/design/format.md has the
//! bytes.

use std::{collections::BTreeSet, sync::Arc};

use super::{State, call::Partition, transaction::Transaction};
use crate::{
    coordination::record::{Reader, Record, RecordError, Writer},
    types::{ProducerId, ProducerIdAndEpoch},
};

const KEY_VERSION: i16 = 0;
const VALUE_VERSION: i16 = 1;

/// Far above Kafka's own tags, so that its tools skip the field.
const OWN_TAG: u32 = 10_000;

const NO_PRODUCER: ProducerIdAndEpoch = ProducerIdAndEpoch { id: ProducerId::NONE, epoch: -1 };

/// The record of a transactional ID, or its tombstone.
pub(super) fn encode(id: &str, transaction: Option<&Transaction>) -> Record {
    let mut key = Writer::new(KEY_VERSION);
    key.string(id);
    Record { key: key.finish(), value: transaction.map(encode_value) }
}

/// A record that changes nothing: the tombstone of the empty ID, which no producer can have.
pub(crate) fn no_op_record() -> Record {
    encode("", None)
}

fn encode_value(transaction: &Transaction) -> Vec<u8> {
    let mut value = Writer::flexible_of(VALUE_VERSION);
    put_producer(&mut value, transaction.producer);
    value.i32(transaction.timeout_ms);
    let state = (0..).zip(State::ALL).find(|(_, state)| *state == transaction.state);
    value.i8(state.expect("all states are listed").0);
    let partitions: Vec<_> = transaction.partitions.iter().collect();
    let topics = || partitions.chunk_by(|one, other| one.0 == other.0);
    value.count(topics().count());
    for topic in topics() {
        value.string(&topic[0].0);
        value.count(topic.len());
        topic.iter().for_each(|(_, index)| value.i32(*index));
        value.no_tags();
    }
    value.i64(transaction.updated_ms);
    value.i64(transaction.started_ms);
    value.tag(OWN_TAG, |field| {
        field.i64(transaction.number);
        put_producer(field, transaction.previous.unwrap_or(NO_PRODUCER));
        field.i64(transaction.next_id.unwrap_or(ProducerId::NONE).0);
        field.i8(transaction.was_fenced.into());
    });
    value.finish()
}

fn put_producer(out: &mut Writer, producer: ProducerIdAndEpoch) {
    out.i64(producer.id.0);
    out.i16(producer.epoch);
}

/// The transactional ID of a record and its state, which a tombstone does not have.
pub(super) fn parse(
    key: &[u8],
    value: Option<&[u8]>,
) -> Result<(Arc<str>, Option<Transaction>), RecordError> {
    let mut key = Reader::new(key);
    if key.i16()? != KEY_VERSION {
        return Err(RecordError);
    }
    Ok((key.string()?.into(), value.map(parse_value).transpose()?))
}

fn parse_value(value: &[u8]) -> Result<Transaction, RecordError> {
    let mut value = Reader::new(value);
    value.flexible_version()?;
    let (producer, timeout_ms) = (take_producer(&mut value)?, value.i32()?);
    let state = usize::try_from(value.i8()?).ok().and_then(|at| State::ALL.get(at).copied());
    let partitions = take_partitions(&mut value)?;
    let (updated_ms, started_ms) = (value.i64()?, value.i64()?);
    let mut own = value.tag(OWN_TAG)?.ok_or(RecordError)?;
    let transaction = Transaction {
        producer,
        number: own.i64()?,
        previous: Some(take_producer(&mut own)?).filter(|it| *it != NO_PRODUCER),
        next_id: Some(ProducerId(own.i64()?)).filter(|id| *id != ProducerId::NONE),
        was_fenced: own.i8()? != 0,
        state: state.ok_or(RecordError)?,
        partitions,
        timeout_ms,
        started_ms,
        updated_ms,
    };
    let is_plausible = (transaction.state.is_open() || transaction.partitions.is_empty())
        && (0..i64::MAX / 2).contains(&transaction.number);
    is_plausible.then_some(transaction).ok_or(RecordError)
}

fn take_producer(from: &mut Reader<'_>) -> Result<ProducerIdAndEpoch, RecordError> {
    Ok(ProducerIdAndEpoch { id: ProducerId(from.i64()?), epoch: from.i16()? })
}

fn take_partitions(from: &mut Reader<'_>) -> Result<BTreeSet<Partition>, RecordError> {
    let mut partitions = BTreeSet::new();
    for _ in 0..from.count()? {
        let topic: Arc<str> = from.string()?.into();
        for _ in 0..from.count()? {
            partitions.insert((topic.clone(), from.i32()?));
        }
        from.tags()?;
    }
    Ok(partitions)
}
