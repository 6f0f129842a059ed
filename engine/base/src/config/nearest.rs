//! Finds the known name that a mistyped one most likely meant.

/// The candidate nearest to `word` by edit distance, unless all are too far off to be meant.
pub fn nearest<'a>(word: &str, candidates: impl Iterator<Item = &'a str>) -> Option<&'a str> {
    // A third of the letters wrong is a typing error; more is another word.
    let limit = (word.len() / 3).max(2);
    candidates
        // A very long word has no candidate, and so costs nothing.
        .filter(|candidate| candidate.len().abs_diff(word.len()) <= limit)
        .map(|candidate| (strsim::levenshtein(word, candidate), candidate))
        .filter(|(distance, _)| *distance <= limit)
        .min()
        .map(|(_, candidate)| candidate)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn meant_or_not() {
        let known = ["retention.ms", "retention.bytes", "segment.ms"];
        assert_eq!(nearest("retentoin.ms", known.into_iter()), Some("retention.ms"));
        assert_eq!(nearest("retention.byte", known.into_iter()), Some("retention.bytes"));
        assert_eq!(nearest("colour", known.into_iter()), None);
    }
}
