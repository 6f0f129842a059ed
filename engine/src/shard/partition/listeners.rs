//! The share-partitions that depend on a leader's log. Without any, this allocates nothing.

use std::{cell::RefCell, rc::Rc};

/// Something that lives only while this replica leads in one epoch.
pub(in crate::shard) trait Listener {
    /// More records are readable, or the log has failed.
    fn log_moved(&self);

    /// This replica no longer serves the partition. The listener has been removed.
    fn leadership_ended(&self);

    /// Why delivery waits for an operator, if it does and this listener belongs to `group`.
    fn stall_of(&self, group: &str) -> Option<String>;
}

#[derive(Default)]
pub(in crate::shard) struct Listeners(RefCell<Vec<Rc<dyn Listener>>>);

impl Listeners {
    pub(in crate::shard) fn add(&self, listener: Rc<dyn Listener>) {
        self.0.borrow_mut().push(listener);
    }

    pub(in crate::shard) fn remove(&self, listener: &dyn Listener) {
        self.0.borrow_mut().retain(|it| !std::ptr::addr_eq(Rc::as_ptr(it), listener));
    }

    pub(in crate::shard) fn stall_of(&self, group: &str) -> Option<String> {
        self.0.borrow().iter().find_map(|it| it.stall_of(group))
    }

    pub(super) fn log_moved(&self) {
        self.0.borrow().iter().for_each(|it| it.log_moved());
    }

    pub(super) fn end_leadership(&self) {
        self.0.take().iter().for_each(|it| it.leadership_ended());
    }
}
