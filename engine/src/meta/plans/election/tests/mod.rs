//! Compares elections with those of release 0.4.0, on enumerated states of three replicas.

mod released;

use std::{collections::BTreeSet, sync::Arc};

use self::released::Released;
use super::*;
use crate::{
    meta::{Command, NO_LEADER, NewTopic, Record, State},
    types::TopicId,
};

const NODES: [NodeId; 3] = [NodeId(1), NodeId(2), NodeId(3)];

/// The ISR, the eligible replicas and those that have lost records.
const STANDINGS: [[&[i32]; 3]; 14] = [
    [&[2], &[3], &[]],
    [&[1, 3], &[], &[2]],
    [&[], &[2], &[]],
    [&[], &[2], &[1]],
    [&[], &[3, 1], &[]],
    [&[], &[1, 2], &[3]],
    [&[], &[1, 2, 3], &[]],
    [&[], &[2], &[2]],
    [&[], &[3], &[1, 3]],
    [&[], &[1], &[3, 2, 1]],
    [&[], &[], &[2]],
    [&[], &[], &[3, 1]],
    [&[], &[], &[1, 2, 3]],
    [&[], &[], &[]],
];

/// A log of offsets `[start, committed, end]`. Leader epoch 1 ends at offset 10 in a later log.
fn log(epoch: Option<i32>, offsets: [i64; 3], has_intact_tail: Option<bool>) -> Option<ReplicaLog> {
    let [start, committed, end] = offsets.map(Offset);
    let mut earlier_epochs = std::array::from_fn(|_| None);
    earlier_epochs[0] = (epoch > Some(1)).then_some((LeaderEpoch(1), Offset(10)));
    Some(ReplicaLog::Present {
        last_epoch: epoch.map(LeaderEpoch),
        start,
        requested_start: start,
        end,
        committed,
        earlier_epochs,
        has_intact_tail,
        has_recorded_start: start == Offset(2),
    })
}

fn reports() -> [Option<ReplicaLog>; 13] {
    [
        None,
        Some(ReplicaLog::Unusable),
        Some(ReplicaLog::Missing),
        log(None, [15, 15, 15], Some(true)),
        log(Some(1), [0, 5, 10], Some(true)),
        log(Some(1), [2, 5, 12], Some(true)),
        log(Some(1), [0, 5, 20], Some(true)),
        log(Some(1), [0, 20, 20], Some(true)),
        log(Some(1), [3, 5, 25], Some(true)),
        log(Some(1), [0, 5, 30], None),
        log(Some(1), [0, 5, 30], Some(false)),
        log(Some(2), [0, 5, 15], Some(true)),
        log(Some(2), [0, 5, 18], None),
    ]
}

/// Standings, then each broker's report and liveness, an old copy, and three flags.
const STATES: usize = STANDINGS.len() * (13 * 4_usize).pow(3) * 4 * 8;

/// Holds both elections on the state with this number.
fn compare(image: &Image, mut number: usize) -> Verdict {
    let mut pick = |choices: usize| {
        let choice = number % choices;
        number /= choices;
        choice
    };
    let mut state =
        PartitionState::new(NO_LEADER, LeaderEpoch(3), NODES[..].into(), Replicas::new());
    [state.isr, state.eligible, state.emptied] =
        STANDINGS[pick(STANDINGS.len())].map(|ids| ids.iter().copied().map(NodeId).collect());
    let (mut logs, mut alive, reports) = (KnownLogs::default(), Replicas::new(), reports());
    for node in NODES {
        logs.reported.extend(reports[pick(reports.len())].map(|log| (node, log)));
        // The broker is dead, sick, starting, or has been online for a long time.
        let liveness = pick(4);
        logs.responding.extend(matches!(liveness, 1 | 2).then_some(node));
        logs.awaited.extend((liveness == 2).then_some(node));
        alive.extend((liveness == 3).then_some(node));
    }
    logs.old_copies.extend(NODES.get(pick(4)).copied());
    state.unclean_epoch = [None, Some(LeaderEpoch(2))][pick(2)];
    let topic = image.topic(["fsync", "cached"][pick(2)]).expect("created");
    let election =
        Election { image, topic, alive: &alive, logs: &logs, allows_unclean: pick(2) == 1 };
    assert_eq!(number, 0, "every choice is counted");

    let (mut new, mut old) = (state.clone(), state.clone());
    let verdict = election.decide(&state).apply(&mut new);
    Released(&election).hold(&mut old);
    assert_eq!(new, old, "{verdict:?} for {state:?} with {logs:?}, {alive:?} alive");
    let is_sound = match &verdict {
        Verdict::Lead(_, Basis::Unclean) => election.allows_unclean,
        Verdict::Lead(node, Basis::Eligible) => state.eligible.contains(node),
        Verdict::Lead(node, _) => alive.contains(node),
        Verdict::Wait(nodes, _) if nodes.is_empty() => false,
        Verdict::Wait(nodes, Reason::CompleteOffline) => !nodes.iter().any(|it| alive.contains(it)),
        Verdict::Wait(nodes, Reason::Unreported | Reason::Comparison) => {
            nodes.iter().all(|node| election.log_of(*node).is_none())
        }
        Verdict::Wait(nodes, _) => nodes.iter().all(|node| NODES.contains(node)),
    };
    assert!(is_sound, "{verdict:?} for {state:?} with {logs:?}, {alive:?} alive");
    verdict
}

fn compare_every(step: usize) {
    let mut state = State::new(Arc::default());
    let identity = Record::Identity { cluster_id: "c".to_owned(), node_id: NodeId(1) };
    state.apply(&identity).expect("the first record");
    for (id, name, flush) in [(1, "fsync", "1"), (2, "cached", "1000")] {
        let configs = [("flush.messages".to_owned(), Some(flush.to_owned()))].into();
        let command = Command::CreateTopic(NewTopic { configs, ..NewTopic::with_defaults(name) });
        state.execute(&command, TopicId([id; 16])).expect("valid");
    }
    let (mut bases, mut reasons) = (BTreeSet::new(), BTreeSet::new());
    for number in (0..STATES).step_by(step) {
        match compare(state.image(), number) {
            Verdict::Lead(_, basis) => bases.insert(basis as u8),
            Verdict::Wait(_, reason) => reasons.insert(reason),
        };
    }
    assert_eq!((bases.len(), reasons), (5, Reason::ALL.into()), "every verdict occurs");
}

#[test]
fn a_sample_of_the_states_gets_the_released_result() {
    compare_every(211);
}

#[test]
#[ignore = "holds 63 million elections"]
fn every_state_gets_the_released_result() {
    compare_every(1);
}
