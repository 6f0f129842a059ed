//! Lets the logs of a volume create and seal their files one at a time.
//!
//! Each of these jobs has several fsyncs, and a device serves its queue in order. A commit thus
//! waits for at most one of them, even if thousands of logs roll in the same second.

use std::{
    cell::{Cell, RefCell},
    collections::VecDeque,
    rc::{Rc, Weak},
    time::Duration,
};

use crate::{
    io::{Env, race},
    limits::{HOUSEKEEPING_LATE_NS, HOUSEKEEPING_PAUSE_NS},
    log::{
        event::Event,
        state::{Shared, State},
    },
};

/// Which jobs go first.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Priority {
    /// A commit will soon need its result.
    High,
    /// Retention and compaction will need its result.
    Normal,
    /// Its result may never be needed.
    Low,
}

/// The place of one job in the queue.
#[derive(Default)]
struct Ticket {
    /// How long the previous turn took. It is `None` until this job has the turn.
    previous_ns: Cell<Option<u64>>,
    granted: Event,
}

/// The queue of one volume.
#[derive(Default)]
pub(crate) struct Housekeeping {
    is_taken: Cell<bool>,
    waiting: RefCell<[VecDeque<Weak<Ticket>>; 3]>,
    /// Notified when a job joins the queue.
    joined: Event,
}

impl Housekeeping {
    /// Completes when a job of more than low priority waits.
    async fn urgent_job(&self) {
        let is_waiting = || {
            let waiting = self.waiting.borrow();
            let mut tickets = waiting[..Priority::Low as usize].iter().flatten();
            tickets.any(|ticket| ticket.strong_count() > 0).then_some(())
        };
        self.joined.wait_for(is_waiting).await;
    }
}

/// A job's place in the queue, and then its turn, until it is dropped.
pub(crate) struct Turn<'a, E: Env> {
    log: &'a Shared<E>,
    ticket: Rc<Ticket>,
    began_ns: Option<u64>,
}

impl<'a, E: Env> Turn<'a, E> {
    /// Waits for the turn of a job, whose `priority` is asked again after each change of the log.
    /// If that is `None`, the job must not wait, and gets no turn.
    pub(crate) async fn take(
        log: &'a Shared<E>,
        priority: impl Fn(&State<E>) -> Option<Priority>,
    ) -> Option<Self> {
        let current = || priority(&log.state.borrow());
        loop {
            let known = current()?;
            let has_changed = log.changed.wait_for(|| (current() != Some(known)).then_some(()));
            if let Some(turn) = race(Self::wait(log, known), has_changed).await.flatten() {
                return Some(turn);
            }
        }
    }

    /// Returns `None` if a job of low priority has passed its turn on during its pause.
    async fn wait(log: &'a Shared<E>, priority: Priority) -> Option<Self> {
        let (queue, env) = (log.volume.housekeeping(), &log.env);
        let (queued_ns, ticket) = (env.monotonic_ns(), Rc::<Ticket>::default());
        if queue.is_taken.replace(true) {
            queue.waiting.borrow_mut()[priority as usize].push_back(Rc::downgrade(&ticket));
            queue.joined.notify();
        } else {
            assert!(queue.waiting.borrow().iter().all(VecDeque::is_empty), "no job is overtaken");
            ticket.previous_ns.set(Some(0));
        }
        let mut turn = Self { log, ticket: ticket.clone(), began_ns: None };
        let previous_ns = ticket.granted.wait_for(|| ticket.previous_ns.get()).await;
        let is_late = env.monotonic_ns() - queued_ns > HOUSEKEEPING_LATE_NS;
        let pause_ns = match priority {
            Priority::Normal if !is_late => previous_ns,
            Priority::High | Priority::Normal => 0,
            Priority::Low => 3 * previous_ns,
        };
        if pause_ns >= HOUSEKEEPING_PAUSE_NS.0 {
            let pause = env.sleep(Duration::from_nanos(pause_ns.min(HOUSEKEEPING_PAUSE_NS.1)));
            // Retention queues one seal at a time, so each would otherwise wait for a whole job.
            if priority == Priority::Low {
                race(pause, queue.urgent_job()).await?;
            } else {
                pause.await;
            }
        }
        turn.began_ns = Some(env.monotonic_ns());
        Some(turn)
    }
}

impl<E: Env> Drop for Turn<'_, E> {
    fn drop(&mut self) {
        if self.ticket.previous_ns.get().is_none() {
            return;
        }
        let queue = self.log.volume.housekeeping();
        assert!(queue.is_taken.get(), "one job has the turn");
        let next = queue.waiting.borrow_mut().iter_mut().find_map(|tickets| {
            std::iter::from_fn(|| tickets.pop_front()).find_map(|ticket| ticket.upgrade())
        });
        queue.is_taken.set(next.is_some());
        if let Some(next) = next {
            let took_ns = self.began_ns.map_or(0, |ns| self.log.env.monotonic_ns() - ns);
            assert!(next.previous_ns.replace(Some(took_ns)).is_none(), "a job gets one turn");
            next.granted.notify();
        }
    }
}
