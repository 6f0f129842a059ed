//! Prints Avro's binary encoding as JSON, without a tree in between. No length in a record is
//! believed.

use std::fmt::{Debug, Write};

use super::{
    decimal,
    encode::DEPTH_MAX,
    model::{Id, Model, Node, Type},
};
use crate::{Result, json_text::push_string};

/// A null or an empty record takes no bytes, so a short record could give JSON without end. These
/// are the most items beyond one for each byte, and the longest JSON.
const EMPTY_ITEMS_MAX: usize = 1 << 20;
const JSON_BYTES_MAX: usize = 256 << 20;

const CUT_SHORT: &str = "the record is cut short";

struct Reader<'a> {
    model: &'a Model,
    rest: &'a [u8],
    /// How many more items its arrays and maps may have.
    items_left: usize,
    out: String,
}

pub(super) fn decode(model: &Model, record: &[u8]) -> Result<String> {
    let items_left = record.len() + EMPTY_ITEMS_MAX;
    let out = String::with_capacity(2 * record.len());
    let mut reader = Reader { model, rest: record, items_left, out };
    reader.value(model.root(), 0)?;
    match reader.rest.len() {
        0 => Ok(reader.out),
        count => Err(format!("{count} bytes follow the record")),
    }
}

impl<'a> Reader<'a> {
    fn take(&mut self, count: usize) -> Result<&'a [u8]> {
        Ok(self.rest.split_off(..count).ok_or(CUT_SHORT)?)
    }

    fn array<const N: usize>(&mut self) -> Result<[u8; N]> {
        Ok(*self.take(N)?.first_chunk().ok_or(CUT_SHORT)?)
    }

    fn long(&mut self) -> Result<i64> {
        let mut zigzag = 0_u64;
        for shift in (0..64).step_by(7) {
            let [byte] = self.array()?;
            zigzag |= u64::from(byte & 0x7f) << shift;
            if byte < 0x80 && (shift < 63 || byte < 2) {
                return Ok((zigzag >> 1).cast_signed() ^ -(zigzag & 1).cast_signed());
            }
        }
        Err("a number has more than 64 bits".to_owned())
    }

    fn bytes(&mut self) -> Result<&'a [u8]> {
        let length = usize::try_from(self.long()?).map_err(|_| "a length is negative")?;
        self.take(length)
    }

    fn string(&mut self) -> Result<()> {
        let text = str::from_utf8(self.bytes()?).map_err(|_| "a string is not UTF-8")?;
        push_string(&mut self.out, text);
        Ok(())
    }

    /// Reads the place of a symbol or a branch.
    fn one_of<T>(&mut self, node: &Node, all: &'a [T]) -> Result<&'a T> {
        let at = self.long()?;
        let found = usize::try_from(at).ok().and_then(|at| all.get(at));
        found.ok_or_else(|| format!("the type {} has no member with the index {at}", node.name))
    }

    fn value(&mut self, id: Id, depth: usize) -> Result<()> {
        let node = self.model.node(id);
        let depth = depth + 1;
        if depth > DEPTH_MAX {
            return Err(format!("the record nests deeper than {DEPTH_MAX} levels"));
        }
        if self.out.len() > JSON_BYTES_MAX {
            return Err(format!("the record has over {} MiB as JSON", JSON_BYTES_MAX >> 20));
        }
        match &node.kind {
            Type::Primitive("bytes") => self.bytes().map(|it| self.push_bytes(node, it))?,
            Type::Fixed(size) => self.take(*size).map(|it| self.push_bytes(node, it))?,
            Type::Primitive(name) => self.primitive(name)?,
            Type::Enum(symbols, _) => {
                let symbol = self.one_of(node, symbols)?;
                push_string(&mut self.out, symbol);
            }
            Type::Union(branches) => {
                let branch = *self.one_of(node, branches)?;
                match self.model.node(branch) {
                    null if null.is_null() => self.out.push_str("null"),
                    other => self.object([(other.name.as_str(), branch)], depth)?,
                }
            }
            Type::Record(fields) => {
                self.object(fields.iter().map(|it| (it.name.as_str(), it.kind)), depth)?;
            }
            Type::Array(kind) => self.blocks(['[', ']'], |this| this.value(*kind, depth))?,
            Type::Map(kind) => self.blocks(['{', '}'], |this| {
                this.string()?;
                this.out.push(':');
                this.value(*kind, depth)
            })?,
        }
        Ok(())
    }

    fn object(
        &mut self,
        members: impl IntoIterator<Item = (&'a str, Id)>,
        depth: usize,
    ) -> Result<()> {
        self.out.push('{');
        for (at, (name, kind)) in members.into_iter().enumerate() {
            self.out.push_str(if at > 0 { "," } else { "" });
            push_string(&mut self.out, name);
            self.out.push(':');
            self.value(kind, depth)?;
        }
        self.out.push('}');
        Ok(())
    }

    fn blocks(
        &mut self,
        brackets: [char; 2],
        item: impl Fn(&mut Self) -> Result<()>,
    ) -> Result<()> {
        self.out.push(brackets[0]);
        let mut separator = "";
        loop {
            let count = self.long()?;
            match count {
                0 => break,
                // The block's size in bytes follows, for readers that skip it.
                ..0 => _ = self.long()?,
                _ => {}
            }
            let count = usize::try_from(count.unsigned_abs()).unwrap_or(usize::MAX);
            self.items_left = self.items_left.checked_sub(count).ok_or(CUT_SHORT)?;
            for _ in 0..count {
                self.out.push_str(separator);
                separator = ",";
                item(self)?;
            }
        }
        self.out.push(brackets[1]);
        Ok(())
    }

    fn primitive(&mut self, name: &str) -> Result<()> {
        match name {
            "string" => self.string()?,
            "int" | "long" => {
                let number = self.long()?;
                if name == "int" && i32::try_from(number).is_err() {
                    return Err("an int has more than 32 bits".to_owned());
                }
                let _a_string_takes_all = write!(self.out, "{number}");
            }
            "float" => self.array().map(f32::from_le_bytes).map(|it| self.push_float(it))?,
            "double" => self.array().map(f64::from_le_bytes).map(|it| self.push_float(it))?,
            "boolean" => match self.array()? {
                [0] => self.out.push_str("false"),
                [1] => self.out.push_str("true"),
                _ => return Err("a boolean is neither 0 nor 1".to_owned()),
            },
            _ => self.out.push_str("null"),
        }
        Ok(())
    }

    /// JSON has no numbers that are not finite, so those are strings, as in Java.
    fn push_float(&mut self, number: impl Debug + Copy + Into<f64>) {
        let _a_string_takes_all = match number.into() {
            it if it.is_finite() => write!(self.out, "{number:?}"),
            it if it.is_nan() => self.out.write_str("\"NaN\""),
            it if it > 0.0 => self.out.write_str("\"Infinity\""),
            _ => self.out.write_str("\"-Infinity\""),
        };
    }

    fn push_bytes(&mut self, node: &Node, bytes: &[u8]) {
        match node.decimal.and_then(|(_, scale)| decimal::to_text(bytes, scale)) {
            Some(number) => self.out.push_str(&number),
            None => {
                push_string(
                    &mut self.out,
                    &String::from_iter(bytes.iter().copied().map(char::from)),
                );
            }
        }
    }
}
