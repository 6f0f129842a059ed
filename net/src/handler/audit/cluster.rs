//! The rules of the requests that change the cluster's features and members.

use millrace_engine::{meta::PROTOCOL_FEATURE, types::NodeId};
use serde_json::json;

use crate::{
    audit::Activity,
    handler::{
        api::api_versions::finalized,
        shared::{
            Broker,
            audit::{Audited, Changes, Place},
        },
    },
    wire::typed::{
        add_raft_voter::{AddRaftVoterRequest, AddRaftVoterResponse},
        remove_raft_voter::{RemoveRaftVoterRequest, RemoveRaftVoterResponse},
        unregister_broker::{UnregisterBrokerRequest, UnregisterBrokerResponse},
        update_features::{UpdateFeaturesRequest, UpdateFeaturesResponse},
    },
};

impl Audited<UpdateFeaturesResponse> for UpdateFeaturesRequest {
    fn is_change(&self, _: &Broker) -> bool {
        !self.validate_only
    }

    fn describe(&self, response: &UpdateFeaturesResponse, changes: &mut Changes<'_>) {
        let image = &changes.before.image;
        let features = finalized(image);
        for update in &self.feature_updates {
            let known = features.iter().find(|it| it.name == *update.feature);
            let old = match &*update.feature {
                PROTOCOL_FEATURE => image.protocol_level().cast_signed(),
                _ => known.map_or(0, |it| it.max_version_level),
            };
            let data =
                json!({ "old": { "level": old }, "new": { "level": update.max_version_level } });
            changes.add(Place::new("Feature", &update.feature), response.error_code, data);
        }
    }
}

/// Only a success tells what the node was before.
fn add_voter(changes: &mut Changes<'_>, id: i32, is_voter: bool, code: i16) {
    let mut data = json!({ "new": { "voter": is_voter } });
    if code == 0 {
        data["old"] = json!({ "voter": !is_voter });
    }
    changes.add(Place::new("Broker", &id.to_string()), code, data);
}

impl Audited<AddRaftVoterResponse> for AddRaftVoterRequest {
    fn describe(&self, response: &AddRaftVoterResponse, changes: &mut Changes<'_>) {
        add_voter(changes, self.voter_id, true, response.error_code);
    }
}

impl Audited<RemoveRaftVoterResponse> for RemoveRaftVoterRequest {
    fn describe(&self, response: &RemoveRaftVoterResponse, changes: &mut Changes<'_>) {
        add_voter(changes, self.voter_id, false, response.error_code);
    }
}

impl Audited<UnregisterBrokerResponse> for UnregisterBrokerRequest {
    const ACTIVITY: Activity = Activity::Delete;

    fn describe(&self, response: &UnregisterBrokerResponse, changes: &mut Changes<'_>) {
        let old = changes.before.image.has_broker(NodeId(self.broker_id));
        let data = json!({ "old": { "registered": old }, "new": { "registered": false } });
        changes.add(Place::new("Broker", &self.broker_id.to_string()), response.error_code, data);
    }
}
