//! What a share-partition reads from its partition's log.

use super::values::DeliveryError;
use crate::{
    batch::Header,
    config::{OffsetReset, ShareSettings},
    error::Kind,
    group::share::{EpochCheck, EpochStarts, History},
    io::{Env, buf::Chain},
    limits::{READ_CHUNK_BYTES, SHARE_EPOCHS_SENT},
    log::{AbortedIndex, Read},
    meta::Image,
    shard::{
        failure::Failure,
        messaging::frame::ReadMode,
        partition::{Partition, remote::reads::RemoteRead},
    },
    types::Offset,
};

/// What the log has at an offset.
pub(super) enum Found {
    /// Whole batches. The first starts after the offset if compaction has left a gap. The index
    /// has their aborted transactions.
    Batches(Chain, AbortedIndex),
    /// Compaction or retention has removed all records from there up to this offset.
    GapUntil(i64),
    /// The offset is not readable yet.
    Nothing,
    /// It is being downloaded. The listeners of the partition hear when it has arrived.
    Downloading,
}

/// The offset at which the group's reads end.
pub(super) fn readable_end<E: Env>(partition: &Partition<E>, settings: &ShareSettings) -> Offset {
    let offsets = partition.log().offsets();
    if settings.is_read_committed { offsets.last_stable_offset() } else { offsets.high_watermark() }
}

/// The start offset of a group that has not read the partition before.
pub(super) async fn first_offset<E: Env>(
    partition: &Partition<E>,
    settings: &ShareSettings,
    wall_ms: i64,
) -> Result<Offset, DeliveryError> {
    let end = readable_end(partition, settings);
    match settings.offset_reset {
        OffsetReset::Earliest => partition.readable_start().ok_or(DeliveryError::Unavailable),
        _ if !partition.knows_high_watermark() => Err(DeliveryError::Unavailable),
        OffsetReset::Latest => Ok(end),
        OffsetReset::ByDuration(ms) => {
            let found = partition
                .tier()
                .search()
                .offset_for_timestamp(wall_ms.saturating_sub(ms).max(0), end)
                .await;
            Ok(found?.map_or(end, |(record, _)| record.offset))
        }
    }
}

/// The latest leader epochs of the log. `None` while it takes the epochs of a mirror's source.
pub(super) fn history<E: Env>(partition: &Partition<E>, image: &Image) -> Option<History> {
    let (log, own) = (partition.log(), partition.epoch());
    if partition.mirroring.state().awaits_cut_over() || log.latest_epoch() > Some(own) {
        return None;
    }
    let mut starts = log.epoch_starts(SHARE_EPOCHS_SENT);
    starts.extend((log.latest_epoch() < Some(own)).then(|| (own, log.offsets().log_end())));
    let is_whole = partition.readable_start() >= starts.first().map(|it| it.1);
    let state = image.topic_by_id(partition.id.topic)?.partition(partition.id.partition)?;
    Some(History {
        epochs: EpochStarts(starts),
        unclean_epoch: state.unclean_epoch,
        unchanged_until: is_whole.then_some(History::UNCHANGED),
    })
}

/// The first offset that fails `check`, by a binary search. If none fails, it looks at one record.
pub(super) async fn unchanged_until<E: Env>(
    partition: &Partition<E>,
    check: &EpochCheck,
) -> Result<Offset, Failure> {
    let (mut low, mut high) = (partition.tier().search().earliest().await?.0, check.end);
    let mut next = high.plus(-1);
    while low < high {
        match partition.tier().search().epoch_at(next).await? {
            Some(epoch) if !check.matches(next, epoch) => high = next,
            _ => low = next.plus(1),
        }
        next = Offset(low.0.midpoint(high.0));
    }
    Ok(if high == check.end { History::UNCHANGED } else { high })
}

/// Reads one chunk. A share fetch takes few records, so its `max_bytes` would read far too much.
/// A read from disk also ends once it has `max_records`.
pub(super) async fn read<E: Env>(
    partition: &Partition<E>,
    from: i64,
    up_to: Offset,
    max_records: i64,
) -> Result<Found, Failure> {
    let (log, aborted) = (partition.log(), partition.log().aborted());
    let before_log = || {
        let read =
            partition.tier().read(Offset(from), READ_CHUNK_BYTES, up_to, ReadMode::AtLeastOne);
        let deleted_end = partition.readable_start().unwrap_or_default();
        match read {
            RemoteRead::Ready(batches, aborted) => Some(Ok(Found::Batches(batches, aborted))),
            RemoteRead::Pending => Some(Ok(Found::Downloading)),
            RemoteRead::Corrupt => Some(Err(Failure::Corrupt)),
            RemoteRead::Local(next) => Some(next.max(deleted_end).0)
                .filter(|next| from < *next)
                .map(Found::GapUntil)
                .map(Ok),
        }
    };
    let cold = match log.read(Offset(from), READ_CHUNK_BYTES, up_to) {
        Read::Ready(batches) => return Ok(Found::Batches(batches, aborted)),
        Read::Empty | Read::OutOfRange => return before_log().unwrap_or(Ok(Found::Nothing)),
        Read::Cold(cold) => cold.enough_at(Offset(from.saturating_add(max_records))),
    };
    let mut result = Box::pin(log.read_cold(cold)).await;
    if result.as_ref().is_ok_and(Chain::is_empty) {
        // Only this read tells a gap from a shortage of memory, but it fills no cache.
        result = Box::pin(log.read_cold_or_retry(cold)).await;
    }
    match result {
        Ok(batches) if batches.is_empty() => Ok(Found::GapUntil(cold.end().0)),
        Ok(batches) => Ok(Found::Batches(batches, aborted)),
        Err(error) => before_log().unwrap_or_else(|| {
            if error.kind() == Kind::Corrupt {
                partition.report_corruption(&error);
            }
            Err(if partition.leads() { error.kind().into() } else { Failure::NotOwner })
        }),
    }
}

/// The header of each batch, with its position.
pub(super) fn headers(batches: &Chain) -> impl Iterator<Item = (usize, Header)> {
    let header_at = |at| Some((at, Header::from_chain(batches, at)?));
    std::iter::successors(header_at(0), move |(at, header)| header_at(at + header.size_bytes()))
}
