//! ShareFetch and ShareAcknowledge.

use millrace_net::wire::{
    ApiKey, ErrorCode,
    typed::{
        share_acknowledge::ShareAcknowledgeRequest,
        share_fetch::{FetchPartition, FetchTopic, ShareFetchRequest},
        share_group_heartbeat::ShareGroupHeartbeatRequest,
        uuid,
    },
};

use super::{Exchange, Stage, filled, read, stage::RECORDS, whole_or_parts};
use crate::cluster::eventually;

const GROUP: &str = "0-queue";

pub(super) const EXCHANGES: &[Exchange] = &[
    Exchange {
        key: ApiKey::ShareFetch,
        request: fetch,
        codes: |answer, version| {
            read::<ShareFetchRequest>(answer, version, |answer| {
                let partitions = answer.responses.iter().flat_map(|it| &it.partitions);
                whole_or_parts(answer.error_code, partitions.map(|it| it.error_code))
            })
        },
        expected: ErrorCode::None,
    },
    // The request may be sent on any connection, so it cannot have a session.
    Exchange {
        key: ApiKey::ShareAcknowledge,
        request: acknowledge,
        codes: |answer, version| {
            read::<ShareAcknowledgeRequest>(answer, version, |answer| vec![answer.error_code])
        },
        expected: ErrorCode::ShareSessionNotFound,
    },
];

fn fetch(stage: &mut Stage, version: i16) -> Vec<u8> {
    let join = filled!(ShareGroupHeartbeatRequest {
        group_id: GROUP.into(),
        member_id: "member".into(),
        subscribed_topic_names: Some(vec![RECORDS.into()]),
    });
    eventually("the group exists", || stage.ask(1, &join, |it| (it.error_code == 0).then_some(())));
    let topic = filled!(FetchTopic {
        topic_id: uuid(stage.topic_id),
        partitions: vec![FetchPartition::default()],
    });
    let request = filled!(ShareFetchRequest {
        group_id: Some(GROUP.into()),
        member_id: Some("member".into()),
        max_records: 1,
        batch_size: 1,
        topics: vec![topic],
    });
    // Kafka leaves the partition out of its responses until it has initialized its state.
    for _ in 0..200 {
        if stage.ask(version, &request, |it| it.error_code != 0 || !it.responses.is_empty()) {
            break;
        }
    }
    stage.frame(version, &request)
}

fn acknowledge(stage: &mut Stage, version: i16) -> Vec<u8> {
    let request = filled!(ShareAcknowledgeRequest {
        group_id: Some(GROUP.into()),
        member_id: Some("stranger".into()),
        share_session_epoch: 1,
    });
    stage.frame(version, &request)
}
