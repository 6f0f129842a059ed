//! Which events a reader wants, and which of their resources.

use std::str::FromStr;

use super::{Entry, Kind, Resource};

/// What has become of a request, as OCSF's `status` spells it.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Outcome(&'static str);

impl FromStr for Outcome {
    type Err = &'static str;

    fn from_str(text: &str) -> Result<Self, Self::Err> {
        let mut all = ["Success", "Failure", "Unknown"].into_iter();
        let found = all.find(|it| it.eq_ignore_ascii_case(text));
        found.map(Self).ok_or("expected success, failure or unknown")
    }
}

/// An event must meet all conditions. A name that ends with `*` is a prefix.
#[derive(Default)]
pub struct Filter {
    /// Empty means all kinds.
    pub kinds: Vec<Kind>,
    /// The earliest time, in ms since the epoch.
    pub since_ms: Option<i64>,
    /// The latest time.
    pub until_ms: Option<i64>,
    /// The user, with or without `User:`.
    pub user: Option<String>,
    /// The name of a resource, or of the topic whose offsets a group's event has.
    pub resource: Option<String>,
    /// The outcome of a resource, or of an event that has none.
    pub outcome: Option<Outcome>,
}

impl Filter {
    pub(super) fn matches(&self, entry: &Entry) -> bool {
        let is_user = |it: &str| fits(it.strip_prefix("User:").unwrap_or(it), entry.user());
        let has_resource = match entry.resources().next() {
            Some(_) => self.resources(entry).next().is_some(),
            None => self.resource.is_none() && self.takes(entry.status()),
        };
        has_resource
            && entry.kind().is_none_or(|it| self.kinds.is_empty() || self.kinds.contains(&it))
            && self.since_ms.is_none_or(|it| it <= entry.last_time_ms())
            && self.until_ms.is_none_or(|it| entry.time_ms() <= it)
            && self.user.as_deref().is_none_or(is_user)
    }

    /// The resources of `entry` that match.
    pub fn resources<'a>(&self, entry: &'a Entry) -> impl Iterator<Item = Resource<'a>> {
        entry.resources().filter(move |it| {
            let names = [Some(it.name), it.data["topic"].as_str()];
            let is_named = |wanted| names.into_iter().flatten().any(|name| fits(wanted, name));
            self.takes(it.status()) && self.resource.as_deref().is_none_or(is_named)
        })
    }

    fn takes(&self, status: &str) -> bool {
        self.outcome.is_none_or(|it| it.0 == status)
    }
}

fn fits(wanted: &str, name: &str) -> bool {
    wanted.strip_suffix('*').map_or(wanted == name, |prefix| name.starts_with(prefix))
}
