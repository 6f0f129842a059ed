//! Records for a JSON schema, for load tests. They follow the common keywords, and the caller
//! validates them, because a keyword such as `not` can refuse any of them.

use jiff::Timestamp;
use regex_syntax::hir::{Class, Hir, HirKind};
use serde_json::{Map, Value};

use super::documents::Node;
use crate::{
    Result,
    invention::{Dice, now_ns},
};

/// The longest string and the longest repetition that is made.
const LENGTH_MAX: u64 = 1 << 16;

pub(super) struct Inventor<'d, 'r> {
    pub(super) dice: &'d mut Dice<'r>,
    /// Whether an object gets the properties that are not required.
    pub(super) has_optional: bool,
}

/// The schemas that one value must fit, with their references and choices resolved.
struct Rules<'a>(Vec<Node<'a>>);

impl<'a> Rules<'a> {
    fn all(&self, keyword: &'static str) -> impl Iterator<Item = Node<'a>> {
        self.0.iter().filter_map(move |it| it.get(keyword))
    }

    fn text(&self, keyword: &'static str) -> Option<&'a str> {
        self.all(keyword).find_map(|it| it.value.as_str())
    }

    fn numbers(&self, keyword: &'static str) -> impl Iterator<Item = f64> {
        self.all(keyword).filter_map(|it| it.value.as_f64())
    }

    /// The count nearest to `wanted` that the keywords for the least and the most allow.
    fn count(&self, [least, most]: [&'static str; 2], wanted: u64) -> u64 {
        let bounds = |keyword| self.all(keyword).filter_map(|it| it.value.as_u64());
        bounds(least).fold(bounds(most).fold(wanted, u64::min), u64::max).min(LENGTH_MAX)
    }

    /// A type that all of them allow. It is null only if nothing else is allowed or wanted.
    fn kind(&self, is_full: bool) -> &'static str {
        let allows = |kind: &&str| {
            let is = |it: &Value| it == kind || it == "number" && *kind == "integer";
            let mut types = self.all("type").map(|it| it.value);
            types.all(|it| it.as_array().map_or_else(|| is(it), |all| all.iter().any(is)))
        };
        let hints = [("properties", "object"), ("items", "array"), ("minimum", "number")];
        let hinted = hints.into_iter().filter(|it| self.all(it.0).count() > 0).map(|it| it.1);
        let kinds = ["string", "number", "integer", "boolean", "object", "array"];
        (!is_full)
            .then_some("null")
            .into_iter()
            .chain(hinted)
            .chain(kinds)
            .find(allows)
            .unwrap_or("null")
    }
}

impl Inventor<'_, '_> {
    pub(super) fn value(&mut self, schemas: Vec<Node<'_>>, depth: usize) -> Result<Value> {
        let is_full = self.dice.enter(depth)?;
        let mut rules = Rules(Vec::new());
        for schema in schemas {
            self.gather(schema, &mut rules, (is_full, depth))?;
        }
        let constant = rules.all("const").next().map(|it| it.value);
        let listed = rules.all("enum").find_map(|it| it.value.as_array());
        if let Some(value) = constant.or_else(|| self.dice.pick(listed?)) {
            return Ok(value.clone());
        }
        Ok(match rules.kind(is_full) {
            "object" => self.object(&rules, is_full && self.has_optional, depth + 1)?,
            "array" => self.array(&rules, is_full, depth + 1)?,
            "string" => self.string(&rules).into(),
            kind @ ("number" | "integer") => self.number(&rules, kind == "integer"),
            "boolean" => (self.dice.below(2) == 1).into(),
            _ => Value::Null,
        })
    }

    fn gather<'a>(
        &mut self,
        schema: Node<'a>,
        rules: &mut Rules<'a>,
        (is_full, depth): (bool, usize),
    ) -> Result<()> {
        self.dice.enter(depth)?;
        rules.0.push(schema);
        let mut further = schema.list("allOf");
        further.extend(schema.target()?);
        let conditional = [schema.get("then"), schema.get("else"), None];
        further.extend(self.dice.pick(&conditional).copied().flatten());
        for branches in ["oneOf", "anyOf"].map(|it| schema.list(it)) {
            let is_wanted = |it: &&Node<'_>| (it.value["type"] == "null") != is_full;
            let wanted = Vec::from_iter(branches.iter().filter(is_wanted).copied());
            further.extend(self.dice.pick(&wanted).or_else(|| self.dice.pick(&branches)));
        }
        further.into_iter().try_for_each(|it| self.gather(it, rules, (is_full, depth + 1)))
    }

    fn object(&mut self, rules: &Rules<'_>, is_full: bool, depth: usize) -> Result<Value> {
        let required = rules.0.iter().flat_map(|it| it.list("required"));
        let optional = rules.0.iter().flat_map(|it| it.names("properties")).filter(|_| is_full);
        let mut object = Map::new();
        for name in required.filter_map(|it| it.value.as_str()).chain(optional) {
            if object.contains_key(name) {
                continue;
            }
            let mut own = Vec::from_iter(rules.all("properties").filter_map(|it| it.get(name)));
            if own.is_empty() {
                own.extend(rules.all("additionalProperties"));
            }
            object.insert(name.to_owned(), self.value(own, depth)?);
        }
        for _ in object.len() as u64..rules.count(["minProperties", "maxProperties"], 0) {
            let value = self.value(rules.all("additionalProperties").collect(), depth)?;
            object.insert(self.dice.word(), value);
        }
        Ok(Value::Object(object))
    }

    fn array(&mut self, rules: &Rules<'_>, is_full: bool, depth: usize) -> Result<Value> {
        let lists = rules.0.iter().flat_map(|it| [it.list("prefixItems"), it.list("items")]);
        let tuple = lists.max_by_key(Vec::len).unwrap_or_default();
        let wanted = if tuple.is_empty() { self.dice.items(is_full) } else { tuple.len() as u64 };
        let mut items = Vec::new();
        for _ in 0..rules.count(["minItems", "maxItems"], wanted) {
            let others =
                rules.all("items").chain(rules.all("contains").filter(|_| items.is_empty()));
            let own = tuple.get(items.len()).map_or_else(|| others.collect(), |it| vec![*it]);
            items.push(self.value(own, depth)?);
        }
        Ok(Value::Array(items))
    }

    fn string(&mut self, rules: &Rules<'_>) -> String {
        let now = Timestamp::from_nanosecond(now_ns().into()).unwrap_or_default();
        let time = || format!("{now:.0}");
        // With both a pattern and a format, either may give text that fits the other.
        let follows_pattern = rules.text("format").is_none() || self.dice.below(2) == 0;
        let pattern = rules.text("pattern").filter(|_| follows_pattern);
        if let Some(pattern) = pattern.and_then(|it| regex_syntax::parse(it).ok()) {
            let mut text = String::new();
            let length = rules.count(["minLength", "maxLength"], 8);
            self.push_match(&pattern, 2 * length, &mut text);
            return text;
        }
        match rules.text("format").unwrap_or_default() {
            "date-time" => time(),
            "date" => time()[..10].to_owned(),
            "time" => time()[11..].to_owned(),
            "duration" => format!("PT{}S", self.dice.small()),
            "uuid" => self.dice.uuid(),
            "email" | "idn-email" => format!("{}@example.com", self.dice.word()),
            "hostname" | "idn-hostname" => format!("{}.example.com", self.dice.word()),
            "uri" | "iri" | "url" => format!("https://example.com/{}", self.dice.word()),
            "ipv4" => format!("192.0.2.{}", self.dice.below(256)),
            "ipv6" => format!("2001:db8::{:x}", self.dice.small()),
            _ => {
                let length = rules.count(["minLength", "maxLength"], 10);
                self.dice.letters(usize::try_from(length).unwrap_or(0))
            }
        }
    }

    /// Appends text that `pattern` matches. It is printable ASCII where the pattern allows that.
    /// A repetition gets up to `extra` more than its least.
    fn push_match(&mut self, pattern: &Hir, extra: u64, out: &mut String) {
        match pattern.kind() {
            _ if out.len() as u64 >= LENGTH_MAX => {}
            HirKind::Empty | HirKind::Look(_) | HirKind::Class(Class::Bytes(_)) => {}
            HirKind::Literal(bytes) => out.push_str(&String::from_utf8_lossy(&bytes.0)),
            HirKind::Class(Class::Unicode(class)) => {
                let printable = class.iter().flat_map(|it| it.start().max('!')..=it.end().min('~'));
                let first = class.iter().next().map(|it| it.start());
                out.extend(self.dice.pick(&Vec::from_iter(printable)).copied().or(first));
            }
            HirKind::Repetition(it) => {
                let more =
                    it.max.map_or(extra, |most| extra.min(most.saturating_sub(it.min).into()));
                let count = u64::from(it.min) + self.dice.below(more + 1);
                // A part that matches only the empty text would never reach the limit.
                let is_empty = it.sub.properties().maximum_len() == Some(0);
                let count = if is_empty { 0 } else { count.min(LENGTH_MAX) };
                (0..count).for_each(|_| self.push_match(&it.sub, extra, out));
            }
            HirKind::Capture(it) => self.push_match(&it.sub, extra, out),
            HirKind::Concat(all) => all.iter().for_each(|it| self.push_match(it, extra, out)),
            HirKind::Alternation(all) => {
                self.dice.pick(all).into_iter().for_each(|it| self.push_match(it, extra, out));
            }
        }
    }

    /// A multiple of a step within the bounds, and from 1 to 1,000 where they allow that.
    fn number(&mut self, rules: &Rules<'_>, is_integer: bool) -> Value {
        let least =
            rules.numbers("minimum").chain(rules.numbers("exclusiveMinimum")).reduce(f64::max);
        let most =
            rules.numbers("maximum").chain(rules.numbers("exclusiveMaximum")).reduce(f64::min);
        let [least, most] = [least.unwrap_or(f64::MIN), most.unwrap_or(f64::MAX)];
        let low = least.max(if most > 2.0 { 1.0 } else { most - 1e3 });
        let high = most.min(low + 1e3);
        let step = match rules.numbers("multipleOf").next() {
            Some(step) if step.fract() == 0.0 || high - low < 2.0 => step,
            None if !is_integer && high - low < 2.0 => ((high - low) / 64.0).max(f64::MIN_POSITIVE),
            _ => 1.0,
        };
        let is_excluded = |it: f64| {
            rules
                .numbers("exclusiveMinimum")
                .chain(rules.numbers("exclusiveMaximum"))
                .any(|bound| bound == it)
        };
        let inward =
            |steps: f64, by: f64| if is_excluded(steps * step) { steps + by } else { steps };
        let first = inward((low / step).ceil(), 1.0);
        let last = inward((high / step).floor(), -1.0).max(first);
        let share = f64::from(self.dice.small() - 1) / 1e3;
        let number = (first + (share * (last - first + 1.0)).floor()) * step;
        // A whole number is printed without a fraction.
        number.to_string().parse().map_or(Value::Null, Value::Number)
    }
}
