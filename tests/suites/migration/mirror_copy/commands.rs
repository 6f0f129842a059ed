//! What an operator types and reads.

use std::time::{Duration, Instant};

use millrace_engine::types::Offset;
use millrace_net::client::admin::MirrorChange;
use millrace_tests::{
    cluster::eventually,
    logins::{BRIEF_SESSION_MS, Listeners, PASSWORD},
    mirror::{Mirror, assert_equal},
};

use super::{TO_END, VERIFY_NOW, admin, assert_says, link, pair, produce, wait_for_end};

#[test]
fn a_mirror_follows_new_topics_new_partitions_and_the_log_start() {
    let (source, target, mirror) = pair(1);
    let mirror = mirror.with(&["--exclude", "tmp.*"]);
    produce(&source, ("t", 0), 10, 10);
    let mut run = mirror.spawn(&["run"]);
    run.wait_for("caught up");
    for topic in ["tmp1", "new"] {
        link(source.address()).create_topic(topic, 1).expect("created");
    }
    admin(&source).create_partitions("t", 2).expect("added");
    admin(&source).delete_records("t", 0, 4).expect("deleted");
    let added = [("new", 0), ("t", 1)];
    added.into_iter().for_each(|it| produce(&source, it, 3, 10));
    added.into_iter().for_each(|it| wait_for_end(&target, it, 3));
    eventually("the start moves", || {
        link(target.address()).start_offset("t", 0).ok().filter(|it| *it == 4)
    });
    assert!(run.stop().success());
    assert_says(
        &mirror.succeeds(&VERIFY_NOW),
        &["equal to the source: 12 offsets in 3 partitions"],
    );
    assert_eq!(assert_equal(&source.bootstrap(), &target.bootstrap(), "t"), [9; 2]);
    assert!(link(target.address()).end_offset("tmp1", 0).is_err());
}

#[test]
fn status_shows_the_lag_also_without_the_source() {
    let (mut source, _target, mirror) = pair(2);
    produce(&source, ("t", 0), 3, 10);
    assert_says(&mirror.fails(&["status"]), &["missing", "t-0 to t-1: the target has no copy"]);
    mirror.succeeds(&TO_END);
    let mut watch = mirror.spawn(&["status", "--watch"]);
    watch.wait_for("copying [####################] 100% 3      0   0s");
    produce(&source, ("t", 1), 1, 10);
    let json = [r#"{"healthy":true,"lag":1,"#, r#""copied_offset":0,"source_end_offset":1,"#];
    assert_says(&mirror.succeeds(&["status", "--json"]), &json);
    assert_says(&mirror.succeeds(&["status", "--partitions"]), &["] 100%", "] 0%"]);
    let json = [r#"{"equal":false,"#, r#""difference":"the target lacks offsets 0 to 0""#];
    assert_says(&mirror.fails(&["verify", "--wait=0", "--json"]), &json);
    watch.wait_for("[###############.....] 75%  3      1");
    source.kill();
    assert_says(&mirror.fails(&["status"]), &["100% 3      0", "what the mirror last saw"]);
}

#[test]
fn records_that_reach_the_source_after_the_cut_over_are_reported() {
    let (source, target, mirror) = pair(1);
    produce(&source, ("t", 0), 3, 10);
    mirror.succeeds(&TO_END);
    let change = |it| admin(&target).change_mirrors(&[("t".to_owned(), it)]).expect("changed");
    change(MirrorChange::Seal);
    assert_says(&mirror.fails(&TO_END), &["topic t is sealed"]);
    change(MirrorChange::Open { ends: vec![Offset(3)] });
    produce(&target, ("t", 0), 1, 20);
    assert_says(&mirror.succeeds(&VERIFY_NOW), &["3 offsets"]);
    assert_says(&mirror.succeeds(&["status"]), &["open"]);
    produce(&source, ("t", 0), 2, 10);
    let text = "t-0: the source has records at offsets 3 to 4 that the target lacks";
    mirror.spawn(&["run"]).wait_for(text);
    assert_says(&mirror.fails(&["status"]), &[text]);
    assert_says(&mirror.fails(&VERIFY_NOW), &[text]);
    wait_for_end(&target, ("t", 0), 4);

    link(source.address()).delete_topic("t").expect("deleted");
    Mirror::new(&target.bootstrap(), &source.bootstrap()).succeeds(&TO_END);
    wait_for_end(&source, ("t", 0), 4);
    mirror.succeeds(&["status"]);
}

#[test]
fn mistakes_are_explained_and_change_nothing() {
    let (source, target, mirror) = pair(1);
    assert_says(&mirror.fails(&["run", "--topic=nope"]), &["source: topic nope"]);
    assert_says(&mirror.fails(&["run", "--topic=__consumer_offsets"]), &["internal topic"]);
    assert_says(&mirror.fails(&["verify", "--include=x.*"]), &["no topic is selected"]);
    assert_says(&mirror.fails(&["run", "--exit-at-end", "--include=x"]), &["no topic is selected"]);
    let refused = mirror.fails(&["run", "--exit-at-end", "--replication-factor=3"]);
    assert_says(&refused, &["t-0 stopped: cannot create it on the target"]);
    assert_says(
        &Mirror::new(&source.bootstrap(), &source.bootstrap()).fails(&TO_END),
        &["same cluster ID"],
    );
    link(target.address()).create_topic("t", 1).expect("created");
    assert_says(&mirror.fails(&TO_END), &["a topic of this name that is not a copy"]);
    produce(&target, ("t", 0), 1, 10);
}

#[test]
fn a_rate_limited_copy_outlasts_the_sasl_sessions_of_both_sides() {
    let sides = [Listeners::default(), Listeners::default()];
    let [source, _target] =
        sides.each_ref().map(|it| it.start(&[("offsets.topic.num.partitions", "1")]));
    let [from, to] = [sides[0].login("BRIEF", "PLAIN"), sides[1].login("BRIEF", "PLAIN")];
    let files = [sides[0].properties(&from), sides[1].properties(&to)];
    let flags = ["--from-config", &files[0], "--to-config", &files[1], "--topic=t"];
    let mirror = Mirror::new(&from.address, &to.address).with(&flags);
    link(source.address()).create_topic("t", 2).expect("created");
    (0..2).for_each(|partition| produce(&source, ("t", partition), 20, 10_000));
    let began = Instant::now();
    let output = mirror.succeeds(&["run", "--exit-at-end", "--rate=100kB"]);
    assert!(began.elapsed() > Duration::from_millis(BRIEF_SESSION_MS));
    assert!(!output.contains(PASSWORD), "{output}");
    assert_says(&mirror.succeeds(&VERIFY_NOW), &["40 offsets"]);
}
