//! Describing, resetting and deleting start offsets.

use millrace_tests::{
    broker::{binary, millrace},
    share_groups::deleting,
};

use super::*;

#[test]
fn offsets_change_only_without_members_and_survive_a_kill() {
    let (mut broker, group) = start(Options::default());
    let delete = |topics: &[&str]| {
        let response = ask(group.0, 0, &deleting(GROUP, topics), |it| it);
        let each = response.responses.iter().map(|it| checked(it.error_code));
        checked(response.error_code).map(|()| Vec::from_iter(each))
    };
    assert_eq!(delete(&[TOPIC]), Err(ErrorCode::GroupIdNotFound));
    for partition in [0, 0, 0, 1] {
        group.connect().produce(TOPIC, partition, b"job").expect("acknowledged");
    }
    let unknown = Err(ErrorCode::UnknownTopicOrPartition);
    assert_eq!(group.reset(&[1, i64::MAX, 0]), unknown, "only the third one fails");
    group.join("a").expect("a member");
    assert_eq!(group.reset(&[0]), Err(ErrorCode::NonEmptyGroup));
    assert_eq!(delete(&[TOPIC]), Err(ErrorCode::NonEmptyGroup));
    group.heartbeat("a", -1).expect("it leaves");

    assert_eq!(group.offsets(), Ok(vec![(1, 2), (i64::MAX, 0)]));
    kill_and_restart(&mut broker);
    assert_eq!(group.offsets(), Ok(vec![(1, 2), (1, 0)]), "startup lowers an offset to the end");
    assert_eq!(group.offsets_of(Some((TOPIC, &[9, 0]))), Ok(vec![(-1, -1), (1, 2)]));
    assert_eq!(delete(&[TOPIC, "missing"]), Ok(vec![Ok(()), unknown]));
    kill_and_restart(&mut broker);
    assert_eq!(delete(&[TOPIC]), Ok(vec![unknown]));

    group.reset(&[2]).expect("a reset");
    group.admin().delete_group(GROUP).expect("it is empty");
    kill_and_restart(&mut broker);
    assert_eq!(group.offsets(), Ok(vec![]));
    assert_eq!(checked(group.describe().error_code), Err(ErrorCode::GroupIdNotFound));
}

#[test]
fn the_state_goes_with_its_topic_and_the_group_stays() {
    let (broker, group) =
        start(Options::default().with("offsets.retention.check.interval.ms", "5"));
    group.reset(&[0, 0]).expect("a reset");
    // The tool skips the records of share groups without a complaint.
    let line = "consume --topic __consumer_offsets --commits --from-beginning --exit-at-end";
    let mut tool = millrace(binary());
    tool.args(line.split(' ')).args(["--bootstrap-server", &broker.bootstrap()]);
    let output = tool.output().expect("it runs");
    let complains = String::from_utf8_lossy(&output.stderr).contains("skipping");
    assert!(output.status.success() && output.stdout.is_empty() && !complains, "{output:?}");
    assert_eq!(group.offsets(), Ok(vec![(0, 0); 2]));

    let records = || group.connect().end_offset("__consumer_offsets", 0).expect("an offset");
    let before = records();
    group.connect().delete_topic(TOPIC).expect("deleted");
    group.connect().create_topic(TOPIC, 2).expect("a new topic");
    eventually("both tombstones are written", || (records() == before + 2).then_some(()));
    assert_eq!(group.offsets(), Ok(vec![]));
    assert_eq!(group.heartbeat("expired", 1), Err(ErrorCode::UnknownMemberId));
}
