//! A queue of logs that one background task per volume works through. The task runs only while
//! there is work.

use std::{
    cell::{Cell, RefCell},
    collections::VecDeque,
    rc::{Rc, Weak},
};

use crate::{io::Env, log::state::Shared};

/// The logs that wait for a task.
pub(crate) struct LogQueue<E: Env> {
    logs: RefCell<VecDeque<Weak<Shared<E>>>>,
    has_task: Cell<bool>,
}

impl<E: Env> LogQueue<E> {
    /// An empty queue without a task.
    pub(super) fn new() -> Self {
        Self { logs: RefCell::default(), has_task: Cell::new(false) }
    }

    /// Adds a log at the back. Returns whether the caller must spawn the task.
    pub(crate) fn push(&self, log: &Rc<Shared<E>>) -> bool {
        self.logs.borrow_mut().push_back(Rc::downgrade(log));
        !self.has_task.replace(true)
    }

    /// Takes the first log. If there is none, the task must end.
    pub(crate) fn pop_or_stop(&self) -> Option<Weak<Shared<E>>> {
        assert!(self.has_task.get(), "only the queue's task takes logs");
        let next = self.logs.borrow_mut().pop_front();
        self.has_task.set(next.is_some());
        next
    }

    /// Takes all logs for one round of the task.
    pub(crate) fn begin_round(&self) -> VecDeque<Weak<Shared<E>>> {
        assert!(self.has_task.get(), "only the queue's task takes logs");
        self.logs.take()
    }

    /// Puts logs back: `first` before those added during the round, and `last` after them. Returns
    /// whether there is work for another round. If not, the task must end.
    pub(crate) fn end_round(
        &self,
        mut first: Vec<Weak<Shared<E>>>,
        last: Vec<Weak<Shared<E>>>,
    ) -> bool {
        let mut logs = self.logs.borrow_mut();
        first.extend(logs.drain(..).chain(last));
        *logs = first.into();
        self.has_task.set(!logs.is_empty());
        self.has_task.get()
    }

    /// The number of entries.
    #[cfg(test)]
    pub(crate) fn len(&self) -> usize {
        self.logs.borrow().len()
    }
}
