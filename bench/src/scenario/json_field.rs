//! Reads one field of a JSON document in a single pass, and builds no tree of the others.

use std::fmt::{self, Display, Write};

use serde::{
    Deserialize, Deserializer,
    de::{
        DeserializeSeed, IgnoredAny, MapAccess, SeqAccess, Visitor,
        value::{MapAccessDeserializer, SeqAccessDeserializer},
    },
};
use serde_json::Value;

/// Avro's JSON wraps a union's value in an object that names its type. This says which objects
/// with one member a path passes through without naming it.
#[derive(Clone, Copy, Debug, PartialEq)]
pub(crate) enum Wrappers {
    None,
    /// Those whose member has the name of an Avro type.
    OfAvro,
    Any,
}

impl Wrappers {
    fn include(self, name: &str) -> bool {
        const TYPES: [&str; 9] =
            ["string", "long", "int", "double", "float", "boolean", "bytes", "array", "map"];
        let is_type =
            || TYPES.contains(&name) || name.contains('.') || name.starts_with(char::is_uppercase);
        self == Self::Any || self == Self::OfAvro && is_type()
    }
}

/// Puts the field at `steps` in `out`: a string without its quotes, and a number in its shortest
/// form. Returns whether it is there and not null, or `None` if `json` is not JSON.
pub(super) fn read(
    json: &[u8],
    steps: &[String],
    wrappers: Wrappers,
    out: &mut String,
) -> Option<bool> {
    let mut reader = serde_json::Deserializer::from_slice(json);
    let is_found = Search { steps, wrappers, out }.deserialize(&mut reader).ok()?;
    reader.end().ok().map(|()| is_found)
}

struct Search<'s> {
    steps: &'s [String],
    wrappers: Wrappers,
    out: &'s mut String,
}

impl Search<'_> {
    fn after(&mut self, steps: usize) -> Search<'_> {
        Search { steps: &self.steps[steps..], wrappers: self.wrappers, out: self.out }
    }

    fn end_at(self, value: impl Display) -> bool {
        self.steps.is_empty() && {
            self.out.clear();
            write!(self.out, "{value}").is_ok()
        }
    }

    /// The field itself is an object.
    fn end_at_object(self, object: &Value) -> bool {
        let only = object.as_object().filter(|it| it.len() == 1).and_then(|it| it.iter().next());
        match only.filter(|it| self.wrappers.include(it.0)) {
            Some((_, inner)) => self.deserialize(inner).unwrap_or(false),
            None => self.end_at(object),
        }
    }
}

impl<'d> DeserializeSeed<'d> for Search<'_> {
    type Value = bool;

    fn deserialize<D: Deserializer<'d>>(self, from: D) -> Result<bool, D::Error> {
        from.deserialize_any(self)
    }
}

impl<'d> Visitor<'d> for Search<'_> {
    type Value = bool;

    fn expecting(&self, out: &mut fmt::Formatter<'_>) -> fmt::Result {
        out.write_str("JSON")
    }

    fn visit_unit<E>(self) -> Result<bool, E> {
        Ok(false)
    }

    fn visit_bool<E>(self, value: bool) -> Result<bool, E> {
        Ok(self.end_at(value))
    }

    fn visit_i64<E>(self, value: i64) -> Result<bool, E> {
        Ok(self.end_at(value))
    }

    fn visit_u64<E>(self, value: u64) -> Result<bool, E> {
        Ok(self.end_at(value))
    }

    fn visit_f64<E>(self, value: f64) -> Result<bool, E> {
        Ok(self.end_at(value))
    }

    fn visit_str<E>(self, value: &str) -> Result<bool, E> {
        Ok(self.end_at(value))
    }

    fn visit_seq<A: SeqAccess<'d>>(mut self, mut items: A) -> Result<bool, A::Error> {
        let Some(step) = self.steps.first() else {
            return Ok(self.end_at(Value::deserialize(SeqAccessDeserializer::new(items))?));
        };
        let mut is_found = false;
        if let Ok(index) = step.parse::<usize>() {
            let mut passed = 0;
            while passed < index && items.next_element::<IgnoredAny>()?.is_some() {
                passed += 1;
            }
            is_found = items.next_element_seed(self.after(1))? == Some(true);
        }
        while items.next_element::<IgnoredAny>()?.is_some() {}
        Ok(is_found)
    }

    fn visit_map<A: MapAccess<'d>>(mut self, mut members: A) -> Result<bool, A::Error> {
        let Some(step) = self.steps.first() else {
            let object = Value::deserialize(MapAccessDeserializer::new(members))?;
            return Ok(self.end_at_object(&object));
        };
        let mut is_found = false;
        // Only the first member can be a wrapper, and only until another one follows.
        let mut wrappers = self.wrappers;
        let mut is_in_wrapper = false;
        while let Some(member) = members.next_key_seed(Name { step, wrappers })? {
            wrappers = Wrappers::None;
            is_in_wrapper = false;
            match member {
                Member::Step => is_found = members.next_value_seed(self.after(1))?,
                Member::Wrapper => is_in_wrapper = members.next_value_seed(self.after(0))?,
                Member::Other => members.next_value::<IgnoredAny>().map(drop)?,
            }
        }
        Ok(is_found || is_in_wrapper)
    }
}

enum Member {
    Step,
    Wrapper,
    Other,
}

/// Reads the name of a member without copying it.
struct Name<'s> {
    step: &'s str,
    wrappers: Wrappers,
}

impl<'d> DeserializeSeed<'d> for Name<'_> {
    type Value = Member;

    fn deserialize<D: Deserializer<'d>>(self, from: D) -> Result<Member, D::Error> {
        from.deserialize_str(self)
    }
}

impl Visitor<'_> for Name<'_> {
    type Value = Member;

    fn expecting(&self, out: &mut fmt::Formatter<'_>) -> fmt::Result {
        out.write_str("a name")
    }

    fn visit_str<E>(self, name: &str) -> Result<Member, E> {
        Ok(match name {
            _ if name == self.step => Member::Step,
            _ if self.wrappers.include(name) => Member::Wrapper,
            _ => Member::Other,
        })
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_field_is_found_only_at_its_path() {
        let deep = "[".repeat(100_000);
        for (json, path, wrappers, expected) in [
            (r#"{"x":[{"a":1}],"a":"Zo\u00eb \"A\""}"#, "a", Wrappers::None, "Zoë \"A\""),
            (r#"{"a":[7,{"b":12.50},9]}"#, "a 1 b", Wrappers::None, "12.5"),
            (r#"{"a":[7]}"#, "a 5", Wrappers::None, "absent"),
            (r#"{"a":null}"#, "a", Wrappers::None, "absent"),
            (r#"{"a":"b"}"#, "a b", Wrappers::None, "absent"),
            (r#"{"a":[ 1, true ]}"#, "a", Wrappers::None, "[1,true]"),
            (r#"{"a":{"string":"OK"}}"#, "a", Wrappers::OfAvro, "OK"),
            (r#"{"a":{"string":"OK"}}"#, "a", Wrappers::None, r#"{"string":"OK"}"#),
            (r#"{"a":{"shop.Done":{"b":1}}}"#, "a b", Wrappers::OfAvro, "1"),
            (r#"{"error":{"b":1}}"#, "b", Wrappers::OfAvro, "absent"),
            (r#"{"error":{"b":1}}"#, "b", Wrappers::Any, "1"),
            (r#"{"error":{"b":1},"c":2}"#, "b", Wrappers::Any, "absent"),
            (r#"{"error":{"b":1},"b":2}"#, "b", Wrappers::Any, "2"),
            (r#"{"a":1"#, "a", Wrappers::None, "invalid"),
            (r#"{"a":1} x"#, "a", Wrappers::None, "invalid"),
            (&deep, "", Wrappers::Any, "invalid"),
        ] {
            let steps = Vec::from_iter(path.split_whitespace().map(str::to_owned));
            let mut out = String::new();
            let found = match read(json.as_bytes(), &steps, wrappers, &mut out) {
                Some(true) => &out,
                Some(false) => "absent",
                None => "invalid",
            };
            assert_eq!(found, expected, "{json:.60}");
        }
    }
}
