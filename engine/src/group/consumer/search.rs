//! When a group has its regular expressions resolved, and what it does with the result.

use std::collections::BTreeSet;

use super::{
    super::{
        context::Context,
        work::{
            Done, Work,
            search::{Found, Match, Search},
        },
    },
    Group, Matched,
};
use crate::acl::Identity;

/// The least time between two looks of a group, and the most where topics may have changed hands.
const PAUSE_MS: u64 = 10_000;
const REFRESH_MS: u64 = 600_000;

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

    /// Takes an answer. Members hear of it with their next heartbeats.
    pub(in super::super) fn take(&mut self, done: Done, context: &mut Context<'_>) {
        match done {
            Done::Assigned(assigned) => self.take_assigned(assigned, context),
            Done::Found(found) => self.take_found(found, context),
        }
    }

    /// Takes what was found.
    fn take_found(&mut self, found: Found, context: &mut Context<'_>) {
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
