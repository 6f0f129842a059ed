//! Reads the intact batches of a set-aside directory, and says what it cannot read.

use std::{
    collections::VecDeque,
    io,
    ops::RangeInclusive,
    path::{Path, PathBuf},
};

use crate::{
    batch::Header,
    io::{Disk, OpenMode, buf::Chain},
    log::{
        format::{
            names::{LOG_SUFFIX, file_name},
            salvage::Salvager,
            scan::DenseFrom,
        },
        inspect::take_stock,
        recovery::{inventory::FoundSegment, known_durable_end},
    },
    types::{LeaderEpoch, Offset},
};

/// What comes next in a directory.
pub enum Item {
    /// A batch with a correct checksum, and the bytes after its header.
    Batch(Header, Chain),
    /// A part that is corrupt or missing, as a line for the operator.
    Unreadable(String),
}

/// A walk over one directory.
pub struct Reader<D: Disk> {
    disk: D,
    dir: PathBuf,
    segments: VecDeque<FoundSegment>,
    /// The file of the first of these segments, once it is open.
    open: Option<(D::File, Salvager<D::File>)>,
    ready: VecDeque<Item>,
    log_start: Offset,
    dense_from: DenseFrom,
    compacted_end: Offset,
    latest_epoch: Option<LeaderEpoch>,
    /// The offset after the last batch.
    end: Offset,
    /// The offset that the batches must reach, until that has been checked.
    durable_end: Option<Offset>,
}

impl<D: Disk> Reader<D> {
    /// Starts at the first batch.
    ///
    /// # Errors
    /// The disk's.
    pub async fn open(disk: &D, dir: &Path) -> io::Result<Self> {
        let inventory = take_stock(disk, dir).await?;
        let unfinished = inventory.names.swaps.iter().map(|base| {
            Item::Unreadable(format!("a compaction from offset {base} on is unfinished"))
        });
        let log_start = inventory.checkpoint.log_start;
        Ok(Self {
            disk: disk.clone(),
            dir: dir.to_owned(),
            open: None,
            ready: unfinished.collect(),
            log_start,
            dense_from: inventory.dense_from,
            compacted_end: inventory.checkpoint.dense_from,
            latest_epoch: inventory.epochs.latest(),
            end: inventory.segments.first().map_or(log_start, |first| first.base),
            durable_end: inventory.is_ours.then(|| known_durable_end(&inventory)),
            segments: inventory.segments.into(),
        })
    }

    /// The records below this offset were deleted, although their batches may remain.
    #[must_use]
    pub fn log_start(&self) -> Offset {
        self.log_start
    }

    /// The log has recorded that compaction may have changed its batches below this offset.
    pub(crate) fn compacted_end(&self) -> Offset {
        self.compacted_end
    }

    /// The latest leader epoch in the directory's list of epochs, or in the batches read so far.
    pub(crate) fn latest_epoch(&self) -> Option<LeaderEpoch> {
        self.latest_epoch
    }

    /// The start of the last segment that is at most `bytes` after `offset`, but at least that of
    /// the next one. It is `None` if no segment starts after `offset`.
    pub(crate) fn boundary_after(&self, offset: Offset, bytes: u64) -> Option<Offset> {
        let (mut boundary, mut passed) = (None, 0_u64);
        let pairs = self.segments.iter().zip(self.segments.iter().skip(1));
        for (segment, next) in pairs.filter(|(_, next)| next.base > offset) {
            passed = passed.saturating_add(segment.length);
            if boundary.is_none() || passed <= bytes {
                boundary = Some(next.base);
            }
        }
        boundary
    }

    /// The first and the last offset in intact batches. It reads only the outer segments.
    ///
    /// # Errors
    /// The disk's.
    pub async fn offsets(self) -> io::Result<Option<RangeInclusive<Offset>>> {
        let (mut first, mut last) = (None, None);
        for found in &self.segments {
            if first.is_none() {
                let batch = self.open_segment(found).await?.1.next(u64::MAX).await?;
                first = batch.map(|(_, header)| header.base_offset.max(self.log_start));
            }
        }
        for found in self.segments.iter().rev() {
            if last.is_none() {
                let (_, mut batches) = self.open_segment(found).await?;
                while let Some((_, header)) = batches.next(u64::MAX).await? {
                    last = Some(header.last_offset());
                }
            }
        }
        Ok(first.zip(last).map(|(first, last)| first..=last).filter(|it| !it.is_empty()))
    }

    /// The next item, or `None` at the end.
    ///
    /// # Errors
    /// The disk's.
    pub async fn next_item(&mut self) -> io::Result<Option<Item>> {
        while self.ready.is_empty() && !self.segments.is_empty() {
            self.advance().await?;
        }
        let is_at_end = self.ready.is_empty();
        if let Some(durable_end) = self.durable_end.take_if(|it| is_at_end && self.end < *it) {
            assert!(self.open.is_none(), "all segments have been read");
            return Ok(Some(missing(self.end, durable_end)));
        }
        Ok(self.ready.pop_front())
    }

    async fn open_segment(&self, found: &FoundSegment) -> io::Result<(D::File, Salvager<D::File>)> {
        let path = self.dir.join(file_name(found.base, LOG_SUFFIX));
        let file = self.disk.open(&path, OpenMode::Read).await?;
        Ok((file.clone(), Salvager::new(file, 0..found.length, found.base, found.stale.guard())))
    }

    /// Reads one batch, or finishes a segment.
    async fn advance(&mut self) -> io::Result<()> {
        let found = self.segments.front().expect("the caller has checked");
        let (file, mut batches) = match self.open.take() {
            Some(open) => open,
            None => self.open_segment(found).await?,
        };
        let (rest, base) = (batches.rest(), found.base);
        let corrupt = |bytes: u64| {
            let (name, at) = (file_name(base, LOG_SUFFIX), rest.start);
            Item::Unreadable(format!("{name} has {bytes} corrupt bytes at file position {at}"))
        };
        let Some((position, header)) = batches.next(u64::MAX).await? else {
            let bytes = found.stale.torn_bytes(&file, rest.clone(), self.end).await?;
            self.ready.extend((bytes > 0).then(|| corrupt(bytes)));
            self.segments.pop_front();
            return Ok(());
        };
        assert!(position >= rest.start, "batches do not overlap");
        if position > rest.start {
            self.ready.push_back(corrupt(position - rest.start));
        } else if header.base_offset > self.end.max(self.dense_from.0) {
            self.ready.push_back(missing(self.end, header.base_offset));
        }
        self.latest_epoch = self.latest_epoch.max(Some(header.partition_leader_epoch));
        self.ready.push_back(Item::Batch(header, batches.payload(&header).await?));
        (self.end, self.open) = (header.next_offset(), Some((file, batches)));
        Ok(())
    }
}

fn missing(from: Offset, to: Offset) -> Item {
    assert!(from < to, "something is missing");
    Item::Unreadable(format!("the offsets {from} to {} are missing", to.plus(-1)))
}
