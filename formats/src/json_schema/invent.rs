//! Records for a JSON schema, for load tests. They follow the common keywords, and the caller
//! validates them, because a keyword such as `not` can refuse any of them.

use std::collections::BTreeMap;

use jiff::Timestamp;
use regex_syntax::hir::{Class, Hir, HirKind};

use super::{
    pattern::Pattern,
    rules::{Id, Properties, Rule, Rules, Side},
    value::{ANY, ARRAY, BOOLEAN, FRACTION, Json, NULL, NUMBER, OBJECT, STRING, Types},
};
use crate::{
    Result,
    invention::{Dice, now_ns},
    number::Number,
};

/// The longest string and the longest repetition that is made.
const LENGTH_MAX: u64 = 1 << 16;

/// The attempts to generate a string that also matches the look-arounds of its pattern.
const STRING_ATTEMPTS: usize = 20;

pub(super) struct Inventor<'a, 'r> {
    pub(super) rules: &'a Rules,
    pub(super) dice: &'a mut Dice<'r>,
    /// Whether an object gets the properties that are not required.
    pub(super) has_optional: bool,
}

/// The rules that one value must keep, with their references and choices resolved.
struct Chosen<'a>(Vec<&'a Rule>);

/// What `$found` is for each of the chosen rules that matches `$rule`.
macro_rules! all {
    ($chosen:expr, $rule:pat $(if $guard:expr)? => $found:expr) => {
        $chosen.0.iter().filter_map(|it| match *it {
            $rule $(if $guard)? => Some($found),
            _ => None,
        })
    };
}

impl Chosen<'_> {
    /// The size nearest to `wanted` that a value of the type `kind` may have.
    fn count(&self, kind: Types, wanted: u64) -> u64 {
        let sizes = all!(self, Rule::Size(side, own, size) if *own == kind => (side, *size as u64));
        let fit = |count: u64, (side, size): (&Side, u64)| match side {
            Side::Lower => count.max(size),
            Side::Upper => count.min(size),
        };
        sizes.fold(wanted, fit).min(LENGTH_MAX)
    }

    /// A type that all of them allow. It is null only if nothing else is allowed or wanted.
    fn kind(&self, is_full: bool) -> Types {
        let allowed = all!(self, Rule::Types(types) => *types).fold(ANY, |all, it| all & it);
        let hinted = [OBJECT, ARRAY, NUMBER].into_iter().filter(|kind| {
            self.0.iter().any(|it| !matches!(it, Rule::Types(_)) && it.scope() == *kind)
        });
        let kinds = (!is_full).then_some(NULL).into_iter().chain(hinted);
        let kinds = kinds.chain([STRING, NUMBER, BOOLEAN, OBJECT, ARRAY]);
        kinds.map(|it| it & allowed).find(|it| *it != 0).unwrap_or(NULL)
    }
}

impl<'a> Inventor<'a, '_> {
    pub(super) fn value(&mut self, rules: Vec<Id>, depth: usize) -> Result<Json> {
        let is_full = self.dice.enter(depth)?;
        let mut chosen = Chosen(Vec::new());
        for rule in rules {
            self.gather(rule, &mut chosen, (is_full, depth))?;
        }
        let listed = all!(chosen, Rule::Values(values) => values).min_by_key(|it| it.len());
        if let Some(value) = listed.and_then(|it| self.dice.pick(it)) {
            return Ok(value.clone());
        }
        Ok(match chosen.kind(is_full) {
            OBJECT => self.object(&chosen, is_full && self.has_optional, depth + 1)?,
            ARRAY => self.array(&chosen, is_full, depth + 1)?,
            STRING => Json::String(self.string(&chosen)),
            BOOLEAN => Json::Bool(self.dice.below(2) == 1),
            NULL => Json::Null,
            kind => self.number(&chosen, kind & FRACTION == 0).map_or(Json::Null, Json::from),
        })
    }

    fn gather(
        &mut self,
        id: Id,
        chosen: &mut Chosen<'a>,
        (is_full, depth): (bool, usize),
    ) -> Result<()> {
        let rules = self.rules;
        let further = match &rules[id] {
            Rule::All(parts) => parts.clone(),
            Rule::Unevaluated(rule) => vec![rule.beside],
            Rule::If([_, then, otherwise]) => {
                let options = [Some(*then), Some(*otherwise), None];
                Vec::from_iter(self.dice.pick(&options).copied().flatten())
            }
            Rule::AnyOf(branches) | Rule::OneOf(branches) => {
                let is_null = |id: &Id| matches!(rules[*id], Rule::Types(NULL));
                let is_wanted = |id: &Id| {
                    matches!(&rules[*id], Rule::All(it) if it.iter().any(is_null)) != is_full
                };
                let wanted = Vec::from_iter(branches.iter().copied().filter(is_wanted));
                let branch = self.dice.pick(&wanted).or_else(|| self.dice.pick(branches));
                Vec::from_iter(branch.copied())
            }
            rule => {
                chosen.0.push(rule);
                return Ok(());
            }
        };
        self.dice.enter(depth)?;
        further.into_iter().try_for_each(|it| self.gather(it, chosen, (is_full, depth + 1)))
    }

    fn object(&mut self, chosen: &Chosen<'_>, is_full: bool, depth: usize) -> Result<Json> {
        let tables: Vec<&Properties> = all!(chosen, Rule::Properties(table) => table).collect();
        let rest = || Vec::from_iter(tables.iter().filter_map(|it| it.rest));
        let optional = tables.iter().flat_map(|it| it.named.keys()).filter(|_| is_full);
        let mut object = BTreeMap::new();
        for name in all!(chosen, Rule::Required { name, .. } => name).chain(optional) {
            if object.contains_key(name) {
                continue;
            }
            let own = Vec::from_iter(tables.iter().filter_map(|it| it.named.get(name).copied()));
            let own = if own.is_empty() { rest() } else { own };
            object.insert(name.clone(), self.value(own, depth)?);
        }
        for _ in object.len() as u64..chosen.count(OBJECT, 0) {
            let value = self.value(rest(), depth)?;
            object.insert(self.dice.word(), value);
        }
        Ok(Json::Object(object))
    }

    fn array(&mut self, chosen: &Chosen<'_>, is_full: bool, depth: usize) -> Result<Json> {
        let tuple = all!(chosen, Rule::Items(first, _) => first.len() as u64).max().unwrap_or(0);
        let wanted = if tuple == 0 { self.dice.items(is_full) } else { tuple };
        let mut items = Vec::new();
        for _ in 0..chosen.count(ARRAY, wanted) {
            let at = items.len();
            let own = all!(chosen, Rule::Items(first, rest) => first.get(at).copied().or(*rest));
            let contained = all!(chosen, Rule::Contains(it) if at == 0 && tuple == 0 => it.item);
            items.push(self.value(own.flatten().chain(contained).collect(), depth)?);
        }
        Ok(Json::Array(items))
    }

    fn string(&mut self, chosen: &Chosen<'_>) -> String {
        let now = Timestamp::from_nanosecond(now_ns().into()).unwrap_or_default();
        let time = || format!("{now:.0}");
        let format = all!(chosen, Rule::Hint(name) | Rule::Format(name) => name.as_str()).next();
        // With both a pattern and a format, either may give text that fits the other.
        let follows_pattern = format.is_none() || self.dice.below(2) == 0;
        let rules = self.rules;
        let pattern = all!(chosen, Rule::Pattern(id) => &rules.patterns[*id]).next();
        let pattern = pattern.filter(|_| follows_pattern);
        if let Some(text) = pattern.and_then(|it| self.matching(it, chosen.count(STRING, 8))) {
            return text;
        }
        match format.unwrap_or_default() {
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
            _ => self.dice.letters(usize::try_from(chosen.count(STRING, 10)).unwrap_or(0)),
        }
    }

    fn matching(&mut self, pattern: &Pattern, length: u64) -> Option<String> {
        let outline = pattern.outline()?;
        (0..STRING_ATTEMPTS).find_map(|_| {
            let mut text = String::new();
            self.push_match(&outline, 2 * length, &mut text);
            pattern.is_match(&text)?.then_some(text)
        })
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
    fn number(&mut self, chosen: &Chosen<'_>, is_integer: bool) -> Option<Number> {
        let bound = |side: Side, default: f64| {
            let strictest = all!(chosen, Rule::Bound(own, bound) if *own == side => bound).max();
            let bound = strictest.and_then(|it| Some((side.signed(&it.0).to()?, it.1)));
            bound.unwrap_or((default, false))
        };
        let [least, most] = [bound(Side::Lower, f64::MIN), bound(Side::Upper, f64::MAX)];
        let low = least.0.max(if most.0 > 2.0 { 1.0 } else { most.0 - 1e3 });
        let high = most.0.min(low + 1e3);
        let demanded = all!(chosen, Rule::MultipleOf(step) => step).next();
        // Integers are preferred, because some consumers round a fraction before they check it.
        let whole = demanded.map_or_else(Number::one, Number::without_point);
        let exact = match demanded {
            _ if is_integer || high - low >= 2.0 * whole.to::<f64>()? => whole,
            Some(step) => step.clone(),
            None => Number::parse(&format!("{:.0e}", ((high - low) / 64.0).max(1e-300)))?,
        };
        let step: f64 = exact.to()?;
        let inward = |steps: f64, by: f64| {
            if [least, most].contains(&(steps * step, true)) { steps + by } else { steps }
        };
        let first = inward((low / step).ceil(), 1.0);
        let last = inward((high / step).floor(), -1.0).max(first);
        let share = f64::from(self.dice.small() - 1) / 1e3;
        let steps = first + (share * (last - first + 1.0)).floor();
        // With equal bounds, only the bound itself is left.
        let only =
            all!(chosen, Rule::Bound(Side::Lower, it) if least == most => it.0.clone()).max();
        only.or_else(|| Number::parse(&steps.to_string())?.times(&exact))
    }
}
