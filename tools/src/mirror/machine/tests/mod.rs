//! Drives both machines against a model with seeded faults, changes and kills.

mod model;

use std::{collections::BTreeSet, time::Duration};

use millrace_engine::fuzz::{Random, slow_runs};
use millrace_net::client::admin::{MirrorState, PartitionOffsets};

use self::model::{Model, TOPICS, translated};
use super::{
    Action, Clusters, Machine, back,
    cut_over::{self, CutOver},
    groups::{Groups, Rules, reconcile},
    requests::{Facts, Role},
};

const TIMEOUT: Duration = Duration::from_secs(20);
const SETTLING_TIME: Duration = Duration::from_millis(100);

/// The attempts under faults, before an operator ends them.
const ATTEMPTS: usize = 4;

/// Runs a machine, or kills it after a random number of requests.
fn attempt(machine: &mut dyn Machine, model: &mut Model) -> Option<Result<(), String>> {
    let is_killed = model.changes > 0 && model.random.chance(30);
    let mut left = if is_killed { model.random.below(200) } else { usize::MAX };
    let mut result = Ok(Facts::default());
    loop {
        let requests = match machine.advance(result, model.now) {
            Action::Perform(requests) => requests,
            Action::Finish(outcome) => return Some(outcome),
        };
        result = model.perform_all(&requests[..left.min(requests.len())]);
        left = left.checked_sub(requests.len())?;
    }
}

/// Checks that each group of `origin` continues at its `expected` offset, unless it was named.
fn require_offsets(
    model: &mut Model,
    (origin, destination): (&Groups, &Groups),
    ends: &PartitionOffsets,
    expected: impl Fn(&crate::mirror::checkpoints::Key, i64) -> i64,
) {
    for id in origin.keys().chain(destination.keys()) {
        let is_named = model.said.iter().any(|it| it.contains(&format!("group {id},")));
        let positions = origin.get(id).map(|it| it.positions(ends)).unwrap_or_default();
        for key in ends.keys() {
            let found = destination.get(id).and_then(|it| it.offsets.get(key));
            let is_right = match positions.get(key) {
                Some(it) => found.map(|it| it.offset) == Some(expected(key, it.offset)),
                None => found.is_none_or(|it| it.leader_epoch >= 0),
            };
            if !is_right && !is_named {
                let wanted = positions.get(key);
                model.require(false, &format!("{id} {key:?} has {found:?} for {wanted:?}"));
            }
        }
    }
}

fn cut_over_once(model: &mut Model) -> Option<Result<(), String>> {
    model.restart();
    let was_fenced = !model.source.fenced.is_empty();
    let ends = model.source.logs.keys().map(|key| (key.clone(), i64::MAX)).collect();
    let groups = (&model.groups(Role::Source), &model.groups(Role::Target));
    let warned = reconcile(groups, &ends, Rules { is_plan: true, ..Rules::default() }).differences;
    let plan = cut_over::Plan {
        names: TOPICS.map(Into::into).into(),
        timeout: TIMEOUT,
        settling_time: SETTLING_TIME,
        fences_followers: model.fences_followers,
        warned_groups: warned.iter().map(|it| it.0.clone()).collect(),
        ..cut_over::Plan::default()
    };
    model.said.extend(warned.into_iter().map(|it| it.1));
    let outcome = attempt(&mut CutOver::new(plan), model)?;
    let (is_open, is_fenced) = (model.state == MirrorState::Open, !model.source.fenced.is_empty());
    match &outcome {
        Ok(()) => {
            model.require(is_open && !model.has_newcomer, "success leaves a topic behind");
            let cuts = model.cuts.clone();
            let mut logs = model.source.logs.iter();
            let has_all = logs.all(|(key, it)| it.end == cuts.get(key).map_or(0, |it| *it));
            model.require(has_all, "success leaves records behind");
            let groups = (&model.read[0].clone(), &model.target.groups.clone());
            let mut ends = cuts.clone();
            ends.retain(|key, _| !model.is_recreated || *key.0 != *TOPICS[0]);
            require_offsets(model, groups, &ends, |key, offset| offset.min(cuts[key]));
        }
        Err(line) if is_fenced && !is_open => {
            let is_told = line.contains("may still be fenced");
            model.require(is_told || was_fenced, "the fence stays without a word");
            model.require(model.failures > 0, "the fence stays although it could be lifted");
        }
        Err(line) => model.require(!is_open || !line.contains("takes writes"), "a false message"),
    }
    Some(outcome)
}

fn return_once(model: &mut Model) -> Option<Result<(), String>> {
    model.restart();
    let plan = back::Plan {
        names: TOPICS.map(Into::into).into(),
        timeout: TIMEOUT,
        settling_time: SETTLING_TIME,
        is_resumed: model.is_begun,
        shown: BTreeSet::new(),
    };
    let was_begun = model.is_begun;
    let outcome = attempt(&mut back::Return::new(plan), model)?;
    let cuts = model.cuts.clone();
    let translate = |key: &_, offset| translated(cuts.get(key).map_or(0, |it| *it), offset);
    match &outcome {
        Ok(()) => {
            let ends = model.target.logs.iter().map(|(key, it)| (key.clone(), it.end)).collect();
            let theirs = |key| model.source.logs.get(key).map(|it| it.end);
            let has_all = model
                .target
                .logs
                .iter()
                .all(|(key, it)| theirs(key) == Some(translate(key, it.end)));
            model.require(has_all && model.is_done, "success leaves records behind");
            let groups = (&model.read[1].clone(), &model.source.groups.clone());
            require_offsets(model, groups, &ends, translate);
        }
        Err(line) if model.state == MirrorState::Fenced => {
            model.require(line.contains("read-only"), "Millrace stays read-only without a word");
            let is_excused = was_begun || model.has_sent || model.failures > 0;
            let is_excused = is_excused || line.contains("recreated");
            model.require(is_excused, "a return that has sent nothing is not undone");
        }
        Err(_) => {}
    }
    Some(outcome)
}

/// Repeats a command until `is_over`, in the end without faults. Returns the outcomes.
fn repeat(
    model: &mut Model,
    once: fn(&mut Model) -> Option<Result<(), String>>,
    is_over: fn(&Model) -> bool,
) -> Vec<String> {
    let mut outcomes = Vec::new();
    for number in 0..=ATTEMPTS + 1 {
        if is_over(model) || model.violation.is_some() {
            return outcomes;
        } else if number >= ATTEMPTS {
            model.heal();
        }
        outcomes
            .push(once(model).map_or("killed".to_owned(), |it| it.err().unwrap_or("done".into())));
    }
    model.require(is_over(model), "the command does not finish without faults");
    outcomes
}

/// Cuts over and returns. The result is the outcome of each attempt, or the rule that was broken.
fn round_trip(random: &mut Random, ignored: Option<&'static str>) -> Result<Vec<String>, String> {
    let mut model = Model::new(random);
    let (faults, changes) = (model.faults, model.changes);
    model.ignored = ignored;
    (0..30).for_each(|_| model.disturb(Role::Source));
    model.is_recreated = false;
    let mut outcomes = repeat(&mut model, cut_over_once, |it| it.state == MirrorState::Open);

    // The operator repairs what the cut-over has reported.
    model.heal();
    model.source.logs.clone_from(&model.target.logs);
    let logs = model.source.logs.clone();
    model
        .source
        .groups
        .values_mut()
        .for_each(|it| it.offsets.retain(|key, _| logs.contains_key(key)));
    model.source.fenced = TOPICS.map(Into::into).into();
    (model.faults, model.changes, model.fences_followers) = (faults, changes, false);
    (0..30).for_each(|_| model.disturb(Role::Target));
    model.is_recreated = false;
    outcomes.extend(repeat(&mut model, return_once, |it| it.is_done));
    model.violation.map_or(Ok(outcomes.clone()), |rule| Err(format!("{rule}: {outcomes:#?}")))
}

#[test]
fn a_round_trip_keeps_its_rules_under_faults_changes_and_kills() {
    let (mut outcomes, mut runs) = (BTreeSet::new(), 0);
    slow_runs(RUNS, |random| {
        outcomes.extend(round_trip(random, None).unwrap_or_else(|rule| panic!("{rule}")));
        runs += 1;
    });
    for expected in [
        "done",
        "killed",
        "the source refuses the fence",
        "new topics since the plan",
        "created meanwhile",
        "which the plan did not show",
        "was cancelled",
        "are not fenced",
        "deleted or recreated",
        "records after the cut-over",
        "the source takes writes again",
        "may still be fenced",
        "Millrace takes writes again",
        "may be read-only",
    ] {
        let is_reached = outcomes.iter().any(|it| it.contains(expected));
        assert!(is_reached || runs < RUNS, "no run ended with {expected:?}");
    }
}

const RUNS: u64 = 600;

#[test]
fn the_model_notices_each_request_that_is_left_out() {
    for request in [
        "Read(Refusals",
        "Read(Newcomers",
        "Read(Cancelled",
        "Read(LateRecords",
        "Read(Starts(Source",
        "EditOffsets(Source",
        "Resume",
        "LiftFence",
        "Back(Unfreeze",
        "Back(NoteBegun",
    ] {
        let is_broken = |seed| round_trip(&mut Random::new(seed), Some(request)).is_err();
        assert!((1..=RUNS).any(is_broken), "{request}");
    }
}
