//! The names of the objects in a partition's folder.

use std::fmt;

/// The name of the metadata backup in the folder of a root tier.
pub(super) const BACKUP: &str = "metadata";

/// The name of the one object of a partition that changes.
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
    Page,
}

impl ObjectKind {
    const ALL: [(Self, &str); 4] = [
        (Self::Part, "part"),
        (Self::Index, "index"),
        (Self::State, "state"),
        (Self::Page, "page"),
    ];
}

/// The name of an immutable object.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) struct Name {
    pub(crate) range: RangeId,
    /// The position of a part in its range, the term that wrote a page, or else the revision
    /// of the range.
    pub(crate) number: u32,
    pub(crate) kind: ObjectKind,
}

impl RangeId {
    pub(crate) fn object(self, kind: ObjectKind, number: u32) -> Name {
        Name { range: self, number, kind }
    }
}

impl fmt::Display for RangeId {
    fn fmt(&self, out: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(out, "{:08x}-{:08x}", self.term, self.sequence)
    }
}

impl fmt::Display for Name {
    fn fmt(&self, out: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(out, "{}-{:08x}.{}", self.range, self.number, ObjectKind::ALL[self.kind as usize].1)
    }
}

impl Name {
    /// The term in which it was written.
    pub(super) fn term(self) -> u32 {
        if self.kind == ObjectKind::Page { self.number } else { self.range.term }
    }

    /// The inverse of `Display`.
    pub(super) fn parse(text: &str) -> Option<Self> {
        let (numbers, suffix) = text.split_once('.')?;
        let mut numbers = numbers.split('-').map(|it| u32::from_str_radix(it, 16).ok());
        let range = RangeId { term: numbers.next()??, sequence: numbers.next()?? };
        let (kind, _) = ObjectKind::ALL.into_iter().find(|it| it.1 == suffix)?;
        Some(range.object(kind, numbers.next()??)).filter(|name| name.to_string() == text)
    }
}
