//! Client quotas through the log, a restart and a snapshot.

use super::*;
use crate::{
    limits,
    quota::{Alteration, Entity, Key},
};

fn set(parts: &[(&str, Option<&str>)], changes: &[(Key, Option<f64>)]) -> Alteration {
    let entity = Entity::parse(parts.iter().copied()).expect("it may have quotas");
    Alteration { entity, changes: changes.to_vec() }
}

fn alter(alterations: Vec<Alteration>, validate_only: bool) -> Command {
    Command::AlterQuotas { alterations, validate_only }
}

fn told(image: &Image) -> Vec<(String, Vec<(Key, f64)>)> {
    image
        .quotas()
        .iter()
        .map(|(entity, values)| (entity.to_string(), values.iter().collect()))
        .collect()
}

#[test]
fn quotas_survive_restarts() {
    let temp = tempfile::tempdir().expect("a directory");
    let start = || writer::start(broker(&[temp.path()]), &DiskHealth::new(), silent(), 1);
    let (handle, _) = start().expect("starts");
    let (rate, percent) = (Key::ProducerByteRate, Key::RequestPercentage);
    let all = vec![
        set(
            &[("user", Some("a")), ("client-id", None)],
            &[(rate, Some(1e6)), (percent, Some(0.5))],
        ),
        set(&[("ip", Some("10.0.0.1"))], &[(Key::ConnectionCreationRate, Some(3.0))]),
    ];
    assert_eq!(handle.execute(alter(all.clone(), false)), Ok(Outcome::QuotasAltered));
    assert_eq!(
        handle.execute(alter(vec![set(&[("user", None)], &[(rate, Some(1.0))])], true)),
        Ok(Outcome::QuotasAltered)
    );
    let gone = vec![set(&[("ip", Some("10.0.0.1"))], &[(Key::ConnectionCreationRate, None)])];
    handle.execute(alter(gone, false)).expect("taken away");
    handle.execute(alter(vec![all[0].clone()], false)).expect("it is so already");
    handle.stop();
    let (handle, image) = start().expect("starts again");
    let left = vec![(rate, 1e6), (percent, 0.5)];
    assert_eq!(told(&image), [("user a, client-id <default>".to_owned(), left)]);
    assert_eq!(image.version(), 6, "three records of a new log, and three changes");
    handle.stop();
}

#[test]
fn a_snapshot_holds_all_quotas_and_their_number_is_bounded() {
    let mut state = some_state(&[]);
    let some = |from: usize, count: usize| {
        let entity = |number| format!("client-{number}");
        let named = (from..from + count).map(entity);
        let set = |name: String| {
            set(&[("client-id", Some(&name))], &[(Key::ConsumerByteRate, Some(9.0))])
        };
        alter(named.map(set).collect(), false)
    };
    let each = limits::QUOTA_ALTERATIONS_MAX;
    for from in (0..limits::QUOTA_ENTITIES_MAX).step_by(each) {
        state.execute(&some(from, each), TopicId([9; 16])).expect("there is room");
    }
    let more = state.execute(&some(limits::QUOTA_ENTITIES_MAX, 1), TopicId([9; 16]));
    assert!(matches!(more, Err(Refusal::InvalidRequest(_))), "{more:?}");
    state.execute(&some(0, 1), TopicId([9; 16])).expect("no more than before");
    let mut loaded = State::new(broker_with(&[]));
    let encoded = state.snapshot().into_iter().map(|record| {
        let mut bytes = Vec::new();
        record.encode(&mut bytes);
        Record::decode(&bytes).expect("well formed")
    });
    loaded.load(&encoded.collect::<Vec<_>>(), 7).expect("loads");
    assert_eq!(loaded.image().quotas(), state.image().quotas());
    assert_eq!(loaded.image().quotas().len(), limits::QUOTA_ENTITIES_MAX);
}

#[test]
fn a_node_with_the_default_limit_loads_what_a_raised_one_has_admitted() {
    let mut state = State::new(broker_with(&[("millrace.max.quotas", "11000")]));
    state.load(&some_state(&[]).snapshot(), 7).expect("loads");
    let thousand = |at: usize, rate| {
        let one = |number| {
            let name = format!("{at}-{number}");
            set(&[("client-id", Some(&name))], &[(Key::ConsumerByteRate, Some(rate))])
        };
        alter((0..1_000).map(one).collect(), false)
    };
    let id = TopicId([9; 16]);
    assert_eq!((0..20).find(|at| state.execute(&thousand(*at, 9.0), id).is_err()), Some(11));
    let mut other = State::new(broker_with(&[]));
    other.load(&state.snapshot(), 7).expect("loads");
    assert_eq!(other.image().quotas().len(), 11_000);
    other.execute(&thousand(0, 8.0), id).expect("no more than before");
}

#[test]
fn a_damaged_record_of_quotas_is_refused() {
    let changes = [(Key::ProducerByteRate, Some(1.0)), (Key::ConsumerByteRate, Some(2.0))];
    let command = alter(vec![set(&[("user", Some("a"))], &changes)], false);
    let (records, _) = some_state(&[]).execute(&command, TopicId([9; 16])).expect("set");
    let mut bytes = Vec::new();
    records[0].encode(&mut bytes);
    assert_eq!(Record::decode(&bytes).as_ref(), Ok(&records[0]));
    // Type, version, the user's part, its name, no other part, the count, and two quotas.
    for (at, byte) in
        [(4, 3), (4, 0), (7, 0xff), (8, 2), (10, 1), (11, 9), (11, 1), (20, 0), (28, 0x80)]
    {
        let mut damaged = bytes.clone();
        damaged[at] = byte;
        assert!(Record::decode(&damaged).is_err(), "byte {at} as {byte}");
    }
    for length in 0..bytes.len() {
        assert!(Record::decode(&bytes[..length]).is_err(), "cut to {length}");
    }
}
