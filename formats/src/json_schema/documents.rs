//! A schema and its references as JSON, the draft of each, and what each `$ref` in them means.

use std::collections::HashMap;

use percent_encoding::percent_decode_str;
use url::Url;

use super::value::{Json, Key};
use crate::{Result, Source};

/// What relative references start from. Nothing is ever fetched.
pub(super) const BASE: &str = "schema://registry/";

#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum Draft {
    V4,
    V6,
    V7,
    V2019,
    V2020,
}

impl Draft {
    /// `None` if its `$schema` is missing or names no draft.
    fn of(schema: &Json) -> Option<Self> {
        let (_, url) = schema.get("$schema")?.as_str()?.split_once("://json-schema.org/")?;
        match url.trim_end_matches('#') {
            "draft-04/schema" => Some(Self::V4),
            "draft-06/schema" => Some(Self::V6),
            "draft-07/schema" => Some(Self::V7),
            "draft/2019-09/schema" => Some(Self::V2019),
            "draft/2020-12/schema" | "schema" => Some(Self::V2020),
            _ => None,
        }
    }

    /// It is false for the keywords that only other drafts have.
    pub(super) fn has(self, keyword: &str) -> bool {
        match keyword {
            "const" | "contains" | "propertyNames" => self >= Self::V6,
            "if" | "then" | "else" => self >= Self::V7,
            "dependencies" => self <= Self::V7,
            "dependentRequired"
            | "dependentSchemas"
            | "minContains"
            | "maxContains"
            | "unevaluatedItems"
            | "unevaluatedProperties" => self >= Self::V2019,
            "$recursiveAnchor" | "$recursiveRef" => self == Self::V2019,
            "$dynamicAnchor" | "$dynamicRef" | "prefixItems" => self == Self::V2020,
            _ => true,
        }
    }
}

/// A document, or a schema in it that has its own `$id`.
pub(super) struct Resource<'a> {
    root: &'a Json,
    url: Url,
    pub(super) draft: Draft,
    /// The schema itself is document 0.
    pub(super) document: usize,
    anchors: HashMap<&'a str, &'a Json>,
    /// `$recursiveAnchor` has the empty name.
    pub(super) dynamic_anchors: HashMap<&'a str, &'a Json>,
}

/// A value, and the index of its resource.
#[derive(Clone, Copy)]
pub(super) struct Node<'a> {
    pub(super) value: &'a Json,
    pub(super) resource: usize,
}

/// The schema itself, which has no name, and then its references.
pub(super) fn parse(source: &Source) -> Result<Vec<(&str, Json)>> {
    let mut all = vec![("", Json::parse(&source.text)?)];
    // Of two references with one name, the direct one is the later.
    for import in source.imports.iter().rev() {
        let json = Json::parse(&import.text);
        let json = json.map_err(|why| format!("in the reference {}, {why}", import.name))?;
        all.push((&import.name, json));
    }
    Ok(all)
}

pub(super) struct Documents<'a> {
    parsed: &'a [(&'a str, Json)],
    pub(super) resources: Vec<Resource<'a>>,
    by_address: HashMap<usize, usize>,
    by_url: HashMap<Url, usize>,
}

/// Whether one URL ends with the other, which is relative.
fn is_same_place(one: &str, other: &str) -> bool {
    let ends =
        |url: &str, end: &str| url.ends_with(&format!("/{}", end.trim_start_matches(['.', '/'])));
    !one.is_empty() && !other.is_empty() && (one == other || ends(one, other) || ends(other, one))
}

fn split(reference: &str) -> (&str, &str) {
    reference.split_once('#').unwrap_or((reference, ""))
}

impl<'a> Documents<'a> {
    pub(super) fn new(parsed: &'a [(&'a str, Json)]) -> Result<Self> {
        let mut this =
            Self { parsed, resources: Vec::new(), by_address: [].into(), by_url: [].into() };
        // As in Confluent's registry, the default is draft 7, and references inherit the draft.
        let mut draft = Draft::V7;
        let mut base = Url::parse(BASE).map_err(|error| error.to_string())?;
        for (document, (name, root)) in parsed.iter().enumerate() {
            let url = base.join(split(name).0).unwrap_or_else(|_| base.clone());
            let resource = this.add(root, &url, draft, document);
            this.by_url.entry(url).or_insert(resource);
            this.index(root, resource);
            if document == 0 {
                draft = this.resources[0].draft;
                base = this.resources[0].url.clone();
            }
        }
        Ok(this)
    }

    fn add(&mut self, root: &'a Json, base: &Url, draft: Draft, document: usize) -> usize {
        let draft = Draft::of(root).unwrap_or(draft);
        let url = id_of(root, draft).and_then(|it| base.join(split(it).0).ok());
        let url = url.unwrap_or_else(|| base.clone());
        let index = self.resources.len();
        self.by_address.insert(root.address(), index);
        self.by_url.entry(url.clone()).or_insert(index);
        let mut dynamic_anchors = HashMap::new();
        if draft.has("$recursiveAnchor") && root.get("$recursiveAnchor") == Some(&Json::Bool(true))
        {
            dynamic_anchors.insert("", root);
        }
        let anchors = HashMap::new();
        self.resources.push(Resource { root, url, draft, document, anchors, dynamic_anchors });
        index
    }

    /// Finds the resources and anchors in `schema`. An `$id` inside an annotation is none.
    fn index(&mut self, schema: &'a Json, mut resource: usize) {
        let Some(keywords) = schema.as_object() else { return };
        let outer = &self.resources[resource];
        let is_ignored = outer.draft <= Draft::V7 && keywords.contains_key("$ref");
        let (url, anchor) = split(id_of(schema, outer.draft).filter(|_| !is_ignored).unwrap_or(""));
        if !url.is_empty() && outer.root.address() != schema.address() {
            resource = self.add(schema, &outer.url.clone(), outer.draft, outer.document);
        }
        if !anchor.is_empty() {
            self.resources[resource].anchors.entry(anchor).or_insert(schema);
        }
        for (keyword, value) in keywords {
            let own = &mut self.resources[resource];
            match (keyword.as_str(), value) {
                ("$anchor", Json::String(name)) => _ = own.anchors.insert(name, schema),
                ("$dynamicAnchor", Json::String(name)) if own.draft.has(keyword) => {
                    own.anchors.insert(name, schema);
                    own.dynamic_anchors.insert(name, schema);
                }
                ("allOf" | "anyOf" | "oneOf" | "items" | "prefixItems", Json::Array(_))
                | ("$defs" | "definitions" | "dependencies" | "dependentSchemas", _)
                | ("properties" | "patternProperties", _) => {
                    value.children().for_each(|it| self.index(it.1, resource));
                }
                ("not" | "if" | "then" | "else" | "items" | "contains" | "propertyNames", _)
                | ("additionalItems" | "additionalProperties", _)
                | ("unevaluatedItems" | "unevaluatedProperties", _) => self.index(value, resource),
                _ => {}
            }
        }
    }

    pub(super) fn root(&self) -> Node<'a> {
        Node { value: self.resources[0].root, resource: 0 }
    }

    /// A value inside `outer`.
    pub(super) fn at(&self, outer: Node<'a>, value: &'a Json) -> Node<'a> {
        let own = self.by_address.get(&value.address()).copied();
        Node { value, resource: own.unwrap_or(outer.resource) }
    }

    /// What a `$ref` of `node` names. If that is nothing, the error is its absolute URL.
    pub(super) fn target(&self, node: Node<'a>, reference: &str) -> Result<Node<'a>> {
        let (path, fragment) = split(reference);
        let base = &self.resources[node.resource].url;
        let resource = if path.is_empty() { Some(node.resource) } else { self.named(base, path) };
        let decoded = percent_decode_str(fragment).decode_utf8_lossy();
        let found = resource.and_then(|resource| {
            // Confluent lets `$defs` stand for `definitions`.
            let renamed = || Some(format!("/definitions/{}", decoded.strip_prefix("/$defs/")?));
            self.within(resource, &decoded)
                .or_else(|| self.within(resource, fragment))
                .or_else(|| self.within(resource, &renamed()?))
        });
        found.ok_or_else(|| base.join(reference).map_or_else(|_| reference.to_owned(), Url::into))
    }

    /// The resource with this URL. Clients also name a reference as its `$ref` is written.
    fn named(&self, base: &Url, path: &str) -> Option<usize> {
        let url = base.join(path).ok();
        url.as_ref().and_then(|it| self.by_url.get(it).copied()).or_else(|| {
            let absolute = percent_decode_str(url.as_ref().map_or(path, Url::as_str));
            let absolute = absolute.decode_utf8_lossy();
            let imports = || self.parsed.iter().skip(1);
            let similar =
                imports().filter(|it| is_same_place(it.0, &absolute) || is_same_place(it.0, path));
            let import = imports().find(|it| it.0 == path);
            let import = import.or_else(|| similar.rev().max_by_key(|it| it.0.len()))?;
            self.by_address.get(&import.1.address()).copied()
        })
    }

    /// The value that a JSON pointer or an anchor names.
    fn within(&self, resource: usize, fragment: &str) -> Option<Node<'a>> {
        let Resource { root, anchors, .. } = &self.resources[resource];
        if !fragment.is_empty() && !fragment.starts_with('/') {
            return Some(Node { value: anchors.get(fragment)?, resource });
        }
        fragment.split('/').skip(1).try_fold(Node { value: root, resource }, |node, step| {
            let child = match node.value {
                Json::Array(items) => items.get(step.parse::<usize>().ok()?),
                other => other.get(&step.replace("~1", "/").replace("~0", "~")),
            };
            Some(self.at(node, child?))
        })
    }

    /// Where `node` is, as a `$ref` would name it.
    pub(super) fn location(&self, node: Node<'a>) -> String {
        let (name, root) = &self.parsed[self.resources[node.resource].document];
        format!("{name}#{}", pointer(root, node.value).unwrap_or_default())
    }
}

fn id_of(schema: &Json, draft: Draft) -> Option<&str> {
    schema.get(if draft == Draft::V4 { "id" } else { "$id" })?.as_str()
}

fn pointer(root: &Json, wanted: &Json) -> Option<String> {
    if root.address() == wanted.address() {
        return Some(String::new());
    }
    root.children().find_map(|(key, child)| {
        let rest = pointer(child, wanted)?;
        Some(match key {
            Key::Name(name) => format!("/{name}{rest}"),
            Key::Index(index) => format!("/{index}{rest}"),
        })
    })
}
