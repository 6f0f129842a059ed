//! Valid Avro records as JSON, for load tests. A union takes a branch other than null if it may.

use serde_json::{Map, Value, json};

use super::model::{Id, Model, Node, Type};
use crate::{
    Result,
    invention::{Dice, now_ns},
};

/// The largest fixed type that is filled.
const FIXED_BYTES_MAX: usize = 1 << 20;

const DAY_NS: i64 = 86_400_000_000_000;

pub(super) fn invent(model: &Model, id: Id, dice: &mut Dice<'_>, depth: usize) -> Result<Value> {
    let is_full = dice.enter(depth)?;
    let node = model.node(id);
    Ok(match &node.kind {
        Type::Primitive("bytes") | Type::Fixed(_) if node.decimal.is_some() => decimal(node, dice),
        Type::Primitive(name) => primitive(name, node.logical.as_deref().unwrap_or_default(), dice),
        Type::Fixed(size @ ..=FIXED_BYTES_MAX) => dice.letters(*size).into(),
        Type::Fixed(_) => return Err(format!("the fixed type {} is too large", node.name)),
        Type::Enum(symbols, _) => json!(dice.pick(symbols)),
        Type::Array(items) => {
            let all = (0..dice.items(is_full)).map(|_| invent(model, *items, dice, depth + 1));
            Value::Array(all.collect::<Result<_>>()?)
        }
        Type::Map(values) => {
            let mut all = Map::new();
            for _ in 0..dice.items(is_full) {
                all.insert(dice.word(), invent(model, *values, dice, depth + 1)?);
            }
            Value::Object(all)
        }
        Type::Record(fields) => {
            let mut all = Map::new();
            for field in fields {
                all.insert(field.name.clone(), invent(model, field.kind, dice, depth + 1)?);
            }
            Value::Object(all)
        }
        Type::Union(branches) => {
            let is_wanted = |id: &Id| match &model.node(*id).kind {
                Type::Primitive("null") => !is_full,
                kind => is_full || !matches!(kind, Type::Record(_)),
            };
            let wanted = Vec::from_iter(branches.iter().copied().filter(is_wanted));
            let branch = dice.pick(&wanted).or_else(|| dice.pick(branches));
            let branch = *branch.ok_or("a union has no branch")?;
            match invent(model, branch, dice, depth)? {
                Value::Null => Value::Null,
                value => json!({ &model.node(branch).name: value }),
            }
        }
    })
}

/// A whole number, or 0 if the type has only decimals.
fn decimal(node: &Node, dice: &mut Dice<'_>) -> Value {
    let whole_digits = node.decimal.map_or(0, |(precision, scale)| precision - scale);
    let end = 10_u64.pow(whole_digits.min(3));
    (1 + dice.below(end - 1)).min(end - 1).into()
}

fn primitive(name: &str, logical: &str, dice: &mut Dice<'_>) -> Value {
    let unit_ns = match logical.rsplit('-').next() {
        Some("millis") => 1_000_000,
        Some("micros") => 1_000,
        _ => 1,
    };
    match (name, logical) {
        ("null", _) => Value::Null,
        ("boolean", _) => (dice.below(2) == 1).into(),
        ("int", "date") => (now_ns() / DAY_NS).into(),
        ("int", "time-millis") | ("long", "time-micros") => (now_ns() % DAY_NS / unit_ns).into(),
        ("long", _) if logical.contains("timestamp-") => (now_ns() / unit_ns).into(),
        ("int" | "long", _) => dice.small().into(),
        ("float" | "double", _) => (f64::from(dice.small()) / 4.0).into(),
        ("string", "uuid") => dice.uuid().into(),
        _ => dice.word().into(),
    }
}
