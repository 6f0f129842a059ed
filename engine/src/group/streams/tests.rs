//! The records and the memory of streams groups. The `streams_groups` suite tests their behaviour.

use std::collections::BTreeMap;

use super::{
    record::{Inputs, Part, TaskEpochs, parse, write},
    *,
};
use crate::{
    fuzz,
    group::{
        Actions, Coordinator, GroupRequest, Memory, Now, Settings, Ticket,
        call::{Call, Caller, CommitOffsets, Committed, Refusal},
        members::Progress,
        record::{Record, consumer::Phase},
    },
};

const NOW: Now = Now { monotonic_ms: 1_000, wall_ms: 1_700_000_000_000, jumped_ms: 0 };

fn topology() -> Topology {
    let topic = |name: &str, partitions| InternalTopic {
        name: name.to_owned(),
        partitions,
        replication_factor: 3,
        configs: vec![("cleanup.policy".to_owned(), "compact".to_owned())],
    };
    let group = CopartitionGroup { sources: vec![0], repartition_sources: vec![0] };
    let subtopology = Subtopology {
        id: "0".into(),
        sources: vec!["in".to_owned()],
        changelogs: vec![topic("changelog", 0)],
        repartition_sinks: vec!["again".to_owned()],
        repartition_sources: vec![topic("again", 4)],
        copartition_groups: vec![group],
    };
    Topology { epoch: 1, subtopologies: vec![subtopology] }
}

/// The compacted log of a group whose member is at epoch 9, and got task N at epoch 5 + N.
fn log() -> [(Record, Part); 6] {
    let key = |role| (role, "0".into());
    let assigned =
        Tasks::from([(key(Role::Active), [0, 1].into()), (key(Role::Standby), [3].into())]);
    let progress = Progress {
        epoch: 9,
        previous_epoch: 8,
        phase: Phase::Unrevoked,
        assigned: assigned.clone(),
        revoking: Tasks::from([(key(Role::Active), [2].into())]),
    };
    let epochs: TaskEpochs = (0..3).map(|task| ((key(Role::Active), task), 5 + task)).collect();
    let profile = Profile {
        instance_id: Some("one".to_owned()),
        process_id: "process".to_owned(),
        endpoint: Some(("host".to_owned(), 65_000)),
        client_tags: vec![("zone".to_owned(), "a".to_owned())],
        ..Profile::default()
    };
    let (epoch, id) = (Some((10, Inputs { topics_hash: -7, standbys: 2 })), || "m".to_owned());
    [
        (write::target("g", "m", Some(&assigned)), Part::Target(id(), Some(assigned))),
        (
            write::progress("g", "m", Some(&progress), &|_, task| 5 + task),
            Part::Progress(id(), Some((progress, epochs))),
        ),
        (write::profile("g", "m", Some(&profile)), Part::Profile(id(), Some(profile))),
        (write::topology("g", Some(&topology())), Part::Topology(Some(topology()))),
        (write::epoch("g", epoch), Part::Epoch(epoch)),
        (write::target_epoch("g", Some(10)), Part::TargetEpoch(Some(10))),
    ]
}

/// Loads the records that can be read.
fn load(records: &[Record]) -> Coordinator {
    let mut coordinator = Coordinator::new(Settings::default());
    records.iter().for_each(|it| _ = coordinator.replay(&it.key, it.value.as_deref()));
    coordinator.begin(NOW);
    coordinator
}

fn join(group: &str) -> Heartbeat {
    let (group, member_id, topology) = (group.to_owned(), "m".to_owned(), Some(topology()));
    Heartbeat { group, member_id, topology, owned: Some(Tasks::new()), ..Heartbeat::default() }
}

#[test]
fn records_read_as_they_were_written_and_no_part_of_one_does() {
    for (record, part) in log() {
        let value = record.value.expect("no tombstone");
        assert_eq!(parse(&record.key, Some(&value)), Ok(Some(("g".to_owned(), part))));
        assert!((0..value.len()).all(|end| parse(&record.key, Some(&value[..end])).is_err()));
    }
}

#[test]
fn a_corrupt_record_causes_no_panic() {
    fuzz::slow_runs(2_000, |random| {
        let mut records = log().map(|it| it.0);
        let value = records[random.below(6)].value.as_mut().expect("no tombstone");
        fuzz::damage(random, value, b"other");
        let request = Describe { group: "g".to_owned() };
        assert!(request.serve(&mut load(&records), NOW, &mut Actions::default()).is_ok());
    });
}

#[test]
fn assignment_epochs_survive_compaction() {
    let mut coordinator = load(&log().map(|it| it.0));
    let accepted = [(0, 5), (1, 5), (1, 6), (2, 7), (3, 8)].map(|(partition, generation)| {
        let (group, member_id) = ("g".to_owned(), "m".to_owned());
        let (topic, metadata) = ("in".into(), "".into());
        let commit = Call::CommitOffsets(CommitOffsets {
            caller: Caller { group, generation, member_id, instance_id: None },
            offsets: vec![Committed { topic, partition, offset: 1, leader_epoch: -1, metadata }],
            retention_ms: None,
            can_tell_epochs: true,
        });
        coordinator.call(NOW, Ticket(1), [0; 16], commit).answers[0].1.is_ok()
    });
    assert_eq!(accepted, [true, false, true, true, false]);
}

#[test]
fn a_member_can_join_after_any_prefix_of_the_first_records() {
    let mut out = Actions::default();
    assert!(matches!(join("g").serve(&mut load(&[]), NOW, &mut out), Ok(Ok(_))));
    for end in 0..=out.records.len() {
        let joined = join("g").serve(&mut load(&out.records[..end]), NOW, &mut Actions::default());
        assert!(matches!(&joined, Ok(Ok(it)) if it.epoch > 0), "{end}: {joined:?}");
    }
}

#[test]
fn topologies_are_bounded_and_expire_with_all_their_records() {
    let (memory, mut out) = (Memory::new(20_000), Actions::default());
    let mut coordinator = load(&[]).sharing(memory.clone());
    let refusal = (0..100).find_map(|number| {
        let mut serve = |it: Heartbeat| it.serve(&mut coordinator, NOW, &mut out).expect("a name");
        let request = join(&number.to_string());
        serve(request.clone()).and_then(|_| serve(Heartbeat { epoch: -1, ..request })).err()
    });
    assert_eq!(refusal, Some(Refusal::NoMemory.into()));
    out.records.extend(coordinator.wake(Now { monotonic_ms: 3_600_000, ..NOW }).records);
    let compacted: BTreeMap<_, _> = out.records.into_iter().map(|it| (it.key, it.value)).collect();
    assert!(compacted.len() > 10 && compacted.values().all(Option::is_none));
    assert_eq!((memory.held_bytes(), memory.of_offsets().held_bytes()), (0, 0));
}
