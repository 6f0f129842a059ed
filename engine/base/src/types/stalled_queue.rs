//! A share group that waits for an operator in one partition.

/// Delivery has stopped, or stops once the group reaches its lock limit.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub struct StalledQueue {
    /// The share group's ID.
    pub group: String,
    /// The topic's name and the partition's index.
    pub partition: (String, i32),
    /// What is wrong, and what to do.
    pub cause: String,
}
