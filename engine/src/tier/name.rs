//! The names of the objects in a partition's folder.

use std::fmt;

/// The name of the one object that changes.
pub(super) const MANIFEST: &str = "manifest";

/// Names a range. No two leaders have the same term, so no name is used twice (rule 3).
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) struct RangeId {
    pub(crate) term: u32,
    pub(crate) sequence: u32,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum ObjectKind {
    Part,
    Index,
    State,
}

impl ObjectKind {
    const ALL: [(Self, &str); 3] =
        [(Self::Part, "part"), (Self::Index, "index"), (Self::State, "state")];
}

/// The name of an immutable object.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) struct Name {
    pub(crate) range: RangeId,
    /// The position of a part in its range, or the revision of the range for the other kinds.
    pub(crate) number: u32,
    pub(crate) kind: ObjectKind,
}

impl RangeId {
    pub(crate) fn object(self, kind: ObjectKind, number: u32) -> Name {
        Name { range: self, number, kind }
    }
}

impl fmt::Display for Name {
    fn fmt(&self, out: &mut fmt::Formatter<'_>) -> fmt::Result {
        let (RangeId { term, sequence }, suffix) =
            (self.range, ObjectKind::ALL[self.kind as usize]);
        write!(out, "{term:08x}-{sequence:08x}-{:08x}.{}", self.number, suffix.1)
    }
}

impl Name {
    /// The inverse of `Display`.
    pub(super) fn parse(text: &str) -> Option<Self> {
        let (numbers, suffix) = text.split_once('.')?;
        let mut numbers = numbers.split('-').map(|it| u32::from_str_radix(it, 16).ok());
        let range = RangeId { term: numbers.next()??, sequence: numbers.next()?? };
        let (kind, _) = ObjectKind::ALL.into_iter().find(|it| it.1 == suffix)?;
        Some(range.object(kind, numbers.next()??)).filter(|name| name.to_string() == text)
    }
}
