//! A coordinator out of its log.
//!
//! Reads all batches, in pieces and in the background of everything else. What was written in a
//! transaction counts once that is committed: Apache Kafka keeps the offsets of its transactional
//! consumers so. Failure behaviour: what cannot be read fails the whole, since without it consumers
//! could be sent back to where they were long ago.

use std::{borrow::Cow, collections::BTreeMap, fmt::Display, sync::Arc, time::Duration};

use super::batches::TOPIC_ID_HEADER;
use crate::{
    batch::{
        Codec, HEADER_BYTES, Header, Record as BatchRecord, RecordError, Records, checksum,
        record_bytes,
    },
    error::{Error, Kind, Result},
    group::{
        Coordinator,
        record::{self, Record, Stored},
    },
    io::{Env, buf::Chain},
    limits::{
        DECOMPRESSED_BATCH_CAP_BYTES, GROUP_LOAD_PAUSE_MS, GROUP_LOAD_PIECE_BYTES,
        QUICK_RECORDS_BYTES,
    },
    log::{Log, Read},
    shard::Shard,
    types::{Offset, ProducerId, TopicId, TopicPartition},
};

/// The second field of a control record's key, for the end of a committed transaction.
const COMMIT: [u8; 2] = [0, 1];

/// What a log has said so far.
pub(super) struct Loaded {
    pub(super) coordinator: Coordinator,
    /// Topics that offsets were committed for; those of some may be gone again. Each has the ID
    /// that its last offset was committed for, if the record says.
    pub(super) topics: BTreeMap<Arc<str>, Option<TopicId>>,
    /// Records of transactions that have not ended.
    open: BTreeMap<ProducerId, Vec<Record>>,
    /// Bytes of records since other tasks had their turn.
    turn_bytes: usize,
}

/// Reads the coordinator of a partition of this shard. When it completes there is nothing else in
/// the log, nor on its way there.
///
/// # Errors
/// `NotOwner` where the partition is served here no more, `Corrupt` for what is no record of a
/// group, or why the log takes no appends or cannot be read.
pub(super) async fn load<E: Env>(shard: &Shard<E>, partition: TopicPartition) -> Result<Loaded> {
    let coordinator = shard.inner.coordinators.make();
    let (mut loaded, mut next) = (Loaded::new(coordinator), Offset(0));
    loop {
        let found = shard.find(partition).filter(|it| it.leads() && !shard.is_stopping());
        let found = found.ok_or_else(|| {
            Error::new(Kind::NotOwner, "the partition is no longer open on this shard")
        })?;
        check(&found.log())?;
        let marks = found.log().offsets();
        next = next.max(marks.log_start());
        let up_to = marks.high_watermark();
        // What the coordinator before this one has appended in vain may appear yet.
        if next == up_to && found.is_settled() {
            return Ok(loaded);
        }
        let batches = read(&found.log(), next, up_to).await;
        if let Some(error) = batches.as_ref().err().filter(|it| it.kind() == Kind::Corrupt) {
            shard.report_damage(&found, error);
        }
        match batches? {
            Some(batches) if batches.is_empty() => next = up_to,
            Some(batches) => next = loaded.take(shard.env(), &batches).await?,
            None => shard.env().sleep(Duration::from_millis(GROUP_LOAD_PAUSE_MS)).await,
        }
        shard.env().yield_now().await;
    }
}

/// A log that takes no appends is of no use to a coordinator, and of one that is damaged the newest
/// offsets may be missing.
fn check<E: Env>(log: &Log<E>) -> Result<()> {
    if let Some(error) = log.failure() {
        return Err(error);
    }
    if log.may_have_lost_its_end() {
        return Err(Error::new(
            Kind::Corrupt,
            "the log is corrupt, and committed offsets may be missing",
        ));
    }
    Ok(())
}

/// The next batches from `from` on; `None` where there are none now, as they are not acknowledged
/// yet or buffers are short, and no batch where a gap reaches up to `up_to`.
async fn read<E: Env>(log: &Log<E>, from: Offset, up_to: Offset) -> Result<Option<Chain>> {
    match log.read(from, GROUP_LOAD_PIECE_BYTES, up_to) {
        Read::Ready(batches) => Ok(Some(batches)),
        Read::Empty | Read::OutOfRange => Ok(None),
        Read::Cold(cold) => match log.read_cold_or_retry(cold).await {
            Ok(batches) => Ok(Some(batches)),
            Err(error) if error.kind() == Kind::Retry => Ok(None),
            // DeleteRecords went by.
            Err(_) if log.offsets().log_start() > from => Ok(None),
            Err(error) => Err(error),
        },
    }
}

impl Loaded {
    /// Nothing yet, for a coordinator that knows of no group.
    fn new(coordinator: Coordinator) -> Self {
        Self { coordinator, topics: BTreeMap::new(), open: BTreeMap::new(), turn_bytes: 0 }
    }

    /// Takes in whole batches; returns the offset behind them.
    async fn take<E: Env>(&mut self, env: &E, batches: &Chain) -> Result<Offset> {
        let (mut at, mut next) = (0, Offset(0));
        while let Some(header) = Header::from_chain(batches, at) {
            let end = at + header.size_bytes();
            let records = batches.sub(at + HEADER_BYTES..end);
            self.take_batch(env, &header, &records).await?;
            assert!(header.next_offset() > next, "batches follow one another");
            (at, next) = (end, header.next_offset());
        }
        Ok(next)
    }

    async fn take_batch<E: Env>(&mut self, env: &E, header: &Header, stored: &Chain) -> Result<()> {
        let parts = stored.slices().iter().map(|slice| &**slice);
        if checksum(&header.encode(), parts) != header.crc {
            return Err(damage(header, &"wrong checksum"));
        }
        let bytes = readable(env, header, stored).await;
        let bytes = bytes.map_err(|error| damage(header, &error))?;
        for record in Records::new(header, &bytes) {
            let record = record.map_err(|error| damage(header, &error))?;
            self.take_record(header, &record).map_err(|error| damage(header, &error))?;
            self.turn_bytes += record.key.map_or(0, <[u8]>::len);
            self.turn_bytes += record.value.map_or(0, <[u8]>::len);
            if self.turn_bytes > QUICK_RECORDS_BYTES {
                self.turn_bytes = 0;
                env.yield_now().await;
            }
        }
        Ok(())
    }

    fn take_record(
        &mut self,
        header: &Header,
        record: &BatchRecord<'_>,
    ) -> std::result::Result<(), record::RecordError> {
        // Without a key it says nothing of any group.
        let Some(key) = record.key else { return Ok(()) };
        if header.is_control() {
            return self.end_transaction(header.producer_id, key);
        }
        if header.is_transactional() {
            let record = Record { key: key.to_vec(), value: record.value.map(<[u8]>::to_vec) };
            self.open.entry(header.producer_id).or_default().push(record);
            return Ok(());
        }
        let id = record.headers.clone().find(|(name, _)| *name == TOPIC_ID_HEADER);
        self.replay(key, record.value, id.and_then(|(_, id)| id?.try_into().ok()).map(TopicId))
    }

    /// A marker with this key ends the producer's transaction, well or not.
    fn end_transaction(
        &mut self,
        producer: ProducerId,
        key: &[u8],
    ) -> std::result::Result<(), record::RecordError> {
        let records = self.open.remove(&producer).unwrap_or_default();
        if key.get(2..4) != Some(&COMMIT) {
            return Ok(());
        }
        records
            .iter()
            .try_for_each(|record| self.replay(&record.key, record.value.as_deref(), None))
    }

    fn replay(
        &mut self,
        key: &[u8],
        value: Option<&[u8]>,
        topic_id: Option<TopicId>,
    ) -> std::result::Result<(), record::RecordError> {
        if let Stored::Offset { topic, .. } = record::parse(key, None)? {
            let known = self.topics.entry(topic).or_default();
            *known = if value.is_some() { topic_id } else { *known };
        }
        self.coordinator.replay(key, value)
    }
}

/// The records of a batch, decompressed where it needs be on a thread for long work.
async fn readable<'a, E: Env>(
    env: &E,
    header: &Header,
    stored: &'a Chain,
) -> std::result::Result<Cow<'a, [u8]>, RecordError> {
    if header.codec() == Some(Codec::None) {
        return record_bytes(header, stored, DECOMPRESSED_BATCH_CAP_BYTES);
    }
    let (header, stored) = (*header, stored.clone());
    let work = move || {
        let bytes = record_bytes(&header, &stored, DECOMPRESSED_BATCH_CAP_BYTES);
        bytes.map(Cow::into_owned)
    };
    env.run_long(work).await.map(Cow::Owned)
}

fn damage(header: &Header, what: &dyn Display) -> Error {
    Error::new(Kind::Corrupt, format!("corrupt batch at offset {}: {what}", header.base_offset))
}

#[cfg(test)]
mod tests;
