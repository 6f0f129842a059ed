//! The broker that coordinates a group: found once, asked until it says that it is another.

use std::time::Instant;

use crate::{
    client::{
        cluster::Broker,
        error::{ClientError, Kind, Result},
        links::Links,
    },
    wire::{
        ErrorCode,
        typed::{StrBytes, find_coordinator::FindCoordinatorRequest},
    },
};

/// Since this version FindCoordinator names several keys (KIP-699).
const KEYS_SINCE: i16 = 4;

/// A group, and who coordinates it.
#[derive(Clone, Debug)]
pub struct Coordinator {
    group_id: String,
    node_id: Option<i32>,
}

impl Coordinator {
    /// That of a group, not known yet.
    #[must_use]
    pub fn of(group_id: &str) -> Self {
        Self { group_id: group_id.to_owned(), node_id: None }
    }

    /// Its group.
    #[must_use]
    pub fn group_id(&self) -> &str {
        &self.group_id
    }

    /// Runs `attempt` with the coordinator's node id. After a failure that may pass it is looked
    /// for anew the next time.
    ///
    /// # Errors
    /// That of `attempt`, or why nobody coordinates the group at the moment.
    pub fn with<T>(
        &mut self,
        links: &mut Links,
        deadline: Instant,
        attempt: impl FnOnce(&mut Links, i32) -> Result<T>,
    ) -> Result<T> {
        let node_id = match self.node_id {
            Some(node_id) => node_id,
            None => self.find(links, deadline)?,
        };
        let result = attempt(links, node_id);
        if result.as_ref().is_err_and(ClientError::is_retriable) {
            self.node_id = None;
        }
        result
    }

    /// The address to connect to.
    ///
    /// # Errors
    /// Why nobody coordinates the group at the moment.
    pub fn address(&mut self, links: &mut Links, deadline: Instant) -> Result<String> {
        self.with(links, deadline, |links, node_id| {
            let broker = links.cluster().brokers.get(&node_id);
            broker.map(Broker::address).ok_or_else(|| {
                ClientError::new(
                    Kind::Unreachable,
                    "the group coordinator is not in the cluster metadata",
                )
            })
        })
    }

    /// Has it looked for anew the next time.
    pub fn forget(&mut self) {
        self.node_id = None;
    }

    fn find(&mut self, links: &mut Links, deadline: Instant) -> Result<i32> {
        let key = StrBytes::from(self.group_id.as_str());
        let make = |version| {
            let mut request = FindCoordinatorRequest::default();
            if version >= KEYS_SINCE {
                request.coordinator_keys = vec![key];
            } else {
                request.key = key;
            }
            request
        };
        let response = links.call_any_as(i16::MAX, make, deadline)?;
        // Each version fills one of the two.
        let (code, node_id, host, port) = match response.coordinators.first() {
            Some(one) => (one.error_code, one.node_id, &one.host, one.port),
            None => (response.error_code, response.node_id, &response.host, response.port),
        };
        let code = ErrorCode::from_i16(code);
        if !code.is_none() {
            let group = format!("group {}", self.group_id);
            return Err(ClientError::refused(code, None).during(&group));
        }
        links.learn(Broker { node_id, host: host.as_str().to_owned(), port, rack: None });
        self.node_id = Some(node_id);
        Ok(node_id)
    }
}
