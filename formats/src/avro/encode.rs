//! Writes JSON as Avro's binary encoding, without a tree in between. A load generator does this
//! for each record.

use std::mem;

use super::{
    decimal, logical,
    model::{Field, Id, Model, Node, Type, simple},
};
use crate::{
    Result,
    json_tape::{Json, Members, Tape},
    number::Number,
};

/// The deepest nesting of a record's values, which is that of JSON.
pub(super) const DEPTH_MAX: usize = 128;

/// What a type does to a value. A union takes the first of its branches that does the least.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
enum Change {
    None,
    /// A number becomes the nearest double, or a string becomes a number.
    Converted,
    /// A number becomes the nearest float.
    Rounded,
}

pub(super) struct Writer<'m> {
    model: &'m Model,
    out: Vec<u8>,
    /// The greatest change in the branch that is being tried. `None` if no union has a choice.
    change: Option<Change>,
    /// Whether a string may hold the bytes of a logical type, as in Avro's JSON encoding.
    takes_raw_bytes: bool,
}

/// Appends a zigzag number.
pub(super) fn push_long(out: &mut Vec<u8>, number: i64) {
    let mut rest = (number << 1 ^ number >> 63).cast_unsigned();
    while rest >= 0x80 {
        out.push(rest.to_le_bytes()[0] | 0x80);
        rest >>= 7;
    }
    out.push(rest.to_le_bytes()[0]);
}

fn push_count(out: &mut Vec<u8>, count: usize) {
    push_long(out, (count as u64).cast_signed());
}

pub(super) fn push_bytes(out: &mut Vec<u8>, bytes: &[u8]) {
    push_count(out, bytes.len());
    out.extend_from_slice(bytes);
}

/// The place of the branch that has this name, with or without its namespace.
pub(super) fn branch_named(model: &Model, branches: &[Id], name: &str) -> Option<usize> {
    let names = || branches.iter().map(|it| model.node(*it).name.as_str());
    names().position(|it| it == name).or_else(|| names().position(|it| simple(it) == name))
}

impl<'m> Writer<'m> {
    pub(super) fn new(model: &'m Model, capacity: usize) -> Self {
        Self { model, out: Vec::with_capacity(capacity), change: None, takes_raw_bytes: true }
    }

    /// For text that a person has written, where `n/a` is not the bytes of a decimal.
    pub(super) fn for_cells(model: &'m Model) -> Self {
        Self { takes_raw_bytes: false, ..Self::new(model, 0) }
    }

    pub(super) fn finish(mut self, id: Id, json: Json<'_>) -> Result<Vec<u8>> {
        self.value(id, json, 0).map(|()| self.out)
    }

    fn note(&mut self, change: impl FnOnce() -> Change) {
        self.change = self.change.map(|it| it.max(change()));
    }

    /// A default can contain itself, so the `depth` is counted.
    fn value(&mut self, id: Id, json: Json<'_>, depth: usize) -> Result<()> {
        let node = self.model.node(id);
        let depth = depth + 1;
        if depth > DEPTH_MAX {
            return Err(format!("the record nests deeper than {DEPTH_MAX} levels"));
        }
        let unfit = || {
            let form = logical::example(node).map(|it| format!(", such as {it}"));
            let name = node.logical.as_ref().unwrap_or(&node.name);
            format!("{:.40} is not of the type {name}{}", json.text(), form.unwrap_or_default())
        };
        match &node.kind {
            Type::Primitive("bytes") => {
                let bytes = self.bytes(node, json, None)?.ok_or_else(unfit)?;
                push_bytes(&mut self.out, &bytes);
            }
            Type::Fixed(size) => {
                let bytes = self.bytes(node, json, Some(*size))?.ok_or_else(unfit)?;
                self.out.extend(bytes);
            }
            Type::Primitive(name) => self.primitive(node, name, json).ok_or_else(unfit)?,
            Type::Enum(symbols, _) => {
                let at = json.string().and_then(|text| symbols.iter().position(|it| *it == text));
                push_count(&mut self.out, at.ok_or_else(unfit)?);
            }
            Type::Array(kind) => {
                let items = json.items().ok_or_else(unfit)?;
                self.block(items, |this, item| this.value(*kind, item, depth))?;
            }
            Type::Map(kind) => {
                self.block(json.members().ok_or_else(unfit)?, |this, (key, value)| {
                    push_bytes(&mut this.out, key.string().ok_or_else(unfit)?.as_bytes());
                    this.value(*kind, value, depth)
                })?;
            }
            Type::Record(fields) => {
                self.record(node, fields, json.members().ok_or_else(unfit)?, depth)?;
            }
            Type::Union(branches) => self.union(branches, json, depth)?,
        }
        Ok(())
    }

    fn block<T>(
        &mut self,
        items: impl Iterator<Item = T> + Clone,
        write: impl Fn(&mut Self, T) -> Result<()>,
    ) -> Result<()> {
        let count = items.clone().count();
        if count > 0 {
            push_count(&mut self.out, count);
        }
        for item in items {
            write(self, item)?;
        }
        self.out.push(0);
        Ok(())
    }

    fn record(
        &mut self,
        node: &Node,
        fields: &[Field],
        all: Members<'_>,
        depth: usize,
    ) -> Result<()> {
        let unknown = || {
            let is_unknown = |key: &Json<'_>| !fields.iter().any(|it| key.is_string(&it.name));
            let key = all.clone().map(|it| it.0).find(is_unknown)?;
            Some(format!("{} has no field {}", node.name, key.string().unwrap_or_default()))
        };
        let mut after_last = all.clone();
        let mut used = 0;
        for field in fields {
            // Most records have their fields in the order of the schema.
            let mut search = after_last.clone().chain(all.clone());
            let given = search.find(|it| it.0.is_string(&field.name));
            let written = match (given, &field.default) {
                (Some((_, value)), _) => {
                    after_last.next();
                    used += 1;
                    self.value(field.kind, value, depth)
                }
                (None, Some(default)) => {
                    self.value(field.kind, Tape::parse(&default.to_string())?.root(), depth)
                }
                (None, None) => {
                    let missing = || format!("the field {} is missing", field.name);
                    return Err(unknown().unwrap_or_else(missing));
                }
            };
            written.map_err(|why| format!("in the field {}, {why}", field.name))?;
        }
        match used < all.clone().count() {
            true => Err(unknown().unwrap_or_else(|| format!("{} has a field twice", node.name))),
            false => Ok(()),
        }
    }

    fn branch(&mut self, branches: &[Id], at: usize, json: Json<'_>, depth: usize) -> Result<()> {
        let start = self.out.len();
        push_count(&mut self.out, at);
        self.value(branches[at], json, depth).inspect_err(|_| self.out.truncate(start))
    }

    fn union(&mut self, branches: &[Id], json: Json<'_>, depth: usize) -> Result<()> {
        let model = self.model;
        let outer = self.change;
        let only = json.members().and_then(|mut it| it.next().filter(|_| it.next().is_none()));
        let named = only
            .and_then(|(key, inner)| Some((branch_named(model, branches, &key.string()?)?, inner)));
        let mut refusal = match named.map(|(at, inner)| self.branch(branches, at, inner, depth)) {
            Some(Ok(())) => return Ok(()),
            other => other.and_then(Result::err),
        };
        let is_possible = |at: &usize| model.node(branches[*at]).is_null() == json.is_null();
        let possible = (0..branches.len()).filter(is_possible);
        let has_choice = outer.is_some() || possible.clone().count() > 1;
        let start = self.out.len();
        let mut best: Option<(Change, Vec<u8>)> = None;
        for at in possible {
            self.change = has_choice.then_some(Change::None);
            let written = self.branch(branches, at, json, depth);
            match written.map(|()| mem::replace(&mut self.change, outer)) {
                Ok(None | Some(Change::None)) => return Ok(()),
                Ok(Some(change)) => {
                    let tried = (change, self.out.split_off(start));
                    best = best.filter(|it| it.0 <= change).or(Some(tried));
                }
                Err(why) => drop(refusal.get_or_insert(why)),
            }
        }
        self.change = outer;
        let no_branch = || "the union has no branch for this value".to_owned();
        let (change, bytes) = best.ok_or_else(|| refusal.unwrap_or_else(no_branch))?;
        self.note(|| change);
        self.out.extend(bytes);
        Ok(())
    }

    fn primitive(&mut self, node: &Node, name: &str, json: Json<'_>) -> Option<()> {
        match name {
            "string" => push_bytes(&mut self.out, json.string()?.as_bytes()),
            "int" | "long" => {
                let number = if let Some(digits) = json.number() {
                    digits.parse().ok()?
                } else {
                    self.note(|| Change::Converted);
                    logical::time(node.logical.as_deref()?, &json.string()?)?
                };
                (name == "long" || i32::try_from(number).is_ok()).then_some(())?;
                push_long(&mut self.out, number);
            }
            "float" | "double" => self.float(name == "float", json)?,
            "boolean" => self.out.push(json.text().parse::<bool>().ok()?.into()),
            _ => json.is_null().then_some(())?,
        }
        Some(())
    }

    /// JSON has no numbers that are not finite, so those are strings, as in Java.
    fn float(&mut self, is_single: bool, json: Json<'_>) -> Option<()> {
        let special = || match json.text() {
            it @ ("\"NaN\"" | "\"Infinity\"" | "\"-Infinity\"") => Some(it.trim_matches('"')),
            _ => None,
        };
        let text = json.number().or_else(special)?;
        let is_special = json.number().is_none();
        let is_kept = |read: String| !is_special && Number::parse(&read) == Number::parse(text);
        if is_single {
            let float = text.parse::<f32>().ok().filter(|it| is_special || it.is_finite())?;
            // A reader prints it as a float, or widens it first.
            self.note(|| {
                match is_kept(format!("{float:e}")) && is_kept(format!("{:e}", f64::from(float))) {
                    true => Change::None,
                    false => Change::Rounded,
                }
            });
            self.out.extend(float.to_le_bytes());
        } else {
            let double = text.parse::<f64>().ok().filter(|it| is_special || it.is_finite())?;
            self.note(|| {
                if is_kept(format!("{double:e}")) { Change::None } else { Change::Converted }
            });
            self.out.extend(double.to_le_bytes());
        }
        Some(())
    }

    /// Each character of a string is one byte. A logical type may also have its usual text.
    fn bytes(
        &mut self,
        node: &Node,
        json: Json<'_>,
        size: Option<usize>,
    ) -> Result<Option<Vec<u8>>> {
        let is_big_decimal = size.is_none() && node.logical.as_deref() == Some("big-decimal");
        match (json.number(), node.decimal) {
            (Some(number), Some(kind)) => return decimal::to_bytes(number, kind, size).map(Some),
            (Some(number), None) if is_big_decimal => return Ok(logical::big_decimal(number)),
            _ => {}
        }
        let Some(text) = json.string() else { return Ok(None) };
        // Such a string is valid as bytes too, but would be read as a quite different number.
        if (is_big_decimal || node.decimal.is_some())
            && text.parse::<f64>().is_ok_and(f64::is_finite)
        {
            return Err(format!("a decimal is a number, so write {text} without quotes"));
        }
        if logical::example(node).is_some() {
            self.note(|| Change::Converted);
            let parsed = logical::fixed(node, &text);
            if parsed.is_some() || !self.takes_raw_bytes {
                return Ok(parsed);
            }
        }
        let bytes = text.chars().map(|it| u8::try_from(it).ok()).collect::<Option<Vec<_>>>();
        Ok(bytes.filter(|it| size.is_none_or(|size| it.len() == size)))
    }
}
