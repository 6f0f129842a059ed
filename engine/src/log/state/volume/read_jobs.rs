//! The work of a volume's parallel reads, for the tasks in `read/parallel.rs`. Some idle tasks
//! stay, so that a steady reader spawns none.
//!
//! Invariant: there is an idle task for each queued job, so no job waits for another.

use std::{
    cell::{Cell, RefCell},
    collections::VecDeque,
    rc::Rc,
};

use crate::{
    io::{Env, buf::Pool, scheduler::Grant},
    limits::IDLE_READ_TASKS,
    log::{
        event::Event,
        state::{
            FileOf,
            pieces::{Reading, Submitter},
        },
    },
};

pub(crate) enum Work {
    Submit(Submitter),
    Read(Reading, Grant),
}

pub(crate) struct ReadJob<E: Env> {
    pub(crate) file: Rc<FileOf<E>>,
    pub(crate) pool: Pool,
    pub(crate) work: Work,
}

/// The queued jobs of one volume.
pub(crate) struct ReadJobs<E: Env> {
    queue: RefCell<VecDeque<ReadJob<E>>>,
    idle_tasks: Cell<usize>,
    queued: Event,
}

impl<E: Env> ReadJobs<E> {
    pub(super) fn new() -> Self {
        Self { queue: RefCell::default(), idle_tasks: Cell::new(0), queued: Event::default() }
    }

    /// Hands `job` to an idle task. If there is none, the caller gets it back, and spawns one.
    pub(crate) fn offer(&self, job: ReadJob<E>) -> Option<ReadJob<E>> {
        if self.queue.borrow().len() >= self.idle_tasks.get() {
            return Some(job);
        }
        self.queue.borrow_mut().push_back(job);
        self.queued.notify();
        None
    }

    /// Waits for a task's next job. `None` ends the task, because enough others are idle.
    pub(crate) async fn next(&self) -> Option<ReadJob<E>> {
        if self.idle_tasks.get() >= IDLE_READ_TASKS {
            return None;
        }
        self.idle_tasks.update(|count| count + 1);
        let job = self.queued.wait_for(|| self.queue.borrow_mut().pop_front()).await;
        self.idle_tasks.update(|count| count - 1);
        Some(job)
    }
}
