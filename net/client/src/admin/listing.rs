//! Lists that are put together from all coordinators.
//!
//! A broker lists only what it coordinates, and reports no error for a coordinator that is down,
//! moving or unreadable. So the client checks that the responses cover every partition of the
//! coordinators' topic.

use std::{
    collections::{BTreeMap, BTreeSet},
    time::Instant,
};

use super::Admin;
use crate::{
    error::{ClientError, Kind, Result},
    links::Links,
};

/// The partitions that an error names.
const NAMED_MAX: usize = 5;

/// A list from all coordinators that were available.
#[derive(Clone, Debug, PartialEq, Eq)]
#[must_use]
pub struct Listing<T> {
    /// What they have listed.
    pub entries: Vec<T>,
    /// Why entries may be missing, if any coordinator was unavailable until the timeout.
    pub gap: Option<ClientError>,
}

impl<T> Listing<T> {
    /// Returns the entries if the list is complete.
    ///
    /// # Errors
    /// [`Listing::gap`], if there is one.
    pub fn complete(self) -> Result<Vec<T>> {
        self.gap.map_or(Ok(self.entries), Err)
    }
}

/// One broker's entries, and whether they cover each partition, if it says so.
pub(super) type Part<T> = (Vec<T>, Option<Vec<bool>>);

/// The responses of all brokers to one request each.
struct Round<T> {
    entries: Vec<T>,
    /// Whether each partition is covered, by index.
    covered: Vec<bool>,
    /// The brokers that have responded without saying what they cover.
    unspecific: BTreeSet<i32>,
    failures: BTreeMap<i32, ClientError>,
    has_response: bool,
}

impl Admin {
    /// Asks every broker, until the responses cover `topic` or the timeout has passed.
    pub(super) fn list_everywhere<T>(
        &mut self,
        topic: &str,
        ask: impl Fn(&mut Links, i32, Instant) -> Result<Part<T>>,
    ) -> Result<Listing<T>> {
        let mut latest = None;
        let outcome = self.call(|links, deadline| {
            let round = Round::stable(links, topic, &ask, deadline)?;
            let gap = round.gap(topic);
            latest = round.has_response.then_some(round.entries).or(latest.take());
            gap.map_or(Ok(()), Err)
        });
        match (outcome.err(), latest) {
            (Some(error), None) => Err(error),
            (Some(error), _) if !error.is_retriable() => Err(error),
            (gap, entries) => Ok(Listing { entries: entries.unwrap_or_default(), gap }),
        }
    }
}

/// The leader and its epoch for each partition of `topic`, as last heard.
fn leaders(links: &Links, topic: &str) -> Vec<(i32, i32)> {
    let partitions = links.cluster().topics.get(topic).into_iter().flat_map(|it| &it.partitions);
    partitions.map(|it| (it.leader, it.leader_epoch)).collect()
}

impl<T> Round<T> {
    /// A broker that does not say what it covers is taken to cover what it leads. That holds only
    /// if the leaders are the same before and after the round.
    fn stable(
        links: &mut Links,
        topic: &str,
        ask: &impl Fn(&mut Links, i32, Instant) -> Result<Part<T>>,
        deadline: Instant,
    ) -> Result<Self> {
        for _ in 0..2 {
            let before = leaders(links, topic);
            let mut round = Self::ask_all(links, ask, deadline)?;
            if round.unspecific.is_empty() {
                return Ok(round);
            }
            links.refresh(Some(&[topic]), false, links.extended(deadline))?;
            if leaders(links, topic) == before {
                let is_covered = |(leader, _): &(i32, i32)| round.unspecific.contains(leader);
                let covered = Vec::from_iter(before.iter().map(is_covered));
                round.cover(&covered);
                return Ok(round);
            }
        }
        Err(ClientError::new(Kind::Unreachable, format!("the leaders of {topic} are changing")))
    }

    fn ask_all(
        links: &mut Links,
        ask: &impl Fn(&mut Links, i32, Instant) -> Result<Part<T>>,
        deadline: Instant,
    ) -> Result<Self> {
        links.refresh(Some(&[]), false, links.extended(deadline))?;
        let (entries, covered, unspecific, failures) = Default::default();
        let mut round = Self { entries, covered, unspecific, failures, has_response: false };
        for node_id in Vec::from_iter(links.cluster().brokers.keys().copied()) {
            let deadline = links.extended(deadline);
            match ask(links, node_id, deadline) {
                Ok((entries, covered)) => {
                    round.has_response = true;
                    round.entries.extend(entries);
                    round.unspecific.extend(covered.is_none().then_some(node_id));
                    round.cover(&covered.unwrap_or_default());
                }
                Err(error) if error.is_retriable() => drop(round.failures.insert(node_id, error)),
                Err(error) => return Err(error),
            }
        }
        Ok(round)
    }

    fn cover(&mut self, covered: &[bool]) {
        self.covered.resize(self.covered.len().max(covered.len()), false);
        self.covered.iter_mut().zip(covered).for_each(|(all, one)| *all |= one);
    }

    /// A broker that has failed does not matter if the others are known to cover everything.
    fn gap(&self, topic: &str) -> Option<ClientError> {
        let indexes = self.covered.iter().enumerate().filter(|(_, is_covered)| !**is_covered);
        let names = Vec::from_iter(indexes.map(|(index, _)| format!("{topic}-{index}")));
        if names.is_empty() && !self.covered.is_empty() {
            return None;
        }
        if let Some((node_id, error)) = self.failures.first_key_value() {
            return Some(error.during(&format!("broker {node_id}")));
        }
        if !self.has_response {
            return Some(ClientError::new(Kind::Unreachable, "the cluster lists no brokers"));
        }
        let more = if names.len() > NAMED_MAX { " and others" } else { "" };
        let text = format!(
            "no coordinator is available for {}{more}; see `millrace cluster health`",
            names[..names.len().min(NAMED_MAX)].join(", ")
        );
        (!names.is_empty()).then(|| ClientError::new(Kind::Unreachable, text))
    }
}
