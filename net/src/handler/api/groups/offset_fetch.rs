//! OffsetFetch (key 9): the committed offsets of groups. A missing offset or group gives the offset
//! -1 and no error.

use std::{
    collections::{BTreeMap, HashMap},
    sync::Arc,
};

use millrace_engine::{
    group::call::{Call, Committed, FetchOffsets, GroupResponse, Outcome},
    meta::Image,
};

use super::{
    Broker, Context, TOPIC_IDS_SINCE, ask_when_ready, code_of_group_refusal,
    gather::{Weighed, gather},
    topic_of,
};
use crate::{
    handler::shared::{filled, wide_responses::on_pool},
    limits::ENCODED_IN_PLACE_BYTES,
    wire::{
        ErrorCode,
        typed::{
            offset_fetch::{
                OffsetFetchRequest, OffsetFetchRequestGroup, OffsetFetchRequestTopics,
                OffsetFetchResponse, OffsetFetchResponseGroup, OffsetFetchResponsePartition,
                OffsetFetchResponsePartitions, OffsetFetchResponseTopic, OffsetFetchResponseTopics,
            },
            uuid,
        },
    },
};

/// The first version whose answer has an error code for the whole.
pub(in crate::handler) const GROUP_ERROR_SINCE: i16 = 2;

/// From this version on a request may ask about several groups (KIP-709).
pub(in crate::handler) const MANY_GROUPS_SINCE: i16 = 8;

/// An offset, and whether it may be told: with `require_stable`, no open transaction may replace
/// it.
type Judged = (Committed, bool);

pub(in crate::handler) async fn offset_fetch(
    Context { broker, version, .. }: Context<'_>,
    request: OffsetFetchRequest,
) -> OffsetFetchResponse {
    let call = if request.require_stable { Call::FetchStableOffsets } else { Call::FetchOffsets };
    let groups =
        if version < MANY_GROUPS_SINCE { vec![only_group(request)] } else { once(request.groups) };
    let image = broker.image();
    let ask = |group| fetch(broker, &image, version, group, call);
    let (outcomes, _permit) = gather(&broker.describing, &groups, ask).await;
    let bytes: usize = outcomes.iter().flatten().flatten().map(Weighed::bytes).sum();
    let build = move || response(&image, version, &groups, outcomes);
    if bytes <= ENCODED_IN_PLACE_BYTES { build() } else { on_pool(broker.shard.env(), build).await }
}

fn response(
    image: &Image,
    version: i16,
    groups: &[OffsetFetchRequestGroup],
    outcomes: Vec<Option<Outcome>>,
) -> OffsetFetchResponse {
    let answer = |(group, outcome)| answer(image, version, group, outcome);
    let mut answers = groups.iter().zip(outcomes).map(answer);
    if version < MANY_GROUPS_SINCE {
        return answers.next().map(as_only_group).unwrap_or_default();
    }
    filled!(OffsetFetchResponse { groups: answers.collect() })
}

/// Each group once, with all that is asked about it: an answer grows with the groups that there
/// are. Clients find theirs by its id.
fn once(groups: Vec<OffsetFetchRequestGroup>) -> Vec<OffsetFetchRequestGroup> {
    let mut places = HashMap::<String, usize>::new();
    let mut merged: Vec<OffsetFetchRequestGroup> = Vec::new();
    for group in groups {
        let place = *places.entry(group.group_id.to_string()).or_insert(merged.len());
        let Some(first) = merged.get_mut(place) else {
            merged.push(group);
            continue;
        };
        // Without topics it is about all of them.
        first.topics = first.topics.take().zip(group.topics).map(|(mut topics, more)| {
            topics.extend(more);
            topics
        });
    }
    merged
}

/// The group of an older request, as newer ones name it.
fn only_group(request: OffsetFetchRequest) -> OffsetFetchRequestGroup {
    let topics = request.topics.map(|topics| {
        let topics = topics.into_iter().map(|topic| {
            filled!(OffsetFetchRequestTopics {
                name: topic.name,
                partition_indexes: topic.partition_indexes,
            })
        });
        topics.collect()
    });
    filled!(OffsetFetchRequestGroup { group_id: request.group_id, topics: topics })
}

/// The answer to an older request.
fn as_only_group(group: OffsetFetchResponseGroup) -> OffsetFetchResponse {
    let topics = group.topics.into_iter().map(|topic| {
        let partitions = topic.partitions.into_iter().map(|partition| {
            filled!(OffsetFetchResponsePartition {
                partition_index: partition.partition_index,
                committed_offset: partition.committed_offset,
                committed_leader_epoch: partition.committed_leader_epoch,
                metadata: partition.metadata,
                error_code: partition.error_code,
            })
        });
        filled!(OffsetFetchResponseTopic { name: topic.name, partitions: partitions.collect() })
    });
    filled!(OffsetFetchResponse { error_code: group.error_code, topics: topics.collect() })
}

/// Asks for the offsets of all partitions that `group` names, but for those of unknown ids.
async fn fetch(
    broker: &Broker,
    image: &Image,
    version: i16,
    group: &OffsetFetchRequestGroup,
    call: fn(FetchOffsets) -> Call,
) -> Outcome {
    let partitions = group.topics.as_ref().map(|topics| {
        let named =
            topics.iter().filter_map(|topic| Some((name_of(image, version, topic)?, topic)));
        let each = named.flat_map(|(name, topic)| {
            topic.partition_indexes.iter().map(move |index| (name.clone(), *index))
        });
        each.collect()
    });
    // Only from version 9 on can one say who asks, and who does not say is believed.
    let says_who = group.member_id.is_some() || group.member_epoch >= 0;
    let member_id = group.member_id.as_ref().map(ToString::to_string).unwrap_or_default();
    let member = says_who.then_some((member_id, group.member_epoch));
    let fetch = FetchOffsets { group: group.group_id.to_string(), partitions, member };
    ask_when_ready(broker, call(fetch)).await
}

/// Under which name a group has offsets of a topic; it may have them though the topic is gone.
fn name_of(image: &Image, version: i16, topic: &OffsetFetchRequestTopics) -> Option<Arc<str>> {
    match topic_of(image, version, &topic.name, topic.topic_id) {
        Ok(known) => Some(known.name.clone()),
        Err(_) if version >= TOPIC_IDS_SINCE => None,
        Err(_) => Some(topic.name.as_str().into()),
    }
}

/// What is answered about one group; without an outcome there was no room for it.
fn answer(
    image: &Image,
    version: i16,
    group: &OffsetFetchRequestGroup,
    outcome: Option<Outcome>,
) -> OffsetFetchResponseGroup {
    let offsets = match outcome {
        Some(Ok(GroupResponse::Offsets(offsets))) => {
            offsets.into_iter().map(|it| (it, true)).collect()
        }
        Some(Ok(GroupResponse::StableOffsets(offsets))) => offsets,
        Some(Ok(_)) => return refused(version, group, ErrorCode::UnknownServerError),
        Some(Err(refusal)) => return refused(version, group, code_of_group_refusal(&refusal)),
        None => return refused(version, group, ErrorCode::InvalidRequest),
    };
    let topics = match &group.topics {
        Some(topics) => asked_for(image, version, topics, offsets),
        None => all(image, version, offsets),
    };
    filled!(OffsetFetchResponseGroup { group_id: group.group_id.clone(), topics: topics })
}

/// `offsets` in the order in which they were asked for.
fn asked_for(
    image: &Image,
    version: i16,
    topics: &[OffsetFetchRequestTopics],
    offsets: Vec<Judged>,
) -> Vec<OffsetFetchResponseTopics> {
    let mut offsets = offsets.into_iter();
    let answer = |topic: &OffsetFetchRequestTopics| {
        let is_known = name_of(image, version, topic).is_some();
        let partitions = topic.partition_indexes.iter().map(|index| {
            if !is_known {
                return missing(*index, ErrorCode::UnknownTopicId);
            }
            let offset = offsets.next();
            offset.map_or_else(|| missing(*index, ErrorCode::UnknownServerError), found)
        });
        filled!(OffsetFetchResponseTopics {
            name: topic.name.clone(),
            topic_id: topic.topic_id,
            partitions: partitions.collect(),
        })
    };
    topics.iter().map(answer).collect()
}

/// All `offsets` of a group by topic. Where topics go by id, one that is gone has none.
fn all(image: &Image, version: i16, offsets: Vec<Judged>) -> Vec<OffsetFetchResponseTopics> {
    let mut topics: BTreeMap<Arc<str>, Vec<Judged>> = BTreeMap::new();
    for offset in offsets {
        topics.entry(offset.0.topic.clone()).or_default().push(offset);
    }
    let is_told = |name: &Arc<str>| version < TOPIC_IDS_SINCE || image.topic(name).is_some();
    let told = topics.into_iter().filter(|(name, _)| is_told(name));
    let answers = told.map(|(name, offsets)| {
        filled!(OffsetFetchResponseTopics {
            topic_id: image.topic(&name).map(|topic| uuid(topic.id)).unwrap_or_default(),
            name: (&*name).into(),
            partitions: offsets.into_iter().map(found).collect(),
        })
    });
    answers.collect()
}

fn found((offset, is_stable): Judged) -> OffsetFetchResponsePartitions {
    if !is_stable {
        return missing(offset.partition, ErrorCode::UnstableOffsetCommit);
    }
    filled!(OffsetFetchResponsePartitions {
        partition_index: offset.partition,
        committed_offset: offset.offset,
        committed_leader_epoch: offset.leader_epoch,
        metadata: Some((&*offset.metadata).into()),
    })
}

fn missing(partition_index: i32, error: ErrorCode) -> OffsetFetchResponsePartitions {
    filled!(OffsetFetchResponsePartitions {
        partition_index: partition_index,
        committed_offset: -1,
        committed_leader_epoch: -1,
        metadata: Some("".into()),
        error_code: error.code(),
    })
}

/// An error for a whole group; before there was a field for it, of each partition asked for.
fn refused(
    version: i16,
    group: &OffsetFetchRequestGroup,
    error: ErrorCode,
) -> OffsetFetchResponseGroup {
    let group_id = group.group_id.clone();
    if version >= GROUP_ERROR_SINCE {
        return filled!(OffsetFetchResponseGroup { group_id: group_id, error_code: error.code() });
    }
    let topics = group.topics.iter().flatten().map(|topic| {
        let partitions = topic.partition_indexes.iter().map(|index| missing(*index, error));
        filled!(OffsetFetchResponseTopics {
            name: topic.name.clone(),
            partitions: partitions.collect(),
        })
    });
    filled!(OffsetFetchResponseGroup { group_id: group_id, topics: topics.collect() })
}
