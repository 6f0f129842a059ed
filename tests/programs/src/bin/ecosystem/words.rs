//! The text that all programs are given, and what each is to make of it.
//!
//! Owns the topics and the expectations. Results are lines, those of tables "key value" in the
//! order of the keys, so that one comparison does for all.

use std::collections::BTreeMap;

/// All topics of a run, with their partitions.
pub(crate) const TOPICS: [(&str, i32); 5] =
    [(LINES_TOPIC, 2), (COLOURS_TOPIC, 2), ("counts", 2), ("painted", 2), ("shipped", 1)];

/// Where the text is, one record a line.
pub(crate) const LINES_TOPIC: &str = "lines";
/// Where colours are by their words.
pub(crate) const COLOURS_TOPIC: &str = "colours";

/// The text; also in the file `lines.txt`.
pub(crate) const LINES: [&str; 7] = [
    "the quick brown fox jumps over the lazy dog",
    "the dog sleeps on",
    "a fox needs no bridge over a ditch",
    "no dog ever read a log",
    "the log keeps what the fox said",
    "what the dog said is late",
    "the end",
];

/// Colours of some of its words.
pub(crate) const COLOURS: [(&str, &str); 2] = [("dog", "black"), ("fox", "red")];

/// Between two lines: three of them are in a minute.
const LINE_MS: i64 = 20_000;
const MINUTE_MS: i64 = 60_000;

/// Where a program leaves something.
#[derive(Clone, Copy, Debug)]
pub(crate) enum Source {
    /// A topic of which only the last value of each key counts.
    Table(&'static str),
    /// A topic of values in their order.
    Topic(&'static str),
    /// A file in the folder of the run.
    File(&'static str),
}

/// What is to be where.
pub(crate) type Wanted = Vec<(Source, Vec<String>)>;

/// The lines with their times in ms, the first at `start_ms`.
pub(crate) fn timed(start_ms: i64) -> impl Iterator<Item = (i64, &'static str)> {
    (0..).zip(LINES).map(move |(number, line): (i64, _)| (start_ms + number * LINE_MS, line))
}

/// How often each word is there.
pub(crate) fn counts(_start_ms: i64) -> Wanted {
    let words = LINES.into_iter().flat_map(|line| line.split(' ')).map(str::to_owned);
    vec![(Source::Table("counts"), tally(words))]
}

/// The same by minute, and the words that have a colour with it; `start_ms` begins a minute.
pub(crate) fn counts_by_minute_and_colours(start_ms: i64) -> Wanted {
    let words = timed(start_ms).flat_map(|(time_ms, line)| {
        let minute_ms = time_ms - time_ms % MINUTE_MS;
        line.split(' ').map(move |word| format!("{word}@{minute_ms}"))
    });
    let painted = COLOURS.map(|(word, colour)| format!("{word} {colour} {word}"));
    vec![(Source::Table("counts"), tally(words)), (Source::Table("painted"), painted.to_vec())]
}

/// The lines of the file, each as a record.
pub(crate) fn shipped(_start_ms: i64) -> Wanted {
    vec![(Source::Topic("shipped"), LINES.map(str::to_owned).to_vec())]
}

/// The same, and a file made of those records.
pub(crate) fn shipped_and_copied(start_ms: i64) -> Wanted {
    let copy = (Source::File("copy.txt"), LINES.map(str::to_owned).to_vec());
    [shipped(start_ms), vec![copy]].concat()
}

/// Nothing but that the program ends well.
pub(crate) fn nothing(_start_ms: i64) -> Wanted {
    Vec::new()
}

/// Each word with its number, in the order of the words.
fn tally(words: impl Iterator<Item = String>) -> Vec<String> {
    let mut counts = BTreeMap::new();
    for word in words {
        *counts.entry(word).or_insert(0) += 1;
    }
    counts.into_iter().map(|(word, count)| format!("{word} {count}")).collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    fn lines_of(wanted: &[(Source, Vec<String>)], name: &str) -> Vec<String> {
        let found = wanted.iter().find(|(source, _)| format!("{source:?}").contains(name));
        found.map(|(_, lines)| lines.clone()).expect("it is wanted")
    }

    #[test]
    fn words_are_counted_altogether_and_by_minute() {
        let all = lines_of(&counts(0), "counts");
        assert!(all.contains(&"dog 4".to_owned()) && all.contains(&"the 7".to_owned()), "{all:?}");
        let wanted = counts_by_minute_and_colours(120_000);
        let by_minute = lines_of(&wanted, "counts");
        for line in ["dog@120000 2", "fox@120000 2", "dog@180000 2", "end@240000 1"] {
            assert!(by_minute.contains(&line.to_owned()), "{line}: {by_minute:?}");
        }
        assert_eq!(lines_of(&wanted, "painted"), ["dog black dog", "fox red fox"]);
    }
}
