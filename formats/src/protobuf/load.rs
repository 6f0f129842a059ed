//! Parses a schema with its references and the bundled imports, all from memory.

use std::collections::{HashMap, HashSet};

use base64::{Engine, prelude::BASE64_STANDARD};
use prost_reflect::{prost::Message, prost_types::FileDescriptorProto};
use protox::file::{FileResolver, GoogleFileResolver};

use super::{
    indexes::is_from_java,
    parse::{DEPTH_MAX, NO_EDITIONS, OWN_NAME, parse_text, too_deep},
    tree::{is_entry, messages_of},
};
use crate::{Result, Source, without_mark};

pub(super) const DESCRIPTOR_FILE: &str = "google/protobuf/descriptor.proto";

/// The file with Confluent's options, and the number that each of them has.
const META: (&str, i32) = ("confluent/meta.proto", 1088);

const BUNDLED: &str = include_str!("bundled.txt");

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
        let file = parse_text(name, text)?;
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
