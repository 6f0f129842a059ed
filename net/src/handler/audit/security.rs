//! The rules of the requests that change ACLs and SCRAM users.

use millrace_engine::{
    acl::{Operation, PatternType, PermissionType, ResourceType},
    meta::ScramMechanism,
    types::lean::LeanCollect,
};
use serde_json::{Value, json};

use crate::{
    audit::Activity,
    handler::{
        api::acls::acl_of,
        shared::audit::{Audited, Changes, Place},
    },
    wire::typed::{
        alter_user_scram_credentials::{
            AlterUserScramCredentialsRequest, AlterUserScramCredentialsResponse,
        },
        create_acls::{CreateAclsRequest, CreateAclsResponse},
        delete_acls::{DeleteAclsRequest, DeleteAclsResponse},
    },
};

/// An ACL or a filter. What matches any value, or is not valid, is null.
fn acl_values(
    [kind, pattern, operation, permission]: [i8; 4],
    [principal, host]: [Option<&str>; 2],
) -> Value {
    json!({
        "resource_type": ResourceType::from_code(kind).map(ResourceType::name),
        "pattern_type": PatternType::from_code(pattern).map(PatternType::name),
        "principal": principal,
        "host": host,
        "operation": Operation::from_code(operation).map(Operation::name),
        "permission": PermissionType::from_code(permission).map(PermissionType::name),
    })
}

impl Audited<CreateAclsResponse> for CreateAclsRequest {
    const ACTIVITY: Activity = Activity::Create;

    fn describe(&self, response: &CreateAclsResponse, changes: &mut Changes<'_>) {
        for (it, result) in self.creations.iter().zip(&response.results) {
            let codes =
                [it.resource_type, it.resource_pattern_type, it.operation, it.permission_type];
            let new = acl_values(codes, [Some(&*it.principal), Some(&*it.host)]);
            let existed = acl_of(it).is_ok_and(|acl| changes.before.image.acls().contains(&acl));
            let data = json!({ "old": existed.then_some(&new), "new": new });
            changes.add(Place::new("Acl", &it.resource_name), result.error_code, data);
        }
    }
}

impl Audited<DeleteAclsResponse> for DeleteAclsRequest {
    const ACTIVITY: Activity = Activity::Delete;

    fn describe(&self, response: &DeleteAclsResponse, changes: &mut Changes<'_>) {
        for (it, result) in self.filters.iter().zip(&response.filter_results) {
            if result.matching_acls.is_empty() {
                let (kind, pattern) = (it.resource_type_filter, it.pattern_type_filter);
                let texts = [it.principal_filter.as_deref(), it.host_filter.as_deref()];
                let filter = acl_values([kind, pattern, it.operation, it.permission_type], texts);
                let place = Place::new("Acl", it.resource_name_filter.as_deref().unwrap_or(""));
                changes.add(place, result.error_code, json!({ "filter": filter, "new": null }));
            }
            for it in &result.matching_acls {
                let codes = [it.resource_type, it.pattern_type, it.operation, it.permission_type];
                let old = acl_values(codes, [Some(&*it.principal), Some(&*it.host)]);
                let data = json!({ "old": old, "new": null });
                changes.add(Place::new("Acl", &it.resource_name), it.error_code, data);
            }
        }
    }
}

impl Audited<AlterUserScramCredentialsResponse> for AlterUserScramCredentialsRequest {
    fn describe(&self, response: &AlterUserScramCredentialsResponse, changes: &mut Changes<'_>) {
        let codes = response.results.iter().map(|it| (&it.user, it.error_code)).collect_map();
        let deletions = self.deletions.iter().map(|it| (&it.name, it.mechanism, None));
        let upsertions =
            self.upsertions.iter().map(|it| (&it.name, it.mechanism, Some(it.iterations)));
        for (user, mechanism, iterations) in deletions.chain(upsertions) {
            let mechanism = ScramMechanism::from_code(mechanism);
            let name = mechanism.map(ScramMechanism::name);
            let old = mechanism.and_then(|it| changes.before.image.scram_credential(user, it));
            let data = json!({
                "old": old.map(|it| json!({ "mechanism": name, "iterations": it.iterations })),
                "new": iterations.map(|it| {
                    json!({ "mechanism": name, "iterations": it, "password": { "hidden": true } })
                }),
            });
            changes.add(Place::new("User", user), codes.get(user).copied().unwrap_or(0), data);
        }
    }
}
