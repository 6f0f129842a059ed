//! Avro as Java's clients send it, and changes that would give old records other values.

use std::{path::Path, process::Command};

use millrace_tests::install::{self, Outcome};

use super::*;

fn with_fields(fields: &str) -> Value {
    json!({"schema": format!(r#"{{"type": "record", "name": "R", "fields": [{fields}]}}"#)})
}

#[test]
fn a_change_of_a_logical_type_cannot_give_old_records_other_values() {
    let (_broker, registry) = start();
    let of = |kind: &str| with_fields(&format!(r#"{{"name": "a", "type": {{"type": {kind}}}}}"#));
    let decimal = |precision, scale| {
        of(&format!(
            r#""bytes", "logicalType": "decimal", "precision": {precision}, "scale": {scale}"#
        ))
    };
    let time = |unit| of(&format!(r#""long", "logicalType": "timestamp-{unit}""#));
    registry.register("price", &decimal(9, 2));
    registry.register("time", &time("millis"));
    for (subject, new) in [
        ("price", decimal(9, 4)),
        ("price", decimal(5, 2)),
        ("price", of(r#""string""#)),
        ("time", time("micros")),
    ] {
        let line = format!("POST /subjects/{subject}/versions");
        registry.assert_refuses(&line, &new, 409, "add a field with another name");
    }
    registry.register("price", &decimal(12, 2));
}

#[test]
fn a_schema_is_found_with_its_references_written_out() {
    let (mut broker, registry) = start();
    let address = |field: &str| {
        let fields = json!([{"name": field, "type": "int", "default": 0}]);
        json!({"type": "record", "name": "Address", "fields": fields}).to_string()
    };
    let customer = |home: &str| with_fields(&format!(r#"{{"name": "home", "type": {home}}}"#));
    let ids = ["zip", "floor"].map(|field| {
        registry.register("address", &json!({"schema": address(field)}));
        let version = &registry.get("/subjects/address/versions/latest")["version"];
        let mut referring = customer(r#""Address""#);
        referring["references"] =
            json!([{"name": "Address", "subject": "address", "version": version}]);
        registry.register("customer", &referring)
    });
    broker.kill();
    broker.restart();
    for (field, id) in ["zip", "floor"].into_iter().zip(ids) {
        let whole = customer(&address(field));
        assert_eq!(registry.done("POST /subjects/customer", &whole)["id"], id);
        assert_eq!(registry.register("customer", &whole), id);
    }
    registry.assert_refuses("POST /subjects/customer", &customer(&address("city")), 40403, "");
    // Another subject does not come to depend on references that it has not named.
    assert!(!ids.contains(&registry.register("other", &customer(&address("zip")))));
}

#[test]
fn a_file_with_comments_and_what_java_makes_of_it_are_one_schema() {
    let (_broker, registry) = start();
    let file = with_fields(
        r#"/* The key. */ {"name": "a", "aliases": [], "order": "ascending", // Not null.
        "type": {"type": "string", "doc": "dropped"}, "doc": "see http://example.com"}"#,
    );
    let id = registry.register("s", &file);
    let sent = with_fields(r#"{"name": "a", "type": "string", "doc": "see http://example.com"}"#);
    assert_eq!(registry.done("POST /subjects/s", &sent)["id"], id);
    let served = registry.get(&format!("/schemas/ids/{id}/schema"));
    assert_eq!(served["fields"][0]["doc"], "see http://example.com", "it is JSON");
}

/// The fixture has the records that 0.7.0 has written for these three requests.
#[test]
fn spellings_that_have_got_their_own_ids_keep_them() {
    let (broker, registry) = start_with_records(&[]);
    run(&broker, "produce _schemas --property parse.key=true", include_str!("avro-0.7.0.tsv"));
    let spelled = |more| with_fields(&format!(r#"{{"name": "a", "type": "int"{more}}}"#));
    for (id, more) in (1..).zip(["", r#", "aliases": []"#, r#", "order": "ascending""#]) {
        assert_eq!(registry.done("POST /subjects/s", &spelled(more))["version"], id);
        assert_eq!(registry.register("s", &spelled(more)), id);
        assert_eq!(registry.register(&format!("new{id}"), &spelled(more)), id);
    }
    assert!(registry.register("s", &spelled(r#", "doc": null"#)) <= 3);
}

#[test]
#[ignore = "long: installs fastavro"]
fn no_generated_change_is_accepted_that_fastavro_reads_differently() -> Outcome<()> {
    let python = install_python()?;
    let (_broker, registry) = start();
    let program = Path::new(env!("CARGO_MANIFEST_DIR")).join("clients/registry/avro_pairs.py");
    let printed = install::output(Command::new(python).arg(program).arg(registry.url()))?;
    let counts: Vec<u32> = printed.split_whitespace().map(str::parse).collect::<Result<_, _>>()?;
    println!("accepted, breaking, and refused without a fault: {counts:?}");
    assert!(matches!(counts[..], [(300..), (300..), (..100)]), "{counts:?}");
    Ok(())
}
