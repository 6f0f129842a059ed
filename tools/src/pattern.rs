//! Names of topics as Kafka's tools take them: one, or all that a regular expression matches.

use std::{collections::BTreeSet, str::FromStr};

use millrace_net::client::admin::Admin;
use regex::Regex;

use crate::failure::{Failure, Outcome};

/// One topic, or some.
#[derive(Clone, Debug)]
pub(crate) enum Pattern {
    /// The topic of this name.
    Name(String),
    /// All topics whose whole name matches.
    Expression(String, Regex),
}

impl FromStr for Pattern {
    type Err = String;

    /// A dot stands for itself unless there is more: for Kafka's tools `a.b` also names `a-b`, and
    /// they delete both.
    fn from_str(text: &str) -> Result<Self, String> {
        let is_of_a_name = |letter: char| letter.is_ascii_alphanumeric() || "._-".contains(letter);
        if text.chars().all(is_of_a_name) {
            return Ok(Self::Name(text.to_owned()));
        }
        // By itself first: `a)|(b` makes sense in parentheses only.
        Regex::new(text)
            .and_then(|_| Regex::new(&format!(r"\A(?:{text})\z")))
            .map(|expression| Self::Expression(text.to_owned(), expression))
            .map_err(|_| {
                "expected a topic name or a regular expression such as orders.*".to_owned()
            })
    }
}

impl Pattern {
    /// Whether it stands for the topic of this name.
    pub(crate) fn takes(&self, topic: &str) -> bool {
        match self {
            Self::Name(name) => name == topic,
            Self::Expression(_, expression) => expression.is_match(topic),
        }
    }
}

/// The names that `patterns` stand for. One that is given as such is among them whether there is
/// such a topic or not; an expression that matches none is an error, unless `may_be_none`.
pub(crate) fn resolve(
    admin: &mut Admin,
    patterns: &[Pattern],
    may_be_none: bool,
) -> Outcome<BTreeSet<String>> {
    let (mut names, mut known) = (BTreeSet::new(), None);
    for pattern in patterns {
        let text = match pattern {
            Pattern::Name(name) => {
                names.insert(name.clone());
                continue;
            }
            Pattern::Expression(text, _) => text,
        };
        if known.is_none() {
            known = Some(admin.metadata(None)?.topics);
        }
        let all = known.iter().flat_map(|topics| topics.keys());
        let matching: Vec<&String> = all.filter(|name| pattern.takes(name)).collect();
        if matching.is_empty() && !may_be_none {
            return Err(Failure::line(format!("--topic {text} matches no topic")));
        }
        names.extend(matching.into_iter().cloned());
    }
    Ok(names)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_name_is_itself_and_an_expression_matches_whole_names() {
        let taken = |text: &str| {
            let pattern: Pattern = text.parse().expect("a pattern");
            ["a.b", "a-b", "xa.b"].map(|topic| pattern.takes(topic))
        };
        assert_eq!(taken("a.b"), [true, false, false]);
        assert_eq!(taken("a.*"), [true, true, false]);
        assert_eq!(taken("a-b|xa.b"), [false, true, true]);
        assert!("a)|(b".parse::<Pattern>().is_err());
    }
}
