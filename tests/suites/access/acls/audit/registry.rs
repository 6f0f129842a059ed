//! Changes of the schema registry.

use base64::{Engine, engine::general_purpose::STANDARD};
use millrace_engine::acl::{Operation::All, PermissionType::Allow, ResourceType::Topic};
use millrace_tests::registry::record_of;

use super::{super::acl, *};

#[test]
fn the_registrys_changes_are_recorded_without_schemas_or_keys() {
    let mut rig = Rig::start();
    rig.root.create(["s", "k"].map(|name| acl(Allow, "app", All, Topic.named(name))).into());
    rig.events();
    let login = format!("Basic {}", STANDARD.encode("app:secret"));
    let registry = rig.registry.with_header("Authorization", &login);
    (0..2).for_each(|_| assert_eq!(registry.register("s", &record_of(&[SECRET])), 1));
    let broken = json!({"schema": format!("{{\"type\": \"{SECRET}\"}}")});
    registry.assert_refuses("POST /subjects/s/versions", &broken, 42201, "");
    registry.assert_refuses("DELETE /subjects/other", &Value::Null, 40301, "");
    let metadata = json!({"properties": {"secret": SECRET}});
    registry.done("PUT /config/s", &json!({"compatibility": "NONE", "defaultMetadata": metadata}));
    registry.done("DELETE /subjects/s", &Value::Null);
    registry.done("DELETE /subjects/s?permanent=true", &Value::Null);
    registry.done("PUT /mode/s", &json!({"mode": "READONLY"}));
    let kek =
        json!({"name": "k", "kmsType": "local", "kmsKeyId": SECRET, "kmsProps": {"a": SECRET}});
    registry.done("POST /dek-registry/v1/keks", &kek);
    registry.done("POST /dek-registry/v1/keks/k/deks/s", &json!({"encryptedKeyMaterial": SECRET}));

    let hidden = json!({"hidden": true});
    let config = json!({"compatibilityLevel": "NONE", "defaultMetadata": hidden});
    let [live, deleted] = [false, true].map(|it| json!({"id": 1, "deleted": it}));
    let events = rig.events();
    assert_rows(
        &events,
        &json!([
            ["AlterRegistryConfig", "Subject", "s", {"old": null, "new": config}],
            ["DeleteSchema", "Subject", "s", {"version": 1, "old": live, "new": deleted}],
            ["DeleteSchema", "Subject", "s", {"version": 1, "old": deleted, "new": null}],
            ["DeleteSchema", "Subject", "s", {"old": config, "new": null}],
            ["AlterRegistryMode", "Subject", "s", {"old": null, "new": {"mode": "READONLY"}}],
            ["RegisterSchema", "Subject", "s", {"version": 1, "old": null, "new": live}],
            ["RegisterSchema", "Subject", "s", {"new": {}, "status_code": "42201"}],
            ["AlterEncryptionKey", "EncryptionKey", "k",
                {"old": null, "new": {"deleted": false, "kmsType": "local", "kmsProps": hidden}}],
            ["AlterEncryptionKey", "EncryptionKey", "k", {"old": null, "new": {"deleted": false},
                "subject": "s", "algorithm": "AES256_GCM", "version": 1}],
        ]),
    );
    assert!(events.iter().all(|it| it["actor"]["user"]["name"] == "app"));
    assert_eq!(rig.denials(1)[0]["resources"][0]["name"], "other");
    rig.assert_no_secret();
}
