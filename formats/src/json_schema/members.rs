//! The goals that are about the properties of an object or the items of an array.

use std::collections::{BTreeSet, HashSet};

use super::{
    case::Case,
    compare::{Problems, Prover, Why, unless},
    rules::{Contains, FALSE, Id, PatternId, Properties, Rule, Rules, TRUE, Unevaluated},
    value::{ARRAY, Json, OBJECT, STRING, Types},
};

/// Some of the members of a value.
#[derive(Clone)]
enum Member<'a> {
    /// Without a name, it stands for all that the case does not name. The list says which patterns
    /// the name matches, and which it does not.
    Property(Option<&'a str>, Vec<(PatternId, bool)>),
    /// An index beyond all tuples stands for all later ones too.
    Item(usize),
}

impl Member<'_> {
    /// `None` if that is unknown.
    fn matches(&self, rules: &Rules, id: PatternId) -> Option<bool> {
        let Self::Property(name, known) = self else { return Some(false) };
        let pattern = &rules.patterns[id];
        let is_excluded = || known.iter().any(|it| it.1 && rules.patterns[it.0].excludes(pattern));
        let stated = known.iter().find(|it| it.0 == id).map(|it| it.1);
        stated.or_else(|| pattern.is_match((*name)?)).or_else(|| is_excluded().then_some(false))
    }

    /// Whether `rule` itself evaluates it. `None` if that is unknown.
    fn is_evaluated(&self, rules: &Rules, rule: &Rule) -> Option<bool> {
        match (rule, self) {
            (Rule::Properties(rule), Self::Property(name, _)) => {
                if rule.rest.is_some() || name.is_some_and(|it| rule.named.contains_key(it)) {
                    return Some(true);
                }
                let all = Vec::from_iter(rule.patterns.iter().map(|it| self.matches(rules, it.0)));
                let is_matched = all.contains(&Some(true));
                (is_matched || !all.contains(&None)).then_some(is_matched)
            }
            (Rule::Items(first, rest), Self::Item(at)) => Some(*at < first.len() || rest.is_some()),
            (Rule::Unevaluated(rule), _) => Some(self.rest_of(*rule).is_some()),
            (Rule::Contains(Contains { evaluates: true, .. }), Self::Item(_))
            | (Rule::Foreign(_), _) => None,
            _ => Some(false),
        }
    }

    fn rest_of(&self, rule: Unevaluated) -> Option<Id> {
        if matches!(self, Self::Item(_)) { rule.items } else { rule.properties }
    }

    fn step(&self, rules: &Rules) -> String {
        match self {
            Self::Property(Some(name), _) => format!(".{name}"),
            Self::Property(None, known) => match known.iter().find(|it| it.1) {
                Some((pattern, _)) => format!(".{}", rules.patterns[*pattern].text),
                None => ".*".to_owned(),
            },
            Self::Item(_) => "[]".to_owned(),
        }
    }
}

/// All that some rules tell apart among the members of a value.
#[derive(Default)]
struct Layout<'a> {
    tables: Vec<&'a Properties>,
    /// The length of the longest tuple.
    length: usize,
}

impl<'a> Layout<'a> {
    fn names(&self) -> BTreeSet<&'a str> {
        self.tables.iter().flat_map(|it| it.named.keys()).map(String::as_str).collect()
    }

    /// Each named property, and then all others.
    fn properties(&self) -> impl Iterator<Item = Option<&'a str>> + use<'a> {
        self.names().into_iter().map(Some).chain([None])
    }

    fn patterns(&self) -> impl Iterator<Item = PatternId> {
        self.tables.iter().flat_map(|it| &it.patterns).map(|it| it.0)
    }
}

/// What a member must keep.
#[derive(Clone, Copy)]
struct Demand {
    goal: Id,
    /// Whether the goal is for members that the reader does not declare.
    is_rest: bool,
    /// The goal is not for the members that this rule evaluates.
    unless: Option<Id>,
}

impl Demand {
    fn of(goal: Id) -> Self {
        Self { goal, is_rest: false, unless: None }
    }
}

impl<'a> Prover<'a> {
    /// `roots` and the rules in them that may apply to the same value and evaluate its members.
    fn reach(&self, case: &Case<'a>, roots: &[Id], skipped: &HashSet<Id>) -> Vec<&'a Rule> {
        let (mut found, mut seen, mut pending) = (Vec::new(), HashSet::new(), roots.to_vec());
        while let Some(id) = pending.pop() {
            if case.breaks(id) || skipped.contains(&id) || !seen.insert(id) {
                continue;
            }
            let rule = &self.rules[id];
            found.push(rule);
            match rule {
                Rule::All(all) | Rule::AnyOf(all) | Rule::OneOf(all) => pending.extend(all),
                Rule::Unevaluated(rule) => pending.push(rule.beside),
                Rule::If([condition, then, otherwise]) => {
                    pending.push(*condition);
                    pending.extend((!case.breaks(*condition)).then_some(then));
                    pending.extend((!case.keeps(*condition)).then_some(otherwise));
                }
                _ => {}
            }
        }
        self.validator.spend(2 * found.len());
        found
    }

    /// `root` and the rules that it applies in any case.
    fn parts(&self, root: Option<Id>) -> HashSet<Id> {
        let (mut parts, mut pending) = (HashSet::new(), Vec::from_iter(root));
        while let Some(id) = pending.pop() {
            match &self.rules[id] {
                _ if !parts.insert(id) => {}
                Rule::All(all) => pending.extend(all),
                Rule::Unevaluated(rule) => pending.push(rule.beside),
                _ => {}
            }
        }
        self.validator.spend(parts.len());
        parts
    }

    fn layout(&self, case: &Case<'a>, roots: &[Id]) -> Layout<'a> {
        let mut layout = Layout::default();
        for rule in self.reach(case, roots, &HashSet::new()) {
            match rule {
                Rule::Properties(table) => layout.tables.push(table),
                Rule::Items(first, _) => layout.length = layout.length.max(first.len()),
                _ => {}
            }
        }
        layout
    }

    /// The rules that `member` keeps. The rule `silent` holds, and does not evaluate it.
    fn given(&self, case: &Case<'a>, member: &Member<'a>, silent: Option<Id>) -> Vec<Id> {
        let (rules, mut given) = (self.rules, Vec::new());
        self.validator.spend(2 * case.structure.len());
        for id in &case.structure {
            match (&rules[*id], member) {
                (Rule::Properties(table), Member::Property(name, _)) => {
                    let named = name.and_then(|it| table.named.get(it));
                    let mut is_rest = named.is_none();
                    given.extend(named);
                    self.validator.spend(2 * table.patterns.len());
                    for (pattern, rule) in &table.patterns {
                        let matches = member.matches(rules, *pattern);
                        is_rest &= matches == Some(false);
                        given.extend((matches == Some(true)).then_some(rule));
                    }
                    given.extend(table.rest.filter(|_| is_rest));
                }
                (Rule::Items(first, rest), Member::Item(at)) => {
                    given.extend(first.get(*at).or(rest.as_ref()));
                }
                (Rule::Names(rule), Member::Property(Some(name), _)) => {
                    let verdict = self.validator.verdict(*rule, &Json::String((*name).to_owned()));
                    given.extend((verdict == Some(false)).then_some(FALSE));
                }
                (Rule::Unevaluated(rule), _) => given.extend(member.rest_of(*rule).filter(|_| {
                    let others = self.reach(case, &[rule.beside], &self.parts(silent));
                    others.iter().all(|it| member.is_evaluated(rules, it) == Some(false))
                })),
                _ => {}
            }
        }
        if matches!(member, Member::Property(Some(name), _) if case.absent.contains(name)) {
            given.push(FALSE);
        }
        given
    }

    /// Whether `id`, if it holds, certainly evaluates `member`.
    fn evaluates(&mut self, case: &Case<'a>, id: Id, member: &Member<'a>) -> bool {
        let rules = self.rules;
        let holds = |this: &mut Self, id| this.is_certain(|this| this.follows(case, id));
        let work = |this: &mut Self| match &rules[id] {
            rule if member.is_evaluated(rules, rule) == Some(true) => true,
            Rule::Unevaluated(rule) => this.evaluates(case, rule.beside, member),
            Rule::All(all) => all.iter().any(|it| this.evaluates(case, *it, member)),
            Rule::AnyOf(all) | Rule::OneOf(all) => {
                all.iter().any(|it| this.evaluates(case, *it, member) && holds(this, *it))
            }
            Rule::If([condition, then, otherwise]) => {
                [condition, then].iter().any(|it| this.evaluates(case, **it, member))
                    && holds(this, *condition)
                    || this.evaluates(case, *otherwise, member) && this.excludes(case, *condition)
            }
            _ => false,
        };
        self.nested(case, |this| unless(work(this), Why::Rule(id))).is_empty()
    }

    /// A lenient reader expects only the properties that the writer describes, and ignores those
    /// that it does not declare itself.
    fn forgives(&self, case: &Case<'a>, member: &Member<'a>, demand: Demand) -> bool {
        let Member::Property(name, _) = member else { return false };
        let describes = |rule: &&Rule| match rule {
            Rule::Properties(table) => {
                name.is_some_and(|it| table.named.contains_key(it))
                    || table
                        .patterns
                        .iter()
                        .any(|it| member.matches(self.rules, it.0) != Some(false))
                    || table.rest.is_some_and(|it| it != TRUE)
            }
            Rule::Unevaluated(rule) => rule.properties.is_some_and(|it| it != TRUE),
            _ => false,
        };
        demand.is_rest && demand.goal == FALSE
            || !self.reach(case, &case.kept, &HashSet::new()).iter().any(describes)
    }

    fn member(
        &mut self,
        (case, layout): (&Case<'a>, &Layout<'a>),
        member: &Member<'a>,
        demand: Demand,
    ) -> Problems<'a> {
        if demand.goal == TRUE || demand.unless.is_some_and(|it| self.evaluates(case, it, member)) {
            return Problems::new();
        }
        let given = self.given(case, member, demand.unless);
        let is_open = given.iter().all(|it| *it == TRUE) && demand.goal != FALSE;
        let problems = self.descend(given, demand.goal);
        if problems.is_empty() || self.is_lenient && self.forgives(case, member, demand) {
            return Problems::new();
        }
        // More is known about a name that matches a pattern, and about one that does not.
        let undecided = layout.patterns().find(|it| member.matches(self.rules, *it).is_none());
        if let (Some(pattern), Member::Property(name, known)) = (undecided, member) {
            return self.nested(case, |this| {
                let mut results = [true, false].into_iter().map(|matches| {
                    let known = [known, &[(pattern, matches)][..]].concat();
                    this.member((case, layout), &Member::Property(*name, known), demand)
                });
                results.find(|it| !it.is_empty()).unwrap_or_default()
            });
        }
        let mut problems = if is_open { unless(false, Why::Open) } else { problems };
        let step = member.step(self.rules);
        problems.iter_mut().for_each(|it| it.path.insert_str(0, &step));
        problems
    }

    pub(super) fn properties(&mut self, case: &Case<'a>, goal: &'a Properties) -> Problems<'a> {
        let rules = self.rules;
        let layout = self.layout(case, &case.structure);
        let plain = |name| Member::Property(name, Vec::new());
        let named = goal.named.iter().map(|it| (plain(Some(it.0.as_str())), Demand::of(*it.1)));
        let has_others = !goal.patterns.is_empty() || goal.rest.is_some_and(|it| it != TRUE);
        let names = has_others.then(|| layout.properties()).into_iter().flatten();
        let others = names.flat_map(|name| {
            let matches = |pattern| plain(name).matches(rules, pattern);
            let mut demands = Vec::new();
            for (pattern, rule) in goal.patterns.iter().filter(|it| matches(it.0) != Some(false)) {
                demands.push((Member::Property(name, vec![(*pattern, true)]), Demand::of(*rule)));
            }
            if name.is_none_or(|it| !goal.named.contains_key(it))
                && goal.patterns.iter().all(|it| matches(it.0) != Some(true))
                && let Some(rest) = goal.rest
            {
                let known = goal.patterns.iter().map(|it| (it.0, false)).collect();
                let demand = Demand { goal: rest, is_rest: true, unless: None };
                demands.push((Member::Property(name, known), demand));
            }
            demands
        });
        self.each(named.chain(others), |this, it| this.member((case, &layout), &it.0, it.1))
    }

    pub(super) fn items(
        &mut self,
        case: &Case<'a>,
        first: &[Id],
        rest: Option<Id>,
    ) -> Problems<'a> {
        let layout = self.layout(case, &case.structure);
        let indexes = (0..=layout.length.max(first.len())).take(self.largest(case, ARRAY));
        self.each(indexes, |this, at| {
            let goal = first.get(at).copied().or(rest).unwrap_or(TRUE);
            this.member((case, &layout), &Member::Item(at), Demand::of(goal))
        })
    }

    pub(super) fn unevaluated(&mut self, case: &Case<'a>, goal: Unevaluated) -> Problems<'a> {
        let problems = self.follows(case, goal.beside);
        if !problems.is_empty() {
            return problems;
        }
        let layout = self.layout(case, &[&case.structure, &[goal.beside][..]].concat());
        let mut members = Vec::new();
        if case.types & OBJECT != 0 {
            members.extend(layout.properties().map(|it| Member::Property(it, Vec::new())));
        }
        if case.types & ARRAY != 0 {
            members.extend((0..=layout.length).take(self.largest(case, ARRAY)).map(Member::Item));
        }
        self.each(members, |this, member| {
            let rest = member.rest_of(goal).unwrap_or(TRUE);
            let demand = Demand { goal: rest, is_rest: true, unless: Some(goal.beside) };
            this.member((case, &layout), &member, demand)
        })
    }

    fn is_absent(&mut self, view: (&Case<'a>, &Layout<'a>), member: &Member<'a>) -> bool {
        self.is_certain(|this| this.member(view, member, Demand::of(FALSE)))
    }

    /// Whether the value cannot have the property `name`.
    pub(super) fn lacks(&mut self, case: &Case<'a>, name: &'a str) -> bool {
        let given = self.given(case, &Member::Property(Some(name), Vec::new()), None);
        !given.is_empty() && self.is_certain(|this| this.descend(given, FALSE))
    }

    /// The properties that the value may have, if it can have no others.
    fn only_names(&mut self, case: &Case<'a>) -> Option<Vec<&'a str>> {
        let layout = self.layout(case, &case.structure);
        self.is_absent((case, &layout), &Member::Property(None, Vec::new())).then_some(())?;
        Some(layout.names().into_iter().filter(|it| !self.lacks(case, it)).collect())
    }

    /// The most characters, items or properties that a value of the type `kind` can have.
    pub(super) fn largest(&mut self, case: &Case<'a>, kind: Types) -> usize {
        let implied = match kind {
            OBJECT => self.only_names(case).map(|it| it.len()),
            ARRAY => {
                let layout = self.layout(case, &case.structure);
                (0..=layout.length).find(|it| self.is_absent((case, &layout), &Member::Item(*it)))
            }
            _ => None,
        };
        case.sizes(kind).1.min(implied.unwrap_or(usize::MAX))
    }

    pub(super) fn contains(&mut self, case: &Case<'a>, goal: Contains) -> bool {
        let written = Vec::from_iter(case.kept_rules().filter_map(|rule| match rule {
            Rule::Contains(it) => Some(*it),
            _ => None,
        }));
        let mut is_within = |one, other| self.is_certain(|this| this.descend(vec![one], other));
        let has_enough = goal.least == 0
            || written.iter().any(|it| it.least >= goal.least && is_within(it.item, goal.item));
        let has_few =
            written.iter().any(|it| it.most <= goal.most && is_within(goal.item, it.item));
        let all_match = |this: &mut Self| this.items(case, &[], Some(goal.item));
        (has_enough || case.sizes(ARRAY).0 >= goal.least && self.is_certain(all_match))
            && (has_few || self.largest(case, ARRAY) <= goal.most)
    }

    pub(super) fn names(&mut self, case: &Case<'a>, goal: Id) -> bool {
        let written = case.kept_rules().filter_map(|rule| match rule {
            Rule::Names(it) => Some(*it),
            _ => None,
        });
        let name = Case::of(self.rules, &Vec::from_iter(written)).within(STRING);
        self.is_certain(|this| this.prove(&name, goal))
            || self.only_names(case).is_some_and(|names| {
                let verdict = |it: &str| self.validator.verdict(goal, &Json::String(it.to_owned()));
                names.into_iter().all(|it| verdict(it) == Some(true))
            })
    }
}
