//! Whether a reader accepts every value that a writer allows.
//!
//! Each rule of the reader is a goal, which must follow from a [`Case`] of the writer. If it does
//! not, the case must be impossible, or the goal must follow from each of its alternatives. A
//! change is refused unless that is proven, so giving up is always safe.

use std::{borrow::Cow, collections::HashMap, mem};

use super::{
    case::{Case, KINDS},
    merge::merge,
    problem::{at, keyword, type_names},
    read::{Purpose, read},
    rules::{FALSE, Id, Rule, Rules, Side, TRUE},
    validate::Validator,
    value::{ARRAY, FRACTION, Json, NUMBER, OBJECT, STRING, Types},
};
use crate::{PROBLEMS_MAX, Result, Source, number::Number};

/// The work of one comparison. A step is about the check of one keyword against one value.
const STEPS_MAX: usize = 10_000_000;

/// The steps of one goal, beside those for the size of its case.
const GOAL_STEPS: usize = 8;

/// The goals that may be inside each other.
const DEPTH_MAX: usize = 2_000;

/// From this depth, the claims about properties and items are proven later, from the top.
const POSTPONING_DEPTH: usize = DEPTH_MAX * 3 / 4;

/// After so many steps, the first problem is enough.
const THOROUGH_STEPS: usize = STEPS_MAX / 20;

const TOO_COMPLEX: &str = "the change is too complex to compare: make it in smaller steps, or \
                           set the subject's compatibility to NONE for it";

const OPEN: &str = "is constrained, but the data may have any value there, as it may in an object \
                    without \"additionalProperties\": false";

pub(crate) fn compare(reader: &Source, writer: &Source, is_lenient: bool) -> Result<Vec<String>> {
    match problems(reader, writer, Purpose::Comparison)? {
        strict if strict.is_empty() || !is_lenient => Ok(strict),
        _ => problems(reader, writer, Purpose::LenientComparison),
    }
}

fn problems(reader: &Source, writer: &Source, purpose: Purpose) -> Result<Vec<String>> {
    let mut rules = Rules::new();
    let reader = read(reader, &mut rules, purpose)?;
    let writer = read(writer, &mut rules, purpose)?;
    let merged = merge(&mut rules);
    let mut prover = Prover {
        rules: &rules,
        validator: Validator::new(&rules, STEPS_MAX),
        is_lenient: purpose == Purpose::LenientComparison,
        is_probing: false,
        depth: 0,
        claims: HashMap::new(),
        proven: Vec::new(),
        postponed: Vec::new(),
    };
    let problems = prover.settle(merged[writer], merged[reader]);
    if !problems.is_empty() && prover.validator.steps_left() == 0 {
        return Ok(vec![TOO_COMPLEX.to_owned()]);
    }
    Ok(problems.iter().map(|it| it.explain(&rules)).collect())
}

#[derive(Clone, Copy, PartialEq)]
pub(super) enum Why<'a> {
    Rule(Id),
    Types(Types),
    Value(&'a Json),
    /// The writer allows anything.
    Open,
    /// Several branches of a `oneOf` may match.
    Overlap,
    Limit,
}

#[derive(Clone, PartialEq)]
pub(super) struct Problem<'a> {
    pub(super) path: String,
    pub(super) why: Why<'a>,
}

/// It is empty for a proof.
pub(super) type Problems<'a> = Vec<Problem<'a>>;

pub(super) fn unless(is_proven: bool, why: Why<'_>) -> Problems<'_> {
    if is_proven { Vec::new() } else { vec![Problem { path: String::new(), why }] }
}

impl Problem<'_> {
    fn explain(&self, rules: &Rules) -> String {
        let mut path = self.path.clone();
        let clause = match self.why {
            Why::Rule(FALSE) => "is not allowed, and the data may have it".to_owned(),
            Why::Rule(id) => match &rules[id] {
                Rule::Required { name, .. } => {
                    path.extend([".", name]);
                    "is required, and the data may lack it".to_owned()
                }
                rule => format!("has a new or stricter {}", keyword(rules, rule)),
            },
            Why::Types(types) => format!("does not allow the type {}", type_names(types)),
            Why::Value(value) => format!("does not allow the value {value:.60}"),
            Why::Open => OPEN.to_owned(),
            Why::Overlap => "has several branches of oneOf that the same value may match".into(),
            Why::Limit => return TOO_COMPLEX.to_owned(),
        };
        at("the schema", &path, &clause)
    }
}

/// That a value which keeps these rules also keeps the goal, and whether that is meant leniently.
type Claim = (Vec<Id>, Id, bool);

enum Standing<'a> {
    /// Its proof is in progress. That may rely on it for smaller values, which ends recursion.
    Assumed {
        is_used: bool,
    },
    Settled(Problems<'a>),
}

pub(super) struct Prover<'a> {
    pub(super) rules: &'a Rules,
    /// It also counts the steps.
    pub(super) validator: Validator<'a>,
    pub(super) is_lenient: bool,
    /// Whether the first problem is enough.
    is_probing: bool,
    depth: usize,
    claims: HashMap<Claim, Standing<'a>>,
    /// In their order. If an assumption fails, it voids those that were proven under it.
    proven: Vec<Claim>,
    /// They are assumed until then.
    postponed: Vec<Claim>,
}

impl<'a> Prover<'a> {
    fn settle(&mut self, writer: Id, reader: Id) -> Problems<'a> {
        let mut problems = self.descend(vec![writer], reader);
        while problems.is_empty()
            && let Some(claim) = self.postponed.pop()
        {
            let was_lenient = mem::replace(&mut self.is_lenient, claim.2);
            // Every proof so far may rely on it.
            let has_failed = !self.attempt(claim, 0).is_empty();
            self.is_lenient = was_lenient;
            if has_failed {
                problems = self.descend(vec![writer], reader);
            }
        }
        problems
    }

    /// The problems of all `items`.
    pub(super) fn each<T>(
        &mut self,
        items: impl IntoIterator<Item = T>,
        mut check: impl FnMut(&mut Self, T) -> Problems<'a>,
    ) -> Problems<'a> {
        let mut problems = Problems::new();
        for item in items {
            let mut own = check(self, item);
            own.retain(|it| !problems.contains(it));
            problems.append(&mut own);
            let is_thorough = STEPS_MAX - self.validator.steps_left() < THOROUGH_STEPS;
            if problems.len() >= if is_thorough && !self.is_probing { PROBLEMS_MAX } else { 1 } {
                break;
            }
        }
        problems.truncate(PROBLEMS_MAX);
        problems
    }

    fn succeeds(&mut self, attempt: impl FnOnce(&mut Self) -> Problems<'a>) -> bool {
        let was_probing = mem::replace(&mut self.is_probing, true);
        let problems = attempt(self);
        self.is_probing = was_probing;
        problems.is_empty()
    }

    /// As `succeeds`, and never lenient, for a fact that other proofs build on.
    pub(super) fn is_certain(&mut self, attempt: impl FnOnce(&mut Self) -> Problems<'a>) -> bool {
        let was_lenient = mem::replace(&mut self.is_lenient, false);
        let is_proven = self.succeeds(attempt);
        self.is_lenient = was_lenient;
        is_proven
    }

    /// Runs `work` on a part of a proof, unless that exceeds a limit.
    pub(super) fn nested(
        &mut self,
        case: &Case<'a>,
        work: impl FnOnce(&mut Self) -> Problems<'a>,
    ) -> Problems<'a> {
        let steps = GOAL_STEPS + (case.kept.len() + case.broken.len()) / GOAL_STEPS;
        // Excessive depth ends the comparison, because only the limit could explain its result.
        if !self.validator.spend(if self.depth == DEPTH_MAX { STEPS_MAX } else { steps }) {
            return unless(false, Why::Limit);
        }
        self.depth += 1;
        let problems = work(self);
        self.depth -= 1;
        problems
    }

    /// Proves `goal` for a record, a property or an item that keeps the rules `given`.
    pub(super) fn descend(&mut self, mut given: Vec<Id>, goal: Id) -> Problems<'a> {
        if goal == TRUE || given.contains(&goal) || given.contains(&FALSE) {
            return Problems::new();
        }
        given.retain(|it| *it != TRUE);
        given.sort_unstable();
        given.dedup();
        self.validator.spend(GOAL_STEPS);
        let claim = (given, goal, self.is_lenient);
        match self.claims.get_mut(&claim) {
            Some(Standing::Settled(problems)) => return problems.clone(),
            Some(Standing::Assumed { is_used }) => {
                *is_used = true;
                return Problems::new();
            }
            None => {}
        }
        let is_postponed = self.depth >= POSTPONING_DEPTH;
        self.claims.insert(claim.clone(), Standing::Assumed { is_used: is_postponed });
        if is_postponed {
            self.postponed.push(claim);
            return Problems::new();
        }
        self.attempt(claim, self.proven.len())
    }

    /// Settles an assumed claim, on which the proofs from the index `before` may rely.
    fn attempt(&mut self, claim: Claim, before: usize) -> Problems<'a> {
        let problems = self.prove(&Case::of(self.rules, &claim.0), claim.1);
        let earlier = self.claims.insert(claim.clone(), Standing::Settled(problems.clone()));
        if problems.is_empty() {
            self.proven.push(claim);
        } else if matches!(earlier, Some(Standing::Assumed { is_used: true })) {
            self.proven.drain(before..).for_each(|it| _ = self.claims.remove(&it));
        }
        problems
    }

    pub(super) fn prove(&mut self, case: &Case<'a>, goal: Id) -> Problems<'a> {
        let rule = &self.rules[goal];
        if case.keeps(goal) || case.types & rule.scope() == 0 {
            return Problems::new();
        }
        self.nested(case, |this| match rule {
            Rule::All(parts) => this.each(parts, |this, part| this.prove(case, *part)),
            Rule::Unevaluated(rule) if !case.keeps(rule.beside) => {
                let problems = this.prove(case, rule.beside);
                if problems.is_empty() {
                    this.prove(&case.knowing(rule.beside), goal)
                } else {
                    problems
                }
            }
            _ => this.search(&case.within(rule.scope()), goal, true),
        })
    }

    /// Splits the case until `goal` follows from each part. To split on the choices in every
    /// combination can take exponential time, so it may first try each of them alone.
    fn search(&mut self, case: &Case<'a>, goal: Id, tries_each: bool) -> Problems<'a> {
        let problems = self.follows(case, goal);
        if problems.is_empty() || self.is_impossible(case) {
            return Problems::new();
        }
        if case.listed().is_some() {
            return problems;
        }
        self.nested(case, |this| {
            for choice in case.choices.iter().filter(|_| tries_each && case.choices.len() > 1) {
                let mut alone = case.clone();
                alone.choices = vec![*choice];
                if this.succeeds(|this| this.search(&alone, goal, false)) {
                    return Problems::new();
                }
            }
            let mut parts = case.split().peekable();
            if parts.peek().is_none() {
                return problems;
            }
            let tries_each = tries_each && case.choices.len() == 1;
            let mut results = parts.map(|it| this.search(&it, goal, tries_each));
            results.find(|it| !it.is_empty()).unwrap_or_default()
        })
    }

    /// Proves `goal` without splitting the case.
    pub(super) fn follows(&mut self, case: &Case<'a>, goal: Id) -> Problems<'a> {
        let rule = &self.rules[goal];
        if case.keeps(goal) || case.types & rule.scope() == 0 {
            return Problems::new();
        }
        self.nested(case, |this| match (case.listed(), rule) {
            (Some(values), _) => this.values(case, values, goal),
            (_, Rule::All(parts)) => this.each(parts, |this, part| this.follows(case, *part)),
            (_, Rule::AnyOf(branches) | Rule::OneOf(branches)) => this.choice(case, goal, branches),
            (_, Rule::If([condition, then, otherwise])) => {
                this.each([(true, *then), (false, *otherwise)], |this, (is_met, goal)| match goal {
                    TRUE => Problems::new(),
                    _ => this.prove(&case.assuming(*condition, is_met), goal),
                })
            }
            (_, Rule::Types(types)) if *types != 0 => {
                unless(false, Why::Types(case.types & !types))
            }
            (_, Rule::Properties(rule)) => this.properties(case, rule),
            (_, Rule::Items(first, rest)) => this.items(case, first, *rest),
            (_, Rule::Unevaluated(rule)) => this.unevaluated(case, *rule),
            _ => unless(this.is_implied(case, rule), Why::Rule(goal)),
        })
    }

    fn is_implied(&mut self, case: &Case<'a>, goal: &Rule) -> bool {
        match goal {
            Rule::Not(inner) => self.excludes(case, *inner),
            Rule::Bound(side, bound) => case.bound(*side).is_some_and(|it| it >= *bound),
            Rule::MultipleOf(step) => {
                let divides =
                    |it: &Rule| matches!(it, Rule::MultipleOf(it) if it.is_multiple_of(step));
                case.kept_rules().any(divides)
                    || case.types & FRACTION == 0 && Number::one().is_multiple_of(step)
            }
            Rule::Size(Side::Lower, kind, least) => case.sizes(*kind).0 >= *least,
            Rule::Size(Side::Upper, kind, most) => self.largest(case, *kind) <= *most,
            Rule::Unique => self.largest(case, ARRAY) <= 1,
            Rule::Contains(rule) => self.contains(case, *rule),
            Rule::Names(rule) => self.names(case, *rule),
            Rule::Required { name, has_default } => {
                *has_default && self.is_lenient || case.required().any(|it| it == name)
            }
            _ => false,
        }
    }

    /// The listed `value` with the spellings that the case allows. `None` if it allows none.
    fn spelled<'v>(case: &Case<'a>, value: &'v Json) -> Option<Cow<'v, Json>> {
        (case.types & value.types() != 0).then(|| match value {
            Json::Number(number, types) if types & !case.types != 0 => {
                Cow::Owned(Json::Number(number.clone(), types & case.types))
            }
            _ => Cow::Borrowed(value),
        })
    }

    fn may_be(&self, case: &Case<'a>, value: &Json) -> bool {
        let verdict = |id: &Id| self.validator.verdict(*id, value);
        let mut kept = case.kept.iter().filter(|it| !matches!(self.rules[**it], Rule::All(_)));
        kept.all(|it| verdict(it) != Some(false))
            && case.broken.iter().all(|it| verdict(it) != Some(true))
    }

    fn values(&self, case: &Case<'a>, values: &'a [Json], goal: Id) -> Problems<'a> {
        let is_lost = |it: Cow<'_, Json>| {
            self.validator.verdict(goal, &it) != Some(true) && self.may_be(case, &it)
        };
        let lost = values.iter().find(|it| Self::spelled(case, it).is_some_and(is_lost));
        let why = |value| if goal == FALSE { Why::Rule(goal) } else { Why::Value(value) };
        lost.map(|it| unless(false, why(it))).unwrap_or_default()
    }

    /// One of `branches` must follow. In a `oneOf`, the others must be excluded.
    fn choice(&mut self, case: &Case<'a>, goal: Id, branches: &[Id]) -> Problems<'a> {
        let chosen = branches.iter().position(|it| case.keeps(*it)).or_else(|| {
            let mut follows = |id| self.succeeds(|this| this.follows(case, id));
            branches.iter().position(|it| !case.breaks(*it) && follows(*it))
        });
        if let Some(chosen) = chosen {
            let is_exclusive = matches!(self.rules[goal], Rule::OneOf(_)) && !self.is_lenient;
            let mut others = branches.iter().enumerate().filter(|it| it.0 != chosen);
            return unless(
                !is_exclusive || others.all(|it| self.excludes(case, *it.1)),
                Why::Overlap,
            );
        }
        // The first branch that is not excluded explains most.
        let is_final = case.choices.is_empty() && !self.is_probing;
        let nearest = branches.iter().find(|it| is_final && !self.excludes(case, **it));
        let problems = nearest.map(|it| self.follows(case, *it)).filter(|it| !it.is_empty());
        problems.unwrap_or_else(|| unless(false, Why::Rule(goal)))
    }

    /// Whether the value certainly breaks the rule `id`.
    pub(super) fn excludes(&mut self, case: &Case<'a>, id: Id) -> bool {
        case.breaks(id) || self.is_certain(|this| this.prove(&case.assuming(id, true), FALSE))
    }

    /// Whether no value fits the case, as far as that shows without splitting it.
    fn is_impossible(&mut self, case: &Case<'a>) -> bool {
        if let Some(values) = case.listed() {
            return self.values(case, values, FALSE).is_empty();
        }
        let possible =
            KINDS.into_iter().filter(|it| case.types & it != 0 && !self.clashes(case, *it));
        let types = possible.fold(0, |all, it| all | it);
        if types == 0 || case.doubts.is_empty() {
            return types == 0;
        }
        let mut plain = case.within(types);
        let doubts = mem::take(&mut plain.doubts);
        doubts.into_iter().any(|it| self.is_certain(|this| this.follows(&plain, it)))
    }

    /// Whether the rules for the type `kind` contradict each other.
    fn clashes(&mut self, case: &Case<'a>, kind: Types) -> bool {
        let (least, most) = case.sizes(kind);
        match kind {
            _ if least > most => true,
            NUMBER => {
                let bounds = case.bound(Side::Lower).zip(case.bound(Side::Upper));
                bounds.is_some_and(|(low, high)| (low.0, low.1 || high.1) > (-high.0, false))
            }
            STRING => {
                let patterns = Vec::from_iter(case.kept_rules().filter_map(|rule| match rule {
                    Rule::Pattern(id) => Some(&self.rules.patterns[*id]),
                    _ => None,
                }));
                patterns
                    .split_first()
                    .is_some_and(|(one, rest)| rest.iter().any(|it| one.excludes(it)))
            }
            OBJECT if case.required().any(|it| self.lacks(case, it)) => true,
            ARRAY | OBJECT => least > 0 && least > self.largest(case, kind),
            _ => false,
        }
    }
}
