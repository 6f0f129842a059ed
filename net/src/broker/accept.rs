//! Accepting: shard 0 takes every connection and deals them out in turn, to the shards of the node
//! that it came to.
//!
//! A failure to accept ends nothing: it is told, clients wait in the backlog, and accepting goes on
//! once there is room.
//!
//! An address that connects more often than its quota allows has a connection accepted and left
//! alone for a while, and then ended (KIP-612): whoever tries again at once gains nothing.

use std::{cell::Cell, io, rc::Rc, time::Duration};

use millrace_engine::{
    io::{
        Env,
        net::{self, Accepted, Listener},
        race,
    },
    shard::{Shard, message::Arrival},
    types::ShardId,
};

use crate::limits;

/// Whose turn it is among the shards of a node, shared by its listeners.
#[derive(Clone)]
pub(super) struct Turn {
    shards: Rc<[ShardId]>,
    next: Rc<Cell<usize>>,
}

impl Turn {
    /// Among these, of which there is at least one.
    pub(super) fn among(shards: impl Iterator<Item = ShardId>) -> Self {
        Self { shards: shards.collect(), next: Rc::default() }
    }

    fn take(&self) -> ShardId {
        let at = self.next.get();
        self.next.set((at + 1) % self.shards.len());
        self.shards[at]
    }
}

/// Accepts on one listener until the shard stops.
pub(super) async fn run<E: Env>(shard: Shard<E>, listener: Listener, index: usize, turn: Turn) {
    let mut told_ns = None;
    let held_back = Rc::<Cell<usize>>::default();
    while let Some(accepted) = race(listener.accept(), shard.stopped()).await {
        match accepted {
            Ok(accepted) => {
                let wait_ms = shard.connect(accepted.peer().ip());
                if wait_ms > 0 {
                    hold_back(&shard, accepted, wait_ms, &held_back);
                    continue;
                }
                shard.give_connection(turn.take(), Arrival { accepted, listener: index });
            }
            Err(error) => {
                let now_ns = shard.env().monotonic_ns();
                if is_due(told_ns, now_ns) {
                    told_ns = Some(now_ns);
                    millrace_engine::notice!("millrace: {}", complaint(&error));
                }
                shard.env().sleep(limits::ACCEPT_PAUSE).await;
            }
        }
    }
}

/// Ends a connection after so many milliseconds, in which nothing of it is looked at; at once where
/// there are many such already.
fn hold_back<E: Env>(shard: &Shard<E>, accepted: Accepted, wait_ms: u32, count: &Rc<Cell<usize>>) {
    if count.get() >= limits::CONNECTIONS_HELD_BACK_MAX {
        return;
    }
    count.set(count.get() + 1);
    let (waiting, count) = (shard.clone(), count.clone());
    shard.env().spawn(async move {
        let wait = Duration::from_millis(wait_ms.into());
        race(waiting.env().sleep(wait), waiting.stopped()).await;
        drop(accepted);
        count.set(count.get() - 1);
    });
}

/// Whether a failure is told, when the last one was told at `told_ns`.
fn is_due(told_ns: Option<u64>, now_ns: u64) -> bool {
    let quiet_ns = limits::ACCEPT_REPORT_INTERVAL.as_nanos();
    told_ns.is_none_or(|told_ns| u128::from(now_ns.saturating_sub(told_ns)) >= quiet_ns)
}

/// What happened, what it means and what to do, in one line.
fn complaint(error: &io::Error) -> String {
    format!(
        "no connection can be accepted, new clients wait, open ones are served: {error}; {}",
        net::remedy(error)
    )
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_listeners_of_a_node_share_its_turns() {
        let turn = Turn::among([1, 3, 5].map(ShardId).into_iter());
        let other = turn.clone();
        let taken = [&turn, &other, &turn, &other].map(Turn::take);
        assert_eq!(taken, [1, 3, 5, 1].map(ShardId));
    }

    #[test]
    fn a_failure_is_told_once_in_a_while_and_in_one_line() {
        let interval_ns = u64::try_from(limits::ACCEPT_REPORT_INTERVAL.as_nanos()).expect("short");
        assert!(is_due(None, 0) && !is_due(Some(5), 5 + interval_ns - 1));
        assert!(is_due(Some(5), 5 + interval_ns));
        let line = complaint(&io::ErrorKind::OutOfMemory.into());
        assert!(!line.contains('\n') && line.ends_with("; it is tried again"), "{line}");
    }
}
