//! A producer's connection to one leader, whose partitions get batches in turn.

use std::{
    os::fd::{AsFd, BorrowedFd},
    time::Instant,
};

use super::{Leaders, Tag, Template};
use crate::{
    config::{Acks, ProducerConfig},
    error::{ClientError, Kind, Result},
    link::{Arena, NonblockingLink},
    murmur2::murmur2,
    producer::{
        PRODUCE_VERSION_CAP, batch::Stamp, new_producer_id, sequences::sequence_plus, wall_ms,
    },
    wire::{
        Grouped, Item, Topic,
        produce::{PartitionProduceData, ProduceRequest},
    },
};

/// Sends requests that all have the same shape.
pub struct ShapedProducer {
    link: NonblockingLink,
    config: ProducerConfig,
    topic: String,
    template: Template,
    /// Each partition, with the stamp of its next batch if the producer is idempotent.
    partitions: Vec<(i32, Option<Stamp>)>,
    next: usize,
    batches: u32,
    arena: Arena,
}

impl ShapedProducer {
    /// Opens the connections of producer `number` among `count`. It has one, unless there are more
    /// leaders than producers. A request has `batches` batches, or one for each partition of its
    /// leader if those are fewer.
    ///
    /// # Errors
    /// `Invalid` with `acks=0`. Also fails without a producer ID or a connection.
    pub fn connect(
        leaders: &mut Leaders,
        config: &ProducerConfig,
        (number, count): (u32, u32),
        template: &Template,
        batches: u32,
    ) -> Result<Vec<Self>> {
        if config.acks == Acks::None {
            return Err(ClientError::invalid("this producer needs responses; use acks=1 or all"));
        }
        let Leaders { links, topic, partitions } = leaders;
        let id = config.idempotent().then(|| links.retry(links.deadline(), new_producer_id));
        let stamp = id.transpose()?.map(|(producer_id, epoch)| Stamp {
            producer_id,
            epoch,
            base_sequence: 0,
        });
        let connect = |(node, partitions): (&i32, &Vec<i32>)| {
            let link = links.open_node(*node)?;
            Ok(Self {
                link: NonblockingLink::new::<ProduceRequest<'_>>(link, PRODUCE_VERSION_CAP)?,
                config: config.clone(),
                topic: topic.clone(),
                template: template.clone(),
                partitions: partitions.iter().map(|it| (*it, stamp)).collect(),
                // Producers start at different partitions.
                next: murmur2(&number.to_be_bytes()) as usize % partitions.len(),
                batches: batches.min(u32::try_from(partitions.len()).unwrap_or(u32::MAX)),
                arena: Arena::default(),
            })
        };
        let own = partitions.iter().skip(number as usize % partitions.len());
        own.step_by(count.max(1) as usize).map(connect).collect()
    }

    /// The number of batches in each request.
    #[must_use]
    pub fn batches(&self) -> u32 {
        self.batches
    }

    /// Whether [`ShapedProducer::advance`] is due soon, even if the socket does not get readable.
    #[must_use]
    pub fn has_unsent(&self) -> bool {
        self.link.has_unsent()
    }

    /// Continues the last request. Returns whether another one may be sent.
    ///
    /// # Errors
    /// If the connection has failed, or a request has timed out.
    pub fn advance(&mut self, now: Instant) -> Result<bool> {
        self.link.advance(now)?;
        Ok(self.link.has_room(self.config.max_in_flight))
    }

    /// Sends a request, whose batches each get the next `tag`.
    ///
    /// # Errors
    /// If the connection has failed.
    ///
    /// # Panics
    /// May panic unless [`ShapedProducer::advance`] has allowed it.
    pub fn send(&mut self, now: Instant, mut tag: impl FnMut() -> Tag) -> Result<()> {
        let timestamp_ms = wall_ms();
        let batch = |_| {
            self.next = (self.next + 1) % self.partitions.len();
            let (index, stamp) = &mut self.partitions[self.next];
            let records = self.template.copy(tag(), *stamp, timestamp_ms, &mut self.arena);
            if let Some(stamp) = stamp {
                stamp.base_sequence = sequence_plus(stamp.base_sequence, self.template.records());
            }
            PartitionProduceData { index: *index, records }
        };
        let partitions = Vec::from_iter((0..self.batches).map(batch));
        let name = self.topic.as_str().into();
        let topics = [Topic { name, partitions: partitions.len(), ..Topic::default() }];
        let request = ProduceRequest {
            transactional_id: None,
            acks: self.config.acks.code(),
            timeout_ms: i32::try_from(self.config.client.request_timeout_ms).unwrap_or(i32::MAX),
            topics: Grouped::Values { topics: &topics, partitions: &partitions },
        };
        self.link.send(&request, now)
    }

    /// Reads the socket by way of `scratch`. Calls `acknowledged` for each request in order, with
    /// its throttle time in ms.
    ///
    /// # Errors
    /// If the connection has failed, or a batch was refused.
    pub fn receive(&mut self, scratch: &mut [u8], mut acknowledged: impl FnMut(u64)) -> Result<()> {
        self.link.read(scratch)?;
        while let Some(frame) = self.link.next_response()? {
            let (response, mut count) = (self.link.decode::<ProduceRequest<'_>>(&frame)?, 0);
            for item in response.topics.iter() {
                let Item::Partition(it) = item else { continue };
                if !it.error_code.is_none() {
                    let error = ClientError::refused(it.error_code, it.error_message.as_deref());
                    return Err(error.during(&format!("{}-{}", self.topic, it.index)));
                }
                count += 1;
            }
            if count != self.batches {
                let message = format!("the broker answered {count} of {} batches", self.batches);
                return Err(ClientError::new(Kind::Protocol, message));
            }
            acknowledged(u64::try_from(response.throttle_time_ms).unwrap_or(0));
        }
        Ok(())
    }
}

impl AsFd for ShapedProducer {
    fn as_fd(&self) -> BorrowedFd<'_> {
        self.link.as_fd()
    }
}
