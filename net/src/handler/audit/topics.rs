//! The rules of the requests that create, grow, delete and mirror topics.

use std::collections::BTreeMap;

use millrace_engine::{
    meta::{Image, Refusal},
    types::{MirrorChange, MirrorState, lean::LeanCollect, uuid_text},
};
use serde_json::{Value, json};

use crate::{
    audit::Activity,
    handler::shared::{
        Broker,
        audit::{Audited, Changes, Place, settings_values, topic_values},
        errors::code_of_refusal,
    },
    wire::{
        mirror::{ChangeRequest, Status},
        typed::{
            create_partitions::{CreatePartitionsRequest, CreatePartitionsResponse},
            create_topics::{CreateTopicsRequest, CreateTopicsResponse},
            delete_topics::{DeleteTopicsRequest, DeleteTopicsResponse},
        },
    },
};

fn values_in(image: &Image, name: &str) -> Option<Value> {
    image.topic(name).map(|it| topic_values(it))
}

impl Audited<CreateTopicsResponse> for CreateTopicsRequest {
    const ACTIVITY: Activity = Activity::Create;

    fn is_change(&self, _: &Broker) -> bool {
        !self.validate_only
    }

    fn describe(&self, response: &CreateTopicsResponse, changes: &mut Changes<'_>) {
        let mut codes: BTreeMap<_, _> =
            response.topics.iter().map(|it| (&it.name, it.error_code)).collect_map();
        for topic in &self.topics {
            let Some(code) = codes.remove(&topic.name) else { continue };
            let settings = topic.configs.iter().map(|it| (&*it.name, it.value.as_deref()));
            let new = values_in(&changes.after, &topic.name).filter(|_| code == 0);
            let new = new.unwrap_or_else(|| {
                json!({
                    "partitions": topic.num_partitions,
                    "replication_factor": topic.replication_factor,
                    "settings": settings_values(settings),
                })
            });
            let old = values_in(&changes.before.image, &topic.name);
            changes.add(Place::topic(&topic.name), code, json!({ "old": old, "new": new }));
        }
    }
}

impl Audited<DeleteTopicsResponse> for DeleteTopicsRequest {
    const ACTIVITY: Activity = Activity::Delete;

    /// The ACL rule refuses an unknown ID even to a user without any rights.
    fn is_change(&self, _: &Broker) -> bool {
        !(self.topics.is_empty() && self.topic_names.is_empty())
    }

    fn describe(&self, response: &DeleteTopicsResponse, changes: &mut Changes<'_>) {
        for topic in &response.responses {
            let id = uuid_text(&topic.topic_id.to_bytes());
            let name = topic.name.as_deref().unwrap_or(&id);
            let data = json!({ "old": values_in(&changes.before.image, name), "new": null });
            changes.add(Place::topic(name), topic.error_code, data);
        }
    }
}

impl Audited<CreatePartitionsResponse> for CreatePartitionsRequest {
    fn is_change(&self, _: &Broker) -> bool {
        !self.validate_only
    }

    fn describe(&self, response: &CreatePartitionsResponse, changes: &mut Changes<'_>) {
        let counts: BTreeMap<_, _> =
            self.topics.iter().map(|it| (&it.name, it.count)).collect_map();
        for result in &response.results {
            let old = changes.before.image.topic(&result.name);
            let old = old.map(|it| json!({ "partitions": it.partitions.len() }));
            let data = json!({ "old": old, "new": { "partitions": counts.get(&result.name) } });
            changes.add(Place::topic(&result.name), result.error_code, data);
        }
    }
}

impl Audited<Result<Status, Refusal>> for ChangeRequest {
    const OPERATION: Option<&'static str> = Some("AlterMirrors");

    fn describe(&self, response: &Result<Status, Refusal>, changes: &mut Changes<'_>) {
        let code = response.as_ref().map_or_else(|it| code_of_refusal(it).code(), |_| 0);
        let state_in = |image: &Image, name| Some(image.mirror_state(image.topic(name)?.id));
        for (name, change) in &self.changes {
            let (asked, source) = match change {
                MirrorChange::Create { source, .. } | MirrorChange::Attach { source, .. } => {
                    (MirrorState::Copying, Some(&*source.cluster_id))
                }
                MirrorChange::Resume => (MirrorState::Copying, None),
                MirrorChange::Seal => (MirrorState::Sealed, None),
                MirrorChange::Fence => (MirrorState::Fenced, None),
                MirrorChange::Open { .. } | MirrorChange::Unfence => (MirrorState::Open, None),
            };
            let old = state_in(&changes.before.image, name);
            let state = state_in(&changes.after, name).filter(|_| code == 0).unwrap_or(asked);
            let is_created = old.is_none() && code == 0;
            let mut new =
                values_in(&changes.after, name).filter(|_| is_created).unwrap_or_default();
            new["mirror"] = state.name().into();
            source.into_iter().for_each(|it| new["source_cluster_id"] = it.into());
            let old = old.map(|it| json!({ "mirror": it.name() }));
            changes.add(Place::topic(name), code, json!({ "old": old, "new": new }));
        }
    }
}
