//! After a restart of a whole application, each task returns to the process that has its state.

use std::{collections::BTreeMap, path::Path, process::Child};

use millrace_net::wire::typed::streams_group_heartbeat::request::TaskOffset;
use millrace_tests::{
    broker::fresh_folder,
    cluster_admin::ask,
    install,
    java::Java,
    kernel::{self, Signal},
    stream_workers::QUICK_START,
    streams::{internal, reading},
};

use super::*;
use crate::commands::queue_tools::Shell;

const DELAY: &str = "streams.initial.rebalance.delay.ms";

#[test]
fn a_heartbeat_of_version_1_reports_stored_state_and_gets_the_groups_settings() {
    let (_broker, at) = start(Options::default(), 1);
    let mut part = reading("0", &[SOURCE]);
    part.state_changelog_topics = vec![internal("app-changelog", "compact")];
    let mut request = join(GROUP, "a", vec![part]);
    let stored = filled!(TaskOffset { subtopology_id: "0".into(), offset: 7 });
    request.task_offsets = Some(vec![stored]);
    describe(at);
    let told = || {
        let response = ask(at, 1, &request, |it| it);
        (response.error_code, response.acceptable_recovery_lag, response.task_offset_interval_ms)
    };
    assert_eq!(told(), (0, 10_000, 60_000));
    assert_eq!(describe(at).members[0].task_offsets[0].offset, 7);
    let settings =
        [("streams.acceptable.recovery.lag", "5"), ("streams.task.offset.interval.ms", "15000")];
    configure(at, &settings);
    eventually("the settings apply", || (told() == (0, 5, 15_000)).then_some(()));
}

#[test]
fn a_group_takes_the_settings_that_kafka_does_not_list() {
    let (_broker, at) = start(Options::default(), 1);
    let group = Resource::Group(GROUP.into());
    let value_of = |name: &str| {
        let entries = admin(at).describe_configs(&group, None).expect("a response");
        entries.into_iter().find(|it| it.name == name)?.value
    };
    for (name, valid, invalid) in [
        ("streams.num.warmup.replicas", "20", "21"),
        ("streams.acceptable.recovery.lag", "5000000000", "-1"),
        ("streams.task.offset.interval.ms", "15000", "14999"),
        ("streams.assignor.offload.enable", "false", "no"),
        ("share.assignor.offload.enable", "false", "no"),
        ("consumer.assignor.offload.enable", "false", "no"),
    ] {
        let refused = admin(at).alter_configs(&group, &[AlterOp::Set(name.into(), invalid.into())]);
        assert_eq!(refused.map_err(|it| it.code()), Err(ErrorCode::InvalidConfig), "{name}");
        assert_eq!(value_of(name), None);
        configure(at, &[(name, valid)]);
        assert_eq!(value_of(name).as_deref(), Some(valid));
    }
}

/// An instance of `CountByKey.java`. Dropping it closes it.
struct Instance(Child);

impl Drop for Instance {
    fn drop(&mut self) {
        let _may_have_ended = kernel::signal(self.0.id(), Signal::Terminate);
        self.0.wait().expect("our own child");
    }
}

/// The active tasks of each process, once `count` processes share all six.
fn owners(at: SocketAddr, count: usize) -> BTreeMap<String, Vec<i32>> {
    eventually("the tasks are spread", || {
        let members = describe(at).members.into_iter().map(|it| {
            let tasks = it.assignment.active_tasks.into_iter().flat_map(|it| it.partitions);
            (it.process_id.to_string(), tasks.collect::<Vec<_>>())
        });
        let owners: BTreeMap<_, _> = members.collect();
        (owners.len() == count && owners.values().all(|it| it.len() == 6 / count)).then_some(owners)
    })
}

#[test]
#[ignore = "long: needs Java and Maven"]
fn the_tasks_of_a_java_application_return_to_their_state_directories() {
    let (broker, at) = start(Options::default(), 6);
    let sources = Path::new(env!("CARGO_MANIFEST_DIR")).join("ecosystem/streams");
    let home = install::cache("ecosystem").expect("a cache folder").join("streams");
    Java::install("streams", &sources, &home).expect("the application is installed");
    let (folder, shell) = (fresh_folder("streams"), Shell(broker.bootstrap()));
    let launch = |state: &str| {
        let program = Java { class: "CountByKey", heap_mib: 256, options: &[] };
        let mut command = program.command(&home, folder.path());
        command.arg(&shell.0).arg(folder.path().join(state)).env("JDK_JAVA_OPTIONS", QUICK_START);
        Instance(command.spawn().expect("Java starts"))
    };
    let first = launch("a");
    owners(at, 1);
    let instances = [first, launch("b")];
    let before = owners(at, 2);
    for partition in 0..6 {
        let line = format!("produce {SOURCE} --partition {partition} --property parse.key=true");
        shell.feed(&line, "a\t1\nb\t1\n");
    }
    eventually("all records are counted", || {
        let offsets = admin(at).group_offsets(GROUP).ok()?;
        (offsets.values().map(|it| it.offset).sum::<i64>() == 12).then_some(())
    });
    // Otherwise one instance would take over the tasks of the other.
    configure(at, &[("streams.assignment.interval.ms", "15000")]);
    instances.iter().for_each(|it| assert!(kernel::signal(it.0.id(), Signal::Terminate)));
    drop(instances);
    eventually("the group is empty", || describe(at).members.is_empty().then_some(()));
    configure(at, &[(DELAY, "20000")]);
    let _instances = [launch("b"), launch("a")];
    assert_eq!(owners(at, 2), before);
}
