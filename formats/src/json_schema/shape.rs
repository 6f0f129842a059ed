//! What is certain about every value that a schema allows.

use std::collections::BTreeSet;

use serde_json::Value;

use super::documents::Node;
use crate::{
    Result,
    json_text::{number, number_text},
    number::Number,
};

/// `number` stands for the numbers that are no integers.
const TYPES: [&str; 7] = ["null", "boolean", "integer", "number", "string", "array", "object"];

pub(super) type Types = BTreeSet<&'static str>;

/// A limit for numbers, and whether it is exclusive. An upper limit is negated, so that a higher
/// one is always the stricter.
pub(super) type Bound = (Number, bool);

/// The schemas that a value must all satisfy, with `$ref` and `allOf` followed.
#[derive(Clone, Default)]
pub(super) struct Shape<'a> {
    parts: Vec<Node<'a>>,
    /// The lists of alternatives of which one is among the parts already, each with its choice.
    chosen: Vec<(usize, usize)>,
    /// The alternatives of a `oneOf` that the value therefore does not satisfy.
    excluded: Vec<Node<'a>>,
    only_type: Option<&'static str>,
}

fn type_of(value: &Value) -> &'static str {
    match value {
        _ if number(value).is_some_and(|it| it.is_integer()) => "integer",
        _ if number(value).is_some() => "number",
        Value::Null => "null",
        Value::Bool(_) => "boolean",
        Value::Number(_) => "number",
        Value::String(_) => "string",
        Value::Array(_) => "array",
        Value::Object(_) => "object",
    }
}

/// The types that the keyword `type` of `part` allows.
pub(super) fn types_of(part: Node<'_>) -> Types {
    let names = |given: &Value, name: &str| {
        given == name || given.as_array().is_some_and(|it| it.iter().any(|it| it == name))
    };
    let allows = |name: &&str| match part.value.get("type") {
        Some(given) => names(given, name) || *name == "integer" && names(given, "number"),
        None => *part.value != false,
    };
    TYPES.into_iter().filter(allows).collect()
}

/// The values that `const` or `enum` of `part` lists.
pub(super) fn values_of<'a>(part: Node<'a>) -> Option<Vec<&'a Value>> {
    let listed = || Some(part.value.get("enum")?.as_array()?.iter().collect());
    part.value.get("const").map(|it| vec![it]).or_else(listed)
}

/// `keyword` is `minimum` or `maximum`. Draft 4 has a flag where later drafts have a number.
pub(super) fn bound_of(part: Node<'_>, keyword: &str) -> Option<Bound> {
    let exclusive = if keyword == "minimum" { "exclusiveMinimum" } else { "exclusiveMaximum" };
    let plain = signed(&part.value[keyword], keyword).map(|it| (it, part.value[exclusive] == true));
    plain.max(signed(&part.value[exclusive], keyword).map(|it| (it, true)))
}

/// The number `value` as a [`Bound`] for `keyword` has it.
fn signed(value: &Value, keyword: &str) -> Option<Number> {
    number(value).map(|it| if keyword == "minimum" { it } else { -it })
}

/// The value of a keyword such as `minLength`. No size that a record can have is rounded.
pub(super) fn size_of_keyword(part: Node<'_>, keyword: &str) -> Option<f64> {
    number_text(&part.value[keyword])?.parse().ok()
}

impl<'a> Shape<'a> {
    pub(super) fn of(nodes: impl IntoIterator<Item = Node<'a>>) -> Result<Self> {
        let mut shape = Self::default();
        shape.add(nodes.into_iter().collect())?;
        Ok(shape)
    }

    fn add(&mut self, mut pending: Vec<Node<'a>>) -> Result<()> {
        while let Some(node) = pending.pop() {
            if self.parts.iter().all(|it| it.address() != node.address()) {
                self.parts.push(node);
                pending.extend(node.target()?.into_iter().chain(node.list("allOf")));
            }
        }
        Ok(())
    }

    pub(super) fn parts(&self) -> &[Node<'a>] {
        &self.parts
    }

    pub(super) fn excluded(&self) -> &[Node<'a>] {
        &self.excluded
    }

    /// Equal keys mean equal shapes.
    pub(super) fn key(&self) -> Vec<usize> {
        let only_type = self.only_type.and_then(|it| TYPES.iter().position(|name| *name == it));
        let chosen = self.chosen.iter().flat_map(|it| [it.0, it.1]);
        self.parts.iter().map(|it| it.address()).chain(chosen).chain(only_type).collect()
    }

    /// Shapes that together allow the same values, if it has alternatives.
    pub(super) fn alternatives(&self) -> Result<Option<Vec<Self>>> {
        let lists =
            self.parts.iter().flat_map(|it| ["anyOf", "oneOf"].map(|keyword| (*it, keyword)));
        let mut lists =
            lists.filter_map(|(part, keyword)| Some((part.get(keyword)?.address(), part, keyword)));
        let Some((list, part, keyword)) =
            lists.find(|list| self.chosen.iter().all(|it| it.0 != list.0))
        else {
            return Ok(None);
        };
        let branches = part.list(keyword);
        let choose = |branch: &Node<'a>| {
            let mut shape = self.clone();
            shape.chosen.push((list, branch.address()));
            let others =
                branches.iter().filter(|it| keyword == "oneOf" && it.address() != branch.address());
            shape.excluded.extend(others);
            shape.add(vec![*branch]).map(|()| shape)
        };
        branches.iter().map(choose).collect::<Result<_>>().map(Some)
    }

    /// One shape for each of its types.
    pub(super) fn by_type(&self) -> Vec<Self> {
        self.types().into_iter().map(|it| Self { only_type: Some(it), ..self.clone() }).collect()
    }

    fn declared_types(&self) -> Types {
        let mut types = Types::from_iter(
            TYPES.into_iter().filter(|it| self.only_type.is_none_or(|only| only == *it)),
        );
        self.parts.iter().for_each(|part| types = &types & &types_of(*part));
        types
    }

    /// It is empty if it allows nothing.
    pub(super) fn types(&self) -> Types {
        self.values()
            .map_or_else(|| self.declared_types(), |it| it.into_iter().map(type_of).collect())
    }

    /// All values that it may allow, if they are listed.
    pub(super) fn values(&self) -> Option<Vec<&'a Value>> {
        let mut lists = self.parts.iter().filter_map(|it| values_of(*it));
        let (mut values, types) = (lists.next()?, self.declared_types());
        lists.for_each(|list| values.retain(|it| list.contains(it)));
        values.retain(|it| types.contains(type_of(it)));
        Some(values)
    }

    pub(super) fn bound(&self, keyword: &str) -> Option<Bound> {
        let listed = self.values().into_iter().flatten().filter_map(|it| signed(it, keyword)).min();
        let declared = self.parts.iter().filter_map(|it| bound_of(*it, keyword));
        declared.chain(listed.map(|it| (it, false))).max()
    }

    /// The limit that a keyword such as `minLength` or `maxItems` has in effect.
    pub(super) fn limit(&self, keyword: &str) -> f64 {
        let is_lower = keyword.starts_with("min");
        let [stricter, looser]: [fn(f64, f64) -> f64; 2] =
            if is_lower { [f64::max, f64::min] } else { [f64::min, f64::max] };
        let length = |it: &&Value| Some(it.as_str()?.chars().count() as f64);
        let values = self.values().filter(|_| keyword.ends_with("Length"));
        let listed = values.and_then(|it| it.iter().filter_map(length).reduce(looser));
        let declared = self.parts.iter().filter_map(|it| size_of_keyword(*it, keyword));
        declared.chain(listed).fold(if is_lower { 0.0 } else { f64::INFINITY }, stricter)
    }

    pub(super) fn required(&self) -> BTreeSet<&'a str> {
        self.parts
            .iter()
            .flat_map(|it| it.list("required"))
            .filter_map(|it| it.value.as_str())
            .collect()
    }

    /// The shape of the property `name`. With `None`, of one that no part names.
    pub(super) fn property(&self, name: Option<&str>) -> Result<Self> {
        Self::of(self.parts.iter().filter_map(|part| {
            let named = name.and_then(|name| part.get("properties")?.get(name));
            // The name may match a pattern instead, which is not looked into.
            let has_patterns = !part.names("patternProperties").is_empty();
            named.or_else(|| part.get("additionalProperties").filter(|_| !has_patterns))
        }))
    }

    /// The shape of the item at `index`.
    pub(super) fn item(&self, index: usize) -> Result<Self> {
        Self::of(self.parts.iter().filter_map(|part| item_of(*part, index)))
    }
}

/// The schemas of an array's first items, in any draft.
pub(super) fn prefix_of<'a>(part: Node<'a>) -> Vec<Node<'a>> {
    part.list(if part.value["items"].is_array() { "items" } else { "prefixItems" })
}

pub(super) fn item_of<'a>(part: Node<'a>, index: usize) -> Option<Node<'a>> {
    let rest = if part.value["items"].is_array() { "additionalItems" } else { "items" };
    prefix_of(part).get(index).copied().or_else(|| part.get(rest))
}
