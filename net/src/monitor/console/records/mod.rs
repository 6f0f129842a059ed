//! Browsing and searching records.
//!
//! The node keeps nothing between requests. A [`Lookup`] gives the page a range of offsets for each
//! partition. Each [`Scan`] reads a bounded part of such ranges and tells how far it got. So the
//! page knows the progress of a search, and cancels it by sending no further request.

mod decoded;
mod filter;
mod lookup;
mod scan;
mod shown;

use std::{str::FromStr, sync::Arc};

use millrace_engine::acl::Operation;

pub(super) use self::{lookup::Lookup, scan::Scan};
use super::{
    Viewer,
    refusal::{Refusal, Result},
};
use crate::{admin::Request, client::config::IsolationLevel};

/// A topic that the user of one request may read.
pub(super) struct Source {
    topic: Arc<str>,
    partitions: i32,
    level: IsolationLevel,
    is_tiered: bool,
}

impl Source {
    /// From the parameters `name` and `uncommitted`.
    pub(super) fn new(viewer: &Viewer, request: &Request<'_>) -> Result<Self> {
        let topic = viewer.topic(Operation::Read, &request.parameter("name"))?;
        let level = match optional(request, "uncommitted")? {
            Some(true) => IsolationLevel::ReadUncommitted,
            Some(false) | None => IsolationLevel::ReadCommitted,
        };
        let partitions = topic.partitions.len().try_into().unwrap_or(i32::MAX);
        let is_tiered = viewer.image().is_tiered(topic);
        Ok(Self { topic: topic.name.clone(), partitions, level, is_tiered })
    }

    fn check_partition(&self, index: i32) -> Result<i32> {
        let last = self.partitions - 1;
        match (0..=last).contains(&index) {
            true => Ok(index),
            false => Err(Refusal::not_found(format!("The topic has the partitions 0 to {last}."))),
        }
    }
}

/// The value of a parameter; `None` if it is missing or empty.
pub(super) fn optional<T: FromStr>(request: &Request<'_>, name: &str) -> Result<Option<T>> {
    let invalid = |_| Refusal::invalid(format!("The value of `{name}` is invalid."));
    let text = request.parameter(name);
    (!text.is_empty()).then(|| text.parse().map_err(invalid)).transpose()
}
