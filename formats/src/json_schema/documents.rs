//! A schema and its references as JSON, and what each `$ref` in them means.

use serde_json::Value;

use crate::{
    Result, Source,
    json_text::{self, children},
};

/// The schema itself comes first, and has no name.
#[derive(Clone)]
pub(super) struct Documents(Vec<(String, Value)>);

/// A value in one of the documents.
#[derive(Clone, Copy)]
pub(super) struct Node<'a> {
    documents: &'a Documents,
    root: &'a Value,
    pub(super) value: &'a Value,
}

fn id_of(value: &Value) -> Option<&str> {
    Some(value.get("$id").or(value.get("id"))?.as_str()?.trim_end_matches('#'))
}

fn find<'a>(root: &'a Value, is_wanted: &dyn Fn(&Value) -> bool) -> Option<&'a Value> {
    if is_wanted(root) { Some(root) } else { children(root).find_map(|it| find(it, is_wanted)) }
}

/// Whether one URL ends with the other, which is relative.
fn is_same_place(one: &str, other: &str) -> bool {
    let ends =
        |url: &str, end: &str| url.ends_with(&format!("/{}", end.trim_start_matches(['.', '/'])));
    !one.is_empty() && !other.is_empty() && (one == other || ends(one, other) || ends(other, one))
}

impl Documents {
    pub(super) fn new(source: &Source) -> Result<Self> {
        Self::parse(source, json_text::parse)
    }

    /// Their numbers keep all digits. Only [`json_text::number`] reads them.
    pub(super) fn exact(source: &Source) -> Result<Self> {
        Self::parse(source, json_text::parse_for_comparison)
    }

    fn parse(source: &Source, parse: fn(&str) -> Result<Value>) -> Result<Self> {
        let mut all = vec![(String::new(), parse(&source.text)?)];
        // Of two references with one name, the direct one is the later.
        for import in source.imports.iter().rev() {
            let json = parse(&import.text);
            let json = json.map_err(|why| format!("in the reference {}, {why}", import.name))?;
            all.push((import.name.clone(), json));
        }
        Ok(Self(all))
    }

    pub(super) fn root(&self) -> Node<'_> {
        Node { documents: self, root: &self.0[0].1, value: &self.0[0].1 }
    }

    pub(super) fn values_mut(&mut self) -> impl Iterator<Item = &mut Value> {
        self.0.iter_mut().map(|it| &mut it.1)
    }

    /// The reference with this name or `$id`. Clients name a reference as its `$ref` is written.
    pub(super) fn named(&self, url: &str) -> Option<&Value> {
        let imports = || self.0.iter().skip(1);
        let exact = imports().find(|it| it.0 == url || id_of(&it.1) == Some(url));
        let similar =
            || imports().filter(|it| is_same_place(&it.0, url)).max_by_key(|it| it.0.len());
        exact.or_else(similar).map(|it| &it.1)
    }
}

impl<'a> Node<'a> {
    /// Another value of the same document.
    pub(super) fn at(self, value: &'a Value) -> Self {
        Self { value, ..self }
    }

    pub(super) fn get(self, key: &str) -> Option<Self> {
        self.value.get(key).map(|it| self.at(it))
    }

    /// The items of the array `key`.
    pub(super) fn list(self, key: &str) -> Vec<Self> {
        let items = self.value.get(key).and_then(Value::as_array).into_iter().flatten();
        items.map(|it| self.at(it)).collect()
    }

    /// The keys of the object `key`.
    pub(super) fn names(self, key: &str) -> Vec<&'a str> {
        let members = self.value.get(key).and_then(Value::as_object).into_iter().flatten();
        members.map(|it| it.0.as_str()).collect()
    }

    /// It tells this value from every other one.
    pub(super) fn address(self) -> usize {
        std::ptr::from_ref(self.value).addr()
    }

    /// What its `$ref` names, if it has one.
    pub(super) fn target(self) -> Result<Option<Self>> {
        let Some(reference) = self.value.get("$ref").and_then(Value::as_str) else {
            return Ok(None);
        };
        let (url, fragment) = reference.split_once('#').unwrap_or((reference, ""));
        let embedded = || find(self.root, &|it| id_of(it).is_some_and(|id| is_same_place(id, url)));
        let root = if url.is_empty() {
            Some(self.root)
        } else {
            self.documents.named(url).or_else(embedded)
        };
        let found =
            root.and_then(|root| Some(Self { root, value: within(root, fragment)?, ..self }));
        found
            .map(Some)
            .ok_or_else(|| format!("$ref {reference} is not in the schema or its references"))
    }
}

/// The value that a JSON pointer or an anchor names.
fn within<'a>(root: &'a Value, fragment: &str) -> Option<&'a Value> {
    if fragment.is_empty() || fragment.starts_with('/') {
        let decoded = percent_encoding::percent_decode_str(fragment).decode_utf8_lossy();
        return root.pointer(fragment).or_else(|| root.pointer(&decoded));
    }
    let is_named = |it: &Value| id_of(it).and_then(|id| id.strip_prefix('#')) == Some(fragment);
    find(root, &|it| it["$anchor"] == fragment || is_named(it))
}
