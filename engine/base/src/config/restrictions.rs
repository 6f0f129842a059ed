//! The settings of one node that restrict what the whole cluster may do.
//!
//! Any node plans admin commands, and none can read another's file. So a member publishes these
//! restrictions in one of its own dynamic settings.

use std::path::{self, Path};

use super::{BrokerConfig, ConfigError, definition::split_list};

pub(super) const CORDONED: &str = "cordoned.log.dirs";

/// The setting in which a member publishes its restrictions.
pub const RESTRICTIONS: &str = "millrace.node.restrictions";

/// What the settings of a node forbid.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Restriction {
    /// New replicas on this broker, because all of its log directories are cordoned.
    Cordoned,
    /// The deletion of topics, by `delete.topic.enable=false`.
    NoTopicDeletion,
}

impl Restriction {
    /// Its item in [`RESTRICTIONS`].
    pub fn name(self) -> &'static str {
        match self {
            Self::Cordoned => "cordoned",
            Self::NoTopicDeletion => "no-topic-deletion",
        }
    }
}

impl BrokerConfig {
    /// Whether `cordoned.log.dirs` keeps new partitions out of this log directory.
    #[must_use]
    pub fn is_cordoned(&self, directory: &Path) -> bool {
        let Some(text) = self.given_texts().get(CORDONED) else { return false };
        split_list(text).iter().any(|entry| names(entry, directory))
    }

    #[doc(hidden)]
    pub fn has_restriction(&self, restriction: Restriction) -> bool {
        match restriction {
            Restriction::Cordoned => self.log_dirs.iter().all(|it| self.is_cordoned(it)),
            Restriction::NoTopicDeletion => !self.delete_topic_enable,
        }
    }

    /// The value that [`RESTRICTIONS`] must have for this node, if it needs one.
    pub fn restrictions(&self) -> Option<String> {
        let all = [Restriction::Cordoned, Restriction::NoTopicDeletion].into_iter();
        let own = Vec::from_iter(all.filter(|it| self.has_restriction(*it)).map(Restriction::name));
        (!own.is_empty()).then(|| own.join(","))
    }

    /// Checks a new value of `cordoned.log.dirs`. A misspelled entry would cordon nothing.
    pub(super) fn check_cordoned(&self, text: &str) -> Result<(), ConfigError> {
        let is_known = |entry: &str| self.log_dirs.iter().any(|it| names(entry, it));
        match split_list(text).iter().find(|it| !it.is_empty() && !is_known(it)) {
            Some(entry) => Err(ConfigError::new(
                CORDONED,
                format!("{CORDONED}: {entry:?} is not in log.dirs; list those paths, or *"),
            )),
            None => Ok(()),
        }
    }
}

/// Whether an entry of `cordoned.log.dirs` means `directory`. Tools show absolute paths.
fn names(entry: &str, directory: &Path) -> bool {
    entry == "*" || path::absolute(entry).is_ok_and(|it| path::absolute(directory).ok() == Some(it))
}
