//! Prints a schema as the text of a `.proto` file, in the layout of Confluent's registry.
//!
//! Every client finds a message at the same index in that text: see [`indexes`](super::indexes).

use std::collections::{BTreeMap, HashMap, HashSet};

use prost_reflect::prost_types::{
    DescriptorProto, EnumDescriptorProto, FieldDescriptorProto, MethodDescriptorProto,
    ServiceDescriptorProto,
    field_descriptor_proto::{Label, Type},
};

use super::{
    compile::Compiled,
    constant::{Constant, indented, lines, number, quoted},
    indexes::placeholder_for,
    options::Options,
    relax::oneof_key,
    tree::{Scope, camel_case, imports_of, is_entry, messages_of, root_of},
};
use crate::Result;

/// The highest number of a field, which is written as `max`.
const FIELD_MAX: i32 = (1 << 29) - 1;

#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum Style {
    /// Everything keeps its order.
    Plain,
    /// The same without extensions, and without custom options other than Confluent's.
    WithoutExtensions,
    /// It is sorted wherever the order means nothing.
    Canonical,
    /// As Confluent normalizes: it also sorts the first value of an enum, and maps have no index.
    Normal,
}

pub(super) fn print(schema: &Compiled, style: Style) -> Result<String> {
    let file = &schema.file;
    let options = Options::of(schema)?;
    let entries = entries_of(schema, &options, style);
    let out = Printer { style, is_proto3: file.syntax() == "proto3", options, entries };
    let mut text = match style {
        _ if out.is_proto3 => "syntax = \"proto3\";\n".to_owned(),
        Style::Normal => String::new(),
        _ => "syntax = \"proto2\";\n".to_owned(),
    };
    if !file.package().is_empty() {
        text.extend(["package ", file.package(), ";\n"]);
    }
    let imports = out.sorted(imports_of(file), |it| (it.1, it.0));
    let imports = imports.iter().map(|(name, is_public)| {
        format!("import {}{};\n", if *is_public { "public " } else { "" }, quoted(name.as_bytes()))
    });
    let root = root_of(file);
    let scope = Scope::of_file(&root, file);
    let sections = [
        imports.collect(),
        out.statements(&root),
        out.messages(scope) + &out.enums(scope),
        out.extensions(scope),
        file.service.iter().map(|it| out.service(scope, it)).collect(),
    ];
    sections.iter().filter(|it| !it.is_empty()).for_each(|it| text.extend(["\n", it]));
    Ok(text)
}

/// The messages that are printed as `map<…>`, by their full names.
fn entries_of<'a>(
    schema: &'a Compiled,
    options: &Options,
    style: Style,
) -> HashMap<String, &'a DescriptorProto> {
    let all = messages_of(&schema.file);
    let maps = HashSet::<&str>::from_iter(all.iter().flat_map(|(name, message)| {
        let is_own = move |it: &&str| it.rsplit_once('.').is_some_and(|it| it.0 == name);
        let lists = message.field.iter().filter(|it| it.label() == Label::Repeated);
        lists.map(FieldDescriptorProto::type_name).filter(is_own)
    }));
    // That syntax has no place for more options.
    let is_plain = |name: &str| {
        let parts = ["", ".key", ".value"].map(|it| options.list(&format!("{name}{it}")).len());
        maps.contains(name) && parts == [1, 0, 0]
    };
    let entries = all.iter().filter(|it| is_entry(it.1));
    entries.filter(|it| style == Style::Normal || is_plain(&it.0)).cloned().collect()
}

struct Printer<'a> {
    style: Style,
    is_proto3: bool,
    options: Options,
    entries: HashMap<String, &'a DescriptorProto>,
}

/// An empty line parts each two of the sections.
fn block(head: &str, sections: &[String]) -> String {
    let sections = sections.iter().filter(|it| !it.is_empty());
    format!("{head} {{{}}}\n", String::from_iter(sections.map(|it| format!("\n{}", indented(it)))))
}

fn range(keyword: &str, first: i32, last: i32, max: i32) -> String {
    match last {
        _ if first == last => format!("{keyword} {first}"),
        _ if last >= max => format!("{keyword} {first} to max"),
        _ => format!("{keyword} {first} to {last}"),
    }
}

impl Printer<'_> {
    fn sorted<T, K: Ord>(
        &self,
        items: impl IntoIterator<Item = T>,
        key: impl FnMut(&T) -> K,
    ) -> Vec<T> {
        let mut items = Vec::from_iter(items);
        if matches!(self.style, Style::Canonical | Style::Normal) {
            items.sort_by_key(key);
        }
        items
    }

    /// The options of an element and `more`, each as `name = value`.
    fn assignments(&self, element: &str, more: Vec<(String, Constant)>) -> Vec<String> {
        let bare = |name: &str| name.replace(['(', ')'], "").trim_start_matches('.').to_owned();
        let mut all = self.options.list(element);
        if self.style == Style::WithoutExtensions {
            all.retain(|it| !it.0.starts_with('(') || bare(&it.0).starts_with("confluent."));
        }
        let all = self.sorted(all.into_iter().chain(more), |it| bare(&it.0));
        all.iter().map(|(name, value)| format!("{name} = {value}")).collect()
    }

    fn statements(&self, element: &str) -> String {
        self.assignments(element, Vec::new()).iter().flat_map(|it| ["option ", it, ";\n"]).collect()
    }

    fn bracketed(&self, element: &str, more: Vec<(String, Constant)>) -> String {
        match &self.assignments(element, more)[..] {
            [] => String::new(),
            [only] => format!(" [{only}]"),
            all => format!(" [\n{}]", lines(all.iter().cloned())),
        }
    }

    /// The messages of a scope. A map or a group gets its index from a placeholder.
    fn messages(&self, scope: Scope<'_>) -> String {
        let groups = scope.groups();
        let is_map = |it: &DescriptorProto| self.entries.contains_key(&scope.name_of(it.name()));
        let is_group = |it: &DescriptorProto| groups.contains(&it.name());
        let mut taken =
            HashSet::<_>::from_iter(scope.messages.iter().map(|it| it.name().to_owned()));
        let is_placed = |it: &DescriptorProto| {
            self.style == Style::Normal || taken.contains(&placeholder_for(it.name()))
        };
        let last =
            scope.messages.iter().rposition(|it| !(is_map(it) || is_group(it) && is_placed(it)));
        let mut text = String::new();
        for message in &scope.messages[..last.map_or(0, |it| it + 1)] {
            if !is_map(message) && !is_group(message) {
                let head = format!("message {}", message.name());
                text += &block(&head, &self.body(&scope.name_of(message.name()), message));
            } else if is_group(message) || self.style != Style::Normal {
                // Java does not always begin the name of an entry with a capital.
                let mut name = placeholder_for(&camel_case(&format!("_{}", message.name())));
                if is_group(message) {
                    name = placeholder_for(message.name());
                }
                while !taken.insert(name.clone()) {
                    name = placeholder_for(&name);
                }
                text += &block(&format!("message {name}"), &[]);
            }
        }
        text
    }

    fn body(&self, name: &str, message: &DescriptorProto) -> Vec<String> {
        let scope = Scope::of_message(name, message);
        let mut oneofs = BTreeMap::<Option<i32>, Vec<&FieldDescriptorProto>>::new();
        for field in self.sorted(&message.field, |it| (it.r#type() == Type::Group, it.number())) {
            let oneof = field.oneof_index.filter(|_| !field.proto3_optional());
            oneofs.entry(oneof).or_default().push(field);
        }
        let fields =
            |all: &[&FieldDescriptorProto]| all.iter().map(|it| self.field(scope, it)).collect();
        let plain = oneofs.remove(&None).unwrap_or_default().into_iter();
        let (groups, plain): (Vec<_>, Vec<_>) = plain.partition(|it| it.r#type() == Type::Group);
        let oneofs = self.sorted(oneofs, |it| it.1.first().map(|it| it.number()));
        let oneofs = oneofs.iter().filter_map(|(at, members)| {
            let name = message.oneof_decl.get(usize::try_from((*at)?).ok()?)?.name();
            let sections = [self.statements(&scope.name_of(&oneof_key(name))), fields(members)];
            Some(block(&format!("oneof {name}"), &sections))
        });
        let reserved = message.reserved_range.iter();
        let reserved = reserved.map(|it| (it.start(), it.end().saturating_sub(1)));
        let mut sections = vec![
            self.reserved(reserved, &message.reserved_name, FIELD_MAX),
            self.statements(name),
            fields(&plain),
            oneofs.collect(),
            fields(&groups),
            self.extension_ranges(scope, message),
            self.extensions(scope),
            self.messages(scope) + &self.enums(scope),
        ];
        let has_map = message.field.iter().any(|it| self.entries.contains_key(it.type_name()));
        let has_messages = sections.last().is_some_and(|it| it.starts_with("message"));
        if has_messages && (has_map || !scope.groups().is_empty()) {
            sections[2..].rotate_right(1);
        }
        sections
    }

    fn reserved(
        &self,
        ranges: impl Iterator<Item = (i32, i32)>,
        names: &[String],
        max: i32,
    ) -> String {
        let ranges = self.sorted(ranges, |it| *it).into_iter();
        let ranges = ranges.map(|(first, last)| range("reserved", first, last, max));
        let names = self.sorted(names, |it| *it).into_iter();
        let names = names.map(|it| format!("reserved {}", quoted(it.as_bytes())));
        ranges.chain(names).map(|it| it + ";\n").collect()
    }

    fn extension_ranges(&self, scope: Scope<'_>, message: &DescriptorProto) -> String {
        let ranges =
            message.extension_range.iter().filter(|_| self.style != Style::WithoutExtensions);
        let ranges = self.sorted(ranges, |it| it.start()).into_iter().map(|it| {
            let options = self.bracketed(&scope.name_of(&it.start().to_string()), Vec::new());
            range("extensions", it.start(), it.end().saturating_sub(1), FIELD_MAX)
                + &options
                + ";\n"
        });
        ranges.collect()
    }

    fn field(&self, scope: Scope<'_>, field: &FieldDescriptorProto) -> String {
        let label = match field.label() {
            Label::Repeated => "repeated ",
            Label::Required => "required ",
            Label::Optional if field.proto3_optional() => "optional ",
            Label::Optional if self.is_proto3 || field.oneof_index.is_some() => "",
            Label::Optional => "optional ",
        };
        let options = self.bracketed(&scope.name_of(field.name()), own_options(field));
        let (name, number) = (field.name(), field.number());
        let entry =
            self.entries.get(field.type_name()).filter(|_| field.label() == Label::Repeated);
        if let Some([key, value]) = entry.map(|it| &it.field[..]) {
            return format!("map<{}, {}> {name} = {number}{options};\n", kind(key), kind(value));
        }
        let is_body = |it: &&DescriptorProto| scope.name_of(it.name()) == field.type_name();
        let groups = if field.r#type() == Type::Group { scope.messages } else { &[] };
        match groups.iter().find(is_body) {
            Some(group) => {
                let head = format!("{label}group {} = {number}{options}", group.name());
                block(&head, &self.body(field.type_name(), group))
            }
            None => format!("{label}{} {name} = {number}{options};\n", kind(field)),
        }
    }

    fn extensions(&self, scope: Scope<'_>) -> String {
        let mut extended = Vec::<(&str, Vec<&FieldDescriptorProto>)>::new();
        for field in scope.extensions.iter().filter(|_| self.style != Style::WithoutExtensions) {
            match extended.iter_mut().find(|it| it.0 == field.extendee()) {
                Some((_, fields)) => fields.push(field),
                None => extended.push((field.extendee(), vec![field])),
            }
        }
        let blocks = extended.into_iter().map(|(name, fields)| {
            let fields = self.sorted(fields, |it| it.number()).into_iter();
            block(&format!("extend {name}"), &[fields.map(|it| self.field(scope, it)).collect()])
        });
        blocks.collect()
    }

    fn enums(&self, scope: Scope<'_>) -> String {
        scope.enums.iter().map(|it| self.enumeration(&scope.name_of(it.name()), it)).collect()
    }

    fn enumeration(&self, name: &str, it: &EnumDescriptorProto) -> String {
        let reserved = it.reserved_range.iter().map(|it| (it.start(), it.end()));
        let mut text =
            self.reserved(reserved, &it.reserved_name, i32::MAX) + &self.statements(name);
        // In proto2 the first value is the default. The first name of a number is its usual one.
        let default = it.value.first().filter(|_| !self.is_proto3).map(|it| it.number());
        let values = self.sorted(&it.value, |it| match self.style {
            Style::Normal => (true, it.number(), it.name()),
            _ => (Some(it.number()) != default, it.number(), ""),
        });
        for value in values {
            let options = self.bracketed(&format!("{name}.{}", value.name()), Vec::new());
            text.extend([value.name(), " = ", &value.number().to_string(), &options, ";\n"]);
        }
        block(&format!("enum {}", it.name()), &[text])
    }

    fn service(&self, scope: Scope<'_>, service: &ServiceDescriptorProto) -> String {
        let name = scope.name_of(service.name());
        let method = |it: &MethodDescriptorProto| {
            let side =
                |is_stream, name| format!("({}{name})", if is_stream { "stream " } else { "" });
            let input = side(it.client_streaming(), it.input_type());
            let output = side(it.server_streaming(), it.output_type());
            let head = format!("rpc {} {input} returns {output}", it.name());
            match self.statements(&format!("{name}.{}", it.name())) {
                options if options.is_empty() => head + ";\n",
                options => format!("{};\n", block(&head, &[options]).trim_end()),
            }
        };
        let sections = [self.statements(&name), service.method.iter().map(method).collect()];
        block(&format!("service {}", service.name()), &sections)
    }
}

fn kind(field: &FieldDescriptorProto) -> String {
    let scalar = || field.r#type().as_str_name().trim_start_matches("TYPE_").to_lowercase();
    field.type_name.clone().unwrap_or_else(scalar)
}

/// What a text has among a field's options, and a descriptor beside them.
fn own_options(field: &FieldDescriptorProto) -> Vec<(String, Constant)> {
    let default = field.default_value.as_ref().map(|text| match field.r#type() {
        Type::String => quoted(text.as_bytes()),
        // A descriptor has these with their escapes already.
        Type::Bytes => format!("\"{text}\""),
        Type::Float => text.parse::<f32>().map_or_else(|_| text.clone(), |it| number(&it)),
        Type::Double => text.parse::<f64>().map_or_else(|_| text.clone(), |it| number(&it)),
        _ => text.clone(),
    });
    // Some clients' descriptors spell the usual name out, and others leave it out.
    let json_name = field.json_name.as_ref().filter(|it| **it != camel_case(field.name()));
    let all = [("default", default), ("json_name", json_name.map(|it| quoted(it.as_bytes())))];
    all.into_iter()
        .filter_map(|(name, it)| Some((name.to_owned(), Constant::Scalar(it?))))
        .collect()
}
