//! Where a record or its reply has the unique value: `key`, `header:NAME` or `field:PATH`.

use std::{mem, sync::Arc};

use serde_json::Value;

use super::json_field::{Lookup, Wrappers};
use crate::quantity::Parsed;

#[derive(Clone, Debug, PartialEq)]
pub(crate) enum Place {
    Key,
    Header(String),
    Field(Path),
}

/// The names and array indexes that lead to a field. Without any, it is the whole document.
#[derive(Clone, Debug, Default, PartialEq)]
pub(crate) struct Path(Arc<[String]>);

impl Place {
    pub(crate) fn parse(text: &str) -> Parsed<Self> {
        match text.split_once(':').unwrap_or((text, "")) {
            ("" | "key", "") => Ok(Self::Key),
            ("header", name) if !name.is_empty() => Ok(Self::Header(name.to_owned())),
            ("field", path) if !path.is_empty() => {
                let steps = path.trim_start_matches('$').split(['.', '[', ']']);
                Ok(Self::Field(Path(steps.filter(|it| !it.is_empty()).map(Into::into).collect())))
            }
            _ => Err("expected key, header:NAME or field:PATH, such as field:order.id".to_owned()),
        }
    }
}

impl Path {
    /// Whether it is the whole document.
    pub(crate) fn is_whole(&self) -> bool {
        self.0.is_empty()
    }

    /// Puts the field in `out`, a string without its quotes. Returns whether it is there and not
    /// null, or `None` if `json` is not JSON.
    pub(crate) fn read(&self, json: &[u8], wrappers: Wrappers, out: &mut String) -> Option<bool> {
        let mut only = [self.lookup(wrappers)];
        mem::swap(&mut only[0].text, out);
        let is_json = Lookup::read(&mut only, json, wrappers);
        let is_found = only[0].found().is_some();
        mem::swap(&mut only[0].text, out);
        is_json.then_some(is_found)
    }

    /// For reading it together with other fields.
    pub(crate) fn lookup(&self, wrappers: Wrappers) -> Lookup {
        Lookup::new(self.0.clone(), wrappers)
    }

    /// The place of that lookup in `all`.
    pub(crate) fn position(&self, all: &[Lookup], wrappers: Wrappers) -> Option<usize> {
        all.iter().position(|it| it.wrappers == wrappers && it.steps == self.0)
    }

    /// The field as text, if `json` has it.
    pub(crate) fn text_in(&self, json: &[u8]) -> Option<String> {
        let mut text = String::new();
        self.read(json, Wrappers::Any, &mut text)?.then_some(text)
    }

    pub(crate) fn field<'v>(&self, document: &'v mut Value) -> Option<&'v mut Value> {
        self.0.iter().try_fold(document, |value, step| child(value, step))
    }
}

/// Avro's JSON wraps a union's value in an object that names its type, which a path leaves out.
fn child<'v>(value: &'v mut Value, step: &str) -> Option<&'v mut Value> {
    match value {
        Value::Array(items) => items.get_mut(step.parse::<usize>().ok()?),
        Value::Object(members) => match members.len() == 1 && !members.contains_key(step) {
            true => child(members.values_mut().next()?, step),
            false => members.get_mut(step),
        },
        _ => None,
    }
}
