//! Which topics a regular expression stands for.
//!
//! Looking takes time where there are many topics, so a group asks for it, goes on with what it
//! knows, and is told later. The syntax is that of RE2, as in Kafka: linear time, whatever the
//! expression. To compile one takes up to some milliseconds, so that is done elsewhere as well.

use std::{collections::BTreeSet, sync::Arc};

use regex::bytes::{Regex, RegexBuilder};

use super::{
    super::{
        call::Refusal,
        context::Context,
        memory::names_bytes,
        record::{
            Record,
            consumer::{Matches, Part, record},
        },
        topics::Topics,
    },
    Group, Matched,
    work::Work,
};
use crate::{
    acl::Identity,
    limits::{
        GROUP_EXPRESSION_BYTES_MAX, GROUP_EXPRESSION_PROGRAM_BYTES_MAX, GROUP_FOUND_BYTES_MAX,
    },
};

/// The least time between two looks of a group, and the most where topics may have changed hands.
const PAUSE_MS: u64 = 10_000;
const REFRESH_MS: u64 = 600_000;

/// The regular expressions of a group and the topics among which to look.
#[derive(Clone, Debug)]
pub struct Search {
    group: String,
    expressions: BTreeSet<String>,
    topics: Arc<dyn Topics>,
    /// As in Kafka, the ACLs of the member whose heartbeat began it apply to the whole group.
    identity: Option<Box<Identity>>,
    /// When it began, in ms since the Unix epoch.
    timestamp_ms: i64,
}

/// What a [`Search`] has found.
#[derive(Clone, Debug)]
pub struct Found {
    pub(super) group: String,
    matched: Vec<Match>,
}

/// What one expression stands for.
#[derive(Clone, Debug)]
struct Match {
    text: String,
    matches: Arc<Matches>,
    /// That says so.
    record: Record,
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
pub fn check_expression(text: &str) -> Result<(), Refusal> {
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

impl Group {
    /// Has the members' expressions looked up if there is a reason to.
    pub(super) fn search(&mut self, identity: Option<Box<Identity>>, context: &mut Context<'_>) {
        let now_ms = context.now.monotonic_ms;
        let passed_ms = self.searched_at_ms.map_or(u64::MAX, |at_ms| now_ms.saturating_sub(at_ms));
        let Some(topics) = context.view.topics() else { return };
        let versions = (context.view.newest_version(), self.tally.version());
        let is_same = self.sought == Some(versions) && passed_ms <= REFRESH_MS;
        if self.is_searching || passed_ms <= PAUSE_MS || is_same {
            return;
        }
        let newest = i64::try_from(context.view.newest_version()).unwrap_or(i64::MAX);
        let is_due = |text: &&str| {
            let matched = self.matches.get(*text);
            passed_ms > REFRESH_MS || matched.is_none_or(|known| known.matches.version < newest)
        };
        let due = self.tally.expressions().map(|(text, _)| text).filter(is_due);
        let expressions: BTreeSet<String> = due.map(str::to_owned).collect();
        if expressions.is_empty() {
            self.sought = Some(versions);
            return;
        }
        let (group, topics) = (self.members.group().to_owned(), topics.clone());
        let search =
            Search { group, expressions, topics, identity, timestamp_ms: context.now.wall_ms };
        context.out.work.push(Work::Search(search));
        (self.is_searching, self.searched_at_ms) = (true, Some(now_ms));
    }

    /// Takes what was found.
    pub(super) fn take_found(&mut self, found: Found, context: &mut Context<'_>) {
        self.is_searching = false;
        let mut is_news = false;
        for Match { text, matches, record } in found.matched {
            let is_too_long = record.bytes() > context.settings.record_bytes_max;
            let is_wanted = self.tally.has_expression(&text);
            if !is_wanted || is_too_long || !self.has_capacity_for(&text, &matches, context) {
                // The group goes on with what it knows.
                continue;
            }
            let had = self.matches.get(&text).map(|matched| &matched.matches.topics);
            is_news |= had.map_or(!matches.topics.is_empty(), |had| *had != matches.topics);
            context.out.records.push(record);
            let matched = Matched::new(context.memory, self.members.group(), &text, matches);
            self.matches.insert(text, matched);
            self.cached_summary = None;
        }
        self.follow_topics(is_news, context);
    }
}
