//! Resolves the names of a schema, and builds the descriptors that read and write its records.

use std::collections::{BTreeSet, HashMap, HashSet};

use prost_reflect::{
    DescriptorPool, MessageDescriptor,
    prost_types::{DescriptorProto, FileDescriptorProto, field_descriptor_proto::Type},
};

use super::{
    indexes::{is_ambiguous, is_placeholder, order_as_java},
    load::{Form, Loaded, Parsed, load},
    parse::explain,
    relax::{has_similar_names, relax},
    tree::{candidates, change_scopes, imports_of, is_entry, messages_of, root_of, visit_scopes},
};
use crate::{Result, Source};

pub(super) struct Compiled {
    /// It has full names for all types, and its messages in the order of their indexes.
    pub(super) file: FileDescriptorProto,
    pub(super) form: Form,
    /// Whether it is a text whose messages the clients count in two ways.
    pub(super) is_ambiguous: bool,
    /// The file that it stands for, if it has only a public import of that.
    exported: Option<FileDescriptorProto>,
    /// The imports that it has no file for.
    pub(super) missing: Vec<String>,
    /// All files, as [`relax`] has changed them.
    pub(super) pool: DescriptorPool,
    /// Whether the fields of `pool` have their real names as their names in JSON.
    pub(super) has_similar_names: bool,
}

impl Compiled {
    /// The file whose messages the records name.
    pub(super) fn root(&self) -> &FileDescriptorProto {
        self.exported.as_ref().unwrap_or(&self.file)
    }

    /// The messages that a record can be, with their full names.
    pub(super) fn messages(&self) -> Vec<(String, &DescriptorProto)> {
        let mut all = messages_of(self.root());
        all.retain(|it| !is_entry(it.1) && !is_placeholder(it.1));
        all
    }

    pub(super) fn message(&self, full_name: &str) -> Option<MessageDescriptor> {
        self.pool.get_message_by_name(full_name.strip_prefix('.')?)
    }
}

pub(super) fn compile(source: &Source) -> Result<Compiled> {
    let Loaded { mut imports, mut own, missing } = load(source)?;
    let has_similar_names = imports.iter().chain([&own]).any(|it| has_similar_names(&it.file));
    let mut linker = Linker { has_similar_names, ..Linker::default() };
    let linked = imports.iter_mut().chain([&mut own]).try_for_each(|it| linker.add(&mut it.file));
    linked.map_err(|error| match missing.first() {
        Some(name) => format!("{error}; add the import '{name}' as a reference"),
        None => error,
    })?;
    let is_ambiguous = !matches!(own.form, Form::Descriptor(_)) && is_ambiguous(&own.file);
    let exported = exported_name(&own.file);
    let mut exported = imports.into_iter().find(|it| Some(it.file.name()) == exported);
    for Parsed { file, form } in exported.iter_mut().chain([&mut own]) {
        file.source_code_info = None;
        if matches!(form, Form::JavaText) {
            order_as_java(file);
        }
    }
    Ok(Compiled {
        file: own.file,
        form: own.form,
        is_ambiguous,
        exported: exported.map(|it| it.file),
        missing,
        pool: linker.pool,
        has_similar_names,
    })
}

fn exported_name(file: &FileDescriptorProto) -> Option<&str> {
    let mut public = imports_of(file).into_iter().filter(|it| it.1);
    let is_empty = file.message_type.is_empty() && file.enum_type.is_empty();
    public.next().filter(|_| is_empty && public.next().is_none()).map(|it| it.0)
}

#[derive(Default)]
struct Linker {
    pool: DescriptorPool,
    has_similar_names: bool,
    /// Each message and enum, with the number of its file.
    types: HashMap<String, (Type, usize)>,
    /// For each file, the numbers of the files that an import of it brings.
    exports: HashMap<String, BTreeSet<usize>>,
    names: Vec<String>,
}

impl Linker {
    fn add(&mut self, file: &mut FileDescriptorProto) -> Result<()> {
        let number = self.names.len();
        self.names.push(file.name().to_owned());
        let brought = |is_wanted: fn(bool) -> bool| {
            let imports = imports_of(file).into_iter().filter(|it| is_wanted(it.1));
            let others = imports.filter_map(|it| self.exports.get(it.0)).flatten().copied();
            BTreeSet::from_iter(others.chain([number]))
        };
        let visible = brought(|_| true);
        let exports = brought(|is_public| is_public);
        self.exports.insert(file.name().to_owned(), exports);
        visit_scopes(file, |scope| {
            let messages = scope.messages.iter().map(|it| (it.name(), Type::Message));
            let all = messages.chain(scope.enums.iter().map(|it| (it.name(), Type::Enum)));
            self.types.extend(all.map(|(name, kind)| (scope.name_of(name), (kind, number))));
        });
        self.resolve(file, &visible);
        let mut relaxed = relax(file, self.has_similar_names);
        let others = visible.iter().filter(|it| **it != number);
        relaxed.dependency = others.map(|it| self.names[*it].clone()).collect();
        self.pool.add_file_descriptor_proto(relaxed).map_err(|error| explain(&error))
    }

    /// A name that cannot be resolved stays as it is, for the pool to report.
    fn resolve(&self, file: &mut FileDescriptorProto, visible: &BTreeSet<usize>) {
        let resolve = |scope: &str, name: &mut Option<String>| {
            let (full_name, kind) =
                candidates(scope, name.as_ref()?).into_iter().find_map(|it| {
                    let kind = self.types.get(&it).filter(|it| visible.contains(&it.1))?.0;
                    Some((it, kind))
                })?;
            *name = Some(full_name);
            Some(kind)
        };
        change_scopes(file, |scope| {
            scope.messages.iter_mut().for_each(rename_hidden_oneofs);
            for field in scope.fields.iter_mut().chain(scope.extensions) {
                field.type_name.take_if(|it| it.is_empty());
                resolve(scope.name, &mut field.extendee);
                let kind = resolve(scope.name, &mut field.type_name);
                if let Some(kind) = kind.filter(|_| field.r#type() != Type::Group) {
                    field.set_type(kind);
                }
            }
        });
        let root = root_of(file);
        for method in file.service.iter_mut().flat_map(|it| &mut it.method) {
            resolve(&root, &mut method.input_type);
            resolve(&root, &mut method.output_type);
        }
    }
}

/// An `optional` field has a `oneof` of its own, whose name another field may have.
fn rename_hidden_oneofs(message: &mut DescriptorProto) {
    let DescriptorProto { field: fields, oneof_decl: oneofs, .. } = message;
    let mut taken = HashSet::<String>::from_iter(fields.iter().map(|it| it.name().to_owned()));
    for field in fields.iter().filter(|it| it.proto3_optional()) {
        let at = field.oneof_index.and_then(|it| usize::try_from(it).ok());
        if let Some(name) = at.and_then(|at| oneofs.get_mut(at)?.name.as_mut()) {
            while !taken.insert(name.clone()) {
                name.insert(0, 'X');
            }
        }
    }
}
