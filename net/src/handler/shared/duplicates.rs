//! Finds the entries that a request names more than once. Kafka rejects them as ambiguous.

use std::collections::BTreeSet;

use millrace_engine::types::lean::LeanCollect;

/// What is told of a topic that one request names more than once, in Kafka's words.
pub(in crate::handler) const TOPIC_NAMED_TWICE: &str = "Duplicate topic name.";

/// Those of `keys` that come more than once.
pub(in crate::handler) fn repeated<K: Ord + Clone>(
    keys: impl IntoIterator<Item = K>,
) -> BTreeSet<K> {
    let mut seen = BTreeSet::new();
    keys.into_iter().filter(|key| !seen.insert(key.clone())).collect_set()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_what_comes_again_is_repeated() {
        assert!(repeated(["a", "b", ""]).is_empty());
        assert_eq!(repeated(["a", "b", "a", "", "c", "a", ""]), BTreeSet::from(["", "a"]));
    }
}
