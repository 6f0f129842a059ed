//! `millrace schemas import`, and the other commands with contexts and settings.

use std::fs;

use millrace_tests::{broker::fresh_folder, mirror::Mirror};

use super::*;

/// Whether it has succeeded, and all that it has printed.
fn schemas(registry: &Registry, line: &str) -> (bool, String) {
    let line = format!("schemas {line} --registry {}", registry.url());
    let output = command::run(&Vec::from_iter(line.split(' ')), "");
    let printed = String::from_utf8([output.stdout, output.stderr].concat()).expect("text");
    (output.status.success(), printed)
}

#[track_caller]
fn done(registry: &Registry, line: &str) -> String {
    let (is_done, printed) = schemas(registry, line);
    assert!(is_done, "{line}: {printed}");
    printed
}

#[track_caller]
pub(super) fn import(from: &Registry, to: &Registry) -> String {
    done(to, &format!("import --force --from {}", from.url()))
}

fn erase(registry: &Registry, subject: &str) {
    registry.done(&format!("DELETE /subjects/{subject}"), NONE);
    registry.done(&format!("DELETE /subjects/{subject}?permanent=true"), NONE);
}

#[test]
fn an_import_never_gives_out_an_id_that_the_source_has_deleted() {
    let [(_old, from), (_new, to)] = [start(), start()];
    for context in ["", ":.dr:"] {
        from.register(&format!("{context}kept"), &record_of(&["a"]));
        let highest = from.register(&format!("{context}gone"), &record_of(&["b"]));
        erase(&from, &format!("{context}gone"));
        import(&from, &to);
        assert_eq!(to.register(&format!("{context}new"), &record_of(&["c"])), highest + 1);
        let line = format!("GET /schemas/ids/{highest}?subject={context}");
        to.assert_refuses(&line, NONE, 40403, "");
    }
    assert!(!to.get("/subjects?deleted=true").to_string().contains("millrace"));
}

#[test]
fn an_import_keeps_a_subject_read_only_and_names_a_mode_that_blocks_the_target() {
    let [(_old, from), (_new, to)] = [start(), start()];
    from.register("frozen", &record_of(&["a"]));
    from.done("PUT /mode/frozen", &json!({"mode": "READONLY"}));
    import(&from, &to);
    to.assert_refuses("POST /subjects/frozen/versions", &record_of(&["b"]), 42205, "READONLY");
    from.done("PUT /mode/frozen", &json!({"mode": "READWRITE"}));
    from.register("frozen", &record_of(&["b"]));
    from.done("PUT /mode", &json!({"mode": "READONLY"}));
    assert!(import(&from, &to).contains("The mode of the registry is READONLY"));
    assert_eq!(to.get("/subjects/frozen/versions"), json!([1, 2]));
    assert_eq!(to.get("/mode/frozen")["mode"], "READWRITE");
}

#[test]
fn an_import_copies_a_schema_that_cannot_be_parsed() {
    let odd = protobuf("message M { int32 a = 1 [(undeclared) = true]; }");
    let records = [
        stored("a", 1, 1, odd),
        stored("b", 1, 2, json!({"schema": "{ not Avro"})),
        stored("c", 1, 3, record_of(&["c"])),
    ];
    let (_old, from) = start_with_records(&records);
    let (_new, to) = start();
    import(&from, &to);
    assert_eq!(to.get("/schemas"), from.get("/schemas"));
    assert_eq!(to.get("/mode")["mode"], "READWRITE");
}

#[test]
fn an_import_copies_contexts_rules_aliases_and_settings_and_can_be_repeated() {
    let [(_old, from), (_new, to)] = [start(), start()];
    let rule = json!({"name": "r", "kind": "TRANSFORM", "mode": "WRITEREAD", "type": "ENCRYPT"});
    let defaults = json!({
        "compatibility": "FULL", "normalize": true, "defaultRuleSet": {"domainRules": [rule]},
        "overrideMetadata": {"tags": {"R.a": ["PII", "B"]}},
    });
    from.register("before", &record_of(&["x"]));
    from.done("PUT /config", &defaults);
    from.done("PUT /config/:.dr:", &json!({"compatibility": "NONE", "validateFields": true}));
    from.register(":.z:home", &protobuf("message Home {}"));
    let mut user = protobuf("import \"home.proto\"; message User { Home home = 1; }");
    user["references"] = json!([{"name": "home.proto", "subject": ":.z:home", "version": 1}]);
    from.register(":.dr:user", &user);
    for subject in ["orders", "renamed"] {
        from.register(subject, &record_of(&[subject]));
    }
    for alias in ["renamed", "nickname"] {
        from.done(&format!("PUT /config/{alias}"), &json!({"alias": "orders"}));
    }
    import(&from, &to);
    from.register("orders", &record_of(&["later"]));
    from.done("DELETE /subjects/orders/versions/1", NONE);
    from.done("PUT /config/renamed", &json!({"alias": null}));
    from.register("renamed", &record_of(&["hidden"]));
    from.done("PUT /config/renamed", &json!({"alias": "orders"}));
    let [from, to] =
        [from, to].map(|it| it.with_header("Confluent-Accept-Unknown-Properties", "true"));
    let shown = |registry: &Registry, target: &str| {
        let mut shown = registry.get(target);
        let versions = shown.as_array_mut().into_iter().flatten().filter_map(Value::as_object_mut);
        versions.for_each(|it| it.retain(|name, _| !["ts", "createTs"].contains(&name.as_str())));
        shown
    };
    for _ in 0..2 {
        import(&from, &to);
        let all = "/schemas?subjectPrefix=:*:&aliases=true";
        let settings = ["/config", "/config/:.dr:", "/config/nickname", "/contexts", "/mode"];
        for target in settings.into_iter().chain([all, &format!("{all}&deleted=true")]) {
            assert_eq!(shown(&to, target), shown(&from, target), "{target}");
        }
    }
    to.register(":.dr:new", &record_of(&["a"]));
    to.register("new", &record_of(&["a"]));
    assert_eq!(to.get("/subjects/new/versions/1")["ruleSet"]["domainRules"][0]["name"], "r");
}

#[test]
fn an_import_goes_on_after_a_refusal_and_lists_what_it_has_left_out() {
    let [(_old, from), (_new, to)] = [start(), start()];
    from.register("a", &record_of(&["theirs"]));
    from.register("b", &record_of(&["b"]));
    from.done("DELETE /subjects/a", NONE);
    to.register("a", &record_of(&["ours"]));
    let line = format!("import --from {}", from.url());
    assert!(matches!(schemas(&to, &line), (false, said) if said.contains("--force")));
    let (is_done, said) = schemas(&to, &format!("{line} --force"));
    assert!(!is_done && said.contains("Left out version 1 of a: ID 1"), "{said}");
    assert!(said.contains("stays in IMPORT mode"), "{said}");
    done(&to, &format!("{line} --skip-unsupported"));
    assert_eq!(to.get("/subjects"), json!(["a", "b"]));
    assert_eq!(to.get("/mode")["mode"], "READWRITE");
}

#[test]
fn the_commands_work_in_a_context_and_keep_other_settings() {
    let (broker, registry) = start();
    let folder = fresh_folder("contexts");
    let file = |name: &str, fields: Value| {
        let path = folder.path().join(format!("{name}.avsc"));
        let schema = json!({"type": "record", "name": name, "fields": fields});
        fs::write(&path, schema.to_string()).expect("our folder");
        path.display().to_string()
    };
    for subject in ["home", "second"] {
        registry.register(subject, &record_of(&[subject]));
    }
    let home = file("Home", json!([{"name": "zip", "type": "int"}]));
    let user = file("User", json!([{"name": "home", "type": "Home"}]));
    done(&registry, &format!("register :.dr:home {home}"));
    done(&registry, &format!("register :.dr:users-value {user} --reference Home=home"));
    assert!(done(&registry, "get --id 2 --context .dr").contains("User"));
    let (line, url) = ("{\"home\":{\"zip\":7}}\n", registry.url());
    run(&broker, "topics create --topic users --partitions 1", "");
    run(&broker, &format!("produce users --schema :.dr:users-value --registry {url}"), line);
    let consume = format!("consume users --from-beginning -e --decode --registry {url}");
    assert_eq!(run(&broker, &consume, ""), line);

    done(&registry, "config second --compatibility FULL --set alias=home");
    let reset = done(&registry, "config second --reset");
    assert_eq!(reset, "compatibility=BACKWARD mode=READWRITE\nalias=home\n");
    assert_eq!(done(&registry, "list").lines().count(), 4, "a heading and three subjects");
    assert!(matches!(schemas(&registry, "delete second"), (false, said) if said.contains("alias")));
    assert_eq!(registry.get("/subjects/home/versions"), json!([1]));
}

#[test]
fn the_check_of_a_mirror_names_the_default_level_and_keys_that_would_stay_behind() {
    let (source, registry) = start_with_records(&[stored("s", 1, 1, record_of(&["a"]))]);
    let target = Broker::start(Options::default().with_shards(1));
    let mirror = Mirror::new(&source.bootstrap(), &target.bootstrap());
    assert!(mirror.succeeds(&["check"]).contains("properties file"));
    done(&registry, "config --compatibility FULL");
    assert!(!mirror.succeeds(&["check"]).contains("properties file"));

    // These are spelled as in Confluent's topic.
    let keys = [
        json!({"type": "KEK", "name": "k", "kmsType": "local-kms", "kmsKeyId": "id"}),
        json!({"type": "DEK", "kekName": "k", "subject": "s", "algorithm": "AES256_GCM",
            "version": 1, "encryptedKeyMaterial": "d3JhcHBlZA=="}),
    ];
    let keys = keys.map(|it| format!("{it}\t{it}\n")).concat();
    run(&source, "topics create --topic _dek_registry_keys --partitions 1", "");
    run(&source, "produce _dek_registry_keys --property parse.key=true", &keys);
    assert!(mirror.fails(&["check"]).contains("no client could decrypt"));
    let consume = "consume _dek_registry_keys --from-beginning -e --property print.key=true";
    run(&source, "produce _schemas --property parse.key=true", &run(&source, consume, ""));
    mirror.succeeds(&["check"]);
    let dek = registry.get("/dek-registry/v1/keks/k/deks/s");
    assert_eq!(dek["encryptedKeyMaterial"], "d3JhcHBlZA==");
}
