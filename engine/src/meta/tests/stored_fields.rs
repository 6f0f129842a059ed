//! The records that are stored as named fields, against the bytes of
//! `docs/design/format-metadata.md`.

use super::*;
use crate::{
    config::Overrides,
    types::{LeaderEpoch, Mirror, MirrorState, Offset, Tier, TierId},
};

const OLD: TopicId = TopicId([1; 16]);

fn fields(pairs: &[(&str, &str)]) -> Overrides {
    pairs.iter().map(|(name, value)| ((*name).to_owned(), (*value).to_owned())).collect()
}

/// A record of this type that consists of `key` and these sorted fields.
fn stored(kind: u8, key: &[u8], pairs: &[(&str, &str)]) -> Vec<u8> {
    let count = |count: usize| u16::try_from(count).expect("small").to_le_bytes();
    let mut bytes = [&[kind, 0, 1, 0], key, &count(pairs.len())].concat();
    for text in pairs.iter().flat_map(|(name, value)| [name, value]) {
        bytes.extend([&count(text.len()), text.as_bytes()].concat());
    }
    bytes
}

/// `record` is encoded as `bytes`, decoded from them, and kept in a snapshot.
fn assert_stored(record: &Record, bytes: &[u8]) {
    let mut encoded = Vec::new();
    record.encode(&mut encoded);
    assert_eq!(encoded, bytes);
    assert_eq!(Record::decode(bytes).as_ref(), Ok(record));
    let mut state = some_state(&[]);
    state.apply(record).expect("applied");
    assert_eq!(state.snapshot().last(), Some(record));
}

fn tier() -> Tier {
    Tier::new(TierId([7; 16]), OLD, "old".into(), false)
}

fn subscription() -> Record {
    Record::SubscriptionChanged { name: "s".to_owned(), settings: fields(&[("metrics", "*")]) }
}

#[test]
fn a_mirror_is_record_22() {
    let mut mirror = Mirror::new(MirrorState::Fenced, None, LeaderEpoch(9));
    mirror.ends = vec![Offset(4), Offset(0), Offset(6)];
    let pairs = [("@ends0", "4,0,6"), ("@epoch", "9"), ("@state", "fenced")];
    let record = Record::MirrorChanged { id: OLD, mirror };
    assert_stored(&record, &stored(22, &OLD.0, &pairs));
}

#[test]
fn a_subscription_is_record_23() {
    let pairs = [("@client-metrics", ""), ("metrics", "*")];
    assert_stored(&subscription(), &stored(23, b"\x01\x00s", &pairs));
}

#[test]
fn a_tier_is_record_24() {
    let pairs = [
        ("@backup", "false"),
        ("@epoch", "0"),
        ("@name", "old"),
        ("@ready", "0"),
        ("@tier", "live"),
        ("@topic", "AQEBAQEBAQEBAQEBAQEBAQ"),
    ];
    assert_stored(&Record::TierChanged(tier()), &stored(24, &[7; 16], &pairs));
}

#[test]
fn a_tier_that_could_not_be_decoded_again_is_not_applied() {
    let record = Record::TierChanged(Tier { first_epoch: LeaderEpoch(-1), ..tier() });
    assert!(some_state(&[]).apply(&record).is_err());
}

#[test]
fn a_backup_has_subscriptions_and_the_effective_retention_of_tiered_topics() {
    let mut state = some_state(&[("log.retention.ms", "5000")]);
    for record in [Record::TierChanged(tier()), subscription()] {
        state.apply(&record).expect("applied");
    }
    let bytes = state.image().encode_backup();
    let stored = replicated::decode_records(&bytes).expect("records");
    let effective =
        [("cleanup.policy", "delete"), ("retention.bytes", "-1"), ("retention.ms", "5000")];
    let marked = Overrides::from(effective.map(|it| (format!("@{}", it.0), it.1.to_owned())));
    let has_them = |it: &Record| match it {
        Record::TopicCreated { overrides, .. } => *overrides == marked,
        _ => false,
    };
    assert!(stored.iter().any(has_them), "{stored:?}");
    let saved = Saved::decode(&bytes).expect("a backup");
    assert!(saved.others.contains(&subscription()));
    assert_eq!(saved.topics.len(), 2);
    for topic in saved.topics {
        let expected = fields(if topic.id == OLD { &effective } else { &[] });
        assert_eq!((topic.overrides, topic.deletion_settings), (Overrides::new(), expected));
        assert_eq!(topic.tier, (topic.id == OLD).then(tier));
    }
}
