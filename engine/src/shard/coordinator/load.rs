//! Loads a coordinator's state from its log.
//!
//! It reads all batches, in pieces and in the background of everything else. A batch that cannot be
//! read fails the whole load, because stale state would send consumers back or revive producers.

use std::{borrow::Cow, fmt::Display, time::Duration};

use crate::{
    batch::{Codec, HEADER_BYTES, Header, Record, RecordError, Records, checksum, record_bytes},
    coordination::record,
    error::{Error, Kind, Result},
    io::{Env, buf::Chain, scheduler::IoClass},
    limits::{
        DECOMPRESSED_BATCH_CAP_BYTES, GROUP_LOAD_PAUSE_MS, GROUP_LOAD_PIECE_BYTES,
        GROUP_LOAD_RECORD_BYTES, QUICK_RECORDS_BYTES,
    },
    log::{Log, Read},
    shard::Shard,
    types::{Offset, TopicPartition},
};

/// A state that is built from the records of a log.
pub(in crate::shard) trait Replay {
    /// Takes the next record, which is in the batch with this header.
    fn replay(
        &mut self,
        header: &Header,
        record: &Record<'_>,
    ) -> std::result::Result<(), record::RecordError>;
}

/// Reads the coordinator of a partition of this shard. When it completes there is nothing else in
/// the log, nor on its way there.
///
/// # Errors
/// `NotOwner` where the partition is served here no more, `Corrupt` for a malformed record,
/// or why the log takes no appends or cannot be read.
pub(super) async fn load<E: Env, S: Replay>(
    shard: &Shard<E>,
    partition: TopicPartition,
    mut loaded: S,
) -> Result<S> {
    let mut next = Offset(0);
    // A new leader's log is committed after one round trip, so the first pauses are short.
    let mut pause_ms = 1;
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
            found.report_corruption(error);
        }
        match batches? {
            Some(batches) if batches.is_empty() => next = up_to,
            Some(batches) => next = replay(shard.env(), &mut loaded, &batches).await?,
            None => {
                shard.env().sleep(Duration::from_millis(pause_ms)).await;
                pause_ms = (pause_ms + 1).min(GROUP_LOAD_PAUSE_MS);
            }
        }
        shard.env().yield_now().await;
    }
}

/// A log that takes no appends is of no use to a coordinator, and of one that is damaged the newest
/// records may be missing.
fn check<E: Env>(log: &Log<E>) -> Result<()> {
    if let Some(error) = log.failure() {
        return Err(error);
    }
    if log.may_have_lost_its_end() {
        return Err(Error::new(
            Kind::Corrupt,
            "the log is corrupt, and committed records may be missing",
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
        Read::Cold(cold) => {
            match log.read_cold_or_retry(cold.in_class(IoClass::UrgentRead)).await {
                Ok(batches) => Ok(Some(batches)),
                Err(error) if error.kind() == Kind::Retry => Ok(None),
                // DeleteRecords went by.
                Err(_) if log.offsets().log_start() > from => Ok(None),
                Err(error) => Err(error),
            }
        }
    }
}

/// Replays whole batches, and returns the offset after them.
pub(in crate::shard) async fn replay<E: Env>(
    env: &E,
    state: &mut impl Replay,
    batches: &Chain,
) -> Result<Offset> {
    let (mut at, mut next, mut turn_bytes) = (0, Offset(0), 0);
    while let Some(header) = Header::from_chain(batches, at) {
        let end = at + header.size_bytes();
        let stored = batches.sub(at + HEADER_BYTES..end);
        let parts = stored.slices().iter().map(|slice| &**slice);
        if checksum(&header.encode(), parts) != header.crc {
            return Err(damage(&header, &"wrong checksum"));
        }
        let bytes = readable(env, &header, &stored).await;
        let bytes = bytes.map_err(|error| damage(&header, &error))?;
        for record in Records::new(&header, &bytes) {
            let record = record.map_err(|error| damage(&header, &error))?;
            state.replay(&header, &record).map_err(|error| damage(&header, &error))?;
            turn_bytes += record.size_bytes + GROUP_LOAD_RECORD_BYTES;
            if turn_bytes > QUICK_RECORDS_BYTES {
                turn_bytes = 0;
                env.yield_now().await;
            }
        }
        assert!(header.next_offset() > next, "batches follow one another");
        (at, next) = (end, header.next_offset());
    }
    Ok(next)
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
