//! Metadata and rules, and the settings that change what is registered.

use millrace_tests::kernel::Signal;

use super::*;

fn rule(name: &str, tag: &str) -> Value {
    json!({
        "name": name, "kind": "TRANSFORM", "mode": "WRITEREAD", "type": "ENCRYPT", "tags": [tag],
        "disabled": false
    })
}

fn with_properties(body: Value, properties: &Value) -> Value {
    with(body, json!({"metadata": {"properties": properties}}))
}

#[test]
fn a_new_version_gets_the_rules_and_tags_of_a_migrated_registry() {
    let rules = json!({"domainRules": [rule("hide", "PII")]});
    let tags = json!({"tags": {"R.a": ["PII"]}});
    let (_broker, registry) = start_with_records(&[
        (json!({"keytype": "CONFIG", "magic": 0}), json!({"defaultRuleSet": rules})),
        stored("s", 1, 1, with(record_of(&["a"]), json!({"metadata": tags}))),
    ]);
    for (fields, id) in [(&["a", "b"][..], 2), (&["a", "b"], 2), (&["a"], 3)] {
        let response = registry.done("POST /subjects/s/versions", &record_of(fields));
        assert_eq!(response["id"], id);
        for shown in [response, registry.get(&format!("/schemas/ids/{id}"))] {
            assert_eq!((&shown["ruleSet"], &shown["metadata"]), (&rules, &tags));
        }
    }
    assert_eq!(registry.done("POST /subjects/s", &record_of(&["a", "b"]))["id"], 2);
    assert_eq!(registry.get("/schemas?ruleType=ENCRYPT").as_array().map(Vec::len), Some(2));
}

#[test]
fn a_writer_gets_no_version_from_another_context_in_place_of_one_with_its_rules() {
    let rules = json!({"domainRules": [rule("hide", "PII")]});
    let tags = json!({"tags": {"R.a": ["PII"]}});
    for (path, config) in [
        ("/config", json!({"defaultRuleSet": rules})),
        ("/config/s", json!({"overrideRuleSet": rules})),
        ("/config/s", json!({"defaultMetadata": tags})),
    ] {
        let (_broker, registry) = start_with_records(&[stored(":.dr:s", 1, 1, record_of(&["a"]))]);
        assert_eq!(registry.get("/subjects/s/versions/latest")["subject"], ":.dr:s");
        registry.done(&format!("PUT {path}"), &config);
        registry.assert_refuses("GET /subjects/s/versions/latest", NONE, 40401, "");
        registry.assert_refuses("POST /subjects/s", &record_of(&["a"]), 40401, "");
        assert!(registry.get("/schemas/ids/1?subject=s")["schema"].is_string(), "readers go on");
    }
}

#[test]
fn defaults_lie_under_a_version_and_overrides_on_top() {
    let (mut broker, registry) = start();
    let config = json!({
        "defaultMetadata": {"properties": {"owner": "nobody", "tier": 1}},
        "overrideMetadata": {"properties": {"region": "eu"}},
        "defaultRuleSet": {"domainRules": [rule("a", "default"), rule("b", "default")]},
        "overrideRuleSet": {"domainRules": [rule("c", "override")]},
    });
    registry.done("PUT /config/s", &config);
    let own = with_properties(record_of(&["a"]), &json!({"owner": "ann", "region": "us"}));
    let rules = json!({"ruleSet": {"domainRules": [rule("c", "own"), rule("a", "own")]}});
    registry.register("s", &with(own, rules));
    registry.done("DELETE /subjects/s/versions/1", NONE);
    broker.stop(Signal::Terminate);
    broker.restart();
    let stored = registry.get("/subjects/s/metadata?key=owner&value=ann&deleted=true");
    let properties = json!({"owner": "ann", "region": "eu", "tier": "1"});
    assert_eq!(stored["metadata"]["properties"], properties);
    let rules = json!([rule("b", "default"), rule("a", "own"), rule("c", "override")]);
    assert_eq!(stored["ruleSet"]["domainRules"], rules);

    let many = json!({"defaultMetadata": {"sensitive": vec![""; 20_000]}});
    registry.assert_refuses("PUT /config/s", &many, 413, "JSON values");
    registry.done("DELETE /subjects/s?permanent=true", NONE);
    registry.assert_refuses("GET /config/s", NONE, 40408, "");
    for (rules, word) in [
        (json!({"domainRules": [rule("a", "x"), rule("a", "y")]}), "Two rules"),
        (json!({"migrationRules": [rule("a", "x")]}), "UPGRADE"),
        (json!({"domainRules": [rule("1st", "x")]}), "name"),
        (json!({"domainRule": [rule("a", "x")]}), "domainRule"),
    ] {
        registry.assert_refuses("PUT /config", &json!({"defaultRuleSet": rules}), 42210, word);
        let body = with(record_of(&["a"]), json!({"ruleSet": rules}));
        registry.assert_refuses("POST /subjects/s/versions", &body, 42210, word);
    }
}

#[test]
fn metadata_and_rules_count_in_the_id_and_the_guid() {
    let (_broker, registry) = start();
    let registry = registry.with_header("Confluent-Accept-Unknown-Properties", "true");
    let plain = json!({"schema": "\"int\""});
    let contract = json!({
        "metadata": {"properties": {"k": "v"}},
        "ruleSet": {"domainRules": [{"name": "r", "type": "CEL"}]},
    });
    // The MD5 of `"int"`, and of `"int"\1kv\1rTRANSFORMWRITEREADCEL`.
    for (body, id, guid) in [
        (plain.clone(), 1, "ef524ea1-b91e-7317-3d93-8ade36c1db32"),
        (
            with(plain.clone(), json!({"metadata": {}, "ruleSet": {}})),
            1,
            "ef524ea1-b91e-7317-3d93-8ade36c1db32",
        ),
        (with(plain.clone(), contract), 2, "0968a4c0-4f71-15f8-d08a-370bb9f52cf8"),
    ] {
        let response = registry.done("POST /subjects/s/versions", &body);
        assert_eq!((&response["id"], &response["guid"]), (&json!(id), &json!(guid)));
        let ids = registry.get(&format!("/schemas/guids/{guid}/ids"));
        assert_eq!(ids, json!([{"context": ".", "id": id}]));
    }
    assert_eq!(registry.register("t", &plain), 1);
    assert_eq!(registry.register("s", &json!({"ruleSet": {}})), 3, "only the rules are removed");
    let latest = registry.get("/subjects/s/versions/latest");
    assert_eq!((&latest["ruleSet"], &latest["schema"]), (&json!({}), &plain["schema"]));
    assert_eq!(latest["metadata"]["properties"]["k"], "v");
}

#[test]
fn a_request_that_names_its_version_gets_only_that_one() {
    let (_broker, registry) = start();
    let at = |version: i32| with(record_of(&["a"]), json!({"version": version}));
    assert_eq!(registry.register("s", &record_of(&["a"])), 1);
    assert_eq!(registry.register("s", &at(-1)), 1);
    assert_eq!(registry.register("s", &at(2)), 2);
    registry.assert_refuses("POST /subjects/s/versions", &at(2), 42201, "is 3");
    for _ in 0..2 {
        let response = registry.done("POST /subjects/s/versions", &record_of(&["a", "b"]));
        assert_eq!(response["metadata"]["properties"], json!({"confluent:version": "3"}));
    }
    assert_eq!(registry.done("POST /subjects/s", &record_of(&["a"]))["version"], 1);
    let owned = registry.register("t", &with_properties(record_of(&["a"]), &json!({"k": "v"})));
    assert_eq!([registry.register("t", &at(-1)), registry.register("t", &at(-1))], [owned + 1; 2]);
}

#[test]
fn the_settings_for_validating_and_normalizing_reach_the_parsers() {
    let (_broker, registry) = start();
    let field = json!({"name": "a", "type": "int", "default": "none"});
    let odd =
        json!({"schema": json!({"type": "record", "name": "R", "fields": [field]}).to_string()});
    registry.assert_refuses("POST /subjects/odd/versions", &odd, 42201, "default");
    let tested = registry.done("POST /compatibility/subjects/odd/versions?verbose=true", &odd);
    assert!(tested["messages"][0].as_str().is_some_and(|it| it.contains("default")), "{tested}");
    registry.done("PUT /config/odd", &json!({"validateNewSchemas": false}));
    registry.register("odd", &odd);

    let unsorted = protobuf("enum E { A = 0; C = 2; B = 1; } message M { E e = 1; }");
    let plain = registry.register("plain", &unsorted);
    assert_eq!(registry.done("POST /subjects/plain?normalize=true", &unsorted)["id"], plain);
    registry.done("PUT /contexts/.n/config", &json!({"normalize": true}));
    registry.register(":.n:sorted", &unsorted);
    let stored = registry.get("/subjects/:.n:sorted/versions/1")["schema"].to_string();
    assert!(
        stored.find("B = 1").is_some() && stored.find("B = 1") < stored.find("C = 2"),
        "{stored}"
    );
}

#[test]
fn a_reference_stays_in_its_context_and_can_name_the_latest_version() {
    let (_broker, registry) = start();
    registry.register("part", &record_of(&["wrong"]));
    registry.register(":.dr:part", &record_of(&["a"]));
    registry.register(":.dr:part", &record_of(&["a", "b"]));
    let references = json!([{"name": "R", "subject": "part", "version": -1}]);
    let list = json!({"schema": r#"{"type":"array","items":"R"}"#, "references": references});
    assert_eq!(registry.register(":.dr:list", &list), 3);
    let shown =
        registry.get("/contexts/.dr/schemas/ids/3?referenceFormat=qualified&format=resolved");
    assert_eq!(shown["references"], json!([{"name": "R", "subject": ":.dr:part", "version": 2}]));
    assert!(shown["schema"].as_str().is_some_and(|it| it.contains("\"b\"")), "{shown}");
    registry.assert_refuses("DELETE /subjects/:.dr:part", NONE, 42206, ":.dr:list");
    registry.done("DELETE /subjects/part", NONE);
}

#[test]
fn settings_choose_what_a_new_version_is_checked_against() {
    let (_broker, registry) = start();
    let register = "POST /subjects/s/versions";
    let of_major = |kind: &str, major: u8| {
        with_properties(json!({"schema": format!("\"{kind}\"")}), &json!({"major": major}))
    };
    registry.done("PUT /config/s", &json!({"compatibilityGroup": "major"}));
    registry.register("s", &of_major("int", 1));
    registry.register("s", &of_major("string", 2));
    registry.register("s", &of_major("long", 1));
    registry.assert_refuses(register, &of_major("double", 2), 409, "version 2");
    registry.done(&format!("{register}?force=true"), &of_major("double", 2));

    registry.done("PUT /config", &json!({"validateFields": true}));
    let reserving =
        |body, names: &str| with_properties(body, &json!({"confluent:reserved": names}));
    let json = json!({"schemaType": "JSON", "schema": r#"{"properties": {"old": {}}}"#});
    for body in [record_of(&["old"]), json, protobuf("message M { int32 old = 1; }")] {
        registry.assert_refuses(
            "POST /subjects/t/versions",
            &reserving(body, "x, old"),
            409,
            "old",
        );
    }
    registry.register("t", &reserving(record_of(&["a"]), "old"));
    let freeing = reserving(record_of(&["a"]), "");
    registry.assert_refuses("POST /subjects/t/versions", &freeing, 409, "stay reserved");
}

#[test]
fn an_import_keeps_a_text_that_cannot_be_parsed_and_adds_no_defaults() {
    let (_broker, registry) = start();
    registry.done("PUT /config", &json!({"defaultMetadata": {"properties": {"k": "v"}}}));
    registry.done("PUT /mode", &json!({"mode": "IMPORT"}));
    let odd = protobuf("message M { Unknown a = 1 [(undeclared) = 1]; }");
    let spaced = json!({"schema": "{ \"type\": \"int\" }", "ruleSet": {"enableAt": "NONE"}});
    for (id, body) in [(7, odd), (9, spaced)] {
        let numbered = with(body.clone(), json!({"id": id, "version": id}));
        for _ in 0..2 {
            assert_eq!(registry.register("s", &numbered), id);
            assert_eq!(registry.get(&format!("/schemas/ids/{id}")), body);
        }
    }
    let without_rules = json!({"schema": "{ \"type\": \"int\" }", "id": 9});
    registry.assert_refuses("POST /subjects/t/versions", &without_rules, 42205, "another schema");
}
