//! The computation of target assignments, for any type of group.

use std::{any::Any, fmt, panic::RefUnwindSafe, sync::Arc};

/// The computation of a group's targets for one of its epochs.
#[derive(Clone)]
pub struct Assign(pub(in crate::group) Arc<dyn Fn() -> Assigned + Send + Sync>);

/// The result of an [`Assign`].
#[derive(Clone)]
pub struct Assigned {
    pub(in crate::group) group: String,
    /// The group keeps the same token for as long as it wants this result.
    pub(in crate::group) token: Arc<()>,
    pub(in crate::group) epoch: i32,
    /// A `Vec<Target<P>>` of the group's protocol.
    pub(in crate::group) targets: Arc<dyn Any + Send + Sync + RefUnwindSafe>,
}

impl Assign {
    pub(in crate::group) fn run(self) -> Assigned {
        self.0()
    }
}

impl fmt::Debug for Assign {
    fn fmt(&self, out: &mut fmt::Formatter<'_>) -> fmt::Result {
        out.debug_struct("Assign").finish_non_exhaustive()
    }
}

impl fmt::Debug for Assigned {
    fn fmt(&self, out: &mut fmt::Formatter<'_>) -> fmt::Result {
        let mut out = out.debug_struct("Assigned");
        out.field("group", &self.group).field("epoch", &self.epoch).finish_non_exhaustive()
    }
}
