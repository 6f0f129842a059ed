//! The rules of the APIs for streams groups.

use millrace_engine::acl::Operation;

use super::{Admitted, Check, Rule, Verdict, split, whole};
use crate::{
    handler::{api::groups::streams::topic_names, shared::filled},
    wire::{
        ErrorCode,
        typed::{
            streams_group_describe::{
                DescribedGroup, StreamsGroupDescribeRequest, StreamsGroupDescribeResponse,
            },
            streams_group_heartbeat::{
                StreamsGroupHeartbeatRequest, StreamsGroupHeartbeatResponse,
            },
        },
    },
};

/// The handler checks the permission to create each missing internal topic.
impl Rule<StreamsGroupHeartbeatResponse> for StreamsGroupHeartbeatRequest {
    fn screen(&mut self, check: &Check<'_>) -> Verdict<StreamsGroupHeartbeatResponse> {
        let decision = check.row(&self.group_id).and_then(|()| {
            topic_names(self).try_for_each(|name| check.topic(Operation::Describe, name))
        });
        whole(decision, |error| filled!(StreamsGroupHeartbeatResponse { error_code: error }))
    }
}

impl Rule<StreamsGroupDescribeResponse> for StreamsGroupDescribeRequest {
    fn screen(&mut self, check: &Check<'_>) -> Verdict<StreamsGroupDescribeResponse> {
        let denied = split(
            &mut self.group_ids,
            |id| check.row(id),
            |id, error| filled!(DescribedGroup { group_id: id.clone(), error_code: error }),
        );
        Ok(Admitted::then(|check, response: &mut StreamsGroupDescribeResponse| {
            let hidden = split(
                &mut response.groups,
                |group| may_describe_topics(check, group),
                |group, error| {
                    let text = "The group uses topics that this client may not describe.";
                    filled!(DescribedGroup {
                        group_id: group.group_id.clone(),
                        error_code: error,
                        error_message: Some(text.into())
                    })
                },
            );
            response.groups.extend(denied.into_iter().chain(hidden));
        }))
    }
}

fn may_describe_topics(check: &Check<'_>, group: &DescribedGroup) -> Result<(), ErrorCode> {
    let subtopologies = group.topology.iter().flat_map(|it| it.subtopologies.iter().flatten());
    let mut topics = subtopologies.flat_map(|it| {
        let internal = it.repartition_source_topics.iter().chain(&it.state_changelog_topics);
        it.source_topics
            .iter()
            .chain(&it.repartition_sink_topics)
            .chain(internal.map(|it| &it.name))
    });
    topics.try_for_each(|name| check.topic(Operation::Describe, name))
}
