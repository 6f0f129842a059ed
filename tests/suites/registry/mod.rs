//! The schema registry.

mod access;
mod api;
mod avro;
mod clients;
mod commands;
mod contexts;
mod contracts;
mod encryption;
mod freshness;
mod imports;
mod json_schema;
mod limits;
mod moves;
mod numbers;
mod protection;
mod protobuf_indexes;
mod protobuf_rules;
mod races;
mod spellings;

use std::{fs, path::PathBuf};

use millrace_tests::{
    broker::{Broker, Options},
    command,
    registry::{Registry, record_of},
};
use serde_json::{Value, json};

pub(crate) use self::clients::install_python;

const NONE: &Value = &Value::Null;

fn start() -> (Broker, Registry) {
    Registry::start(Options::default().with_shards(1))
}

/// A registry whose topic has these keys and values from another one.
fn start_with_records(records: &[(Value, Value)]) -> (Broker, Registry) {
    let (broker, registry) = start();
    let create = "topics create --topic _schemas --partitions 1 --config cleanup.policy=compact";
    run(&broker, create, "");
    let lines = Vec::from_iter(records.iter().map(|(key, value)| format!("{key}\t{value}")));
    run(&broker, "produce _schemas --property parse.key=true", &lines.join("\n"));
    (broker, registry)
}

/// The record of a version with the schema in `body`.
fn stored(subject: &str, version: i32, id: i32, body: Value) -> (Value, Value) {
    let key = json!({"keytype": "SCHEMA", "subject": subject, "version": version, "magic": 1});
    (key, with(body, json!({"subject": subject, "version": version, "id": id, "deleted": false})))
}

/// `body` with more fields.
fn with(mut body: Value, fields: Value) -> Value {
    let Value::Object(fields) = fields else { panic!("not an object") };
    body.as_object_mut().expect("an object").extend(fields);
    body
}

/// The folder in `/proc` of the process that parses schemas.
fn worker_of(broker: &Broker) -> PathBuf {
    let parent = format!("PPid:\t{}\n", broker.pid());
    let mut processes = fs::read_dir("/proc").expect("Linux").flatten().map(|it| it.path());
    processes
        .find(|it| fs::read_to_string(it.join("status")).is_ok_and(|it| it.contains(&parent)))
        .expect("a child")
}

fn protobuf(text: &str) -> Value {
    json!({"schemaType": "PROTOBUF", "schema": format!("syntax = \"proto3\";\n{text}")})
}

/// Runs a command without spaces in its arguments, and returns its output.
fn run(broker: &Broker, line: &str, input: &str) -> String {
    command::done_saying(broker, &Vec::from_iter(line.split(' ')), input).0
}
