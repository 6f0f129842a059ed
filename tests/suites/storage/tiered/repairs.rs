//! Manifests that are older or newer than their objects.

use super::{
    faults::fetch,
    restore::{COMPACTED, restore, wait_for_upload},
    *,
};

pub(super) fn rebuild(bucket: &Directory, more: &[&str]) -> String {
    let output = tier(&bucket.settings(), &[&["rebuild", "--topic", TOPIC], more].concat());
    assert!(output.status.success(), "{output:?}");
    String::from_utf8(output.stdout).expect("text")
}

#[test]
fn an_older_manifest_stops_all_deletion_until_it_is_replaced_or_rebuilt() {
    let bucket = Directory::new();
    let mut broker = start(&bucket.settings(), &[]);
    let at = broker.address();
    create(at, &[]);
    let manifest = eventually("it has a manifest", || bucket.objects(TOPIC, "manifest").pop());
    let read = || fs::read(&manifest).expect("it is there");
    let empty = read();
    append(at, 0..5);
    wait_until_at_least(at, LATEST_TIERED, 3);
    let older = read();
    append(at, 5..17);
    wait_until_at_least(at, EARLIEST_LOCAL, 12);
    stop_when_uploaded(&mut broker);
    let (latest, parts) = (read(), bucket.objects(TOPIC, ".part"));
    for (bytes, is_rebuilt) in [(&older, false), (&empty, true), (&older, true)] {
        fs::write(&manifest, bytes).expect("our own file");
        broker.restart();
        eventually("it is a problem", || {
            assert_eq!(bucket.objects(TOPIC, ".part"), parts);
            bucket_problems(&broker.bootstrap()).contains("older than its objects").then_some(())
        });
        assert!(read() == *bytes && fetch(at, 4, 100).0 != ErrorCode::OffsetOutOfRange);
        let faults = json(&tier(&bucket.settings(), &["verify", "--json"]))["faults"].to_string();
        assert!(faults.contains("older than its objects"), "{faults}");
        match is_rebuilt {
            true => assert!(
                rebuild(&bucket, &[]).contains("was rebuilt. Start: 0. End: 17. Lost offsets: 0.")
            ),
            false => fs::write(&manifest, &latest).expect("our own file"),
        }
        wait_for_health(&broker.bootstrap());
        assert_has(&broker, 0..17);
        broker.stop(Signal::Terminate);
    }
    assert!(rebuild(&bucket, &[]).contains("is up to date"));
}

#[test]
fn the_tools_find_the_uploads_that_began_before_the_backup_counted_their_manifest() {
    let bucket = Directory::new();
    let (store, mut old) = (bucket.settings(), start(&bucket.settings(), &[]));
    create(old.address(), &[]);
    eventually("it has a manifest", || bucket.objects(TOPIC, "manifest").pop());
    // The next backup follows a quarter of a second later.
    let path = bucket.backups().remove(0);
    let early = fs::read(&path).expect("it is there");
    append(old.address(), 0..13);
    wait_until_at_least(old.address(), EARLIEST_LOCAL, 8);
    wait_until_at_least(old.address(), LATEST_TIERED, 11);
    old.kill();
    fs::write(path, early).expect("our own file");
    assert_eq!(json(&tier(&store, &["verify", "--json"]))["partitions"], 1);
    assert!(rebuild(&bucket, &[]).contains("is up to date. Start: 0. End: 12."));
    let drill = start(&store, &[("millrace.tier.read.only", "true")]);
    json(&restore(&store, &drill.bootstrap(), &["--read-only"]));
    assert_has(&drill, 0..12);
    fs::remove_file(&bucket.objects(TOPIC, "manifest")[0]).expect("our own file");
    assert!(complaint(&tier(&store, &["verify"])).contains("1 missing or corrupt"));
    assert!(complaint(&tier(&store, &["restore", "--dry-run"])).contains("manifest is missing"));
}

#[test]
fn uploads_continue_after_lost_offsets_only_if_an_operator_gives_them_up() {
    let bucket = Directory::new();
    let mut broker = start(&bucket.settings(), &[]);
    let at = broker.address();
    create(at, &[]);
    append(at, 0..5);
    wait_until_at_least(at, LATEST_TIERED, 3);
    wait_until_tidy(&bucket.settings());
    let folder = bucket.objects(TOPIC, "manifest")[0].parent().expect("a folder").to_owned();
    let older = bucket.0.path().join("older");
    copy_folder(&folder, &older);
    append(at, 5..13);
    wait_until_at_least(at, EARLIEST_LOCAL, 8);
    broker.kill();
    fs::remove_dir_all(&folder).and_then(|()| fs::rename(older, &folder)).expect("our own folders");
    broker.restart();
    wait_for_problem(&broker.bootstrap(), "ends at offset 4, but this log starts at 8");
    assert!(rebuild(&bucket, &["--partition", "0", "--skip-to", "8"]).contains("Lost offsets: 4."));
    wait_until_at_least(at, LATEST_TIERED, 11);
    assert!(fetch(at, 0, 100_000).1 > 0);
    assert_eq!(fetch(at, 4, 100_000), (ErrorCode::CorruptMessage, 0));
    assert!(complaint(&tier(&bucket.settings(), &["verify"])).contains("1 missing or corrupt"));
    assert_eq!(admin(at).delete_records(TOPIC, 0, 8).expect("they are deleted"), 8);
    assert_has(&broker, 8..13);
    wait_until_tidy(&bucket.settings());
}

#[test]
fn a_restore_of_a_manifest_that_is_ahead_of_its_objects_falls_back_to_the_last_whole_revision() {
    let bucket = Directory::new();
    let mut old = start(&bucket.settings(), &[AT_ONCE]);
    try_create(old.address(), TOPIC, &TIERED[..1]).expect("a topic");
    append(old.address(), 0..5);
    wait_for_upload(old.address(), TOPIC);
    wait_until_tidy(&bucket.settings());
    let copy = bucket.copy();
    append(old.address(), 5..6);
    wait_for_upload(old.address(), TOPIC);
    old.stop(Signal::Terminate);
    let [from, to] = [&bucket, &copy].map(|it| it.objects(TOPIC, "manifest").remove(0));
    fs::copy(from, &to).expect("our own file");

    let (new, before) = (start(&copy.settings(), &[]), fs::read(&to).expect("it is there"));
    assert!(complaint(&restore(&copy.settings(), &new.bootstrap(), &[])).contains("--fall-back"));
    assert!(fs::read(&to).expect("it is there") == before);
    let report =
        json(&restore(&copy.settings(), &new.bootstrap(), &["--fall-back", "--take-over"]));
    assert_eq!(report["topics"][0]["lost_offsets_at_least"], 1);
    append(new.address(), 5..7);
    assert_has(&new, 0..7);
}

#[test]
fn a_restore_finds_a_missing_or_corrupt_part_of_a_compacted_topic_before_it_begins() {
    let bucket = Directory::new();
    let mut old = start(&bucket.settings(), &[AT_ONCE, ("log.cleaner.enable", "false")]);
    try_create(old.address(), TOPIC, &COMPACTED).expect("a topic");
    append(old.address(), 0..12);
    wait_for_upload(old.address(), TOPIC);
    old.stop(Signal::Terminate);
    let part = bucket.objects(TOPIC, ".part").pop().expect("a part");
    let mut bytes = fs::read(&part).expect("it is there");
    bytes[1000] ^= 1;
    fs::write(&part, bytes).expect("our own file");
    assert!(complaint(&tier(&bucket.settings(), &["restore", "--dry-run"])).contains("is corrupt"));
    fs::remove_file(&part).expect("our own file");
    assert!(complaint(&tier(&bucket.settings(), &["restore", "--dry-run"])).contains("is missing"));
    let new = start(&bucket.settings(), &[]);
    let report =
        json(&restore(&bucket.settings(), &new.bootstrap(), &["--fall-back", "--take-over"]));
    assert_eq!(report["topics"][0]["lost_offsets_at_least"], 4);
    assert_has(&new, 0..8);
}

#[test]
fn a_value_leaves_the_bucket_within_the_compaction_lag() {
    let bucket = Directory::new();
    let broker = start(&bucket.settings(), &[AT_ONCE, ("log.cleaner.backoff.ms", "20")]);
    let put = |key: &str, value: &str| {
        let batch = batch((-1, -1), &[(key, value)]);
        produce(broker.address(), TOPIC, (-1, 100_000), &batch).expect("it is stored")
    };
    let lag = [("max.compaction.lag.ms", "1000"), ("delete.retention.ms", "1000000")];
    try_create(broker.address(), TOPIC, &[&COMPACTED[..], &lag].concat()).expect("a topic");
    put("kept", &value(0));
    put("person", "a private value");
    wait_for_upload(broker.address(), TOPIC);
    put("person", "");
    wait_for_upload(broker.address(), TOPIC);
    let has_value = |part: &PathBuf| {
        String::from_utf8_lossy(&fs::read(part).unwrap_or_default()).contains("a private value")
    };
    eventually("the value is gone", || {
        (!bucket.objects(TOPIC, ".part").iter().any(has_value)).then_some(())
    });
}

#[test]
fn a_rebuild_gives_up_no_record_that_the_local_log_has() {
    for skip_to in [None, Some("1000")] {
        let bucket = Directory::new();
        let mut broker = start(&bucket.settings(), &[]);
        let at = broker.address();
        let settings = [TIERED[0], ("segment.bytes", "1048576")];
        try_create(at, TOPIC, &settings).expect("a topic");
        append(at, 0..13);
        wait_until_at_least(at, LATEST_TIERED, 11);
        broker.kill();
        match skip_to {
            Some(offset) => drop(rebuild(&bucket, &["--partition", "0", "--skip-to", offset])),
            None => {
                let first = bucket.objects(TOPIC, ".part").into_iter().min().expect("a part");
                fs::remove_file(first).expect("our own file");
                fs::remove_file(&bucket.objects(TOPIC, "manifest")[0]).expect("our own file");
                assert!(rebuild(&bucket, &[]).contains("Start: 4."));
            }
        }
        broker.restart();
        append(at, 13..21);
        wait_until_at_least(at, LATEST_TIERED, 19);
        wait_for_health(&broker.bootstrap());
        assert_has(&broker, 0..21);
        assert!(tier(&bucket.settings(), &["verify"]).status.success());
    }
}

#[test]
fn a_backup_keeps_the_segments_that_were_removed_from_the_disk() {
    let bucket = Directory::new();
    let mut broker = start(&bucket.settings(), &[AT_ONCE, ("log.cleaner.enable", "false")]);
    try_create(broker.address(), TOPIC, &COMPACTED).expect("a topic");
    append(broker.address(), 0..12);
    wait_for_upload(broker.address(), TOPIC);
    broker.stop(Signal::Terminate);
    let dir = broker.data_dir().join(format!("{TOPIC}-0"));
    fs::remove_file(dir.join(format!("{:020}.log", 0))).expect("our own file");
    let parts = bucket.objects(TOPIC, ".part");
    broker.restart();
    eventually("it is a problem", || {
        assert_eq!(bucket.objects(TOPIC, ".part"), parts);
        bucket_problems(&broker.bootstrap()).contains("oldest segments are missing").then_some(())
    });
    broker.stop(Signal::Terminate);
    fs::remove_dir_all(dir).expect("our own folder");
    broker.restart();
    assert_has(&broker, 0..12);
}
