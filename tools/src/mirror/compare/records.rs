//! Compares fetched batches of both sides, without I/O.

use std::{
    collections::VecDeque,
    hash::{BuildHasher, Hash, Hasher, RandomState},
    ops::Range,
    sync::LazyLock,
};

use millrace_engine::{
    batch::{Header, Record, Records, checksum, record_bytes},
    io::buf::Chain,
    limits::DECOMPRESSED_BATCH_CAP_BYTES,
};

use crate::mirror::{
    batches::{Batch, Batches},
    budget::lock_decompression,
};

/// Has a random key, so that no producer can choose records that collide.
static HASHER: LazyLock<RandomState> = LazyLock::new(RandomState::new);

/// The hash that stands for a record's key in this process.
pub(crate) fn key_hash(key: &[u8]) -> u64 {
    HASHER.hash_one(key)
}

/// What is compared of a record.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct Digest {
    pub offset: i64,
    /// `None` for a marker, and for a record without a key.
    pub key: Option<u64>,
    pub is_transactional: bool,
    content: u64,
}

impl Digest {
    fn of(header: &Header, record: &Record<'_>) -> Self {
        let mut hasher = HASHER.build_hasher();
        (record.key, record.value, record.timestamp_ms(header)).hash(&mut hasher);
        (header.producer_id.0, header.producer_epoch, header.is_control()).hash(&mut hasher);
        record.headers.for_each(|it| it.hash(&mut hasher));
        Self {
            offset: record.offset(header).0,
            key: record.key.filter(|_| !header.is_control()).map(key_hash),
            is_transactional: header.is_transactional(),
            content: hasher.finish(),
        }
    }
}

/// Gets each record of a compacted topic, and whether both sides have it.
pub(crate) type Observer<'a> = &'a mut dyn FnMut(&Digest, bool);

/// One side's records within a range. It decodes one batch at a time.
struct Reader<'a> {
    side: &'static str,
    batches: &'a Batches,
    unread: &'a [Batch],
    decoded: VecDeque<Digest>,
    offsets: Range<i64>,
}

impl<'a> Reader<'a> {
    fn new(side: &'static str, batches: &'a Batches, offsets: Range<i64>) -> Self {
        let count = batches.list().partition_point(|it| it.header.base_offset.0 < offsets.end);
        Self { side, batches, unread: &batches.list()[..count], decoded: VecDeque::new(), offsets }
    }

    /// The next batch, if no record of the previous one is left.
    fn next_header(&self) -> Option<&'a Header> {
        self.unread.first().filter(|_| self.decoded.is_empty()).map(|it| &it.header)
    }

    /// The offset of the next record or batch.
    fn position(&self) -> Option<i64> {
        self.decoded.front().map(|it| it.offset).or(self.next_header().map(|it| it.base_offset.0))
    }

    /// Checks the CRC of the next batch and passes it. Its records are kept if `decodes`.
    fn take_batch(&mut self, decodes: bool) -> Result<(), String> {
        let Some(batch) = self.unread.split_off_first() else { return Ok(()) };
        let (header, payload) = (&batch.header, self.batches.payload(batch));
        let pieces = payload.slices().iter().map(|it| &it[..]);
        if checksum(&header.encode(), pieces) == header.crc
            && (!decodes || header.record_count == 0 || self.decode(header, &payload).is_some())
        {
            return Ok(());
        }
        Err(format!("the {}'s batch at offset {} is corrupt", self.side, header.base_offset))
    }

    fn decode(&mut self, header: &Header, payload: &Chain) -> Option<()> {
        let _alone = lock_decompression();
        let bytes = record_bytes(header, payload, DECOMPRESSED_BATCH_CAP_BYTES).ok()?;
        for record in Records::new(header, &bytes) {
            let digest = Digest::of(header, &record.ok()?);
            self.decoded.extend(self.offsets.contains(&digest.offset).then_some(digest));
        }
        Some(())
    }
}

/// Compares the records at `offsets`, which both sides' batches must span. Returns the first
/// difference, or else whether only one side has some record, which compaction explains.
pub(crate) fn compare(
    [source, target]: [&Batches; 2],
    offsets: Range<i64>,
    is_compacted: bool,
    observer: &mut Option<Observer<'_>>,
) -> Result<bool, String> {
    let keeps_bytes = !is_compacted && !source.is_upgraded();
    let mut source = Reader::new("source", source, offsets.clone());
    let mut target = Reader::new("target", target, offsets);
    let differs =
        |at| Err(format!("the source and the target have different records at offset {at}"));
    let mut is_uneven = false;
    while let Some(at) = source.position().into_iter().chain(target.position()).min() {
        let headers =
            [&source, &target].map(|it| it.next_header().filter(|it| it.base_offset.0 == at));
        match headers {
            [Some(a), Some(b)] => {
                let is_same = (a.crc, a.batch_length) == (b.crc, b.batch_length);
                source.take_batch(!is_same || observer.is_some())?;
                target.take_batch(!is_same || observer.is_some())?;
                if !is_same && keeps_bytes && a.record_count > 0 && b.record_count > 0 {
                    return differs(at);
                }
            }
            [Some(_), None] => source.take_batch(true)?,
            [None, Some(_)] => target.take_batch(true)?,
            [None, None] => {
                let [a, b] = [&mut source, &mut target].map(|it| {
                    if it.position() == Some(at) { it.decoded.pop_front() } else { None }
                });
                if a != b && a.is_some() && b.is_some() {
                    return differs(at);
                }
                if a != b && !is_compacted {
                    let side = if a.is_some() { source.side } else { target.side };
                    return Err(format!("only the {side} has a record at offset {at}"));
                }
                is_uneven |= a != b;
                if let Some((observer, record)) = observer.as_mut().zip(a.or(b)) {
                    observer(&record, a == b);
                }
            }
        }
    }
    Ok(is_uneven)
}
