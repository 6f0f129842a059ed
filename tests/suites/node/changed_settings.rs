//! A setting that is changed at run time reaches work in progress, or says that it has no effect.

use std::{fs, path::Path};

use millrace_tests::{
    broker::{Broker, Options, fresh_folder},
    cluster::eventually,
    command::{done, done_saying},
    wire::Connection,
};

use crate::access::security_tools::words;

/// Whether `dir` has a copy of the partition with some bytes in it.
fn has_copy(dir: &Path) -> bool {
    let entries = fs::read_dir(dir).expect("a log directory").flatten();
    let mut copies = entries.filter(|it| it.file_name().to_string_lossy().starts_with("t-0."));
    copies.any(|it| {
        it.path().join("00000000000000000000.log").metadata().is_ok_and(|it| it.len() > 0)
    })
}

#[test]
fn a_move_that_sleeps_under_a_low_rate_can_be_cancelled_and_hurried() {
    const RATE: &str =
        "configs alter --broker 1 --add-config replica.alter.log.dirs.io.max.bytes.per.second";
    let folder = fresh_folder("rates");
    let mut dirs = ["a", "b"].map(|name| folder.path().join(name));
    let (data_dir, more_data_dirs) = (Some(dirs[0].clone()), dirs[1..].to_vec());
    let broker =
        Broker::start(Options { data_dir, more_data_dirs, ..Options::default() }.with_shards(1));
    let run = |line: &str| done(&broker, &words(line), "");
    done(&broker, &words("produce t"), &"x".repeat(900_000));
    dirs.sort_by_key(|dir| !dir.join("t-0").exists());
    run(&format!("{RATE}=1"));
    for to in [1, 0, 1] {
        run(&format!("topics move --topic t --to {}", dirs[to].display()));
        eventually("the copy begins or goes", || (has_copy(&dirs[1]) == (to == 1)).then_some(()));
    }
    run(&format!("{RATE}=1000000000"));
    eventually("the partition has moved", || dirs[1].join("t-0").exists().then_some(()));
}

#[test]
fn the_command_and_the_log_name_a_change_without_effect() {
    let broker = Broker::start(Options::default().with_shards(1));
    done(&broker, &words("topics create t"), "");
    for (entity, name, value) in [
        ("--broker 1", "num.io.threads", "9"),
        ("--broker 1", "ssl.client.auth", "required"),
        ("--broker 1", "listener.name.plaintext.max.connections.per.ip", "9"),
        ("--broker-defaults", "config.providers", "file"),
        ("--broker-defaults", "log.retention.msec", "9"),
        ("--topic t", "preallocate", "true"),
        ("--group g", "streams.num.warmup.replicas", "1"),
    ] {
        let line = format!("configs alter {entity} --add-config {name}={value}");
        let (_, said) = done_saying(&broker, &words(&line), "");
        let warning = format!("{name} is stored but has no effect");
        assert!(said.contains(&warning), "{line}: {said}");
        eventually(&warning, || broker.log().contains(&warning).then_some(()));
    }
}

#[test]
fn the_connection_limit_of_a_listener_changes_at_run_time() {
    const LIMIT: &str = "listener.name.plaintext.max.connections";
    let broker = Broker::start(Options::default().with_shards(1).with(LIMIT, "4"));
    let connect = || {
        let mut connection = Connection::open(broker.address()).ok()?;
        connection.api_versions().ok().map(|_| connection)
    };
    // The broker may not have seen the end of an earlier connection yet.
    let fill = |count| Vec::from_iter((0..count).map(|_| eventually("a free place", connect)));
    for (change, limit) in [
        (format!("--broker-defaults --add-config {LIMIT}=7"), 7),
        (format!("--broker 1 --add-config {LIMIT}=5"), 5),
        (format!("--broker 1 --delete-config {LIMIT}"), 7),
        (format!("--broker-defaults --delete-config {LIMIT}"), 4),
    ] {
        let (_, said) = done_saying(&broker, &words(&format!("configs alter {change}")), "");
        assert!(!said.contains("no effect"), "{said}");
        let _open = fill(limit);
        assert!(connect().is_none(), "{change}");
    }
    let typo = "listener.name.plaintxt.max.connections";
    done_saying(&broker, &words(&format!("configs alter --broker 1 --add-config {typo}=9")), "");
    let warning = format!("{typo} has no effect, because this broker has no such listener");
    eventually(&warning, || broker.log().contains(&warning).then_some(()));
}
