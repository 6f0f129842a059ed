//! The members and the offsets of share groups.

use millrace_net::wire::{
    ApiKey, ErrorCode,
    typed::{
        alter_share_group_offsets::AlterShareGroupOffsetsRequest,
        delete_share_group_offsets::DeleteShareGroupOffsetsRequest,
        describe_share_group_offsets::DescribeShareGroupOffsetsRequest,
        share_group_describe::ShareGroupDescribeRequest,
        share_group_heartbeat::ShareGroupHeartbeatRequest,
    },
};

use super::{Exchange, Stage, filled, read, stage::RECORDS, whole_or_parts};
use crate::share_groups::{deleting, describing_offsets, joining, resetting};

/// A share group with one member.
const SHARING: &str = "shown-sharing";
/// A share group without members.
const IDLE: &str = "shown-idle";

pub(super) const EXCHANGES: &[Exchange] = &[
    Exchange {
        key: ApiKey::ShareGroupHeartbeat,
        request: |stage, version| stage.frame(version, &joining(SHARING, "only", &[RECORDS])),
        codes: |answer, version| {
            read::<ShareGroupHeartbeatRequest>(answer, version, |it| vec![it.error_code])
        },
        expected: ErrorCode::None,
    },
    Exchange {
        key: ApiKey::ShareGroupDescribe,
        request: describe,
        codes: |answer, version| {
            read::<ShareGroupDescribeRequest>(answer, version, |it| {
                it.groups.iter().map(|group| group.error_code).collect()
            })
        },
        expected: ErrorCode::None,
    },
    Exchange {
        key: ApiKey::DescribeShareGroupOffsets,
        request: |stage, version| {
            stage.ask(0, &resetting(IDLE, RECORDS, &[0]), |_| ());
            stage.frame(version, &describing_offsets(IDLE, Some((RECORDS, &[0]))))
        },
        codes: |answer, version| {
            read::<DescribeShareGroupOffsetsRequest>(answer, version, |it| {
                let codes = it.groups.iter().flat_map(|group| {
                    let partitions = group.topics.iter().flat_map(|topic| &topic.partitions);
                    whole_or_parts(group.error_code, partitions.map(|it| it.error_code))
                });
                codes.collect()
            })
        },
        expected: ErrorCode::None,
    },
    Exchange {
        key: ApiKey::AlterShareGroupOffsets,
        request: |stage, version| stage.frame(version, &resetting(IDLE, RECORDS, &[0])),
        codes: |answer, version| {
            read::<AlterShareGroupOffsetsRequest>(answer, version, |it| {
                let partitions = it.responses.iter().flat_map(|topic| &topic.partitions);
                whole_or_parts(it.error_code, partitions.map(|it| it.error_code))
            })
        },
        expected: ErrorCode::None,
    },
    Exchange {
        key: ApiKey::DeleteShareGroupOffsets,
        request: |stage, version| {
            stage.ask(0, &resetting(IDLE, RECORDS, &[0]), |_| ());
            stage.frame(version, &deleting(IDLE, &[RECORDS]))
        },
        codes: |answer, version| {
            read::<DeleteShareGroupOffsetsRequest>(answer, version, |it| {
                whole_or_parts(it.error_code, it.responses.iter().map(|it| it.error_code))
            })
        },
        expected: ErrorCode::None,
    },
];

fn describe(stage: &mut Stage, version: i16) -> Vec<u8> {
    // Kafka assigns partitions only after it has initialized their state.
    for _ in 0..200 {
        let assignment = stage.ask(1, &joining(SHARING, "only", &[RECORDS]), |it| it.assignment);
        if assignment.is_none_or(|it| !it.topic_partitions.is_empty()) {
            break;
        }
    }
    stage.frame(version, &filled!(ShareGroupDescribeRequest { group_ids: vec![SHARING.into()] }))
}
