//! A model as one schema for `apache-avro`: with its references inlined, and without logical types
//! and the defaults of fields.

use std::collections::HashSet;

use serde_json::{Value, json};

use super::model::{Field, Id, Model, Type};

#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum Names {
    /// The schema's own names are kept, so that they are validated.
    Real,
    /// Names are numbers, so that any old schema can be used.
    Numbered,
}

pub(super) fn schema(model: &Model, names: Names) -> Value {
    Writer { model, names, defined: HashSet::new() }.write(model.root())
}

/// The name of a field or a symbol under [`Names::Numbered`].
pub(super) fn numbered(index: usize) -> String {
    format!("_{index}")
}

struct Writer<'a> {
    model: &'a Model,
    names: Names,
    defined: HashSet<Id>,
}

impl Writer<'_> {
    fn write(&mut self, id: Id) -> Value {
        let (model, is_real) = (self.model, self.names == Names::Real);
        let node = model.node(id);
        // Each name has a namespace, so that none inherits one.
        let name = match (is_real && model.is_own(id), node.name.rsplit_once('.')) {
            // Hyphens are against the specification, but Debezium writes them and Java takes them.
            (true, Some((space, simple))) => format!("{}.{simple}", space.replace('-', "_")),
            (true, None) => format!("_.{}", node.name),
            (false, _) => format!("_.{}", numbered(id)),
        };
        if node.is_named() && !self.defined.insert(id) {
            return name.into();
        }
        match &node.kind {
            Type::Primitive(name) => (*name).into(),
            Type::Array(items) => json!({ "type": "array", "items": self.write(*items) }),
            Type::Map(values) => json!({ "type": "map", "values": self.write(*values) }),
            Type::Union(branches) => branches.iter().map(|it| self.write(*it)).collect(),
            Type::Fixed(size) => json!({ "type": "fixed", "name": name, "size": size }),
            Type::Enum(symbols, default) => {
                let numbers = || (0..symbols.len()).map(numbered).collect();
                let symbols = if is_real { symbols.clone() } else { numbers() };
                let mut json = json!({ "type": "enum", "name": name, "symbols": symbols });
                default.iter().filter(|_| is_real).for_each(|it| json["default"] = json!(it));
                json
            }
            Type::Record(fields) => {
                let fields = fields.iter().enumerate().map(|(at, it)| self.field(at, it));
                json!({ "type": "record", "name": name, "fields": Value::from_iter(fields) })
            }
        }
    }

    fn field(&mut self, index: usize, field: &Field) -> Value {
        let is_real = self.names == Names::Real;
        let name = if is_real { field.name.clone() } else { numbered(index) };
        json!({ "name": name, "type": self.write(field.kind) })
    }
}
