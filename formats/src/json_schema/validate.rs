//! Whether a value keeps the rules.
//!
//! Libraries round numbers to 64 bits. This does not, and it tells a value that breaks a rule from
//! one that it cannot check.

use std::{cell::Cell, collections::BTreeSet};

use super::{
    problem::{at, keyword, type_names},
    rules::{Contains, FALSE, Id, PatternId, Properties, Rule, Rules, Side, Unevaluated},
    value::{Json, Key},
};

/// The rules that may be inside each other. It ends a `$ref` that leads only to itself.
const DEPTH_MAX: usize = 1_000;

#[derive(Clone, Copy, PartialEq, Eq)]
enum Cause {
    Rule(Id),
    /// Several branches of a `oneOf` match.
    Ambiguous,
    /// With these, the value is neither valid nor invalid.
    Unchecked(Id),
    Pattern(PatternId),
    Limit,
}

pub(super) struct Refusal<'v> {
    /// The innermost step comes first.
    pub(super) path: Vec<Key<'v>>,
    value: &'v Json,
    cause: Cause,
}

impl Refusal<'_> {
    fn is_certain(&self) -> bool {
        matches!(self.cause, Cause::Rule(_) | Cause::Ambiguous)
    }

    pub(super) fn explain(&self, rules: &Rules) -> String {
        let steps = self.path.iter().rev().map(|key| match key {
            Key::Name(name) => format!(".{}", name.escape_debug()),
            Key::Index(index) => format!("[{index}]"),
        });
        let mut path = String::from_iter(steps);
        let value = self.value;
        let clause = match self.cause {
            Cause::Rule(FALSE) => "is not allowed".to_owned(),
            Cause::Rule(id) => match &rules[id] {
                Rule::Required { name, .. } => {
                    path.extend([".", name]);
                    "is required".to_owned()
                }
                Rule::Types(types) => format!(
                    "must have the type {}, and has the type {}",
                    type_names(*types),
                    type_names(value.types())
                ),
                rule => format!("is {value:.60}, which breaks its {}", keyword(rules, rule)),
            },
            Cause::Ambiguous => "matches several branches of its oneOf".to_owned(),
            Cause::Unchecked(id) => {
                format!("cannot be checked against its {}", keyword(rules, &rules[id]))
            }
            Cause::Pattern(id) => format!(
                "cannot be checked, because the pattern {:.200} is invalid in ECMAScript or \
                 needs too many steps",
                rules.patterns[id].text
            ),
            Cause::Limit => {
                "cannot be checked, because the schema's references nest too deeply or never end"
                    .to_owned()
            }
        };
        at("the record", &path, &clause)
    }
}

type Checked<'v, T = ()> = Result<T, Refusal<'v>>;

fn refuse<T>(value: &Json, cause: Cause) -> Checked<'_, T> {
    Err(Refusal { path: Vec::new(), value, cause })
}

/// `false` for a certain refusal. Any other one stays an error.
fn passed(result: Checked<'_>) -> Checked<'_, bool> {
    match result {
        Err(refusal) if !refusal.is_certain() => Err(refusal),
        other => Ok(other.is_ok()),
    }
}

/// Which children of the value have been evaluated. It is empty if no rule asks.
type Seen = [bool];

fn mark(seen: &mut Seen, index: usize) {
    if let Some(is_seen) = seen.get_mut(index) {
        *is_seen = true;
    }
}

pub(super) struct Validator<'a> {
    rules: &'a Rules,
    steps_left: Cell<usize>,
    depth: Cell<usize>,
    /// Whether it looks on after a refusal, for one that is further inside the value.
    pub(super) finds_deepest: bool,
}

impl<'a> Validator<'a> {
    pub(super) fn new(rules: &'a Rules, steps: usize) -> Self {
        Self { rules, steps_left: Cell::new(steps), depth: Cell::new(0), finds_deepest: false }
    }

    pub(super) fn steps_left(&self) -> usize {
        self.steps_left.get()
    }

    /// Counts work, and returns whether more is allowed.
    pub(super) fn spend(&self, steps: usize) -> bool {
        self.steps_left.update(|it| it.saturating_sub(steps));
        self.steps_left.get() > 0
    }

    pub(super) fn validate<'v>(&self, id: Id, value: &'v Json) -> Checked<'v> {
        self.check(id, value, &mut [])
    }

    /// `None` if it cannot be checked.
    pub(super) fn verdict(&self, id: Id, value: &Json) -> Option<bool> {
        passed(self.validate(id, value)).ok()
    }

    fn check<'v>(&self, id: Id, value: &'v Json, seen: &mut Seen) -> Checked<'v> {
        if !self.spend(1) || self.depth.get() == DEPTH_MAX {
            return refuse(value, Cause::Limit);
        }
        if self.rules[id].scope() & value.types() == 0 {
            return Ok(());
        }
        self.depth.update(|it| it + 1);
        let result = self.apply(id, value, seen);
        self.depth.update(|it| it - 1);
        result
    }

    /// As `check`, for a rule that may fail. It has then evaluated nothing.
    fn attempt<'v>(&self, id: Id, value: &'v Json, seen: &mut Seen) -> Checked<'v> {
        let mut own = seen.to_vec();
        self.check(id, value, &mut own).map(|()| seen.copy_from_slice(&own))
    }

    fn child<'v>(&self, id: Id, (key, child): (Key<'v>, &'v Json)) -> Checked<'v> {
        self.validate(id, child).map_err(|mut refusal| {
            refusal.path.push(key);
            refusal
        })
    }

    fn apply<'v>(&self, id: Id, value: &'v Json, seen: &mut Seen) -> Checked<'v> {
        let holds = match &self.rules[id] {
            Rule::All(parts) => return self.all(parts, value, seen),
            Rule::AnyOf(branches) | Rule::OneOf(branches) => {
                return self.choice(id, branches, value, seen);
            }
            Rule::Not(inner) => !passed(self.validate(*inner, value))?,
            Rule::If([condition, then, otherwise]) => {
                let is_met = passed(self.attempt(*condition, value, seen))?;
                return self.check(if is_met { *then } else { *otherwise }, value, seen);
            }
            Rule::Unevaluated(rule) => return self.unevaluated(*rule, value, seen),
            Rule::Properties(rule) => return self.properties(rule, value, seen),
            Rule::Items(first, rest) => return self.items(first, *rest, value, seen),
            Rule::Contains(rule) => self.contains(*rule, value, seen)?,
            Rule::Names(rule) => return self.names(id, *rule, value),
            _ => self.holds(id, value)?,
        };
        if holds { Ok(()) } else { refuse(value, Cause::Rule(id)) }
    }

    /// For a rule that names no others, and a value in its scope.
    fn holds<'v>(&self, id: Id, value: &'v Json) -> Checked<'v, bool> {
        let by_library = |name: &str| self.rules.checks.get(name)?.passes(value);
        let verdict = match (&self.rules[id], value) {
            // A number of an `enum` has any spelling, of which some may be allowed.
            (Rule::Types(types), _) => (types & value.types() == 0).then_some(false),
            (Rule::Values(values), _) => Some(values.binary_search(&value.plain()).is_ok()),
            (Rule::Bound(side, bound), Json::Number(number, _)) => {
                Some((side.signed(number), false) >= *bound)
            }
            (Rule::MultipleOf(step), Json::Number(number, _)) => Some(number.is_multiple_of(step)),
            (Rule::Size(Side::Lower, _, least), _) => Some(value.size() >= *least),
            (Rule::Size(Side::Upper, _, most), _) => Some(value.size() <= *most),
            (Rule::Pattern(pattern), Json::String(text)) => {
                return self.is_match(*pattern, text, value);
            }
            (Rule::Unique, Json::Array(items)) => {
                Some(BTreeSet::from_iter(items.iter().map(Json::plain)).len() == items.len())
            }
            (Rule::Required { name, .. }, _) => Some(value.get(name).is_some()),
            (Rule::Format(name), _) => by_library(name),
            (Rule::Foreign(url), _) => by_library(url),
            _ => None,
        };
        verdict.map_or_else(|| refuse(value, Cause::Unchecked(id)), Ok)
    }

    fn is_match<'v>(&self, pattern: PatternId, text: &str, value: &'v Json) -> Checked<'v, bool> {
        let verdict = self.rules.patterns[pattern].is_match(text);
        verdict.map_or_else(|| refuse(value, Cause::Pattern(pattern)), Ok)
    }

    fn all<'v>(&self, parts: &[Id], value: &'v Json, seen: &mut Seen) -> Checked<'v> {
        let mut deepest = Ok(());
        for part in parts {
            let Err(refusal) = self.check(*part, value, seen) else { continue };
            if !self.finds_deepest || !refusal.is_certain() {
                return Err(refusal);
            }
            if !deepest.as_ref().is_err_and(|it: &Refusal<'_>| it.path.len() >= refusal.path.len())
            {
                deepest = Err(refusal);
            }
        }
        deepest
    }

    fn choice<'v>(&self, id: Id, all: &[Id], value: &'v Json, seen: &mut Seen) -> Checked<'v> {
        let is_exclusive = matches!(self.rules[id], Rule::OneOf(_));
        let mut is_matched = false;
        // The branch that got furthest into the value explains most.
        let mut nearest = Refusal { path: Vec::new(), value, cause: Cause::Rule(id) };
        for branch in all {
            match self.attempt(*branch, value, seen) {
                Ok(()) if is_exclusive && is_matched => return refuse(value, Cause::Ambiguous),
                Ok(()) if !is_exclusive && seen.is_empty() => return Ok(()),
                Ok(()) => is_matched = true,
                Err(refusal) if !refusal.is_certain() => return Err(refusal),
                Err(refusal) if refusal.path.len() > nearest.path.len() => nearest = refusal,
                Err(_) => {}
            }
        }
        if is_matched { Ok(()) } else { Err(nearest) }
    }

    fn unevaluated<'v>(&self, rule: Unevaluated, value: &'v Json, seen: &mut Seen) -> Checked<'v> {
        let rest = match value {
            Json::Object(_) => rule.properties,
            Json::Array(_) => rule.items,
            _ => None,
        };
        let Some(rest) = rest else { return self.check(rule.beside, value, seen) };
        let mut own = vec![false; value.size()];
        self.check(rule.beside, value, &mut own)?;
        for (child, _) in value.children().zip(own).filter(|it| !it.1) {
            self.child(rest, child)?;
        }
        seen.fill(true);
        Ok(())
    }

    fn properties<'v>(&self, rule: &Properties, value: &'v Json, seen: &mut Seen) -> Checked<'v> {
        for (index, (name, child)) in value.as_object().into_iter().flatten().enumerate() {
            let mut own = Vec::from_iter(rule.named.get(name).copied());
            for (pattern, schema) in &rule.patterns {
                own.extend(self.is_match(*pattern, name, value)?.then_some(*schema));
            }
            own.extend(rule.rest.filter(|_| own.is_empty()));
            for schema in own {
                self.child(schema, (Key::Name(name), child))?;
                mark(seen, index);
            }
        }
        Ok(())
    }

    fn items<'v>(
        &self,
        first: &[Id],
        rest: Option<Id>,
        value: &'v Json,
        seen: &mut Seen,
    ) -> Checked<'v> {
        for (index, child) in value.children().enumerate() {
            let Some(schema) = first.get(index).copied().or(rest) else { break };
            self.child(schema, child)?;
            mark(seen, index);
        }
        Ok(())
    }

    fn contains<'v>(&self, rule: Contains, value: &'v Json, seen: &mut Seen) -> Checked<'v, bool> {
        let mut count = 0;
        for (index, child) in value.children().enumerate() {
            if passed(self.child(rule.item, child))? {
                count += 1;
                if rule.evaluates {
                    mark(seen, index);
                }
            }
        }
        Ok((rule.least..=rule.most).contains(&count))
    }

    fn names<'v>(&self, id: Id, rule: Id, value: &'v Json) -> Checked<'v> {
        for name in value.as_object().into_iter().flat_map(|it| it.keys()) {
            let text = Json::String(name.clone());
            if let Err(refusal) = self.validate(rule, &text) {
                let cause = if refusal.is_certain() { Cause::Rule(id) } else { refusal.cause };
                return refuse(value, cause);
            }
        }
        Ok(())
    }
}
