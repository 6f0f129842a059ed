//! The order in which the controller commits the admin changes of the nodes.
//!
//! A change is void if another one was committed since it was planned, so the nearest node would
//! always win. A node with a void change therefore keeps its place in the queue, and those after it
//! wait until it has planned again. Each node has one change in flight.

use std::{
    collections::{BTreeMap, VecDeque},
    time::Duration,
};

use crate::{
    limits::{ADMIN_TURN_MAX, CONTROLLER_QUEUE_MAX},
    peer::control::Change,
};

#[derive(Default)]
pub(super) struct Turns {
    /// The nodes that wait, each with its latest change.
    queue: VecDeque<(i32, Change)>,
    /// When the first of them loses its turn.
    deadline: Option<Duration>,
    /// The change with which each node's last turn ended. Its repetitions hold up no other node.
    finished: BTreeMap<i32, u64>,
}

impl Turns {
    pub(super) fn push(&mut self, node: i32, change: Change) {
        if let Some((_, waiting)) = self.queue.iter_mut().find(|(it, _)| *it == node) {
            *waiting = change;
        } else if self.queue.len() < CONTROLLER_QUEUE_MAX {
            self.queue.push_back((node, change));
        }
    }

    /// The change to commit on the metadata with this version, if one is due.
    pub(super) fn take(&mut self, version: u64, now: Duration) -> Option<Change> {
        loop {
            let (node, change) = self.queue.front()?;
            let is_valid = change.base_version == version;
            let may_wait = !is_valid && self.finished.get(node) != Some(&change.id);
            if may_wait && now < *self.deadline.get_or_insert(now + ADMIN_TURN_MAX) {
                return None;
            }
            let (node, change) = self.queue.pop_front()?;
            if self.finished.len() >= CONTROLLER_QUEUE_MAX {
                self.finished.pop_first();
            }
            self.finished.insert(node, change.id);
            self.deadline = None;
            if is_valid {
                return Some(change);
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Node 2 has planned on an old version, and node 1 after it on the current one.
    fn queue(turns: &mut Turns, version: u64) {
        turns.push(2, Change { id: 20, base_version: 0, records: Vec::new() });
        turns.push(1, Change { id: 10 + version, base_version: version, records: Vec::new() });
    }

    #[test]
    fn a_node_that_must_plan_again_keeps_its_turn() {
        let mut turns = Turns::default();
        queue(&mut turns, 1);
        assert!(turns.take(1, Duration::ZERO).is_none());
        turns.push(2, Change { id: 21, base_version: 1, records: Vec::new() });
        assert_eq!(turns.take(1, Duration::ZERO).map(|it| it.id), Some(21));
    }

    #[test]
    fn a_node_that_only_repeats_a_void_change_holds_up_the_others_once() {
        let mut turns = Turns::default();
        queue(&mut turns, 1);
        assert!(turns.take(1, Duration::ZERO).is_none());
        assert_eq!(turns.take(1, ADMIN_TURN_MAX).map(|it| it.id), Some(11));
        queue(&mut turns, 2);
        assert_eq!(turns.take(2, ADMIN_TURN_MAX).map(|it| it.id), Some(12));
    }
}
