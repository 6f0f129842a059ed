//! Turns a schema into rules. It reads each keyword as the schema's own draft defines it.

use std::collections::HashMap;

use super::{
    documents::{self, BASE, Documents, Draft, Node},
    library::FORMATS,
    rules::{Contains, FALSE, Id, Properties, Rule, Rules, Side, TRUE, Unevaluated},
    value::{ARRAY, DIGITS, INTEGER, Json, OBJECT, STRING, TYPE_NAMES, Types},
};
use crate::{Result, Source, number::Number};

/// Dynamic references can make a schema mean something else on every path to it.
const RULES_MAX: usize = 1_000_000;

const SIZES: [(&str, Side, Types); 6] = [
    ("minLength", Side::Lower, STRING),
    ("maxLength", Side::Upper, STRING),
    ("minItems", Side::Lower, ARRAY),
    ("maxItems", Side::Upper, ARRAY),
    ("minProperties", Side::Lower, OBJECT),
    ("maxProperties", Side::Upper, OBJECT),
];

#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum Purpose {
    /// A malformed keyword or a `$ref` to nothing is an error.
    Validation,
    /// It takes whatever another registry may have accepted.
    Comparison,
    LenientComparison,
}

/// Adds the rules of `source`, and returns the one for a whole record.
pub(super) fn read(source: &Source, rules: &mut Rules, purpose: Purpose) -> Result<Id> {
    let parsed = documents::parse(source)?;
    let documents = &Documents::new(&parsed)?;
    let mut reader = Reader {
        documents,
        rules,
        purpose,
        ids: HashMap::new(),
        pending: Vec::new(),
        definitions: Vec::new(),
        is_used: true,
        node: documents.root(),
        scope: Vec::new(),
        fault: None,
    };
    let root = reader.schema(documents.root().value);
    reader.finish()?;
    reader.is_used = false;
    while let Some(node) = reader.definitions.pop() {
        reader.enqueue(node);
        reader.finish()?;
    }
    Ok(root)
}

/// The resources on the way to a schema that have brought new dynamic anchors, outermost first.
type Scope = Vec<usize>;

struct Reader<'a, 'r> {
    documents: &'a Documents<'a>,
    rules: &'r mut Rules,
    purpose: Purpose,
    ids: HashMap<(usize, Scope), Id>,
    pending: Vec<(Id, Node<'a>, Scope)>,
    /// They are checked at the end, also if nothing refers to them.
    definitions: Vec<Node<'a>>,
    /// Whether records can reach what is being read.
    is_used: bool,
    /// The schema that is being read, and its scope.
    node: Node<'a>,
    scope: Scope,
    fault: Option<String>,
}

/// No size that a record can have is rounded.
fn count(value: &Json) -> Option<usize> {
    let number = value.as_number().filter(|it| it.is_integer() && **it >= Number::default())?;
    Some(number.to().unwrap_or(usize::MAX))
}

fn strings(value: &Json) -> Option<Vec<&str>> {
    value.as_array()?.iter().map(Json::as_str).collect()
}

impl<'a> Reader<'a, '_> {
    fn finish(&mut self) -> Result<()> {
        while let Some((id, node, scope)) = self.pending.pop() {
            self.node = node;
            self.scope = scope;
            self.rules.all[id] = self.rule();
            if let Some(fault) = self.fault.take() {
                return Err(format!("at {}, {fault}", self.documents.location(node)));
            }
            if self.rules.all.len() > RULES_MAX {
                return Err(format!("the schema has more than {RULES_MAX} constraints"));
            }
        }
        Ok(())
    }

    /// The ID that the rule of `node` will have.
    fn enqueue(&mut self, node: Node<'a>) -> Id {
        if let Json::Bool(allows) = node.value {
            return if *allows { TRUE } else { FALSE };
        }
        let mut scope = self.scope.clone();
        let mut names = self.documents.resources[node.resource].dynamic_anchors.keys();
        if names.any(|it| self.outermost(it).is_none()) {
            scope.push(node.resource);
        }
        *self.ids.entry((node.value.address(), scope.clone())).or_insert_with(|| {
            let id = self.rules.add(Rule::All(Vec::new()));
            self.pending.push((id, node, scope));
            id
        })
    }

    fn outermost(&self, anchor: &str) -> Option<Node<'a>> {
        self.scope.iter().find_map(|&resource| {
            let value = self.documents.resources[resource].dynamic_anchors.get(anchor)?;
            Some(Node { value, resource })
        })
    }

    fn schema(&mut self, value: &'a Json) -> Id {
        self.enqueue(self.documents.at(self.node, value))
    }

    fn schemas(&mut self, value: &'a Json) -> Option<Vec<Id>> {
        Some(value.as_array()?.iter().map(|it| self.schema(it)).collect())
    }

    fn draft(&self) -> Draft {
        self.documents.resources[self.node.resource].draft
    }

    fn refuse(&mut self, fault: impl FnOnce() -> String) {
        if self.purpose == Purpose::Validation {
            self.fault.get_or_insert_with(fault);
        }
    }

    fn refuse_keyword(&mut self, keyword: &str) {
        let value = self.node.value.get(keyword).unwrap_or(&Json::Null);
        self.refuse(|| format!("{keyword} cannot be {value:.60}"));
    }

    /// For a form that only other drafts have. A reference may have inherited the wrong draft.
    fn refuse_in_draft(&mut self, keyword: &str) {
        if self.documents.resources[self.node.resource].document == 0 {
            self.refuse(|| format!("{keyword} has the form of another draft than $schema names"));
        }
    }

    fn get(&self, keyword: &str) -> Option<&'a Json> {
        self.node.value.get(keyword).filter(|_| self.draft().has(keyword))
    }

    /// What `read` makes of a keyword. If that is nothing, the keyword is malformed.
    fn with<T>(
        &mut self,
        keyword: &str,
        read: impl FnOnce(&mut Self, &'a Json) -> Option<T>,
    ) -> Option<T> {
        let value = self.get(keyword)?;
        let result = read(self, value);
        if result.is_none() {
            self.refuse_keyword(keyword);
        }
        result
    }

    fn child(&mut self, keyword: &str) -> Option<Id> {
        self.get(keyword).map(|it| self.schema(it))
    }

    fn rule(&mut self) -> Rule {
        let value = self.node.value;
        let Some(keywords) = value.as_object() else {
            self.refuse(|| format!("a schema is an object or a boolean, and not {value:.60}"));
            return Rule::All(Vec::new());
        };
        let draft = self.draft();
        let is_only_reference = draft <= Draft::V7 && keywords.contains_key("$ref");
        let mut parts = Vec::new();
        // Backwards, `type` and `required` come early, and they refuse a value soonest.
        for (keyword, value) in keywords.iter().rev().filter(|it| draft.has(it.0)) {
            let counts = matches!(keyword.as_str(), "$ref" | "$defs" | "definitions");
            if (counts || !is_only_reference) && self.keyword(keyword, value, &mut parts).is_none()
            {
                self.refuse_keyword(keyword);
            }
        }
        if is_only_reference {
            return Rule::All(parts);
        }
        let groups = [self.properties(), self.items(), self.contains(), self.condition()];
        parts.extend(groups.into_iter().flatten().map(|it| self.rules.add(it)));
        match (self.child("unevaluatedProperties"), self.child("unevaluatedItems")) {
            (None, None) => Rule::All(parts),
            (properties, items) => {
                let beside = self.rules.add(Rule::All(parts));
                Rule::Unevaluated(Unevaluated { beside, properties, items })
            }
        }
    }

    /// Adds the rules of a keyword that stands on its own. `None` if it is malformed.
    fn keyword(&mut self, keyword: &str, value: &'a Json, parts: &mut Vec<Id>) -> Option<()> {
        match keyword {
            "$ref" | "$dynamicRef" | "$recursiveRef" => {
                parts.push(self.reference(keyword, value.as_str()?));
            }
            "allOf" => parts.extend(self.schemas(value).filter(|it| !it.is_empty())?),
            "required" => parts.extend(self.required(&strings(value)?)),
            "dependencies" | "dependentRequired" | "dependentSchemas" => {
                for (name, demand) in value.as_object()? {
                    parts.push(self.dependency(keyword, name, demand)?);
                }
            }
            "$defs" | "definitions" if self.purpose == Purpose::Validation => {
                let is_own = self.documents.resources[self.node.resource].document == 0;
                let is_keyword = keyword == "definitions" || self.draft() >= Draft::V2019;
                if is_own && is_keyword {
                    let all = value.as_object()?.values();
                    self.definitions.extend(all.map(|it| self.documents.at(self.node, it)));
                }
            }
            "$schema" | "title" | "description" => _ = value.as_str()?,
            "uniqueItems" => parts.extend(value.as_bool()?.then(|| self.rules.add(Rule::Unique))),
            "format" => {
                let name = value.as_str()?;
                if self.draft() <= Draft::V7 && FORMATS.contains(&name) {
                    self.rules.add_check(keyword, name);
                    parts.push(self.rules.add(Rule::Format(name.to_owned())));
                } else if self.purpose == Purpose::Validation {
                    parts.push(self.rules.add(Rule::Hint(name.to_owned())));
                }
            }
            "exclusiveMinimum" | "exclusiveMaximum" if value.as_bool().is_some() => {
                if self.draft() != Draft::V4 {
                    self.refuse_in_draft(keyword);
                }
            }
            _ => parts.extend(self.constraint(keyword, value)?.map(|it| self.rules.add(it))),
        }
        Some(())
    }

    /// As [`Reader::keyword`], for those that are one rule. An annotation is none.
    fn constraint(&mut self, keyword: &str, value: &'a Json) -> Option<Option<Rule>> {
        let bound = |side: Side, is_exclusive| {
            Some(Rule::Bound(side, (side.signed(value.as_number()?), is_exclusive)))
        };
        let flag = |name| self.get(name) == Some(&Json::Bool(true));
        Some(Some(match keyword {
            "minimum" => bound(Side::Lower, flag("exclusiveMinimum"))?,
            "maximum" => bound(Side::Upper, flag("exclusiveMaximum"))?,
            "exclusiveMinimum" => bound(Side::Lower, true)?,
            "exclusiveMaximum" => bound(Side::Upper, true)?,
            "multipleOf" => {
                Rule::MultipleOf(value.as_number().filter(|it| **it > Number::default())?.clone())
            }
            "type" => Rule::Types(self.types(value)?),
            "const" => Rule::Values(vec![value.plain().into_owned()]),
            "enum" => {
                let values = value.as_array()?.iter().map(|it| it.plain().into_owned());
                let mut values = Vec::from_iter(values);
                values.sort_unstable();
                Rule::Values(values)
            }
            "pattern" => Rule::Pattern(self.rules.add_pattern(value.as_str()?)),
            "anyOf" => Rule::AnyOf(self.schemas(value).filter(|it| !it.is_empty())?),
            "oneOf" => Rule::OneOf(self.schemas(value).filter(|it| !it.is_empty())?),
            "not" => Rule::Not(self.schema(value)),
            "propertyNames" => Rule::Names(self.schema(value)),
            _ => match SIZES.into_iter().find(|it| it.0 == keyword) {
                Some((_, side, types)) => Rule::Size(side, types, count(value)?),
                None => return Some(None),
            },
        }))
    }

    fn types(&self, value: &Json) -> Option<Types> {
        let is_spelled = self.draft() == Draft::V4 && self.purpose != Purpose::LenientComparison;
        let names = value.as_str().map(|it| vec![it]).or_else(|| strings(value))?;
        let types = names.into_iter().try_fold(0, |all, name| {
            let (_, types) = TYPE_NAMES.into_iter().find(|it| it.0 == name)?;
            Some(all | if types == INTEGER && is_spelled { DIGITS } else { types })
        });
        types.filter(|it| *it != 0)
    }

    fn reference(&mut self, keyword: &str, reference: &str) -> Id {
        match self.documents.target(self.node, reference) {
            Ok(target) => {
                let anchor = reference.split_once('#').map_or("", |it| it.1);
                let anchors = &self.documents.resources[target.resource].dynamic_anchors;
                let is_dynamic = keyword != "$ref" && anchors.contains_key(anchor);
                self.enqueue(self.outermost(anchor).filter(|_| is_dynamic).unwrap_or(target))
            }
            Err(url) => {
                let is_needed = self.is_used && self.purpose == Purpose::Validation;
                let check = self.rules.add_check("$ref", &url);
                if is_needed && check.passes(&Json::Null).is_none() {
                    let url = url.trim_start_matches(BASE);
                    self.refuse(|| format!("$ref {url} is not in the schema or its references"));
                }
                self.rules.add(Rule::Foreign(url))
            }
        }
    }

    fn required(&mut self, names: &[&str]) -> Vec<Id> {
        let properties = self.get("properties");
        let properties = properties.filter(|_| self.purpose == Purpose::LenientComparison);
        let rule = |name: &&str| Rule::Required {
            name: (*name).to_owned(),
            has_default: properties.and_then(|it| it.get(name)?.get("default")).is_some(),
        };
        names.iter().map(rule).map(|it| self.rules.add(it)).collect()
    }

    /// If the value is an object with the property `name`, it must also meet `demand`.
    fn dependency(&mut self, keyword: &str, name: &str, demand: &'a Json) -> Option<Id> {
        let then = match (keyword, demand) {
            ("dependentRequired", _) | ("dependencies", Json::Array(_)) => {
                let required = self.required(&strings(demand)?);
                self.rules.add(Rule::All(required))
            }
            _ => self.schema(demand),
        };
        let present = Rule::Required { name: name.to_owned(), has_default: false };
        let present = vec![self.rules.add(Rule::Types(OBJECT)), self.rules.add(present)];
        let present = self.rules.add(Rule::All(present));
        Some(self.rules.add(Rule::If([present, then, TRUE])))
    }

    fn properties(&mut self) -> Option<Rule> {
        let named = self.with("properties", |this, value| {
            Some(value.as_object()?.iter().map(|it| (it.0.clone(), this.schema(it.1))).collect())
        });
        let patterns = self.with("patternProperties", |this, value| {
            let all = value.as_object()?.iter();
            Some(all.map(|it| (this.rules.add_pattern(it.0), this.schema(it.1))).collect())
        });
        let rest = self.child("additionalProperties");
        (named.is_some() || patterns.is_some() || rest.is_some()).then(|| {
            let named = named.unwrap_or_default();
            Rule::Properties(Properties { named, patterns: patterns.unwrap_or_default(), rest })
        })
    }

    fn items(&mut self) -> Option<Rule> {
        if let Some(first) = self.get("items").and_then(|it| self.schemas(it)) {
            if self.draft() == Draft::V2020 {
                self.refuse_in_draft("items");
            }
            return Some(Rule::Items(first, self.child("additionalItems")));
        }
        let first = self.with("prefixItems", Self::schemas);
        let rest = self.child("items");
        (first.is_some() || rest.is_some()).then(|| Rule::Items(first.unwrap_or_default(), rest))
    }

    fn contains(&mut self) -> Option<Rule> {
        Some(Rule::Contains(Contains {
            item: self.child("contains")?,
            least: self.with("minContains", |_, it| count(it)).unwrap_or(1),
            most: self.with("maxContains", |_, it| count(it)).unwrap_or(usize::MAX),
            evaluates: self.draft() == Draft::V2020,
        }))
    }

    fn condition(&mut self) -> Option<Rule> {
        let condition = self.child("if")?;
        let [then, otherwise] = ["then", "else"].map(|it| self.child(it).unwrap_or(TRUE));
        Some(Rule::If([condition, then, otherwise]))
    }
}
