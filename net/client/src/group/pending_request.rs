//! A pending JoinGroup or SyncGroup request, together with its connection.
//!
//! The coordinator responds only when the other members are ready, which may be between polls. In
//! that case the heartbeat thread receives the response.

use std::time::{Duration, Instant};

use millrace_base::io::buf::Chain;

use super::offsets::Identity;
use crate::{
    error::{ClientError, Kind, Result},
    link::Link,
    wire::{ErrorCode, Request, typed::join_group::JoinGroupRequest},
};

/// A request that was sent, and its response once that has arrived.
#[derive(Debug)]
pub(crate) struct PendingRequest {
    link: Link,
    id: i32,
    version: i16,
    is_join: bool,
    overdue: Instant,
    /// The timeout for reading a response that has started to arrive.
    request_timeout: Duration,
    response: Option<Result<Chain>>,
}

impl PendingRequest {
    /// The request that went out over `link` under this id and in this version, a JoinGroup or a
    /// SyncGroup, which is answered before `overdue`.
    pub(crate) fn new(
        link: Link,
        (id, version): (i32, i16),
        is_join: bool,
        overdue: Instant,
        request_timeout: Duration,
    ) -> Self {
        Self { link, id, version, is_join, overdue, request_timeout, response: None }
    }

    /// Whether it is a JoinGroup.
    pub(crate) fn is_join(&self) -> bool {
        self.is_join
    }

    /// Waits for the answer until `until`; whether it is there.
    ///
    /// # Errors
    /// That it is overdue, or the connection's.
    pub(crate) fn wait(&mut self, until: Instant) -> Result<bool> {
        if self.response.is_none() {
            self.response = self.try_receive(until).transpose();
        }
        match &self.response {
            None => Ok(false),
            Some(Ok(_)) => Ok(true),
            Some(Err(error)) => Err(error.clone()),
        }
    }

    fn try_receive(&mut self, until: Instant) -> Result<Option<Chain>> {
        if self.link.wait_readable(until.min(self.overdue))? {
            return self.link.receive(self.id, Instant::now() + self.request_timeout).map(Some);
        }
        if Instant::now() < self.overdue {
            return Ok(None);
        }
        let message = "timed out waiting for the group coordinator";
        Err(ClientError::new(Kind::TimedOut, message))
    }

    /// The answer, which was waited for.
    ///
    /// # Errors
    /// `Protocol` when the bytes are not such an answer.
    pub(crate) fn read<R: Request>(&self) -> Result<R::Response<'_>> {
        let frame = self.response.as_ref().and_then(|response| response.as_ref().ok());
        self.link.read::<R>(frame.expect("the caller waited for the response"), self.version)
    }

    /// Returns the member's new identity, if a successful JoinGroup response has arrived.
    pub(crate) fn member(&self, instance_id: Option<&str>) -> Option<Identity> {
        let has_response = self.is_join && matches!(self.response, Some(Ok(_)));
        let response = has_response.then(|| self.read::<JoinGroupRequest>())?.ok()?;
        let is_in = ErrorCode::from_i16(response.error_code).is_none();
        is_in.then(|| Identity {
            member_id: response.member_id.into_string(),
            generation: response.generation_id,
            instance_id: instance_id.map(str::to_owned),
        })
    }

    /// The connection, for the next request.
    pub(crate) fn into_link(self) -> Link {
        self.link
    }
}
