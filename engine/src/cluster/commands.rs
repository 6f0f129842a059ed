//! Carries out admin commands on any node of a cluster.
//!
//! The node plans a group of commands on its own copy of the metadata. The quorum applies the
//! records only if the metadata still has that version, and otherwise the node plans again. A
//! refusal takes the same way, so that no client is refused because of stale metadata. The
//! controller serves the nodes in turn.

use std::rc::Rc;

use super::{
    levels,
    metadata::{Fate, Metadata},
    shared::Shared,
};
use crate::{
    limits::{COMMAND_TIMEOUT, CONTROLLER_RETRY},
    meta::{Outcome, Planner, Record, Refusal, writer::Submission},
    peer::control::ControllerRequest,
    types::{NodeId, TopicId},
};

const TIMEOUT_NS: u64 = COMMAND_TIMEOUT.as_secs() * 1_000_000_000;

pub(super) struct Commands {
    node: Rc<Shared>,
    metadata: Rc<Metadata>,
}

type Planned = Vec<(Submission, Result<Outcome, Refusal>)>;

impl Commands {
    pub(super) fn new(node: Rc<Shared>, metadata: Rc<Metadata>) -> Self {
        Self { node, metadata }
    }

    /// Gives a command without a deadline the default one.
    pub(super) fn set_deadline(node: &Shared, submission: &mut Submission) {
        submission.set_default_deadline(node.runtime().monotonic_ns() + TIMEOUT_NS);
    }

    pub(super) async fn run(self) {
        let mut again = Vec::new();
        loop {
            if again.is_empty() {
                again.push(self.node.runtime().wait_for(|| self.node.next_command()).await);
            }
            let (planned, records) = self.plan(std::mem::take(&mut again));
            if planned.is_empty() {
                continue;
            }
            let fate = self.commit(&records).await;
            for (submission, answer) in planned {
                match fate {
                    Fate::Applied => submission.answer(answer),
                    Fate::Superseded => again.push(submission),
                    Fate::Unknown => submission.answer(Err(Refusal::Busy(
                        "The controller did not answer; the change may still be applied."
                            .to_owned(),
                    ))),
                }
            }
        }
    }

    /// Plans `first`, and as many waiting commands as fit into the same change.
    fn plan(&self, first: Vec<Submission>) -> (Planned, Vec<Record>) {
        let mut state = self.metadata.state();
        state.set_supported_level(
            levels::supported(&self.node).map(|it| (it.level, NodeId(it.node))),
        );
        let is_full =
            |address: &str| self.node.peers().contact(address).is_some_and(|it| it.report.is_full);
        let full = state.image().brokers().filter(|it| is_full(&it.peer_address));
        let full = full.map(|it| it.node).collect();
        state.set_full_brokers(full);
        let (mut planner, mut first) = (Planner::new(state), first.into_iter());
        let mut planned = Vec::new();
        let waiting = |planner: &Planner| (!planner.is_full()).then(|| self.node.next_command())?;
        while let Some(mut submission) = first.next().or_else(|| waiting(&planner)) {
            Self::set_deadline(&self.node, &mut submission);
            if let Err(refusal) = submission.check_deadline(self.node.runtime().monotonic_ns()) {
                submission.answer(Err(refusal));
                continue;
            }
            let answer =
                submission.plan(&mut planner, || Ok(TopicId(self.node.runtime().random_uuid())));
            planned.push((submission, answer));
        }
        let (_, records) = planner.finish();
        (planned, records)
    }

    async fn commit(&self, records: &[Record]) -> Fate {
        let (runtime, change) = (self.node.runtime(), self.metadata.change(records));
        self.metadata.watch(&change);
        let deadline_ns = runtime.monotonic_ns() + TIMEOUT_NS;
        while runtime.monotonic_ns() < deadline_ns {
            self.node.ask_controller(ControllerRequest::Commit(change.clone()));
            let decided = runtime.wait_for(|| self.metadata.fate());
            if let Some(fate) = runtime.within(CONTROLLER_RETRY, decided).await {
                return fate;
            }
        }
        Fate::Unknown
    }
}
