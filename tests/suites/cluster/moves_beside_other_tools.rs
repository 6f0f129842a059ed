//! The commands that move replicas keep their number and tell the truth, while other tools start
//! and cancel reassignments and nodes stop.

use std::{
    collections::BTreeMap,
    fs,
    process::Output,
    sync::atomic::{AtomicBool, Ordering},
    thread::{self, JoinHandle},
};

use millrace_net::{
    client::admin::{Admin, AlterOp, Resource},
    wire::ErrorCode,
};
use millrace_tests::{
    cluster::{Cluster, eventually},
    cluster_admin::partitions_at,
    command,
    kernel::Signal,
};

const TOPIC: &str = "orders";
const PARTITIONS: i32 = 30;
const PAIRS: [&[i32]; 3] = [&[1, 2], &[2, 3], &[3, 1]];
const RATES: [&str; 2] =
    ["leader.replication.throttled.rate", "follower.replication.throttled.rate"];

fn run(servers: &str, line: &str) -> Output {
    command::run(&Vec::from_iter(line.split(' ').chain(["--bootstrap-server", servers])), "")
}

fn printed(servers: &str, line: &str) -> String {
    let output = run(servers, line);
    assert!(output.status.success(), "{line}: {}", String::from_utf8_lossy(&output.stderr));
    String::from_utf8(output.stdout).expect("text")
}

#[track_caller]
fn assert_failed(output: &Output, reason: &str) {
    let [printed, said] = [&output.stdout, &output.stderr].map(|it| String::from_utf8_lossy(it));
    assert_eq!(output.status.code(), Some(1), "{printed}{said}");
    assert!(said.contains(reason) && !printed.contains("Balanced"), "{printed}{said}");
}

fn write_file(cluster: &mut Cluster, name: &str, text: &str) -> String {
    let path = cluster.node(1).data_dir().with_file_name(name);
    fs::write(&path, text).expect("our own folder");
    path.display().to_string()
}

/// Starts moves that keep two replicas and crowd two brokers, and cancels them, until `is_over`.
fn interfere(mut admin: Admin, is_over: &AtomicBool) {
    for pair in PAIRS.into_iter().cycle().take_while(|_| !is_over.load(Ordering::Relaxed)) {
        for replicas in [Some(pair.to_vec()), None] {
            let targets = (0..PARTITIONS).map(|index| ((TOPIC.into(), index), replicas.clone()));
            let _some_have_ended = admin.reassign(&targets.collect()).expect("a response");
        }
    }
}

/// The lists of replicas in the table of a plan, or in a reassignment file.
fn replica_lists(text: &str) -> Vec<&str> {
    let rows = text.lines().filter(|line| line.starts_with("orders-"));
    let in_files = text.split("\"replicas\":[").skip(1).filter_map(|it| it.split(']').next());
    rows.flat_map(|row| row.split_whitespace().skip(1).take(2)).chain(in_files).collect()
}

fn wait_for_factor(cluster: &mut Cluster, factor: usize) {
    let mut admin = cluster.admin();
    eventually("the moves end", || admin.reassignments().ok().filter(BTreeMap::is_empty));
    let all = cluster.agree("the brokers agree", |at| partitions_at(at, TOPIC), |_| true);
    assert!(all.iter().all(|it| it.replicas.len() == factor), "{all:?}");
}

#[test]
fn no_command_changes_the_number_of_replicas() {
    let mut cluster = Cluster::start_steady(&[]);
    cluster.create_topic(TOPIC, &Vec::from_iter((0..PARTITIONS).map(|_| PAIRS[0])), &[]);
    let servers = cluster.bootstrap();
    let topics = write_file(&mut cluster, "topics.json", r#"{"topics":[{"topic":"orders"}]}"#);
    let generate =
        format!("cluster reassign --generate --brokers 1,2,3 --topics-to-move-json-file {topics}");
    let plans = [
        "cluster balance --dry-run",
        "cluster balance --by bytes --dry-run",
        "cluster decommission --broker 3 --dry-run",
        &generate,
    ];
    let (admin, is_over) = (cluster.admin(), AtomicBool::new(false));
    let outputs = thread::scope(|scope| {
        scope.spawn(|| interfere(admin, &is_over));
        // It waits for a moment without moves, and may find its own cancelled.
        scope.spawn(|| {
            while !is_over.load(Ordering::Relaxed) {
                run(&servers, "cluster balance");
            }
        });
        let outputs: Vec<_> = plans.repeat(12).iter().map(|line| run(&servers, line)).collect();
        is_over.store(true, Ordering::Relaxed);
        outputs
    });
    for output in outputs {
        assert!(output.status.success(), "{}", String::from_utf8_lossy(&output.stderr));
        let plan = String::from_utf8(output.stdout).expect("text");
        assert!(replica_lists(&plan).iter().all(|it| it.split(',').count() == 2), "{plan}");
    }
    wait_for_factor(&mut cluster, 2);

    let longer = BTreeMap::from([((TOPIC.into(), 0), Some(vec![1, 2, 3]))]);
    let refused = cluster.admin().reassign_without_resizing(&longer).expect("a response");
    let codes: Vec<_> = refused.values().map(|it| it.code()).collect();
    assert_eq!(codes, [ErrorCode::InvalidReplicationFactor]);
}

#[test]
fn a_saved_plan_does_not_undo_a_later_change_of_the_replication_factor() {
    let mut cluster = Cluster::start_steady(&[]);
    cluster.create_topic(TOPIC, &[PAIRS[0]], &[]);
    let servers = cluster.bootstrap();
    let plan = r#"{"partitions":[{"topic":"orders","partition":0,"replicas":[2,3]}]}"#;
    let file = write_file(&mut cluster, "plan.json", plan);
    let execute = format!("--execute --reassignment-json-file {file}");
    for factor in [3, 1] {
        printed(&servers, &format!("cluster balance --replication-factor {factor}"));
        let output = run(&servers, &format!("cluster reassign {execute}"));
        assert_failed(&output, "--allow-replication-factor-change");
        wait_for_factor(&mut cluster, factor);
    }
    printed(&servers, &format!("cluster reassign {execute} --allow-replication-factor-change"));
    wait_for_factor(&mut cluster, 2);

    // Scripts for Kafka change the factor with such a file.
    printed(&servers, "cluster balance --replication-factor 3");
    let output = run(&servers, &format!("kafka-reassign-partitions {execute}"));
    assert!(output.status.success());
    assert!(String::from_utf8_lossy(&output.stderr).contains("changes the replication factor"));
    wait_for_factor(&mut cluster, 2);
}

/// Starts a move that its throttle keeps from ending, and a `balance` that waits for it.
fn balance_behind(cluster: &mut Cluster, execute: &str) -> JoinHandle<Output> {
    let servers = cluster.bootstrap();
    printed(&servers, &format!("{execute} --throttle 1"));
    let balance = thread::spawn(move || run(&servers, "cluster balance --throttle 2"));
    let mut admin = cluster.admin();
    eventually("balance has set its throttle", || {
        let settings = admin.describe_configs(&Resource::Broker(3), None).ok()?;
        settings.into_iter().find(|it| it.name == RATES[0] && it.value.as_deref() == Some("2"))
    });
    balance
}

#[test]
fn a_cancelled_move_or_a_stopped_node_is_no_success() {
    let mut cluster = Cluster::start_steady(&[]);
    cluster.create_topic(TOPIC, &[&[1]], &[]);
    (0..5).for_each(|_| _ = cluster.append(TOPIC, &[("", &"x".repeat(10_000))]));
    let servers = cluster.bootstrap();
    let plan = r#"{"partitions":[{"topic":"orders","partition":0,"replicas":[2]}]}"#;
    let file = format!("--reassignment-json-file {}", write_file(&mut cluster, "plan.json", plan));
    let execute = format!("cluster reassign --execute {file}");

    let balance = balance_behind(&mut cluster, &execute);
    assert_eq!(cluster.reassign(TOPIC, 0, None), ErrorCode::None);
    assert_failed(&balance.join().expect("no panic"), "orders-0 was cancelled");
    assert_failed(&run(&servers, &format!("cluster reassign --verify {file}")), "was cancelled");
    printed(&servers, &format!("kafka-reassign-partitions --verify {file}"));

    let balance = balance_behind(&mut cluster, &execute);
    assert!(cluster.node(3).stop(Signal::Terminate).success());
    cluster.wait_for_brokers();
    for broker in [1, 2] {
        let unlimited = RATES.map(|name| AlterOp::Delete(name.to_owned()));
        cluster.admin().alter_configs(&Resource::Broker(broker), &unlimited).expect("changed");
    }
    assert_failed(&balance.join().expect("no panic"), "broker 3 is offline");
    printed(&servers, &format!("cluster reassign --verify {file}"));
}
