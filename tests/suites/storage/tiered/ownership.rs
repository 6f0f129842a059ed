//! Who may change a bucket: restores beside a running cluster, and copies of buckets and of disks.

use super::{restore::restore, *};

fn succeeds(bootstrap: &str, arguments: &[&str]) {
    let output = against(bootstrap, arguments);
    assert!(output.status.success(), "{output:?}");
}

#[test]
fn a_restore_refuses_a_running_owner_and_a_take_over_can_be_undone() {
    let bucket = Directory::new();
    let store = bucket.settings();
    let (old, new) = (start(&store, &[AT_ONCE]), start(&store, &[AT_ONCE]));
    fill(&old);
    wait_until_at_least(old.address(), LATEST_TIERED, 12);
    assert!(complaint(&restore(&store, &new.bootstrap(), &[])).contains("is running"));
    assert!(
        complaint(&against(&old.bootstrap(), &["tier", "take-back", "--yes"]))
            .contains("no problem")
    );

    // Looking for a group creates `__consumer_offsets`, which is not in the way.
    against(&new.bootstrap(), &["groups", "describe", "--group", "any"]);
    json(&restore(&store, &new.bootstrap(), &["--take-over"]));
    let foreign = batch((-1, -1), &[("foreign", "record")]);
    assert_eq!(produce(new.address(), TOPIC, (-1, 100_000), &foreign), Ok(13));
    wait_until_at_least(new.address(), LATEST_TIERED, 13);
    append(old.address(), 13..21);
    wait_for_problem(&old.bootstrap(), "bucket_locked_out");

    succeeds(&old.bootstrap(), &["tier", "take-back", "--yes"]);
    wait_until_at_least(old.address(), EARLIEST_LOCAL, 16);
    wait_for_problem(&new.bootstrap(), "bucket_locked_out");
    wait_for_health(&old.bootstrap());
    assert_has(&old, 0..21);
    let kept = wait_until_tidy(&store)["unexplained"].to_string();
    assert!(kept.contains(".part"), "the other cluster's record is kept: {kept}");
}

/// Two running nodes, of which the second has taken the bucket after four records of the first.
/// Both keep their whole logs on disk.
fn taken_over(bucket: &Directory) -> (Broker, Broker) {
    let [old, new] = [(); 2].map(|()| start(&bucket.settings(), &[AT_ONCE]));
    try_create(old.address(), TOPIC, &[TIERED[0], TIERED[1], TIERED[3]]).expect("a topic");
    append(old.address(), 0..4);
    wait_until_at_least(old.address(), LATEST_TIERED, 3);
    json(&restore(&bucket.settings(), &new.bootstrap(), &["--take-over"]));
    wait_for_problem(&old.bootstrap(), "bucket_locked_out");
    (old, new)
}

fn append_foreign(broker: &Broker, offsets: std::ops::Range<i64>) {
    for offset in offsets.clone() {
        let batch = batch((-1, -1), &[("foreign", &value(offset))]);
        assert_eq!(produce(broker.address(), TOPIC, (-1, 100_000), &batch), Ok(offset));
    }
    wait_until_at_least(broker.address(), LATEST_TIERED, offsets.end - 1);
}

#[test]
fn a_take_back_keeps_the_local_records_that_the_other_cluster_has_deleted_from_the_bucket() {
    let bucket = Directory::new();
    let (old, mut new) = taken_over(&bucket);
    append(old.address(), 4..13);
    append_foreign(&new, 4..12);
    assert_eq!(admin(new.address()).delete_records(TOPIC, 0, 10).expect("they are deleted"), 10);
    new.kill();
    succeeds(&old.bootstrap(), &["tier", "take-back", "--yes"]);
    append(old.address(), 13..14);
    wait_until_at_least(old.address(), LATEST_TIERED, 13);
    assert_has(&old, 0..14);
    wait_for_health(&old.bootstrap());
}

#[test]
fn two_clusters_that_take_the_bucket_in_turn_each_read_only_their_own_records() {
    let bucket = Directory::new();
    let (mut old, mut new) = taken_over(&bucket);
    alter(new.address(), &[TIERED[2]]).expect("it is valid");
    append_foreign(&new, 4..17);
    wait_until_at_least(new.address(), EARLIEST_LOCAL, 12);
    append(old.address(), 4..21);
    succeeds(&old.bootstrap(), &["tier", "take-back", "--yes"]);
    wait_until_at_least(old.address(), LATEST_TIERED, 20);
    new.kill();
    new.restart();
    wait_for_problem(&new.bootstrap(), "has other records at its offsets");
    assert_eq!(super::faults::fetch(new.address(), 6, 200), (ErrorCode::None, 0));
    assert_has(&old, 0..21);

    // Only objects that the first take-back has left out have the offsets 4 to 11.
    old.kill();
    succeeds(&new.bootstrap(), &["tier", "take-back", "--yes"]);
    append_foreign(&new, 17..18);
    let foreign = (4..18).map(|offset| (offset, "foreign".to_owned(), value(offset)));
    let expected = [records(0..4), foreign.collect()].concat();
    assert_reads(&new.bootstrap(), Isolation::Committed, &expected);

    // A rebuild does not adopt the newer objects of the other cluster.
    new.kill();
    bucket.backups().iter().for_each(|it| fs::remove_file(it).expect("our own file"));
    old.restart();
    wait_for_problem(&old.bootstrap(), "metadata is missing");
    succeeds(&old.bootstrap(), &["tier", "take-back", "--yes"]);
    wait_until_at_least(old.address(), LATEST_TIERED, 20);
    old.kill();
    fs::remove_file(&bucket.objects(TOPIC, "manifest")[0]).expect("our own file");
    assert!(super::repairs::rebuild(&bucket, &[]).contains("Start: 0. End: 21. Lost offsets: 0."));
}

#[test]
fn a_restore_refuses_brokers_that_use_another_bucket_than_the_one_it_has_surveyed() {
    let bucket = Directory::new();
    let mut old = start(&bucket.settings(), &[]);
    fill(&old);
    stop_when_uploaded(&mut old);
    let (copy, manifest) = (bucket.copy(), bucket.objects(TOPIC, "manifest").remove(0));
    let before = fs::read(&manifest).expect("it is there");
    let wrong = start(&bucket.settings(), &[]);
    assert!(
        complaint(&restore(&copy.settings(), &wrong.bootstrap(), &[])).contains("--same-bucket")
    );
    let right = start(&copy.settings(), &[]);
    json(&restore(&copy.settings(), &right.bootstrap(), &["--take-over"]));
    assert_has(&right, 0..13);
    assert!(fs::read(&manifest).expect("it is there") == before);
}

/// Starts a copy of the disk of `live`, and deletes the topic there.
fn delete_topic_at_a_copy(live: &Broker, bucket: &Directory, data: &Path) {
    let parts = bucket.objects(TOPIC, "");
    let mut copy = start_in(data, &bucket.settings(), &[]);
    admin(copy.address()).delete_topics(&[TOPIC]).expect("a response").remove(0).expect("deleted");
    eventually("the copy has looked at the bucket", || {
        assert_eq!(bucket.objects(TOPIC, ""), parts);
        bucket_problems(&copy.bootstrap()).contains("bucket_locked_out").then_some(())
    });
    copy.stop(Signal::Terminate);
    assert_eq!(bucket.objects(TOPIC, ""), parts);
    assert_has(live, 0..13);
}

#[test]
fn a_copy_of_a_disk_changes_nothing_in_the_bucket_of_the_live_node() {
    let bucket = Directory::new();
    let [stopped, frozen] = ["stopped", "frozen"].map(|name| bucket.0.path().join(name));
    let mut live = start(&bucket.settings(), &[AT_ONCE]);
    fill(&live);
    stop_when_uploaded(&mut live);
    copy_folder(live.data_dir(), &stopped);
    live.restart();
    // A new manifest shows that the live node has signed on again.
    try_create(live.address(), "later", &TIERED).expect("a topic");
    eventually("it has a manifest", || bucket.objects("later", "manifest").pop());
    wait_until_tidy(&bucket.settings());
    // This copy has all that the live node has, so only the question tells them apart.
    assert!(millrace_tests::kernel::signal(live.pid(), Signal::Stop));
    copy_folder(live.data_dir(), &frozen);
    assert!(millrace_tests::kernel::signal(live.pid(), Signal::Continue));
    delete_topic_at_a_copy(&live, &bucket, &frozen);
    delete_topic_at_a_copy(&live, &bucket, &stopped);
    wait_for_health(&live.bootstrap());
    append(live.address(), 13..21);
    wait_until_at_least(live.address(), EARLIEST_LOCAL, 16);
}

#[test]
fn a_node_from_an_older_disk_backup_keeps_its_records_until_it_has_taken_the_bucket_back() {
    let bucket = Directory::new();
    let (store, older) = (bucket.settings(), bucket.0.path().join("older"));
    let mut first = start(&store, &[]);
    stop_when_uploaded(&mut first);
    copy_folder(first.data_dir(), &older);
    first.restart();
    for name in ["a", "b", "c", "d"] {
        try_create(first.address(), name, &TIERED).expect("a topic");
    }
    eventually("they have manifests", || bucket.objects("d", "manifest").pop());
    first.kill();

    let second = start_in(&older, &store, &[]);
    create(second.address(), &[]);
    append(second.address(), 0..13);
    eventually("it is an error", || {
        assert_eq!(offset(second.address(), EARLIEST_LOCAL), 0);
        bucket_problems(&second.bootstrap()).contains("older copy of its disk").then_some(())
    });
    succeeds(&second.bootstrap(), &["tier", "take-back", "--yes"]);
    wait_until_at_least(second.address(), EARLIEST_LOCAL, 8);
    let several = complaint(&tier(&store, &["restore", "--dry-run"]));
    assert!(several.contains("4 topics") && several.contains("1 topic"), "{several}");
}

#[test]
fn a_cluster_starts_over_in_an_empty_bucket() {
    let (first, second) = (Directory::new(), Directory::new());
    let mut broker = start(&first.settings(), &[]);
    fill(&broker);
    broker.stop(Signal::Terminate);
    let objects = first.objects(TOPIC, "");
    fs::create_dir_all(second.path().join(".scratch")).expect("our own folder");
    broker.restart_with(&pairs(&second.settings(), &[]));
    wait_for_problem(&broker.bootstrap(), "names the wrong bucket");
    let refusal = complaint(&against(&broker.bootstrap(), &["tier", "take-back", "--yes"]));
    assert!(refusal.contains("start-over"), "{refusal}");
    succeeds(&broker.bootstrap(), &["tier", "start-over", "--yes"]);
    append(broker.address(), 13..21);
    wait_until_at_least(broker.address(), EARLIEST_LOCAL, 16);
    assert_has(&broker, 8..21);
    wait_for_health(&broker.bootstrap());
    assert_eq!(first.objects(TOPIC, ""), objects);
}

#[test]
fn a_clean_stop_right_after_the_first_start_uploads_the_topics_of_all_shards() {
    let bucket = Directory::new();
    let mut broker = start(&bucket.settings(), &[]);
    let topics = ["a", "b", "c", "d"];
    for topic in topics {
        try_create(broker.address(), topic, &TIERED).expect("a topic");
        let stored =
            || produce(broker.address(), topic, (-1, 100_000), &batch((-1, -1), &[("k", "v")]));
        eventually("it is stored", || stored().ok());
    }
    stop_when_uploaded(&mut broker);
    assert_eq!(topics.map(|topic| bucket.objects(topic, ".part").is_empty()), [false; 4]);
}

#[test]
fn a_clean_stop_uploads_the_rest() {
    let bucket = Directory::new();
    let mut old = start(&bucket.settings(), &[]);
    create(old.address(), &[]);
    append(old.address(), 0..3);
    super::restore::commit(&old, "readers", TOPIC, 2);
    stop_when_uploaded(&mut old);
    let new = start(&bucket.settings(), &[]);
    json(&restore(&bucket.settings(), &new.bootstrap(), &[]));
    assert_has(&new, 0..3);
    assert_eq!(super::restore::resumes_at(&new.bootstrap(), "readers"), 2);
}
