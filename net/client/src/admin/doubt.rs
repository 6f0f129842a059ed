//! Retries of changes that a broker refuses the second time, such as creating a topic.
//!
//! An attempt that times out or loses its connection may have been applied. The retry is then
//! refused because of the call's own work, which is a success.

use std::time::Instant;

use super::Admin;
use crate::{
    error::{ClientError, Result},
    links::Links,
    wire::ErrorCode,
};

/// Whether an earlier attempt of a call may have been applied.
#[derive(Debug, Default)]
pub(super) struct Doubt(bool);

impl Doubt {
    /// Notes the result of sending the change. Lookups before it must not come through here.
    pub(super) fn note<T>(&mut self, result: Result<T>) -> Result<T> {
        self.0 |= result.as_ref().is_err_and(ClientError::is_in_doubt);
        result
    }

    pub(super) fn exists(&self) -> bool {
        self.0
    }

    /// Whether `error` is the refusal `done`, and an earlier attempt can have caused it.
    pub(super) fn explains(&self, error: &ClientError, done: ErrorCode) -> bool {
        self.0 && error.code() == done
    }

    /// As [`Doubt::note`], but a refusal that [`Doubt::explains`] is a success.
    pub(super) fn settle(&mut self, result: Result<()>, done: ErrorCode) -> Result<()> {
        match self.note(result) {
            Err(error) if self.explains(&error, done) => Ok(()),
            result => result,
        }
    }

    /// The result of the whole call. Its error says if the change may have been applied.
    pub(super) fn conclude<T>(&self, result: Result<T>) -> Result<T> {
        result.map_err(|error| {
            if !self.0 || error.code() == ErrorCode::RequestTimedOut {
                return error;
            }
            let text = format!("{error}; an attempt without a response may have been applied");
            ClientError::coded(error.kind(), error.code(), text)
        })
    }
}

impl Admin {
    /// As [`Admin::call`], for a change that is refused with `done` once it has been applied.
    pub(super) fn change(
        &mut self,
        done: ErrorCode,
        mut attempt: impl FnMut(&mut Links, Instant) -> Result<()>,
    ) -> Result<()> {
        let mut doubt = Doubt::default();
        let result = self.call(|links, deadline| doubt.settle(attempt(links, deadline), done));
        doubt.conclude(result)
    }
}
