//! Differences that are meant to be, each with its reason: `tests/compatibility/differences.tsv`.
//!
//! The list only shrinks: a line that no answer differs by any more is as wrong as a difference
//! without a line.

use std::fs;

use millrace_tests::{install::Outcome, pattern::matches};

/// Names the columns, in the first line.
const HEADING: &str = "call\tfield\treason";

/// One line of the list.
#[derive(Debug)]
struct Line {
    /// Patterns of names of calls and of paths of fields; `*` stands for anything.
    call: String,
    field: String,
    /// Why this may differ.
    reason: String,
    /// Whether anything did.
    is_met: bool,
}

/// The whole list, and what of it was found true so far.
#[derive(Debug, Default)]
pub(crate) struct Accepted {
    lines: Vec<Line>,
}

impl Accepted {
    /// Reads the list of this repository.
    ///
    /// # Errors
    /// It cannot be read, or a line lacks a pattern or its reason.
    pub(crate) fn read() -> Outcome<Self> {
        let file = millrace_tests::folder().join("compatibility/differences.tsv");
        let text = fs::read_to_string(&file)?;
        Self::parse(&text).map_err(|error| format!("{}: {error}", file.display()).into())
    }

    /// Reads a list.
    ///
    /// # Errors
    /// A line lacks a pattern or its reason; the text says which.
    pub(crate) fn parse(text: &str) -> Result<Self, String> {
        let mut lines = text.lines();
        if lines.next() != Some(HEADING) {
            return Err(format!("the first line is not '{HEADING}'"));
        }
        let line = |line: &str| match line.split('\t').collect::<Vec<_>>()[..] {
            [call, field, reason] if !call.is_empty() && !reason.is_empty() => {
                let [call, field, reason] = [call, field, reason].map(str::to_owned);
                Ok(Line { call, field, reason, is_met: false })
            }
            _ => Err(format!("not a call, a field and a reason: {line}")),
        };
        Ok(Self { lines: lines.map(line).collect::<Result<_, _>>()? })
    }

    /// Why this field of that call's answer may differ, if it may.
    pub(crate) fn reason(&mut self, call: &str, field: &str) -> Option<&str> {
        let mut reason = None;
        for line in &mut self.lines {
            if matches(&line.call, call) && matches(&line.field, field) {
                line.is_met = true;
                reason = reason.or(Some(&*line.reason));
            }
        }
        reason
    }

    /// The lines that nothing differed by, as they stand in the list.
    pub(crate) fn unmet(&self) -> impl Iterator<Item = String> {
        let unmet = self.lines.iter().filter(|line| !line.is_met);
        unmet.map(|line| format!("{}\t{}\t{}", line.call, line.field, line.reason))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn what_differs_no_longer_is_told() {
        let text = format!("{HEADING}\ntopics/*\terror_code\tone\n*\t*message\ttwo\n");
        let mut accepted = Accepted::parse(&text).expect("a list");
        assert_eq!(accepted.reason("topics/create v7", "error_code"), Some("one"));
        assert_eq!(accepted.reason("groups/join v7", "error_code"), None);
        assert_eq!(accepted.unmet().collect::<Vec<_>>(), ["*\t*message\ttwo"]);
        assert_eq!(accepted.reason("groups/join v7", "error_message"), Some("two"));
        assert_eq!(accepted.unmet().count(), 0);
    }

    #[test]
    fn a_line_without_a_reason_is_refused() {
        for line in ["a\tb", "a\tb\t", "\tb\tc", "a\tb\tc\td", ""] {
            assert!(Accepted::parse(&format!("{HEADING}\n{line}\n")).is_err(), "{line}");
        }
        assert!(Accepted::parse("").is_err());
    }

    #[test]
    fn the_list_of_this_repository_can_be_read() {
        Accepted::read().expect("a list");
    }
}
