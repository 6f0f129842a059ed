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
