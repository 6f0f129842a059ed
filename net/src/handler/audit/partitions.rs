//! The rules of the requests that change single partitions.

use millrace_engine::{
    meta::{Image, PartitionState},
    types::{PartitionIndex, lean::LeanCollect},
};
use serde_json::{Value, json};

use super::{Key, by_partition, listed, paired};
use crate::{
    audit::Activity,
    handler::shared::audit::{Audited, Changes, Place, Reads},
    limits::AUDIT_LINE_CHARS,
    wire::{
        ErrorCode,
        typed::{
            alter_partition_reassignments::{
                AlterPartitionReassignmentsRequest, AlterPartitionReassignmentsResponse,
            },
            alter_replica_log_dirs::{AlterReplicaLogDirsRequest, AlterReplicaLogDirsResponse},
            delete_records::{DeleteRecordsRequest, DeleteRecordsResponse},
            elect_leaders::{ElectLeadersRequest, ElectLeadersResponse},
            write_txn_markers::{WriteTxnMarkersRequest, WriteTxnMarkersResponse},
        },
    },
};

fn state_in<'a>(image: &'a Image, (topic, index): Key<'_>) -> Option<&'a PartitionState> {
    image.topic(topic)?.partition(PartitionIndex(index))
}

impl Audited<DeleteRecordsResponse> for DeleteRecordsRequest {
    const ACTIVITY: Activity = Activity::Delete;

    fn reads(&self, image: &Image) -> Reads {
        let asked = by_partition!(self.topics, name, offset).into_iter().map(|it| it.0);
        let known = asked.filter(|key| state_in(image, *key).is_some());
        Reads::Logs(known.map(|(topic, index)| (topic.into(), index)).collect())
    }

    fn describe(&self, response: &DeleteRecordsResponse, changes: &mut Changes<'_>) {
        let asked = by_partition!(self.topics, name, offset).into_iter().collect_map();
        let starts = by_partition!(response.topics, name, low_watermark);
        let codes = by_partition!(response.topics, name, error_code);
        for ((key, start), (_, code)) in starts.into_iter().zip(codes) {
            let start = if code == 0 { Some(&start) } else { asked.get(&key) };
            let mut data = json!({ "new": { "start_offset": start } });
            if let Some(old) = changes.before.log_starts.get(key.0, key.1) {
                data["old"] = json!({ "start_offset": old });
            }
            changes.add(Place::partition(key), code, data);
        }
    }
}

impl Audited<ElectLeadersResponse> for ElectLeadersRequest {
    fn describe(&self, response: &ElectLeadersResponse, changes: &mut Changes<'_>) {
        const UNCLEAN: i8 = 1;
        let results = listed(
            &response.replica_election_results,
            |it| (&*it.topic, &it.partition_result),
            |it| (it.partition_id, it.error_code),
        );
        for (key, code) in results {
            let old =
                state_in(&changes.before.image, key).map(|it| json!({ "leader": it.leader.0 }));
            let leader = state_in(&changes.after, key).filter(|_| code == 0).map(|it| it.leader.0);
            let new = json!({ "leader": leader, "unclean": self.election_type == UNCLEAN });
            changes.add(Place::partition(key), code, json!({ "old": old, "new": new }));
        }
    }
}

/// The replicas that a partition has once its reassignment is complete.
fn target_of(state: &PartitionState) -> Value {
    let staying = state.replicas.iter().filter(|it| !state.removing.contains(it));
    json!({ "replicas": Value::from_iter(staying.map(|it| it.0)) })
}

impl Audited<AlterPartitionReassignmentsResponse> for AlterPartitionReassignmentsRequest {
    fn describe(&self, response: &AlterPartitionReassignmentsResponse, changes: &mut Changes<'_>) {
        let asked = self.topics.iter().flat_map(|it| &it.partitions);
        for (asked, (key, code)) in asked.zip(by_partition!(response.responses, name, error_code)) {
            let done = state_in(&changes.after, key).filter(|_| code == 0);
            let mut new = done.map_or_else(|| json!({ "replicas": asked.replicas }), target_of);
            if asked.replicas.is_none() {
                new["cancel"] = true.into();
            }
            let old = state_in(&changes.before.image, key).map(target_of);
            changes.add(Place::partition(key), code, json!({ "old": old, "new": new }));
        }
    }
}

impl Audited<AlterReplicaLogDirsResponse> for AlterReplicaLogDirsRequest {
    fn reads(&self, _: &Image) -> Reads {
        Reads::Nothing
    }

    fn describe(&self, response: &AlterReplicaLogDirsResponse, changes: &mut Changes<'_>) {
        let asked = self.dirs.iter().flat_map(|dir| {
            listed(&dir.topics, |it| (&*it.name, &it.partitions), |it| (*it, &*dir.path))
        });
        let results = by_partition!(response.results, topic_name, error_code);
        // A partition has one result, which is that of the last directory that names it.
        for (key, (path, code)) in
            paired(asked.collect(), results, ErrorCode::InvalidRequest.code())
        {
            let path = &path[..path.floor_char_boundary(AUDIT_LINE_CHARS)];
            changes.add(Place::partition(key), code, json!({ "new": { "directory": path } }));
        }
    }
}

impl Audited<WriteTxnMarkersResponse> for WriteTxnMarkersRequest {
    fn reads(&self, _: &Image) -> Reads {
        Reads::Nothing
    }

    fn describe(&self, response: &WriteTxnMarkersResponse, changes: &mut Changes<'_>) {
        for (marker, results) in self.markers.iter().zip(&response.markers) {
            let (id, epoch) = (marker.producer_id, marker.producer_epoch);
            let data = json!({ "new": { "producer_id": id, "producer_epoch": epoch } });
            for (key, code) in by_partition!(results.topics, name, error_code) {
                changes.add(Place::partition(key), code, data.clone());
            }
        }
    }
}
