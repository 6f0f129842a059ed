//! The options of a schema. As in Confluent's registry, they need no declaration.

use std::collections::HashMap;

use prost_reflect::{
    DescriptorPool, DynamicMessage, MessageDescriptor, ReflectMessage, Value,
    prost::Message,
    prost_types::{FileDescriptorProto, UninterpretedOption},
};

use super::{
    compile::Compiled,
    constant::{Constant, number, quoted},
    load::{DESCRIPTOR_FILE, Form},
    parse::LIST,
    relax::oneof_key,
    tree::{candidates, root_of},
};
use crate::Result;

/// The options of each element by its full name. The name of an enum's value includes the enum,
/// a range of extensions is named by its first number, and a `oneof` by its [`oneof_key`].
pub(super) struct Options {
    elements: HashMap<String, Element>,
    /// The type of a file's descriptor, with the extensions that the schema knows.
    kind: MessageDescriptor,
}

struct Element {
    declared: DynamicMessage,
    /// Those that fit no declaration. Only a text can have them.
    others: Vec<(String, Constant)>,
}

impl Options {
    pub(super) fn of(schema: &Compiled) -> Result<Self> {
        let kind = schema.pool.get_message_by_name("google.protobuf.FileDescriptorProto");
        let kind = kind.filter(|it| it.parent_file().name() == DESCRIPTOR_FILE);
        let kind = kind.unwrap_or_else(|| schema.file.descriptor());
        let file = match &schema.form {
            Form::Descriptor(bytes) => DynamicMessage::decode(kind.clone(), &bytes[..]),
            _ => DynamicMessage::decode(kind.clone(), &schema.file.encode_to_vec()[..]),
        };
        let mut file = file.map_err(|error| error.to_string())?;
        let mut elements = HashMap::new();
        walk(&mut file, &root_of(&schema.file), &mut |name, element| {
            if let Some(Value::Message(options)) = element.take_field_by_name("options") {
                elements.insert(name.to_owned(), interpret(&schema.pool, name, options));
            }
        });
        Ok(Self { elements, kind })
    }

    /// Each option of an element, as its name and its value.
    pub(super) fn list(&self, element: &str) -> Vec<(String, Constant)> {
        let Some(Element { declared, others }) = self.elements.get(element) else {
            return Vec::new();
        };
        let mut all = Vec::new();
        for (name, values) in Constant::members(declared) {
            let name = match name.strip_prefix('[').and_then(|it| it.strip_suffix(']')) {
                Some(extension) => format!("({}{extension})", self.dot(element, extension)),
                None => name,
            };
            all.extend(values.into_iter().map(|it| (name.clone(), it)));
        }
        all.extend(others.iter().cloned());
        all
    }

    /// A full name needs its first dot if `protoc` would find its first part in an inner scope.
    fn dot(&self, element: &str, extension: &str) -> &'static str {
        let first = extension.split('.').next().unwrap_or_default();
        let pool = self.kind.parent_pool();
        let is_taken = |name: &String| {
            let name = &name[1..];
            let is_package = |it: &str| format!("{it}.").starts_with(&format!("{name}."));
            pool.get_message_by_name(name).is_some()
                || pool.get_extension_by_name(name).is_some()
                || pool.files().any(|it| is_package(it.package_name()))
        };
        if candidates(element, first).iter().rev().skip(1).any(is_taken) { "." } else { "" }
    }

    /// Encodes `file` with the declared options in place of its own.
    pub(super) fn encode(&self, file: &FileDescriptorProto) -> Result<Vec<u8>> {
        let encoded = DynamicMessage::decode(self.kind.clone(), &file.encode_to_vec()[..]);
        let mut encoded = encoded.map_err(|error| error.to_string())?;
        walk(&mut encoded, &root_of(file), &mut |name, element| {
            let declared = self.elements.get(name).map(|it| it.declared.clone());
            if let Some((options, declared)) =
                element.get_field_by_name_mut("options").zip(declared)
                && options.as_message().is_some_and(|it| it.descriptor() == declared.descriptor())
            {
                *options = Value::Message(declared);
            } else {
                element.clear_field_by_name("options");
            }
        });
        Ok(encoded.encode_to_vec())
    }
}

/// Calls `visit` for a descriptor's element, and then for all elements inside it.
fn walk(
    element: &mut DynamicMessage,
    name: &str,
    visit: &mut impl FnMut(&str, &mut DynamicMessage),
) {
    visit(name, element);
    let lists = element.fields_mut().filter_map(|it| it.1.as_list_mut());
    for child in lists.flatten().filter_map(Value::as_message_mut) {
        let own = child.get_field_by_name("name").or_else(|| child.get_field_by_name("start"));
        let name = match own.as_deref() {
            Some(Value::String(own)) if child.descriptor().name() == "OneofDescriptorProto" => {
                format!("{name}.{}", oneof_key(own))
            }
            Some(Value::String(own)) => format!("{name}.{own}"),
            Some(Value::I32(start)) => format!("{name}.{start}"),
            _ => continue,
        };
        walk(child, &name, visit);
    }
}

fn interpret(pool: &DescriptorPool, scope: &str, mut declared: DynamicMessage) -> Element {
    let resolve = |name: &str| {
        let mut names = candidates(scope, name).into_iter();
        let found = names.find(|it| pool.get_extension_by_name(&it[1..]).is_some());
        found.as_deref().map_or(name, |it| &it[1..]).to_owned()
    };
    let written = declared.take_field_by_name("uninterpreted_option");
    let written = written.iter().filter_map(Value::as_list).flatten();
    let mut others = Vec::new();
    for option in written.filter_map(|it| it.as_message()?.transcode_to().ok()) {
        let values = values_of(&option, &resolve);
        let path = |open: char, close: char| {
            Vec::from_iter(option.name.iter().map(|it| match it.is_extension {
                true => format!("{open}{}{close}", resolve(&it.name_part)),
                false => it.name_part.clone(),
            }))
        };
        for value in values {
            // That is the option in Protobuf's text format.
            let ends = "}".repeat(option.name.len().saturating_sub(1));
            let text = format!("{}: {value} {ends}", path('[', ']').join(" { "));
            let parsed = DynamicMessage::parse_text_format(declared.descriptor(), &text);
            if !parsed.is_ok_and(|it| declared.merge(&it.encode_to_vec()[..]).is_ok()) {
                others.push((path('(', ')').join("."), value));
            }
        }
    }
    Element { declared, others }
}

fn values_of(option: &UninterpretedOption, resolve: &dyn Fn(&str) -> String) -> Vec<Constant> {
    let Some(fields) = &option.aggregate_value else {
        return vec![Constant::Scalar(scalar(option))];
    };
    match Constant::parse(fields, resolve) {
        Constant::Message(lists) if fields.starts_with(LIST) => {
            lists.into_values().flatten().collect()
        }
        message => vec![message],
    }
}

fn scalar(option: &UninterpretedOption) -> String {
    let spellings = [
        option.identifier_value.clone(),
        option.positive_int_value.map(|it| it.to_string()),
        option.negative_int_value.map(|it| it.to_string()),
        option.double_value.as_ref().map(number),
    ];
    spellings.into_iter().flatten().next().unwrap_or_else(|| quoted(option.string_value()))
}
