//! What is certain about a value: the rules that it keeps, and those that it breaks.

use super::{
    rules::{Bound, Id, Rule, Rules, Side},
    value::{ANY, ARRAY, BOOLEAN, FRACTION, Json, NULL, NUMBER, OBJECT, STRING, Types},
};
use crate::number::Number;

/// The types that different keywords are about.
pub(super) const KINDS: [Types; 5] = [NULL | BOOLEAN, NUMBER, STRING, ARRAY, OBJECT];

static CONSTANTS: [Json; 3] = [Json::Null, Json::Bool(false), Json::Bool(true)];

#[derive(Clone)]
pub(super) struct Case<'a> {
    rules: &'a Rules,
    /// Both are sorted.
    pub(super) kept: Vec<Id>,
    pub(super) broken: Vec<Id>,
    /// It is empty if the value cannot exist.
    pub(super) types: Types,
    /// The shortest list that the value is in.
    values: Option<&'a [Json]>,
    /// The kept rules that say something about its properties or items.
    pub(super) structure: Vec<Id>,
    /// The properties that it lacks.
    pub(super) absent: Vec<&'a str>,
    /// The kept rules with branches, on which the case can still be split.
    pub(super) choices: Vec<Id>,
    /// The broken rules that are worth an attempt to show that the value keeps them after all.
    pub(super) doubts: Vec<Id>,
}

impl<'a> Case<'a> {
    pub(super) fn of(rules: &'a Rules, kept: &[Id]) -> Self {
        let case = Self {
            rules,
            kept: Vec::new(),
            broken: Vec::new(),
            types: ANY,
            values: None,
            structure: Vec::new(),
            absent: Vec::new(),
            choices: Vec::new(),
            doubts: Vec::new(),
        };
        case.with(kept.iter().map(|it| (*it, true)).collect())
    }

    /// Adds rules, each with whether the value keeps it, and all that follows at once.
    fn with(mut self, mut facts: Vec<(Id, bool)>) -> Self {
        let mut next = 0;
        while let Some(&(id, is_kept)) = facts.get(next).filter(|_| self.types != 0) {
            next += 1;
            if if is_kept { self.breaks(id) } else { self.keeps(id) } {
                self.types = 0;
            }
            let known = if is_kept { &mut self.kept } else { &mut self.broken };
            if let Err(at) = known.binary_search(&id) {
                known.insert(at, id);
                if is_kept { self.keep(id, &mut facts) } else { self.violate(id, &mut facts) }
            }
        }
        self
    }

    fn keep(&mut self, id: Id, facts: &mut Vec<(Id, bool)>) {
        match &self.rules[id] {
            Rule::All(parts) => facts.extend(parts.iter().map(|it| (*it, true))),
            Rule::Not(inner) => facts.push((*inner, false)),
            Rule::AnyOf(_) | Rule::OneOf(_) | Rule::If(_) => self.choices.push(id),
            Rule::Types(types) => self.types &= types,
            Rule::Values(values) => {
                self.types &= values.iter().fold(0, |all, it| all | it.types());
                self.values = self.values.filter(|it| it.len() < values.len()).or(Some(values));
            }
            Rule::Unevaluated(rule) => {
                facts.push((rule.beside, true));
                self.structure.push(id);
            }
            Rule::Properties(_) | Rule::Items(..) | Rule::Names(_) => self.structure.push(id),
            _ => {}
        }
    }

    fn violate(&mut self, id: Id, facts: &mut Vec<(Id, bool)>) {
        self.types &= self.rules[id].scope();
        match &self.rules[id] {
            Rule::AnyOf(branches) => facts.extend(branches.iter().map(|it| (*it, false))),
            Rule::Not(inner) => facts.push((*inner, true)),
            Rule::Required { name, .. } => self.absent.push(name),
            Rule::Types(_) => {}
            _ => self.doubts.push(id),
        }
    }

    pub(super) fn keeps(&self, id: Id) -> bool {
        self.kept.binary_search(&id).is_ok()
    }

    pub(super) fn breaks(&self, id: Id) -> bool {
        self.broken.binary_search(&id).is_ok()
    }

    pub(super) fn within(&self, types: Types) -> Self {
        Self { types: self.types & types, ..self.clone() }
    }

    /// The same case, for which `id` has been proven.
    pub(super) fn knowing(&self, id: Id) -> Self {
        let mut case = self.clone();
        case.kept.insert(self.kept.partition_point(|it| *it < id), id);
        case
    }

    /// The case in which the value also keeps or breaks `id`. Only the choices that this brings
    /// are open, because the caller can split on the others.
    pub(super) fn assuming(&self, id: Id, is_kept: bool) -> Self {
        let mut facts = vec![(id, is_kept)];
        for rule in self.kept_rules() {
            if let Rule::If([condition, then, otherwise]) = rule
                && *condition == id
            {
                facts.push((if is_kept { *then } else { *otherwise }, true));
            }
        }
        Self { choices: Vec::new(), ..self.clone() }.with(facts)
    }

    /// Cases that together cover this one: by its latest choice, or else by its types. There are
    /// none if it has neither.
    pub(super) fn split(&self) -> Box<dyn Iterator<Item = Self> + 'a> {
        let mut rest = self.clone();
        let rules = self.rules;
        match rest.choices.pop().map(|it| &rules[it]) {
            Some(Rule::AnyOf(all)) => {
                Box::new(all.iter().map(move |it| rest.clone().with(vec![(*it, true)])))
            }
            Some(Rule::OneOf(all)) => Box::new((0..all.len()).map(move |chosen| {
                rest.clone()
                    .with(all.iter().enumerate().map(|it| (*it.1, it.0 == chosen)).collect())
            })),
            Some(&Rule::If([condition, then, otherwise])) => Box::new(
                [(true, then), (false, otherwise)]
                    .into_iter()
                    .map(move |it| rest.clone().with(vec![(condition, it.0), (it.1, true)])),
            ),
            _ => {
                let is_number = rest.types & !NUMBER == 0;
                let parts = if is_number { &[!FRACTION, FRACTION][..] } else { &KINDS };
                let parts =
                    parts.iter().filter(|it| ![0, rest.types].contains(&(rest.types & *it)));
                Box::new(Vec::from_iter(parts.map(|it| rest.within(*it))).into_iter())
            }
        }
    }

    pub(super) fn kept_rules(&self) -> impl Iterator<Item = &'a Rule> {
        let rules = self.rules;
        self.kept.iter().map(move |it| &rules[*it])
    }

    /// A list that has the value, if there is one. It may have others.
    pub(super) fn listed(&self) -> Option<&'a [Json]> {
        self.values.or((self.types & !(NULL | BOOLEAN) == 0).then_some(&CONSTANTS))
    }

    pub(super) fn required(&self) -> impl Iterator<Item = &'a str> {
        self.kept_rules().filter_map(|rule| match rule {
            Rule::Required { name, .. } => Some(name.as_str()),
            _ => None,
        })
    }

    /// The strictest bound of a number.
    pub(super) fn bound(&self, side: Side) -> Option<Bound> {
        let bounds = self.kept_rules().filter_map(|rule| match rule {
            Rule::Bound(own, bound) if *own == side => Some(bound),
            _ => None,
        });
        let bound = bounds.max()?;
        // An integer above 0 is at least 1.
        let next = || Number::parse(&bound.0.to::<i128>()?.checked_add(1)?.to_string());
        let next = (bound.1 && self.types & FRACTION == 0).then(next).flatten();
        Some(next.map_or_else(|| bound.clone(), |it| (it, false)))
    }

    /// The least and the most characters, items or properties of a value of the type `kind`.
    pub(super) fn sizes(&self, kind: Types) -> (usize, usize) {
        let mut least = if kind == OBJECT { self.required_count() } else { 0 };
        let mut most = usize::MAX;
        for rule in self.kept_rules().filter(|it| it.scope() == kind) {
            match rule {
                Rule::Size(Side::Lower, _, size) => least = least.max(*size),
                Rule::Size(Side::Upper, _, size) => most = most.min(*size),
                Rule::Contains(contains) => least = least.max(contains.least),
                _ => {}
            }
        }
        (least, most)
    }

    fn required_count(&self) -> usize {
        let mut names = Vec::from_iter(self.required());
        names.sort_unstable();
        names.dedup();
        names.len()
    }
}
