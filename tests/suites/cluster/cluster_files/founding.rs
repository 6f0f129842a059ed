//! Which node founds the cluster, and when.

use millrace_tests::{cluster::eventually, cluster_admin::quorum_at, kernel::Signal};

use super::{
    BOOTSTRAP, ID, VOTERS, assert_one_cluster, bootstrap_from, cluster_id, configure,
    controller_address, format, start, wait_until_it_says, wipe,
};

#[test]
fn the_format_flags_decide_who_founds_a_cluster_with_one_bootstrap_server() {
    let mut cluster = configure(3, 3);
    bootstrap_from(&mut cluster, &[1]);
    format(cluster.node(1), &["--standalone"]);
    [2, 3].iter().for_each(|id| format(cluster.node(*id), &["--no-initial-controllers"]));
    start(&mut cluster, &[2, 1]);
    cluster.wait_for_voters(&[1, 2]);
    assert_one_cluster(&mut cluster, "two", &[1, 2]);
    assert_eq!(cluster_id(&mut cluster), ID);

    // The only bootstrap server no longer leads when the third node asks it.
    eventually("node 2 leads", || {
        assert!(cluster.node(1).stop(Signal::Terminate).success());
        cluster.node(1).start();
        (cluster.wait_for_voters(&[1, 2]) == 2).then_some(())
    });
    cluster.node(3).start();
    cluster.wait_for_voters(&[1, 2, 3]);
}

#[test]
fn brokers_join_a_combined_node_that_is_the_only_voter() {
    let mut cluster = configure(3, 1);
    start(&mut cluster, &[2, 1, 3]);
    assert_one_cluster(&mut cluster, "three", &[1, 2, 3]);
    assert_eq!(quorum_at(cluster.node(3).address()).voters, [1]);
}

#[test]
fn two_formatted_voters_of_three_serve_and_the_third_joins() {
    let mut cluster = configure(3, 3);
    cluster.nodes().iter().for_each(|node| format(node, &[]));
    start(&mut cluster, &[3, 2]);
    assert_one_cluster(&mut cluster, "two", &[2, 3]);
    cluster.node(1).start();
    cluster.wait_for_voters(&[1, 2, 3]);
    assert_eq!(cluster.values("two"), ["two"]);
}

#[test]
fn a_standalone_voter_that_lists_all_three_serves_alone_and_after_a_wipe_it_joins() {
    let mut cluster = configure(3, 3);
    bootstrap_from(&mut cluster, &[1, 2, 3]);
    format(cluster.node(1), &["-s"]);
    [2, 3].iter().for_each(|id| format(cluster.node(*id), &["-N"]));
    cluster.node(1).start();
    assert_one_cluster(&mut cluster, "alone", &[1]);
    cluster.start_all();
    cluster.wait_for_voters(&[1, 2, 3]);
    assert_one_cluster(&mut cluster, "kept", &[1, 2, 3]);
    wipe(cluster.node(1));
    format(cluster.node(1), &["-s"]);
    cluster.node(1).start();
    cluster.wait_for_isr("kept", &[1, 2, 3]);
    assert_eq!(cluster.values("kept"), ["kept"]);

    // While the others are down, it cannot know of them. It leaves its cluster once it does.
    [2, 3].iter().for_each(|id| cluster.node(*id).kill());
    wipe(cluster.node(1));
    format(cluster.node(1), &["-s"]);
    cluster.node(1).start();
    start(&mut cluster, &[2, 3]);
    assert_eq!(cluster.node(1).wait_for_exit().code(), Some(1));
    assert!(cluster.node(1).latest_log().contains("founded separately with the same cluster ID"));
    cluster.node(1).start();
    cluster.wait_for_isr("kept", &[1, 2, 3]);
    assert_eq!(cluster.values("kept"), ["kept"]);
}

#[test]
#[ignore = "long: waits for two reports"]
fn a_survivor_keeps_its_data_from_voters_that_were_wiped_and_formatted_again() {
    let mut cluster = configure(3, 3);
    cluster.nodes().iter().for_each(|node| format(node, &[]));
    cluster.start_all();
    assert_one_cluster(&mut cluster, "kept", &[1, 2, 3]);
    cluster.node(3).kill();
    [1, 2].iter().for_each(|id| wipe(cluster.node(*id)));
    [1, 2].iter().for_each(|id| cluster.node(*id).spawn());
    wait_until_it_says(cluster.node(1), "a new cluster needs all of its voters");

    for id in [1, 2] {
        wipe(cluster.node(id));
        format(cluster.node(id), &[]);
    }
    start(&mut cluster, &[1, 2]);
    cluster.node(3).spawn();
    for id in [1, 2] {
        eventually("the empty cluster ends", || {
            assert!(!cluster.node(3).has_exited(), "the survivor waits for its quorum");
            cluster.node(id).has_exited().then_some(())
        });
        assert_eq!(cluster.node(id).wait_for_exit().code(), Some(1));
        assert!(
            cluster.node(id).latest_log().contains("founded separately with the same cluster ID")
        );
    }

    cluster.node(3).kill();
    let file = cluster.node(3).write_settings();
    let recover = ["cluster", "recover-quorum", "--yes", file.to_str().expect("our own name")];
    assert!(millrace_tests::command::run(&recover, "").status.success());
    cluster.start_all();
    cluster.wait_for_isr("kept", &[1, 2, 3]);
    assert_eq!(cluster.values("kept"), ["kept"]);
}

#[test]
fn new_voters_that_list_five_join_old_ones_that_list_three() {
    let mut cluster = configure(5, 5);
    let three: Vec<_> = cluster.node(1).setting(VOTERS).split(',').map(str::to_owned).collect();
    cluster.nodes()[..3].iter_mut().for_each(|node| node.set(VOTERS, &three[..3].join(",")));
    start(&mut cluster, &[1, 2, 3]);
    start(&mut cluster, &[4, 5]);
    cluster.wait_for_voters(&[1, 2, 3, 4, 5]);
}

#[test]
fn single_nodes_serve_whatever_their_files_say_of_a_controller() {
    let mut cluster = configure(5, 5);
    let taken = controller_address(cluster.node(1));
    bootstrap_from(&mut cluster, &[1]);
    cluster.node(1).start();
    // Node 2 is not formatted, and node 3 is formatted for a cluster of its own.
    format(cluster.node(3), &["--standalone"]);
    // Node 4 cannot bind its controller listener, and node 5 has none.
    let [four, five] = [4, 5].map(|id| format!("PLAINTEXT://{}", cluster.node(id).address()));
    cluster.node(4).set("listeners", &format!("{four},CONTROLLER://{taken}"));
    cluster.node(5).set("listeners", &five);
    cluster.node(5).set(BOOTSTRAP, "kafka.invalid:9093");
    start(&mut cluster, &[2, 3, 4, 5]);
    assert!(cluster.node(2).log().contains("this node runs alone"));
    assert!(cluster.node(4).log().contains("no other node can join this one"));
    for id in [1, 3] {
        assert_eq!(quorum_at(cluster.node(id).address()).voters, [id]);
    }

    // Another program takes the controller's port between two starts.
    cluster.nodes().iter_mut().for_each(|node| node.kill());
    let _taken = std::net::TcpListener::bind(taken).expect("the node has ended");
    cluster.node(1).start();
    assert!(cluster.node(1).latest_log().contains("no other node can join this one"));
    assert_one_cluster(&mut cluster, "alone", &[1]);
}

#[test]
fn a_single_node_that_asks_for_logins_opens_no_peer_port_without_them() {
    let mut cluster = configure(1, 1);
    let node = cluster.node(1);
    let (clients, peers) = (node.address(), controller_address(node));
    let port = peers.rsplit_once(':').expect("a port").1;
    node.set("listeners", &format!("SASL_PLAINTEXT://{clients},CONTROLLER://:{port}"));
    node.set(
        "listener.security.protocol.map",
        "SASL_PLAINTEXT:SASL_PLAINTEXT,CONTROLLER:PLAINTEXT",
    );
    node.set("sasl.enabled.mechanisms", "SCRAM-SHA-256");
    node.set(VOTERS, &format!("1@kafka.invalid:{port}"));
    node.start();
    assert!(node.log().contains("would serve records without a login"), "{}", node.log());
    assert!(std::net::TcpStream::connect(peers).is_err());
}

#[test]
fn an_empty_second_cluster_stops_and_the_first_goes_on() {
    let mut cluster = configure(2, 2);
    bootstrap_from(&mut cluster, &[2]);
    cluster.nodes().iter().for_each(|node| format(node, &["--standalone"]));
    cluster.node(2).start();
    ["one", "two", "three"].iter().for_each(|topic| assert_one_cluster(&mut cluster, topic, &[2]));
    cluster.node(2).kill();
    start(&mut cluster, &[1]);
    start(&mut cluster, &[2]);
    assert_eq!(cluster.node(1).wait_for_exit().code(), Some(1));
    cluster.append("one", &[("", "more")]);
    assert_eq!(cluster.values("one"), ["one", "more"]);
}

#[test]
fn a_single_node_does_not_give_up_its_topics_for_an_empty_cluster() {
    let mut cluster = configure(2, 2);
    bootstrap_from(&mut cluster, &[2]);
    cluster.node(1).set("millrace.cluster.enable", "false");
    format(cluster.node(1), &[]);
    format(cluster.node(2), &["--standalone"]);
    cluster.node(1).start();
    assert_one_cluster(&mut cluster, "kept", &[1]);
    cluster.node(1).kill();
    cluster.node(2).start();
    cluster.node(1).set("millrace.cluster.enable", "true");
    cluster.node(1).spawn();
    assert_eq!(cluster.node(1).wait_for_exit().code(), Some(1));
    assert!(cluster.node(1).latest_log().contains("lacks the topics of this former single node"));

    wipe(cluster.node(2));
    bootstrap_from(&mut cluster, &[1]);
    format(cluster.node(2), &["--no-initial-controllers"]);
    cluster.start_all();
    cluster.wait_for_voters(&[1, 2]);
    assert_eq!(cluster.values("kept"), ["kept"]);
}
