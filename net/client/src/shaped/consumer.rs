//! A consumer's connection to one leader. It has no fetch session, because no partition is idle.

use std::{
    collections::BTreeMap,
    os::fd::{AsFd, BorrowedFd},
    time::Instant,
};

use millrace_base::batch::{HEADER_BYTES, Header};

use super::{Leaders, Tag, Template};
use crate::{
    config::ConsumerConfig,
    consumer::{FETCH_VERSION_CAP, empty_fetch},
    error::{ClientError, Kind, Result},
    link::NonblockingLink,
    wire::{
        Grouped, Item, Topic,
        fetch::{FetchPartition, FetchRequest, PartitionData},
    },
};

/// Reads the copies of a [`Template`], and skips other batches.
pub struct ShapedConsumer {
    link: NonblockingLink,
    config: ConsumerConfig,
    topic: String,
    template: Template,
    /// The next offset of each partition.
    offsets: BTreeMap<i32, i64>,
    /// The last partition that had records. It comes last, so that full responses starve no other.
    served: i32,
}

impl ShapedConsumer {
    /// Opens a connection to each leader of the partitions in `starts`, to read from these offsets.
    ///
    /// # Errors
    /// If a connection cannot be opened.
    pub fn connect(
        leaders: &Leaders,
        config: &ConsumerConfig,
        starts: &[(i32, i64)],
        template: &Template,
    ) -> Result<Vec<Self>> {
        let mut all = Vec::new();
        for (node, partitions) in &leaders.partitions {
            let own = starts.iter().filter(|it| partitions.binary_search(&it.0).is_ok());
            let offsets = BTreeMap::from_iter(own.copied());
            if !offsets.is_empty() {
                let link = leaders.links.open_node(*node)?;
                all.push(Self {
                    link: NonblockingLink::new::<FetchRequest<'_>>(link, FETCH_VERSION_CAP)?,
                    config: config.clone(),
                    topic: leaders.topic.clone(),
                    template: template.clone(),
                    offsets,
                    served: -1,
                });
            }
        }
        Ok(all)
    }

    /// Sends a fetch, unless one is in flight.
    ///
    /// # Errors
    /// If the connection has failed, or the fetch has timed out.
    pub fn advance(&mut self, now: Instant) -> Result<()> {
        self.link.advance(now)?;
        if !self.link.has_room(1) {
            return Ok(());
        }
        let max_bytes = self.config.max_partition_fetch_bytes;
        let partitions = self.offsets.iter().map(|it| FetchPartition::new(*it.0, *it.1, max_bytes));
        let mut partitions = Vec::from_iter(partitions);
        partitions.rotate_left(self.offsets.range(..=self.served).count());
        let name = self.topic.as_str().into();
        let topics = [Topic { name, partitions: partitions.len(), ..Topic::default() }];
        let topics = Grouped::Values { topics: &topics, partitions: &partitions };
        self.link.send(&FetchRequest { topics, ..empty_fetch(&self.config) }, now)
    }

    /// Reads the socket by way of `scratch`. Adds the partition and tag of each batch to `batches`.
    ///
    /// # Errors
    /// If the connection has failed, the fetch was refused, or a batch is corrupt or compressed.
    pub fn receive(&mut self, scratch: &mut [u8], batches: &mut Vec<(i32, Tag)>) -> Result<()> {
        self.link.read(scratch)?;
        while let Some(frame) = self.link.next_response()? {
            let response = self.link.decode::<FetchRequest<'_>>(&frame)?;
            if !response.error_code.is_none() {
                return Err(ClientError::refused(response.error_code, None).during("fetch"));
            }
            for item in response.topics.iter() {
                let Item::Partition(data) = item else { continue };
                let taken = self.take(&data, batches);
                taken.map_err(|it| it.during(&format!("{}-{}", self.topic, data.index)))?;
            }
        }
        Ok(())
    }

    fn take(&mut self, data: &PartitionData<'_>, batches: &mut Vec<(i32, Tag)>) -> Result<()> {
        if !data.error_code.is_none() {
            return Err(ClientError::refused(data.error_code, None));
        }
        let Some(offset) = self.offsets.get_mut(&data.index) else { return Ok(()) };
        let mut at = 0;
        while let Some(header) = Header::from_chain(&data.records, at) {
            if !header.is_plausible() {
                let message = format!("the batch at offset {offset} has an invalid header");
                return Err(ClientError::new(Kind::Protocol, message));
            }
            let end = at + header.size_bytes();
            if end > data.records.len() {
                break;
            }
            if header.next_offset().0 > *offset {
                let tag =
                    self.template.tag_of(&header, &data.records.sub(at + HEADER_BYTES..end))?;
                batches.extend(tag.map(|tag| (data.index, tag)));
                (*offset, self.served) = (header.next_offset().0, data.index);
            }
            at = end;
        }
        Ok(())
    }
}

impl AsFd for ShapedConsumer {
    fn as_fd(&self) -> BorrowedFd<'_> {
        self.link.as_fd()
    }
}
