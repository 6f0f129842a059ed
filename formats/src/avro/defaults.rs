//! Whether the default of a field is of the field's type.

use serde_json::Value;

use super::model::{Id, Model, Type};
use crate::{Result, json_text::number_text};

/// A default can contain itself, through the defaults of the fields that it leaves out.
const DEPTH_MAX: usize = 128;

/// Fails for the first default of the schema itself that Java's parser refuses.
pub(super) fn check(model: &Model) -> Result<()> {
    for record in model.own_types() {
        let Type::Record(fields) = &record.kind else { continue };
        for field in fields {
            if field.default.as_ref().is_some_and(|it| !has_form(model, field.kind, it)) {
                return Err(format!(
                    "in the field {} of {}, the default is not of the type {}",
                    field.name,
                    record.name,
                    model.node(field.kind).name
                ));
            }
        }
    }
    Ok(())
}

/// Java's check, in which any string passes for a symbol or for bytes.
pub(super) fn has_form(model: &Model, id: Id, json: &Value) -> bool {
    Check { model, is_exact: false }.fits(id, json, 0)
}

/// Whether a reader can use the default for a record that lacks the field.
pub(super) fn is_value(model: &Model, id: Id, json: &Value) -> bool {
    Check { model, is_exact: true }.fits(id, json, 0)
}

struct Check<'a> {
    model: &'a Model,
    is_exact: bool,
}

impl Check<'_> {
    fn fits(&self, id: Id, json: &Value, depth: usize) -> bool {
        let fits = |id: Id, json: &Value| depth < DEPTH_MAX && self.fits(id, json, depth + 1);
        let is_number = number_text(json).is_some();
        match (&self.model.node(id).kind, json) {
            (Type::Union(branches), _) => branches.iter().any(|it| fits(*it, json)),
            (Type::Primitive("null"), Value::Null)
            | (Type::Primitive("boolean"), Value::Bool(_))
            | (Type::Primitive("string" | "bytes"), Value::String(_)) => true,
            (Type::Primitive("int"), _) => {
                json.as_i64().is_some_and(|it| i32::try_from(it).is_ok())
            }
            (Type::Primitive("long"), _) => json.is_i64(),
            (Type::Primitive("float" | "double"), _) => {
                is_number || matches!(json.as_str(), Some("NaN" | "Infinity" | "-Infinity"))
            }
            (Type::Enum(symbols, _), Value::String(it)) => !self.is_exact || symbols.contains(it),
            (Type::Fixed(size), Value::String(it)) => !self.is_exact || it.chars().count() == *size,
            (Type::Array(items), Value::Array(all)) => all.iter().all(|it| fits(*items, it)),
            (Type::Map(values), Value::Object(all)) if !is_number => {
                all.values().all(|it| fits(*values, it))
            }
            (Type::Record(fields), Value::Object(all)) if !is_number => {
                fields.iter().all(|field| {
                    let value = all.get(&field.name).or(field.default.as_ref());
                    value.is_some_and(|it| fits(field.kind, it))
                })
            }
            _ => false,
        }
    }
}
