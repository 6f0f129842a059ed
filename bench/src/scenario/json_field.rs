//! Reads some fields of a JSON document in a single pass, and builds no tree of the others.

use std::{
    fmt::{self, Display, Write},
    iter,
    sync::Arc,
};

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
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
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

/// A field to look for, and what the last document had there.
#[derive(Debug)]
pub(crate) struct Lookup {
    pub(super) steps: Arc<[String]>,
    /// The wrappers that it passes in any document.
    pub(super) wrappers: Wrappers,
    /// The steps that lead to the value which is being read.
    taken: usize,
    is_found: bool,
    pub(super) text: String,
}

impl Lookup {
    pub(super) fn new(steps: Arc<[String]>, wrappers: Wrappers) -> Self {
        Self { steps, wrappers, taken: 0, is_found: false, text: String::new() }
    }

    /// A string without its quotes, or a number in its shortest form. `None` if absent or null.
    pub(crate) fn found(&self) -> Option<&[u8]> {
        self.is_found.then_some(self.text.as_bytes())
    }

    /// Fills in `all` from a document that has `wrappers`. Returns whether it is JSON.
    pub(crate) fn read(all: &mut [Self], json: &[u8], wrappers: Wrappers) -> bool {
        all.chunks_mut(Set::BITS as usize).all(|lookups| {
            let mut reader = serde_json::Deserializer::from_slice(json);
            let active = Set::MAX >> (Set::BITS as usize - lookups.len());
            let Ok(found) = Search { lookups, active, wrappers }.deserialize(&mut reader) else {
                return false;
            };
            lookups.iter_mut().enumerate().for_each(|(at, it)| it.is_found = found >> at & 1 == 1);
            reader.end().is_ok()
        })
    }

    fn step(&self) -> Option<&str> {
        self.steps.get(self.taken).map(String::as_str)
    }
}

/// A bit for each lookup.
type Set = u64;

fn indexes(mut set: Set) -> impl Iterator<Item = usize> {
    iter::from_fn(move || {
        let at = (set != 0).then(|| set.trailing_zeros() as usize)?;
        set &= set - 1;
        Some(at)
    })
}

/// Reads one value, and gives the lookups that it satisfies.
struct Search<'s> {
    lookups: &'s mut [Lookup],
    /// Those whose paths lead through this value or end at it.
    active: Set,
    wrappers: Wrappers,
}

impl Search<'_> {
    fn select(&self, test: impl Fn(&Lookup) -> bool) -> Set {
        indexes(self.active).filter(|at| test(&self.lookups[*at])).map(|at| 1 << at).sum()
    }

    fn only(&mut self, active: Set) -> Search<'_> {
        Search { lookups: self.lookups, active, wrappers: self.wrappers }
    }

    fn ending(&self) -> Set {
        self.select(|it| it.step().is_none())
    }

    fn passing(&self, name: &str) -> Set {
        self.select(|it| it.wrappers.max(self.wrappers).include(name))
    }

    fn end_at(self, value: &dyn Display) -> Set {
        let ending = self.ending();
        for at in indexes(ending) {
            let text = &mut self.lookups[at].text;
            text.clear();
            let _a_string_takes_all = write!(text, "{value}");
        }
        ending
    }

    /// A field itself is an array or an object.
    fn end_at_tree(mut self, tree: &Value) -> Set {
        let ending = self.ending();
        let only = tree.as_object().filter(|it| it.len() == 1).and_then(|it| it.iter().next());
        let wrapped = only.map_or(0, |it| ending & self.passing(it.0));
        let inner = only.and_then(|it| self.only(wrapped).deserialize(it.1).ok());
        let deeper = self.only(self.active & !ending).deserialize(tree).unwrap_or(0);
        inner.unwrap_or(0) | deeper | self.only(ending & !wrapped).end_at(tree)
    }
}

impl<'d> DeserializeSeed<'d> for Search<'_> {
    type Value = Set;

    fn deserialize<D: Deserializer<'d>>(self, from: D) -> Result<Set, D::Error> {
        match self.active {
            0 => IgnoredAny::deserialize(from).map(|_| 0),
            _ => from.deserialize_any(self),
        }
    }
}

impl<'d> Visitor<'d> for Search<'_> {
    type Value = Set;

    fn expecting(&self, out: &mut fmt::Formatter<'_>) -> fmt::Result {
        out.write_str("JSON")
    }

    fn visit_unit<E>(self) -> Result<Set, E> {
        Ok(0)
    }

    fn visit_bool<E>(self, value: bool) -> Result<Set, E> {
        Ok(self.end_at(&value))
    }

    fn visit_i64<E>(self, value: i64) -> Result<Set, E> {
        Ok(self.end_at(&value))
    }

    fn visit_u64<E>(self, value: u64) -> Result<Set, E> {
        Ok(self.end_at(&value))
    }

    fn visit_f64<E>(self, value: f64) -> Result<Set, E> {
        Ok(self.end_at(&value))
    }

    fn visit_str<E>(self, value: &str) -> Result<Set, E> {
        Ok(self.end_at(&value))
    }

    fn visit_seq<A: SeqAccess<'d>>(mut self, mut items: A) -> Result<Set, A::Error> {
        if self.ending() != 0 {
            return Ok(self.end_at_tree(&Value::deserialize(SeqAccessDeserializer::new(items))?));
        }
        let mut found = 0;
        for index in 0_usize.. {
            let stepping = self.select(|it| it.step().is_some_and(|it| it.parse() == Ok(index)));
            let item = items.next_element_seed(Child { search: self.only(stepping), stepping })?;
            let Some(inside) = item else { break };
            found |= inside;
        }
        Ok(found)
    }

    fn visit_map<A: MapAccess<'d>>(mut self, mut members: A) -> Result<Set, A::Error> {
        if self.ending() != 0 {
            return Ok(self.end_at_tree(&Value::deserialize(MapAccessDeserializer::new(members))?));
        }
        let mut found = 0;
        // Only the first member can be a wrapper, and only until another one follows.
        let mut is_first = true;
        let mut in_wrapper = 0;
        while let Some((stepping, active)) =
            members.next_key_seed(Name { search: &self, is_first })?
        {
            is_first = false;
            let inside = members.next_value_seed(Child { search: self.only(active), stepping })?;
            found = found & !stepping | inside & stepping;
            in_wrapper = inside & !stepping;
        }
        Ok(found | in_wrapper)
    }
}

/// An item or a member's value, which is the next step of the lookups in `stepping`.
struct Child<'s> {
    search: Search<'s>,
    stepping: Set,
}

impl<'d> DeserializeSeed<'d> for Child<'_> {
    type Value = Set;

    fn deserialize<D: Deserializer<'d>>(self, from: D) -> Result<Set, D::Error> {
        let Self { mut search, stepping } = self;
        indexes(stepping).for_each(|at| search.lookups[at].taken += 1);
        let found = search.only(search.active).deserialize(from);
        indexes(stepping).for_each(|at| search.lookups[at].taken -= 1);
        found
    }
}

/// Reads the name of a member without copying it. Gives the lookups whose next step it is, and all
/// that enter its value.
struct Name<'s> {
    search: &'s Search<'s>,
    is_first: bool,
}

impl<'d> DeserializeSeed<'d> for Name<'_> {
    type Value = (Set, Set);

    fn deserialize<D: Deserializer<'d>>(self, from: D) -> Result<(Set, Set), D::Error> {
        from.deserialize_str(self)
    }
}

impl Visitor<'_> for Name<'_> {
    type Value = (Set, Set);

    fn expecting(&self, out: &mut fmt::Formatter<'_>) -> fmt::Result {
        out.write_str("a name")
    }

    fn visit_str<E>(self, name: &str) -> Result<(Set, Set), E> {
        let stepping = self.search.select(|it| it.step() == Some(name));
        Ok((stepping, stepping | if self.is_first { self.search.passing(name) } else { 0 }))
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
            let lookup = |path: &str| {
                Lookup::new(path.split_whitespace().map(str::to_owned).collect(), Wrappers::None)
            };
            // Other lookups end before it, at it and after it. It is also in a second pass.
            let crowd = ["x", "a", "a 1", "error b", "a b c"].repeat(13);
            for others in [&[][..], &[""], &["a"], &["a 0", "a 1 b", "c"], &crowd] {
                let paths = [path].into_iter().chain(others.iter().copied()).chain([path]);
                let mut all = Vec::from_iter(paths.map(lookup));
                let is_json = Lookup::read(&mut all, json.as_bytes(), wrappers);
                for it in [&all[0], &all[all.len() - 1]] {
                    let found = if is_json { it.found().unwrap_or(b"absent") } else { b"invalid" };
                    assert_eq!(found, expected.as_bytes(), "{json:.60} with {others:?}");
                }
            }
        }
    }
}
