//! One file of a partition as lines of `name: value`, by the names of Kafka's `DumpLogSegments`
//! where that has one. Bytes of records are escaped: they may be anything.

use std::{
    io::{self, Write},
    path::Path,
};

use crate::{
    batch::{Codec, Header, Record, Records, record_bytes},
    fields::Fields,
    io::{Disk, DiskFile, OpenMode, buf::Chain},
    limits::{DIRECT_ALIGNMENT_BYTES, FRAME_CAP_BYTES, PRODUCER_SNAPSHOT_CAP_BYTES},
    log::format::{
        cleaner_offset,
        durable_end::{self, Checkpoint},
        leader_epochs,
        names::{
            INDEX_SUFFIX, LOG_SUFFIX, NEXT_SUFFIX, PRODUCERS_SUFFIX, RECOVERY_POINT_SUFFIX,
            RECYCLE_GUARD_SUFFIX, SEAL_SUFFIX, TIME_INDEX_SUFFIX, parse_name,
        },
        point_record::RecoveryPoint,
        recycle_guard::RecycleGuard,
        scan::{self, DenseFrom, Scanner},
        seal_record::SealRecord,
        snapshot,
        stale_contents::StaleContents,
    },
    types::Offset,
};

/// Writes what the file at `path` says to `out`; of a segment each batch, and `with_records` those.
///
/// # Errors
/// `InvalidInput` for a name that no file of a log has, `InvalidData` for a small file of ours
/// that is corrupt; else those of the disk and of `out`.
pub async fn dump(
    disk: &impl Disk,
    path: &Path,
    with_records: bool,
    out: &mut dyn Write,
) -> io::Result<()> {
    let name = path.file_name().unwrap_or_default().to_string_lossy();
    let kind = name.split_once('.').map_or(&*name, |(_, suffix)| suffix);
    let read = async || disk.read_file(path, PRODUCER_SNAPSHOT_CAP_BYTES).await;
    match (parse_name(&name, kind), kind) {
        (Some(base), LOG_SUFFIX) => {
            let stale = StaleContents::read(disk, &path.with_file_name(""), base).await?;
            batches(&disk.open(path, OpenMode::Read).await?, base, stale, with_records, out).await
        }
        (Some(_), NEXT_SUFFIX) => {
            disk.file_length(path).await?;
            writeln!(out, "a prepared file without batches")
        }
        (Some(base), INDEX_SUFFIX) => index(&read().await?, base, out),
        (Some(base), TIME_INDEX_SUFFIX) => time_index(&read().await?, base, out),
        (Some(_), SEAL_SUFFIX) => seal(SealRecord::decode(&read().await?), out),
        (Some(_), RECOVERY_POINT_SUFFIX) => {
            seal(RecoveryPoint::decode(&read().await?).map(|it| it.record), out)
        }
        (Some(_), PRODUCERS_SUFFIX) => producers(&read().await?, out),
        (Some(_), RECYCLE_GUARD_SUFFIX) => {
            let RecycleGuard { newest_stale_ms, leader_epoch } =
                RecycleGuard::decode(&read().await?).ok_or_else(corrupt)?;
            writeln!(out, "newestStaleTimestamp: {newest_stale_ms} leaderEpoch: {}", leader_epoch.0)
        }
        (None, durable_end::FILE_NAME) => durable_end(&read().await?, out),
        (None, cleaner_offset::FILE_NAME) => {
            let first_dirty = cleaner_offset::decode(&read().await?).ok_or_else(corrupt)?;
            writeln!(out, "firstDirtyOffset: {first_dirty}")
        }
        (None, leader_epochs::FILE_NAME) => out.write_all(&read().await?),
        _ => Err(io::Error::new(
            io::ErrorKind::InvalidInput,
            "not a file of a partition; expected .log, .index, .timeindex, .seal, .producers, \
             .fence, .point, .next, durable-end, cleaner-offset or leader-epoch-checkpoint",
        )),
    }
}

fn corrupt() -> io::Error {
    io::Error::new(io::ErrorKind::InvalidData, "the file is corrupt")
}

async fn batches(
    file: &impl DiskFile,
    base: Offset,
    stale: StaleContents,
    with_records: bool,
    out: &mut dyn Write,
) -> io::Result<()> {
    let length = file.length().await?;
    let mut scanner =
        Scanner::new(file.clone(), length, base, DenseFrom::NEVER).within(stale.guard());
    while let Some((header, is_intact)) = scanner.next_judged().await? {
        let position = scanner.position() - header.size_bytes() as u64;
        writeln!(out, "{} position: {position} isvalid: {is_intact}", batch_line(&header))?;
        if with_records && is_intact {
            records(&header, &scanner.payload(&header).await?, out)?;
        }
    }
    if stale.torn_bytes(file, scanner.position()..length, scanner.end()).await? > 0 {
        writeln!(out, "{}", scan::no_batch(scanner.end(), scanner.position()))?;
    }
    Ok(())
}

fn batch_line(header: &Header) -> String {
    let Header { base_offset, record_count, base_sequence, producer_epoch, crc, .. } = header;
    format!(
        "baseOffset: {base_offset} lastOffset: {} count: {record_count} baseSequence: \
         {base_sequence} producerId: {} producerEpoch: {producer_epoch} partitionLeaderEpoch: {} \
         isTransactional: {} isControl: {} {:?}: {} size: {} compresscodec: {} crc: {crc}",
        header.last_offset(),
        header.producer_id.0,
        header.partition_leader_epoch.0,
        header.is_transactional(),
        header.is_control(),
        header.timestamp_type(),
        header.max_timestamp_ms,
        header.size_bytes(),
        header.codec().map(Codec::name).expect("it is plausible"),
    )
}

/// A producer may have sent nonsense under a good checksum; the next batch is none the worse.
fn records(header: &Header, payload: &Chain, out: &mut dyn Write) -> io::Result<()> {
    match record_bytes(header, payload, FRAME_CAP_BYTES) {
        Ok(bytes) => Records::new(header, &bytes).try_for_each(|record| match record {
            Ok(record) => writeln!(out, "| {}", record_line(header, &record)),
            Err(error) => writeln!(out, "| {error}"),
        }),
        Err(error) => writeln!(out, "| {error}"),
    }
}

fn record_line(header: &Header, record: &Record<'_>) -> String {
    let shown = |bytes: Option<&[u8]>| {
        bytes.map_or_else(|| "null".to_owned(), |bytes| format!("\"{}\"", bytes.escape_ascii()))
    };
    let headers =
        record.headers.map(|(key, value)| format!("{}={}", shown(Some(key)), shown(value)));
    format!(
        "offset: {} timestamp: {} headers: [{}] key: {} payload: {}",
        record.offset(header),
        record.timestamp_ms(header),
        headers.collect::<Vec<_>>().join(", "),
        shown(record.key),
        shown(record.value),
    )
}

/// Entries of zeros, here and in a time index, are the room that Kafka keeps for more.
fn index(bytes: &[u8], base: Offset, out: &mut dyn Write) -> io::Result<()> {
    let mut fields = Fields::new(bytes);
    while let Some((relative, position)) = fields.i32().zip(fields.i32()).filter(|it| *it != (0, 0))
    {
        writeln!(out, "offset: {} position: {position}", base.0 + i64::from(relative))?;
    }
    Ok(())
}

fn time_index(bytes: &[u8], base: Offset, out: &mut dyn Write) -> io::Result<()> {
    let mut fields = Fields::new(bytes);
    while let Some((time_ms, relative)) = fields.i64().zip(fields.i32()) {
        if (time_ms, relative) != (0, 0) {
            writeln!(out, "timestamp: {time_ms} offset: {}", base.0 + i64::from(relative))?;
        }
    }
    Ok(())
}

fn seal(record: Option<SealRecord>, out: &mut dyn Write) -> io::Result<()> {
    let SealRecord { base, end, size, max_timestamp_ms, index, time_index, .. } =
        record.ok_or_else(corrupt)?;
    writeln!(
        out,
        "baseOffset: {base} endOffset: {end} size: {size} maxTimestamp: {max_timestamp_ms} \
         indexSize: {} timeIndexSize: {}",
        index.length, time_index.length
    )
}

fn producers(bytes: &[u8], out: &mut dyn Write) -> io::Result<()> {
    let (producers, _) = snapshot::decode(bytes).ok_or_else(corrupt)?;
    for (id, producer) in producers.iter() {
        let (epoch, last_ms) = (producer.epoch, producer.last_timestamp_ms);
        writeln!(out, "producerId: {} producerEpoch: {epoch} lastTimestamp: {last_ms}", id.0)?;
        for batch in producer.batches() {
            writeln!(
                out,
                "| firstSequence: {} lastSequence: {} baseOffset: {} lastOffset: {}",
                batch.first_sequence,
                batch.last_sequence(),
                batch.base_offset,
                batch.last_offset()
            )?;
        }
    }
    Ok(())
}

fn durable_end(bytes: &[u8], out: &mut dyn Write) -> io::Result<()> {
    for (slot, bytes) in bytes.chunks(DIRECT_ALIGNMENT_BYTES).enumerate() {
        match Checkpoint::decode(bytes) {
            Some(Checkpoint { sequence, durable_end, log_start, dense_from, .. }) => writeln!(
                out,
                "slot: {slot} sequence: {sequence} durableEnd: {durable_end} logStart: {log_start} \
                 denseFrom: {dense_from}"
            )?,
            None => writeln!(out, "slot: {slot} is unwritten or damaged")?,
        }
    }
    Ok(())
}
