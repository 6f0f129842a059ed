//! An Avro schema with its references resolved. Parsing is lenient about names and defaults.

use std::collections::HashMap;

use serde_json::{Map, Value};

use crate::{Result, Source, json_text};

const PRIMITIVES: [&str; 8] =
    ["null", "boolean", "int", "long", "float", "double", "bytes", "string"];

/// The index of a [`Node`] in its model.
pub(super) type Id = usize;

#[derive(Debug)]
pub(super) enum Type {
    Primitive(&'static str),
    Record(Vec<Field>),
    /// The symbols, and the default.
    Enum(Vec<String>, Option<String>),
    Fixed(usize),
    Array(Id),
    Map(Id),
    Union(Vec<Id>),
}

#[derive(Debug)]
pub(super) struct Field {
    pub(super) name: String,
    pub(super) aliases: Vec<String>,
    pub(super) kind: Id,
    pub(super) default: Option<Value>,
}

#[derive(Debug)]
pub(super) struct Node {
    pub(super) kind: Type,
    /// The full name of a record, an enum or a fixed. Other types have the name of their kind.
    pub(super) name: String,
    /// Full names.
    pub(super) aliases: Vec<String>,
    /// The precision and the scale, if it is a decimal.
    pub(super) decimal: Option<(u32, u32)>,
    /// The logical type of a primitive.
    pub(super) logical: Option<String>,
}

#[derive(Debug, Default)]
pub(super) struct Model {
    nodes: Vec<Node>,
    by_name: HashMap<String, Id>,
    /// The nodes before this one are those of references.
    first_own: Id,
    root: Id,
    objection: Option<String>,
}

/// A name without its namespace.
pub(super) fn simple(name: &str) -> &str {
    name.rsplit('.').next().unwrap_or(name)
}

fn namespace_of(full_name: &str) -> &str {
    full_name.rsplit_once('.').map_or("", |it| it.0)
}

fn qualified(name: &str, namespace: &str) -> String {
    match name.contains('.') || namespace.is_empty() {
        true => name.trim_start_matches('.').to_owned(),
        false => format!("{namespace}.{name}"),
    }
}

fn strings(value: Option<&Value>) -> Option<Vec<String>> {
    value?.as_array()?.iter().map(|it| it.as_str().map(str::to_owned)).collect()
}

impl Model {
    pub(super) fn new(source: &Source) -> Result<Self> {
        Self::with_canonical(source).map(|it| it.0)
    }

    /// Also returns the schema with full names, and with primitives in their short form.
    pub(super) fn with_canonical(source: &Source) -> Result<(Self, Value)> {
        let mut model = Self::default();
        for import in &source.imports {
            let parsed = json_text::parse(&import.text).and_then(|mut it| model.parse(&mut it, ""));
            parsed.map_err(|why| format!("in the reference {}, {why}", import.name))?;
            model.first_own = model.nodes.len();
        }
        model.objection = None;
        let mut json = json_text::parse(&source.text)?;
        model.root = model.parse(&mut json, "")?;
        Ok((model, json))
    }

    pub(super) fn root(&self) -> Id {
        self.root
    }

    pub(super) fn node(&self, id: Id) -> &Node {
        &self.nodes[id]
    }

    pub(super) fn is_own(&self, id: Id) -> bool {
        id >= self.first_own
    }

    /// The records, enums and fixed types that the schema itself defines.
    pub(super) fn own_types(&self) -> impl Iterator<Item = &Node> {
        self.nodes[self.first_own..].iter().filter(|it| it.is_named())
    }

    /// What is tolerated only in a schema that is stored already.
    pub(super) fn objection(&self) -> Option<&str> {
        self.objection.as_deref()
    }

    fn add(&mut self, kind: Type, name: &str) -> Id {
        self.nodes.push(Node {
            kind,
            name: name.to_owned(),
            aliases: Vec::new(),
            decimal: None,
            logical: None,
        });
        self.nodes.len() - 1
    }

    /// Adds the type `json`, and makes that canonical.
    fn parse(&mut self, json: &mut Value, namespace: &str) -> Result<Id> {
        let id = match json {
            Value::String(name) => self.resolve(name, namespace)?,
            Value::Array(branches) => {
                let branches = branches.iter_mut().map(|it| self.parse(it, namespace));
                let branches = branches.collect::<Result<_>>()?;
                self.add(Type::Union(branches), "union")
            }
            Value::Object(object) => self.parse_object(object, namespace)?,
            other => return Err(format!("{other} is not a type")),
        };
        if let Some(only) = json.as_object_mut().filter(|it| it.len() == 1) {
            *json = only.remove("type").unwrap_or_default();
        }
        Ok(id)
    }

    fn resolve(&mut self, name: &mut String, namespace: &str) -> Result<Id> {
        if let Some(primitive) = PRIMITIVES.into_iter().find(|it| it == name) {
            return Ok(self.add(Type::Primitive(primitive), primitive));
        }
        let found = self.by_name.get(&qualified(name, namespace)).or(self.by_name.get(name));
        let id = *found.ok_or_else(|| format!("the type {name} is not defined or referenced"))?;
        name.clone_from(&self.nodes[id].name);
        Ok(id)
    }

    fn parse_object(&mut self, object: &mut Map<String, Value>, namespace: &str) -> Result<Id> {
        let kind = object.get("type").and_then(Value::as_str).unwrap_or_default().to_owned();
        let mut part = |key: &str| {
            let part = object.get_mut(key).ok_or_else(|| format!("a type lacks its \"{key}\""))?;
            self.parse(part, namespace)
        };
        let id = match kind.as_str() {
            "array" => part("items").map(|items| self.add(Type::Array(items), "array"))?,
            "map" => part("values").map(|values| self.add(Type::Map(values), "map"))?,
            "record" | "error" | "enum" | "fixed" => self.parse_named(object, &kind, namespace)?,
            _ => part("type")?,
        };
        if PRIMITIVES.contains(&kind.as_str()) {
            self.nodes[id].logical =
                object.get("logicalType").and_then(Value::as_str).map(Into::into);
        }
        let number = |key| object.get(key)?.as_u64()?.try_into().ok();
        if matches!(kind.as_str(), "bytes" | "fixed")
            && object.get("logicalType").is_some_and(|it| it == "decimal")
        {
            let decimal = number("precision").map(|it| (it, number("scale").unwrap_or(0)));
            // As the specification says, an invalid logical type is ignored.
            self.nodes[id].decimal = decimal.filter(|(precision, scale)| scale <= precision);
        }
        Ok(id)
    }

    fn parse_named(
        &mut self,
        object: &mut Map<String, Value>,
        kind: &str,
        outer: &str,
    ) -> Result<Id> {
        let given = object.remove("namespace");
        let name = object.get("name").and_then(Value::as_str);
        let name = name.ok_or_else(|| format!("a {kind} lacks its name"))?;
        let name = qualified(name, given.as_ref().and_then(Value::as_str).unwrap_or(outer));
        object.insert("name".to_owned(), name.as_str().into());
        let id = self.add(Type::Record(Vec::new()), &name);
        if self.by_name.insert(name.clone(), id).is_some_and(|earlier| self.is_own(earlier)) {
            self.objection.get_or_insert(format!("the type {name} is defined twice"));
        }
        let aliases = strings(object.get("aliases")).unwrap_or_default();
        let aliases = Vec::from_iter(aliases.iter().map(|it| qualified(it, namespace_of(&name))));
        object.entry("aliases").and_modify(|it| *it = aliases.clone().into());
        self.nodes[id].aliases = aliases;
        let lacks = |key| format!("the {kind} {name} lacks its {key}");
        self.nodes[id].kind = match kind {
            "enum" => Type::Enum(
                strings(object.get("symbols")).ok_or_else(|| lacks("symbols"))?,
                object.get("default").and_then(Value::as_str).map(str::to_owned),
            ),
            "fixed" => {
                let size = object.get("size").and_then(|it| it.as_u64()?.try_into().ok());
                Type::Fixed(size.ok_or_else(|| lacks("size"))?)
            }
            _ => {
                let fields = object.get_mut("fields").and_then(Value::as_array_mut);
                let fields = fields.ok_or_else(|| lacks("fields"))?.iter_mut();
                Type::Record(fields.map(|it| self.parse_field(it, &name)).collect::<Result<_>>()?)
            }
        };
        Ok(id)
    }

    fn parse_field(&mut self, json: &mut Value, record: &str) -> Result<Field> {
        let name = json.get("name").and_then(Value::as_str);
        let name = name.ok_or_else(|| format!("a field of {record} lacks its name"))?.to_owned();
        let kind = json.get_mut("type").ok_or_else(|| "it lacks its type".to_owned());
        let kind = kind.and_then(|it| self.parse(it, namespace_of(record)));
        let kind = kind.map_err(|why| match why.starts_with("in the field ") {
            true => why,
            false => format!("in the field {name} of {record}, {why}"),
        })?;
        let aliases = strings(json.get("aliases")).unwrap_or_default();
        Ok(Field { name, aliases, kind, default: json.get("default").cloned() })
    }
}

impl Node {
    pub(super) fn is_named(&self) -> bool {
        matches!(self.kind, Type::Record(_) | Type::Enum(..) | Type::Fixed(_))
    }

    pub(super) fn is_null(&self) -> bool {
        matches!(self.kind, Type::Primitive("null"))
    }
}
