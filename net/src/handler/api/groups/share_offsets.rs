//! DescribeShareGroupOffsets (key 90), AlterShareGroupOffsets (key 91) and DeleteShareGroupOffsets
//! (key 92).

use std::{
    cell::RefCell,
    collections::{BTreeMap, BTreeSet},
};

use millrace_engine::{
    group::share::call::{DeleteOffsets, DescribeOffsets, Position, ResetOffsets},
    io::{Clock, race},
    limits::SHARE_STATE_TIMEOUT,
    meta::Image,
    types::{LeaderEpoch, Offset, PartitionIndex, TopicId, TopicPartition},
};

use super::{
    Broker, Context, OffsetWriter,
    gather::{Weighed, gather},
    share::{Failed, ask_share, failed, gathered},
};
use crate::{
    handler::shared::{Steps, fan_out, filled},
    wire::{
        ErrorCode, queues,
        typed::{
            alter_share_group_offsets::{
                AlterShareGroupOffsetsRequest, AlterShareGroupOffsetsResponse,
                AlterShareGroupOffsetsResponsePartition as AlteredPartition,
                AlterShareGroupOffsetsResponseTopic as AlteredTopic,
            },
            delete_share_group_offsets::{
                DeleteShareGroupOffsetsRequest, DeleteShareGroupOffsetsResponse,
                DeleteShareGroupOffsetsResponseTopic as DeletedTopic,
            },
            describe_share_group_offsets::{
                DescribeShareGroupOffsetsRequest, DescribeShareGroupOffsetsRequestGroup as Wanted,
                DescribeShareGroupOffsetsResponse,
                DescribeShareGroupOffsetsResponseGroup as DescribedGroup,
                DescribeShareGroupOffsetsResponsePartition as DescribedPartition,
                DescribeShareGroupOffsetsResponseTopic as DescribedTopic,
            },
            uuid,
        },
    },
};

/// From this version on, the response has the lag (KIP-1226).
const LAG_SINCE: i16 = 1;

const NO_PARTITION: &str = "This server does not host this topic-partition.";

/// The log start, the high watermark and the cause of a stall, from each leader that has responded.
type Bounds = BTreeMap<TopicPartition, (Offset, Offset, Option<String>)>;

impl Weighed for Vec<Position> {
    fn bytes(&self) -> usize {
        self.iter().map(|position| size_of::<DescribedPartition>() + position.bytes()).sum()
    }
}

fn id_of(image: &Image, topic: &str) -> TopicId {
    image.topic(topic).map_or(TopicId::NONE, |topic| topic.id)
}

fn partition_of(image: &Image, topic: &str, index: i32) -> Option<TopicPartition> {
    let (topic, partition) = (image.topic(topic)?, PartitionIndex(index));
    topic.partition(partition).map(|_| TopicPartition { topic: topic.id, partition })
}

/// The partition's leader epoch, unless its records have the epochs of a mirror's source.
fn own_epoch(image: &Image, id: TopicPartition) -> Option<LeaderEpoch> {
    let state = image.topic_by_id(id.topic)?.partition(id.partition)?;
    (!image.mirror_state(id.topic).awaits_cut_over()).then_some(state.leader_epoch)
}

fn unknown(text: &str) -> Failed {
    (ErrorCode::UnknownTopicOrPartition.code(), Some(text.into()))
}

pub(in crate::handler) async fn describe_share_group_offsets(
    Context { broker, version, .. }: Context<'_>,
    request: DescribeShareGroupOffsetsRequest,
) -> DescribeShareGroupOffsetsResponse {
    let image = &*broker.image();
    let ask = async |wanted: &Wanted| {
        let partitions = wanted.topics.as_ref().map(|topics| {
            let named = topics.iter().flat_map(|topic| {
                topic.partitions.iter().filter_map(|at| partition_of(image, &topic.topic_name, *at))
            });
            named.collect()
        });
        let group = wanted.group_id.to_string();
        let request = filled!(DescribeOffsets { group: group, partitions: partitions });
        ask_share(broker, &wanted.group_id, request).await
    };
    let (mut bounds, mut refused) = (Bounds::new(), Vec::new());
    if version >= LAG_SINCE {
        // The snapshots are read twice, so that none is held while leaders are awaited.
        let outcomes = gather(&broker.describing, &request.groups, &ask).await.0;
        let found = outcomes.into_iter().enumerate().filter_map(|(at, outcome)| {
            outcome?.map_err(|refusal| refused.push((at, refusal))).ok()
        });
        let group = match &request.groups[..] {
            [only] if queues::TAG.is_in(&request.unknown_tagged_fields) => Some(&*only.group_id),
            _ => None,
        };
        bounds = bounds_of(broker, found.flatten().map(|it| it.partition).collect(), group).await;
    }
    let (mut outcomes, _permit) = gather(&broker.describing, &request.groups, &ask).await;
    // A group that has loaded since the first read would have no lag, so its client must retry.
    for (at, refusal) in refused {
        outcomes[at] = Some(Err(refusal));
    }
    let groups = request.groups.iter().zip(outcomes).map(|(wanted, outcome)| {
        let mut group = filled!(DescribedGroup { group_id: wanted.group_id.clone() });
        match gathered(outcome) {
            Ok(positions) => group.topics = described(image, wanted, &positions, &bounds),
            Err(failed) => (group.error_code, group.error_message) = failed,
        }
        group
    });
    let groups = Steps::new(broker.shard.env()).collect(groups, |it| it.topics.len()).await;
    filled!(DescribeShareGroupOffsetsResponse { groups: groups })
}

/// A silent leader costs one timeout, however many partitions it has.
async fn bounds_of(
    broker: &Broker,
    partitions: BTreeSet<TopicPartition>,
    group: Option<&str>,
) -> Bounds {
    let bounds = RefCell::new(Bounds::new());
    let ask = async |id| {
        let found = broker.shard.log_bounds(id, group).await;
        bounds.borrow_mut().extend(found.map(|found| (id, found)));
    };
    race(fan_out::answers(partitions, &ask), broker.shard.env().sleep(SHARE_STATE_TIMEOUT)).await;
    bounds.into_inner()
}

/// `positions` are sorted. As in Kafka, a partition without one is no error, even if it is unknown.
fn described(
    image: &Image,
    wanted: &Wanted,
    positions: &[Position],
    bounds: &Bounds,
) -> Vec<DescribedTopic> {
    let known = |it: &Position| {
        let bounds = bounds.get(&it.partition);
        let stall = bounds.and_then(|(.., stall)| stall.as_deref());
        filled!(DescribedPartition {
            partition_index: it.partition.partition.0,
            start_offset: it.start().0,
            leader_epoch: it.leader_epoch.0,
            lag: bounds.map_or(-1, |(start, end, _)| it.lag(*start, *end)),
            unknown_tagged_fields: stall.map(queues::encode_cause).unwrap_or_default(),
        })
    };
    let topic = |name: &str, partitions| {
        let id = uuid(id_of(image, name));
        filled!(DescribedTopic { topic_name: name.into(), topic_id: id, partitions: partitions })
    };
    let Some(topics) = &wanted.topics else {
        let by_topic = positions.chunk_by(|one, next| one.partition.topic == next.partition.topic);
        let topics = by_topic.filter_map(|positions| {
            let name = &image.topic_by_id(positions[0].partition.topic)?.name;
            Some(topic(name, positions.iter().map(known).collect()))
        });
        return topics.collect();
    };
    let named = |name: &str, index: i32| {
        let id = partition_of(image, name, index);
        match positions.binary_search_by_key(&id, |it| Some(it.partition)) {
            Ok(at) => known(&positions[at]),
            Err(_) => filled!(DescribedPartition { partition_index: index, start_offset: -1 }),
        }
    };
    let topics = topics.iter().map(|it| {
        topic(&it.topic_name, it.partitions.iter().map(|at| named(&it.topic_name, *at)).collect())
    });
    topics.collect()
}

pub(in crate::handler) async fn alter_share_group_offsets(
    Context { broker, client_id, .. }: Context<'_>,
    request: AlterShareGroupOffsetsRequest,
) -> AlterShareGroupOffsetsResponse {
    let writer = OffsetWriter::of(client_id);
    let (image, unknown) = (broker.image(), unknown(NO_PARTITION));
    let mut reset = filled!(ResetOffsets { group: request.group_id.to_string() });
    let topics = request.topics.iter().map(|topic| {
        let partitions = topic.partitions.iter().map(|it| {
            let mut altered = filled!(AlteredPartition { partition_index: it.partition_index });
            match partition_of(&image, &topic.topic_name, it.partition_index) {
                Some(id) => reset.starts.push((id, Offset(it.start_offset))),
                None => (altered.error_code, altered.error_message) = unknown.clone(),
            }
            altered
        });
        filled!(AlteredTopic {
            topic_name: topic.topic_name.clone(),
            topic_id: uuid(id_of(&image, &topic.topic_name)),
            partitions: partitions.collect(),
        })
    });
    let (topics, mut response) = (topics.collect(), AlterShareGroupOffsetsResponse::default());
    let epochs = reset.starts.iter().filter_map(|(id, _)| Some((*id, own_epoch(&image, *id)?)));
    reset.leader_epochs.extend(epochs);
    if let Err(code) = reset.starts.iter().try_for_each(|it| writer.check(&image, it.0.topic)) {
        response.error_code = code.code();
        return response;
    }
    match ask_share(broker, &request.group_id, reset).await {
        Ok(()) => response.responses = topics,
        Err(refusal) => (response.error_code, response.error_message) = failed(&refusal),
    }
    response
}

pub(in crate::handler) async fn delete_share_group_offsets(
    Context { broker, client_id, .. }: Context<'_>,
    request: DeleteShareGroupOffsetsRequest,
) -> DeleteShareGroupOffsetsResponse {
    let writer = OffsetWriter::of(client_id);
    let image = broker.image();
    let topics = request.topics.iter().map(|it| id_of(&image, &it.topic_name)).collect();
    let delete = filled!(DeleteOffsets { group: request.group_id.to_string(), topics: topics });
    let mut response = DeleteShareGroupOffsetsResponse::default();
    if let Err(code) = delete.topics.iter().try_for_each(|it| writer.check(&image, *it)) {
        response.error_code = code.code();
        return response;
    }
    let deleted = match ask_share(broker, &request.group_id, delete).await {
        Ok(deleted) => deleted,
        Err(refusal) => {
            (response.error_code, response.error_message) = failed(&refusal);
            return response;
        }
    };
    let (no_topic, no_state) =
        (unknown(NO_PARTITION), unknown("There is no offset information to delete."));
    response.responses.extend(request.topics.into_iter().map(|named| {
        let mut topic = filled!(DeletedTopic { topic_name: named.topic_name });
        match id_of(&image, &topic.topic_name) {
            id if deleted.contains(&id) => topic.topic_id = uuid(id),
            TopicId::NONE => (topic.error_code, topic.error_message) = no_topic.clone(),
            _ => (topic.error_code, topic.error_message) = no_state.clone(),
        }
        topic
    }));
    response
}
