//! Which topics a regular expression stands for.
//!
//! Looking takes time where there are many topics, so a group asks for it, goes on with what it
//! knows, and is told later. The syntax is that of RE2, as in Kafka: linear time, whatever the
//! expression. To compile one takes up to some milliseconds, so that is done elsewhere as well.

use std::{collections::BTreeSet, sync::Arc};

use regex::bytes::{Regex, RegexBuilder};

use crate::{
    acl::Identity,
    group::{
        call::Refusal,
        memory::names_bytes,
        record::{
            Record,
            consumer::{Matches, Part, record},
        },
        topics::Topics,
    },
    limits::{
        GROUP_EXPRESSION_BYTES_MAX, GROUP_EXPRESSION_PROGRAM_BYTES_MAX, GROUP_FOUND_BYTES_MAX,
    },
};

/// The regular expressions of a group and the topics among which to look.
#[derive(Clone, Debug)]
pub struct Search {
    pub(in crate::group) group: String,
    pub(in crate::group) expressions: BTreeSet<String>,
    pub(in crate::group) topics: Arc<dyn Topics>,
    /// As in Kafka, the ACLs of the member whose heartbeat began it apply to the whole group.
    pub(in crate::group) identity: Option<Box<Identity>>,
    /// When it began, in ms since the Unix epoch.
    pub(in crate::group) timestamp_ms: i64,
}

/// What a [`Search`] has found.
#[derive(Clone, Debug)]
pub struct Found {
    pub(in crate::group) group: String,
    pub(in crate::group) matched: Vec<Match>,
}

/// What one expression stands for.
#[derive(Clone, Debug)]
pub(in crate::group) struct Match {
    pub(in crate::group) text: String,
    pub(in crate::group) matches: Arc<Matches>,
    /// That says so.
    pub(in crate::group) record: Record,
}

impl Search {
    /// Looks. What takes too much memory together is left for the next search.
    pub(super) fn run(self) -> Found {
        let mut all = self.topics.names();
        all.retain(|name| self.identity.as_ref().is_none_or(|it| self.topics.is_visible(name, it)));
        let look = |text: &str| -> BTreeSet<String> {
            let Ok(expression) = compile(text) else { return BTreeSet::new() };
            let is_match = |name: &&Arc<str>| expression.is_match(name.as_bytes());
            all.iter().filter(is_match).map(|name| name.to_string()).collect()
        };
        let version = i64::try_from(self.topics.version()).unwrap_or(i64::MAX);
        let (mut matched, mut room_bytes) = (Vec::new(), GROUP_FOUND_BYTES_MAX);
        for text in self.expressions {
            let topics = look(&text);
            let Some(left) = room_bytes.checked_sub(names_bytes(&topics)) else { break };
            room_bytes = left;
            let matches = Matches { topics, version, timestamp_ms: self.timestamp_ms };
            let part = Part::Expression(text.clone(), Some(matches.clone()));
            let record = record(&self.group, &part);
            matched.push(Match { text, matches: Arc::new(matches), record });
        }
        Found { group: self.group, matched }
    }
}

/// Checks a regular expression by which somebody wants to subscribe. That may take milliseconds, so
/// it is done before the coordinator hears of it: there, one that cannot be compiled stands for no
/// topic.
///
/// # Errors
/// `InvalidExpression`, with the reason.
pub(crate) fn check_expression(text: &str) -> Result<(), Refusal> {
    compile(text).map(drop)
}

/// A test of whole names against a regular expression. Building it may take milliseconds.
///
/// # Errors
/// `InvalidExpression`, with the reason.
pub fn matcher(text: &str) -> Result<impl Fn(&str) -> bool + Send + use<>, Refusal> {
    compile(text).map(|expression| move |name: &str| expression.is_match(name.as_bytes()))
}

/// An expression that matches whole names.
fn compile(text: &str) -> Result<Regex, Refusal> {
    let invalid = |reason: String| Refusal::InvalidExpression(reason);
    if text.len() > GROUP_EXPRESSION_BYTES_MAX {
        return Err(invalid(format!(
            "the expression is longer than {GROUP_EXPRESSION_BYTES_MAX} bytes"
        )));
    }
    let build = |text: &str, knows_unicode| {
        let mut builder = RegexBuilder::new(text);
        builder.size_limit(GROUP_EXPRESSION_PROGRAM_BYTES_MAX);
        builder.dfa_size_limit(GROUP_EXPRESSION_PROGRAM_BYTES_MAX);
        builder.unicode(knows_unicode).build()
    };
    // Names of topics are ASCII, so classes such as `\w` need no more, and are far smaller then.
    // Only who names a class of Unicode has it looked up.
    let plain = build(text, false);
    let knows_unicode = plain.is_err();
    plain
        .or_else(|_| build(text, true))
        .and_then(|_| build(&format!(r"\A(?:{text})\z"), knows_unicode))
        .map_err(|error| invalid(error.to_string()))
}
