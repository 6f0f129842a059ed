//! What a coordinator asks of its driver after a call.

use super::{
    call::{Outcome, Refusal},
    record::Record,
    work::Work,
};
use crate::coordination::Ticket;

/// What is to be done.
#[derive(Debug, Default)]
pub struct Actions {
    /// To be appended, in order, in one batch.
    pub records: Vec<Record>,
    /// To be appended after those, in the transaction of the caller.
    pub transactional_records: Vec<Record>,
    /// To be given once these records and all earlier ones are durable.
    pub answers: Vec<(Ticket, Outcome)>,
    /// To take the place of earlier answers, at once, where those have not been given yet.
    pub withdrawn: Vec<(Ticket, Refusal)>,
    /// To be done where it keeps nobody waiting; the coordinator wants to know what came of it.
    pub work: Vec<Work>,
    /// To be counted and logged.
    pub rebalances: Vec<Rebalance>,
}

/// A group has a new generation or, with the consumer protocol, a new target assignment.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Rebalance {
    /// The group's ID.
    pub(crate) group: String,
    /// The generation or the assignment epoch.
    pub(crate) generation: i32,
    /// The number of members.
    pub(crate) members: usize,
}
