//! Reads the state that a request is about to change.

use std::{
    collections::BTreeMap,
    pin::{Pin, pin},
    sync::Arc,
};

use millrace_engine::{
    group::{
        call::{Call, FetchOffsets, GroupResponse},
        share::call::DescribeOffsets,
    },
    io::race,
    meta::Image,
    notice::{self, Level},
    shard::{OrderedCall, calls, signal::Signal},
    types::{PartitionIndex, TopicPartition},
};

use crate::{
    handler::shared::{
        Broker, fan_out,
        metadata_commands::{Deadline, change_mirrors},
    },
    limits::{AUDIT_METADATA_WAIT_MS, AUDIT_OLD_OFFSETS},
};

/// Where the old values of a request are.
pub(in crate::handler) enum Reads {
    Nothing,
    Metadata,
    /// The offsets that a commit replaces.
    Commit(FetchOffsets),
    /// All offsets of these groups, of any kind.
    Groups(Vec<String>),
    /// The start offsets of these logs.
    Logs(Vec<(Arc<str>, i32)>),
}

/// Offsets by topic and partition.
#[derive(Default)]
pub(in crate::handler) struct Offsets {
    pub(in crate::handler) is_share_group: bool,
    pub(in crate::handler) topics: BTreeMap<Arc<str>, BTreeMap<i32, i64>>,
}

impl Offsets {
    /// A negative offset stands for none.
    fn of(all: impl IntoIterator<Item = (Arc<str>, i32, i64)>) -> Self {
        let mut offsets = Self::default();
        for (topic, partition, offset) in all.into_iter().filter(|it| it.2 >= 0) {
            offsets.topics.entry(topic).or_default().insert(partition, offset);
        }
        offsets
    }

    pub(in crate::handler) fn get(&self, topic: &str, partition: i32) -> Option<i64> {
        self.topics.get(topic)?.get(&partition).copied()
    }
}

/// The state before a request.
pub(in crate::handler) struct Before {
    pub(in crate::handler) image: Arc<Image>,
    pub(in crate::handler) log_level: Level,
    /// Only the groups that could be read.
    pub(in crate::handler) groups: BTreeMap<String, Offsets>,
    pub(in crate::handler) log_starts: Offsets,
}

impl Before {
    /// Reads the state, and then runs `serve`.
    pub(super) async fn read(
        broker: &Broker,
        reads: Reads,
        serve: Pin<&mut dyn Future<Output = ()>>,
    ) -> Self {
        let reads = if broker.image().is_auditing() { reads } else { Reads::Nothing };
        if matches!(reads, Reads::Metadata) && broker.image().is_replicated() {
            // This node may lack a change that another node has just confirmed.
            let deadline = Deadline::after(broker, AUDIT_METADATA_WAIT_MS);
            let _the_request_goes_on = change_mirrors(broker, Vec::new(), deadline).await;
        }
        let mut before = Self {
            image: broker.image(),
            log_level: notice::level(),
            groups: BTreeMap::new(),
            log_starts: Offsets::default(),
        };
        match reads {
            Reads::Nothing | Reads::Metadata => {}
            Reads::Groups(groups) => before.read_groups(broker, groups).await,
            Reads::Logs(logs) => before.log_starts = log_starts(broker, &before.image, logs).await,
            Reads::Commit(fetch) => {
                let group = fetch.group.clone();
                let placed = Signal::default();
                let mut reading = pin!(committed(broker, fetch, &placed));
                // The response waits for earlier commits, with which this one is to share an fsync.
                let early = race(reading.as_mut(), placed.wait()).await;
                serve.await;
                let offsets = if let Some(offsets) = early { offsets } else { reading.await };
                before.groups.extend(offsets.map(|it| (group, it)));
                return before;
            }
        }
        serve.await;
        before
    }

    async fn read_groups(&mut self, broker: &Broker, groups: Vec<String>) {
        let image = &*self.image;
        let mut count = 0;
        let take = |place: usize, offsets: Option<Offsets>| {
            count += offsets.iter().flat_map(|it| it.topics.values()).flatten().count();
            self.groups.extend(offsets.map(|it| (groups[place].clone(), it)));
            count < AUDIT_OLD_OFFSETS
        };
        fan_out::while_taken(&groups, |group| offsets_of(broker, image, group), take).await;
    }
}

async fn offsets_of(broker: &Broker, image: &Image, group: &str) -> Option<Offsets> {
    let describe = DescribeOffsets { group: group.to_owned(), partitions: None };
    let positions = broker.shard.ask_group(group, describe).await.ok()?;
    if positions.is_empty() {
        let fetch = FetchOffsets { group: group.to_owned(), ..FetchOffsets::default() };
        return committed(broker, fetch, &Signal::default()).await;
    }
    let starts = positions.iter().filter_map(|it| {
        let topic = image.topic_by_id(it.partition.topic)?;
        Some((topic.name.clone(), it.partition.partition.0, it.start().0))
    });
    Some(Offsets { is_share_group: true, ..Offsets::of(starts) })
}

/// Fires `placed` once no later call can overtake this one.
async fn committed(broker: &Broker, fetch: FetchOffsets, placed: &Signal) -> Option<Offsets> {
    let coordinator = broker.shard.coordinator_of(&fetch.group)?;
    let call = OrderedCall::new(&broker.shard, placed);
    let outcome = call.call_group(coordinator, Call::FetchOffsets(fetch)).await;
    let Ok(GroupResponse::Offsets(all)) = outcome else { return None };
    Some(Offsets::of(all.into_iter().map(|it| (it.topic, it.partition, it.offset))))
}

async fn log_starts(broker: &Broker, image: &Image, logs: Vec<(Arc<str>, i32)>) -> Offsets {
    let ask = async |(topic, index): (Arc<str>, i32)| {
        let (id, partition) = (image.topic(&topic)?.id, PartitionIndex(index));
        let log = TopicPartition { topic: id, partition };
        Some((topic, index, broker.shard.call(log, calls::Call::Earliest, 0).await.ok()?.offset))
    };
    Offsets::of(fan_out::answers(logs, &ask).await.into_iter().flatten())
}
