//! The control records that end transactions. Their key is version and type, 16 bits each.

use super::Record;

/// What ends a transaction.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Marker {
    /// Its records do not count.
    Abort,
    /// They do.
    Commit,
}

impl Marker {
    /// What a record of a control batch says; `None` for those of other types.
    #[must_use]
    pub fn of(record: &Record<'_>) -> Option<Self> {
        match record.key? {
            [_, _, 0, 0, ..] => Some(Self::Abort),
            [_, _, 0, 1, ..] => Some(Self::Commit),
            _ => None,
        }
    }
}
