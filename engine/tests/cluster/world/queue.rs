//! The start and the end of a run with a share group.

use millrace_engine::types::Offset;

use super::{GROUP, PARTITIONS, World};
use crate::queue::{self, Queue};

impl World {
    /// A world in which a share group consumes the plain topic.
    pub(crate) fn with_queue(seed: u64) -> Self {
        Self { wants_queue: true, ..Self::with_settings(seed, &queue::SETTINGS) }
    }

    /// The coordinator is already serving. A second reset would bring records back.
    pub(super) fn create_queue(&mut self) -> Result<(), String> {
        if !self.wants_queue {
            return Ok(());
        }
        let state = |at| self.state(at).expect("the topic exists");
        let queue = Queue::new((0..PARTITIONS).map(|at| state(at).0).collect());
        queue.create(self.machine(state(GROUP).1.leader));
        self.queue = Some(queue.clone());
        self.run_until("the share group consumes", |_| queue.confirmations() > 0)
    }

    /// The producers have stopped, so the stored start offsets must reach the ends of the logs.
    pub(super) fn check_queue(&mut self) -> Result<(), String> {
        let Some(queue) = self.queue.clone() else { return Ok(()) };
        for at in 0..PARTITIONS {
            let (Offset(first), end) = {
                let history = self.loads[at].history().borrow();
                (history.deletable(), history.committed_end())
            };
            self.run_until("every record is finished", |_| queue.start(at) >= Some(end))?;
            queue.check_none_skipped(at, first..end.0)?;
        }
        // The sessions end, so that the replicas of the group's log can be compared.
        self.queue = None;
        self.run_at_most(5_000, |_| false)
    }
}
