//! The value of an option, in a form that is the same for every spelling.

use std::{collections::BTreeMap, fmt, iter::Peekable};

use prost_reflect::{DynamicMessage, Kind, Value};

use super::{
    parse::{is_string, tokens},
    relax::real_name,
};

#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum Constant {
    Scalar(String),
    /// The values of each field.
    Message(BTreeMap<String, Vec<Self>>),
}

impl Constant {
    /// A list or a map gives one constant for each of its items.
    pub(super) fn all_of(kind: &Kind, value: &Value) -> Vec<Self> {
        let scalar = match value {
            Value::Bool(it) => it.to_string(),
            Value::I32(it) => it.to_string(),
            Value::I64(it) => it.to_string(),
            Value::U32(it) => it.to_string(),
            Value::U64(it) => it.to_string(),
            Value::F32(it) => number(it),
            Value::F64(it) => number(it),
            Value::String(it) => quoted(it.as_bytes()),
            Value::Bytes(it) => quoted(it),
            Value::EnumNumber(number) => {
                let known = kind.as_enum().and_then(|it| it.get_value(*number));
                known.map_or_else(|| number.to_string(), |it| it.name().to_owned())
            }
            Value::List(items) => {
                return items.iter().flat_map(|it| Self::all_of(kind, it)).collect();
            }
            Value::Message(message) => return vec![Self::Message(Self::members(message))],
            Value::Map(entries) => {
                let entry = kind.as_message();
                let of_values = entry.map_or(Kind::String, |it| it.map_entry_value_field().kind());
                let mut entries = Vec::from_iter(entries.iter().map(|(key, it)| {
                    let key = ("key".to_owned(), Self::all_of(&Kind::String, &key.clone().into()));
                    Self::Message([key, ("value".to_owned(), Self::all_of(&of_values, it))].into())
                }));
                entries.sort();
                return entries;
            }
        };
        vec![Self::Scalar(scalar)]
    }

    /// The fields that are set, and the extensions with their names in square brackets.
    pub(super) fn members(message: &DynamicMessage) -> BTreeMap<String, Vec<Self>> {
        let name = |it: &str| real_name(it).to_owned();
        let fields = message.fields().map(|(field, it)| (name(field.name()), field.kind(), it));
        let extensions = message.extensions();
        let extensions =
            extensions.map(|(field, it)| (format!("[{}]", field.full_name()), field.kind(), it));
        fields.chain(extensions).map(|(name, kind, it)| (name, Self::all_of(&kind, it))).collect()
    }

    /// Reads the fields of a message without its type. `resolve` gives an extension's full name.
    pub(super) fn parse(text: &str, resolve: &dyn Fn(&str) -> String) -> Self {
        Self::take_message(&mut tokens(text).map(|it| it.1).peekable(), resolve)
    }

    fn take_message<'a>(
        tokens: &mut Peekable<impl Iterator<Item = &'a str>>,
        resolve: &dyn Fn(&str) -> String,
    ) -> Self {
        let is_word = |it: &&str| !matches!(*it, "," | ";" | ":");
        let mut members = BTreeMap::<String, Vec<Self>>::new();
        while let Some(first) = tokens.find(is_word).filter(|it| !matches!(*it, "}" | ">")) {
            let name = match first {
                "[" => {
                    let name = String::from_iter(tokens.take_while(|it| *it != "]"));
                    format!("[{}]", resolve(&name))
                }
                _ => first.to_owned(),
            };
            tokens.next_if_eq(&":");
            let is_list = tokens.next_if_eq(&"[").is_some();
            while let Some(first) = tokens.find(is_word).filter(|it| *it != "]") {
                let value = match first {
                    "{" | "<" => Self::take_message(tokens, resolve),
                    _ => Self::take_scalar(first, tokens),
                };
                members.entry(name.clone()).or_default().push(value);
                if !is_list {
                    break;
                }
            }
        }
        Self::Message(members)
    }

    /// The parser has put each string between double quotes, and a space after a minus.
    fn take_scalar<'a>(first: &str, tokens: &mut Peekable<impl Iterator<Item = &'a str>>) -> Self {
        let mut text = first.to_owned();
        if first == "-" {
            text.extend(tokens.next());
        }
        while let Some(more) = tokens.next_if(|it| is_string(first) && is_string(it)) {
            text.pop();
            text += &more[1..];
        }
        if text.ends_with(".0") && text.len() < PLAIN_DIGITS_MAX && text != "-0.0" {
            text.truncate(text.len() - 2);
        }
        Self::Scalar(text)
    }
}

impl fmt::Display for Constant {
    fn fmt(&self, out: &mut fmt::Formatter<'_>) -> fmt::Result {
        let member = |(name, values): (&String, &Vec<Self>)| match &values[..] {
            [only] => format!("{name}: {only}"),
            all => format!("{name}: [\n{}]", lines(all.iter().map(Self::to_string))),
        };
        match self {
            Self::Scalar(text) => out.write_str(text),
            Self::Message(members) => write!(out, "{{\n{}}}", lines(members.iter().map(member))),
        }
    }
}

/// The items of a list, each on indented lines of its own.
pub(super) fn lines(items: impl Iterator<Item = String>) -> String {
    indented(&Vec::from_iter(items).join(",\n"))
}

pub(super) fn indented(text: &str) -> String {
    text.split_terminator('\n').flat_map(|it| ["  ", it, "\n"]).collect()
}

/// A longer number without an exponent could overflow as an integer.
const PLAIN_DIGITS_MAX: usize = 18;

/// A floating-point number with all its digits.
pub(super) fn number(it: &(impl fmt::Display + fmt::Debug)) -> String {
    let plain = it.to_string();
    let is_exact = plain.len() <= PLAIN_DIGITS_MAX && plain != "-0";
    if is_exact { plain } else { format!("{it:?}") }.to_lowercase()
}

/// A string literal. Control characters and bytes that are not UTF-8 are escaped.
pub(super) fn quoted(bytes: &[u8]) -> String {
    let octal = |bytes: &[u8]| String::from_iter(bytes.iter().map(|it| format!("\\{it:03o}")));
    let mut text = String::from('"');
    for chunk in bytes.utf8_chunks() {
        for letter in chunk.valid().chars() {
            match letter {
                '"' | '\'' | '\\' | '\n' | '\r' | '\t' => text.extend(letter.escape_default()),
                _ if letter.is_control() => text += &octal(letter.to_string().as_bytes()),
                _ => text.push(letter),
            }
        }
        text += &octal(chunk.invalid());
    }
    text + "\""
}
