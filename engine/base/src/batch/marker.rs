//! The control records that end transactions. Their key is a version and a type of 16 bits each.
//! Their value is a version and the epoch of the transaction coordinator.

use super::{
    Accepted, BatchBuilder, BatchOptions, HEADER_BYTES, Header, NewRecord, Record, Records,
};
use crate::{io::buf::Slice, types::ProducerIdAndEpoch};

/// What ends a transaction.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Marker {
    /// Its records do not count.
    Abort,
    /// They do.
    Commit,
}

impl Marker {
    /// What a record of a control batch says; `None` for those of other types.
    #[must_use]
    pub fn of(record: &Record<'_>) -> Option<Self> {
        match record.key? {
            [_, _, 0, 0, ..] => Some(Self::Abort),
            [_, _, 0, 1, ..] => Some(Self::Commit),
            _ => None,
        }
    }
}

/// The contents of a control batch that ends a transaction.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct EndMarker {
    /// Whether the transaction is committed or aborted.
    pub outcome: Marker,
    /// The leader epoch of the coordinator's partition when it sent the marker.
    pub coordinator_epoch: i32,
}

impl EndMarker {
    /// The marker in the batch with this header, whose records start `payload`. `None` for any
    /// other batch, and for a marker that compaction has emptied.
    #[must_use]
    pub fn parse(header: &Header, payload: &[u8]) -> Option<Self> {
        let payload = payload.get(..header.payload_bytes()).filter(|_| header.is_control())?;
        let record = Records::new(header, payload).next()?.ok()?;
        let epoch = record.value.and_then(|value| value.get(2..6)?.try_into().ok());
        let coordinator_epoch = epoch.map_or(-1, i32::from_be_bytes);
        Some(Self { outcome: Marker::of(&record)?, coordinator_epoch })
    }

    /// The control batch that ends the transaction of `producer`.
    #[must_use]
    pub fn batch(self, producer: ProducerIdAndEpoch, now_ms: i64) -> Accepted {
        let key = [0, 0, 0, u8::from(self.outcome == Marker::Commit)];
        let value = [&[0, 0][..], &self.coordinator_epoch.to_be_bytes()].concat();
        let record =
            NewRecord { timestamp_ms: now_ms, key: Some(&key), value: Some(&value), headers: &[] };
        let options = BatchOptions { control: true, ..BatchOptions::in_transaction(producer) };
        let (mut builder, mut bytes) = (BatchBuilder::new(), Vec::new());
        builder.push(&record).expect("a marker is small");
        let header = builder.finish(&options, &mut bytes).expect("the batch has a record");
        Accepted { header, payload: Slice::copy_of(&bytes[HEADER_BYTES..]).into() }
    }
}

impl BatchOptions {
    /// The options of a batch that the broker writes into the transaction of `producer`. Such a
    /// batch has no sequence number.
    #[must_use]
    pub fn in_transaction(producer: ProducerIdAndEpoch) -> Self {
        let (producer_id, producer_epoch) = (producer.id, producer.epoch);
        Self { producer_id, producer_epoch, transactional: true, ..Self::default() }
    }
}
