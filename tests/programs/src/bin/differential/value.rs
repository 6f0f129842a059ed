//! An answer as a tree of names and values, whatever message it is.
//!
//! Messages show themselves by `derive(Debug)` alone, whose form is as regular as their types:
//! structs with named fields, lists, options, and two types around a single value. What prints in
//! another way ends the run, and is to be taught here.

use std::fmt::{self, Debug, Display};

/// A part of an answer.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) enum Value {
    /// A number, a truth value, an id, or `null`.
    Word(String),
    /// A string.
    Text(String),
    /// Bytes that are no string.
    Bytes(Vec<u8>),
    /// Elements in the order of the answer.
    List(Vec<Value>),
    /// Fields by name.
    Fields(Vec<(String, Value)>),
}

impl Value {
    /// Takes a message apart.
    ///
    /// # Panics
    /// It prints in a way that is not known here.
    pub(crate) fn of(message: &impl Debug) -> Self {
        let text = format!("{message:?}");
        let mut printed = Printed { rest: text.as_bytes() };
        let value = printed.value();
        assert!(printed.rest.is_empty(), "not read to its end: {text}");
        value
    }

    /// The text of a word or string.
    pub(crate) fn single(&self) -> Option<&str> {
        match self {
            Self::Word(text) | Self::Text(text) => Some(text),
            _ => None,
        }
    }

    /// It as text, a list in alphabetical order.
    pub(crate) fn unordered(&self) -> String {
        let Self::List(items) = self else { return self.to_string() };
        let mut items: Vec<_> = items.iter().map(ToString::to_string).collect();
        items.sort_unstable();
        format!("[{}]", items.join(", "))
    }

    /// The field of that name, where there are fields.
    pub(crate) fn field(&self, name: &str) -> Option<&Self> {
        let Self::Fields(fields) = self else { return None };
        fields.iter().find(|(field, _)| field == name).map(|(_, value)| value)
    }
}

impl Display for Value {
    fn fmt(&self, out: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Word(word) => out.write_str(word),
            Self::Text(text) => write!(out, "{text:?}"),
            Self::Bytes(bytes) => write!(out, "b\"{}\"", bytes.escape_ascii()),
            Self::List(items) => {
                let items: Vec<String> = items.iter().map(ToString::to_string).collect();
                write!(out, "[{}]", items.join(", "))
            }
            Self::Fields(fields) => {
                let fields = fields.iter().map(|(name, value)| format!("{name}: {value}"));
                write!(out, "{{{}}}", fields.collect::<Vec<_>>().join(", "))
            }
        }
    }
}

/// What is left to read of a printed message. It is all ASCII: strings print as escaped bytes.
struct Printed<'a> {
    rest: &'a [u8],
}

impl Printed<'_> {
    fn value(&mut self) -> Value {
        if self.take(b"[") {
            return Value::List(self.until(b"]", Self::value));
        }
        if self.take(b"b\"") {
            return Value::Bytes(self.bytes());
        }
        let name = self.name();
        if self.take(b" { ") {
            return Value::Fields(self.until(b" }", Self::field));
        }
        if self.take(b"(") {
            let inner = self.value();
            assert!(self.take(b")"), "{name} holds one value");
            return unwrapped(&name, inner);
        }
        Value::Word(if name == "None" { "null".to_owned() } else { name })
    }

    fn field(&mut self) -> (String, Value) {
        let name = self.name();
        assert!(self.take(b": "), "{name} has a value");
        (name, self.value())
    }

    /// Everything up to `end`, between commas.
    fn until<T>(&mut self, end: &[u8], read: fn(&mut Self) -> T) -> Vec<T> {
        let mut items = Vec::new();
        while !self.take(end) {
            self.take(b", ");
            items.push(read(self));
        }
        items
    }

    fn name(&mut self) -> String {
        let end = self.rest.iter().position(|byte| b" ,:()[]{}".contains(byte));
        let (name, rest) = self.rest.split_at(end.unwrap_or(self.rest.len()));
        assert!(!name.is_empty(), "neither a name nor a number: {}", self.rest.escape_ascii());
        self.rest = rest;
        String::from_utf8_lossy(name).into_owned()
    }

    /// The rest of a literal behind its opening quote.
    fn bytes(&mut self) -> Vec<u8> {
        let mut bytes = Vec::new();
        loop {
            match self.byte() {
                b'"' => return bytes,
                b'\\' => bytes.push(self.escaped()),
                byte => bytes.push(byte),
            }
        }
    }

    fn escaped(&mut self) -> u8 {
        match self.byte() {
            b'n' => b'\n',
            b'r' => b'\r',
            b't' => b'\t',
            b'0' => 0,
            b'x' => {
                let digits = [self.byte(), self.byte()];
                let digits = std::str::from_utf8(&digits).expect("two digits");
                u8::from_str_radix(digits, 16).expect("two digits")
            }
            byte => byte,
        }
    }

    fn byte(&mut self) -> u8 {
        let (byte, rest) = self.rest.split_first().expect("a literal is closed");
        self.rest = rest;
        *byte
    }

    fn take(&mut self, expected: &[u8]) -> bool {
        let rest = self.rest.strip_prefix(expected);
        self.rest = rest.unwrap_or(self.rest);
        rest.is_some()
    }
}

/// What a type around a single value stands for.
fn unwrapped(name: &str, inner: Value) -> Value {
    match (name, inner) {
        ("StrBytes", Value::Bytes(text)) => {
            Value::Text(String::from_utf8_lossy(&text).into_owned())
        }
        // The id of all zeros is none.
        ("Uuid", Value::List(bytes)) if bytes.iter().all(|byte| byte.single() == Some("0")) => {
            Value::Word("0".to_owned())
        }
        ("Uuid", Value::List(bytes)) => {
            let bytes: Vec<String> = bytes.iter().map(ToString::to_string).collect();
            Value::Word(bytes.join("."))
        }
        (_, inner) => inner,
    }
}

#[cfg(test)]
mod tests {
    use kafka_wire::{
        DescribeClientQuotasResponse, MetadataResponse,
        describe_client_quotas_response::{EntryData, ValueData},
        metadata_response::{MetadataResponsePartition, MetadataResponseTopic},
    };
    use kafka_wire_core::{Bytes, Uuid};

    use super::*;
    use crate::filled::filled;

    fn word(text: &str) -> Option<Value> {
        Some(Value::Word(text.to_owned()))
    }

    #[test]
    fn a_message_comes_apart_into_its_fields() {
        let partition = filled!(MetadataResponsePartition { replica_nodes: vec![1, -2] });
        let topic = filled!(MetadataResponseTopic {
            name: Some("a \"b\\\n\u{fc}".into()),
            topic_id: Uuid::from_bytes([255; 16]),
            partitions: vec![partition],
        });
        let value = Value::of(&filled!(MetadataResponse { topics: vec![topic] }));
        assert_eq!(value.field("throttle_time_ms").cloned(), word("0"));
        assert_eq!(value.field("cluster_id").cloned(), word("null"));
        let Some(Value::List(topics)) = value.field("topics") else { panic!("{value}") };
        let name = topics[0].field("name").cloned();
        assert_eq!(name, Some(Value::Text("a \"b\\\n\u{fc}".to_owned())));
        assert_eq!(topics[0].field("topic_id").cloned(), word(&["255"; 16].join(".")));
        let Some(Value::List(partitions)) = topics[0].field("partitions") else { panic!() };
        let replicas = partitions[0].field("replica_nodes").map(ToString::to_string);
        assert_eq!(replicas.as_deref(), Some("[1, -2]"));
    }

    #[test]
    fn bytes_fractions_and_missing_ids_are_read() {
        let all: Vec<u8> = (0..=255).collect();
        assert_eq!(Value::of(&Some(Bytes::from(all.clone()))), Value::Bytes(all));
        assert_eq!(Value::of(&Uuid::ZERO), Value::Word("0".to_owned()));
        let values = vec![filled!(ValueData { key: "k".into(), value: 0.5 })];
        let entries = Some(vec![filled!(EntryData { values: values })]);
        let value = Value::of(&filled!(DescribeClientQuotasResponse { entries: entries }));
        assert!(value.to_string().contains("key: \"k\", value: 0.5"), "{value}");
    }
}
