//! The parts that a command could not read or change. It prints the rest, names them, and fails.

use std::fmt::Display;

use millrace_engine::{notice, text::escape_controls};
use millrace_net::client::{
    admin::{Listing, Quorum},
    cluster::TopicInfo,
};

use crate::failure::{Failure, Outcome};

/// The parts that the last line names.
const NAMED_MAX: usize = 10;

/// Each missing part, with its cause.
#[derive(Debug, Default)]
pub(crate) struct Gaps(Vec<(String, String)>);

impl Gaps {
    pub(crate) fn add(&mut self, part: impl Display, cause: impl Display) {
        let escaped = |text: String| escape_controls(&text).into_owned();
        self.0.push((escaped(part.to_string()), escaped(cause.to_string())));
    }

    pub(crate) fn add_partition(
        &mut self,
        (topic, index): &(impl Display, i32),
        cause: impl Display,
    ) {
        self.add(format_args!("{topic}-{index}"), cause);
    }

    /// Adds a topic for which the metadata has an error instead of partitions.
    pub(crate) fn check_topic(&mut self, topic: &TopicInfo) {
        if let Some(error) = topic.failure() {
            self.add(format_args!("topic {}", topic.name), error);
        }
    }

    /// Without a controller, dead brokers stay leaders in the metadata.
    pub(crate) fn check_quorum(&mut self, quorum: &Quorum) {
        if quorum.leader_id < 0 {
            let cause = "there is no controller, so the metadata may be outdated; check that most \
                         controllers are running and reachable";
            self.add("the current state", cause);
        }
    }

    /// The entries of a list of `what`, such as groups.
    pub(crate) fn listed<T>(&mut self, what: &str, listing: Listing<T>) -> Vec<T> {
        if let Some(error) = listing.gap {
            self.add(format_args!("some {what}"), error);
        }
        listing.entries
    }

    pub(crate) fn is_empty(&self) -> bool {
        self.0.is_empty()
    }

    /// Ends a command in which Kafka's tool accepts gaps. `printed` is the outcome of its output.
    pub(crate) fn finish(self, printed: Outcome) -> Outcome {
        if !self.outweighs(&printed) {
            return printed;
        }
        self.lines().for_each(|line| notice!("millrace: skipping {line}"));
        let parts = self.0.iter().take(NAMED_MAX).map(|(part, _)| part.as_str());
        let mut text = Vec::from_iter(parts).join(", ");
        if let Some(more @ 1..) = self.0.len().checked_sub(NAMED_MAX) {
            text += &format!(" and {more} more");
        }
        Err(Failure::Incomplete(format!("the result is incomplete; missing: {text}")))
    }

    /// As [`Gaps::finish`], but a script fails too, and one line has all causes.
    pub(crate) fn fail(self, printed: Outcome) -> Outcome {
        if self.is_empty() {
            return printed;
        }
        let unprinted = printed.err().filter(|it| !matches!(it, Failure::ReaderGone));
        let lines = self.lines().chain(unprinted.map(|it| it.to_string()));
        Err(Failure::line(Vec::from_iter(lines).join("; ")))
    }

    /// A reader that has gone is no failure, so it must not hide one.
    fn outweighs(&self, printed: &Outcome) -> bool {
        !self.is_empty() && matches!(printed, Ok(()) | Err(Failure::ReaderGone))
    }

    fn lines(&self) -> impl Iterator<Item = String> {
        self.0.iter().map(|(part, cause)| match cause.strip_prefix(part.as_str()) {
            Some(rest) if rest.starts_with([':', ' ']) => cause.clone(),
            _ => format!("{part}: {cause}"),
        })
    }
}
