//! A model as one schema for `apache-avro`: with its references inlined, and without logical types
//! and the defaults of fields.

use std::collections::HashSet;

use serde_json::{Value, json};

use super::model::{Field, Id, Model, Type};

pub(super) fn schema(model: &Model) -> Value {
    Writer { model, defined: HashSet::new() }.write(model.root())
}

struct Writer<'a> {
    model: &'a Model,
    defined: HashSet<Id>,
}

impl Writer<'_> {
    fn write(&mut self, id: Id) -> Value {
        let node = self.model.node(id);
        // Each name has a namespace, so that none inherits one.
        let name = match (self.model.is_own(id), node.name.rsplit_once('.')) {
            // Hyphens are against the specification, but Debezium writes them and Java takes them.
            (true, Some((space, simple))) => format!("{}.{simple}", space.replace('-', "_")),
            (true, None) => format!("_.{}", node.name),
            (false, _) => format!("_._{id}"),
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
                let mut json = json!({ "type": "enum", "name": name, "symbols": symbols });
                default.iter().for_each(|it| json["default"] = json!(it));
                json
            }
            Type::Record(fields) => {
                let fields = fields.iter().map(|it| self.field(it));
                json!({ "type": "record", "name": name, "fields": Value::from_iter(fields) })
            }
        }
    }

    fn field(&mut self, field: &Field) -> Value {
        json!({ "name": field.name, "type": self.write(field.kind) })
    }
}
