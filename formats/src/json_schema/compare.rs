//! Whether a reader accepts every value that a writer allows.
//!
//! Each keyword of the reader must follow from the writer. A change that cannot be proven safe is
//! refused. Keywords that no draft defines constrain nothing.

use std::collections::{BTreeSet, HashMap, HashSet};

use serde_json::Value;

use super::{
    documents::{Documents, Node},
    shape::{Shape, bound_of, item_of, prefix_of, size_of_keyword, types_of, values_of},
};
use crate::{
    PROBLEMS_MAX, Result, Source,
    json_text::{children, number, number_text},
    number::Number,
};

/// The keywords that limit a size, with the type that they are about.
const SIZES: [(&str, &str); 6] = [
    ("minLength", "string"),
    ("maxLength", "string"),
    ("minItems", "array"),
    ("maxItems", "array"),
    ("minProperties", "object"),
    ("maxProperties", "object"),
];

/// The keywords that can only stay or go, with their type if they have one. Those of one entry
/// depend on each other.
const OPAQUE: [(&[&str], Option<&str>); 11] = [
    (&["pattern"], Some("string")),
    (&["format"], Some("string")),
    (&["contains", "minContains", "maxContains"], Some("array")),
    (&["propertyNames"], Some("object")),
    (&["dependencies"], Some("object")),
    (&["dependentRequired"], Some("object")),
    (&["dependentSchemas"], Some("object")),
    (&["not"], None),
    (&["if", "then", "else"], None),
    (&["$dynamicRef"], None),
    (&["$recursiveRef"], None),
];

const OPEN: &str = "is constrained, but the data may have any value there, as it may in an object \
                    without \"additionalProperties\": false";

/// These depend on all other keywords of their schema.
const UNEVALUATED: [&str; 2] = ["unevaluatedProperties", "unevaluatedItems"];

pub(crate) fn compare(reader: &Source, writer: &Source) -> Result<Vec<String>> {
    let (reader, writer) = (Documents::exact(reader)?, Documents::exact(writer)?);
    Check::default().accepts(reader.root(), &Shape::of([writer.root()])?, "")
}

type Problems = Vec<String>;

/// The keys of a reader and a writer.
type Pair = (usize, Vec<usize>);

#[derive(Default)]
struct Check {
    /// The comparisons that have failed.
    failed: HashMap<Pair, Problems>,
    /// Those that have passed or are in progress, which ends recursion.
    passed: HashSet<Pair>,
    /// The same in their order. A failure voids the later ones, which may have relied on it.
    order: Vec<Pair>,
}

fn at(path: &str, problem: &str) -> String {
    match path {
        "" => format!("the schema {problem}"),
        _ => format!("the field '{path}' {problem}"),
    }
}

fn below(path: &str, name: &str) -> String {
    if path.is_empty() { name.to_owned() } else { format!("{path}.{name}") }
}

/// Whether two values are equal, and so is what their references name.
fn is_same(one: Node<'_>, other: Node<'_>) -> bool {
    let (mut pending, mut seen) = (vec![(one, other)], HashSet::new());
    while let Some((one, other)) = pending.pop() {
        if !seen.insert((one.address(), other.address())) {
            continue;
        }
        match (one.value, other.value) {
            (Value::Object(left), Value::Object(right)) if left.keys().eq(right.keys()) => {}
            (Value::Array(left), Value::Array(right)) if left.len() == right.len() => {}
            (left, right) if left == right => {}
            _ => return false,
        }
        let pairs = children(one.value).zip(children(other.value));
        pending.extend(pairs.map(|it| (one.at(it.0), other.at(it.1))));
        if let (Ok(Some(left)), Ok(Some(right))) = (one.target(), other.target()) {
            pending.push((left, right));
        }
    }
    true
}

impl Check {
    fn accepts(&mut self, reader: Node<'_>, writer: &Shape<'_>, path: &str) -> Result<Problems> {
        let key = (reader.address(), writer.key());
        if self.failed.contains_key(&key) || !self.passed.insert(key.clone()) {
            return Ok(self.failed.get(&key).cloned().unwrap_or_default());
        }
        let before = self.order.len();
        self.order.push(key.clone());
        let mut problems = self.compare(reader, writer, path)?;
        problems.dedup();
        problems.truncate(PROBLEMS_MAX);
        if !problems.is_empty() {
            self.order.drain(before..).for_each(|it| _ = self.passed.remove(&it));
            self.failed.insert(key, problems.clone());
        }
        Ok(problems)
    }

    fn compare(&mut self, reader: Node<'_>, writer: &Shape<'_>, path: &str) -> Result<Problems> {
        let mut problems = Problems::new();
        if writer.parts().iter().any(|it| is_same(reader, *it)) {
            return Ok(problems);
        }
        if let Some(alternatives) = writer.alternatives()? {
            for alternative in &alternatives {
                problems.extend(self.accepts(reader, alternative, path)?);
            }
        } else if !writer.types().is_empty() {
            for part in Shape::of([reader])?.parts() {
                problems.extend(self.keywords(*part, writer, path)?);
            }
        }
        Ok(problems)
    }

    /// Checks the keywords of one part of the reader, against a writer without alternatives.
    fn keywords(&mut self, reader: Node<'_>, writer: &Shape<'_>, path: &str) -> Result<Problems> {
        let types = writer.types();
        let refused = &types - &types_of(reader);
        if !refused.is_empty() {
            let is_open = writer.parts().iter().all(|it| {
                *it.value == true || it.value.as_object().is_some_and(|it| it.is_empty())
            });
            let problem = match (*reader.value == false, is_open) {
                (true, _) => "is not allowed, and the data may have it".to_owned(),
                (_, true) => OPEN.to_owned(),
                _ => format!("does not allow the type {}", Vec::from_iter(refused).join(" or ")),
            };
            return Ok(vec![at(path, &problem)]);
        }
        let mut problems = Vec::from_iter(limits(reader, writer).iter().map(|it| at(path, it)));
        if types.contains("object") {
            problems.extend(self.properties(reader, writer, path)?);
        }
        if types.contains("array") {
            let longest =
                writer.parts().iter().chain([&reader]).map(|it| prefix_of(*it).len()).max();
            for index in 0..=longest.unwrap_or(0) {
                let Some(item) = item_of(reader, index) else { continue };
                problems.extend(self.accepts(item, &writer.item(index)?, &format!("{path}[]"))?);
            }
        }
        for keyword in ["anyOf", "oneOf"].into_iter().filter(|it| reader.get(it).is_some()) {
            for typed in writer.by_type() {
                problems.extend(self.choice(&reader.list(keyword), keyword, &typed, path)?);
            }
        }
        Ok(problems)
    }

    fn properties(&mut self, reader: Node<'_>, writer: &Shape<'_>, path: &str) -> Result<Problems> {
        let (mut problems, required) = (Problems::new(), writer.required());
        for name in reader.list("required").iter().filter_map(|it| it.value.as_str()) {
            if !required.contains(name) {
                problems.push(at(&below(path, name), "is required, and the data may lack it"));
            }
        }
        let rest = reader.get("additionalProperties");
        let names = writer.parts().iter().chain([&reader]).flat_map(|it| it.names("properties"));
        for name in BTreeSet::from_iter(names) {
            let Some(own) = reader.get("properties").and_then(|it| it.get(name)).or(rest) else {
                continue;
            };
            problems.extend(self.accepts(
                own,
                &writer.property(Some(name))?,
                &below(path, name),
            )?);
        }
        let patterns = reader.names("patternProperties");
        let twin = writer.parts().iter().find(|it| it.names("patternProperties") == patterns);
        for pattern in &patterns {
            let Some(own) = reader.get("patternProperties").and_then(|it| it.get(pattern)) else {
                continue;
            };
            let written =
                writer.parts().iter().filter_map(|it| it.get("patternProperties")?.get(pattern));
            problems.extend(self.accepts(own, &Shape::of(written)?, &below(path, pattern))?);
        }
        if let Some(rest) = rest {
            let others = match twin.filter(|_| !patterns.is_empty()) {
                Some(twin) => Shape::of(twin.get("additionalProperties"))?,
                None => writer.property(None)?,
            };
            problems.extend(self.accepts(rest, &others, &below(path, "*"))?);
        }
        Ok(problems)
    }

    /// One of `branches` must accept the writer, which has one type. In a `oneOf`, no other may.
    fn choice(
        &mut self,
        branches: &[Node<'_>],
        keyword: &str,
        writer: &Shape<'_>,
        path: &str,
    ) -> Result<Problems> {
        let mut possible = Vec::new();
        for branch in branches {
            let shape = Shape::of([*branch])?;
            if !are_disjoint(&shape, writer)? && !self.is_excluded(&shape, writer)? {
                possible.push(*branch);
            }
        }
        if keyword == "oneOf" && possible.len() > 1 {
            return Ok(vec![at(
                path,
                "has several branches of oneOf that the same value may match",
            )]);
        }
        let mut first = None;
        for branch in possible {
            let problems = self.accepts(branch, writer, path)?;
            if problems.is_empty() {
                return Ok(problems);
            }
            first.get_or_insert(problems);
        }
        let types = Vec::from_iter(writer.types()).join(" or ");
        Ok(first.unwrap_or_else(|| {
            vec![at(path, &format!("has no branch of {keyword} for the data's {types}"))]
        }))
    }

    /// Whether the writer's own `oneOf` has ruled out all values of `branch`.
    fn is_excluded(&mut self, branch: &Shape<'_>, writer: &Shape<'_>) -> Result<bool> {
        for other in writer.excluded() {
            if self.accepts(*other, branch, "")?.is_empty() {
                return Ok(true);
            }
        }
        Ok(false)
    }
}

/// Whether no value can have both shapes, by their types, their values or a required property.
fn are_disjoint(one: &Shape<'_>, other: &Shape<'_>) -> Result<bool> {
    let differ = |one: &Shape<'_>, other: &Shape<'_>| {
        let values = one.values().zip(other.values());
        one.types().is_disjoint(&other.types())
            || values.is_some_and(|(one, other)| one.iter().all(|it| !other.contains(it)))
    };
    if &one.types() & &other.types() == ["object"].into() {
        for name in one.required().union(&other.required()) {
            if differ(&one.property(Some(name))?, &other.property(Some(name))?) {
                return Ok(true);
            }
        }
    }
    Ok(differ(one, other))
}

/// The reader's constraints on the value itself that do not follow from the writer.
fn limits(reader: Node<'_>, writer: &Shape<'_>) -> Problems {
    let (types, mut problems) = (writer.types(), Problems::new());
    let mut narrower = |keyword: &str| problems.push(format!("has a new or stricter {keyword}"));
    if types.contains("integer") || types.contains("number") {
        for keyword in ["minimum", "maximum"] {
            if bound_of(reader, keyword) > writer.bound(keyword) {
                narrower(keyword);
            }
        }
        let steps = writer.parts().iter().filter_map(|it| number(&it.value["multipleOf"]));
        let mut steps = steps.chain((!types.contains("number")).then(Number::one));
        let own = number(&reader.value["multipleOf"]);
        if own.is_some_and(|own| !steps.any(|it| it.is_multiple_of(&own))) {
            narrower("multipleOf");
        }
    }
    for (keyword, _) in SIZES.iter().filter(|it| types.contains(it.1)) {
        let Some(own) = size_of_keyword(reader, keyword) else { continue };
        let written = writer.limit(keyword);
        if if keyword.starts_with("min") { own > written } else { own < written } {
            narrower(keyword);
        }
    }
    let is_unique = |it: &Node<'_>| it.value["uniqueItems"] == true;
    if types.contains("array") && is_unique(&reader) && !writer.parts().iter().any(is_unique) {
        narrower("uniqueItems");
    }
    match (values_of(reader), writer.values()) {
        (None, _) => {}
        (Some(own), None) if types == ["null"].into() && own.contains(&&Value::Null) => {}
        (Some(_), None) => narrower("enum"),
        (Some(own), Some(written)) => {
            let missing = written.iter().find(|it| !own.contains(it));
            let missing = missing.map(|it| number_text(it).unwrap_or_else(|| it.to_string()));
            problems.extend(missing.map(|it| format!("does not allow the value {it:.60}")));
        }
    }
    problems.extend(
        changed(reader, writer)
            .map(|it| format!("has a new or changed {it}, which cannot be compared")),
    );
    problems
}

/// A keyword of the reader that can only be compared for equality, and that the writer lacks.
fn changed(reader: Node<'_>, writer: &Shape<'_>) -> Option<&'static str> {
    let types = writer.types();
    for (keywords, _) in OPAQUE.iter().filter(|it| it.1.is_none_or(|kind| types.contains(kind))) {
        let has_same = |part: &Node<'_>| {
            keywords.iter().all(|keyword| match (reader.get(keyword), part.get(keyword)) {
                (Some(own), Some(written)) => is_same(own, written),
                (own, written) => own.is_none() && written.is_none(),
            })
        };
        if reader.get(keywords[0]).is_some() && !writer.parts().iter().any(has_same) {
            return Some(keywords[0]);
        }
    }
    let is_kept = || writer.parts().iter().any(|it| is_same(reader, *it));
    UNEVALUATED
        .into_iter()
        .find(|it| reader.get(it).is_some_and(|it| *it.value != true) && !is_kept())
}
