//! Which kind of group a command is about.

use clap::Args;
use millrace_net::client::admin::{GroupKind, GroupListing};

/// Without a flag, a list has consumer groups, and a named group may be of any kind.
#[derive(Clone, Copy, Debug, Args)]
#[group(multiple = false)]
pub(crate) struct KindChoice {
    /// Only share groups
    #[arg(long)]
    share: bool,
    /// Only streams groups
    #[arg(long)]
    streams: bool,
}

impl KindChoice {
    /// The kind that a flag names.
    pub(crate) fn named(self) -> Option<GroupKind> {
        self.share.then_some(GroupKind::Share).or(self.streams.then_some(GroupKind::Streams))
    }

    /// The kind of the groups that are listed or created.
    pub(crate) fn or_consumer(self) -> GroupKind {
        self.named().unwrap_or(GroupKind::Consumer)
    }

    /// Whether a list has `group`. A group that only has offsets counts as a consumer group, and
    /// those of Kafka Connect and others do not.
    pub(crate) fn lists(self, group: &GroupListing) -> bool {
        match self.named() {
            Some(kind) => group.kind() == kind,
            None => matches!(group.protocol_type.as_str(), "consumer" | ""),
        }
    }
}
