//! Every batch of a log, and every file that vouches for one, against its checksum, and
//! every record against the rules that consumers enforce.

use std::{
    collections::BTreeSet,
    fmt::Display,
    io,
    path::{Path, PathBuf},
};

use super::{Stats, take_stock, while_files_go};
use crate::{
    batch::{CodecError, Header, RecordError, validate},
    io::{Disk, OpenMode, buf::Chain},
    limits::{DECOMPRESSED_BATCH_CAP_BYTES, PRODUCER_SNAPSHOT_CAP_BYTES},
    log::{
        format::{
            durable_end,
            names::{
                INDEX_SUFFIX, LOG_SUFFIX, PRODUCERS_SUFFIX, RECOVERY_POINT_SUFFIX,
                RECYCLE_GUARD_SUFFIX, SEAL_SUFFIX, file_name,
            },
            point_record::RecoveryPoint,
            recycle_guard::RecycleGuard,
            scan::{self, REMEDY},
            seal_record::{SealRecord, load_indexes},
            snapshot,
        },
        producers::{Producers, aborted::AbortedIndex},
        recovery::{
            inventory::{FoundSegment, Inventory},
            witness::{lacks_last_segment, missing_segment, missing_start},
        },
    },
    types::Offset,
};

const REBUILT: &str = "no records are lost, and the broker rebuilds or ignores this file";

/// What was found of a log.
#[derive(Clone, Debug, Default)]
pub struct Verified {
    /// Its figures.
    pub stats: Stats,
    /// Records in batches that are intact.
    pub records: u64,
    /// What no crash explains, a line each: file, place, and what to do.
    pub damage: Vec<String>,
    /// What a crash leaves and a startup clears up, a line each.
    pub remarks: Vec<String>,
    /// One line for each batch that has a correct checksum but that a consumer cannot read.
    pub invalid_batches: Vec<String>,
    /// The files that have batches, each with the bytes of those.
    pub(crate) files: Vec<(PathBuf, u64)>,
    /// The largest leader epoch of any batch, and 0 at least.
    pub(crate) leader_epoch: i32,
    /// Whether a transaction has no marker.
    pub(crate) has_open_transaction: bool,
    /// One more than the highest producer ID of any batch, and 0 at least.
    pub(crate) next_producer_id: i64,
    pub(crate) aborted: AbortedIndex,
}

/// Reads all of the log in `dir`; once more where something is found, as a broker at work makes a
/// log look wrong for moments, but not twice in the same way.
///
/// # Errors
/// The disk's, but for those of reading a segment, which are corruption.
pub async fn verify(disk: &impl Disk, dir: &Path) -> io::Result<Verified> {
    let first = pass(disk, dir).await?;
    if first.damage.is_empty() && first.remarks.is_empty() && first.invalid_batches.is_empty() {
        return Ok(first);
    }
    let mut second = pass(disk, dir).await?;
    let before: BTreeSet<_> =
        [&first.damage, &first.remarks, &first.invalid_batches].into_iter().flatten().collect();
    second.invalid_batches.retain(|line| before.contains(line));
    second.damage.retain(|line| before.contains(line));
    second.remarks.retain(|line| before.contains(line));
    Ok(second)
}

async fn pass(disk: &impl Disk, dir: &Path) -> io::Result<Verified> {
    let inventory = &while_files_go(async || take_stock(disk, dir).await).await?;
    let seen = Verified { stats: Stats::before_batches(inventory), ..Verified::default() };
    let mut pass = Pass { disk, dir, inventory, seen, producers: Producers::default() };
    let mut segments = Vec::new();
    for (at, found) in inventory.segments.iter().enumerate() {
        let next = inventory.segments.get(at + 1).map(|next| next.base);
        if let Err(error) = pass.segment(found, next).await {
            let what = format!("{error}; the rest of the file is unchecked");
            pass.report_corrupt(&pass.path(found.base, LOG_SUFFIX), what, REMEDY);
        }
        segments.push(found.base..pass.seen.stats.log_end);
    }
    if pass.seen.damage.is_empty() && !pass.is_amid_a_swap() {
        let Stats { log_end, durable_end, .. } = pass.seen.stats;
        let start = missing_start(inventory).map(|it| it.start);
        if let Some(base) = start.or_else(|| missing_segment(inventory, &segments)) {
            pass.report_corrupt(dir, format!("the segment with offset {base} is missing"), REMEDY);
        } else if inventory.names.is_only_remains() {
            pass.report_corrupt(dir, "all segments are missing", REMEDY);
        } else if log_end >= durable_end && lacks_last_segment(inventory, log_end) {
            pass.report_corrupt(dir, "the last segment is missing", REMEDY);
        }
    }
    if inventory.segments.is_empty() {
        pass.check_continued(pass.seen.stats.log_start, None);
    }
    pass.side_files().await?;
    let transactions = pass.producers.transactions();
    pass.seen.has_open_transaction = transactions.first_open().is_some();
    pass.seen.aborted = transactions.aborted().clone();
    Ok(pass.seen)
}

struct Pass<'a, D> {
    disk: &'a D,
    dir: &'a Path,
    inventory: &'a Inventory,
    seen: Verified,
    /// The producers that have written transactions.
    producers: Producers,
}

impl<D: Disk> Pass<'_, D> {
    fn path(&self, offset: Offset, suffix: &str) -> PathBuf {
        self.dir.join(file_name(offset, suffix))
    }

    fn report_corrupt(&mut self, path: &Path, what: impl Display, remedy: &str) {
        self.seen.damage.push(format!("{}: {what}; {remedy}", path.display()));
    }

    /// Old and new segments lie side by side then, under each other's indexes.
    fn is_amid_a_swap(&self) -> bool {
        !self.inventory.names.swaps.is_empty()
    }

    async fn segment(&mut self, found: &FoundSegment, next: Option<Offset>) -> io::Result<()> {
        let (path, durable_end) = (self.path(found.base, LOG_SUFFIX), self.seen.stats.durable_end);
        let file = self.disk.open(&path, OpenMode::Read).await?;
        let scanner = found.scanner(file.clone(), self.inventory.dense_from);
        let mut scanner = scanner.up_to(next.filter(|_| !self.is_amid_a_swap()));
        let (mut size, mut end) = (0, found.base);
        while let Some((header, is_intact)) = scanner.next_judged().await? {
            match is_intact {
                true => {
                    self.count(&header);
                    // During a swap, old and new segments repeat each other's offsets.
                    if header.is_transactional() && header.base_offset >= self.seen.stats.log_end {
                        scanner.replay(&header, &mut self.producers).await?;
                    }
                    self.check_records(&path, &header, &scanner.payload(&header).await?);
                }
                false if end < durable_end => {
                    self.report_corrupt(&path, scan::wrong_checksum(&header, size), REMEDY)
                }
                false => break,
            }
            (size, end) = (scanner.position(), scanner.end());
        }
        self.seen.stats.add(found, size, end);
        self.seen.files.extend((size > 0).then(|| (path.clone(), size)));
        let torn_bytes = found.stale.torn_bytes(&file, size..found.length, end).await?;
        let belies_its_seal = found.seal.is_some_and(|it| (it.size, it.end) != (size, end));
        if belies_its_seal || torn_bytes > 0 && end < durable_end {
            return Err(scan::no_batch(end, size));
        }
        if torn_bytes > 0 && !self.inventory.is_ours {
            // Nothing says how much of it was durable.
            self.report_corrupt(
                &path,
                scan::no_batch(end, size),
                "if the broker that wrote this log crashed, start it so that it recovers the log",
            );
        } else if torn_bytes > 0 {
            self.seen.remarks.push(format!(
                "{}: {torn_bytes} bytes from file position {size} and offset {end} on are torn or \
                 corrupt; they are not known to have been durable, and startup truncates them",
                path.display()
            ));
        }
        self.check_continued(end, next);
        Ok(())
    }

    fn count(&mut self, header: &Header) {
        self.seen.records += u64::try_from(header.record_count).expect("it is plausible");
        let next_producer_id = header.producer_id.0.saturating_add(1);
        self.seen.next_producer_id = self.seen.next_producer_id.max(next_producer_id);
        self.seen.leader_epoch = self.seen.leader_epoch.max(header.partition_leader_epoch.0);
    }

    fn check_records(&mut self, path: &Path, header: &Header, payload: &Chain) {
        let (first, last) = (header.base_offset, header.last_offset());
        match validate(header, payload, DECOMPRESSED_BATCH_CAP_BYTES) {
            // Consumers have no such limit.
            Ok(()) | Err(RecordError::Codec(CodecError::OverCap)) => {}
            // DeleteRecords is the remedy for such a batch.
            Err(_) if last < self.seen.stats.log_start => {}
            Err(error) => self.seen.invalid_batches.push(format!(
                "{}: the batch of offsets {first} to {last} has invalid records ({error}); move \
                 the consumers that it stops to offset {}",
                path.display(),
                header.next_offset()
            )),
        }
    }

    /// Whether all that was durable behind `end` is in the segments from `next` on.
    fn check_continued(&mut self, end: Offset, next: Option<Offset>) {
        let Stats { log_start, durable_end, .. } = self.seen.stats;
        let is_continued = next.is_some_and(|next| self.inventory.dense_from.continues(end, next));
        if is_continued || self.is_amid_a_swap() {
            return;
        }
        if end.max(log_start) < durable_end {
            let what = format!("records from offset {end} on are missing");
            self.report_corrupt(self.dir, what, REMEDY);
        } else if let Some(next) = next {
            self.seen.remarks.push(format!(
                "{}: the segments from offset {next} on do not continue the log, which ends at \
                 offset {end}; they are not known to have been durable, so startup drops them",
                self.dir.display()
            ));
        }
    }

    async fn side_files(&mut self) -> io::Result<()> {
        let Inventory { names, segments, record_lost, .. } = self.inventory;
        if *record_lost {
            let remedy = "delete this file to accept the log as it is; any lost records then stay \
                          lost and are no longer reported";
            self.report_corrupt(
                &self.dir.join(durable_end::FILE_NAME),
                "both copies are corrupt",
                remedy,
            );
        }
        for base in &names.seals {
            self.small_file(self.path(*base, SEAL_SUFFIX), SealRecord::decode).await;
        }
        for base in &names.guards {
            self.small_file(self.path(*base, RECYCLE_GUARD_SUFFIX), RecycleGuard::decode).await;
        }
        for base in &names.points {
            self.small_file(self.path(*base, RECOVERY_POINT_SUFFIX), RecoveryPoint::decode).await;
        }
        for offset in &names.snapshots {
            self.small_file(self.path(*offset, PRODUCERS_SUFFIX), snapshot::decode).await;
        }
        if self.is_amid_a_swap() {
            let dir = self.dir.display();
            self.seen.remarks.push(format!(
                "{dir}: a compaction is unfinished; verify again after the next startup"
            ));
            return Ok(());
        }
        for record in segments.iter().filter_map(|found| found.seal) {
            if load_indexes(self.disk, self.dir, &record).await?.is_none() {
                let what = "it or its time index is missing or corrupt";
                self.report_corrupt(&self.path(record.base, INDEX_SUFFIX), what, REBUILT);
            }
        }
        Ok(())
    }

    async fn small_file<T>(&mut self, path: PathBuf, decode: fn(&[u8]) -> Option<T>) {
        match self.disk.read_file(&path, PRODUCER_SNAPSHOT_CAP_BYTES).await {
            Ok(bytes) if decode(&bytes).is_some() => {}
            Ok(_) => self.report_corrupt(&path, "the file is corrupt", REBUILT),
            Err(error) => self.report_corrupt(&path, error, REBUILT),
        }
    }
}
