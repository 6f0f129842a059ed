//! One request, as the dispatcher passes it to a handler.

use std::rc::Rc;

use millrace_engine::shard::signal::Signal;

use super::{Broker, Peer, permission::Permission, quota_charge::QuotaCharge};
use crate::wire::{ApiHeader, Cursor, DecodeError, InvalidRequest};

/// A request whose header is parsed and whose body is not.
pub struct Call<'a> {
    pub(in crate::handler) broker: &'a Rc<Broker>,
    pub(in crate::handler) peer: &'a Peer,
    pub(in crate::handler) header: ApiHeader<'a>,
    pub(in crate::handler) body: Cursor<'a>,
    /// What its row of the table asks for.
    pub(in crate::handler) permission: Permission,
    /// Fired at the end of the connection.
    pub(in crate::handler) closed: &'a Signal,
    /// The quotas that the request is charged to.
    pub(in crate::handler) quota: &'a QuotaCharge,
}

impl Call<'_> {
    /// The decoded body. A malformed one is logged, and `None` closes the connection.
    pub(in crate::handler) fn decoded<T>(&self, body: Result<T, DecodeError>) -> Option<T> {
        let invalid = |error| InvalidRequest::of_header(&self.header, error);
        body.map_err(|error| self.broker.report_invalid(self.peer, &invalid(error))).ok()
    }
}
