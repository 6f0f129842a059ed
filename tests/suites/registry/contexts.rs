//! Contexts, aliases, and the scopes of settings.

use millrace_tests::kernel::Signal;

use super::*;

fn has_field(response: &Value, name: &str) -> bool {
    response["schema"].as_str().is_some_and(|it| it.contains(&format!("\"{name}\"")))
}

#[test]
fn an_id_that_two_other_contexts_give_different_schemas_is_not_guessed() {
    let (_broker, registry) = start_with_records(&[
        stored(":.prod:pay-value", 1, 1, record_of(&["amount"])),
        stored(":.test:pay-value", 1, 1, record_of(&["cents"])),
        stored(":.prod:pay-value", 2, 2, record_of(&["both"])),
        stored(":.test:pay-value", 2, 2, record_of(&["both"])),
    ]);
    registry.assert_refuses("GET /schemas/ids/1?subject=pay-value", NONE, 42205, "/contexts/");
    assert!(has_field(&registry.get("/contexts/.test/schemas/ids/1?subject=pay-value"), "cents"));
    assert!(has_field(&registry.get("/schemas/ids/2?subject=pay-value"), "both"));
}

#[test]
fn an_id_is_found_in_the_context_that_has_the_subject() {
    let (_broker, registry) = start_with_records(&[
        stored("other-value", 1, 1, record_of(&["other"])),
        stored(":.aa:pay-value", 1, 2, record_of(&["wrong"])),
        stored(":.dr:pay-value", 1, 1, record_of(&["pay"])),
        stored(":.dr:refund-value", 1, 2, record_of(&["refund"])),
    ]);
    assert_eq!(registry.get("/contexts"), json!([".", ".aa", ".dr"]));
    for (target, field) in [
        ("/schemas/ids/1?subject=pay-value", "pay"),
        ("/schemas/ids/1?subject=other-value", "other"),
        ("/schemas/ids/1?subject=unknown", "other"),
        ("/schemas/ids/1", "other"),
        ("/schemas/ids/2?subject=refund-value", "refund"),
        ("/contexts/dr/schemas/ids/2", "refund"),
        ("/subjects/refund-value/versions/latest", "refund"),
    ] {
        assert!(has_field(&registry.get(target), field), "{target}");
    }
    assert_eq!(registry.get("/schemas/ids/1/schema?subject=pay-value")["fields"][0]["name"], "pay");
    let subjects = registry.get("/schemas/ids/1/subjects?subject=pay-value");
    assert_eq!(subjects, json!([":.dr:pay-value"]));
    let found = registry.done("POST /subjects/pay-value", &record_of(&["pay"]));
    assert_eq!((&found["subject"], &found["id"]), (&json!(":.dr:pay-value"), &json!(1)));
}

#[test]
fn a_writer_gets_no_id_from_another_context_that_its_readers_would_take_for_another_schema() {
    let (_broker, registry) = start();
    registry.register("pay-value", &record_of(&["pay"]));
    registry.register(":.a:pay-value", &record_of(&["refund"]));
    registry.register(":.a:pay-value", &record_of(&["second"]));
    assert_eq!(registry.done("POST /subjects/pay-value", &record_of(&["second"]))["id"], 2);
    registry.done("PUT /mode/:.b:pay-value", &json!({"mode": "IMPORT"}));
    let third = with(record_of(&["third"]), json!({"id": 2, "version": 3}));
    assert_eq!(registry.register(":.b:pay-value", &third), 2);
    for name in ["refund", "third"] {
        registry.assert_refuses("POST /subjects/pay-value", &record_of(&[name]), 40403, "");
    }
    registry.assert_refuses("GET /subjects/pay-value/versions/3", NONE, 40402, "");
    registry.done("DELETE /subjects/pay-value/versions/1", NONE);
    registry.done("DELETE /subjects/:.a:pay-value/versions/2", NONE);
    registry.assert_refuses("GET /subjects/pay-value/versions/latest", NONE, 40401, "");
}

#[test]
fn a_cleared_id_gives_the_schema_that_is_imported_next() {
    // The whole registry, the global context, one context, and one subject.
    for (scope, context) in
        [(None, ""), (Some(":.__GLOBAL:"), ":.a:"), (Some(":.a:"), ":.a:"), (Some("old"), "")]
    {
        let old = format!("{context}old");
        let mut clear = json!({"keytype": "CLEAR_SUBJECT", "magic": 0});
        scope.into_iter().for_each(|it| clear["subject"] = it.into());
        let (_broker, registry) = start_with_records(&[
            stored(&old, 1, 1, record_of(&["old"])),
            stored(&format!("{context}kept"), 1, 2, record_of(&["kept"])),
            (json!({"keytype": "DELETE_SUBJECT", "subject": old}), json!({"version": 1})),
            (clear, json!({})),
            stored(&format!("{context}new"), 1, 1, record_of(&["new"])),
        ]);
        assert_eq!(registry.get("/subjects?deleted=true").as_array().map(Vec::len), Some(2));
        assert!(has_field(&registry.get(&format!("/schemas/ids/1?subject={context}")), "new"));
    }
}

#[test]
fn each_context_has_its_own_ids_and_never_gives_one_twice() {
    let (mut broker, registry) = start();
    assert_eq!(registry.register("s", &record_of(&["a"])), 1);
    assert_eq!(registry.register(":.dr:s", &record_of(&["b"])), 1);
    let second = registry.done("POST /contexts/.dr/subjects/s/versions", &record_of(&["a"]));
    assert_eq!(second, json!({"id": 2}));
    for (target, expected) in [
        ("/subjects", json!([":.dr:s", "s"])),
        ("/subjects?subjectPrefix=", json!(["s"])),
        ("/subjects?subjectPrefix=:*:s", json!([":.dr:s", "s"])),
        ("/contexts/:.dr:/subjects", json!([":.dr:s"])),
        ("/contexts/dr/subjects/s/versions", json!([1, 2])),
        ("/contexts?contextPrefix=.d", json!([".dr"])),
    ] {
        assert_eq!(registry.get(target), expected, "{target}");
    }
    registry.assert_refuses("DELETE /contexts/.dr", NONE, 42211, ".dr");
    registry.assert_refuses("POST /subjects/:.dr:/versions", &record_of(&["a"]), 42208, "name");
    registry.done("DELETE /subjects/:.dr:s", NONE);
    registry.done("DELETE /contexts/.dr/subjects/s?permanent=true", NONE);
    assert_eq!(registry.call("DELETE /contexts/.dr", NONE).0, 204);
    broker.stop(Signal::Terminate);
    broker.restart();
    assert_eq!(registry.get("/contexts"), json!(["."]));
    assert_eq!(registry.register(":.dr:s", &record_of(&["c"])), 3);
    assert_eq!(registry.get("/contexts/.dr/schemas/ids/3?fetchMaxId=true")["maxId"], 3);
    assert_eq!(registry.get("/schemas/ids/1?fetchMaxId=true")["maxId"], 1);
}

#[test]
fn a_setting_is_inherited_field_by_field() {
    let (_broker, registry) = start();
    registry.done("PUT /config/:.__GLOBAL:", &json!({"compatibility": "FULL", "normalize": true}));
    registry.done("PUT /config", &json!({"compatibility": "NONE"}));
    registry.done("PUT /contexts/.dr/config", &json!({"compatibilityGroup": "major"}));
    registry.done("PUT /config/:.dr:s", &json!({"normalize": false}));
    assert_eq!(
        registry.get("/config/:.dr:s?defaultToGlobal=true"),
        json!({"compatibilityLevel": "FULL", "compatibilityGroup": "major", "normalize": false})
    );
    assert_eq!(
        registry.get("/config/s?defaultToGlobal=true"),
        json!({"compatibilityLevel": "NONE", "normalize": true})
    );
    registry.done("PUT /config/:.dr:s", &json!({"normalize": null}));
    registry.assert_refuses("GET /config/:.dr:s", NONE, 40408, "");

    registry.done("PUT /contexts/.dr/mode", &json!({"mode": "READONLY"}));
    registry.done("PUT /mode/:.dr:open", &json!({"mode": "READWRITE"}));
    registry.assert_refuses("POST /subjects/:.dr:s/versions", &record_of(&["a"]), 42205, "READ");
    registry.register(":.dr:open", &record_of(&["a"]));
    registry.register("s", &record_of(&["a"]));
    registry.done("DELETE /mode/:.dr:?recursive=true", NONE);
    registry.assert_refuses("GET /mode/:.dr:open", NONE, 40409, "");
}

#[test]
fn an_alias_is_another_name_for_a_subject() {
    let (_broker, registry) = start();
    registry.register("other", &record_of(&["other"]));
    registry.register(":.dr:old", &record_of(&["a"]));
    registry.done("PUT /config/new", &json!({"alias": ":.dr:old"}));
    assert_eq!(registry.register("new", &record_of(&["a", "b"])), 2);
    assert_eq!(registry.get("/subjects/new/versions/latest")["subject"], ":.dr:old");
    assert!(has_field(&registry.get("/schemas/ids/1?subject=new"), "a"));
    let listed = registry.get("/schemas?subjectPrefix=new&aliases=true&latestOnly=true");
    assert_eq!((&listed[0]["aliases"], &listed[0]["version"]), (&json!(["new"]), &json!(2)));
    registry.done("PUT /config/new", &json!({"alias": ""}));
    registry.assert_refuses("GET /subjects/new/versions", NONE, 40401, "new");
}

#[test]
fn what_the_registry_does_not_do_is_refused() {
    let (_broker, registry) = start();
    let register = "POST /subjects/s/versions";
    let tags = json!([{"schemaEntity": {"entityPath": "R.a"}, "tags": ["PII"]}]);
    for (line, body, word) in [
        (register, with(record_of(&["a"]), json!({"schemaTagsToAdd": tags})), "schemaTagsToAdd"),
        (register, with(record_of(&["a"]), json!({"defaultRuleSet": {}})), "defaultRuleSet"),
        ("PUT /config", json!({"compatibility": "NONE", "validateRules": true}), "validateRules"),
        ("PUT /config/s", json!({"compatibility": "NONE", "ruleSet": {}}), "ruleSet"),
        ("PUT /mode", json!({"mode": "READONLY", "until": 5}), "until"),
        ("GET /schemas/ids/1?findTags=PII", Value::Null, "findTags"),
        ("GET /schemas/ids/1?format=logical", Value::Null, "logical"),
        ("GET /subjects?deleted=yes", Value::Null, "deleted"),
    ] {
        registry.assert_refuses(line, &body, 42205, word);
    }
    registry.assert_refuses("PUT /config", &json!({"compatibilityPolicy": "LOGICAL"}), 42203, "");
    assert_eq!(registry.get("/config"), json!({"compatibilityLevel": "BACKWARD"}));
    let unset = json!({"schemaTagsToAdd": [], "propagateSchemaTags": false, "future": null});
    registry.done(&format!("{register}?future=False&format="), &with(record_of(&["a"]), unset));
    let clusters = &registry.get("/v1/metadata/id")["scope"]["clusters"];
    assert_eq!(clusters["kafka-cluster"].as_str().map(str::len), Some(22), "{clusters}");
    assert!(registry.get("/v1/metadata/version")["version"].is_string());
}
