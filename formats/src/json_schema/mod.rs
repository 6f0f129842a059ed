//! JSON Schema. `boon` validates schemas and records, and the comparison is our own.

mod codec;
mod compare;
mod documents;
mod invent;
mod shape;

use serde_json::Value;

pub(crate) use self::{codec::Codec, compare::compare};
use crate::{Identity, Result, Source, json_text};

/// Only the spacing and the order of keys do not count.
pub(crate) fn identify(source: &Source) -> Result<Identity> {
    let json = json_text::parse(&source.text)?;
    let (mut keys, mut pending) = (Vec::new(), vec![&json]);
    while let Some(value) = pending.pop() {
        keys.extend(value.as_object().into_iter().flat_map(|it| it.keys()).map(String::as_str));
        pending.extend(children(value));
    }
    keys.sort_unstable();
    keys.dedup();
    Ok(Identity::new(json.to_string(), json_text::minify(&source.text), &keys))
}

/// The values of an object or an array.
fn children(value: &Value) -> impl Iterator<Item = &Value> {
    let members = value.as_object().into_iter().flat_map(|it| it.values());
    members.chain(value.as_array().into_iter().flatten())
}
