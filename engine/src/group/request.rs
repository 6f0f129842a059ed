//! Requests that have their own type of response. Unlike a [`Call`](super::call::Call), such a
//! request never waits for other members.

use super::{actions::Actions, call::Refusal, coordinator::Coordinator};
use crate::coordination::Now;

/// A request to a group coordinator.
pub trait GroupRequest: Send + Sync + 'static {
    /// The response. It may be sent once the request's records and all earlier ones are durable.
    type Response: Send + Sync + 'static;

    /// Applies the request, and adds its records and work to `out`.
    ///
    /// # Errors
    /// The coordinator's refusal.
    fn serve(
        self,
        coordinator: &mut Coordinator,
        now: Now,
        out: &mut Actions,
    ) -> Result<Self::Response, Refusal>;

    /// Whether a member that gets this result gives up, instead of joining again.
    fn stops_member(_result: &Result<Self::Response, Refusal>) -> bool
    where
        Self: Sized,
    {
        false
    }
}

/// Asks whether a group of any type has this ID.
#[derive(Clone, Debug, Default)]
pub struct GroupExists {
    /// The group's ID.
    pub group: String,
}

impl GroupRequest for GroupExists {
    type Response = bool;

    fn serve(
        self,
        coordinator: &mut Coordinator,
        _: Now,
        _: &mut Actions,
    ) -> Result<bool, Refusal> {
        Ok(coordinator.group(&self.group).is_some())
    }
}
