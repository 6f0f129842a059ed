//! An Avro schema with its references resolved. Parsing is lenient about names and defaults.
//!
//! It keeps the attributes that Java's parser keeps, because Java's clients send no others.

use std::collections::{BTreeSet, HashMap, HashSet};

use serde_json::{Map, Value};

use super::comments::without_comments;
use crate::{Result, Source, json_text};

const PRIMITIVES: [&str; 8] =
    ["null", "boolean", "int", "long", "float", "double", "bytes", "string"];

/// The attributes that are never properties of a type, even if its kind has no use for them.
const OF_TYPES: [&str; 10] =
    ["aliases", "doc", "fields", "items", "name", "namespace", "size", "symbols", "type", "values"];

/// The same for a field.
const OF_FIELDS: [&str; 6] = ["aliases", "default", "doc", "name", "order", "type"];

/// Its numbers are those of [`json_text::parse_exactly`].
pub(super) type Object = Map<String, Value>;

/// The index of a [`Node`] in its model.
pub(super) type Id = usize;

#[derive(Debug, PartialEq, Eq)]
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

/// The kind of a named type until its definition is read. No definition is equal to it.
const UNDEFINED: Type = Type::Fixed(usize::MAX);

#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) struct Field {
    pub(super) name: String,
    pub(super) aliases: Vec<String>,
    pub(super) kind: Id,
    pub(super) default: Option<Value>,
    /// The same with all digits of its numbers, as in an [`Object`].
    pub(super) exact_default: Option<Value>,
    /// `None` if it is ascending.
    pub(super) order: Option<String>,
    pub(super) doc: Option<String>,
    pub(super) properties: Object,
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
    /// The logical type of a primitive or a fixed.
    pub(super) logical: Option<String>,
    /// Whether it is a record that is declared as an `error`.
    pub(super) is_error: bool,
    pub(super) doc: Option<String>,
    pub(super) properties: Object,
}

#[derive(Debug, Default)]
pub(super) struct Model {
    nodes: Vec<Node>,
    by_name: HashMap<String, Id>,
    /// The nodes before this one are those of references.
    first_own: Id,
    root: Id,
    /// The types that have been used, and whose definitions are still to come.
    undefined: BTreeSet<Id>,
    needs_java: bool,
    objection: Option<String>,
}

/// A name without its namespace.
pub(super) fn simple(name: &str) -> &str {
    name.rsplit('.').next().unwrap_or(name)
}

pub(super) fn namespace_of(full_name: &str) -> &str {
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

/// The attributes of `object` that are not `reserved`.
fn properties(object: &Object, reserved: &[&str]) -> Object {
    let own = object.iter().filter(|it| !reserved.contains(&it.0.as_str()));
    own.map(|(key, it)| (key.clone(), it.clone())).collect()
}

fn text(object: &Object, key: &str) -> Option<String> {
    object.get(key)?.as_str().map(str::to_owned)
}

/// `exact` with ordinary numbers.
fn rounded(exact: &Value) -> Value {
    match (exact, json_text::number_text(exact)) {
        (_, Some(number)) => json_text::parse(&number).unwrap_or_default(),
        (Value::Array(all), _) => all.iter().map(rounded).collect(),
        (Value::Object(all), _) => all.iter().map(|(key, it)| (key, rounded(it))).collect(),
        (other, _) => other.clone(),
    }
}

/// The precision and the scale. As the specification says, an invalid logical type is ignored.
fn decimal(object: &Object) -> Option<(u32, u32)> {
    let number = |it: &Value| u32::try_from(it.as_u64()?).ok();
    let precision = number(object.get("precision")?)?;
    let scale = object.get("scale").map_or(Some(0), number)?;
    (*object.get("logicalType")? == "decimal" && scale <= precision).then_some((precision, scale))
}

impl Model {
    pub(super) fn new(source: &Source) -> Result<Self> {
        let mut model = Self::default();
        for import in &source.imports {
            let parsed = model.parse_document(&import.text);
            parsed.map_err(|why| format!("in the reference {}, {why}", import.name))?;
            model.first_own = model.nodes.len();
        }
        model.objection = None;
        model.needs_java = false;
        model.root = model.parse_document(&source.text)?;
        Ok(model)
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
        let own = self.nodes.iter().enumerate().skip(self.first_own);
        own.filter(|(id, it)| self.by_name.get(&it.name) == Some(id)).map(|it| it.1)
    }

    /// What is tolerated only in a schema that is stored already.
    pub(super) fn objection(&self) -> Option<&str> {
        self.objection.as_deref()
    }

    /// Whether it uses a type before its definition or repeats a definition, as only Java allows,
    /// or has attributes that Java drops.
    pub(super) fn needs_java(&self) -> bool {
        self.needs_java
    }

    fn object_to(&mut self, why: String) {
        self.objection.get_or_insert(why);
    }

    fn add(&mut self, kind: Type, name: &str) -> Id {
        self.nodes.push(Node {
            kind,
            name: name.to_owned(),
            aliases: Vec::new(),
            decimal: None,
            logical: None,
            is_error: false,
            doc: None,
            properties: Object::new(),
        });
        self.nodes.len() - 1
    }

    fn parse_document(&mut self, text: &str) -> Result<Id> {
        let root = self.parse(&json_text::parse_exactly(&without_comments(text))?, "")?;
        match self.undefined.first().map(|id| &self.nodes[*id].name) {
            Some(name) => Err(format!("the type {name} is not defined or referenced")),
            None => Ok(root),
        }
    }

    fn parse(&mut self, json: &Value, namespace: &str) -> Result<Id> {
        match (json, json_text::number_text(json)) {
            (Value::String(name), _) => Ok(self.resolve(name, namespace)),
            (Value::Array(branches), _) => {
                let branches = branches.iter().map(|it| self.parse(it, namespace));
                let branches = branches.collect::<Result<_>>()?;
                Ok(self.add(Type::Union(branches), "union"))
            }
            (Value::Object(object), None) => self.parse_object(object, namespace),
            (other, number) => {
                Err(format!("{} is not a type", number.unwrap_or_else(|| other.to_string())))
            }
        }
    }

    /// An unknown name gets a node, which its definition fills in.
    fn resolve(&mut self, name: &str, namespace: &str) -> Id {
        if let Some(primitive) = PRIMITIVES.into_iter().find(|it| *it == name) {
            return self.add(Type::Primitive(primitive), primitive);
        }
        let full_name = qualified(name, namespace);
        if let Some(id) = self.by_name.get(&full_name).or(self.by_name.get(name)) {
            return *id;
        }
        let id = self.add(UNDEFINED, &full_name);
        self.by_name.insert(full_name, id);
        self.undefined.insert(id);
        self.needs_java = true;
        id
    }

    fn parse_object(&mut self, object: &Object, namespace: &str) -> Result<Id> {
        let kind = object.get("type").and_then(Value::as_str).unwrap_or_default();
        if object.get("type").is_some_and(|it| !it.is_string()) {
            self.object_to("the \"type\" of a type is not a name".to_owned());
        }
        let mut part = |key: &str| {
            let part = object.get(key).ok_or_else(|| format!("a type lacks its \"{key}\""))?;
            self.parse(part, namespace)
        };
        let id = match kind {
            "array" => part("items").map(|items| self.add(Type::Array(items), "array"))?,
            "map" => part("values").map(|values| self.add(Type::Map(values), "map"))?,
            "record" | "error" | "enum" | "fixed" => {
                return self.parse_named(object, kind, namespace);
            }
            _ if PRIMITIVES.contains(&kind) => part("type")?,
            // The attributes beside the name of a type are not those of that type.
            _ => {
                let id = part("type")?;
                self.needs_java |= object.len() > 1;
                return Ok(id);
            }
        };
        let is_dropped = |it: &&str| !["items", "type", "values"].contains(it);
        self.needs_java |=
            OF_TYPES.into_iter().filter(is_dropped).any(|it| object.contains_key(it));
        let node = &mut self.nodes[id];
        node.properties = properties(object, &OF_TYPES);
        node.logical = text(object, "logicalType").filter(|_| PRIMITIVES.contains(&kind));
        node.decimal = decimal(object).filter(|_| kind == "bytes");
        Ok(id)
    }

    fn parse_named(&mut self, object: &Object, kind: &str, outer: &str) -> Result<Id> {
        let name = text(object, "name").ok_or_else(|| format!("a {kind} lacks its name"))?;
        let name = qualified(&name, text(object, "namespace").as_deref().unwrap_or(outer));
        let earlier = self.by_name.get(&name).copied();
        let awaited = earlier.filter(|id| self.undefined.remove(id));
        let id = awaited.unwrap_or_else(|| self.add(UNDEFINED, &name));
        self.by_name.insert(name.clone(), id);
        let lacks = |key| format!("the {kind} {name} lacks its {key}");
        let mut properties = properties(object, &OF_TYPES);
        let parsed = match kind {
            "enum" => {
                properties.remove("default");
                let symbols = strings(object.get("symbols")).ok_or_else(|| lacks("symbols"))?;
                Type::Enum(symbols, text(object, "default"))
            }
            "fixed" => {
                let size = object.get("size").and_then(|it| it.as_u64()?.try_into().ok());
                Type::Fixed(size.ok_or_else(|| lacks("size"))?)
            }
            _ => {
                let fields = object.get("fields").and_then(Value::as_array);
                let fields = fields.ok_or_else(|| lacks("fields"))?.iter();
                Type::Record(fields.map(|it| self.parse_field(it, &name)).collect::<Result<_>>()?)
            }
        };
        self.nodes[id] = Node {
            kind: parsed,
            aliases: self.aliases(object, &name, namespace_of(&name)),
            decimal: decimal(object).filter(|_| kind == "fixed"),
            logical: text(object, "logicalType").filter(|_| kind == "fixed"),
            is_error: kind == "error",
            doc: text(object, "doc"),
            properties,
            name,
        };
        Ok(earlier.filter(|it| *it != id).map_or(id, |earlier| self.redefine(earlier, id)))
    }

    /// Returns the node that the name stands for from now on. A repeated definition is dropped.
    fn redefine(&mut self, earlier: Id, new: Id) -> Id {
        let name = self.nodes[new].name.clone();
        if !self.repeats((earlier, new), (earlier, new)) {
            if self.is_own(earlier) {
                self.object_to(format!("the type {name} is defined twice, in different ways"));
            }
            return new;
        }
        self.by_name.insert(name, earlier);
        self.needs_java = true;
        earlier
    }

    /// Whether two nodes inside the two `definitions` of one name are equal.
    fn repeats(&self, (one, other): (Id, Id), definitions: (Id, Id)) -> bool {
        let (one, other) = (&self.nodes[one], &self.nodes[other]);
        let has_same = |one: Id, other: Id| match self.nodes[one].is_named() {
            true => one == other || (one, other) == definitions,
            false => self.repeats((one, other), definitions),
        };
        let has_same_parts = match (&one.kind, &other.kind) {
            (Type::Array(one), Type::Array(other)) | (Type::Map(one), Type::Map(other)) => {
                has_same(*one, *other)
            }
            (Type::Union(one), Type::Union(other)) => {
                one.len() == other.len() && one.iter().zip(other).all(|it| has_same(*it.0, *it.1))
            }
            (Type::Record(one), Type::Record(other)) => {
                let is_same = |(one, other): (&Field, &Field)| {
                    has_same(one.kind, other.kind)
                        && *one == Field { kind: one.kind, ..other.clone() }
                };
                one.len() == other.len() && one.iter().zip(other).all(is_same)
            }
            (one, other) => one == other,
        };
        has_same_parts
            && (&one.aliases, &one.doc, &one.properties)
                == (&other.aliases, &other.doc, &other.properties)
    }

    /// Each alias once, and qualified unless `namespace` is empty.
    fn aliases(&mut self, object: &Object, owner: &str, namespace: &str) -> Vec<String> {
        let given = strings(object.get("aliases"));
        if given.is_none() && object.contains_key("aliases") {
            self.object_to(format!("the aliases of {owner} are not a list of names"));
        }
        let mut seen = HashSet::new();
        let all = given.into_iter().flatten().map(|it| qualified(&it, namespace));
        all.filter(|it| seen.insert(it.clone())).collect()
    }

    fn parse_field(&mut self, json: &Value, record: &str) -> Result<Field> {
        let named = json.as_object().and_then(|it| Some((it, text(it, "name")?)));
        let (object, name) = named.ok_or_else(|| format!("a field of {record} lacks its name"))?;
        let kind = object.get("type").ok_or_else(|| "it lacks its type".to_owned());
        let kind = kind.and_then(|it| self.parse(it, namespace_of(record)));
        let kind = kind.map_err(|why| match why.starts_with("in the field ") {
            true => why,
            false => format!("in the field {name} of {record}, {why}"),
        })?;
        let order = text(object, "order").map(|it| it.to_ascii_lowercase());
        let is_order = |it: &String| ["ascending", "descending", "ignore"].contains(&it.as_str());
        if object.contains_key("order") && !order.as_ref().is_some_and(is_order) {
            self.object_to(format!("the order of {name} is not ascending, descending or ignore"));
        }
        // Java takes a number in quotes for the default of these two types.
        let is_float = matches!(self.nodes[kind].kind, Type::Primitive("float" | "double"));
        let quoted = text(object, "default").filter(|_| is_float);
        let unquoted = quoted.and_then(|it| json_text::parse_exactly(&it).ok());
        let unquoted = unquoted.filter(|it| json_text::number_text(it).is_some());
        let exact_default = unquoted.or_else(|| object.get("default").cloned());
        Ok(Field {
            aliases: self.aliases(object, &name, ""),
            kind,
            default: exact_default.as_ref().map(rounded),
            exact_default,
            order: order.filter(|it| it != "ascending"),
            doc: text(object, "doc"),
            properties: properties(object, &OF_FIELDS),
            name,
        })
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
