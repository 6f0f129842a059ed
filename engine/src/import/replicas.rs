//! Chooses which replica of a partition to import.
//!
//! The longest replica wins among those that agree with the one of the newest leader epoch.
//! Invariant: no record below any replica's high watermark is dropped for another replica's.

use std::cmp::Reverse;

use super::{
    batches::{Batches, segments},
    invalid,
    source::Replica,
};
use crate::{
    batch::Header,
    error::Result,
    log::inspect::Verified,
    types::{LeaderEpoch, Offset, lean::LeanSort},
};

/// How far a replica got.
struct Extent<'a> {
    replica: &'a Replica,
    /// The newest leader epoch that it knows.
    epoch: LeaderEpoch,
    start: Offset,
    /// Its end by its batches or its checkpoints, so that one which lost a segment still counts.
    end: Offset,
    records: i64,
}

impl<'a> Extent<'a> {
    fn of(replica: &'a Replica) -> Result<Self> {
        let segments = segments(&replica.dir)?;
        let [start, last] =
            [segments.first(), segments.last()].map(|it| it.map_or(Offset(0), |it| it.0));
        // A leader notes its epoch before it has a batch of that epoch.
        let (mut epoch, epoch_start) = replica.last_epoch().unwrap_or((LeaderEpoch(-1), start));
        let mut end = replica.noted_end().max(epoch_start).max(last);
        let mut batches = Batches::of(segments.into_iter().map(|(_, path)| path));
        let mut records = 0_i64;
        while let Some(header) = batches.read(None)? {
            records = records.saturating_add(header.record_count.into());
            (epoch, end) =
                (epoch.max(header.partition_leader_epoch), end.max(header.next_offset()));
        }
        Ok(Self { replica, epoch, start, end, records })
    }

    /// How many records it has in the batches that begin at `offset` or later.
    fn records_from(&self, offset: Offset) -> Result<i64> {
        let (mut batches, mut records) = (Batches::of_log(&self.replica.dir)?, self.records);
        while let Some(header) = batches.read(None)?.filter(|it| it.base_offset < offset) {
            records = records.saturating_sub(header.record_count.into());
        }
        Ok(records)
    }
}

/// Verifies the replica to import of the partition `name`.
pub(super) fn choose(name: &str, replicas: &[Replica]) -> Result<Verified> {
    if let [only] = replicas {
        return only.verify(only.noted_end());
    }
    let mut extents = replicas.iter().map(Extent::of).collect::<Result<Vec<_>>>()?;
    extents.lean_sort_by_key(|it| Reverse((it.epoch, it.end)));
    let mut longest = extents.first().expect("a partition has a replica");
    let mut agreeing = vec![longest];
    for other in &extents[1..] {
        match divergence(longest.replica, other.replica)? {
            Some(offset) => skip_diverged(name, longest, other, offset)?,
            None => {
                agreeing.push(other);
                longest = if other.end > longest.end { other } else { longest };
            }
        }
    }
    // A replica that was offline may have missed a DeleteRecords request.
    let log_start = agreeing.iter().map(|it| it.replica.log_start).max().unwrap_or_default();
    let (complete, shorter): (Vec<_>, Vec<_>) =
        agreeing.into_iter().partition(|it| it.end == longest.end);
    let complete = fullest_first(complete)?;
    let mut seen = first_intact(&complete)?;
    seen.stats.log_start = seen.stats.log_start.max(log_start);
    let most = complete.first().map_or(0, |it| it.records);
    for Extent { replica, end, records, .. } in shorter {
        let (dir, chosen) = (replica.dir.display(), longest.end);
        if *records > most {
            crate::notice!(
                "millrace: {dir} has older records that the imported replica lacks; move the \
                 longer replicas away to import it instead"
            );
        }
        crate::notice!(info: "Skipping {dir}: it ends at offset {end}, another at {chosen}.");
    }
    Ok(seen)
}

/// Orders equally long replicas. Kafka's logs may have gaps, so only the count of records shows a
/// missing segment. Each broker applies its own retention, so their common range counts first.
fn fullest_first<'a>(replicas: Vec<&'a Extent<'a>>) -> Result<Vec<&'a Extent<'a>>> {
    let shared = replicas.iter().map(|it| it.start).max().unwrap_or_default();
    let count = |it: &'a Extent<'a>| Ok((it.records_from(shared)?, it));
    let mut counted = replicas.into_iter().map(count).collect::<Result<Vec<_>>>()?;
    counted.lean_sort_by_key(|(records, it)| (Reverse((*records, it.records)), it.start));
    Ok(counted.into_iter().map(|(_, it)| it).collect())
}

/// Verifies equally long replicas in turn, until one can be imported.
fn first_intact(replicas: &[&Extent<'_>]) -> Result<Verified> {
    let mut errors = Vec::new();
    for Extent { replica, end, .. } in replicas {
        match replica.verify(*end) {
            Ok(seen) => {
                for (dir, _) in errors {
                    let chosen = replica.dir.display();
                    crate::notice!("millrace: {dir} is corrupt or incomplete; importing {chosen}");
                }
                return Ok(seen);
            }
            Err(error) => errors.push((replica.dir.display(), error)),
        }
    }
    Err(errors.swap_remove(0).1)
}

/// Fails unless Kafka would have truncated `other` at `offset` without losing a committed record.
fn skip_diverged(name: &str, newer: &Extent<'_>, other: &Extent<'_>, offset: Offset) -> Result<()> {
    let (kept, skipped) = (newer.replica.dir.display(), other.replica.dir.display());
    if other.replica.high_watermark.is_none_or(|it| it > offset) || other.epoch == newer.epoch {
        return Err(invalid(format!(
            "the replicas {kept} and {skipped} of {name} have different records from offset \
             {offset} on, and both may be committed; move away the one whose records you give up"
        )));
    }
    crate::notice!(
        "millrace: skipping {skipped}: a newer leader replaced its uncommitted records from offset \
         {offset} on, as {kept} shows"
    );
    Ok(())
}

/// The first offset at which the two have different batches. Offsets that retention or compaction
/// has removed from either do not count.
fn divergence(one: &Replica, other: &Replica) -> Result<Option<Offset>> {
    let (mut left, mut right) = (Batches::of_log(&one.dir)?, Batches::of_log(&other.dir)?);
    let mut next = (left.read(None)?, right.read(None)?);
    while let (Some(one), Some(other)) = next {
        next = if one.last_offset() < other.base_offset {
            (left.read(None)?, Some(other))
        } else if other.last_offset() < one.base_offset {
            (Some(one), right.read(None)?)
        } else if is_same_batch(&one, &other) {
            (left.read(None)?, right.read(None)?)
        } else {
            return Ok(Some(one.base_offset.min(other.base_offset)));
        };
    }
    Ok(None)
}

/// Compaction keeps the offsets and the leader epoch of a batch, but changes its checksum.
fn is_same_batch(one: &Header, other: &Header) -> bool {
    let place = |it: &Header| (it.base_offset, it.last_offset(), it.partition_leader_epoch);
    let is_compacted =
        |it: &Header| it.record_count <= it.last_offset_delta || it.delete_horizon_ms().is_some();
    place(one) == place(other) && (one.crc == other.crc || is_compacted(one) || is_compacted(other))
}
