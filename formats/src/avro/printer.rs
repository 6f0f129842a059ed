//! A model as text, laid out as Java lays it out, but with the properties sorted.

use std::{collections::HashSet, fmt::LowerExp};

use serde_json::Value;

use super::{
    defaults,
    model::{Field, Id, Model, Node, Object, Type, namespace_of, simple},
};
use crate::{
    json_text::{number_text, push_string},
    number::Number,
};

/// The properties that come first.
const LOGICAL: [&str; 3] = ["logicalType", "precision", "scale"];

/// A type with one of these names is referred to with its namespace.
const KEYWORDS: [&str; 14] = [
    "array", "boolean", "bytes", "double", "enum", "fixed", "float", "int", "long", "map", "null",
    "record", "string", "union",
];

#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum Style {
    /// Each of the schema's own types is defined once, at its first use.
    Portable,
    /// So are the types of its references.
    Resolved,
    /// Portable, with sorted aliases, no empty docs of types, and numbers as Java holds them.
    Normalized,
    /// Resolved and normalized, but with all digits of each number.
    Identity,
}

pub(super) fn print(model: &Model, style: Style) -> String {
    let mut printer = Printer { model, style, defined: HashSet::new(), out: String::new() };
    printer.node(model.root(), "");
    printer.out
}

struct Printer<'a> {
    model: &'a Model,
    style: Style,
    defined: HashSet<Id>,
    out: String,
}

impl Printer<'_> {
    fn normalizes(&self) -> bool {
        matches!(self.style, Style::Normalized | Style::Identity)
    }

    /// Starts a member of an object that has one already.
    fn key(&mut self, key: &str) {
        self.out.push(',');
        push_string(&mut self.out, key);
        self.out.push(':');
    }

    fn text(&mut self, key: &str, text: Option<&str>) {
        if let Some(text) = text {
            self.key(key);
            push_string(&mut self.out, text);
        }
    }

    fn list<T>(
        &mut self,
        [open, close]: [char; 2],
        items: impl IntoIterator<Item = T>,
        mut print: impl FnMut(&mut Self, T),
    ) {
        self.out.push(open);
        for (at, item) in items.into_iter().enumerate() {
            self.out.push_str(if at > 0 { "," } else { "" });
            print(self, item);
        }
        self.out.push(close);
    }

    fn node(&mut self, id: Id, namespace: &str) {
        let model = self.model;
        let node = model.node(id);
        let is_shown = model.is_own(id) || matches!(self.style, Style::Resolved | Style::Identity);
        let kind = match &node.kind {
            Type::Union(branches) => {
                return self.list(['[', ']'], branches, |this, it| this.node(*it, namespace));
            }
            Type::Primitive(name) if node.properties.is_empty() => {
                return push_string(&mut self.out, name);
            }
            Type::Primitive(_) | Type::Array(_) | Type::Map(_) => &node.name,
            _ if !is_shown || !self.defined.insert(id) => {
                // Java has no way to say that a name is outside the namespace, except in an alias.
                let dot = if self.style == Style::Identity { "." } else { "" };
                return push_string(&mut self.out, &relative(&node.name, namespace, dot));
            }
            Type::Record(_) if node.is_error && !self.normalizes() => "error",
            Type::Record(_) => "record",
            Type::Enum(..) => "enum",
            Type::Fixed(_) => "fixed",
        };
        self.out.push_str("{\"type\":");
        push_string(&mut self.out, kind);
        let own_namespace = namespace_of(&node.name);
        if node.is_named() {
            self.text("name", Some(simple(&node.name)));
            self.text("namespace", (own_namespace != namespace).then_some(own_namespace));
            self.text(
                "doc",
                node.doc.as_deref().filter(|it| !(it.is_empty() && self.normalizes())),
            );
        }
        self.parts(node, namespace);
        self.properties(&node.properties, &LOGICAL);
        self.aliases(&node.aliases, own_namespace);
        self.out.push('}');
    }

    fn parts(&mut self, node: &Node, namespace: &str) {
        match &node.kind {
            Type::Primitive(_) | Type::Union(_) => {}
            Type::Array(items) => {
                self.key("items");
                self.node(*items, namespace);
            }
            Type::Map(values) => {
                self.key("values");
                self.node(*values, namespace);
            }
            Type::Fixed(size) => {
                self.key("size");
                self.out.push_str(&size.to_string());
            }
            Type::Enum(symbols, default) => {
                self.key("symbols");
                self.list(['[', ']'], symbols, |this, it| push_string(&mut this.out, it));
                self.text("default", default.as_deref());
            }
            Type::Record(fields) => {
                self.key("fields");
                self.list(['[', ']'], fields, |this, it| this.field(it, namespace_of(&node.name)));
            }
        }
    }

    fn field(&mut self, field: &Field, namespace: &str) {
        self.out.push_str("{\"name\":");
        push_string(&mut self.out, &field.name);
        self.key("type");
        self.node(field.kind, namespace);
        self.text("doc", field.doc.as_deref());
        // Java cannot convert a string or a number of the wrong type, so normalizing drops it.
        let is_dropped = |it: &&Value| {
            self.style == Style::Normalized
                && (it.is_string() || number_text(it).is_some())
                && !defaults::has_form(self.model, field.kind, it)
        };
        if let Some(default) = field.exact_default.as_ref().filter(|it| !is_dropped(it)) {
            self.key("default");
            self.value(default, (self.style == Style::Normalized).then_some(field.kind));
        }
        self.text("order", field.order.as_deref());
        self.aliases(&field.aliases, "");
        self.properties(&field.properties, &[]);
        self.out.push('}');
    }

    fn aliases(&mut self, aliases: &[String], namespace: &str) {
        let mut aliases = Vec::from_iter(aliases);
        if self.normalizes() {
            aliases.sort_unstable();
        }
        if !aliases.is_empty() {
            self.key("aliases");
            self.list(['[', ']'], aliases, |this, it| {
                push_string(&mut this.out, &relative(it, namespace, "."));
            });
        }
    }

    fn properties(&mut self, properties: &Object, first: &[&str]) {
        let mut sorted = Vec::from_iter(properties);
        sorted.sort_by_key(|it| !first.contains(&it.0.as_str()));
        for (key, value) in sorted {
            self.key(key);
            self.value(value, None);
        }
    }

    /// A default is converted to the type `id`, if that is given.
    fn value(&mut self, json: &Value, id: Option<Id>) {
        let model = self.model;
        let kind = id.map(|id| &model.node(id).kind);
        if let Some(Type::Union(branches)) = kind {
            let branch = branches.iter().copied().find(|it| defaults::has_form(model, *it, json));
            return self.value(json, branch);
        }
        if let Some(number) = number_text(json).and_then(|it| self.number(&it, kind)) {
            return self.out.push_str(&number);
        }
        let inner = |key: &str| match kind? {
            Type::Array(inner) | Type::Map(inner) => Some(*inner),
            Type::Record(fields) => fields.iter().find(|it| it.name == key).map(|it| it.kind),
            _ => None,
        };
        match json {
            Value::Array(all) => self.list(['[', ']'], all, |this, it| this.value(it, inner(""))),
            Value::Object(all) => self.list(['{', '}'], all, |this, (key, it)| {
                push_string(&mut this.out, key);
                this.out.push(':');
                this.value(it, inner(key));
            }),
            other => self.out.push_str(&other.to_string()),
        }
    }

    fn number(&self, text: &str, kind: Option<&Type>) -> Option<String> {
        let double: f64 = text.parse().ok()?;
        let is_float = text.contains(['.', 'e', 'E']);
        let converted = match (self.style, kind) {
            (Style::Identity, _) if double == 0.0 && double.is_sign_negative() => None,
            (Style::Identity, _) => Number::parse(text).map(|it| it.to_string()),
            (Style::Normalized, Some(Type::Primitive("float"))) => {
                as_in_java(text.parse::<f32>().ok()?)
            }
            (Style::Normalized, Some(Type::Primitive("double"))) => as_in_java(double),
            (Style::Normalized, _) if is_float => as_in_java(double),
            _ => None,
        };
        Some(converted.unwrap_or_else(|| text.to_owned()))
    }
}

/// The shortest name for `full_name` inside `namespace`. One without a namespace gets the `dot`.
fn relative(full_name: &str, namespace: &str, dot: &str) -> String {
    match namespace_of(full_name) {
        own if own == namespace && !KEYWORDS.contains(&simple(full_name)) => {
            simple(full_name).to_owned()
        }
        "" if !namespace.is_empty() => format!("{dot}{full_name}"),
        _ => full_name.to_owned(),
    }
}

/// `None` if the number is not finite.
fn as_in_java(number: impl LowerExp + ToString) -> Option<String> {
    let with_point = |it: &str| if it.contains('.') { it.to_owned() } else { format!("{it}.0") };
    let scientific = format!("{number:e}");
    let (digits, exponent) = scientific.split_once('e')?;
    Some(match exponent.parse::<i32>().ok()? {
        -3..=6 => with_point(&number.to_string()),
        _ => format!("{}E{exponent}", with_point(digits)),
    })
}
