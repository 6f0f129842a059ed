//! The verdict of an election that has found no leader, as clients see it.

/// What a partition without a leader waits for.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub struct ElectionWait {
    /// The `node.id` of each awaited broker.
    pub brokers: Vec<i32>,
    /// The verdict for an operator: "waiting for broker 3 to come back, because ...".
    pub text: String,
}
