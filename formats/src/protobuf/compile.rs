//! Compiles a schema with its references and the bundled imports, all from memory.

use std::collections::HashMap;

use base64::{Engine, prelude::BASE64_STANDARD};
use prost_reflect::{FileDescriptor, MessageDescriptor};
use protox::{
    Compiler, Error,
    file::{File, FileResolver, GoogleFileResolver},
};

use crate::{Result, Source, without_mark};

/// The name of the schema's own file, as in Confluent's registry.
const OWN_NAME: &str = "default";

/// The deepest nesting of messages that the parser takes. A descriptor must be valid as text too.
const DEPTH_MAX: usize = 31;

/// The deepest nesting of any brackets, which the parser follows on its stack.
const BRACKETS_MAX: usize = DEPTH_MAX + 16;

const BUNDLED: &str = include_str!("bundled.txt");

const NO_EDITIONS: &str = "Protobuf editions are not supported; use proto2 or proto3";

/// The bytes of `text`, if it is a descriptor. No schema's text is valid Base64.
pub(super) fn descriptor_bytes(text: &str) -> Option<Vec<u8>> {
    BASE64_STANDARD.decode(text.trim()).ok().filter(|it| !it.is_empty())
}

pub(super) fn compile(source: &Source) -> Result<FileDescriptor> {
    let imports = source.imports.iter().map(|it| (it.name.clone(), it.text.clone()));
    let mut texts = HashMap::from_iter(imports);
    let mut name = OWN_NAME.to_owned();
    while texts.contains_key(&name) {
        name.push('_');
    }
    texts.insert(name.clone(), source.text.clone());
    let mut compiler = Compiler::with_file_resolver(Resolver(texts));
    compiler.open_file(&name).map_err(|error| explain(&error))?;
    let file = compiler.descriptor_pool().get_file_by_name(&name).ok_or("the schema is empty")?;
    let depth = |it: &MessageDescriptor| {
        std::iter::successors(Some(it.clone()), MessageDescriptor::parent_message).count()
    };
    match messages_of(&file).iter().any(|it| !it.is_map_entry() && depth(it) > DEPTH_MAX) {
        true => Err(too_deep()),
        false => Ok(file),
    }
}

/// All messages of a file, including the nested ones.
pub(super) fn messages_of(file: &FileDescriptor) -> Vec<MessageDescriptor> {
    let (mut all, mut at) = (Vec::from_iter(file.messages()), 0);
    while let Some(message) = all.get(at).cloned() {
        all.extend(message.child_messages());
        at += 1;
    }
    all
}

fn too_deep() -> String {
    format!("messages or options nest deeper than {DEPTH_MAX} levels")
}

/// Only the debug form of the error has its line and column.
fn explain(error: &Error) -> String {
    let (plain, placed) = (error.to_string(), format!("{error:?}"));
    let text = if placed.ends_with(&plain) { placed } else { plain };
    let advice = if error.is_file_not_found() { "; add it as a reference" } else { "" };
    match text.strip_prefix(OWN_NAME).and_then(|it| it.strip_prefix(':')) {
        Some(rest) => format!("line {rest}{advice}"),
        None => format!("{text}{advice}"),
    }
}

struct Resolver(HashMap<String, String>);

impl FileResolver for Resolver {
    fn open_file(&self, name: &str) -> std::result::Result<File, Error> {
        if let Ok(file) = GoogleFileResolver::new().open_file(name) {
            return Ok(file);
        }
        let mut files = BUNDLED.split("// file: ").skip(1).filter_map(|it| it.split_once('\n'));
        let bundled = || files.find(|it| it.0 == name).map(|it| it.1);
        let text = self.0.get(name).map(String::as_str).or_else(bundled);
        let text = without_mark(text.ok_or_else(|| Error::file_not_found(name))?);
        match descriptor_bytes(text) {
            Some(bytes) => from_descriptor(name, bytes).map_err(Error::new),
            None => {
                check_text(text).map_err(Error::new).and_then(|()| File::from_source(name, text))
            }
        }
    }
}

fn from_descriptor(name: &str, mut bytes: Vec<u8>) -> Result<File> {
    // The name is field 1, and the last value of a field wins.
    prost_reflect::prost::encoding::string::encode(1, &name.to_owned(), &mut bytes);
    let file = File::decode_file_descriptor_proto(&bytes[..]);
    let file = file.map_err(|_| "this is neither the text of a .proto file nor its descriptor")?;
    match file.file_descriptor_proto().syntax() {
        "editions" => Err(NO_EDITIONS.to_owned()),
        _ => Ok(file),
    }
}

/// Refuses editions, and nesting that would overflow the parser's stack.
fn check_text(mut rest: &str) -> Result<()> {
    let (mut depth, mut is_first) = (0_usize, true);
    while let Some(first) = rest.chars().next() {
        let after = |end: &str| rest[2..].split_once(end).map_or("", |it| it.1);
        rest = match first {
            '/' if rest.starts_with("//") => after("\n"),
            '/' if rest.starts_with("/*") => after("*/"),
            '"' | '\'' => {
                let mut is_escaped = false;
                let ends = |letter: char| {
                    let ends = letter == '\n' || letter == first && !is_escaped;
                    is_escaped = letter == '\\' && !is_escaped;
                    ends
                };
                rest[1..].split_once(ends).map_or("", |it| it.1)
            }
            _ if is_first && rest.starts_with("edition") => return Err(NO_EDITIONS.to_owned()),
            _ => {
                is_first &= first.is_whitespace();
                depth += usize::from(matches!(first, '{' | '[' | '<'));
                depth = depth.saturating_sub(matches!(first, '}' | ']' | '>').into());
                &rest[first.len_utf8()..]
            }
        };
        if depth > BRACKETS_MAX {
            return Err(too_deep());
        }
    }
    Ok(())
}
