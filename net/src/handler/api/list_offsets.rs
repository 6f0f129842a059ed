//! ListOffsets (key 2): the earliest and latest offsets, and lookups by timestamp.

use std::time::Duration;

use millrace_engine::{
    io::{Clock, Spawn, race},
    shard::{
        TierOffset,
        calls::{Call, CallResponse, Replica},
        failure::Failure,
        join::Join,
    },
    types::{PartitionIndex, TopicPartition},
};

use crate::{
    handler::shared::{
        Broker, Context, DEBUGGING_CONSUMER,
        duplicates::repeated,
        errors::{code_of_failure, epoch_error},
        fan_out::by_topic,
        filled,
    },
    limits::BUCKET_LIST_OFFSETS_WAIT,
    wire::{
        ErrorCode,
        typed::list_offsets::{
            ListOffsetsPartition, ListOffsetsPartitionResponse, ListOffsetsRequest,
            ListOffsetsResponse, ListOffsetsTopicResponse,
        },
    },
};

/// Older versions have no field for the leader epoch (KIP-320).
const LEADER_EPOCH_SINCE: i16 = 4;

/// Clients of older versions do not know OFFSET_NOT_AVAILABLE (KIP-207).
const NOT_AVAILABLE_SINCE: i16 = 5;

/// What a timestamp asks for: the special ones are negative (KIP-79, 734, 405, 1005, 1023).
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Wanted {
    Ask(Call),
    Tier(TierOffset),
    /// Too new for the request's version, or no known number.
    Unsupported,
}

/// What all lookups of a request share.
#[derive(Clone, Copy)]
struct Terms {
    replica: Replica,
    began_ns: u64,
}

fn wanted(version: i16, timestamp: i64, read_committed: bool) -> Wanted {
    let since = |first: i16, wanted| if version >= first { wanted } else { Wanted::Unsupported };
    match timestamp {
        -1 if read_committed => Wanted::Ask(Call::LatestStable),
        -1 => Wanted::Ask(Call::Latest),
        -2 => Wanted::Ask(Call::Earliest),
        -3 if read_committed => since(7, Wanted::Ask(Call::StableMaxTimestamp)),
        -3 => since(7, Wanted::Ask(Call::MaxTimestamp)),
        -4 => since(8, Wanted::Tier(TierOffset::EarliestLocal)),
        -5 => since(9, Wanted::Tier(TierOffset::LatestTiered)),
        -6 => since(11, Wanted::Tier(TierOffset::EarliestPendingUpload)),
        time if time >= 0 && read_committed => Wanted::Ask(Call::StableAtTimestamp),
        time if time >= 0 => Wanted::Ask(Call::AtTimestamp),
        _ => Wanted::Unsupported,
    }
}

pub(in crate::handler) async fn list_offsets(
    Context { broker, version, .. }: Context<'_>,
    request: ListOffsetsRequest,
) -> ListOffsetsResponse {
    let named = request.topics.iter().flat_map(|topic| {
        topic.partitions.iter().map(|partition| (&*topic.name, partition.partition_index))
    });
    let twice = repeated(named.clone());
    broker.await_incoming(named).await;
    let read_committed = request.isolation_level == 1;
    let replica = match request.replica_id {
        DEBUGGING_CONSUMER => Replica::Any,
        _ => Replica::Leader,
    };
    let terms = Terms { replica, began_ns: broker.shard.env().monotonic_ns() };
    let ask = async |(topic, partition): (&str, &ListOffsetsPartition)| {
        if twice.contains(&(topic, partition.partition_index)) {
            return answer(partition, ErrorCode::InvalidRequest);
        }
        let wanted = wanted(version, partition.timestamp, read_committed);
        let mut found = find(broker, version, topic, partition, wanted, terms).await;
        if version < LEADER_EPOCH_SINCE {
            found.leader_epoch = -1;
        }
        found
    };
    let named = request.topics.iter().map(|topic| (topic.name.as_str(), &topic.partitions[..]));
    let found = by_topic(named, ask).await;
    let topics = request.topics.iter().zip(found).map(|(topic, partitions)| {
        filled!(ListOffsetsTopicResponse { name: topic.name.clone(), partitions: partitions })
    });
    filled!(ListOffsetsResponse { topics: topics.collect() })
}

async fn find(
    broker: &Broker,
    version: i16,
    topic: &str,
    partition: &ListOffsetsPartition,
    wanted: Wanted,
    terms: Terms,
) -> ListOffsetsPartitionResponse {
    let image = broker.image();
    let index = PartitionIndex(partition.partition_index);
    let known = image.topic(topic).and_then(|topic| Some((topic.id, topic.partition(index)?)));
    let Some((id, state)) = known else {
        return answer(partition, ErrorCode::UnknownTopicOrPartition);
    };
    if let Some(error) = epoch_error(partition.current_leader_epoch, state.leader_epoch) {
        return answer(partition, error);
    }
    let key = TopicPartition { topic: id, partition: index };
    let is_tiered = || image.topic_by_id(id).is_some_and(|topic| image.is_tiered(topic));
    let is_local = matches!(
        wanted,
        Wanted::Ask(Call::Latest | Call::LatestStable)
            | Wanted::Tier(TierOffset::EarliestLocal)
            | Wanted::Unsupported
    );
    let found = match wanted {
        _ if !is_local && is_tiered() => {
            Box::pin(find_in_time(broker, key, wanted, partition.timestamp, terms)).await
        }
        Wanted::Ask(call) => {
            terms.replica.call(&broker.shard, key, call, partition.timestamp).await
        }
        Wanted::Tier(offset @ TierOffset::EarliestLocal) => {
            terms.replica.tier_offset(&broker.shard, key, offset).await
        }
        Wanted::Tier(_) => return answer(partition, ErrorCode::None),
        Wanted::Unsupported => return answer(partition, ErrorCode::UnsupportedVersion),
    };
    match found {
        Ok(found) => filled!(ListOffsetsPartitionResponse {
            partition_index: partition.partition_index,
            timestamp: found.timestamp_ms,
            offset: found.offset,
            leader_epoch: found.leader_epoch,
        }),
        Err(failure) => answer(partition, code_of(version, failure)),
    }
}

/// A look-up that may wait for the bucket. All those of a request share one time limit. One that
/// is under way then goes on, because it may be reading the disk.
async fn find_in_time(
    broker: &Broker,
    key: TopicPartition,
    wanted: Wanted,
    timestamp: i64,
    Terms { replica, began_ns }: Terms,
) -> Result<CallResponse, Failure> {
    let env = broker.shard.env();
    let spent = Duration::from_nanos(env.monotonic_ns() - began_ns);
    let left = BUCKET_LIST_OFFSETS_WAIT.checked_sub(spent).ok_or(Failure::Busy)?;
    let (shard, join) = (broker.shard.clone(), Join::new(1));
    let slot = join.slot(0);
    env.spawn(async move {
        slot.fulfil(match wanted {
            Wanted::Ask(call) => replica.call(&shard, key, call, timestamp).await,
            Wanted::Tier(offset) => replica.tier_offset(&shard, key, offset).await,
            Wanted::Unsupported => Err(Failure::Invalid),
        });
    });
    let found = race(join.wait(), env.sleep(left)).await;
    found.and_then(|mut all| all.pop()?).unwrap_or(Err(Failure::Busy))
}

/// As [`code_of_failure`]; but for an offset that is not known now, though it may be soon, clients
/// have a code that makes them ask again.
fn code_of(version: i16, failure: Failure) -> ErrorCode {
    match failure {
        Failure::Busy if version >= NOT_AVAILABLE_SINCE => ErrorCode::OffsetNotAvailable,
        Failure::Busy => ErrorCode::LeaderNotAvailable,
        other => code_of_failure(other),
    }
}

fn answer(partition: &ListOffsetsPartition, error: ErrorCode) -> ListOffsetsPartitionResponse {
    filled!(ListOffsetsPartitionResponse {
        partition_index: partition.partition_index,
        error_code: error.code(),
        timestamp: -1,
        offset: -1,
        leader_epoch: -1,
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn what_is_not_known_now_is_asked_for_again() {
        assert_eq!(code_of(4, Failure::Busy), ErrorCode::LeaderNotAvailable);
        for version in [5, 11] {
            assert_eq!(code_of(version, Failure::Busy), ErrorCode::OffsetNotAvailable);
        }
        assert_eq!(code_of(11, Failure::NotOwner), ErrorCode::NotLeaderOrFollower);
        assert_eq!(code_of(11, Failure::Full), ErrorCode::KafkaStorageError);
    }

    #[test]
    fn special_timestamps_are_known_from_their_version_on() {
        assert_eq!(wanted(1, -1, false), Wanted::Ask(Call::Latest));
        assert_eq!(wanted(2, -1, true), Wanted::Ask(Call::LatestStable));
        assert_eq!(wanted(6, -3, false), Wanted::Unsupported);
        assert_eq!(wanted(7, -3, false), Wanted::Ask(Call::MaxTimestamp));
        assert_eq!(wanted(8, -4, false), Wanted::Tier(TierOffset::EarliestLocal));
        assert_eq!(wanted(9, -5, false), Wanted::Tier(TierOffset::LatestTiered));
        assert_eq!(wanted(10, -6, false), Wanted::Unsupported);
        assert_eq!(wanted(11, -7, false), Wanted::Unsupported);
        assert_eq!(wanted(1, 0, false), Wanted::Ask(Call::AtTimestamp));
    }
}
