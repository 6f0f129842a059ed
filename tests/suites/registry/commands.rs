//! `millrace schemas`, `produce --schema`, `consume --decode` and the console.

use std::fs;

use base64::{Engine, engine::general_purpose::STANDARD};
use millrace_tests::{broker::fresh_folder, port::free_port};

use super::*;

const SCHEMAS: [(&str, &str); 3] = [
    (
        "avsc",
        r#"{"type":"record","name":"R",
        "fields":[{"name":"count","type":"int"},{"name":"city","type":"string"}]}"#,
    ),
    ("proto", "syntax = \"proto3\";\nmessage R {\n  int32 count = 1;\n  string city = 2;\n}\n"),
    (
        "json",
        r#"{"type":"object",
        "properties":{"count":{"type":"integer"}}}"#,
    ),
];

const LINE: &str = "{\"count\":7,\"city\":\"Zürich\"}\n";

fn schemas(registry: &Registry, line: &str) -> String {
    let line = format!("schemas {line} --registry {}", registry.url());
    let output = command::run(&Vec::from_iter(line.split(' ')), "");
    assert!(output.status.success(), "{line}: {output:?}");
    String::from_utf8(output.stdout).expect("text")
}

#[test]
fn a_saved_response_is_not_taken_for_a_json_schema() {
    let (_broker, registry) = start();
    registry.register("s", &record_of(&["a"]));
    let folder = fresh_folder("schemas");
    let file = folder.path().join("saved.json");
    fs::write(&file, schemas(&registry, "get s --json")).expect("our folder");
    let (file, url) = (file.to_str().expect("text"), registry.url());
    let output = command::run(&["schemas", "register", "t", file, "--registry", &url], "");
    assert!(String::from_utf8_lossy(&output.stderr).contains("a schema inside"), "{output:?}");
    assert_eq!(registry.get("/subjects"), json!(["s"]));
}

#[test]
fn records_are_written_and_read_as_json_with_schema_files_from_windows() {
    let console = format!("127.0.0.1:{}", free_port());
    let options = Options::default().with_shards(1).with("millrace.metrics.listener", &console);
    let (broker, registry) =
        Registry::start(options.with("millrace.console.records.enable", "true"));
    let (folder, url) = (fresh_folder("schemas"), registry.url());
    for (topic, text) in SCHEMAS {
        let file = folder.path().join(format!("schema.{topic}"));
        fs::write(&file, format!("\u{feff}{}", text.replace('\n', "\r\n"))).expect("our folder");
        schemas(&registry, &format!("register {topic}-value {}", file.display()));
        schemas(&registry, &format!("check {topic}-value {}", file.display()));
        assert!(schemas(&registry, &format!("get {topic}-value:1")).contains("count"));
        run(&broker, &format!("topics create --topic {topic} --partitions 1"), "");
        let produce = format!("produce {topic} --schema {topic}-value --registry {url}");
        run(&broker, &produce, LINE);
        let wrong = format!("{produce} --bootstrap-server {}", broker.bootstrap());
        let said = command::failed(&Vec::from_iter(wrong.split(' ')), &LINE.replace('7', "[]"));
        assert!(said.contains("line 1"), "{said}");
        run(&broker, &format!("produce {topic}"), "plain\n");
        let consume = format!("consume {topic} --from-beginning --exit-at-end --decode");
        assert_eq!(
            run(&broker, &format!("{consume} --registry {url}"), ""),
            format!("{LINE}plain\n")
        );
    }
    assert!(schemas(&registry, "list").ends_with("\nproto-value 1       2  PROTOBUF\n"));
    let page = |target: &str| {
        let request = minreq::get(format!("http://{console}/console/{target}"));
        let response = request.with_header("X-Requested-With", "test").send();
        response.expect("the console").as_str().expect("text").to_owned()
    };
    assert!(page("schemas").contains("proto-value"));
    let records = page("records?name=avsc&ranges=0:0:1");
    assert!(records.contains(&STANDARD.encode(LINE.trim())), "{records}");
}

#[test]
fn an_import_keeps_ids_versions_and_levels() {
    let [(_old, from), (_new, to)] = [start(), start()];
    from.register("z", &protobuf("message Home {}"));
    let mut user = protobuf("import \"home.proto\"; message User { Home home = 1; }");
    user["references"] = json!([{"name": "home.proto", "subject": "z", "version": 1}]);
    from.register("a", &user);
    from.register("b", &record_of(&["a"]));
    from.register("b", &record_of(&["b"]));
    from.done("DELETE /subjects/b/versions/1", NONE);
    schemas(&from, "config b --compatibility FULL");
    for command in ["import", "import --force"] {
        schemas(&to, &format!("{command} --from {}", from.url()));
    }
    for target in ["/schemas", "/schemas?deleted=true", "/config/b", "/mode"] {
        assert_eq!(to.get(target), from.get(target), "{target}");
    }
    assert!(to.register("c", &record_of(&["c"])) > 4);
}

#[test]
fn a_deletion_is_never_ambiguous_and_shows_in_the_list() {
    let (_broker, registry) = start();
    for subject in ["ns", "ns:1"] {
        registry.register(subject, &record_of(&["a"]));
    }
    let refused = command::run(&["schemas", "delete", "ns:1", "--registry", &registry.url()], "");
    assert!(String::from_utf8_lossy(&refused.stderr).contains("also the name of a subject"));
    let deleted = || {
        let list = schemas(&registry, "list --deleted");
        Vec::from_iter(list.lines().skip(1).map(|it| it.ends_with("true")))
    };
    assert_eq!(deleted(), [false, false]);
    schemas(&registry, "delete ns:01");
    assert_eq!(deleted(), [true, false]);
    schemas(&registry, "delete ns:1:");
    assert_eq!(deleted(), [true, true]);
}
