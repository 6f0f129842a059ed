//! The rules of the requests that change groups and their offsets from outside.

use std::collections::BTreeMap;

use millrace_engine::{
    group::call::FetchOffsets, io::Clock, meta::Image, types::lean::LeanCollect,
};
use serde_json::{Value, json};

use super::{Key, Listed, by_partition, listed, paired};
use crate::{
    audit::Activity,
    handler::shared::{
        Broker,
        audit::{Audited, Changes, Place, Reads, may_be_made},
        call::Call,
    },
    wire::{
        ErrorCode,
        typed::{
            Uuid,
            alter_share_group_offsets::{
                AlterShareGroupOffsetsRequest, AlterShareGroupOffsetsResponse,
            },
            delete_groups::{DeleteGroupsRequest, DeleteGroupsResponse},
            delete_share_group_offsets::{
                DeleteShareGroupOffsetsRequest, DeleteShareGroupOffsetsResponse,
            },
            leave_group::{LeaveGroupRequest, LeaveGroupResponse},
            offset_commit::{OffsetCommitRequest, OffsetCommitResponse},
            offset_delete::{OffsetDeleteRequest, OffsetDeleteResponse},
            topic_id,
        },
    },
};

const GROUP: &str = "Group";
const SHARE_GROUP: &str = "ShareGroup";

/// The reason that Kafka's admin client gives by default when it removes a member.
const REMOVED_BY_ADMIN: &str = "member was removed by an admin";

fn offset_values(offset: Option<i64>) -> Value {
    offset.map(|it| json!({ "offset": it })).into()
}

/// Adds the offsets that a request sets, or deletes with `None`.
fn add_offsets<V: Into<Option<i64>>>(
    changes: &mut Changes<'_>,
    (kind, group): (&'static str, &str),
    offsets: BTreeMap<Key<'_>, (V, i16)>,
) {
    let known = changes.before.groups.get(group);
    for ((topic, index), (new, code)) in offsets {
        let old = known.map(|it| it.get(topic, index));
        let mut data = json!({ "new": offset_values(new.into()) });
        if code != 0 || old != Some(None) || !data["new"].is_null() {
            old.into_iter().for_each(|it| data["old"] = offset_values(it));
            changes.add(Place::new(kind, group).within(topic, Some(index)), code, data);
        }
    }
}

/// Adds the deletion of a share group's offsets in one topic, or of a whole group. It is a single
/// entry if no offset can have been deleted.
fn add_deletion(changes: &mut Changes<'_>, group: &str, topic: Option<&str>, code: i16) {
    let known = changes.before.groups.get(group);
    let is_share_group = topic.is_some() || known.is_some_and(|it| it.is_share_group);
    let place = Place::new(if is_share_group { SHARE_GROUP } else { GROUP }, group);
    let error = ErrorCode::from_i16(code);
    let topics = known.filter(|_| error.is_none() || error.is_retriable());
    let topics = topics.into_iter().flat_map(|it| &it.topics);
    let mut topics = topics.filter(|it| topic.is_none_or(|name| name == &**it.0)).peekable();
    if topics.peek().is_none() {
        let mut data = json!({ "new": null });
        if known.is_some() {
            data["old"] = (error != ErrorCode::GroupIdNotFound).then(|| json!({})).into();
        }
        changes.add(topic.map_or(place, |it| place.within(it, None)), code, data);
    }
    for (name, offsets) in topics {
        for (index, offset) in offsets {
            let data = json!({ "old": { "offset": offset }, "new": null });
            changes.add(place.within(name, Some(*index)), code, data);
        }
    }
}

/// The name of a topic that newer versions give by its ID.
fn name_in<'a>(image: &'a Image, name: &'a str, id: Uuid) -> &'a str {
    image.topic_by_id(topic_id(id)).map_or(name, |it| &*it.name)
}

fn offsets_in<'a>(request: &'a OffsetCommitRequest, image: &'a Image) -> Listed<'a, i64> {
    listed(
        &request.topics,
        |it| (name_in(image, &it.name, it.topic_id), &it.partitions),
        |it| (it.partition_index, it.committed_offset),
    )
}

impl Audited<OffsetCommitResponse> for OffsetCommitRequest {
    fn is_change(&self, broker: &Broker) -> bool {
        self.generation_id_or_member_epoch < 0
            && !self.topics.is_empty()
            && broker.image().is_auditing()
    }

    fn reads(&self, image: &Image) -> Reads {
        let named = offsets_in(self, image).into_iter().map(|it| it.0);
        let known =
            named.filter_map(|(name, index)| Some((image.topic(name)?.name.clone(), index)));
        let (group, partitions) = (self.group_id.to_string(), Some(known.collect()));
        Reads::Commit(FetchOffsets { group, partitions, member: None })
    }

    /// Flink and consumers with manual assignment commit this way all the time.
    fn describe(&self, response: &OffsetCommitResponse, changes: &mut Changes<'_>) {
        let image = changes.after.clone();
        let Call { broker, peer, .. } = changes.call;
        let results = listed(
            &response.topics,
            |it| (name_in(&image, &it.name, it.topic_id), &it.partitions),
            |it| (it.partition_index, it.error_code),
        );
        let offsets = paired(offsets_in(self, &image), results, 0);
        let known = changes.before.groups.get(&*self.group_id);
        let old = |(topic, index): Key<'_>| known?.get(topic, index);
        // A consumer repeats a refused commit for as long as it runs.
        let may_move_back = offsets.iter().any(|(key, (new, code))| {
            may_be_made(*code) && (known.is_none() || Some(*new) < old(*key))
        });
        let outcome = offsets.values().map(|(_, code)| code.unsigned_abs()).min().unwrap_or(0);
        let now_ns = broker.shard.env().monotonic_ns();
        let is_repeat = peer.recent_commits.repeats(&self.group_id, outcome, now_ns);
        if may_move_back || !is_repeat || peer.login.forwarded().is_some() {
            add_offsets(changes, (GROUP, &*self.group_id), offsets);
        }
    }
}

impl Audited<OffsetDeleteResponse> for OffsetDeleteRequest {
    const ACTIVITY: Activity = Activity::Delete;

    fn reads(&self, _: &Image) -> Reads {
        Reads::Groups(vec![self.group_id.to_string()])
    }

    fn describe(&self, response: &OffsetDeleteResponse, changes: &mut Changes<'_>) {
        let asked = listed(
            &self.topics,
            |it| (&*it.name, &it.partitions),
            |it| (it.partition_index, None::<i64>),
        );
        let results = by_partition!(response.topics, name, error_code);
        add_offsets(changes, (GROUP, &*self.group_id), paired(asked, results, response.error_code));
    }
}

impl Audited<AlterShareGroupOffsetsResponse> for AlterShareGroupOffsetsRequest {
    fn reads(&self, _: &Image) -> Reads {
        Reads::Groups(vec![self.group_id.to_string()])
    }

    fn describe(&self, response: &AlterShareGroupOffsetsResponse, changes: &mut Changes<'_>) {
        let asked = by_partition!(self.topics, topic_name, start_offset);
        let results = by_partition!(response.responses, topic_name, error_code);
        let offsets = paired(asked, results, response.error_code);
        add_offsets(changes, (SHARE_GROUP, &*self.group_id), offsets);
    }
}

impl Audited<DeleteShareGroupOffsetsResponse> for DeleteShareGroupOffsetsRequest {
    const ACTIVITY: Activity = Activity::Delete;

    fn reads(&self, _: &Image) -> Reads {
        Reads::Groups(vec![self.group_id.to_string()])
    }

    fn describe(&self, response: &DeleteShareGroupOffsetsResponse, changes: &mut Changes<'_>) {
        let asked = self.topics.iter().map(|it| (&*it.topic_name, response.error_code));
        let results = response.responses.iter().map(|it| (&*it.topic_name, it.error_code));
        for (topic, code) in asked.chain(results).collect_map() {
            add_deletion(changes, &self.group_id, Some(topic), code);
        }
    }
}

impl Audited<DeleteGroupsResponse> for DeleteGroupsRequest {
    const ACTIVITY: Activity = Activity::Delete;

    fn reads(&self, _: &Image) -> Reads {
        let groups = self.groups_names.iter().map(ToString::to_string).collect_set();
        Reads::Groups(groups.into_iter().collect())
    }

    fn describe(&self, response: &DeleteGroupsResponse, changes: &mut Changes<'_>) {
        for result in &response.results {
            add_deletion(changes, &result.group_id, None, result.error_code);
        }
    }
}

impl Audited<LeaveGroupResponse> for LeaveGroupRequest {
    const ACTIVITY: Activity = Activity::Delete;

    /// A member names only itself, and by its member ID.
    fn is_change(&self, _: &Broker) -> bool {
        match &self.members[..] {
            [] => false,
            [one] => one.member_id.is_empty() || one.reason.as_deref() == Some(REMOVED_BY_ADMIN),
            _ => true,
        }
    }

    fn reads(&self, _: &Image) -> Reads {
        Reads::Nothing
    }

    fn describe(&self, response: &LeaveGroupResponse, changes: &mut Changes<'_>) {
        for (at, member) in self.members.iter().enumerate() {
            let code = response.members.get(at).map_or(response.error_code, |it| it.error_code);
            let instance = member.group_instance_id.as_deref();
            let old = json!({ "member_id": &*member.member_id, "instance_id": instance });
            // A request for the wrong node must have no `old`.
            let field = if code == 0 { "old" } else { "member" };
            let data = json!({ field: old, "new": null });
            changes.add(Place::new(GROUP, &self.group_id), code, data);
        }
    }
}
