//! JSON Schema.
//!
//! `read` turns a schema of any draft into `rules`, which have no drafts, references or
//! annotations. Records are checked against those, and schemas are compared by them.

mod case;
mod codec;
mod compare;
mod documents;
mod invent;
mod library;
mod members;
mod merge;
mod pattern;
mod print;
mod problem;
mod read;
mod rules;
mod validate;
mod value;

pub(crate) use self::{
    codec::Codec,
    compare::compare,
    print::{formatted, normalize},
};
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

#[cfg(test)]
mod tests;
