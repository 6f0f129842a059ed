//! Protobuf. Clients send a schema as text or as a descriptor in Base64, and both have one
//! identity: the text that our printer gives.

mod codec;
mod compare;
mod compile;
mod constant;
mod descriptor;
mod indexes;
mod invent;
mod load;
mod options;
mod parse;
mod printer;
mod relax;
mod tree;

use base64::{Engine, prelude::BASE64_STANDARD};
use prost_reflect::prost_types::field_descriptor_proto::Type;

pub(crate) use self::{codec::Codec, compare::compare};
use self::{
    compile::{Compiled, compile},
    indexes::{is_ambiguous, is_from_old_descriptor, is_placeholder, order_as_java},
    load::Form,
    printer::{Style, print},
    tree::{is_entry, messages_of},
};
use crate::{Identity, Result, Source, without_mark};

pub(crate) fn identify(source: &Source) -> Result<Identity> {
    let mut schema = compile(source)?;
    let mut text = without_mark(&source.text).replace("\r\n", "\n");
    if !suits_all_clients(&schema) {
        // What is stored must parse, and must find itself.
        text = print(&schema, Style::Plain)?;
        schema = compile(&Source { text: text.clone(), ..source.clone() })?;
    }
    let mut messages = Vec::from_iter(messages_of(&schema.file).into_iter().map(|it| it.1));
    messages.retain(|it| !is_entry(it) && !is_placeholder(it));
    let fields = messages.iter().flat_map(|it| &it.field).filter(|it| it.r#type() != Type::Group);
    let names = messages.iter().map(|it| it.name()).chain(fields.map(|it| it.name()));
    Ok(Identity::new(print(&schema, Style::Canonical)?, text, &Vec::from_iter(names)))
}

/// Whether it is a text that has one meaning. Go's parser also refuses the entry of a map that is
/// spelled out, as Java sends it.
fn suits_all_clients(schema: &Compiled) -> bool {
    let mut entries = messages_of(&schema.file).into_iter().filter(|it| is_entry(it.1));
    !matches!(schema.form, Form::Descriptor(_))
        && !schema.is_ambiguous
        && entries.all(|it| it.1.options.as_ref().is_some_and(|it| it.map_entry()))
}

pub(crate) fn validate(source: &Source) -> Result<()> {
    let schema = compile(source)?;
    for (name, message) in messages_of(&schema.file) {
        for field in &message.field {
            let mut ranges = message.reserved_range.iter();
            if ranges.any(|it| (it.start()..it.end()).contains(&field.number())) {
                let (name, own, number) = (&name[1..], field.name(), field.number());
                return Err(format!("the field '{name}.{own}' has the reserved number {number}"));
            }
        }
    }
    Ok(())
}

pub(crate) fn normalize(source: &Source) -> Result<String> {
    let mut schema = compile(source)?;
    match schema.form {
        Form::Text => order_as_java(&mut schema.file),
        // Its sender writes the indexes that it has, which the normal form would change.
        Form::Descriptor(_) if is_ambiguous(&schema.file) => return print(&schema, Style::Plain),
        _ => {}
    }
    print(&schema, Style::Normal)
}

/// As in Confluent's registry, a form that Protobuf lacks gives the text.
pub(crate) fn formatted(source: &Source, form: &str) -> Result<String> {
    match form.to_ascii_lowercase().as_str() {
        "serialized" => Ok(BASE64_STANDARD.encode(descriptor::encode(&compile(source)?)?)),
        "ignore_extensions" => print(&compile(source)?, Style::WithoutExtensions),
        _ => Ok(corrected(source).unwrap_or_else(|| source.text.clone())),
    }
}

/// The text to serve in place of a stored one, if Java would misread its writer's indexes. For any
/// other text that has two meanings, the writer may be Java.
fn corrected(source: &Source) -> Option<String> {
    let schema = compile(source).ok()?;
    let is_misread = schema.is_ambiguous && is_from_old_descriptor(&source.text, &schema.file);
    print(&schema, Style::Plain).ok().filter(|_| is_misread)
}
