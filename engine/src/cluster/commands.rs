//! Carries out admin commands on any node of a cluster.
//!
//! The node plans a group of commands on its own copy of the metadata. The quorum applies the
//! records only if the metadata still has that version, and otherwise the node plans again. A
//! refusal takes the same way, so that no client is refused because of stale metadata.

use std::rc::Rc;

use super::{
    metadata::{Fate, Metadata},
    node::Shared,
};
use crate::{
    limits::{COMMAND_TIMEOUT, CONTROLLER_RETRY, METADATA_GROUP_BYTES},
    meta::{self, Outcome, Record, Refusal, State, replicated::encode_records, writer::Submission},
    peer::control::ControllerRequest,
    types::TopicId,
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

    /// Gives a command without a deadline the default one. Returns its deadline.
    pub(super) fn set_deadline(node: &Shared, submission: &mut Submission) -> u64 {
        submission.deadline_or(node.runtime().monotonic_ns() + TIMEOUT_NS)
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
        let (mut state, mut first) = (self.metadata.state(), first.into_iter());
        let (mut planned, mut records, mut bytes) = (Vec::new(), Vec::new(), 0);
        let waiting = |bytes| (bytes < METADATA_GROUP_BYTES).then(|| self.node.next_command())?;
        while let Some(mut submission) = first.next().or_else(|| waiting(bytes)) {
            if Self::set_deadline(&self.node, &mut submission) <= self.node.runtime().monotonic_ns()
            {
                let text = "The request timed out in the metadata queue and was not applied.";
                submission.answer(Err(Refusal::Busy(text.to_owned())));
                continue;
            }
            let new_id = self.new_topic_id(&state);
            let answer = state.execute(submission.command(), new_id).map(|(new, outcome)| {
                bytes += encode_records(&new).len();
                records.extend(new);
                outcome
            });
            planned.push((submission, answer));
        }
        (planned, records)
    }

    fn new_topic_id(&self, state: &State) -> TopicId {
        let random = || u128::from(self.node.runtime().random());
        loop {
            let id = meta::uuid((random() << 64 | random()).to_be_bytes()).map(TopicId);
            if let Some(id) = id.filter(|id| state.image().topic_by_id(*id).is_none()) {
                return id;
            }
        }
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
