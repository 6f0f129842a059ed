//! The decisions of a cut-over and of a return to Kafka, without I/O. Facts and time go in, and
//! requests come out.
//!
//! docs/design/mirror.md states the rules that the assertions here refer to by number.

pub(crate) mod back;
pub(crate) mod cut_over;
pub(crate) mod groups;
pub(crate) mod requests;
#[cfg(test)]
mod tests;

use std::time::Duration;

use millrace_engine::types::lean::LeanCollect;
use millrace_net::client::admin::PartitionOffsets;

use self::requests::{Facts, Logs, Query, Request};
use super::{
    checkpoints::Key,
    dialog::{Waiting, none_of},
};

/// How often a machine returns to an earlier step because a cluster has changed meanwhile.
const REPEATS_MAX: u32 = 3;

const OPEN_TRANSACTIONS: &str = "open transactions to end";

/// What a machine wants next.
#[derive(Debug)]
pub(crate) enum Action {
    /// Perform these in order, up to the first that fails. That one may still have taken effect.
    Perform(Vec<Request>),
    /// End the command.
    Finish(Result<(), String>),
}

/// A cut-over or a return.
pub(crate) trait Machine {
    /// Takes the result of the previous action. The first call gets no facts.
    fn advance(&mut self, result: Result<Facts, String>, now: Duration) -> Action;
}

/// The two clusters, or a model of them.
pub(crate) trait Clusters {
    /// The time since any fixed moment.
    fn now(&self) -> Duration;

    /// Performs a request, and adds what it has read to `facts`.
    fn perform(&mut self, request: &Request, facts: &mut Facts) -> Result<(), String>;

    /// Performs requests in order, up to the first that fails.
    fn perform_all(&mut self, requests: &[Request]) -> Result<Facts, String> {
        let mut facts = Facts::default();
        requests.iter().try_for_each(|request| self.perform(request, &mut facts))?;
        Ok(facts)
    }
}

/// Runs a machine to its end.
pub(crate) fn drive(machine: &mut dyn Machine, clusters: &mut dyn Clusters) -> Result<(), String> {
    let mut result = Ok(Facts::default());
    loop {
        match machine.advance(result, clusters.now()) {
            Action::Perform(requests) => result = clusters.perform_all(&requests),
            Action::Finish(outcome) => return outcome,
        }
    }
}

/// The requests that read `queries`.
pub(crate) fn reads(queries: &[Query]) -> Vec<Request> {
    queries.iter().copied().map(Request::Read).collect()
}

/// Why a phase does not end.
enum Halt {
    Wait(String),
    Fail(String),
}

impl Halt {
    /// The requests that read `queries` again after a pause. A wait fails at the timeout.
    fn poll(
        self,
        waiting: &mut Waiting,
        queries: &[Query],
        now: Duration,
    ) -> Result<Action, String> {
        let (line, pause) = match self {
            Self::Wait(awaited) => waiting.pause(&awaited, now)?,
            Self::Fail(cause) => return Err(cause),
        };
        let pause = line.map(Request::Say).into_iter().chain([Request::Sleep(pause)]);
        Ok(Action::Perform(pause.chain(reads(queries)).collect()))
    }
}

type Verdict<T = ()> = Result<T, Halt>;

/// Waits for `what` if there are any `names`.
fn awaits(what: &str, names: impl IntoIterator<Item = impl ToString>) -> Verdict {
    none_of(what, names).map_err(Halt::Wait)
}

/// Fails with `what` if there are any `names`.
fn refuse(what: &str, names: impl IntoIterator<Item = impl ToString>) -> Verdict {
    none_of(what, names).map_err(Halt::Fail)
}

/// An indented line for each of `lines`.
fn listed(lines: impl IntoIterator<Item = String>) -> Vec<Request> {
    lines.into_iter().map(|line| Request::Say(format!("  {line}"))).collect()
}

/// A partition as Kafka writes it.
pub(crate) fn shown((topic, index): &Key) -> String {
    format!("{topic}-{index}")
}

/// The partitions whose offset in `offsets` is below that in `goal`.
fn behind<'a>(
    offsets: &'a PartitionOffsets,
    goal: &'a PartitionOffsets,
) -> impl Iterator<Item = String> + 'a {
    goal.iter().filter(|(key, goal)| offsets.get(*key) < Some(*goal)).map(|it| shown(it.0))
}

/// The log ends, once no transaction is open and nothing can follow them.
fn final_ends(logs: &Logs) -> Verdict<PartitionOffsets> {
    let open = logs.tails.iter().filter(|it| it.1.has_open_transaction);
    awaits(OPEN_TRANSACTIONS, open.map(|it| shown(it.0)))?;
    replicated_ends(logs)
}

/// The log ends, once every in-sync replica has reached them.
fn replicated_ends(logs: &Logs) -> Verdict<PartitionOffsets> {
    let moving = logs.tails.iter().filter(|it| !it.1.is_final);
    awaits("the last writes to be replicated", moving.map(|it| shown(it.0)))?;
    Ok(logs.tails.iter().map(|(key, tail)| (key.clone(), tail.end)).collect_map())
}

/// Waits until the transactions have ended that were open at the first call. Later ones do not
/// count, because busy producers always have one open.
fn await_transactions(goal: &mut Option<PartitionOffsets>, logs: &Logs) -> Verdict {
    awaits(OPEN_TRANSACTIONS, behind(&logs.stable, goal.get_or_insert_with(|| logs.ends.clone())))
}

/// Waits until no group reads the topics or has a transaction with their offsets.
fn await_idle_groups(logs: &Logs) -> Verdict {
    let reading = logs.groups.iter().filter(|it| it.1.is_reading);
    awaits("the consumers of these groups to stop", reading.map(|it| it.0))?;
    let pending = logs.groups.iter().filter(|it| it.1.is_pending);
    awaits("open transactions with offsets of these groups", pending.map(|it| it.0))
}
