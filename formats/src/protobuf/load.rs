//! Parses a schema with its references and the bundled imports, all from memory.

use std::collections::{HashMap, HashSet};

use base64::{Engine, prelude::BASE64_STANDARD};
use prost_reflect::{prost::Message, prost_types::FileDescriptorProto};
use protox::file::{File, FileResolver, GoogleFileResolver};

use super::{
    indexes::is_from_java,
    tree::{is_entry, messages_of},
};
use crate::{Result, Source, without_mark};

/// The name of the schema's own file, as in Confluent's registry.
const OWN_NAME: &str = "default";

pub(super) const DESCRIPTOR_FILE: &str = "google/protobuf/descriptor.proto";

/// The file with Confluent's options, and the number that each of them has.
const META: (&str, i32) = ("confluent/meta.proto", 1088);

/// The deepest nesting of messages that the parser takes. A descriptor must be valid as text too.
const DEPTH_MAX: usize = 31;

/// The deepest nesting of any brackets, which the parser follows on its stack.
const BRACKETS_MAX: usize = DEPTH_MAX + 16;

const BUNDLED: &str = include_str!("bundled.txt");

const NO_EDITIONS: &str = "Protobuf editions are not supported; use proto2 or proto3";

/// How a file was written, which decides what its message indexes mean.
pub(super) enum Form {
    Text,
    /// A text that Confluent's Java library has printed.
    JavaText,
    /// Only these bytes have the custom options.
    Descriptor(Vec<u8>),
}

pub(super) struct Parsed {
    pub(super) file: FileDescriptorProto,
    pub(super) form: Form,
}

pub(super) struct Loaded {
    /// Each comes after those that it imports.
    pub(super) imports: Vec<Parsed>,
    pub(super) own: Parsed,
    /// Imports that are neither references nor bundled. They matter only if their types are used.
    pub(super) missing: Vec<String>,
}

pub(super) fn load(source: &Source) -> Result<Loaded> {
    let texts = HashMap::from_iter(source.imports.iter().map(|it| (&*it.name, &*it.text)));
    let mut name = OWN_NAME.to_owned();
    while texts.contains_key(&*name) {
        name.push('_');
    }
    let own = parse(&name, &source.text)?;
    let mut loader = Loader { texts, ..Loader::default() };
    own.file.dependency.iter().try_for_each(|it| loader.import(it))?;
    if matches!(own.form, Form::Descriptor(_)) || source.text.contains('(') {
        loader.import_meta(&own.file)?;
    }
    Ok(Loaded { imports: loader.parsed, own, missing: loader.missing })
}

#[derive(Default)]
struct Loader<'a> {
    texts: HashMap<&'a str, &'a str>,
    seen: HashSet<String>,
    /// The files whose imports are being loaded.
    open: Vec<String>,
    parsed: Vec<Parsed>,
    missing: Vec<String>,
}

impl Loader<'_> {
    fn import(&mut self, name: &str) -> Result<()> {
        if self.open.iter().any(|it| it == name) {
            return Err(format!("the imports form a cycle: {} -> {name}", self.open.join(" -> ")));
        }
        if !self.seen.insert(name.to_owned()) {
            return Ok(());
        }
        let mut files = BUNDLED.split("// file: ").skip(1).filter_map(|it| it.split_once('\n'));
        let bundled = || files.find(|it| it.0 == name).map(|it| it.1);
        let parsed = if let Ok(file) = GoogleFileResolver::new().open_file(name) {
            Parsed { file: file.into(), form: Form::Text }
        } else if let Some(text) = self.texts.get(name).copied().or_else(bundled) {
            parse(name, text)?
        } else {
            self.missing.push(name.to_owned());
            return Ok(());
        };
        self.open.push(name.to_owned());
        parsed.file.dependency.iter().try_for_each(|it| self.import(it))?;
        self.open.pop();
        self.parsed.push(parsed);
        Ok(())
    }

    /// Confluent's options need no import, unless a file claims their names or their number.
    fn import_meta(&mut self, own: &FileDescriptorProto) -> Result<()> {
        let is_rival = |file: &FileDescriptorProto| match file.package() {
            "google.protobuf" => {
                let has_options = file.message_type.iter().any(|it| it.name() == "FileOptions");
                has_options && file.name() != DESCRIPTOR_FILE
            }
            "confluent" => true,
            _ => file.extension.iter().any(|it| it.number() == META.1),
        };
        let has_rival = self.parsed.iter().map(|it| &it.file).chain([own]).any(is_rival);
        if has_rival { Ok(()) } else { self.import(META.0) }
    }
}

fn parse(name: &str, text: &str) -> Result<Parsed> {
    let text = without_mark(text);
    // No schema's text is valid Base64.
    let Some(bytes) = BASE64_STANDARD.decode(text.trim()).ok().filter(|it| !it.is_empty()) else {
        check_text(text)?;
        let file = File::from_source(name, text).map_err(|error| explain(&error))?.into();
        return Ok(Parsed {
            file,
            form: if is_from_java(text) { Form::JavaText } else { Form::Text },
        });
    };
    let mut file = FileDescriptorProto::decode(&bytes[..])
        .map_err(|_| "this is neither the text of a .proto file nor its descriptor")?;
    if file.syntax() == "editions" {
        return Err(NO_EDITIONS.to_owned());
    }
    let depth_max = DEPTH_MAX + file.package().split_terminator('.').count();
    if messages_of(&file).iter().any(|it| !is_entry(it.1) && it.0.matches('.').count() > depth_max)
    {
        return Err(too_deep());
    }
    file.name = Some(name.to_owned());
    file.source_code_info = None;
    Ok(Parsed { file, form: Form::Descriptor(bytes) })
}

fn too_deep() -> String {
    format!("messages or options nest deeper than {DEPTH_MAX} levels")
}

/// Only the debug form of the libraries' errors has their line and column.
pub(super) fn explain(error: &dyn std::error::Error) -> String {
    let (plain, placed) = (error.to_string(), format!("{error:?}"));
    let text = if placed.ends_with(&plain) { placed } else { plain };
    match text.strip_prefix(OWN_NAME).and_then(|it| it.strip_prefix(':')) {
        Some(rest) => rest.strip_prefix(' ').map_or_else(|| format!("line {rest}"), str::to_owned),
        None => text,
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
