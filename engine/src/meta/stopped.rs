//! The metadata of a node that does not run, for who adds topics whose partitions are there first.

use std::sync::Arc;

use super::{
    command::{Command, NewTopic},
    opening::{self, Opened},
    record::Record,
    store,
};
use crate::{
    config::BrokerConfig,
    error::{Error, Kind, Result},
    io::health::DiskHealth,
    types::{LeaderEpoch, TopicId},
};

/// Holds the locks of the node's directories.
pub(crate) struct Stopped(Opened);

impl Stopped {
    /// Opens or begins it on a file system of this health; fails as a start does.
    pub(crate) fn open(broker: BrokerConfig, health: &DiskHealth) -> Result<Self> {
        opening::open(Arc::new(broker), health).map(Self)
    }

    /// What a start would serve.
    #[cfg(test)]
    pub(crate) fn image(&self) -> &super::Image {
        self.0.state.image()
    }

    /// The id for `topic`; `Invalid` where it cannot be made.
    pub(crate) fn admit(&self, topic: &NewTopic) -> Result<TopicId> {
        let id = store::random_topic_id()?;
        self.plan(topic, id).map(|_| id)
    }

    /// Makes `topic` durably, its partitions in these leader epochs.
    pub(crate) fn create(
        &mut self,
        topic: &NewTopic,
        id: TopicId,
        epochs: &[LeaderEpoch],
    ) -> Result<()> {
        let mut records = self.plan(topic, id)?;
        let [Record::TopicCreated { partitions, .. }] = &mut records[..] else {
            unreachable!("a topic is one record")
        };
        assert_eq!(partitions.len(), epochs.len(), "each partition has its epoch");
        partitions.iter_mut().zip(epochs).for_each(|(it, epoch)| it.leader_epoch = *epoch);
        opening::commit(&mut self.0.state, &mut self.0.store, &records)
    }

    /// Durably keeps the producer IDs below `next` from being handed out.
    pub(crate) fn reserve_producer_ids(&mut self, next: i64) -> Result<()> {
        if next <= self.0.state.image().next_producer_id() {
            return Ok(());
        }
        opening::commit(&mut self.0.state, &mut self.0.store, &[Record::ProducerIdsReserved(next)])
    }

    fn plan(&self, topic: &NewTopic, id: TopicId) -> Result<Vec<Record>> {
        let plan = self.0.state.plan(&Command::CreateTopic(topic.clone()), id);
        let refused = |refusal| Error::new(Kind::Invalid, format!("{}: {refusal}", topic.name));
        Ok(plan.map_err(refused)?.records)
    }
}
