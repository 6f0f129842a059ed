//! JSON values whose numbers are exact, and their types.

use std::{borrow::Cow, collections::BTreeMap, fmt};

use serde_json::Value;

use crate::{
    Result,
    json_text::{self, Piece},
    number::Number,
};

/// A set of types, with one bit for each.
pub(super) type Types = u8;

pub(super) const NULL: Types = 1;
pub(super) const BOOLEAN: Types = 1 << 1;
/// An integer that is written with digits only.
pub(super) const DIGITS: Types = 1 << 2;
/// An integer such as `1.0` or `1e3`, which is none in draft 4.
pub(super) const DECIMAL: Types = 1 << 3;
pub(super) const FRACTION: Types = 1 << 4;
pub(super) const STRING: Types = 1 << 5;
pub(super) const ARRAY: Types = 1 << 6;
pub(super) const OBJECT: Types = 1 << 7;
pub(super) const INTEGER: Types = DIGITS | DECIMAL;
pub(super) const NUMBER: Types = INTEGER | FRACTION;
pub(super) const ANY: Types = Types::MAX;

/// The values of the keyword `type`.
pub(super) const TYPE_NAMES: [(&str, Types); 7] = [
    ("null", NULL),
    ("boolean", BOOLEAN),
    ("number", NUMBER),
    ("integer", INTEGER),
    ("string", STRING),
    ("array", ARRAY),
    ("object", OBJECT),
];

#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub(super) enum Json {
    Null,
    Bool(bool),
    /// With the types that its spelling may have.
    Number(Number, Types),
    String(String),
    Array(Vec<Json>),
    Object(BTreeMap<String, Json>),
}

impl From<Number> for Json {
    /// It stands for every spelling.
    fn from(number: Number) -> Self {
        let types = if number.is_integer() { INTEGER } else { FRACTION };
        Self::Number(number, types)
    }
}

impl Json {
    pub(super) fn parse(text: &str) -> Result<Self> {
        json_text::fold(text, &|piece| {
            Ok(match piece {
                Piece::Word("null") => Self::Null,
                Piece::Word(word @ ("true" | "false")) => Self::Bool(word == "true"),
                Piece::Word(word) => {
                    let number = Number::parse(word)
                        .ok_or_else(|| format!("the exponent of {word:.60} is out of range"))?;
                    let spelling = if word.contains(['.', 'e', 'E']) { DECIMAL } else { DIGITS };
                    let types = if number.is_integer() { spelling } else { FRACTION };
                    Self::Number(number, types)
                }
                Piece::String(text) => Self::String(text),
                Piece::Array(items) => Self::Array(items),
                Piece::Object(members) => Self::Object(members.into_iter().collect()),
            })
        })
    }

    /// Without the spelling of its numbers, so that `1` equals `1.0`.
    pub(super) fn plain(&self) -> Cow<'_, Self> {
        let owned = |it: &Self| it.plain().into_owned();
        Cow::Owned(match self {
            Self::Number(number, _) => number.clone().into(),
            Self::Array(items) => Self::Array(items.iter().map(owned).collect()),
            Self::Object(members) => {
                Self::Object(members.iter().map(|it| (it.0.clone(), owned(it.1))).collect())
            }
            _ => return Cow::Borrowed(self),
        })
    }

    pub(super) fn types(&self) -> Types {
        match self {
            Self::Null => NULL,
            Self::Bool(_) => BOOLEAN,
            Self::Number(_, types) => *types,
            Self::String(_) => STRING,
            Self::Array(_) => ARRAY,
            Self::Object(_) => OBJECT,
        }
    }

    /// How many characters, items or properties it has.
    pub(super) fn size(&self) -> usize {
        match self {
            Self::String(text) => text.chars().count(),
            Self::Array(items) => items.len(),
            Self::Object(members) => members.len(),
            _ => 0,
        }
    }

    pub(super) fn get(&self, key: &str) -> Option<&Self> {
        self.as_object()?.get(key)
    }

    pub(super) fn as_bool(&self) -> Option<bool> {
        if let Self::Bool(it) = self { Some(*it) } else { None }
    }

    pub(super) fn as_number(&self) -> Option<&Number> {
        if let Self::Number(it, _) = self { Some(it) } else { None }
    }

    pub(super) fn as_str(&self) -> Option<&str> {
        if let Self::String(it) = self { Some(it) } else { None }
    }

    pub(super) fn as_array(&self) -> Option<&[Self]> {
        if let Self::Array(it) = self { Some(it) } else { None }
    }

    pub(super) fn as_object(&self) -> Option<&BTreeMap<String, Self>> {
        if let Self::Object(it) = self { Some(it) } else { None }
    }

    /// The items of an array, or the values of an object in the order of their keys.
    pub(super) fn children(&self) -> impl Iterator<Item = (Key<'_>, &Self)> {
        let members = self.as_object().into_iter().flatten().map(|it| (Key::Name(it.0), it.1));
        let items = self.as_array().into_iter().flatten().enumerate();
        members.chain(items.map(|it| (Key::Index(it.0), it.1)))
    }

    /// It tells this value from every other one in memory.
    pub(super) fn address(&self) -> usize {
        std::ptr::from_ref(self).addr()
    }
}

/// Where a value is in its object or array.
#[derive(Clone, Copy)]
pub(super) enum Key<'a> {
    Name(&'a str),
    Index(usize),
}

impl fmt::Display for Json {
    fn fmt(&self, out: &mut fmt::Formatter<'_>) -> fmt::Result {
        let joined = || {
            let parts = self.children().map(|(key, value)| match key {
                Key::Name(name) => format!("{}:{value}", Value::from(name)),
                Key::Index(_) => value.to_string(),
            });
            Vec::from_iter(parts).join(",")
        };
        out.pad(&match self {
            Self::Null => "null".to_owned(),
            Self::Bool(it) => it.to_string(),
            Self::Number(it, _) => it.to_string(),
            Self::String(it) => Value::from(it.as_str()).to_string(),
            Self::Array(_) => format!("[{}]", joined()),
            Self::Object(_) => format!("{{{}}}", joined()),
        })
    }
}
