//! What kind of load a scenario is: the questions that its fields alone answer.

use std::{collections::BTreeSet, time::Duration};

use super::{
    choices::{Assignment, BatchAs, Driver, Mode},
    delay::END_S,
    fields::Scenario,
};
use crate::{queue, result::Activity};

/// The names in a list with commas.
pub(super) fn names(list: &str) -> impl Iterator<Item = &str> {
    list.split(',').map(str::trim).filter(|it| !it.is_empty())
}

impl Scenario {
    /// When the load ends, since its start.
    #[must_use]
    pub fn end(&self) -> Duration {
        self.warmup().saturating_add(Duration::from_secs(self.duration_s))
    }

    /// When the measurement begins, since the start of the load.
    pub(crate) fn warmup(&self) -> Duration {
        Duration::from_secs(self.warmup_s)
    }

    /// Whether the load is given up if it overruns. Only an undisturbed schedule has a time by
    /// which all records are due at the consumers.
    #[must_use]
    pub fn is_bounded(&self) -> bool {
        self.max_overrun_ms > 0
            && self.mode == Mode::Paced
            && self.faults.is_empty()
            && self.consumer_delay_s == 0
            && !self.has_application()
    }

    /// Whether it is to be given up at this time since its start.
    pub(crate) fn is_overrun(&self, at: Duration) -> bool {
        let allowed = Duration::from_millis(self.max_overrun_ms.saturating_add(self.linger_ms));
        self.is_bounded() && at >= self.end().saturating_add(allowed)
    }

    /// Whether the values come from a file, a topic, a template or a schema.
    pub(crate) fn has_samples(&self) -> bool {
        !self.payload_file.is_empty() || !self.payload_topic.is_empty() || self.has_own_values()
    }

    /// Whether each subscription is a consumer group.
    pub(crate) fn joins_groups(&self) -> bool {
        self.assignment == Assignment::Group && self.consumers > 0 && !self.is_queue()
    }

    /// Whether each subscription is a share group.
    pub(crate) fn is_queue(&self) -> bool {
        queue::is_wanted(&self.consumer_property)
    }

    /// Whether the consumers start after the producers have finished.
    pub(crate) fn has_backlog(&self) -> bool {
        self.consumer_delay_s == END_S
    }

    /// Whether the clients send copies of one batch, with many connections on each thread.
    pub(crate) fn is_shaped(&self) -> bool {
        self.batch_records > 0
    }

    /// Whether the producers send in transactions.
    pub(crate) fn has_transactions(&self) -> bool {
        self.transaction_records > 0 || self.transaction_duration_ms > 0
    }

    /// The scheduled events that are not faults of nodes.
    pub(crate) fn activities(&self) -> impl Iterator<Item = Activity> {
        self.faults.iter().filter_map(|it| Some(it.activity()?.0))
    }

    /// Whether there is such an event. The scenario then runs on any target, and skips what that
    /// target cannot do.
    pub(crate) fn has_activities(&self) -> bool {
        self.activities().next().is_some()
    }

    /// The client that runs the load, or that the native driver imitates.
    #[must_use]
    pub fn client(&self) -> BatchAs {
        match self.driver {
            Driver::Native => self.batch_as,
            Driver::Java => BatchAs::Java,
            Driver::Librdkafka => BatchAs::Librdkafka,
        }
    }

    /// Whether the load measures an application, by its replies or by its group.
    pub(crate) fn has_application(&self) -> bool {
        !self.reply_topic.is_empty() || !self.watch_group.is_empty()
    }

    /// Whether the records hold only what the user has asked for, so that they have no stamp.
    #[must_use]
    pub fn has_own_records(&self) -> bool {
        self.has_application()
            || self.has_own_values()
            || self.has_own_keys()
            || !self.csv_file.is_empty()
    }

    /// Whether nothing shows when records arrive: `acks=0`, and no consumer reads along.
    pub(crate) fn is_untimed(&self) -> bool {
        self.acks == "0" && (self.consumers == 0 || self.has_backlog() || self.has_own_records())
    }

    /// Whether the values come from a template or a schema.
    pub(crate) fn has_own_values(&self) -> bool {
        !self.value_template.is_empty() || self.has_schema()
    }

    /// The same for the keys.
    pub(crate) fn has_own_keys(&self) -> bool {
        !self.key_template.is_empty() || self.has_key_schema()
    }

    /// Whether the values have a schema, from a registry or a file.
    pub(crate) fn has_schema(&self) -> bool {
        !self.schema.is_empty() || !self.schema_file.is_empty()
    }

    /// The same for the keys.
    pub(crate) fn has_key_schema(&self) -> bool {
        !self.key_schema.is_empty() || !self.key_schema_file.is_empty()
    }

    /// Whether the topics must exist, because an application reads and writes them. Replies from
    /// the load's own topic need no application.
    pub(crate) fn needs_existing_topics(&self) -> bool {
        !self.watch_group.is_empty()
            || self.has_reply_cluster()
            || self.reply_topics().iter().any(|it| *it != self.topic)
    }

    /// The topics that are read for replies, each once. The error topics are among them.
    pub(crate) fn reply_topics(&self) -> Vec<&str> {
        let mut seen = BTreeSet::new();
        let all = names(&self.reply_topic).chain(names(&self.error_topic));
        all.filter(|it| seen.insert(*it)).collect()
    }

    pub(crate) fn is_error_topic(&self, name: &str) -> bool {
        names(&self.error_topic).any(|it| it == name)
    }

    /// The flag that names one of the reply topics.
    pub(crate) fn reply_flag(&self, name: &str) -> &'static str {
        if self.is_error_topic(name) { "--error-topic" } else { "--reply-topic" }
    }

    /// Whether a reply can be an error.
    pub(crate) fn checks_replies(&self) -> bool {
        !self.expect.is_empty() || !self.error_topic.is_empty()
    }

    /// Whether the replies are on another cluster than the load's topics.
    #[must_use]
    pub fn has_reply_cluster(&self) -> bool {
        !self.reply_bootstrap_server.is_empty()
    }

    pub(crate) fn reply_timeout(&self) -> Duration {
        Duration::from_secs(self.reply_timeout_s)
    }
}
