//! The mirror record in snapshots, in a cluster that is being upgraded, and with corrupt bytes.

use std::sync::Arc;

use crate::{
    fuzz::{damage, reaching_runs},
    meta::{
        Command, Planner, Record, Refusal, State,
        replicated::{decode_records, encode_records},
    },
    types::{LeaderEpoch, Mirror, MirrorChange, MirrorSource, NodeId, Offset, TopicId},
};

const ID: TopicId = TopicId([1; 16]);

/// Creates, seals and opens a topic.
fn move_topic(state: State, partitions: u16) -> Result<(State, Vec<Record>), Refusal> {
    let create = MirrorChange::Create {
        source: MirrorSource::new("old", TopicId([2; 16])),
        source_epoch: LeaderEpoch(3),
        partitions: partitions.into(),
        replication_factor: 1,
        configs: vec![("retention.ms".into(), "5".into())],
    };
    let ends = (0..partitions).map(|it| Offset(i64::MAX / 2 - i64::from(it))).collect();
    let changes = [create, MirrorChange::Seal, MirrorChange::Open { ends }];
    let (mut planner, mut ids) = (Planner::new(state), (1..).map(|it| TopicId([it; 16])));
    let command = Command::ChangeMirrors(changes.map(|it| ("t".into(), it)).into());
    planner.plan(&command, || Ok(ids.next().expect("an ID")))?;
    Ok(planner.finish())
}

#[test]
fn a_snapshot_keeps_the_largest_mirror_and_the_low_producer_ids() {
    let mut state = State::new(Arc::default());
    state.apply(&Record::ProducerIdsReserved(3_000)).expect("applied");
    let (state, records) = move_topic(state, 10_000).expect("moved");
    assert_eq!(records[0], Record::ProtocolLevel(5));
    assert_eq!(decode_records(&encode_records(&records)).expect("valid"), records);
    let mut loaded = State::new(Arc::default());
    loaded.load(&state.snapshot(), state.image().version()).expect("a snapshot loads");
    let (before, after) = (state.image(), loaded.image());
    assert_eq!(after.mirror(ID).map(|it| it.ends.len()), Some(10_000));
    assert!(after.mirrors().eq(before.mirrors()));
    assert_eq!(after.topic("t").expect("the topic").overrides.len(), 1);
    assert_eq!(after.low_producer_ids_end(), 3_000);
    assert!(after.next_producer_id() >= 1 << 32);
}

#[test]
fn a_snapshot_remembers_a_lifted_fence_of_a_topic_that_is_ordinary_again() {
    let (mut state, _) = move_topic(State::new(Arc::default()), 1).expect("moved");
    let unfenced = Record::MirrorChanged { id: ID, mirror: Mirror::ORDINARY };
    state.apply(&unfenced).expect("applied");
    let mut loaded = State::new(Arc::default());
    loaded.load(&state.snapshot(), state.image().version()).expect("a snapshot loads");
    assert!(loaded.image().has_mirror_record(ID));
    assert_eq!((loaded.image().mirror(ID), loaded.image().mirrors().count()), (None, 0));
}

#[test]
fn a_cluster_with_an_older_node_gets_no_mirror_record() {
    let mut state = State::replicated(Arc::default(), "c", NodeId(1));
    state.apply(&Record::ProtocolLevel(4)).expect("applied");
    assert!(matches!(move_topic(state, 1), Err(Refusal::Unsupported(_))));
}

#[test]
fn a_corrupt_mirror_record_is_refused_or_applied_as_it_is() {
    let (state, records) = move_topic(State::new(Arc::default()), 3).expect("moved");
    let mut valid = Vec::new();
    records.last().expect("a record").encode(&mut valid);
    assert_eq!(valid[..2], [22, 0]);
    assert!(Record::decode(&[&[6], &valid[1..]].concat()).is_err(), "it is not a topic's settings");
    reaching_runs(|random| {
        let (mut bytes, mut state) = (valid.clone(), state.clone());
        damage(random, &mut bytes, &valid);
        let Ok(record) = Record::decode(&bytes) else { return false };
        if bytes[0] == 22 && state.apply(&record).is_ok() {
            assert_eq!(state.snapshot().last(), Some(&record));
        }
        true
    });
}
