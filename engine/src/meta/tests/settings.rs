//! Settings of brokers and of groups: where they are kept, and what follows from them for topics.

use super::*;

fn set(resource: ConfigResource, settings: &[(&str, &str)]) -> Command {
    let pair = |(name, value): &(&str, &str)| ((*name).to_owned(), (*value).to_owned());
    let overrides = settings.iter().map(pair).collect();
    Command::ReplaceConfig { resource, overrides, validate_only: false }
}

fn of_all(settings: &[(&str, &str)]) -> Command {
    set(ConfigResource::Broker(None), settings)
}

fn execute(state: &mut State, command: &Command) -> Result<Vec<Record>, Refusal> {
    state.execute(command, TopicId([9; 16])).map(|(records, _)| records)
}

fn retention_ms(state: &State, topic: &str) -> Option<u64> {
    state.image().topic(topic).expect("there").config.retention_ms
}

#[test]
fn topics_follow_the_changed_settings_of_their_broker() {
    let mut state = some_state(&[("log.retention.ms", "1")]);
    let own = set(ConfigResource::Topic("a_b".to_owned()), &[("retention.ms", "9")]);
    execute(&mut state, &own).expect("valid");
    let before = state.image().clone();
    execute(&mut state, &of_all(&[("log.retention.ms", "2")])).expect("valid");
    assert_eq!((retention_ms(&state, "old"), retention_ms(&state, "a_b")), (Some(2), Some(9)));
    assert_eq!(before.topic("old").expect("there").config.retention_ms, Some(1));
    // What topics do not fall back to leaves them as they are, down to the same piece of memory.
    let before = state.image().clone();
    let other = [("log.retention.ms", "2"), ("max.connections", "5")];
    execute(&mut state, &of_all(&other)).expect("valid");
    assert_eq!(state.image().config().max_connections, 5);
    let are_same =
        before.topics().zip(state.image().topics()).all(|(one, same)| Arc::ptr_eq(one, same));
    assert!(are_same);
    assert_eq!(execute(&mut state, &of_all(&other)), Ok(Vec::new()), "it is so already");
    let records = state.snapshot();
    let mut loaded = State::new(broker_with(&[("log.retention.ms", "1")]));
    loaded.load(&records, state.image().version()).expect("a snapshot loads");
    assert_eq!((retention_ms(&loaded, "old"), retention_ms(&loaded, "a_b")), (Some(2), Some(9)));
    assert_eq!(loaded.snapshot(), records);
    execute(&mut state, &of_all(&[])).expect("valid");
    assert_eq!(retention_ms(&state, "old"), Some(1));
    assert_eq!(state.snapshot().len(), records.len() - 1, "nothing is left of them");
}

#[test]
fn a_broker_does_not_take_what_its_topics_cannot_have() {
    let mut state = some_state(&[]);
    let own = set(ConfigResource::Topic("a_b".to_owned()), &[("min.compaction.lag.ms", "9")]);
    execute(&mut state, &own).expect("valid");
    let version = state.image().version();
    let least = of_all(&[("log.cleaner.max.compaction.lag.ms", "8")]);
    let refusal = execute(&mut state, &least).expect_err("the topic waits for longer");
    assert!(matches!(refusal, Refusal::InvalidRequest(_)), "{refusal:?}");
    assert!(refusal.message().contains("a_b"), "{refusal}");
    let other = set(ConfigResource::Broker(Some(NodeId(2))), &[("log.retention.ms", "2")]);
    assert!(matches!(execute(&mut state, &other), Err(Refusal::InvalidRequest(_))));
    assert_eq!(state.image().version(), version);
}

#[test]
fn groups_are_known_by_their_settings_alone() {
    let mut state = some_state(&[]);
    let group =
        |id: &str, settings: &[(&str, &str)]| set(ConfigResource::Group(id.to_owned()), settings);
    let longer = [("consumer.session.timeout.ms", "50000")];
    execute(&mut state, &group("g", &longer)).expect("valid");
    assert_eq!(state.image().group_settings("g").session_timeout_ms, 50_000);
    assert_eq!(state.image().group_settings("h").session_timeout_ms, 45_000);
    let mut loaded = State::new(broker_with(&[]));
    loaded.load(&state.snapshot(), 9).expect("a snapshot loads");
    assert_eq!(loaded.image().group_settings("g").session_timeout_ms, 50_000);
    execute(&mut state, &group("g", &[])).expect("valid");
    assert!(state.image().group_overrides("g").is_none());
    let long = "g".repeat(1 << 15);
    for (id, settings) in [("", &longer[..]), (&long, &longer), ("g", &[("nope", "1")])] {
        execute(&mut state, &group(id, settings)).expect_err("refused");
    }
}

/// A log was refused whose settings contradicted each other on the way, or what its broker was
/// started with later, though they had been taken back.
#[test]
fn only_the_settings_that_hold_have_to_agree_when_a_log_is_read() {
    let (least, most) = ("log.cleaner.min.compaction.lag.ms", "log.cleaner.max.compaction.lag.ms");
    let mut state = some_state(&[]);
    let node = state.image().node_id();
    execute(&mut state, &of_all(&[(most, "1000")])).expect("valid");
    let own = set(ConfigResource::Broker(Some(node)), &[(most, "10000")]);
    execute(&mut state, &own).expect("valid");
    execute(&mut state, &of_all(&[(most, "1000"), (least, "5000")])).expect("5000 of 10000");
    let version = state.image().version();
    let mut loaded = State::new(broker_with(&[]));
    loaded.load(&state.snapshot(), version).expect("a snapshot loads");
    assert_eq!(loaded.snapshot(), state.snapshot());
    let defaults = |state: &State| state.image().config().topic_defaults.clone();
    assert_eq!(defaults(&loaded), defaults(&state));
    // What a start contradicts is refused by it.
    let mut loaded = State::new(broker_with(&[]));
    let wrong: Vec<_> = state.snapshot().into_iter().filter(|it| !is_of(it, node)).collect();
    let error = loaded.load(&wrong, version).expect_err("5000 of 1000");
    assert_eq!(error.kind(), crate::error::Kind::Invalid);
}

fn is_of(record: &Record, wanted: NodeId) -> bool {
    matches!(record, Record::BrokerConfigChanged { node, .. } if *node == Some(wanted))
}
