//! Addresses that change, or that do not lead to their node.

use std::{fs, process::Command, thread, time::Duration};

use millrace_tests::{
    broker::binary,
    cluster::{Cluster, Node, eventually},
    cluster_admin::STEADY,
    kernel::Signal,
    mount,
    port::free_ports,
};

use super::{
    BOOTSTRAP, VOTERS, assert_one_cluster, bootstrap_from, configure, controller_address, format,
    start, wait_until_it_says,
};

const DIRECTORY: &str = "JEXY6aqzQY-32P5TStzaFg";

/// Gives the three voters these controller addresses, in all files.
fn move_voters(cluster: &mut Cluster, addresses: &[String]) {
    let voters: Vec<_> = (1..).zip(addresses).map(|(id, it)| format!("{id}@{it}")).collect();
    for (node, address) in cluster.nodes().iter_mut().zip(addresses) {
        node.set("listeners", &format!("PLAINTEXT://{},CONTROLLER://{address}", node.address()));
    }
    cluster.nodes().iter_mut().for_each(|node| node.set(VOTERS, &voters.join(",")));
}

#[test]
fn the_configured_addresses_win_after_all_voters_have_moved() {
    let mut cluster = configure(4, 3);
    cluster.start_all();
    assert_one_cluster(&mut cluster, "kept", &[1, 2, 3, 4]);

    cluster.nodes().iter_mut().for_each(Node::kill);
    move_voters(&mut cluster, &[(); 3].map(|()| format!("127.0.0.1:{}", free_ports(1))));
    cluster.start_all();
    assert_one_cluster(&mut cluster, "moved", &[1, 2, 3, 4]);

    // Each voter takes the address of another, and the files no longer say which one.
    cluster.nodes().iter_mut().for_each(Node::kill);
    let rotated = [2, 3, 1].map(|id| controller_address(cluster.node(id)));
    move_voters(&mut cluster, &rotated);
    bootstrap_from(&mut cluster, &[1, 2, 3]);
    cluster.start_all();
    cluster.wait_for_isr("kept", &[1, 2, 3, 4]);
    assert_eq!(cluster.values("kept"), ["kept"]);
}

/// Starts the nodes `started` of a backup beside the live nodes, and deletes a topic there.
fn assert_a_copy_stays_apart(started: &[i32], prepare: impl Fn(&mut Cluster)) {
    let (mut live, mut copy) = (configure(4, 3), configure(4, 3));
    for cluster in [&mut live, &mut copy] {
        cluster.node(4).set("millrace.peer.listener", &format!("127.0.0.1:{}", free_ports(1)));
        prepare(cluster);
    }
    live.start_all();
    assert_one_cluster(&mut live, "orders", &[1, 2, 3, 4]);
    for (from, to) in live.nodes().iter_mut().zip(copy.nodes()).rev() {
        assert!(from.stop(Signal::Terminate).success());
        let _only_if_formatted = fs::remove_dir_all(to.data_dir());
        let copied = Command::new("cp").arg("-a").args([from.data_dir(), to.data_dir()]).status();
        assert!(copied.expect("cp runs").success());
    }
    // The live node 1 is down, so its copy could take its place.
    start(&mut live, &[2, 3, 4]);
    copy.node(1).spawn();
    wait_until_it_says(copy.node(1), "waiting for the quorum");
    live.node(1).start();
    start(&mut copy, &started[1..]);
    copy.node(1).wait_until_ready();
    for cluster in [&mut copy, &mut live] {
        cluster.node(2).kill();
        cluster.node(2).start();
    }

    copy.wait_for_brokers();
    copy.wait_for_isr("orders", started);
    assert_eq!(copy.values("orders"), ["orders"]);
    assert!(copy.admin().delete_topics(&["orders"]).expect("a response")[0].is_ok());
    assert_one_cluster(&mut live, "later", &[1, 2, 3, 4]);
    assert_eq!(live.values("orders"), ["orders"]);
    for node in live.nodes() {
        assert!(!node.log().contains("other metadata"), "{}", node.log());
    }
}

#[test]
fn a_copy_with_new_addresses_does_not_join_the_live_cluster() {
    assert_a_copy_stays_apart(&[1, 2, 3, 4], |_| {});
}

#[test]
#[ignore = "long: runs two clusters"]
fn a_copy_of_some_nodes_does_not_take_the_live_ones_for_the_others() {
    assert_a_copy_stays_apart(&[1, 2], |cluster| bootstrap_from(cluster, &[1, 2, 3]));
}

#[test]
#[ignore = "long: runs two clusters"]
fn a_copy_does_not_join_the_initial_controllers_of_its_format_command() {
    assert_a_copy_stays_apart(&[1, 2, 3], |cluster| {
        bootstrap_from(cluster, &[1, 2, 3]);
        let voter = |id| format!("{id}@{}:{DIRECTORY}", controller_address(cluster.node(id)));
        let voters = [1, 2, 3].map(voter).join(",");
        (1..=3).for_each(|id| format(cluster.node(id), &["--initial-controllers", &voters]));
    });
}

#[test]
fn one_voter_moves_while_the_others_still_list_its_old_address() {
    let mut cluster = configure(3, 3);
    cluster.start_all();
    cluster.wait_for_voters(&[1, 2, 3]);
    let (node, new) = (cluster.node(3), format!("127.0.0.1:{}", free_ports(1)));
    let old = controller_address(node);
    node.kill();
    for name in ["listeners", VOTERS] {
        node.set(name, &node.setting(name).replace(&old, &new));
    }
    node.start();
    assert_one_cluster(&mut cluster, "moved", &[1, 2, 3]);
    cluster.nodes().iter_mut().for_each(Node::kill);
    start(&mut cluster, &[1, 3]);
    assert_one_cluster(&mut cluster, "restarted", &[1, 3]);
}

#[test]
#[ignore = "long: waits out the limit on silence"]
fn a_controller_that_has_the_address_of_a_dead_voter_stays_online() {
    let mut cluster = configure(3, 3);
    cluster.start_all();
    cluster.wait_for_voters(&[1, 2, 3]);
    for node in cluster.nodes() {
        node.kill();
        node.set("millrace.broker.silence.max.ms", "3000");
    }
    let swapped = [3, 2, 1].map(|id| controller_address(cluster.node(id)));
    move_voters(&mut cluster, &swapped);
    start(&mut cluster, &[1, 2]);
    eventually("node 1 is the controller", || {
        let is_controller = cluster.wait_for_voters(&[1, 2, 3]) == 1;
        if !is_controller {
            cluster.node(2).stop(Signal::Terminate);
            cluster.node(2).start();
        }
        is_controller.then_some(())
    });
    // Node 1 tries to reach node 3 at its own address for longer than a node may be silent.
    thread::sleep(Duration::from_secs(5));
    assert_one_cluster(&mut cluster, "swapped", &[1, 2]);
}

#[test]
fn a_broker_that_the_controller_cannot_reach_names_the_address() {
    let mut cluster = configure(2, 2);
    bootstrap_from(&mut cluster, &[1]);
    let (clients, wrong) = (cluster.node(2).address(), format!("127.0.0.1:{}", free_ports(1)));
    cluster.node(2).set("process.roles", "broker");
    cluster
        .node(2)
        .set("advertised.listeners", &format!("PLAINTEXT://{clients},CONTROLLER://{wrong}"));
    cluster.node(1).start();
    cluster.node(2).spawn();
    let text = format!("the controller cannot reach this node at {wrong}: Connection refused");
    wait_until_it_says(cluster.node(2), &text);
    cluster.node(2).kill();
    cluster.node(2).unset("advertised.listeners");
    start(&mut cluster, &[2]);
    assert_one_cluster(&mut cluster, "both", &[1, 2]);
}

#[test]
fn a_broker_that_advertises_only_localhost_serves_beside_a_controller_on_another_host() {
    if !mount::may_mount_with(&["ip", "nsenter", "unshare"]) {
        return;
    }
    let mut cluster = Cluster::configure(&["127.0.0.1"; 2], 1, &STEADY);
    for node in cluster.nodes() {
        node.launch_with(&[
            "unshare",
            "--net",
            "sh",
            "-c",
            "ip link set lo up; exec \"$0\" \"$@\"",
        ]);
        node.set(VOTERS, "1@10.77.0.1:9093");
    }
    cluster.node(1).set("process.roles", "controller");
    cluster.node(1).set("listeners", "CONTROLLER://:9093");
    cluster.node(2).set("listeners", "PLAINTEXT://:9092");
    cluster.node(2).set("advertised.listeners", "PLAINTEXT://localhost:9092");
    cluster.node(1).start();
    cluster.node(2).spawn();
    wait_until_it_says(cluster.node(2), "cannot reach 10.77.0.1:9093: Network is unreachable");

    let pids = [1, 2].map(|id| cluster.node(id).pid());
    let inside = |pid: u32, script: &str| {
        let mut command = Command::new("nsenter");
        command.arg(format!("--net=/proc/{pid}/ns/net")).args(["sh", "-ec", script]).arg(binary());
        let output = command.output().expect("nsenter runs");
        assert!(output.status.success(), "{output:?}");
        output.stdout
    };
    inside(pids[0], &format!("ip link add name eth0 type veth peer name eth0 netns {}", pids[1]));
    for (id, pid) in (1..).zip(pids) {
        inside(pid, &format!("ip address add 10.77.0.{id}/24 dev eth0; ip link set eth0 up"));
    }
    cluster.node(2).wait_until_ready();
    let script = "echo served | \"$0\" produce --topic t
                  \"$0\" consume --topic t --from-beginning --max-messages 1";
    assert_eq!(inside(pids[1], script), b"served\n");
}

#[test]
fn controllers_find_each_other_through_one_name_that_gains_their_addresses() {
    if !mount::may_mount_with(&["unshare"]) {
        return;
    }
    const WITH_HOSTS: &str = "mount --bind \"$0\" /etc/hosts && RESOLV_MULTI=on exec \"$@\"";
    let (mut cluster, port) = (configure(3, 3), free_ports(1));
    let hosts = cluster.node(1).write_settings().with_file_name("hosts").display().to_string();
    let mut lines = String::new();
    for id in 1..=3 {
        // A dead address comes first, then the node's own, and the founder's last.
        let (node, host) = (cluster.node(id), format!("127.0.0.{}", 8 - id));
        lines.insert_str(0, &format!("{host} controllers\n"));
        let dead = if id == 3 { "127.0.0.4 controllers\n" } else { "" };
        fs::write(&hosts, format!("{dead}{lines}")).expect("our own folder");
        node.unset(VOTERS);
        node.set(BOOTSTRAP, &format!("controllers:{port}"));
        node.set(
            "listeners",
            &format!("PLAINTEXT://{},CONTROLLER://{host}:{port}", node.address()),
        );
        node.launch_with(&["unshare", "--mount", "sh", "-c", WITH_HOSTS, &hosts]);
        format(node, &[if id == 1 { "--standalone" } else { "--no-initial-controllers" }]);
        node.start();
    }
    assert_one_cluster(&mut cluster, "found", &[1, 2, 3]);
}
