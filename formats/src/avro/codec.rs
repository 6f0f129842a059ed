//! Avro records in Avro's JSON encoding, except that a decimal is a number with all its digits.
//!
//! On input, a union's value may also be written without the object that names its branch.

use std::fmt::Write;

use apache_avro::{
    Schema, reader::datum::GenericDatumReader, types::Value as Datum, util,
    writer::datum::GenericDatumWriter,
};
use serde_json::Value;

use super::{
    decimal,
    invent::invent,
    model::{Field, Id, Model, Node, Type, simple},
    plain::{self, Names, numbered},
};
use crate::{
    Result, Source,
    invention::Dice,
    json_text::{self, number_text, push_string},
};

/// The most memory that the lengths in one record may claim.
const RECORD_BYTES_MAX: usize = 64 << 20;

/// The deepest nesting of a record's values, which is that of JSON.
const DEPTH_MAX: usize = 128;

pub(crate) struct Codec {
    model: Model,
    schema: Schema,
}

impl Codec {
    pub(crate) fn new(source: &Source) -> Result<Self> {
        util::max_allocation_bytes(RECORD_BYTES_MAX);
        util::max_decode_recursion_depth(DEPTH_MAX);
        let model = Model::new(source)?;
        let schema = Schema::parse(plain::schema(&model, Names::Numbered));
        Ok(Self { schema: schema.map_err(|error| error.to_string())?, model })
    }

    pub(crate) fn decode(&self, mut record: &[u8]) -> Result<String> {
        let reader = GenericDatumReader::builder(&self.schema).build();
        let datum =
            reader.and_then(|it| it.read_value(&mut record)).map_err(|it| it.to_string())?;
        if !record.is_empty() {
            return Err(format!("{} bytes follow the record", record.len()));
        }
        let mut json = String::new();
        self.print(self.model.root(), &datum, &mut json).ok_or("the record is cut short")?;
        Ok(json)
    }

    pub(crate) fn encode(&self, json: &str) -> Result<Vec<u8>> {
        let datum = self.read(self.model.root(), &json_text::parse_exactly(json)?, 0)?;
        let writer = GenericDatumWriter::builder(&self.schema).validate(false).build();
        writer.and_then(|it| it.write_value_to_vec(datum)).map_err(|error| error.to_string())
    }

    pub(crate) fn invent(&self, dice: &mut Dice<'_>) -> Result<String> {
        invent(&self.model, self.model.root(), dice, 0).map(|it| it.to_string())
    }

    /// `None` if `datum` is not of the type.
    fn print(&self, id: Id, datum: &Datum, out: &mut String) -> Option<()> {
        let node = self.model.node(id);
        match (&node.kind, datum) {
            (Type::Primitive("null"), Datum::Null) => out.push_str("null"),
            (_, Datum::Boolean(it)) => write!(out, "{it}").ok()?,
            (_, Datum::Int(it)) => write!(out, "{it}").ok()?,
            (_, Datum::Long(it)) => write!(out, "{it}").ok()?,
            (_, Datum::Float(it)) => push_float(out, &format!("{it:?}")),
            (_, Datum::Double(it)) => push_float(out, &format!("{it:?}")),
            (_, Datum::String(it)) => push_string(out, it),
            (_, Datum::Bytes(it) | Datum::Fixed(_, it)) => {
                match node.decimal.and_then(|(_, scale)| decimal::to_text(it, scale)) {
                    Some(number) => out.push_str(&number),
                    None => {
                        push_string(out, &String::from_iter(it.iter().copied().map(char::from)))
                    }
                }
            }
            (Type::Enum(all, _), Datum::Enum(at, _)) => push_string(out, all.get(*at as usize)?),
            (Type::Union(branches), Datum::Union(at, inner)) => {
                let branch = *branches.get(*at as usize)?;
                match self.model.node(branch) {
                    null if null.is_null() => out.push_str("null"),
                    other => self.print_object([(&other.name, branch, &**inner)], out)?,
                }
            }
            (Type::Array(items), Datum::Array(all)) => {
                out.push('[');
                for (at, item) in all.iter().enumerate() {
                    out.push_str(if at > 0 { "," } else { "" });
                    self.print(*items, item, out)?;
                }
                out.push(']');
            }
            (Type::Map(values), Datum::Map(all)) => {
                let mut entries = Vec::from_iter(all.iter().map(|(key, it)| (key, *values, it)));
                entries.sort_unstable_by_key(|it| it.0);
                self.print_object(entries, out)?;
            }
            (Type::Record(fields), Datum::Record(all)) => {
                let entries =
                    fields.iter().zip(all).map(|(field, it)| (&field.name, field.kind, &it.1));
                self.print_object(Vec::from_iter(entries), out)?;
            }
            _ => return None,
        }
        Some(())
    }

    fn print_object<'a>(
        &self,
        entries: impl AsRef<[(&'a String, Id, &'a Datum)]>,
        out: &mut String,
    ) -> Option<()> {
        out.push('{');
        for (at, (key, kind, value)) in entries.as_ref().iter().enumerate() {
            out.push_str(if at > 0 { "," } else { "" });
            push_string(out, key);
            out.push(':');
            self.print(*kind, value, out)?;
        }
        out.push('}');
        Some(())
    }

    /// A default can contain itself, so the `depth` is counted.
    fn read(&self, id: Id, json: &Value, depth: usize) -> Result<Datum> {
        let (node, depth) = (self.model.node(id), depth + 1);
        if depth > DEPTH_MAX {
            return Err(format!("the record nests deeper than {DEPTH_MAX} levels"));
        }
        let object = json.as_object().filter(|_| number_text(json).is_none());
        let datum = match (&node.kind, json, object) {
            (Type::Primitive("bytes"), ..) => read_bytes(node, json, None)?.map(Datum::Bytes),
            (Type::Fixed(size), ..) => {
                read_bytes(node, json, Some(*size))?.map(|it| Datum::Fixed(*size, it))
            }
            (Type::Primitive(name), ..) => read_primitive(name, json),
            (Type::Enum(symbols, _), Value::String(symbol), _) => {
                let found = (0..).zip(symbols).find(|it| it.1 == symbol);
                found.map(|(at, _)| Datum::Enum(at, numbered(at as usize)))
            }
            (Type::Array(items), Value::Array(all), _) => {
                let all = all.iter().map(|it| self.read(*items, it, depth));
                Some(Datum::Array(all.collect::<Result<_>>()?))
            }
            (Type::Map(values), _, Some(all)) => {
                let all =
                    all.iter().map(|(key, it)| Ok((key.clone(), self.read(*values, it, depth)?)));
                Some(Datum::Map(all.collect::<Result<_>>()?))
            }
            (Type::Record(fields), _, Some(all)) => {
                if let Some(unknown) =
                    all.keys().find(|key| fields.iter().all(|it| it.name != **key))
                {
                    return Err(format!("{} has no field {unknown}", node.name));
                }
                let read = |(at, it): (usize, &Field)| {
                    Ok((numbered(at), self.read_field(it, json, depth)?))
                };
                Some(Datum::Record(fields.iter().enumerate().map(read).collect::<Result<_>>()?))
            }
            (Type::Union(branches), ..) => Some(self.read_union(branches, json, depth)?),
            _ => None,
        };
        let shown = || number_text(json).unwrap_or_else(|| json.to_string());
        datum.ok_or_else(|| format!("{:.40} is not of the type {}", shown(), node.name))
    }

    fn read_field(&self, field: &Field, record: &Value, depth: usize) -> Result<Datum> {
        let read = match (record.get(&field.name), &field.default) {
            (Some(given), _) => self.read(field.kind, given, depth),
            (None, Some(default)) => self.read(field.kind, default, depth),
            (None, None) => return Err(format!("the field {} is missing", field.name)),
        };
        read.map_err(|why| format!("in the field {}, {why}", field.name))
    }

    fn read_union(&self, branches: &[Id], json: &Value, depth: usize) -> Result<Datum> {
        let read =
            |(at, id): (u32, &Id), json| Ok(Datum::Union(at, self.read(*id, json, depth)?.into()));
        let only = json.as_object().filter(|it| it.len() == 1).and_then(|it| it.iter().next());
        let named = only.and_then(|(key, inner)| {
            let name = |it: &(u32, &Id)| self.model.node(*it.1).name.as_str();
            let exact = (0..).zip(branches).find(|it| name(it) == key);
            Some(read(exact.or((0..).zip(branches).find(|it| simple(name(it)) == key))?, inner))
        });
        let mut refusal = match named {
            Some(Ok(datum)) => return Ok(datum),
            Some(Err(why)) => Some(why),
            None => None,
        };
        let is_possible = |it: &(u32, &Id)| self.model.node(*it.1).is_null() == json.is_null();
        for branch in (0..).zip(branches).filter(is_possible) {
            match read(branch, json) {
                Ok(datum) => return Ok(datum),
                Err(why) => drop(refusal.get_or_insert(why)),
            }
        }
        Err(refusal.unwrap_or_else(|| "the union has no branch for this value".to_owned()))
    }
}

/// JSON has no numbers that are not finite, so those are strings, as in Java.
fn push_float(out: &mut String, text: &str) {
    match text {
        "NaN" | "inf" | "-inf" => push_string(out, &text.replace("inf", "Infinity")),
        _ => out.push_str(text),
    }
}

fn read_primitive(name: &str, json: &Value) -> Option<Datum> {
    let special = json.as_str().filter(|it| matches!(*it, "NaN" | "Infinity" | "-Infinity"));
    let float = || number_text(json).or(special.map(str::to_owned));
    let fits = |is_finite: bool| is_finite || special.is_some();
    match name {
        "null" => json.as_null().map(|()| Datum::Null),
        "boolean" => json.as_bool().map(Datum::Boolean),
        "int" => json.as_i64()?.try_into().ok().map(Datum::Int),
        "long" => json.as_i64().map(Datum::Long),
        "float" => float()?.parse::<f32>().ok().filter(|it| fits(it.is_finite())).map(Datum::Float),
        "double" => {
            float()?.parse::<f64>().ok().filter(|it| fits(it.is_finite())).map(Datum::Double)
        }
        _ => json.as_str().map(|it| Datum::String(it.to_owned())),
    }
}

/// Each character of a string is one byte. A decimal may also be a number.
fn read_bytes(node: &Node, json: &Value, size: Option<usize>) -> Result<Option<Vec<u8>>> {
    if let Some((number, decimal)) = number_text(json).zip(node.decimal) {
        return decimal::to_bytes(&number, decimal, size).map(Some);
    }
    // Such a string is valid as bytes too, but would be read as a quite different number.
    let is_numeral = |it: &&str| it.parse::<f64>().is_ok_and(f64::is_finite);
    if let Some(text) = json.as_str().filter(|it| node.decimal.is_some() && is_numeral(it)) {
        return Err(format!("a decimal is a number, so write {text} without quotes"));
    }
    let bytes = json.as_str().and_then(|it| it.chars().map(|it| u8::try_from(it).ok()).collect());
    Ok(bytes.filter(|it: &Vec<u8>| size.is_none_or(|size| it.len() == size)))
}
