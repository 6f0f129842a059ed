//! Compares a set-aside directory with the replica that has taken its place.
//!
//! One leader writes all batches of a leader epoch. If the replica has a batch of some epoch, its
//! history therefore includes everything that precedes that batch in any other log. What the
//! replica lacks of that history was removed by compaction, retention or DeleteRecords.

use std::{io, path::Path};

use super::{committed::Committed, search::Search};
use crate::{
    batch::{Header, end_of},
    error::{Error, Result},
    io::{Disk, Env, sticky::StickyDisk},
    limits::{REPLICATION_READ_BYTES, SET_ASIDE_SEARCH_BYTES},
    log::{
        Log,
        inspect::set_aside::{Item, Reader},
    },
    shard::context::Context,
    types::{LeaderEpoch, Offset},
};

/// Holds the offset from which a directory differed from a complete replica. Later batches of
/// that replica prove no shared history, because restored metadata can repeat leader epochs.
const DIFFERENCE_FILE: &str = "differs-from";

/// More than the digits of any offset.
const DIFFERENCE_CAP_BYTES: u64 = 32;

/// What the metadata says about the records that the replica lacks.
#[derive(Clone, Copy)]
pub(super) struct Rules {
    /// The last unclean election. A log from before it may hold records that the partition lost.
    pub(super) unclean_epoch: Option<LeaderEpoch>,
    /// Whether the replica's log start applies to the directory without a batch in common.
    pub(super) shares_log_start: bool,
    /// Below this offset, compaction would remove a record whose key was written again.
    pub(super) compactable_end: Offset,
}

/// What a comparison has found out about the directory.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum Outcome {
    /// The replica has all of its records, or has deleted or replaced them.
    Included,
    /// The replica has not committed that far.
    Uncommitted,
    /// The replica has other batches, or ends earlier.
    Different,
    /// The same, and a search for the records has reached a limit or cannot decode them.
    Unsearchable,
}

/// One comparison of a directory with a replica.
pub(super) struct Comparison<'a, E: Env> {
    context: &'a Context<E>,
    disk: &'a StickyDisk<E::Disk>,
    path: &'a Path,
    log: &'a Log<E>,
    rules: Rules,
    /// The batches before this offset are in the replica, or were deleted.
    safe_end: Offset,
}

impl<'a, E: Env> Comparison<'a, E> {
    /// `path` is in the log directory `at`.
    pub(super) fn new(
        context: &'a Context<E>,
        at: usize,
        path: &'a Path,
        log: &'a Log<E>,
        rules: Rules,
    ) -> Self {
        let disk = &context.directories()[at].disk;
        Self { context, disk, path, log, rules, safe_end: Offset(0) }
    }

    pub(super) fn safe_end(&self) -> Offset {
        self.safe_end
    }

    /// The whole comparison, for a replica that is in sync.
    pub(super) async fn walk_and_search(&mut self) -> Result<Outcome> {
        let outcome = self.walk().await?;
        if outcome != Outcome::Different {
            return Ok(outcome);
        }
        if self.known_difference().await?.is_none() {
            let (path, text) = (self.path.join(DIFFERENCE_FILE), self.safe_end.0.to_string());
            let _the_next_comparison_retries = self.disk.write_file(&path, text.as_bytes()).await;
        }
        self.search().await
    }

    /// Raises the safe end as far as the two logs agree.
    pub(super) async fn walk(&mut self) -> Result<Outcome> {
        let (mut reader, difference) = (self.reader().await?, self.known_difference().await?);
        let mut replica = Committed::new(self.context, self.log);
        self.safe_end = reader.log_start().max(difference.unwrap_or_default());
        // Whether the walk has passed something that only a later batch in common can account for.
        let mut is_in_doubt = false;
        while let Some(item) = reader.next_item().await.map_err(|it| self.failed(&it))? {
            let is_clean = self.rules.unclean_epoch <= reader.latest_epoch();
            let Item::Batch(kept, _) = item else {
                is_in_doubt |= !is_clean;
                continue;
            };
            if kept.next_offset() <= self.safe_end {
                continue;
            }
            let own = replica.batch_from(kept.base_offset).await?;
            let (offsets, compacted_end) = (self.log.offsets(), self.log.compacted_end());
            if kept.next_offset() <= offsets.log_start() && is_clean {
                is_in_doubt = !self.rules.shares_log_start;
            } else if kept.next_offset() <= offsets.log_start() || difference.is_some() {
                return Ok(Outcome::Different);
            } else if let Some(own) = own {
                let is_compacted = kept.base_offset < compacted_end.max(reader.compacted_end());
                is_in_doubt = !shares_history(&kept, &own, is_compacted);
                if is_in_doubt && own.base_offset < kept.next_offset() {
                    return Ok(Outcome::Different);
                }
            } else if kept.base_offset.max(replica.end()) < offsets.log_end() {
                return Ok(Outcome::Uncommitted);
            } else {
                return Ok(Outcome::Different);
            }
            if !is_in_doubt {
                self.safe_end = kept.next_offset();
                assert!(self.safe_end <= offsets.log_end(), "the replica has come that far");
            }
        }
        Ok(if is_in_doubt { Outcome::Different } else { Outcome::Included })
    }

    /// Looks for a copy or a replacement of each record after the safe end.
    async fn search(&self) -> Result<Outcome> {
        let Some(mut search) = self.wanted_records().await? else {
            return Ok(Outcome::Unsearchable);
        };
        let replica = Committed::new(self.context, self.log);
        let (mut from, mut read_bytes) = (search.first_offset(), 0);
        while !search.is_complete() && read_bytes < SET_ASIDE_SEARCH_BYTES {
            let batches = replica.read(from).await?;
            let Some(end) = end_of(&batches) else { return Ok(Outcome::Different) };
            assert!(end > from, "each read advances");
            (from, read_bytes) = (end, read_bytes + batches.len());
            let bytes = batches.to_vec();
            let next = self.context.env().run_long(move || search.look_in(&bytes)).await;
            let Some(next) = next else { return Ok(Outcome::Unsearchable) };
            search = next;
        }
        Ok(if search.is_complete() { Outcome::Included } else { Outcome::Unsearchable })
    }

    /// The records after the safe end, or `None` if they cannot all be searched for.
    async fn wanted_records(&self) -> Result<Option<Search>> {
        let (env, mut reader) = (self.context.env(), self.reader().await?);
        let (mut search, mut bytes) = (Search::new([env.next_u64(), env.next_u64()]), Vec::new());
        loop {
            let item = reader.next_item().await.map_err(|it| self.failed(&it))?;
            let is_clean = self.rules.unclean_epoch <= reader.latest_epoch();
            match &item {
                Some(Item::Unreadable(_)) if !is_clean => return Ok(None),
                Some(Item::Batch(header, payload)) if header.next_offset() > self.safe_end => {
                    bytes.extend(header.encode());
                    bytes.extend(payload.to_vec());
                }
                _ => {}
            }
            if item.is_some() && bytes.len() < REPLICATION_READ_BYTES {
                continue;
            }
            let compactable_end = if is_clean { self.rules.compactable_end } else { Offset(0) };
            let batches = std::mem::take(&mut bytes);
            match env.run_long(move || search.want(&batches, compactable_end)).await {
                Some(next) if item.is_some() => search = next,
                last => return Ok(last),
            }
        }
    }

    async fn known_difference(&self) -> Result<Option<Offset>> {
        match self.disk.read_file(&self.path.join(DIFFERENCE_FILE), DIFFERENCE_CAP_BYTES).await {
            Ok(text) => Ok(Some(Offset(String::from_utf8_lossy(&text).parse().unwrap_or(0)))),
            Err(error) if error.kind() == io::ErrorKind::NotFound => Ok(None),
            Err(error) => Err(self.failed(&error)),
        }
    }

    /// Opens the directory at its first batch.
    pub(super) async fn reader(&self) -> Result<Reader<StickyDisk<E::Disk>>> {
        Reader::open(self.disk, self.path).await.map_err(|it| self.failed(&it))
    }

    fn failed(&self, error: &io::Error) -> Error {
        Error::from_io(&self.path.display().to_string(), error)
    }
}

/// Whether the replica's history includes the batch `kept`. `own` is its first batch at or after
/// that offset. Compaction keeps the header of each epoch's last batch for this purpose.
fn shares_history(kept: &Header, own: &Header, is_compacted: bool) -> bool {
    let is_same_place =
        (own.base_offset, own.next_offset()) == (kept.base_offset, kept.next_offset());
    own.partition_leader_epoch == kept.partition_leader_epoch
        && match is_compacted {
            true => is_same_place || own.base_offset >= kept.next_offset(),
            false => is_same_place && own.crc == kept.crc,
        }
}
