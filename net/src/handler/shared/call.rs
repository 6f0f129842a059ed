//! One request, as the dispatcher passes it to a handler.

use std::rc::Rc;

use millrace_engine::{io::Clock, shard::signal::Signal};

use super::{Broker, Peer, permission::Permission, quota_charge::QuotaCharge};
use crate::limits::{AUTHORIZED_FETCH_WAIT_MAX_MS, CROWDED_FETCH_WAIT_MS, SESSION_END_MARGIN_MS};
use crate::wire::{Cursor, DecodeError, InvalidRequest, RequestHeader};

/// A request whose header is parsed and whose body is not.
pub struct Call<'a> {
    pub(in crate::handler) broker: &'a Rc<Broker>,
    pub(in crate::handler) peer: &'a Peer,
    pub(in crate::handler) header: RequestHeader<'a>,
    pub(in crate::handler) body: Cursor<'a>,
    /// What its row of the table asks for.
    pub(in crate::handler) permission: Permission,
    /// Fired at the end of the connection.
    pub(in crate::handler) closed: &'a Signal,
    /// The quotas that the request is charged to.
    pub(in crate::handler) quota: &'a QuotaCharge,
}

/// The parts of a [`Call`] that the handler of a typed request may use.
pub(in crate::handler) struct Context<'a> {
    pub(in crate::handler) broker: &'a Broker,
    pub(in crate::handler) peer: &'a Peer,
    pub(in crate::handler) version: i16,
    pub(in crate::handler) quota: &'a QuotaCharge,
    pub(in crate::handler) client_id: Option<&'a str>,
}

impl Call<'_> {
    pub(in crate::handler) fn context(&self) -> Context<'_> {
        let Self { broker, peer, quota, header, .. } = self;
        let client_id = header.client_id.as_deref();
        Context { broker, peer, version: header.version, quota, client_id }
    }

    /// How long a fetch may wait before others need its memory, its ACLs must be checked again,
    /// or its SASL session ends.
    pub(in crate::handler) fn longest_wait_ms(&self) -> i32 {
        let has_acls = self.broker.config.security.authorizer.is_some();
        let longest_ms = match self.peer.is_crowding.get() {
            true => CROWDED_FETCH_WAIT_MS,
            false if has_acls => AUTHORIZED_FETCH_WAIT_MAX_MS,
            false => i32::MAX,
        };
        let session_ms = self.peer.login.expiry_ns().map(|expiry_ns| {
            let end_ms = self.broker.shard.env().monotonic_ns() / 1_000_000 + SESSION_END_MARGIN_MS;
            i32::try_from((expiry_ns / 1_000_000).saturating_sub(end_ms)).unwrap_or(i32::MAX)
        });
        longest_ms.min(session_ms.unwrap_or(i32::MAX))
    }

    /// The decoded body. A malformed one is logged, and `None` closes the connection.
    pub(in crate::handler) fn decoded<T>(&self, body: Result<T, DecodeError>) -> Option<T> {
        body.map_err(|error| self.report_invalid(error)).ok()
    }

    fn report_invalid(&self, error: DecodeError) {
        self.broker.report_invalid(self.peer, &InvalidRequest::of_header(&self.header, error));
    }
}
