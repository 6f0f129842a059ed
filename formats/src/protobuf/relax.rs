//! Changes a file so that the descriptor pool takes what Confluent's registry takes.
//!
//! The pool has the rules of `protoc`, and Confluent's parser has few of them. The changes leave
//! records and their JSON as they are. What they add to a name begins with [`MARK`].

use std::collections::HashSet;

use prost_reflect::{
    Kind,
    prost_types::{
        DescriptorProto, EnumDescriptorProto, EnumOptions, EnumValueDescriptorProto,
        FieldDescriptorProto, FieldOptions, FileDescriptorProto, MessageOptions,
        field_descriptor_proto::Type,
    },
};

use super::tree::{camel_case, change_scopes, flag, is_entry, visit_scopes};

/// No name in a text has it.
const MARK: char = '#';

/// The pool finds these types by their names.
const WELL_KNOWN: &str = ".google.protobuf.";

/// The name that the schema has for a name of the pool.
pub(super) fn real_name(name: &str) -> &str {
    name.split(MARK).next().unwrap_or_default().trim_end_matches('.')
}

/// A `oneof` may have the name of one of its fields.
pub(super) fn oneof_key(name: &str) -> String {
    format!("{name}{MARK}oneof")
}

pub(super) fn type_name(kind: &Kind) -> String {
    match kind {
        Kind::Message(message) => format!(".{}", message.full_name()),
        Kind::Enum(enumeration) => format!(".{}", real_name(enumeration.full_name())),
        scalar => format!("{scalar:?}"),
    }
}

/// What proto3 compares of the names of two fields.
fn letters(field: &FieldDescriptorProto) -> String {
    field.name().replace('_', "").to_ascii_lowercase()
}

/// Whether the pool would confuse two fields, such as `deleted` and `__deleted`.
pub(super) fn has_similar_names(file: &FileDescriptorProto) -> bool {
    let json_name =
        |it: &FieldDescriptorProto| it.json_name.clone().unwrap_or_else(|| camel_case(it.name()));
    let mut is_found = false;
    visit_scopes(file, |scope| {
        let repeats = |key: fn(&FieldDescriptorProto) -> String| {
            HashSet::<String>::from_iter(scope.fields.iter().map(key)).len() < scope.fields.len()
        };
        is_found |= repeats(json_name) || file.syntax() == "proto3" && repeats(letters);
    });
    is_found
}

/// With `has_similar_names`, each field gets its real name as its name in JSON.
pub(super) fn relax(file: &FileDescriptorProto, has_similar_names: bool) -> FileDescriptorProto {
    let is_proto3 = file.syntax() == "proto3";
    let mut file = file.clone();
    file.syntax.take_if(|it| it.is_empty());
    file.options = None;
    file.public_dependency.clear();
    file.weak_dependency.clear();
    for service in &mut file.service {
        service.options = None;
        service.method.iter_mut().for_each(|it| it.options = None);
    }
    change_scopes(&mut file, |scope| {
        scope.messages.iter_mut().for_each(relax_message);
        scope.fields.iter_mut().chain(scope.extensions).for_each(relax_field);
        let mut taken = HashSet::new();
        for field in scope.fields.iter_mut().filter(|_| has_similar_names) {
            field.json_name.clone_from(&field.name);
            if !taken.insert(letters(field)) {
                field.name = Some(format!("{}{MARK}{}", field.name(), field.number()));
            }
        }
        scope.enums.iter_mut().for_each(|it| relax_enum(it, is_proto3));
        if !format!("{}.", scope.name).starts_with(WELL_KNOWN) {
            scope.messages.extend(scope.enums.drain(..).map(enclose));
        }
    });
    file
}

fn relax_message(message: &mut DescriptorProto) {
    let map_entry = Some(is_entry(message));
    message.options = Some(MessageOptions { map_entry, ..MessageOptions::default() });
    for oneof in &mut message.oneof_decl {
        oneof.name = Some(oneof_key(oneof.name()));
        oneof.options = None;
    }
    message.extension_range.iter_mut().for_each(|it| it.options = None);
    let fields = &message.field;
    message
        .reserved_range
        .retain(|it| !fields.iter().any(|field| (it.start()..it.end()).contains(&field.number())));
}

fn relax_field(field: &mut FieldDescriptorProto) {
    let packed = |it: FieldOptions| it.packed.or_else(|| flag(&it.uninterpreted_option, "packed"));
    let packed = field.options.take().and_then(packed);
    field.options = packed.map(|_| FieldOptions { packed, ..FieldOptions::default() });
    if field.r#type() == Type::Enum && !field.type_name().starts_with(WELL_KNOWN) {
        field.type_name = Some(format!("{}.{MARK}", field.type_name()));
    }
}

fn relax_enum(it: &mut EnumDescriptorProto, is_proto3: bool) {
    it.options = Some(EnumOptions { allow_alias: Some(true), ..EnumOptions::default() });
    let values = &mut it.value;
    values.iter_mut().for_each(|it| it.options = None);
    it.reserved_range
        .retain(|it| !values.iter().any(|value| (it.start()..=it.end()).contains(&value.number())));
    if is_proto3 && values.iter().all(|it| it.number() != 0) {
        let name = Some("0".to_owned());
        values.push(EnumValueDescriptorProto { name, number: Some(0), options: None });
    }
    if is_proto3 {
        values.sort_by_key(|it| it.number() != 0);
    }
}

/// Gives the values of an enum a scope of their own, as in Java, where two enums can share a name.
fn enclose(mut enumeration: EnumDescriptorProto) -> DescriptorProto {
    let name = enumeration.name.replace(MARK.to_string());
    DescriptorProto { name, enum_type: vec![enumeration], ..DescriptorProto::default() }
}
