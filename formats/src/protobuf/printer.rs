//! Prints a descriptor as the text of a `.proto` file, the same for every spelling of it.
//!
//! Imports, options and fields are sorted. Messages keep their order, because records name their
//! message by its index. That includes the messages which maps and groups stand for.

use std::collections::{BTreeSet, VecDeque};

use prost_reflect::{
    DynamicMessage, EnumDescriptor, ExtensionDescriptor, FieldDescriptor, FileDescriptor, Kind,
    MessageDescriptor, ServiceDescriptor, Syntax, Value,
    prost_types::{
        FieldDescriptorProto,
        field_descriptor_proto::{Label, Type},
    },
};

/// The highest number of a field, which is written as `max`.
const FIELD_MAX: u32 = (1 << 29) - 1;

pub(super) fn print(file: &FileDescriptor) -> String {
    let is_proto3 = file.syntax() == Syntax::Proto3;
    let mut out = Printer { text: String::new(), depth: 0, is_proto3 };
    out.line(if is_proto3 { "syntax = \"proto3\";" } else { "syntax = \"proto2\";" });
    if !file.package_name().is_empty() {
        out.line(&format!("package {};", file.package_name()));
    }
    let proto = file.file_descriptor_proto();
    let imports = proto.dependency.iter().zip(0..);
    for (name, at) in BTreeSet::from_iter(imports) {
        let public = if proto.public_dependency.contains(&at) { "public " } else { "" };
        out.line(&format!("import {public}{};", quoted(name.as_bytes())));
    }
    out.options(&file.options());
    let extensions = Vec::from_iter(file.extensions());
    let is_group = |it: &MessageDescriptor| extensions.iter().any(|field| owns_group(field, it));
    file.messages().filter(|it| !is_group(it)).for_each(|it| out.message(&it));
    file.enums().for_each(|it| out.enumeration(&it));
    extensions.iter().for_each(|it| out.extension(it));
    file.services().for_each(|it| out.service(&it));
    out.text
}

fn owns_group(extension: &ExtensionDescriptor, message: &MessageDescriptor) -> bool {
    extension.is_group() && extension.kind().as_message() == Some(message)
}

/// The message that a map or a group defines.
fn owned_message(field: &FieldDescriptor) -> Option<MessageDescriptor> {
    field.kind().as_message().filter(|_| field.is_map() || field.is_group()).cloned()
}

struct Printer {
    text: String,
    depth: usize,
    is_proto3: bool,
}

/// What a message has yet to print.
struct Pending {
    nested: VecDeque<MessageDescriptor>,
    /// By falling number.
    fields: Vec<FieldDescriptor>,
}

impl Printer {
    fn line(&mut self, line: &str) {
        self.text.extend([&"  ".repeat(self.depth), line, "\n"]);
    }

    fn block(&mut self, head: &str, body: impl FnOnce(&mut Self)) {
        if self.depth == 0 {
            self.text.push('\n');
        }
        self.line(&format!("{head} {{"));
        self.depth += 1;
        body(self);
        self.depth -= 1;
        self.line("}");
    }

    fn options(&mut self, options: &DynamicMessage) {
        assignments(options).iter().for_each(|it| self.line(&format!("option {it};")));
    }

    fn message(&mut self, message: &MessageDescriptor) {
        self.block(&format!("message {}", message.name()), |out| out.body(message));
    }

    fn body(&mut self, message: &MessageDescriptor) {
        self.options(&message.options());
        self.ranges("reserved", message.reserved_ranges().map(field_range));
        self.reserved_names(message.reserved_names());
        self.ranges("extensions", message.extension_ranges().map(field_range));
        let extensions = Vec::from_iter(message.child_extensions());
        let nested = message.child_messages();
        let nested = nested.filter(|it| !extensions.iter().any(|field| owns_group(field, it)));
        let mut fields = Vec::from_iter(message.fields());
        fields.sort_by_key(|it| std::cmp::Reverse(it.number()));
        let mut pending = Pending { nested: nested.collect(), fields };
        while let Some(field) = pending.fields.pop() {
            if let Some(owned) = owned_message(&field).filter(|it| pending.nested.contains(it)) {
                while let Some(earlier) = pending.nested.pop_front().filter(|it| *it != owned) {
                    self.nested(&earlier, &mut pending);
                }
            }
            self.member(&field, &mut pending);
        }
        while let Some(nested) = pending.nested.pop_front() {
            self.nested(&nested, &mut pending);
        }
        message.child_enums().for_each(|it| self.enumeration(&it));
        extensions.iter().for_each(|it| self.extension(it));
    }

    /// Prints a nested message, or the field that defines it.
    fn nested(&mut self, message: &MessageDescriptor, pending: &mut Pending) {
        let owns = |it: &FieldDescriptor| owned_message(it).as_ref() == Some(message);
        match pending.fields.iter().position(owns) {
            Some(at) => {
                let field = pending.fields.remove(at);
                self.member(&field, pending);
            }
            None if message.parent_message().is_some_and(|it| it.fields().any(|it| owns(&it))) => {}
            None => self.message(message),
        }
    }

    /// Prints a field, or the whole `oneof` that it is in.
    fn member(&mut self, field: &FieldDescriptor, pending: &mut Pending) {
        let Some(oneof) = field.containing_oneof().filter(|it| !it.is_synthetic()) else {
            return self.field(field.field_descriptor_proto(), &field.kind(), &field.options());
        };
        pending.fields.retain(|it| it.containing_oneof().as_ref() != Some(&oneof));
        let mut members = Vec::from_iter(oneof.fields());
        members.sort_by_key(FieldDescriptor::number);
        self.block(&format!("oneof {}", oneof.name()), |out| {
            out.options(&oneof.options());
            members
                .iter()
                .for_each(|it| out.field(it.field_descriptor_proto(), &it.kind(), &it.options()));
        });
    }

    fn field(&mut self, field: &FieldDescriptorProto, kind: &Kind, options: &DynamicMessage) {
        let label = match field.label() {
            Label::Repeated => "repeated ",
            Label::Required => "required ",
            Label::Optional if field.proto3_optional() => "optional ",
            Label::Optional if self.is_proto3 || field.oneof_index.is_some() => "",
            Label::Optional => "optional ",
        };
        let (name, number, options) = (field.name(), field.number(), field_options(field, options));
        match kind.as_message() {
            Some(entry) if entry.is_map_entry() => {
                let key = type_name(&entry.map_entry_key_field().kind());
                let value = type_name(&entry.map_entry_value_field().kind());
                self.line(&format!("map<{key}, {value}> {name} = {number}{options};"));
            }
            Some(group) if field.r#type() == Type::Group => {
                let head = format!("{label}group {} = {number}{options}", group.name());
                self.block(&head, |out| out.body(group));
            }
            _ => self.line(&format!("{label}{} {name} = {number}{options};", type_name(kind))),
        }
    }

    fn extension(&mut self, it: &ExtensionDescriptor) {
        self.block(&format!("extend .{}", it.containing_message().full_name()), |out| {
            out.field(it.field_descriptor_proto(), &it.kind(), &it.options());
        });
    }

    fn enumeration(&mut self, enumeration: &EnumDescriptor) {
        self.block(&format!("enum {}", enumeration.name()), |out| {
            out.options(&enumeration.options());
            let range =
                |it: std::ops::RangeInclusive<i32>| (i64::from(*it.start()), it.end().to_string());
            out.ranges("reserved", enumeration.reserved_ranges().map(range));
            out.reserved_names(enumeration.reserved_names());
            // The first value is the default, so they keep their order.
            for value in &enumeration.enum_descriptor_proto().value {
                let options = enumeration.get_value_by_name(value.name()).map(|it| it.options());
                let options = bracketed(&options.as_ref().map(assignments).unwrap_or_default());
                out.line(&format!("{} = {}{options};", value.name(), value.number()));
            }
        });
    }

    fn service(&mut self, service: &ServiceDescriptor) {
        self.block(&format!("service {}", service.name()), |out| {
            out.options(&service.options());
            for method in service.methods() {
                let side = |is_stream, it: MessageDescriptor| {
                    format!("({}.{})", if is_stream { "stream " } else { "" }, it.full_name())
                };
                let input = side(method.is_client_streaming(), method.input());
                let output = side(method.is_server_streaming(), method.output());
                let head = format!("rpc {}{input} returns {output}", method.name());
                out.block(&head, |out| out.options(&method.options()));
            }
        });
    }

    /// Each range is its first number and its last.
    fn ranges(&mut self, keyword: &str, ranges: impl Iterator<Item = (i64, String)>) {
        for (first, last) in BTreeSet::from_iter(ranges) {
            let rest =
                if first.to_string() == last { String::new() } else { format!(" to {last}") };
            self.line(&format!("{keyword} {first}{rest};"));
        }
    }

    fn reserved_names<'a>(&mut self, names: impl Iterator<Item = &'a str>) {
        for name in BTreeSet::from_iter(names) {
            self.line(&format!("reserved {};", quoted(name.as_bytes())));
        }
    }
}

fn field_range(range: std::ops::Range<u32>) -> (i64, String) {
    let last = range.end.saturating_sub(1);
    (range.start.into(), if last >= FIELD_MAX { "max".to_owned() } else { last.to_string() })
}

pub(super) fn type_name(kind: &Kind) -> String {
    match kind {
        Kind::Message(message) => format!(".{}", message.full_name()),
        Kind::Enum(enumeration) => format!(".{}", enumeration.full_name()),
        scalar => format!("{scalar:?}"),
    }
}

fn field_options(field: &FieldDescriptorProto, options: &DynamicMessage) -> String {
    let default = field.default_value.as_ref().map(|text| match field.r#type() {
        Type::String => quoted(text.as_bytes()),
        // A descriptor has these with their escapes already.
        Type::Bytes => format!("\"{text}\""),
        _ => text.clone(),
    });
    let json_name = field.json_name.as_ref().filter(|it| **it != usual_json_name(field.name()));
    let own = [
        default.map(|it| format!("default = {it}")),
        json_name.map(|it| format!("json_name = {}", quoted(it.as_bytes()))),
    ];
    bracketed(&Vec::from_iter(own.into_iter().flatten().chain(assignments(options))))
}

/// Some clients' descriptors spell this name out, and others leave it out.
fn usual_json_name(name: &str) -> String {
    let capital = |word: &str| {
        let mut letters = word.chars();
        String::from_iter(
            letters.next().map(|it| it.to_ascii_uppercase()).into_iter().chain(letters),
        )
    };
    let mut words = name.split('_');
    words.next().unwrap_or_default().to_owned() + &String::from_iter(words.map(capital))
}

fn bracketed(options: &[String]) -> String {
    if options.is_empty() { String::new() } else { format!(" [{}]", options.join(", ")) }
}

/// Each option as `name = value`.
fn assignments(options: &DynamicMessage) -> Vec<String> {
    let mut all = Vec::new();
    for (name, kind, value) in members(options, ['(', ')']) {
        let values = value.as_list().unwrap_or(std::slice::from_ref(value));
        all.extend(values.iter().map(|it| format!("{name} = {}", constant(&kind, it))));
    }
    all
}

/// The fields that are set, and the extensions with their names between `brackets`.
fn members(message: &DynamicMessage, [open, close]: [char; 2]) -> Vec<(String, Kind, &Value)> {
    let fields = message.fields().map(|(field, it)| (field.name().to_owned(), field.kind(), it));
    let extensions = message
        .extensions()
        .map(|(field, it)| (format!("{open}{}{close}", field.full_name()), field.kind(), it));
    fields.chain(extensions).filter(|it| it.0 != "uninterpreted_option").collect()
}

/// A value in Protobuf's text format. Maps are sorted, which the library's printer does not do.
fn constant(kind: &Kind, value: &Value) -> String {
    let list = |items: Vec<String>| format!("[{}]", items.join(", "));
    match (kind, value) {
        (_, Value::Bool(it)) => it.to_string(),
        (_, Value::I32(it)) => it.to_string(),
        (_, Value::I64(it)) => it.to_string(),
        (_, Value::U32(it)) => it.to_string(),
        (_, Value::U64(it)) => it.to_string(),
        (_, Value::F32(it)) => format!("{it:?}").to_lowercase(),
        (_, Value::F64(it)) => format!("{it:?}").to_lowercase(),
        (_, Value::String(it)) => quoted(it.as_bytes()),
        (_, Value::Bytes(it)) => quoted(it),
        (_, Value::EnumNumber(number)) => {
            let known = kind.as_enum().and_then(|it| it.get_value(*number));
            known.map_or_else(|| number.to_string(), |it| it.name().to_owned())
        }
        (_, Value::List(items)) => list(items.iter().map(|it| constant(kind, it)).collect()),
        (_, Value::Message(message)) => {
            let member = |(name, kind, it): (String, Kind, &Value)| {
                format!("{name}: {}", constant(&kind, it))
            };
            let members = Vec::from_iter(members(message, ['[', ']']).into_iter().map(member));
            format!("{{{}}}", members.join(", "))
        }
        (_, Value::Map(entries)) => {
            let of_values =
                kind.as_message().map_or(Kind::String, |it| it.map_entry_value_field().kind());
            let entries = entries.iter().map(|(key, it)| {
                let key = constant(&Kind::String, &key.clone().into());
                format!("{{key: {key}, value: {}}}", constant(&of_values, it))
            });
            list(Vec::from_iter(BTreeSet::from_iter(entries)))
        }
    }
}

/// A string literal. Control characters and bytes that are not UTF-8 are escaped.
fn quoted(bytes: &[u8]) -> String {
    let octal = |bytes: &[u8]| String::from_iter(bytes.iter().map(|it| format!("\\{it:03o}")));
    let mut text = String::from('"');
    for chunk in bytes.utf8_chunks() {
        for letter in chunk.valid().chars() {
            match letter {
                '"' | '\\' => text.extend(['\\', letter]),
                _ if letter.is_control() => text += &octal(letter.to_string().as_bytes()),
                _ => text.push(letter),
            }
        }
        text += &octal(chunk.invalid());
    }
    text + "\""
}
