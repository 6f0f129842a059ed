//! The APIs of streams groups.

use millrace_net::wire::{
    ApiKey, ErrorCode,
    typed::{
        streams_group_describe::StreamsGroupDescribeRequest,
        streams_group_heartbeat::StreamsGroupHeartbeatRequest,
    },
};

use super::{Exchange, read, stage::RECORDS};
use crate::streams::{describe, join, reading};

pub(super) const EXCHANGES: &[Exchange] = &[
    Exchange {
        key: ApiKey::StreamsGroupHeartbeat,
        request: |stage, version| {
            let request = joining(&stage.new_name());
            stage.frame(version, &request)
        },
        codes: |response, version| {
            read::<StreamsGroupHeartbeatRequest>(response, version, |it| vec![it.error_code])
        },
        expected: ErrorCode::None,
    },
    Exchange {
        key: ApiKey::StreamsGroupDescribe,
        request: |stage, version| {
            let group = stage.new_name();
            stage.ask(0, &joining(&group), drop);
            stage.frame(version, &describe(&[&group]))
        },
        codes: |response, version| {
            read::<StreamsGroupDescribeRequest>(response, version, |response| {
                response.groups.iter().map(|group| group.error_code).collect()
            })
        },
        expected: ErrorCode::None,
    },
];

fn joining(group: &str) -> StreamsGroupHeartbeatRequest {
    join(group, "only", vec![reading("0", &[RECORDS])])
}
