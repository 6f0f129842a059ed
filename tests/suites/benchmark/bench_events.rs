//! The events of `production-day` happen, are skipped or fail, and leave nothing behind.

use std::{
    path::Path,
    process::{Child, Stdio},
};

use millrace_bench::result::{EventFigures, EventStatus, RunResult};
use millrace_net::client::{
    admin::{Admin, OffsetSpec},
    config::ClientConfig,
};
use millrace_tests::{
    broker::{Broker, Options, binary, fresh_folder, millrace},
    cluster::{Cluster, eventually},
    command::{done, run},
    kernel::{self, Signal},
};

use crate::access::security_tools::words;

const SMALL: &str = "bench run production-day --partitions=2 --rate=20 --warmup=0";

const QUICK_CHECKS: [(&str, &str); 2] =
    [("log.retention.check.interval.ms", "200"), ("log.cleaner.backoff.ms", "200")];

/// Starts a load that outlasts its `events`, however slow the host is.
fn start(flags: &str, servers: &str, events: &str, out: &Path) -> (Child, Admin) {
    let mut command = millrace(binary());
    command.args(words(SMALL)).args(flags.split_whitespace()).args([
        "--duration=1h",
        "-b",
        servers,
        "--events",
        events,
    ]);
    kernel::end_with_parent(
        command.arg("--out").arg(out).stdout(Stdio::null()).stderr(Stdio::null()),
    );
    let admin = Admin::connect(ClientConfig::new(servers)).expect("a broker");
    (command.spawn().expect("it starts"), admin)
}

fn topics(admin: &mut Admin) -> Vec<String> {
    let all = admin.fresh_metadata(None).expect("metadata").topics.into_values();
    all.filter(|it| !it.internal).map(|it| it.name).collect()
}

/// Runs `events`, and sends `signal` during two further ones. Checks that nothing is left.
fn run_until(signal: Signal, servers: &str, events: &str, out: &Path) {
    run_with_until("", signal, servers, events, out);
}

fn run_with_until(flags: &str, signal: Signal, servers: &str, events: &str, out: &Path) {
    let events = format!("{events},bulk-load 2MiB at 2s for 1s,monitoring at 2s for 50m");
    let last = format!("-event-{}-bulk-load", events.matches(',').count());
    let (mut bench, mut admin) = start(flags, servers, &events, out);
    eventually("the last events begin", || {
        let topic = topics(&mut admin).into_iter().find(|it| it.ends_with(&last))?;
        admin.list_offset(&topic, 0, OffsetSpec::Latest).ok().filter(|it| it.offset > 0)
    });
    assert!(kernel::signal(bench.id(), signal));
    bench.wait().expect("our own child");
    eventually("the topics are deleted", || topics(&mut admin).is_empty().then_some(()));
}

fn events(out: &Path) -> Vec<EventFigures> {
    RunResult::read(out).expect("a result").targets.remove(0).events.split_off(1)
}

#[test]
fn a_single_node_at_an_address_does_what_it_can_and_names_the_rest() {
    let options = Options::default().with_shards(1);
    let broker = Broker::start(QUICK_CHECKS.iter().fold(options, |all, it| all.with(it.0, it.1)));
    let out = fresh_folder("bench");
    let schedule = "bulk-load 2MiB at 1s for 900ms,replay 2MiB at 1s for 100ms,segment-roll at 1s,\
        retention 2MiB at 1s,compaction 2MiB at 1s,topic-churn 3 at 1s,reconnect 5 at 1s for 1ms,\
        monitoring at 1900ms for 1ms,reassignment at 1900ms,rolling-restart at 1900ms,\
        bulk-load 900000GiB at 1900ms for 1ms";
    run_until(Signal::Interrupt, &broker.bootstrap(), schedule, out.path());
    let events = events(out.path());
    for event in &events[..8] {
        assert!(event.status == EventStatus::Done && event.amount > Some(0), "{event:?}");
    }
    assert!(events[0].amount <= Some(2 << 20) && events[2].outcome.contains(" logs of "));
    assert_eq!([3, 4, 5, 6].map(|at| events[at].amount), [2 << 20, 2 << 20, 3, 5].map(Some));
    for (event, cause) in events[8..].iter().zip(["two brokers", "did not start", "free on"]) {
        assert!(event.status == EventStatus::Skipped && event.outcome.contains(cause), "{event:?}");
    }
    assert_eq!(events[12].status, EventStatus::Interrupted);
}

#[test]
fn a_deployment_replaces_each_consumer_and_the_report_shows_the_latency_to_them() {
    let options = Options::default().with_shards(1).with("group.initial.rebalance.delay.ms", "0");
    let (broker, out) = (Broker::start(options), fresh_folder("bench"));
    let flags = "--consumers=2 --consumer-property heartbeat.interval.ms=100";
    run_with_until(flags, Signal::Interrupt, &broker.bootstrap(), "deployment at 1s", out.path());
    let target = RunResult::read(out.path()).expect("a result").targets.remove(0);
    let event = &target.events[1];
    assert_eq!((event.status, event.amount), (EventStatus::Done, Some(2)), "{event:?}");
    assert!(event.end_to_end_max_us.is_some() && target.delivery.lost == 0, "{event:?}");
    assert!(target.seconds.iter().any(|it| it.end_to_end_max_us.is_some()));
    assert!(broker.log().contains("3 member(s)"), "a successor joins before a consumer leaves");
}

#[test]
fn a_starved_event_fails_and_the_next_ones_still_run() {
    let options = Options::default().with_shards(1).with("log.cleaner.backoff.ms", "100");
    let broker = Broker::start(options.with("log.cleaner.min.compaction.lag.ms", "3600000"));
    let out = fresh_folder("bench");
    let schedule = "compaction 2MiB at 1s within 500ms,retention at 1s,topic-churn 1 at 1500ms";
    run_until(Signal::Interrupt, &broker.bootstrap(), schedule, out.path());
    let events = events(out.path());
    let expected = [EventStatus::Failed, EventStatus::Skipped, EventStatus::Done];
    assert_eq!([0, 1, 2].map(|at| events[at].status), expected, "{events:?}");
    assert!(events[1].outcome.contains("log.retention.check.interval.ms is 300 s"), "{events:?}");
    assert!(!RunResult::read(out.path()).expect("a result").valid);
}

#[test]
fn the_volume_of_the_events_is_stated_and_a_kill_leaves_none_of_it() {
    let (broker, out) = (Broker::start(Options::default().with_shards(1)), fresh_folder("bench"));
    let stated = done(&broker, &words("bench run production-day --dry-run"), "");
    assert!(stated.contains("up to 3.49 GB at full speed for events"), "{stated}");
    run_until(Signal::Kill, &broker.bootstrap(), "replay 2MiB at 1s for 1ms", out.path());
}

#[test]
#[ignore = "long: it has to catch a reassignment in progress"]
fn a_signal_during_a_reassignment_leaves_none() {
    let (cluster, out) = (Cluster::start(&[]), fresh_folder("bench"));
    let (mut bench, mut admin) =
        start("", &cluster.bootstrap(), "reassignment 64MiB at 1s", out.path());
    eventually("a move", || admin.reassignments().ok().filter(|it| !it.is_empty()));
    assert!(kernel::signal(bench.id(), Signal::Kill));
    bench.wait().expect("our own child");
    eventually("the topics are deleted", || topics(&mut admin).is_empty().then_some(()));
    eventually("no move is left", || admin.reassignments().ok().filter(|it| it.is_empty()));
}

#[test]
#[ignore = "long: the events have to finish before the load ends"]
fn three_started_nodes_need_no_settings_for_any_event() {
    let out = fresh_folder("bench");
    let line = format!(
        "{SMALL} --targets=millrace-3+shards=1 --duration=30 --out={}",
        out.path().display()
    );
    let schedule = "--events=retention 2MiB at 1s,compaction 2MiB at 1s,reassignment 4MiB at 1s,\
                    kill leader at 2s for 1s";
    let output = run(&[&words(&line)[..], &[schedule]].concat(), "");
    let statuses = Vec::from_iter(events(out.path()).iter().map(|it| it.status));
    assert_eq!(statuses, [EventStatus::Done; 4], "{output:?}");
}
