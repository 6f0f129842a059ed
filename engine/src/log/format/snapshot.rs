//! The `.producers` file: a snapshot of the producer state at an offset. docs/design/format.md has
//! the bytes.
//!
//! Kafka's snapshot keeps one batch per producer. This one keeps all five, so that a retry of any
//! of them is still recognised after a restart.

use super::frame::Format;
use crate::{
    fields::Fields,
    io::Spawn,
    limits::{
        OFFSETS, PRODUCER_BATCHES_KEPT, PRODUCERS_PER_LOG_MAX, SNAPSHOT_DECODED_IN_PLACE_BYTES,
        STORED_SEQUENCES_MAX,
    },
    log::producers::{
        Evicted, Producer, ProducerBatch, Producers,
        aborted::{Aborted, AbortedIndex},
    },
    types::{Offset, ProducerId},
};

const FORMAT: Format = Format { magic: *b"MRPS", version: 1 };

/// Version 2 appends the aborted-transaction index. It is written only if that is not empty.
const WITH_ABORTED: Format = Format { version: 2, ..FORMAT };

const MINUTE_MS: i64 = 60_000;

/// The bytes of a snapshot of `producers` at `end`.
pub(crate) fn encode(producers: &Producers, end: Offset) -> Vec<u8> {
    let mut content = Vec::with_capacity(12 + producers.snapshot_entries() * 32);
    content.extend_from_slice(&end.0.to_be_bytes());
    let count = u32::try_from(producers.listed()).expect("far fewer than 2^32 producers");
    content.extend_from_slice(&count.to_be_bytes());
    let evicted = producers.evicted().map(entry_of_evicted);
    for (id, producer) in producers.iter().chain(evicted.iter().map(|(id, it)| (*id, it))) {
        // Older builds take any negative offset for no transaction, so they can read this too.
        let without_transaction = -1 - i64::from(producer.earlier_sequences);
        let start = producer.transaction_start.map_or(without_transaction, |offset| offset.0);
        content.extend_from_slice(&id.0.to_be_bytes());
        content.extend_from_slice(&producer.epoch.to_be_bytes());
        content.extend_from_slice(&producer.coordinator_epoch.to_be_bytes());
        content.extend_from_slice(&start.to_be_bytes());
        content.extend_from_slice(&producer.last_timestamp_ms.to_be_bytes());
        content.push(u8::try_from(producer.batches().len()).expect("at most five are kept"));
        for batch in producer.batches() {
            content.extend_from_slice(&batch.first_sequence.to_be_bytes());
            content.extend_from_slice(&batch.last_sequence().to_be_bytes());
            content.extend_from_slice(&batch.base_offset.0.to_be_bytes());
            content.extend_from_slice(&batch.last_offset().0.to_be_bytes());
            content.extend_from_slice(&batch.timestamp_ms.to_be_bytes());
        }
    }
    let aborted = producers.transactions().aborted();
    for it in aborted.entries() {
        let fields = [it.producer.0, it.first_offset.0, it.marker_offset.0, it.stable_offset.0];
        content.extend_from_slice(fields.map(i64::to_be_bytes).as_flattened());
    }
    if aborted.count() == 0 { FORMAT.encode(&content) } else { WITH_ABORTED.encode(&content) }
}

/// The producers in a snapshot's bytes and the offset it was taken at; `None` if they are corrupt.
pub(crate) fn decode(bytes: &[u8]) -> Option<(Producers, Offset)> {
    let with_aborted = WITH_ABORTED.decode(bytes);
    let mut fields = Fields::new(with_aborted.or_else(|| FORMAT.decode(bytes))?);
    let end = Offset(fields.i64()?);
    let count = usize::try_from(fields.u32()?).ok()?;
    if !OFFSETS.contains(&end.0) || count > PRODUCERS_PER_LOG_MAX {
        return None;
    }
    let mut producers = Producers::default();
    for _ in 0..count {
        let id = ProducerId(fields.i64()?);
        let producer = producer(&mut fields, end)?;
        match id.0 {
            0.. => producers.restore(id, producer),
            _ => producers.add_evicted(Some(evicted_of_entry(id, &producer))),
        }
    }
    if with_aborted.is_some() {
        producers.transactions_mut().restore_aborted(aborted(&mut fields, end)?);
    }
    fields.rest().is_empty().then_some((producers, end))
}

/// The evicted producers as one entry with a negative ID, which older releases take for a producer
/// that never writes.
fn entry_of_evicted(evicted: Evicted) -> (ProducerId, Producer) {
    let mut entry = Producer::new(0);
    entry.last_timestamp_ms = evicted.largest_timestamp_ms;
    let minutes = evicted.at_ms.saturating_add(MINUTE_MS - 1) / MINUTE_MS;
    entry.coordinator_epoch = minutes.try_into().unwrap_or(i32::MAX);
    (ProducerId(!evicted.largest_id.0), entry)
}

fn evicted_of_entry(id: ProducerId, entry: &Producer) -> Evicted {
    Evicted {
        largest_id: ProducerId(!id.0),
        largest_timestamp_ms: entry.last_timestamp_ms,
        at_ms: i64::from(entry.coordinator_epoch) * MINUTE_MS,
    }
}

/// Decodes a file that holds a snapshot. A large one goes to the compute pool.
pub(crate) async fn decode_on<T: Send + 'static>(
    shard: &impl Spawn,
    bytes: Vec<u8>,
    decode: fn(&[u8]) -> T,
) -> T {
    if bytes.len() <= SNAPSHOT_DECODED_IN_PLACE_BYTES {
        return decode(&bytes);
    }
    shard.run_long(move || decode(&bytes)).await
}

fn aborted(fields: &mut Fields<'_>, end: Offset) -> Option<AbortedIndex> {
    let mut entries = Vec::new();
    while !fields.rest().is_empty() {
        entries.push(Aborted {
            producer: ProducerId(fields.i64()?),
            first_offset: Offset(fields.i64()?),
            marker_offset: Offset(fields.i64()?),
            stable_offset: Offset(fields.i64()?),
        });
    }
    let is_inside = |it: &Aborted| (Offset(0)..it.marker_offset).contains(&it.first_offset);
    let is_plausible = entries.iter().all(|it| is_inside(it) && it.marker_offset < end)
        && entries.is_sorted_by_key(|it| it.marker_offset);
    is_plausible.then(|| AbortedIndex::of(entries))
}

/// Reads a producer. Returns `None` unless its batches are in order and end before `end`.
fn producer(fields: &mut Fields<'_>, end: Offset) -> Option<Producer> {
    let mut producer = Producer::new(fields.i16()?);
    producer.coordinator_epoch = fields.i32()?;
    let start = fields.i64().filter(|start| *start < end.0)?;
    producer.transaction_start = (start >= 0).then_some(Offset(start));
    let earlier_sequences = u32::try_from(-1 - start).ok().filter(|it| *it <= STORED_SEQUENCES_MAX);
    producer.earlier_sequences = earlier_sequences.unwrap_or(0);
    producer.last_timestamp_ms = fields.i64()?;
    for _ in 0..fields.u8().filter(|count| usize::from(*count) <= PRODUCER_BATCHES_KEPT)? {
        let (first_sequence, _last_sequence) = (fields.i32()?, fields.i32()?);
        let base = fields.i64().filter(|base| *base > producer.last_offset().0)?;
        let last = fields.i64().filter(|last| (base..end.0).contains(last))?;
        producer.push(ProducerBatch {
            first_sequence,
            last_offset_delta: (last - base).try_into().ok()?,
            base_offset: Offset(base),
            timestamp_ms: fields.i64()?,
        });
    }
    Some(producer)
}
