//! The states of a topic: who may write, what is cleaned up, and who may change them.

use millrace_net::client::admin::{
    Acl, AclEntry, AlterOp, MirrorState, MirrorSupport, NewTopic, Operation, PatternType,
    PermissionType, Resource, ResourceType,
};
use millrace_tests::{cluster::eventually, wire::Connection};

use super::*;

#[test]
fn each_state_has_one_writer_and_survives_a_kill() {
    let (mut broker, target) = Target::start(options(&[]), &[]);
    let attach = MirrorChange::Attach { source: source(), source_epoch: LeaderEpoch(0) };
    let steps = [
        (creation(1, &[]), MirrorState::Copying, MirrorChange::Fence),
        (MirrorChange::Seal, MirrorState::Sealed, MirrorChange::Unfence),
        (MirrorChange::Resume, MirrorState::Copying, MirrorChange::Open { ends: vec![Offset(2)] }),
        (MirrorChange::Seal, MirrorState::Sealed, MirrorChange::Open { ends: Vec::new() }),
        (MirrorChange::Open { ends: vec![Offset(2)] }, MirrorState::Open, MirrorChange::Resume),
        (MirrorChange::Fence, MirrorState::Fenced, MirrorChange::Resume),
        (MirrorChange::Unfence, MirrorState::Open, attach.clone()),
        (creation(1, &[]), MirrorState::Open, MirrorChange::Seal),
        (MirrorChange::Fence, MirrorState::Fenced, MirrorChange::Seal),
        (attach, MirrorState::Copying, MirrorChange::Unfence),
    ];
    for (change, state, wrong) in steps {
        target.change(change.clone());
        let (described, end) = (target.describe(), target.end());
        target.change(change);
        assert_eq!(target.try_change(wrong), Err(ErrorCode::InvalidRequest), "{state:?}");
        assert_eq!((end.state, end.is_final()), (Some(state), state.is_frozen()));
        let (copied, produced) =
            (target.try_append(&[plain(end.log_end, "v")]).0, target.produce((-1, -1)));
        let expected = match state {
            MirrorState::Copying => (ErrorCode::None, Err(ErrorCode::NotEnoughReplicas)),
            MirrorState::Open => (ErrorCode::PolicyViolation, Ok(end.log_end)),
            _ => (ErrorCode::PolicyViolation, Err(ErrorCode::NotEnoughReplicas)),
        };
        assert_eq!((copied, produced), expected, "{state:?}");
        broker.kill();
        broker.restart();
        assert_eq!(target.describe(), described);
    }
    let last =
        Connection::open(target.0).and_then(|mut it| it.fetch(TOPIC, 0, 5)).expect("a batch");
    assert_eq!(last[12..16], (FIRST_EPOCH + (1 << 20)).to_be_bytes(), "the epoch has jumped again");
}

#[test]
fn an_ordinary_topic_can_only_be_fenced_and_a_change_is_all_or_nothing() {
    let broker = Broker::start(options(&[]));
    let target = Target(broker.address());
    let mut admin = target.admin();
    let forged =
        NewTopic { configs: [("@state".into(), "sealed".into())].into(), ..NewTopic::new(TOPIC) };
    assert_eq!(
        admin.create_topic(&forged, false).expect_err("no setting").code(),
        ErrorCode::InvalidConfig
    );
    admin.create_topic(&NewTopic::new(TOPIC), false).expect("a topic");
    assert_eq!(target.try_change(creation(1, &[])), Err(ErrorCode::TopicAlreadyExists));
    assert_eq!(target.try_change(MirrorChange::Seal), Err(ErrorCode::InvalidRequest));
    let too_high = MirrorChange::Attach { source: source(), source_epoch: LeaderEpoch(i32::MAX) };
    for (name, change, code) in [
        ("missing", MirrorChange::Fence, ErrorCode::UnknownTopicOrPartition),
        ("__consumer_offsets", creation(1, &[]), ErrorCode::InvalidTopicException),
        (TOPIC, too_high, ErrorCode::InvalidRequest),
    ] {
        let changes = [(TOPIC.to_owned(), MirrorChange::Fence), (name.to_owned(), change)];
        assert_eq!(admin.change_mirrors(&changes).expect_err(name).code(), code);
    }
    assert_eq!(target.produce((-1, -1)), Ok(0));
    let settings = || target.admin().describe_configs(&Resource::Topic(TOPIC.into()), None);
    let before = settings().expect("settings");
    target.change(MirrorChange::Fence);
    assert_eq!(settings(), Ok(before));
    assert_eq!(
        admin.delete_records(TOPIC, 0, 1).expect_err("fenced").code(),
        ErrorCode::PolicyViolation
    );
    assert_eq!(
        admin.create_partitions(TOPIC, 2).expect_err("fenced").code(),
        ErrorCode::InvalidRequest
    );
    target.change(MirrorChange::Unfence);
    assert_eq!((target.describe(), target.produce((-1, -1))), (None, Ok(1)));
}

#[test]
fn retention_waits_for_the_cut_over() {
    let (settings, brief) = ([("log.retention.check.interval.ms", "20")], [("retention.ms", "1")]);
    let (_broker, target) = Target::start(options(&settings).with_shards(1), &brief);
    target.append(&[plain(0, "old")]);
    let mut connection = Connection::open(target.0).expect("a connection");
    connection.create_topic_with("clock", 1, &brief).expect("a topic");
    for round in 1..=3 {
        connection.produce("clock", 0, b"tick").expect("stored");
        eventually("retention runs", || {
            connection.start_offset("clock", 0).ok().filter(|it| *it == round)
        });
    }
    assert_eq!(target.end().log_start, 0);
    target.open(1);
    eventually("the copy expires", || (target.end().log_start == 1).then_some(()));
}

#[test]
fn compaction_pauses_while_a_topic_is_sealed() {
    let eager =
        [("segment.ms", "1"), ("min.cleanable.dirty.ratio", "0"), ("cleanup.policy", "compact")];
    let options = options(&[("log.cleaner.backoff.ms", "20")]).with_shards(1);
    let (_broker, target) = Target::start(options, &eager[..2]);
    let dated = |batch, offset, time_ms| {
        stored(batch, offset, |it| (it.base_timestamp_ms, it.max_timestamp_ms) = (time_ms, time_ms))
    };
    target.append(&[
        dated(plain(0, "old"), 0, 0),
        dated(gap(0, i32::MAX), 1, -1),
        dated(gap(0, i32::MAX), 1 << 31, -1),
        dated(plain(0, "new"), (1 << 32) - 1, 10),
        dated(plain(0, "last"), 1 << 32, 20),
    ]);
    target.change(MirrorChange::Seal);
    let compact = AlterOp::Set("cleanup.policy".into(), "compact".into());
    target.admin().alter_configs(&Resource::Topic(TOPIC.into()), &[compact]).expect("changed");
    let mut connection = Connection::open(target.0).expect("a connection");
    connection.create_topic_with("clock", 1, &eager).expect("a topic");
    for tick in 0..4 {
        produce(target.0, "clock", (-1, 100_000), &dated(plain(0, "v"), 0, tick * 10))
            .expect("stored");
        let left =
            || read_partition(&target.0.to_string(), ("clock", 0), Isolation::Committed).len();
        eventually("compaction runs", || (left() <= 2).then_some(()));
    }
    assert_eq!(target.read(Isolation::Committed).len(), 3);
    target.change(MirrorChange::Resume);
    eventually("the copy is compacted", || {
        (target.read(Isolation::Committed).len() < 3).then_some(())
    });
}

#[test]
fn every_request_needs_cluster_action_and_other_clients_see_nothing() {
    let settings = [
        ("authorizer.class.name", "org.apache.kafka.metadata.authorizer.StandardAuthorizer"),
        ("allow.everyone.if.no.acl.found", "true"),
    ];
    let (_broker, target) = Target::start(options(&settings), &[]);
    let (mut admin, request) = (target.admin(), target.request(&[plain(0, "v")]));
    assert!(admin.describe_mirrors().expect("allowed").allows_everyone_without_acl);
    let allow = |operation| {
        let (principal, permission) = ("User:ANONYMOUS".into(), PermissionType::Allow);
        let entry = AclEntry { principal, host: "*".into(), operation, permission };
        let (kind, pattern) = (ResourceType::Cluster, PatternType::Literal);
        Acl { kind, pattern, name: "kafka-cluster".into(), entry }
    };
    admin.create_acls(&[Operation::Alter, Operation::AlterConfigs].map(allow)).expect("ACLs");
    let codes = [
        target.send(&request).0,
        target.try_change(MirrorChange::Seal).expect_err("denied"),
        admin.describe_mirrors().expect_err("denied").code(),
        admin.mirror_ends(&[(TOPIC.into(), 0)].into()).expect_err("denied").code(),
    ];
    assert_eq!(codes, [ErrorCode::ClusterAuthorizationFailed; 4]);
    assert_eq!(admin.mirror_support(), Ok(MirrorSupport::Ready));
    let offered = admin.features(1).expect("ApiVersions");
    assert!(offered.apis.iter().all(|api| api.key < 100 && api.max < 100));
    assert!(offered.features.iter().all(|feature| !feature.name.contains("mirror")));
    admin.create_acls(&[allow(Operation::ClusterAction)]).expect("an ACL");
    assert_eq!(target.send(&request), (ErrorCode::None, 1));
    target.open(target.end().log_end);
}

#[test]
#[ignore = "it creates 1,000 partitions"]
fn a_thousand_partitions_open_in_one_change() {
    let broker = Broker::start(options(&[]));
    let mut admin = Target(broker.address()).admin();
    let names = || (0..100).map(|index| format!("topic-{index}"));
    let all = |change: MirrorChange| names().map(|it| (it, change.clone())).collect::<Vec<_>>();
    let partitions = names().flat_map(|it| (0..10).map(move |index| (it.as_str().into(), index)));
    admin.change_mirrors(&all(creation(10, &[]))).expect("created");
    let started = Instant::now();
    admin.change_mirrors(&all(MirrorChange::Seal)).expect("sealed");
    let ends = admin.mirror_ends(&partitions.collect()).expect("the ends");
    admin.change_mirrors(&all(MirrorChange::Open { ends: vec![Offset(0); 10] })).expect("opened");
    println!("sealed, read and opened in {:?}", started.elapsed());
    assert_eq!(ends.values().filter(|end| end.is_final()).count(), 1_000);
    let topics = admin.describe_mirrors().expect("a description").topics;
    assert_eq!(topics.values().filter(|it| it.mirror.state == MirrorState::Open).count(), 100);
}
