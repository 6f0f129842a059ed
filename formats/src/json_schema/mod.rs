//! JSON Schema. `boon` validates schemas and records, and the comparison is our own.

mod codec;
mod compare;
mod documents;
mod invent;
mod shape;

pub(crate) use self::{codec::Codec, compare::compare};
use crate::{
    Identity, Result, Source,
    json_text::{self, children},
};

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
    let canonical = json_text::canonical(&json, &source.text)?;
    Ok(Identity::new(canonical, json_text::minify(&source.text), &keys))
}

pub(crate) fn normalize(source: &Source) -> Result<String> {
    Ok(identify(source)?.text)
}

pub(crate) fn formatted(source: &Source, _form: &str) -> Result<String> {
    Ok(source.text.clone())
}
