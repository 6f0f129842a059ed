//! The metadata of a stopped node, to which an import adds topics whose partitions exist already.

use std::sync::Arc;

use super::{
    image::state::State,
    local::LocalMetadata,
    plans::command::{Command, NewTopic},
    records::{levels::FORMAT_LEVEL, record::Record, registration::Registration},
    store::{self, opening},
};
use crate::{
    config::BrokerConfig,
    error::{Error, Kind, Result},
    io::health::DiskHealth,
    types::{LeaderEpoch, TopicId},
};

/// The quorum of a stopped node that is its only member.
pub(crate) trait StoppedQuorum: Send + Sync {
    fn state(&self) -> &State;
    /// Makes `records` durable, and then part of the state.
    fn commit(&mut self, local: &LocalMetadata, records: &[Record]) -> Result<()>;
}

/// Holds the locks of the node's directories.
pub(crate) struct Stopped {
    local: LocalMetadata,
    quorum: Option<Box<dyn StoppedQuorum>>,
}

impl Stopped {
    /// Opens or begins a single node's on a file system of this health; fails as a start does.
    #[cfg(test)]
    pub(crate) fn open(broker: BrokerConfig, health: &DiskHealth) -> Result<Self> {
        let local = LocalMetadata(opening::open(Arc::new(broker), health)?);
        Ok(Self { local, quorum: None })
    }

    /// Opens or begins the metadata, and opens a member's quorum with `open_quorum`.
    pub(crate) fn open_with<Q: StoppedQuorum + 'static>(
        broker: BrokerConfig,
        health: &DiskHealth,
        open_quorum: fn(Arc<BrokerConfig>, &LocalMetadata) -> Result<Q>,
    ) -> Result<Self> {
        let broker = Arc::new(broker);
        let local = LocalMetadata(opening::open_as(broker.clone(), health, None, FORMAT_LEVEL)?);
        let quorum = local.is_member().then(|| open_quorum(broker, &local)).transpose()?;
        Ok(Self { local, quorum: quorum.map(|it| Box::new(it) as Box<dyn StoppedQuorum>) })
    }

    fn state(&self) -> &State {
        self.quorum.as_ref().map_or(&self.local.0.state, |quorum| quorum.state())
    }

    fn commit(&mut self, records: &[Record]) -> Result<()> {
        match &mut self.quorum {
            Some(quorum) => quorum.commit(&self.local, records),
            None => opening::commit(&mut self.local.0.state, &mut self.local.0.store, records),
        }
    }

    /// What a start would serve.
    #[cfg(test)]
    pub(crate) fn image(&self) -> &super::Image {
        self.state().image()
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
        self.commit(&records)
    }

    /// Durably keeps the producer IDs below `next` from being handed out.
    pub(crate) fn reserve_producer_ids(&mut self, next: i64) -> Result<()> {
        if next <= self.state().image().next_producer_id() {
            return Ok(());
        }
        self.commit(&[Record::ProducerIdsReserved(next)])
    }

    fn plan(&self, topic: &NewTopic, id: TopicId) -> Result<Vec<Record>> {
        // A stopped member is fenced, and a fenced broker gets no replicas.
        let unfenced = |it: &Registration| Registration { is_fenced: false, ..it.clone() };
        let brokers = self.state().image().brokers().map(unfenced).map(Record::BrokerChanged);
        let state = self.state().with_committed(&brokers.collect::<Vec<_>>())?;
        let plan = state.plan(&Command::CreateTopic(topic.clone()), &mut |_| Ok(id));
        let refused = |refusal| Error::new(Kind::Invalid, format!("{}: {refusal}", topic.name));
        Ok(plan.map_err(refused)?.records)
    }
}
