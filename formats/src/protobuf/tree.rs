//! Ways through a file's descriptor. A full name begins with a dot.

use std::collections::HashSet;

use prost_reflect::prost_types::{
    DescriptorProto, EnumDescriptorProto, FieldDescriptorProto, FileDescriptorProto,
    UninterpretedOption,
    field_descriptor_proto::{Label, Type},
};

/// What a file or a message declares directly.
#[derive(Clone, Copy)]
pub(super) struct Scope<'a> {
    pub(super) name: &'a str,
    pub(super) messages: &'a [DescriptorProto],
    pub(super) enums: &'a [EnumDescriptorProto],
    pub(super) fields: &'a [FieldDescriptorProto],
    pub(super) extensions: &'a [FieldDescriptorProto],
}

impl<'a> Scope<'a> {
    /// `name` is its [`root_of`].
    pub(super) fn of_file(name: &'a str, file: &'a FileDescriptorProto) -> Self {
        let (messages, enums) = (&file.message_type, &file.enum_type);
        Self { name, messages, enums, fields: &[], extensions: &file.extension }
    }

    pub(super) fn of_message(name: &'a str, it: &'a DescriptorProto) -> Self {
        let (messages, enums) = (&it.nested_type, &it.enum_type);
        Self { name, messages, enums, fields: &it.field, extensions: &it.extension }
    }

    pub(super) fn name_of(self, child: &str) -> String {
        format!("{}.{child}", self.name)
    }

    /// The names of the messages here that are the bodies of groups.
    pub(super) fn groups(self) -> Vec<&'a str> {
        let groups = self.fields.iter().chain(self.extensions);
        let groups = groups.filter(|it| it.r#type() == Type::Group);
        groups.filter_map(|it| it.type_name().strip_prefix(self.name)?.strip_prefix('.')).collect()
    }
}

/// The same, for changes. A file has no fields.
pub(super) struct ScopeMut<'a> {
    pub(super) name: &'a str,
    pub(super) messages: &'a mut Vec<DescriptorProto>,
    pub(super) enums: &'a mut Vec<EnumDescriptorProto>,
    pub(super) fields: &'a mut [FieldDescriptorProto],
    pub(super) extensions: &'a mut [FieldDescriptorProto],
}

impl ScopeMut<'_> {
    pub(super) fn shared(&self) -> Scope<'_> {
        let Self { name, messages, enums, fields, extensions } = self;
        Scope { name, messages, enums, fields, extensions }
    }

    fn change(self, change: &mut impl FnMut(ScopeMut<'_>)) {
        for it in self.messages.iter_mut() {
            let name = &format!("{}.{}", self.name, it.name());
            let (messages, enums) = (&mut it.nested_type, &mut it.enum_type);
            ScopeMut {
                name,
                messages,
                enums,
                fields: &mut it.field,
                extensions: &mut it.extension,
            }
            .change(change);
        }
        change(self);
    }
}

/// Calls `change` for each scope, after those inside it.
pub(super) fn change_scopes(file: &mut FileDescriptorProto, mut change: impl FnMut(ScopeMut<'_>)) {
    let name = &root_of(file);
    let (messages, enums) = (&mut file.message_type, &mut file.enum_type);
    ScopeMut { name, messages, enums, fields: &mut [], extensions: &mut file.extension }
        .change(&mut change);
}

pub(super) fn visit_scopes(file: &FileDescriptorProto, mut visit: impl FnMut(Scope<'_>)) {
    visit(Scope::of_file(&root_of(file), file));
    messages_of(file).iter().for_each(|(name, it)| visit(Scope::of_message(name, it)));
}

/// The full name of a file's package.
pub(super) fn root_of(file: &FileDescriptorProto) -> String {
    if file.package().is_empty() { String::new() } else { format!(".{}", file.package()) }
}

/// All messages of a file with their full names, the outer ones first.
pub(super) fn messages_of(file: &FileDescriptorProto) -> Vec<(String, &DescriptorProto)> {
    let root = root_of(file);
    let mut all =
        Vec::from_iter(file.message_type.iter().map(|it| (format!("{root}.{}", it.name()), it)));
    let mut at = 0;
    while let Some((name, message)) = all.get(at).cloned() {
        all.extend(message.nested_type.iter().map(|it| (format!("{name}.{}", it.name()), it)));
        at += 1;
    }
    all
}

/// The full names that `name` can stand for in `scope`, from the innermost.
pub(super) fn candidates(scope: &str, name: &str) -> Vec<String> {
    if name.starts_with('.') {
        return vec![name.to_owned()];
    }
    let scopes = std::iter::successors(Some(scope), |it| Some(it.rsplit_once('.')?.0));
    scopes.map(|it| format!("{it}.{name}")).collect()
}

/// Whether it is the message that a map stands for, which Java spells out in its texts.
pub(super) fn is_entry(message: &DescriptorProto) -> bool {
    let is_marked = message.options.as_ref().is_some_and(|it| {
        it.map_entry.or_else(|| flag(&it.uninterpreted_option, "map_entry")) == Some(true)
    });
    let [key, value] = &message.field[..] else { return false };
    let is_key = key.type_name.is_none()
        && !matches!(key.r#type(), Type::Double | Type::Float | Type::Bytes);
    let is_single = |it: &FieldDescriptorProto| it.label() != Label::Repeated;
    let shape = [key, value].map(|it| (it.name(), it.number(), is_single(it)));
    is_marked && is_key && shape == [("key", 1, true), ("value", 2, true)]
}

/// The value of a boolean option in a text.
pub(super) fn flag(options: &[UninterpretedOption], name: &str) -> Option<bool> {
    let is_named = |it: &&UninterpretedOption| match &it.name[..] {
        [only] => only.name_part == name && !only.is_extension,
        _ => false,
    };
    options.iter().rfind(is_named)?.identifier_value().parse().ok()
}

/// Each import, and whether it is public.
pub(super) fn imports_of(file: &FileDescriptorProto) -> Vec<(&str, bool)> {
    let all = file.dependency.iter().zip(0..);
    let all = all.map(|(name, at)| (name.as_str(), file.public_dependency.contains(&at)));
    let mut seen = HashSet::new();
    all.filter(|it| seen.insert(it.0)).collect()
}

/// The name of a field in JSON, unless it has the option `json_name`.
pub(super) fn camel_case(name: &str) -> String {
    let capital = |word: &str| {
        let mut letters = word.chars();
        String::from_iter(
            letters.next().map(|it| it.to_ascii_uppercase()).into_iter().chain(letters),
        )
    };
    let mut words = name.split('_');
    words.next().unwrap_or_default().to_owned() + &String::from_iter(words.map(capital))
}
