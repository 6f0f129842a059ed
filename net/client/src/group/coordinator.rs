//! The coordinator of a group or a transactional ID. It is looked up again after a failure.

use std::time::Instant;

use crate::{
    cluster::Broker,
    error::{ClientError, Kind, Result},
    links::Links,
    wire::{
        ErrorCode,
        typed::{StrBytes, find_coordinator::FindCoordinatorRequest},
    },
};

/// Since this version FindCoordinator names several keys (KIP-699).
const KEYS_SINCE: i16 = 4;

/// The key types of FindCoordinator.
const GROUP: i8 = 0;
const TRANSACTION: i8 = 1;

/// A group or a transactional ID, and its coordinator.
#[derive(Clone, Debug)]
pub(crate) struct Coordinator {
    key: String,
    key_type: i8,
    node_id: Option<i32>,
}

impl Coordinator {
    /// That of a group, not known yet.
    pub(crate) fn of(group_id: &str) -> Self {
        Self { key: group_id.to_owned(), key_type: GROUP, node_id: None }
    }

    /// The coordinator of a transactional ID, not known yet.
    pub(crate) fn of_transactions(transactional_id: &str) -> Self {
        Self { key: transactional_id.to_owned(), key_type: TRANSACTION, node_id: None }
    }

    /// The group ID or the transactional ID.
    pub(crate) fn key(&self) -> &str {
        &self.key
    }

    fn subject(&self) -> String {
        let kind = if self.key_type == GROUP { "group" } else { "transactional ID" };
        format!("{kind} {}", self.key)
    }

    /// Repeats [`Coordinator::with`] until it succeeds, fails for good, or `deadline` passes.
    ///
    /// # Errors
    /// The last error, with the group or the transactional ID in its message.
    pub(crate) fn retry<T>(
        &mut self,
        links: &mut Links,
        deadline: Instant,
        mut attempt: impl FnMut(&mut Links, i32) -> Result<T>,
    ) -> Result<T> {
        let (mut is_broker_lost, mut was_found) = (false, false);
        let result = links.retry(deadline, |links| {
            was_found = false;
            // The lost broker may be the only bootstrap server, so connect to another one first.
            if is_broker_lost {
                links.refresh(Some(&[]), false, deadline)?;
            }
            let result = self.with(links, deadline, |links, node_id| {
                was_found = true;
                attempt(links, node_id)
            });
            is_broker_lost = result.as_ref().is_err_and(|error| error.kind() != Kind::Refused);
            result
        });
        result.map_err(|error| if was_found { error.during(&self.subject()) } else { error })
    }

    /// Runs `attempt` with the coordinator's node id. After a failure that may pass it is looked
    /// for anew the next time.
    ///
    /// # Errors
    /// That of `attempt`, or why nobody coordinates the group at the moment.
    pub(crate) fn with<T>(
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
    pub(crate) fn address(&mut self, links: &mut Links, deadline: Instant) -> Result<String> {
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
    pub(crate) fn forget(&mut self) {
        self.node_id = None;
    }

    fn find(&mut self, links: &mut Links, deadline: Instant) -> Result<i32> {
        let key = StrBytes::from(self.key.as_str());
        let make = |version| {
            let mut request = FindCoordinatorRequest::default();
            request.key_type = self.key_type;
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
            return Err(ClientError::refused(code, None).during(&self.subject()));
        }
        links.learn(Broker { node_id, host: host.as_str().to_owned(), port, rack: None });
        self.node_id = Some(node_id);
        Ok(node_id)
    }
}
