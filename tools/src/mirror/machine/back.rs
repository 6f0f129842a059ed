//! The return to Kafka, which assigns its own offsets to the records since the cut-over.

use std::{collections::BTreeSet, time::Duration};

use millrace_engine::types::lean::LeanCollect;
use millrace_net::client::admin::{MirrorState, PartitionOffsets};

use super::{
    Action, Halt, Machine, REPEATS_MAX, Verdict, await_idle_groups, await_transactions, awaits,
    final_ends,
    groups::{Groups, Reconciled, Rules, moved, reconcile, with_settings},
    listed, reads, refuse,
    requests::{
        BackRequest, Facts,
        Query::{self, Copies, Ends, Originals, Stable, Starts, Tails},
        Request,
        Role::{Source, Target},
    },
    shown,
};
use crate::mirror::dialog::{Steps, Waiting};

pub(crate) const STEPS: Steps = Steps(&[
    "wait until no group reads the topics",
    "make the topics read-only on Millrace",
    "lift the fence from Kafka; start no client there yet",
    "produce the committed records since the cut-over",
    "translate the group offsets",
]);

const UNFINISHED: &str = "the topics may be read-only on Millrace: repeat the command; --cancel \
                          undoes it, but a later return then doubles the records that were sent";

/// What the operator has confirmed.
#[derive(Clone, Debug, Default)]
pub(crate) struct Plan {
    pub names: Vec<String>,
    /// The limit of each wait.
    pub timeout: Duration,
    /// How long Kafka's logs may take to apply a setting that its brokers report.
    pub settling_time: Duration,
    /// Whether an earlier attempt may have sent records.
    pub is_resumed: bool,
    /// The lines that the operator has seen.
    pub shown: BTreeSet<String>,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
enum Phase {
    New,
    AwaitingReaders,
    AwaitingTransactions,
    Freezing,
    Widening,
    Lifting,
    Sending,
    Committing,
    Finishing,
    /// The return has failed before it has sent anything.
    Undoing,
}

impl Phase {
    /// What is read before each decision, in this order.
    fn queries(self) -> &'static [Query] {
        use Query::Groups;
        match self {
            Self::New | Self::Finishing | Self::Undoing => &[],
            Self::AwaitingReaders => &[Copies, Originals, Groups(Target), Groups(Source)],
            Self::AwaitingTransactions => &[Copies, Originals, Ends(Target), Stable(Target)],
            Self::Freezing => &[
                Copies,
                Originals,
                Tails(Target),
                Starts(Target),
                Starts(Source),
                Groups(Target),
                Groups(Source),
            ],
            Self::Widening | Self::Lifting | Self::Sending => &[Copies, Originals],
            Self::Committing => &[Copies, Originals, Groups(Target), Groups(Source)],
        }
    }
}

/// One attempt to return. It starts from whatever state an earlier one has left.
#[derive(Debug)]
pub(crate) struct Return {
    plan: Plan,
    phase: Phase,
    now: Duration,
    waiting: Waiting,
    goal: Option<PartitionOffsets>,
    /// The bounds of Millrace's read-only logs.
    starts: PartitionOffsets,
    ends: PartitionOffsets,
    /// Millrace's groups when the records were sent, and the same with Kafka's offsets.
    groups: Groups,
    translated: Groups,
    may_have_lifted: bool,
    may_have_sent: bool,
    repeats: u32,
    failure: String,
}

impl Machine for Return {
    fn advance(&mut self, result: Result<Facts, String>, now: Duration) -> Action {
        self.now = now;
        let verdict = result.map_err(Halt::Fail).and_then(|facts| self.decide(&facts));
        let action =
            verdict.or_else(|halt| halt.poll(&mut self.waiting, self.phase.queries(), now));
        action.unwrap_or_else(|cause| self.fail(cause))
    }
}

impl Return {
    pub(crate) fn new(plan: Plan) -> Self {
        Self {
            waiting: Waiting::new(Duration::ZERO, plan.timeout),
            may_have_lifted: plan.is_resumed,
            may_have_sent: plan.is_resumed,
            plan,
            phase: Phase::New,
            now: Duration::ZERO,
            goal: None,
            starts: PartitionOffsets::new(),
            ends: PartitionOffsets::new(),
            groups: Groups::new(),
            translated: Groups::new(),
            repeats: 0,
            failure: String::new(),
        }
    }

    /// Performs `requests`, and then the reads of `phase`.
    fn enter(&mut self, phase: Phase, requests: impl IntoIterator<Item = Request>) -> Action {
        let is_repeat = (self.phase, phase) == (Phase::Committing, Phase::Sending);
        assert!(phase > self.phase || is_repeat, "the phases keep their order");
        (self.phase, self.waiting) = (phase, Waiting::new(self.now, self.plan.timeout));
        Action::Perform(requests.into_iter().chain(reads(phase.queries())).collect())
    }

    fn decide(&mut self, facts: &Facts) -> Verdict<Action> {
        if (Phase::AwaitingReaders..=Phase::Committing).contains(&self.phase) {
            self.check_topics(facts)?;
        }
        Ok(match self.phase {
            Phase::New => self.enter(Phase::AwaitingReaders, [Request::Step(1)]),
            Phase::AwaitingReaders => {
                await_groups(facts)?;
                self.enter(Phase::AwaitingTransactions, [])
            }
            Phase::AwaitingTransactions => {
                await_transactions(&mut self.goal, &facts.target)?;
                let [note, freeze] =
                    [BackRequest::NoteBegun, BackRequest::Freeze].map(Request::Back);
                self.enter(Phase::Freezing, [note, Request::Step(2), freeze])
            }
            Phase::Freezing => self.await_last_writes(facts)?,
            Phase::Widening => {
                let narrow = facts.copies.iter().filter(|(name, copy)| {
                    facts.originals.get(*name).is_some_and(|it| it.partitions < copy.partitions)
                });
                awaits("new partitions", narrow.map(|it| it.0))?;
                self.may_have_lifted = true;
                let settle = Request::Sleep(self.plan.settling_time);
                self.enter(Phase::Lifting, [Request::LiftFence, settle])
            }
            Phase::Lifting => self.send(),
            Phase::Sending => {
                self.translate(facts);
                self.enter(Phase::Committing, [Request::Step(5)])
            }
            Phase::Committing => self.commit(facts)?,
            Phase::Finishing => Action::Finish(Ok(())),
            Phase::Undoing => Action::Finish(Err(format!(
                "{}; nothing was sent, and Millrace takes writes again",
                self.failure
            ))),
        })
    }

    fn check_topics(&self, facts: &Facts) -> Verdict {
        let gone = self.plan.names.iter().filter(|name| {
            !facts.copies.contains_key(*name) || !facts.originals.contains_key(*name)
        });
        refuse("these topics were deleted or recreated", gone)?;
        let writable = facts.copies.iter().filter(|it| it.1.state != MirrorState::Fenced);
        let writable = writable.filter(|_| self.phase >= Phase::Freezing).map(|it| it.0);
        refuse("the return was cancelled", writable)
    }

    fn await_last_writes(&mut self, facts: &Facts) -> Verdict<Action> {
        let ends = final_ends(&facts.target)?;
        let compacting = facts.target.tails.iter().filter(|it| it.1.is_compacting);
        awaits("compaction to end", compacting.map(|it| shown(it.0)))?;
        await_groups(facts)?;
        (self.starts, self.ends) = (facts.target.starts.clone(), ends);
        self.groups = facts.target.groups.clone();
        let widen = [Request::Step(3), Request::Back(BackRequest::AddPartitions)];
        let requests = self.news(deleted_records(facts)).into_iter().chain(widen);
        Ok(self.enter(Phase::Widening, requests))
    }

    /// Says those `lines` that the plan did not have.
    fn news(&self, lines: impl IntoIterator<Item = String>) -> Vec<Request> {
        listed(lines.into_iter().filter(|line| !self.plan.shown.contains(line)))
    }

    fn send(&mut self) -> Action {
        assert!(self.may_have_lifted, "Kafka takes records only without its fence");
        assert!(self.starts.keys().eq(self.ends.keys()), "rule 12: the logs' bounds are final");
        self.may_have_sent = true;
        let positions = Vec::from_iter(self.groups.values().map(|it| it.positions(&self.ends)));
        let sends = Vec::from_iter(self.ends.iter().map(|(key, end)| {
            let wanted = positions.iter().filter_map(|it| Some(it.get(key)?.offset)).collect_set();
            let (partition, offsets) = (key.clone(), self.starts[key]..*end);
            Request::Back(BackRequest::Send { partition, offsets, wanted })
        }));
        self.enter(Phase::Sending, [Request::Step(4)].into_iter().chain(sends))
    }

    fn translate(&mut self, facts: &Facts) {
        self.translated = self.groups.clone();
        for group in self.translated.values_mut() {
            group.offsets = group.positions(&self.ends);
            for (key, committed) in &mut group.offsets {
                let offset = facts.translated.get(key).and_then(|it| it.get(&committed.offset));
                *committed = moved(committed, *offset.expect("each wanted offset is translated"));
            }
        }
    }

    fn commit(&mut self, facts: &Facts) -> Verdict<Action> {
        await_groups(facts)?;
        let offsets = |groups: &Groups, id: &str| groups.get(id).map(|it| it.positions(&self.ends));
        let changed = facts.target.groups.keys().chain(self.groups.keys()).filter(|id| {
            offsets(&self.groups, id).unwrap_or_default()
                != offsets(&facts.target.groups, id).unwrap_or_default()
        });
        let what = "the offsets of these groups keep changing on Millrace";
        if let Err(halt) = refuse(what, changed.collect_set()) {
            self.repeats += 1;
            self.groups = facts.target.groups.clone();
            return if self.repeats > REPEATS_MAX { Err(halt) } else { Ok(self.send()) };
        }
        let Reconciled { edits, differences, .. } =
            reconcile_return((&self.translated, &facts.source.groups), &self.ends);
        let mut requests = self.news(differences.into_iter().map(|it| it.1));
        requests.extend([
            Request::EditOffsets(Source, edits),
            Request::CopyGroupSettings(Source, with_settings(&self.groups, &facts.source.groups)),
            Request::Back(BackRequest::NoteDone),
        ]);
        Ok(self.enter(Phase::Finishing, requests))
    }

    fn fail(&mut self, cause: String) -> Action {
        match self.phase {
            Phase::Undoing => Action::Finish(Err(format!("{}; {UNFINISHED}", self.failure))),
            _ if self.may_have_sent => Action::Finish(Err(format!("{cause}; {UNFINISHED}"))),
            Phase::New | Phase::AwaitingReaders | Phase::AwaitingTransactions => {
                Action::Finish(Err(cause))
            }
            _ => {
                assert!(self.phase < Phase::Sending, "rule 12: an undone return has sent nothing");
                self.failure = cause;
                self.enter(Phase::Undoing, undo(self.may_have_lifted))
            }
        }
    }
}

/// The requests that end a return. Kafka is fenced before Millrace takes writes again.
pub(crate) fn undo(may_have_lifted: bool) -> Vec<Request> {
    let fence = [Request::Read(Originals), Request::NoteFence, Request::RaiseFence];
    let fence = fence.into_iter().filter(|_| may_have_lifted);
    reads(&[Copies])
        .into_iter()
        .chain(fence)
        .chain([Request::Back(BackRequest::Unfreeze)])
        .collect()
}

/// Waits until neither side has readers, and Kafka would take the offsets of each group.
fn await_groups(facts: &Facts) -> Verdict {
    await_idle_groups(&facts.source)?;
    await_idle_groups(&facts.target)?;
    let joined = facts.target.groups.iter().filter(|(id, group)| {
        !group.offsets.is_empty() && facts.source.groups.get(*id).is_some_and(|it| it.has_members)
    });
    awaits("the consumers of these groups to leave Kafka", joined.map(|it| it.0))
}

/// How Kafka's groups get the offsets of Millrace's, in the partitions of `ends`.
pub(crate) fn reconcile_return(groups: (&Groups, &Groups), ends: &PartitionOffsets) -> Reconciled {
    let unlimited = ends.keys().map(|key| (key.clone(), i64::MAX)).collect_map();
    reconcile(groups, &unlimited, Rules { is_final: true, is_return: true, ..Rules::default() })
}

/// A line for each range of records that Millrace has deleted. It needs both sides' log starts.
pub(crate) fn deleted_records(facts: &Facts) -> Vec<String> {
    let mut lines = Vec::new();
    for (key, start) in &facts.target.starts {
        let (name, cut) = (shown(key), facts.cut(key));
        let kept_until = cut.min(*start);
        if let Some(first) = facts.source.starts.get(key).filter(|it| **it < kept_until) {
            lines.push(format!(
                "{name}: offsets {first} to {} were deleted on Millrace, but Kafka still has them; \
                 if they must go, delete them there with kafka-delete-records.sh",
                kept_until - 1
            ));
        }
        if *start > cut {
            let last = start - 1;
            lines.push(format!("{name}: offsets {cut} to {last} were deleted, and are not sent"));
        }
    }
    lines
}
