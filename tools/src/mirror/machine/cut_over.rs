//! The cut-over from a source that responds.
//!
//! Writes are paused from step 2 on, so step 1 does or tries everything that it can.

use std::{
    collections::{BTreeMap, BTreeSet},
    time::Duration,
};

use millrace_engine::types::lean::LeanCollect;
use millrace_net::client::admin::{MirrorState, PartitionOffsets};

use super::{
    Action, Halt, Machine, REPEATS_MAX, Verdict, await_idle_groups, await_transactions, awaits,
    behind, final_ends,
    groups::{self, Reconciled, Rules, reconcile, with_settings},
    listed, reads, refuse, replicated_ends,
    requests::{
        Facts,
        Query::{self, *},
        Request,
        Role::{Source, Target},
        Tail,
    },
    shown,
};
use crate::mirror::{
    checkpoints::Key,
    dialog::{Steps, Waiting, none_of, some_of},
};

pub(crate) const STEPS: Steps = Steps(&[
    "catch up, and wait until no group reads the topics",
    "fence the topics, which pauses writes",
    "copy the last records",
    "verify the last records",
    "copy the group offsets",
    "open the copies for writing",
]);

/// The lag is small if the copy reaches the source's ends within this time.
const SMALL_LAG: Duration = Duration::from_secs(1);

/// A log has no producers if it does not grow for this long.
const QUIET: Duration = Duration::from_secs(2);

/// A `mirror run` has made its last commit this long after the topics have opened.
const LAST_COMMIT: Duration = Duration::from_millis(400);

const MAY_BE_FENCED: &str =
    "the topics may still be fenced: repeat the command, or undo it with --cancel";

/// What the operator has confirmed.
#[derive(Clone, Debug, Default)]
pub(crate) struct Plan {
    pub names: Vec<String>,
    /// The limit of each wait.
    pub timeout: Duration,
    /// How long the source's ends must stand still after the fence.
    pub settling_time: Duration,
    /// Whether the source's followers apply the fence to batches that their leader has accepted.
    pub fences_followers: bool,
    pub checks_producer_ids: bool,
    /// Whether the target had the topics before the source.
    pub is_return: bool,
    /// The groups whose offsets are known to differ.
    pub warned_groups: BTreeSet<String>,
    /// The warnings that the operator has seen.
    pub shown: BTreeSet<String>,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
enum Phase {
    New,
    Starting,
    AwaitingReaders,
    CatchingUp,
    AwaitingTransactions,
    Rehearsing,
    CatchingUpAgain,
    AwaitingQuiet,
    Draining,
    Comparing,
    CopyingOffsets,
    Sealed,
    Opening,
    RepairingOffsets,
    Watching,
    /// From here on, the cut-over has failed.
    Resuming,
    Inspecting,
    Lifting,
}

impl Phase {
    /// What is read before each decision, in this order.
    fn queries(self) -> &'static [Query] {
        match self {
            Self::New | Self::Comparing | Self::Opening | Self::Resuming => &[],
            Self::Starting | Self::Lifting => &[Fenced],
            Self::AwaitingReaders => &[Copier, Cancelled, Copies, Originals, Groups(Source)],
            Self::CatchingUp | Self::CatchingUpAgain => {
                &[Copier, Cancelled, Copies, Originals, Ends(Source), Ends(Target)]
            }
            Self::AwaitingTransactions => {
                &[Copier, Cancelled, Copies, Originals, Ends(Source), Stable(Source)]
            }
            Self::Rehearsing => &[
                Copier,
                Cancelled,
                Copies,
                Originals,
                Newcomers,
                Refusals,
                Groups(Target),
                Groups(Source),
                Ends(Target),
                Tails(Target),
            ],
            Self::AwaitingQuiet => &[Copier, Cancelled, Copies, Originals, Tails(Source)],
            Self::Draining => &[
                Copier,
                Copies,
                Originals,
                Fenced,
                Tails(Source),
                Starts(Source),
                Ends(Target),
                Starts(Target),
            ],
            Self::CopyingOffsets => &[Copier, Fenced, Groups(Target), Groups(Source)],
            Self::Sealed => &[
                Cancelled,
                Copies,
                Originals,
                Tails(Target),
                Starts(Target),
                Tails(Source),
                Starts(Source),
                Fenced,
            ],
            Self::RepairingOffsets => &[Copies, Originals, Groups(Target), Groups(Source)],
            Self::Watching => &[Originals, LateRecords, Fenced, Newcomers],
            Self::Inspecting => &[Copies],
        }
    }
}

/// One attempt to cut over. It starts from whatever state an earlier one has left.
#[derive(Debug)]
pub(crate) struct CutOver {
    plan: Plan,
    phase: Phase,
    now: Duration,
    waiting: Waiting,
    /// The source's ends that this phase waits for or watches, and when they were read.
    goal: Option<PartitionOffsets>,
    goal_at: Duration,
    /// The copy had reached these offsets before the fence.
    copied: PartitionOffsets,
    /// The offsets of the cut-over.
    ends: PartitionOffsets,
    /// The source's groups in step 5.
    groups: groups::Groups,
    paused_at: Duration,
    may_be_fenced: bool,
    /// Whether a request to open the copies may take effect, now or later.
    may_open: bool,
    repeats: u32,
    failure: String,
}

impl Machine for CutOver {
    fn advance(&mut self, result: Result<Facts, String>, now: Duration) -> Action {
        self.now = now;
        let verdict = result.map_err(Halt::Fail).and_then(|facts| self.decide(&facts));
        let action =
            verdict.or_else(|halt| halt.poll(&mut self.waiting, self.phase.queries(), now));
        action.unwrap_or_else(|cause| self.fail(cause))
    }
}

impl CutOver {
    pub(crate) fn new(plan: Plan) -> Self {
        Self {
            waiting: Waiting::new(Duration::ZERO, plan.timeout),
            plan,
            phase: Phase::New,
            now: Duration::ZERO,
            goal: None,
            goal_at: Duration::ZERO,
            copied: PartitionOffsets::new(),
            ends: PartitionOffsets::new(),
            groups: groups::Groups::new(),
            paused_at: Duration::ZERO,
            may_be_fenced: false,
            may_open: false,
            repeats: 0,
            failure: String::new(),
        }
    }

    /// Performs `requests`, and then the reads of `phase`.
    fn enter(&mut self, phase: Phase, requests: impl IntoIterator<Item = Request>) -> Action {
        let is_repeat = (self.phase, phase) == (Phase::Sealed, Phase::Draining);
        let has_opened = (self.phase, phase) == (Phase::Inspecting, Phase::RepairingOffsets);
        assert!(phase > self.phase || is_repeat || has_opened, "the phases keep their order");
        (self.phase, self.goal) = (phase, None);
        self.waiting = Waiting::new(self.now, self.plan.timeout);
        Action::Perform(requests.into_iter().chain(reads(phase.queries())).collect())
    }

    fn decide(&mut self, facts: &Facts) -> Verdict<Action> {
        refuse("the cut-over was cancelled", &facts.cancelled)?;
        refuse("the copy has stopped", &facts.stopped)?;
        if (Phase::AwaitingReaders..=Phase::Draining).contains(&self.phase) {
            self.check_topics(facts, MirrorState::Copying)?;
            awaits("the copies to get new partitions", grown(facts))?;
        }
        Ok(match self.phase {
            Phase::New => {
                let start = [Request::Step(1), Request::Read(Copies), Request::Resume];
                let copy = [Request::StartCopier, Request::Read(Copies)];
                self.enter(Phase::Starting, start.into_iter().chain(copy))
            }
            Phase::Starting => {
                self.may_be_fenced = !facts.fenced.is_empty();
                self.enter(Phase::AwaitingReaders, [])
            }
            Phase::AwaitingReaders => {
                await_idle_groups(&facts.source)?;
                self.enter(Phase::CatchingUp, [])
            }
            Phase::CatchingUp => {
                self.catch_up(facts)?;
                self.enter(Phase::AwaitingTransactions, [])
            }
            Phase::AwaitingTransactions => {
                await_transactions(&mut self.goal, &facts.source)?;
                self.enter(Phase::Rehearsing, [])
            }
            Phase::Rehearsing => self.rehearse(facts)?,
            Phase::CatchingUpAgain => {
                self.catch_up(facts)?;
                let has_followers = facts.originals.values().any(|it| it.has_followers);
                if self.plan.fences_followers && has_followers {
                    return Ok(self.enter(Phase::AwaitingQuiet, []));
                }
                self.fence()
            }
            Phase::AwaitingQuiet => self.await_quiet(facts)?,
            Phase::Draining => self.drain(facts)?,
            Phase::Comparing => {
                refuse("the copy differs from the source", &facts.differences)?;
                self.enter(Phase::CopyingOffsets, [Request::Step(5)])
            }
            Phase::CopyingOffsets => self.copy_offsets(facts)?,
            Phase::Sealed => self.open(facts)?,
            Phase::Opening => self.opened(),
            Phase::RepairingOffsets => self.repair_offsets(facts),
            Phase::Watching => watch(facts).map(|()| Action::Finish(Ok(())))?,
            Phase::Resuming | Phase::Inspecting | Phase::Lifting => self.undo(facts),
        })
    }

    fn check_topics(&self, facts: &Facts, state: MirrorState) -> Verdict {
        let names = &self.plan.names;
        refuse("cannot copy", names.iter().filter(|it| !facts.copies.contains_key(*it)))?;
        let other = facts.copies.iter().filter(|it| it.1.state != state).map(|it| it.0);
        refuse("another command has changed the state of these copies", other)?;
        let changed = facts.copies.iter().filter(|(name, copy)| {
            facts.originals.get(*name).is_none_or(|it| it.partitions < copy.partitions)
        });
        let what = "the source has deleted or recreated these topics, or has fewer partitions";
        refuse(what, changed.map(|it| it.0))
    }

    fn check_fence(&self, facts: &Facts) -> Verdict {
        let lifted = self.plan.names.iter().filter(|it| !facts.fenced.contains(*it));
        refuse("these topics are not fenced", lifted)
    }

    fn check_producer_ids(&self, facts: &Facts) -> Verdict {
        if !self.plan.checks_producer_ids {
            return Ok(());
        }
        refuse_shared_ids(&facts.target.tails).map_err(Halt::Fail)
    }

    /// Waits until the copy reaches recent ends of the source.
    fn catch_up(&mut self, facts: &Facts) -> Verdict {
        let is_old = self.now - self.goal_at > SMALL_LAG;
        let is_reached =
            |goal: &PartitionOffsets| behind(&facts.target.ends, goal).next().is_none();
        if self.goal.as_ref().is_none_or(|goal| is_old && !is_reached(goal)) {
            (self.goal, self.goal_at) = (Some(facts.source.ends.clone()), self.now);
        }
        let goal = self.goal.as_ref().expect("it was just set");
        awaits("the copy to catch up", behind(&facts.target.ends, goal))?;
        awaits("the copy to catch up", goal.keys().filter(|_| !facts.is_checked).map(shown))?;
        self.copied = goal.clone();
        Ok(())
    }

    /// Waits until the source has had the ends `ends` for `time`.
    fn await_standstill(&mut self, ends: &PartitionOffsets, time: Duration, what: &str) -> Verdict {
        if self.goal.as_ref() != Some(ends) {
            (self.goal, self.goal_at) = (Some(ends.clone()), self.now);
        }
        if self.now - self.goal_at < time { Err(Halt::Wait(what.to_owned())) } else { Ok(()) }
    }

    /// Does all of steps 2 to 6 that needs no fence (rule 8).
    fn rehearse(&mut self, facts: &Facts) -> Verdict<Action> {
        let what = "the source has got new topics since the plan; repeat the command to include";
        refuse(what, &facts.newcomers)?;
        refuse("the source refuses the fence", &facts.refusals)?;
        self.check_producer_ids(facts)?;
        await_idle_groups(&facts.source)?;
        let offsets = self.reconcile(facts, &facts.target.ends, false)?;
        let groups = with_settings(&facts.source.groups, &facts.target.groups);
        let lines =
            offsets.lowered.into_iter().chain(offsets.differences.into_iter().map(|it| it.1));
        let news = listed(lines.filter(|line| !self.plan.shown.contains(line)));
        let requests = [
            Request::CopySettings,
            Request::EditOffsets(Target, offsets.edits),
            Request::CopyGroupSettings(Target, groups),
            Request::NoteFence,
        ];
        Ok(self.enter(Phase::CatchingUpAgain, news.into_iter().chain(requests)))
    }

    fn reconcile(
        &self,
        facts: &Facts,
        ends: &PartitionOffsets,
        is_final: bool,
    ) -> Verdict<Reconciled> {
        let is_return = self.plan.is_return;
        let rules = Rules { is_final, is_return, lowers_share_groups: true, ..Rules::default() };
        let offsets = reconcile((&facts.source.groups, &facts.target.groups), ends, rules);
        let is_new = |it: &&(String, String)| !self.plan.warned_groups.contains(&it.0);
        let new = Vec::from_iter(offsets.differences.iter().filter(is_new));
        let Some((_, first)) = new.first() else { return Ok(offsets) };
        Err(Halt::Fail(format!(
            "the offsets of these groups differ, which the plan did not show: {} ({first})",
            some_of(new.iter().map(|it| &it.0).collect_set())
        )))
    }

    fn await_quiet(&mut self, facts: &Facts) -> Verdict<Action> {
        let lagging = facts.originals.iter().filter(|it| !it.1.is_in_sync).map(|it| it.0);
        let what = "the producers to stop, because Kafka before 2.6 cannot be fenced under load";
        let ends = facts.source.tails.iter().map(|(key, it)| (key.clone(), it.end)).collect_map();
        awaits("all replicas of these topics to be in sync", lagging)?;
        self.await_standstill(&ends, QUIET, what)?;
        final_ends(&facts.source)?;
        Ok(self.fence())
    }

    fn fence(&mut self) -> Action {
        assert!(self.phase > Phase::Rehearsing, "rule 8: the fence follows the rehearsal");
        (self.may_be_fenced, self.paused_at) = (true, self.now);
        self.enter(Phase::Draining, [Request::Step(2), Request::RaiseFence, Request::Step(3)])
    }

    /// Waits until the source's ends stand still, and the copy starts and ends where it does.
    fn drain(&mut self, facts: &Facts) -> Verdict<Action> {
        self.check_fence(facts)?;
        let ends = final_ends(&facts.source)?;
        self.await_standstill(&ends, self.plan.settling_time, "the source's logs to stop growing")?;
        awaits("the last records", unequal(&facts.target.ends, &ends))?;
        let what = "the copy to delete the records that the source has deleted";
        awaits(what, behind(&facts.target.starts, &facts.source.starts))?;
        // One earlier offset is included, so that a repeated cut-over compares something too.
        let new = ends.iter().filter(|(_, end)| **end > 0).map(|(key, end)| {
            (key.clone(), self.copied.get(key).map_or(0, |it| (*it).clamp(1, *end) - 1)..*end)
        });
        let compare = [Request::Step(4), Request::Compare(new.collect_map())];
        let lacking = facts.source.starts.iter().filter_map(|(key, start)| {
            let last = facts.target.starts.get(key).filter(|it| *it > start)? - 1;
            Some(format!("{}: offsets {start} to {last} were deleted on the target", shown(key)))
        });
        self.ends = ends;
        Ok(self.enter(Phase::Comparing, listed(lacking).into_iter().chain(compare)))
    }

    fn copy_offsets(&mut self, facts: &Facts) -> Verdict<Action> {
        self.check_fence(facts)?;
        await_idle_groups(&facts.source)?;
        let Reconciled { edits, differences, capped, lowered } =
            self.reconcile(facts, &self.ends, true)?;
        let differences = differences.into_iter().map(|it| it.1);
        let lines = listed(capped.into_iter().chain(lowered).chain(differences));
        self.groups = facts.source.groups.clone();
        // The copier forgets the stops of a sealed topic.
        let seal = [Request::Step(6), Request::Read(Copier), Request::Seal];
        let requests = lines.into_iter().chain([Request::EditOffsets(Target, edits)]).chain(seal);
        Ok(self.enter(Phase::Sealed, requests))
    }

    /// Checks both sides once more, now that the copies cannot change.
    fn open(&mut self, facts: &Facts) -> Verdict<Action> {
        self.check_topics(facts, MirrorState::Sealed)?;
        self.check_fence(facts)?;
        self.check_producer_ids(facts)?;
        let (ours, theirs) = (replicated_ends(&facts.target)?, final_ends(&facts.source)?);
        let changed = (unequal(&theirs, &self.ends).chain(unequal(&ours, &self.ends)))
            .chain(behind(&facts.target.starts, &facts.source.starts))
            .chain(grown(facts).cloned());
        if let Err(line) = none_of("the source has changed after the fence", changed.collect_set())
        {
            self.repeats += 1;
            if self.repeats > REPEATS_MAX {
                return Err(Halt::Fail(line));
            }
            let again = [Request::Resume, Request::Step(3)];
            return Ok(self.enter(Phase::Draining, listed([line]).into_iter().chain(again)));
        }
        let open = facts.target.tails.iter().filter(|it| it.1.has_open_transaction);
        refuse("the copy has an open transaction", open.map(|it| shown(it.0)))?;
        assert!(self.may_be_fenced && !self.may_open, "rule 7: the copies open behind a fence");
        assert_eq!(ours, theirs, "rule 7: both sides end at the same offsets");
        self.may_open = true;
        Ok(self.enter(Phase::Opening, [Request::Open(ours)]))
    }

    fn opened(&mut self) -> Action {
        assert!(self.may_open, "only this attempt's own request counts as success");
        let pause = format!("writes paused for {} ms", (self.now - self.paused_at).as_millis());
        let settle = Request::Sleep(self.plan.settling_time + LAST_COMMIT);
        self.enter(Phase::RepairingOffsets, [Request::Say(pause), Request::StopCopier, settle])
    }

    /// A `mirror run` that was in the middle of a pass may have committed older offsets.
    fn repair_offsets(&mut self, facts: &Facts) -> Action {
        let mut ends = self.ends.clone();
        ends.retain(|key, _| facts.originals.contains_key(&*key.0));
        let groups = (&facts.source.groups, &facts.target.groups);
        let Reconciled { edits, mut differences, .. } = reconcile(groups, &ends, Rules::default());
        // Other differences were named in step 5, or come from clients that have moved.
        differences.retain(|(id, _)| {
            self.groups.get(id).map(|it| &it.offsets) != groups.0.get(id).map(|it| &it.offsets)
        });
        let reading = facts.source.groups.iter().filter(|it| it.1.is_reading).map(|it| it.0);
        let what = "these groups read the source again, and their further progress is not copied";
        let lines =
            listed(differences.into_iter().map(|it| it.1).chain(none_of(what, reading).err()));
        self.enter(Phase::Watching, lines.into_iter().chain([Request::RepairOffsets(edits)]))
    }

    fn fail(&mut self, cause: String) -> Action {
        match self.phase {
            Phase::RepairingOffsets | Phase::Watching => {
                Action::Finish(Err(format!("{cause}; the copies are open for writing")))
            }
            Phase::Resuming => self.enter(Phase::Inspecting, []),
            // The target is down, and cannot open the copies without a request.
            Phase::Inspecting if !self.may_open => self.lift(),
            Phase::Inspecting => self.give_up(MAY_BE_FENCED),
            Phase::Lifting => self.give_up(&format!("{MAY_BE_FENCED} ({cause})")),
            _ if !self.may_be_fenced => Action::Finish(Err(cause)),
            _ => {
                self.failure = cause;
                // Another cut-over seals, reads the notes, and opens. So it either sees this note,
                // or cannot open after the resumption, or has opened, which makes that fail.
                let requests = [Request::Read(Copies), Request::NoteCancellation, Request::Resume];
                self.enter(Phase::Resuming, requests)
            }
        }
    }

    /// Makes the source writable after a failure, if no copy has opened or still can (rule 9).
    fn undo(&mut self, facts: &Facts) -> Action {
        let count = |state| facts.copies.values().filter(|it| it.state == state).count();
        match self.phase {
            Phase::Lifting if facts.fenced.is_empty() => {
                self.give_up("no topic has moved, and the source takes writes again")
            }
            Phase::Lifting => self.give_up(MAY_BE_FENCED),
            Phase::Inspecting if self.may_open && count(MirrorState::Open) > 0 => self.opened(),
            Phase::Inspecting if count(MirrorState::Open) + count(MirrorState::Fenced) > 0 => {
                self.give_up("another cut-over has opened copies, so the source stays fenced")
            }
            Phase::Inspecting if self.may_open && count(MirrorState::Sealed) > 0 => {
                self.give_up(MAY_BE_FENCED)
            }
            _ => {
                self.may_open = false;
                self.lift()
            }
        }
    }

    fn lift(&mut self) -> Action {
        assert!(!self.may_open, "rule 9: the fence stays while the copies can open");
        assert!(!self.failure.is_empty(), "only a failure lifts the fence");
        self.enter(Phase::Lifting, [Request::LiftFence])
    }

    fn give_up(&self, state: &str) -> Action {
        Action::Finish(Err(format!("{}; {state}", self.failure)))
    }
}

/// Fails if the source has something that has not moved (rule 11).
fn watch(facts: &Facts) -> Verdict {
    let late = facts.late_records.iter().map(|(key, text)| format!("{} ({text})", shown(key)));
    let lifted = facts.originals.keys().filter(|it| !facts.fenced.contains(*it));
    let new = "these topics were created meanwhile, and move only if you repeat the command";
    let findings = [
        none_of("the source has records after the cut-over", late),
        none_of("these topics are not fenced", lifted),
        none_of(new, &facts.newcomers),
    ];
    let lines = Vec::from_iter(findings.into_iter().filter_map(Result::err));
    if lines.is_empty() { Ok(()) } else { Err(Halt::Fail(lines.join("; "))) }
}

/// The topics that have more partitions on the source.
fn grown(facts: &Facts) -> impl Iterator<Item = &String> {
    let grown = facts.originals.iter().filter(|(name, original)| {
        facts.copies.get(*name).is_some_and(|it| it.partitions < original.partitions)
    });
    grown.map(|it| it.0)
}

/// The partitions that have different offsets, or an offset in only one of the two.
fn unequal<'a>(
    one: &'a PartitionOffsets,
    other: &'a PartitionOffsets,
) -> impl Iterator<Item = String> + 'a {
    let keys = one.keys().chain(other.keys()).collect_set().into_iter();
    keys.filter(|key| one.get(*key) != other.get(*key)).map(shown)
}

/// Fails if a log knows a producer ID that both clusters have given out.
pub(crate) fn refuse_shared_ids(tails: &BTreeMap<Key, Tail>) -> Result<(), String> {
    let shared = tails
        .iter()
        .filter_map(|(key, it)| Some(format!("{} in {}", it.shared_producer_id?, shown(key))));
    none_of("both clusters have given out these producer IDs", shared).map_err(|line| {
        format!(
            "{line}; new records could be dropped as duplicates, so restart the producers that \
             used the target before its first mirror, and then pass --producers-restarted"
        )
    })
}
