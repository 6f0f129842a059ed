//! Which topics a mirror command works on.

use clap::Args;

use crate::{
    failure::{Failure, Outcome},
    pattern::Pattern,
};

/// Topics that hold the state of one cluster, and mean nothing in another.
const INTERNAL: [&str; 7] = [
    "__consumer_offsets",
    "__transaction_state",
    "__share_group_state",
    "__cluster_metadata",
    "__remote_log_metadata",
    "__millrace_mirror",
    "__millrace_audit",
];

/// How the names start of topics in which a vendor keeps the state of one cluster. The topics of
/// ksqlDB start with `_confluent-ksql-`, and belong to its users.
const VENDORS: [&str; 8] = [
    "__amazon_msk_",
    "_confluent",
    "__CruiseControlMetrics",
    "__KafkaCruiseControl",
    "__redpanda",
    "_redpanda.",
    "__strimzi",
    "strimzi.cruisecontrol.",
];

/// The error for a selection that matches nothing.
pub(crate) const NO_TOPIC: &str = "no topic is selected; check --from, --include and --exclude";

/// The flags that select topics.
#[derive(Clone, Debug, Args)]
pub(crate) struct TopicFlags {
    /// Topic to work on; repeat it for several [default: all except internal and vendors' topics]
    #[arg(long, value_name = "NAME", value_delimiter = ',')]
    topic: Vec<String>,
    /// Work on the topics whose whole name matches this regular expression
    #[arg(long, value_name = "REGEX")]
    include: Option<Pattern>,
    /// Leave out the topics whose whole name matches this regular expression
    #[arg(long, value_name = "REGEX")]
    exclude: Option<Pattern>,
}

impl TopicFlags {
    /// Fails if `--topic` names a topic that cannot be selected.
    pub(crate) fn selection(&self) -> Outcome<Selection> {
        let selection = Selection {
            takes_all: self.topic.is_empty() && self.include.is_none(),
            takes_vendors: false,
            named: self.topic.clone(),
            include: self.include.clone(),
            exclude: self.exclude.clone(),
        };
        let Some(name) = self.topic.iter().find(|name| !selection.contains(name)) else {
            return Ok(selection);
        };
        Err(Failure::line(if INTERNAL.contains(&name.as_str()) {
            format!("--topic {name}: an internal topic cannot be mirrored")
        } else {
            format!("--topic {name} also matches --exclude; remove one of the two")
        }))
    }
}

/// A set of topic names, including those of topics that do not exist yet.
#[derive(Clone, Debug)]
pub(crate) struct Selection {
    takes_all: bool,
    /// Whether `takes_all` includes vendors' topics.
    takes_vendors: bool,
    named: Vec<String>,
    include: Option<Pattern>,
    exclude: Option<Pattern>,
}

impl Selection {
    /// Exactly these topics.
    pub(crate) fn of(names: impl IntoIterator<Item = impl AsRef<str>>) -> Self {
        let named = names.into_iter().map(|name| name.as_ref().to_owned()).collect();
        Self { takes_all: false, takes_vendors: false, named, include: None, exclude: None }
    }

    /// The same, but without leaving out vendors' topics.
    pub(crate) fn with_vendors(&self) -> Self {
        Self { takes_vendors: true, ..self.clone() }
    }

    /// Whether `topic` is selected. An internal topic never is.
    pub(crate) fn contains(&self, topic: &str) -> bool {
        let matches = |it: &Option<Pattern>| it.as_ref().is_some_and(|it| it.takes(topic));
        let is_vendors = VENDORS.iter().any(|it| topic.starts_with(it))
            && !topic.starts_with("_confluent-ksql-");
        let is_default = self.takes_all && (self.takes_vendors || !is_vendors);
        (is_default || matches(&self.include) || self.named.iter().any(|name| name == topic))
            && !matches(&self.exclude)
            && !INTERNAL.contains(&topic)
    }

    /// The topics that are selected by name, and so must exist.
    pub(crate) fn named(&self) -> &[String] {
        &self.named
    }
}
