//! The names under which records are kept that a broker could neither serve nor safely delete.

use super::{journal::is_journal_name, names::name_aside};

/// Why records were set aside.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Reason {
    /// The metadata has no such partition on this broker.
    Stray,
    /// A corrupt replica was replaced by a copy from its leader.
    Corrupt,
    /// A replica had records that its leader or the bucket lacks.
    Diverged,
    /// Recovery found intact batches after an invalid one.
    Truncated,
    /// A journal had records that could not be written to their segment.
    Unreplayed,
}

impl Reason {
    const ALL: [Self; 5] =
        [Self::Stray, Self::Corrupt, Self::Diverged, Self::Truncated, Self::Unreplayed];

    /// The word that ends the name.
    #[must_use]
    pub fn word(self) -> &'static str {
        match self {
            Self::Stray => "stray",
            Self::Corrupt => "corrupt",
            Self::Diverged => "diverged",
            Self::Truncated => "truncated",
            Self::Unreplayed => "unreplayed",
        }
    }

    /// The name of a directory for records of the partition `name`. `id` tells several apart.
    pub(crate) fn directory_name(self, name: &str, id: u64) -> String {
        let name = name_aside(name, &format!(".{id:016x}-{}", self.word()));
        assert_eq!(Self::parse(&name).map(|it| it.0), Some(self), "the tools will find it");
        name
    }

    /// The reason in the name of an entry of a log directory, and the partition's name. A whole
    /// journal file has no partition.
    pub(crate) fn parse(name: &str) -> Option<(Self, Option<&str>)> {
        let reason = Self::ALL.into_iter().find(|it| name.ends_with(it.word()))?;
        let rest = name.strip_suffix(reason.word())?.strip_suffix('-')?;
        if is_journal_name(rest) {
            return Some((reason, None));
        }
        let (partition, id) = rest.rsplit_once('.')?;
        let is_id = matches!(id.len(), 16 | 32) && id.bytes().all(|it| it.is_ascii_hexdigit());
        is_id.then_some((reason, Some(partition)))
    }
}
