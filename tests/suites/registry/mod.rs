//! The schema registry.

mod access;
mod api;
mod clients;
mod commands;
mod limits;
mod moves;
mod numbers;
mod protection;
mod races;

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

fn protobuf(text: &str) -> Value {
    json!({"schemaType": "PROTOBUF", "schema": format!("syntax = \"proto3\";\n{text}")})
}

/// Runs a command without spaces in its arguments, and returns its output.
fn run(broker: &Broker, line: &str, input: &str) -> String {
    command::done_saying(broker, &Vec::from_iter(line.split(' ')), input).0
}
