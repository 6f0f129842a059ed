//! Holds a request for the moment in which this node lags behind a planned leader change.

use std::sync::atomic::Ordering;

use millrace_engine::{
    io::{Clock, race, runtime::RealEnv},
    limits::METADATA_HOLD,
    shard::{Handover, Handovers},
    types::{PartitionIndex, TopicId, TopicPartition},
};

use super::{Broker, cluster::HOLD_POLL};
use crate::wire::Item;

impl Broker {
    pub(crate) fn handovers(&self) -> Handovers<'_, RealEnv> {
        Handovers::of(&self.shard)
    }

    /// The change that may give this node one of the partitions of a Produce or a Fetch request.
    pub(in crate::handler) fn incoming_among<'a, P>(
        &self,
        items: impl Iterator<Item = Item<'a, P>>,
        index: impl Fn(&P) -> i32,
    ) -> Option<Handover> {
        if self.handovers().is_calm() {
            return None;
        }
        let (image, mut topic) = (self.image(), TopicId::NONE);
        for item in items {
            match item {
                Item::Topic(it) => topic = image.topic(&it.name).map_or(it.topic_id, |it| it.id),
                Item::Partition(it) => {
                    let id = TopicPartition { topic, partition: PartitionIndex(index(&it)) };
                    if let Some(handover) = self.handovers().incoming(id) {
                        return Some(handover);
                    }
                }
            }
        }
        None
    }

    /// Waits for the change that may give this node one of these partitions, if there is one.
    pub(in crate::handler) async fn await_incoming<'a>(
        &self,
        mut named: impl Iterator<Item = (&'a str, i32)>,
    ) {
        if self.handovers().is_calm() {
            return;
        }
        let incoming = |(name, index)| {
            let topic = self.image().topic(name)?.id;
            self.handovers().incoming(TopicPartition { topic, partition: PartitionIndex(index) })
        };
        await_handover(named.find_map(incoming)).await;
    }

    /// Whether the node has metadata that this shard has not seen. Another shard may have refused a
    /// request for it, and a leader hint would then name this node again.
    pub(in crate::handler) fn lags_behind_node(&self) -> bool {
        self.image().version() < self.published.load(Ordering::Acquire)
    }

    /// Waits briefly for that metadata.
    pub(in crate::handler) async fn catch_up(&self) {
        let (env, version) = (self.shard.env(), self.published.load(Ordering::Acquire));
        let caught_up = async {
            while self.image().version() < version {
                env.sleep(HOLD_POLL).await;
            }
        };
        race(caught_up, env.sleep(METADATA_HOLD)).await;
    }
}

pub(in crate::handler) async fn await_handover(handover: Option<Handover>) {
    if let Some(handover) = handover {
        handover.over().await;
    }
}
