//! Protobuf. Clients send a schema as text or as a descriptor in Base64, and both have one
//! identity: the text that our printer gives.

mod codec;
mod compare;
mod compile;
mod invent;
mod printer;

use base64::{Engine, prelude::BASE64_STANDARD};
use prost_reflect::{DynamicMessage, ReflectMessage, prost::Message};

use self::compile::{compile, descriptor_bytes, messages_of};
pub(crate) use self::{codec::Codec, compare::compare};
use crate::{Identity, Result, Source, without_mark};

pub(crate) fn identify(source: &Source) -> Result<Identity> {
    let mut file = compile(source)?;
    let mut text = without_mark(&source.text).replace("\r\n", "\n");
    if descriptor_bytes(&source.text).is_some() {
        // What is stored must parse, and must find itself.
        text = printer::print(&file);
        file = compile(&Source { text: text.clone(), ..source.clone() })?;
    }
    let messages = Vec::from_iter(messages_of(&file).into_iter().filter(|it| !it.is_map_entry()));
    let fields = messages.iter().flat_map(|it| it.fields()).filter(|it| !it.is_group());
    let fields = Vec::from_iter(fields);
    let names = messages.iter().map(|it| it.name()).chain(fields.iter().map(|it| it.name()));
    Ok(Identity::new(printer::print(&file), text, &Vec::from_iter(names)))
}

pub(crate) fn validate(source: &Source) -> Result<()> {
    compile(source).map(drop)
}

/// The schema's descriptor in Base64.
pub(crate) fn serialize(source: &Source) -> Result<String> {
    let file = compile(source)?;
    // Only the encoded form has custom options.
    let kind = file.file_descriptor_proto().descriptor();
    let descriptor = DynamicMessage::decode(kind, &file.encode_to_vec()[..]);
    let mut descriptor = descriptor.map_err(|error| error.to_string())?;
    descriptor.clear_field_by_name("source_code_info");
    Ok(BASE64_STANDARD.encode(descriptor.encode_to_vec()))
}

pub(crate) fn normalize(source: &Source) -> Result<String> {
    Ok(identify(source)?.text)
}

pub(crate) fn formatted(source: &Source, form: &str) -> Result<String> {
    if form == "serialized" { serialize(source) } else { Ok(source.text.clone()) }
}
