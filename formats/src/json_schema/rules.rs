//! What schemas demand of a value, in the same terms for every draft.

use std::{
    collections::{BTreeMap, HashMap},
    ops::Index,
};

use super::{
    library::Check,
    pattern::Pattern,
    value::{ANY, ARRAY, Json, NUMBER, OBJECT, STRING, Types},
};
use crate::number::Number;

/// The place of a rule among its [`Rules`].
pub(super) type Id = usize;

/// The place of a pattern among them. Equal patterns have one place.
pub(super) type PatternId = usize;

/// The rules that allow everything and nothing.
pub(super) const TRUE: Id = 0;
pub(super) const FALSE: Id = 1;

#[derive(Clone, Copy, PartialEq, Eq, Hash)]
pub(super) enum Side {
    Lower,
    Upper,
}

impl Side {
    /// A number as a [`Bound`] of this side has it, and back.
    pub(super) fn signed(self, number: &Number) -> Number {
        if self == Self::Lower { number.clone() } else { -number.clone() }
    }
}

/// A limit for numbers, and whether it is exclusive. An upper limit is negated, so that a higher
/// one is always the stricter.
pub(super) type Bound = (Number, bool);

#[derive(PartialEq, Eq, Hash)]
pub(super) struct Properties {
    pub(super) named: BTreeMap<String, Id>,
    pub(super) patterns: Vec<(PatternId, Id)>,
    /// For the properties that have none of these names and patterns.
    pub(super) rest: Option<Id>,
}

#[derive(Clone, Copy, PartialEq, Eq, Hash)]
pub(super) struct Contains {
    pub(super) item: Id,
    pub(super) least: usize,
    pub(super) most: usize,
    /// Whether `unevaluatedItems` leaves the matching items alone.
    pub(super) evaluates: bool,
}

/// `beside` must hold, and the others apply to the properties and items that it has not evaluated.
#[derive(Clone, Copy, PartialEq, Eq, Hash)]
pub(super) struct Unevaluated {
    pub(super) beside: Id,
    pub(super) properties: Option<Id>,
    pub(super) items: Option<Id>,
}

#[derive(PartialEq, Eq, Hash)]
pub(super) enum Rule {
    All(Vec<Id>),
    AnyOf(Vec<Id>),
    OneOf(Vec<Id>),
    Not(Id),
    /// `if`, `then` and `else`.
    If([Id; 3]),
    Unevaluated(Unevaluated),
    Types(Types),
    /// They are [plain](Json::plain) and sorted.
    Values(Vec<Json>),
    Bound(Side, Bound),
    MultipleOf(Number),
    /// The least or the most characters, items or properties of a value of this type.
    Size(Side, Types, usize),
    Pattern(PatternId),
    Format(String),
    /// A format that is only an annotation. Invented records follow it, and comparisons lack it.
    Hint(String),
    /// The first items, and the rest.
    Items(Vec<Id>, Option<Id>),
    Contains(Contains),
    Unique,
    Properties(Properties),
    /// Only a lenient comparison notes whether the property has a default.
    Required {
        name: String,
        has_default: bool,
    },
    Names(Id),
    /// A `$ref` to this URL, which is not in the schema or its references.
    Foreign(String),
}

impl Rule {
    /// The types of the values that it can refuse.
    pub(super) fn scope(&self) -> Types {
        match self {
            Self::All(parts) if parts.is_empty() => 0,
            Self::Hint(_) => 0,
            Self::Types(types) => !types,
            Self::Bound(..) | Self::MultipleOf(_) => NUMBER,
            Self::Size(_, types, _) => *types,
            Self::Pattern(_) | Self::Format(_) => STRING,
            Self::Items(..) | Self::Contains(_) | Self::Unique => ARRAY,
            Self::Properties(_) | Self::Required { .. } | Self::Names(_) => OBJECT,
            _ => ANY,
        }
    }

    /// The rules that it names.
    pub(super) fn children_mut(&mut self) -> Vec<&mut Id> {
        match self {
            Self::All(all) | Self::AnyOf(all) | Self::OneOf(all) => all.iter_mut().collect(),
            Self::If(all) => all.iter_mut().collect(),
            Self::Not(one) | Self::Names(one) | Self::Contains(Contains { item: one, .. }) => {
                vec![one]
            }
            Self::Unevaluated(Unevaluated { beside, properties, items }) => {
                properties.iter_mut().chain(items).chain([beside]).collect()
            }
            Self::Items(first, rest) => first.iter_mut().chain(rest).collect(),
            Self::Properties(Properties { named, patterns, rest }) => {
                let patterns = patterns.iter_mut().map(|it| &mut it.1);
                named.values_mut().chain(patterns).chain(rest).collect()
            }
            _ => Vec::new(),
        }
    }
}

/// The rules of one schema, or of the two that are compared.
pub(super) struct Rules {
    pub(super) all: Vec<Rule>,
    pub(super) patterns: Vec<Pattern>,
    pattern_ids: HashMap<String, PatternId>,
    /// By the name of a format, or by a foreign URL.
    pub(super) checks: HashMap<String, Check>,
}

impl Rules {
    pub(super) fn new() -> Self {
        Self {
            all: vec![Rule::All(Vec::new()), Rule::Types(0)],
            patterns: Vec::new(),
            pattern_ids: HashMap::new(),
            checks: HashMap::new(),
        }
    }

    pub(super) fn add(&mut self, rule: Rule) -> Id {
        self.all.push(rule);
        self.all.len() - 1
    }

    pub(super) fn add_pattern(&mut self, text: &str) -> PatternId {
        *self.pattern_ids.entry(text.to_owned()).or_insert_with(|| {
            self.patterns.push(Pattern::new(text));
            self.patterns.len() - 1
        })
    }

    pub(super) fn add_check(&mut self, keyword: &str, value: &str) -> &Check {
        self.checks.entry(value.to_owned()).or_insert_with(|| Check::new(keyword, value))
    }
}

impl Index<Id> for Rules {
    type Output = Rule;

    fn index(&self, id: Id) -> &Rule {
        &self.all[id]
    }
}
