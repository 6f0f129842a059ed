//! Every way of deleting records leaves no object behind.

use super::*;

#[test]
fn delete_records_retention_and_topic_deletion_leave_no_orphans() {
    let (bucket, uncommitted) = (Directory::new(), Isolation::Uncommitted);
    let mut broker = start(&bucket.settings(), &[]);
    let at = broker.address();
    create(at, &[]);
    append(at, 0..25);
    wait_until_at_least(at, EARLIEST_LOCAL, 20);
    assert_eq!(admin(at).delete_records(TOPIC, 0, 6).expect("they are deleted"), 6);
    broker.kill();
    broker.restart();
    assert_reads(&broker.bootstrap(), uncommitted, &records(6..25));
    wait_until_at_least(at, LATEST_TIERED, 23);
    wait_until_tidy(&bucket.settings());
    assert_eq!(bucket.objects(TOPIC, ".part").len(), 5);

    // Nine records reach the limit, although the bucket and the disk both have some of them.
    alter(at, &[("retention.bytes", "2200000")]).expect("it is valid");
    wait_until_at_least(at, EARLIEST, 16);
    wait_until_tidy(&bucket.settings());
    assert_reads(&broker.bootstrap(), uncommitted, &records(16..25));

    assert_eq!(admin(at).delete_records(TOPIC, 0, -1).expect("they are deleted"), 25);
    assert_eq!(wait_until_tidy(&bucket.settings())["objects"], 0);
    alter(at, &[("retention.bytes", "-1")]).expect("it is valid");
    append(at, 25..38);
    wait_until_at_least(at, LATEST_TIERED, 35);
    wait_until_at_least(at, EARLIEST_LOCAL, 26);
    assert_reads(&broker.bootstrap(), uncommitted, &records(25..38));

    // The topic is deleted during an outage, and the broker is killed before the store is back.
    let away = bucket.0.path().join("away");
    fs::rename(bucket.path(), &away).expect("our own folder");
    admin(at).delete_topics(&[TOPIC]).expect("a response").remove(0).expect("it is deleted");
    broker.kill();
    fs::rename(away, bucket.path()).expect("our own folder");
    broker.restart();
    eventually("the folder is empty", || bucket.objects(TOPIC, "").is_empty().then_some(()));
}

#[test]
fn tiering_can_be_made_read_only_turned_off_and_turned_on_again() {
    let bucket = Directory::new();
    let broker = start(&bucket.settings(), &[]);
    let at = broker.address();
    create(at, &[]);
    append(at, 0..13);
    wait_until_at_least(at, LATEST_TIERED, 11);
    wait_until_at_least(at, EARLIEST_LOCAL, 8);
    alter(at, &[("remote.log.copy.disable", "true"), ("local.retention.bytes", "-2")])
        .expect("valid");
    append(at, 13..21);
    assert_reads(&broker.bootstrap(), Isolation::Committed, &records(0..21));
    assert_eq!([LATEST_TIERED, EARLIEST_LOCAL].map(|it| offset(at, it)), [11, 8]);

    let before = bucket.objects(TOPIC, "manifest").remove(0);
    alter(at, &[("remote.storage.enable", "false"), ("remote.log.delete.on.disable", "true")])
        .expect("valid");
    assert_eq!([EARLIEST, LATEST_TIERED].map(|it| offset(at, it)), [8, -1]);
    alter(at, &[&TIERED[..], &[("remote.log.copy.disable", "false")]].concat()).expect("valid");
    wait_until_at_least(at, EARLIEST_LOCAL, 16);
    assert_reads(&broker.bootstrap(), Isolation::Committed, &records(8..21));
    eventually("the old folder is gone", || (!before.exists()).then_some(()));

    alter(at, &[("retention.ms", "1")]).expect("valid");
    wait_until_at_least(at, EARLIEST, 21);
    eventually("no part is left", || bucket.objects(TOPIC, ".part").is_empty().then_some(()));
}
