//! Faults during a load, and injecting them.
//!
//! Faults run one at a time. Each starts on a healthy cluster, so a fault is delayed until the node
//! of the previous one has recovered. Failure behaviour: if a fault cannot be injected or its node
//! does not recover, the remaining faults are skipped and the load is invalid.

mod health;
mod inject;

use std::time::Duration;

pub(crate) use inject::Injector;

use serde::{Deserialize, Serialize};

use crate::{result::FaultKind, scenario::Fault};

/// The time after a node's recovery that still belongs to its fault, in which clients find the new
/// leaders. The next fault waits for it.
pub(crate) const SETTLE: Duration = Duration::from_millis(500);

/// What was done during one load.
#[derive(Debug, Default, Serialize, Deserialize)]
pub(crate) struct FaultLog {
    /// The injected faults, in order.
    pub(crate) events: Vec<Event>,
    /// Why the schedule was not completed.
    pub(crate) failure: Option<String>,
}

/// One fault on one node. Times count from the start of the load.
#[derive(Clone, Copy, Debug, Serialize, Deserialize)]
pub(crate) struct Event {
    /// Its entry in the schedule.
    pub(crate) fault: Fault,
    /// What was done to the node.
    pub(crate) kind: FaultKind,
    /// The node's index, from 0.
    pub(crate) node: usize,
    /// Whether the node led the metadata quorum, if that is known.
    pub(crate) was_controller: Option<bool>,
    /// How many of the load's partitions it led.
    pub(crate) partitions_led: usize,
    /// When it got the signal.
    pub(crate) began: Duration,
    /// When it was started again or resumed.
    pub(crate) ended: Option<Duration>,
    /// When the benchmark asked to hand its partitions back to it; `None` if it still led them.
    pub(crate) handed_back: Option<Duration>,
    /// When it was in sync and led its partitions again.
    pub(crate) recovered: Option<Duration>,
}

#[cfg(test)]
mod tests;
