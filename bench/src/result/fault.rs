//! A fault that was injected during a load, and its effect on the records.

use serde::{Deserialize, Serialize};

use super::TargetResult;

/// What was done to a node.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub enum FaultKind {
    /// SIGKILL, then a new process.
    #[default]
    Kill,
    /// SIGSTOP, then SIGCONT.
    Pause,
    /// SIGTERM, then a new process after the old one has exited.
    Restart,
}

impl FaultKind {
    /// Every kind, in the order in which reports list them.
    pub(crate) const ALL: [Self; 3] = [Self::Kill, Self::Pause, Self::Restart];

    /// Its name in scenarios and results.
    pub(crate) fn name(self) -> &'static str {
        match self {
            Self::Kill => "kill",
            Self::Pause => "pause",
            Self::Restart => "restart",
        }
    }
}

/// One fault on one node. A rolling restart has one for each node. Times are in seconds since the
/// start of the load, including the warm-up.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
pub struct FaultResult {
    /// The repetition in which it happened, from 1.
    pub repetition: u32,
    /// The entry of the scenario's `faults`.
    pub scheduled: String,
    /// What was done.
    pub kind: FaultKind,
    /// The node's number, from 1.
    pub node: usize,
    /// Whether the node led the metadata quorum; `None` if that is unknown.
    pub was_controller: Option<bool>,
    /// How many of the load's partitions the node led.
    pub partitions_led: usize,
    /// When the node got the signal.
    pub at_s: f64,
    /// When it was started again or resumed; `None` if that failed.
    pub ended_s: Option<f64>,
    /// When it was in sync and led its partitions again; `None` if that never happened.
    pub recovered_s: Option<f64>,
    /// The longest time without acknowledgements before leadership was handed back to the node;
    /// `None` if no record waited.
    pub longest_gap: Option<Gap>,
    /// What became of the records that were due around this fault.
    pub delivery: FaultDelivery,
    /// The longest time without acknowledgements, in microseconds, while leadership was handed
    /// back to the node; `None` if there was no hand-back or no record waited.
    pub hand_back_gap_us: Option<f64>,
}

impl TargetResult {
    /// The longest gap in microseconds in its faults of one `kind`.
    pub(crate) fn longest_gap_us(&self, kind: FaultKind) -> Option<f64> {
        let faults = self.faults.iter().filter(|it| it.kind == kind);
        faults.filter_map(|it| Some(it.longest_gap?.length_us)).reduce(f64::max)
    }

    /// The same at any hand-back of leadership.
    pub(crate) fn longest_hand_back_us(&self) -> Option<f64> {
        self.faults.iter().filter_map(|it| it.hand_back_gap_us).reduce(f64::max)
    }
}

/// The name of the hand-back gap of the fault at index `at`, in the CSV and in old results.
pub(crate) fn hand_back_name(at: usize) -> String {
    format!("fault_{}_hand_back_gap_length_us", at + 1)
}

/// A time in which a producer waited for a partition and got no acknowledgement from it.
#[derive(Clone, Copy, Debug, Default, PartialEq, Serialize, Deserialize)]
pub struct Gap {
    /// When it began, in seconds since the start of the load.
    pub from_s: f64,
    /// Its length in microseconds.
    pub length_us: f64,
    /// The number of the topic among those of the load, from 0.
    pub topic: usize,
    /// The partition.
    pub partition: i32,
}

/// The delivery check of one fault. Each measured record belongs to the fault nearest to the time
/// at which it was due.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct FaultDelivery {
    /// Acknowledged by the broker.
    pub acknowledged: u64,
    /// Acknowledged, and never delivered to a consumer.
    pub lost: u64,
    /// Delivered more than once.
    pub duplicated: u64,
    /// Delivered after a later record of the same producer and partition.
    pub reordered: u64,
    /// Failed with an error instead of being acknowledged.
    pub failed: u64,
    /// Handed to the driver more than 10 ms after they were due.
    pub late: u64,
}
