//! Messages of a command that runs for a long time, without repetition.

use std::{
    collections::{BTreeMap, HashMap},
    sync::Mutex,
    time::{Duration, Instant},
};

use millrace_engine::text::escape_controls;

use super::{budget::lock, checkpoints::Key};

/// A cause is reported once in this time, and so are at most this many causes.
const QUIET: Duration = Duration::from_secs(60);
const CAUSES_MAX: usize = 100;

/// Prints a line that may have a broker's text on standard error.
pub(crate) fn warn(text: &str) {
    millrace_engine::notice!("millrace: {}", escape_controls(text));
}

/// Reports errors that are retried.
#[derive(Debug, Default)]
pub(crate) struct Retries(Mutex<HashMap<String, Instant>>);

impl Retries {
    /// Says that `action` failed, unless the same cause was reported recently.
    pub(crate) fn report(&self, action: &str, cause: &impl ToString) {
        let (mut reported, cause) = (lock(&self.0), cause.to_string());
        reported.retain(|_, at| at.elapsed() < QUIET);
        if reported.len() < CAUSES_MAX && !reported.contains_key(&cause) {
            warn(&format!("cannot {action}, trying again: {cause}"));
            reported.insert(cause, Instant::now());
        }
    }
}

/// Joins the neighbouring partitions of a topic that have the same text, and names them.
pub(crate) fn grouped(texts: &BTreeMap<Key, String>) -> Vec<(String, &str)> {
    let texts = Vec::from_iter(texts);
    let runs = texts.chunk_by(|(a, x), (b, y)| a.0 == b.0 && a.1 + 1 == b.1 && x == y);
    Vec::from_iter(runs.map(|run| {
        let ((topic, first), text) = run[0];
        let name = match run {
            [_, .., ((_, last), _)] => format!("{topic}-{first} to {topic}-{last}"),
            _ => format!("{topic}-{first}"),
        };
        (name, text.as_str())
    }))
}

/// `1 topic` or `2 topics`.
pub(crate) fn counted(count: impl ToString, noun: &str) -> String {
    let count = count.to_string();
    format!("{count} {noun}{}", if count == "1" { "" } else { "s" })
}
