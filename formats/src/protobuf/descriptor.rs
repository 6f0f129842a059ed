//! The descriptor that clients get in place of a text, as Google's libraries accept it.

use std::collections::HashSet;

use prost_reflect::prost_types::FieldDescriptorProto;

use super::{
    compile::Compiled,
    options::Options,
    tree::{camel_case, change_scopes, imports_of},
};
use crate::Result;

pub(super) fn encode(schema: &Compiled) -> Result<Vec<u8>> {
    let mut file = schema.file.clone();
    let mut imports = imports_of(&schema.file);
    imports.retain(|it| !schema.missing.iter().any(|name| name == it.0));
    file.dependency = imports.iter().map(|it| it.0.to_owned()).collect();
    file.public_dependency = (0..).zip(&imports).filter(|it| it.1.1).map(|it| it.0).collect();
    file.weak_dependency.clear();
    let is_proto3 = file.syntax() == "proto3";
    change_scopes(&mut file, |scope| {
        let names = json_names(scope.fields);
        scope.fields.iter_mut().zip(names).for_each(|(field, it)| field.json_name = Some(it));
        // A normalized text has negative values first.
        for enumeration in scope.enums.iter_mut().filter(|_| is_proto3) {
            if let Some(at) = enumeration.value.iter().position(|it| it.number() == 0) {
                enumeration.value[..=at].rotate_right(1);
            }
        }
    });
    Options::of(schema)?.encode(&file)
}

/// A field keeps its own name in JSON if another field has the usual one.
fn json_names(fields: &[FieldDescriptorProto]) -> Vec<String> {
    let mut taken = HashSet::<String>::from_iter(fields.iter().map(|it| it.name().to_owned()));
    let name = |field: &FieldDescriptorProto| {
        let wanted = field.json_name.clone().unwrap_or_else(|| camel_case(field.name()));
        if taken.insert(wanted.clone()) { wanted } else { field.name().to_owned() }
    };
    fields.iter().map(name).collect()
}
