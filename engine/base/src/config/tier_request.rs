//! The value of `millrace.tier.restore`, with which `millrace tier` gives the brokers a task.
//!
//! It is `[WORD+WORD:]ID[,TOPIC...]`. Release 0.3.0 knows no words, and refuses a value with any.

use std::fmt;

/// What the brokers are to do.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub enum TierAction {
    /// Fill an empty cluster from a backup, without the listed topics.
    #[default]
    Restore,
    /// Add only the listed topics of a backup.
    RestoreOnly,
    /// Make this cluster the owner of its folders again.
    TakeBack,
    /// Forget all folders, and upload the local logs into new ones.
    StartOver,
}

const ACTIONS: [(TierAction, &str); 3] = [
    (TierAction::RestoreOnly, "only"),
    (TierAction::TakeBack, "take-back"),
    (TierAction::StartOver, "start-over"),
];

const OPTIONS: [&str; 3] = ["read-only", "take-over", "fall-back"];

/// A task for the brokers.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct TierRequest {
    /// What to do.
    pub action: TierAction,
    /// The ID of the backup to restore, or else of this cluster's own backup before the task.
    pub backup: String,
    /// The topics that the action names.
    pub topics: Vec<String>,
    /// Whether a restore leaves the bucket as it is.
    pub is_read_only: bool,
    /// Whether a restore may take the bucket from a running cluster.
    pub takes_over: bool,
    /// Whether a restore may give up records whose objects are missing or corrupt.
    pub falls_back: bool,
}

impl TierRequest {
    /// The inverse of `Display`. `None` if it has an unknown word.
    #[must_use]
    pub fn parse(value: &str) -> Option<Self> {
        let (words, names) = value.split_once(':').unwrap_or(("", value));
        let mut words: Vec<_> = words.split('+').filter(|word| !word.is_empty()).collect();
        let mut take = |word: &str| words.extract_if(.., |it| *it == word).count() > 0;
        let [is_read_only, takes_over, falls_back] = OPTIONS.map(&mut take);
        let action = ACTIONS.into_iter().find(|(_, word)| take(word)).unwrap_or_default().0;
        let mut names = names.split(',').map(|name| name.trim().to_owned());
        let (backup, topics) = (names.next()?, names.collect());
        words.is_empty().then_some(Self {
            action,
            backup,
            topics,
            is_read_only,
            takes_over,
            falls_back,
        })
    }

    /// Whether a restore brings this topic of the backup.
    #[must_use]
    pub fn includes(&self, topic: &str) -> bool {
        self.topics.iter().any(|it| it == topic) == (self.action == TierAction::RestoreOnly)
    }
}

impl fmt::Display for TierRequest {
    fn fmt(&self, out: &mut fmt::Formatter<'_>) -> fmt::Result {
        let action = ACTIONS.into_iter().filter(|it| it.0 == self.action).map(|it| it.1);
        let options =
            OPTIONS.into_iter().zip([self.is_read_only, self.takes_over, self.falls_back]);
        let words: Vec<_> = action.chain(options.filter(|it| it.1).map(|it| it.0)).collect();
        if !words.is_empty() {
            write!(out, "{}:", words.join("+"))?;
        }
        out.write_str(&self.backup)?;
        self.topics.iter().try_for_each(|topic| write!(out, ",{topic}"))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_request_survives_its_text_and_an_unknown_word_is_refused() {
        for text in ["07", "07,a,b", "only+read-only+fall-back:07,a", "take-back:07"] {
            assert_eq!(TierRequest::parse(text).expect("it is valid").to_string(), text);
        }
        assert_eq!(["later:07", "only+take-back:07"].map(TierRequest::parse), [None, None]);
    }
}
