//! The ways to start a cluster, and what a node says if it cannot join one.

use std::{
    collections::{BTreeMap, BTreeSet},
    fs::{self, File},
    path::{Path, PathBuf},
    process::Child,
};

use millrace_net::client::{admin::NewTopic, group::Committed};
use millrace_tests::{
    broker::{binary, fresh_folder, millrace},
    cluster::{Cluster, Node, eventually},
    cluster_admin::{STEADY, partitions_at, quorum_at},
    command::{finish, run},
    kafka::Installation,
    kernel::{self, Signal},
    port::free_ports,
    speed::TIMEOUT,
};

const LOOPBACK: &str = "127.0.0.1";

/// A `millrace dev-cluster` process. A failing test must not leave its nodes behind.
pub(crate) struct DevCluster(pub(crate) Child);

impl Drop for DevCluster {
    fn drop(&mut self) {
        if matches!(self.0.try_wait(), Ok(None)) {
            kernel::end_tree(self.0.id());
        }
    }
}

/// The leader, the replicas and the ISR in each row that `kafka-topics.sh --describe` prints.
fn rows(described: &str) -> Vec<[BTreeSet<String>; 3]> {
    let cell = |row: &str, name| {
        let ids = row.split('\t').find_map(|it| it.strip_prefix(name)).expect("a column");
        ids.split(',').map(str::to_owned).collect()
    };
    let rows = described.lines().filter(|row| row.contains("\tPartition: "));
    rows.map(|row| ["Leader: ", "Replicas: ", "Isr: "].map(|name| cell(row, name))).collect()
}

/// Follows the README on a dev cluster. `topics` runs `kafka-topics.sh` and returns its output.
fn create_describe_and_kill(topics: impl Fn(&[&str]) -> String) {
    let (folder, port) = (fresh_folder("dev-cluster"), free_ports(103));
    let printed = || fs::read_to_string(folder.path().join("output")).expect("our own file");
    let mut command = millrace(binary());
    command.args(["dev-cluster", "--port", &port.to_string()]).current_dir(folder.path());
    command.args(STEADY.map(|(name, value)| format!("--set={name}={value}")));
    command.stdout(File::create(folder.path().join("output")).expect("our own folder"));
    let mut cluster = DevCluster(command.spawn().expect("the binary starts"));
    eventually("the cluster is ready", || printed().contains("is ready on").then_some(()));
    let pid = |id: u16| -> u32 {
        let (text, start) = (printed(), format!("node {id}  {LOOPBACK}:{}  pid ", port + id - 1));
        let rest = text.lines().find_map(|line| line.strip_prefix(&start)).expect("a line");
        rest.split(' ').next().and_then(|it| it.parse().ok()).expect("a process ID")
    };

    let console = format!("{LOOPBACK}:{}", port + 50);
    let line = format!("The console is at http://{console}/\n");
    eventually("it names the console", || printed().ends_with(&line).then_some(()));
    std::net::TcpStream::connect(console).expect("the first node listens there");

    let server = format!("{LOOPBACK}:{}", port + 1);
    let call =
        |it: &[&str]| topics(&[it, &["--topic", "test", "--bootstrap-server", &server]].concat());
    let created = call(&["--create", "--replication-factor", "3", "--partitions", "3"]);
    assert_eq!(created.trim(), "Created topic test.");
    for broker in (port..port + 3).map(|port| ([127, 0, 0, 1], port).into()) {
        eventually("every broker knows it", || partitions_at(broker, "test").pop());
    }
    let described = rows(&call(&["--describe"]));
    let all = BTreeSet::from(["1", "2", "3"].map(str::to_owned));
    assert_eq!(described.iter().flat_map(|it| it[0].clone()).collect::<BTreeSet<_>>(), all);
    assert!(described.iter().all(|[_, replicas, isr]| *replicas == all && *isr == all));

    assert!(kernel::signal(pid(1), Signal::Kill));
    let survivors = BTreeSet::from(["2", "3"].map(str::to_owned));
    eventually("the survivors lead", || {
        let rows = rows(&call(&["--describe"]));
        let has_moved = |[leader, replicas, isr]: &[BTreeSet<String>; 3]| {
            leader.is_subset(isr) && *replicas == all && *isr == survivors
        };
        (rows.len() == 3 && rows.iter().all(has_moved)).then_some(())
    });
    eventually("the kill is reported", || printed().contains("Node 1 has ended").then_some(()));

    assert!(kernel::signal(cluster.0.id(), Signal::Interrupt));
    let status = kernel::wait_within(TIMEOUT, &mut cluster.0).expect("our own child");
    assert!(status.is_some_and(|it| it.success()), "{status:?}");
    assert!([2, 3].iter().all(|id| !Path::new(&format!("/proc/{}", pid(*id))).exists()));
}

#[test]
fn the_shim_shows_leaders_and_the_isr_of_a_dev_cluster() {
    let scripts = fresh_folder("shims");
    assert!(run(&["shims", "install", &scripts.path().to_string_lossy()], "").status.success());
    create_describe_and_kill(|arguments| {
        let mut command = millrace(Path::new("sh"));
        command.arg(scripts.path().join("kafka-topics.sh")).args(arguments);
        let output = finish(command, "");
        assert!(output.status.success(), "{output:?}");
        String::from_utf8(output.stdout).expect("text")
    });
}

#[test]
#[ignore = "long: needs Java and Maven"]
fn kafkas_tool_shows_leaders_and_the_isr_of_a_dev_cluster() {
    let java = Installation::fetch().expect("Kafka's jars");
    create_describe_and_kill(|arguments| {
        java.tool("org.apache.kafka.tools.TopicCommand", arguments).expect("the tool succeeds")
    });
}

/// Replaces the voter list of a node by the same addresses as bootstrap servers.
fn use_bootstrap_servers(node: &mut Node) {
    let voters = node.setting("controller.quorum.voters").split(',');
    let servers: Vec<_> = voters.filter_map(|it| it.split('@').nth(1)).collect();
    let servers = servers.join(",");
    node.set("controller.quorum.bootstrap.servers", &servers);
    node.unset("controller.quorum.voters");
}

fn format(node: &Node, cluster_id: &str) {
    let names = ["node.id", "process.roles", "controller.quorum.voters", "log.dirs"];
    let names = names.into_iter().chain(["listeners", "controller.listener.names"]);
    let settings: Vec<_> = names.map(|it| format!("--set={it}={}", node.setting(it))).collect();
    let mut arguments = vec!["storage", "format", "--cluster-id", cluster_id];
    arguments.extend(settings.iter().map(String::as_str));
    let output = run(&arguments, "");
    assert!(output.status.success(), "{output:?}");
}

/// The contents of all files below `folder`, except those that every start writes.
fn files(folder: &Path) -> BTreeMap<PathBuf, Vec<u8>> {
    let mut found = BTreeMap::new();
    for entry in fs::read_dir(folder).into_iter().flatten().flatten() {
        if entry.path().is_dir() {
            found.extend(files(&entry.path()));
        } else if !entry.file_name().to_string_lossy().starts_with('.') {
            found.insert(entry.path(), fs::read(entry.path()).expect("our own file"));
        }
    }
    found
}

/// Waits until a node has given up, and returns its last line.
fn refusal(node: &mut Node) -> String {
    assert_eq!(node.wait_for_exit().code(), Some(1), "{}", node.log());
    node.log().lines().last().expect("a reason").to_owned()
}

#[test]
fn nodes_start_in_any_order_and_say_which_peer_they_wait_for() {
    let mut cluster = Cluster::configure(&[LOOPBACK; 3], 3, &STEADY);
    cluster.nodes().iter_mut().for_each(use_bootstrap_servers);
    let servers = cluster.node(1).setting("controller.quorum.bootstrap.servers").to_owned();
    let unreachable = format!("cannot reach {}: ", servers.split(',').nth(1).expect("three"));
    for id in [3, 1] {
        cluster.node(id).spawn();
    }
    for id in [3, 1] {
        let node = cluster.node(id);
        eventually("it names the missing peer", || node.log().contains(&unreachable).then_some(()));
        assert!(node.log().contains("a new cluster needs all of its voters"), "{}", node.log());
        assert_eq!(files(node.data_dir()), BTreeMap::new());
    }
    let node = cluster.node(3);
    node.stop(Signal::Terminate);
    assert_eq!(files(node.data_dir()), BTreeMap::new());
    cluster.start_all();
    cluster.wait_for_voters(&[1, 2, 3]);
    cluster.wait_for_brokers();
    cluster.create_topic("kept", &[&[1, 2, 3]], &[]);
    cluster.append("kept", &[("", "before")]);

    // An existing cluster needs only a majority, and not its founder.
    cluster.nodes().iter_mut().for_each(Node::kill);
    [3, 2].iter().for_each(|id| cluster.node(*id).spawn());
    [3, 2].iter().for_each(|id| cluster.node(*id).wait_until_ready());
    cluster.wait_for_isr("kept", &[2, 3]);
    assert_eq!(cluster.values("kept"), ["before"]);
}

#[test]
fn a_misconfigured_node_says_what_is_wrong_and_changes_nothing() {
    let mut other = Cluster::start_steady(&[]);
    other.create_topic("foreign", &[&[1, 2, 3]], &[]);
    other.append("foreign", &[("", "foreign")]);
    other.nodes().iter_mut().for_each(Node::kill);
    let mut cluster = Cluster::configure(&[LOOPBACK; 5], 3, &STEADY);
    [1, 2, 3].iter().for_each(|id| cluster.node(*id).spawn());
    [1, 2, 3].iter().for_each(|id| cluster.node(*id).wait_until_ready());
    cluster.wait_for_brokers();
    cluster.create_topic("kept", &[&[2, 1, 3]], &[]);
    cluster.append("kept", &[("", "kept")]);
    cluster.node(3).kill();
    let before = cluster.wait_for_isr("kept", &[1, 2]);

    let own_data = cluster.node(3).setting("log.dirs").to_owned();
    // Every start writes the entries of the quorum's file again, in fewer blocks.
    let quorum_file = other.node(3).data_dir().join("__cluster_metadata/quorum");
    let mut foreign = files(other.node(3).data_dir());
    cluster.node(3).set("log.dirs", other.node(3).setting("log.dirs"));
    use_bootstrap_servers(cluster.node(5));
    cluster.node(5).set("node.id", "2");
    [3, 5].iter().for_each(|id| cluster.node(*id).spawn());
    for (id, reason) in [
        (3, "but this node's log.dirs belong to cluster "),
        (5, "another running node with node.id=2"),
    ] {
        let said = refusal(cluster.node(id));
        assert!(said.contains("cannot join the cluster") && said.contains(reason), "{said}");
    }
    foreign.insert(quorum_file.clone(), fs::read(quorum_file).expect("our own file"));
    assert!(files(other.node(3).data_dir()) == foreign, "the other cluster's files have changed");
    assert_eq!(files(cluster.node(5).data_dir()).len(), 0);
    assert_eq!(cluster.wait_for_isr("kept", &[1, 2]), before);
    assert_eq!(quorum_at(cluster.node(1).address()).observers, [0; 0]);

    cluster.node(3).set("log.dirs", &own_data);
    cluster.node(3).start();
    cluster.wait_for_isr("kept", &[1, 2, 3]);
    assert_eq!(cluster.values("kept"), ["kept"]);

    // The other cluster has a majority only if that directory still votes.
    [2, 3].iter().for_each(|id| other.node(*id).spawn());
    [2, 3].iter().for_each(|id| other.node(*id).wait_until_ready());
    assert_eq!(other.values("foreign"), ["foreign"]);
}

#[test]
fn a_new_node_whose_voters_differ_from_those_of_new_voters_says_so_and_changes_nothing() {
    let mut cluster = Cluster::configure(&[LOOPBACK; 4], 3, &STEADY);
    let voters = cluster.node(1).setting("controller.quorum.voters").to_owned();
    cluster.node(4).set("controller.quorum.voters", voters.rsplit_once(',').expect("three").0);
    [1, 2, 4].iter().for_each(|id| cluster.node(*id).spawn());
    let said = refusal(cluster.node(4));
    assert!(said.contains("controller.quorum.voters has the nodes [1, 2, 3] at "), "{said}");
    assert_eq!(files(cluster.node(4).data_dir()).len(), 0);
}

#[test]
fn formatted_controllers_serve_separate_brokers_and_the_offsets_topic_grows_with_them() {
    const OFFSETS: &str = "__consumer_offsets";
    let settings = [("offsets.topic.num.partitions", "2"), ("default.replication.factor", "3")];
    let mut cluster = Cluster::configure(&[LOOPBACK; 6], 3, &[&STEADY, &settings[..]].concat());
    for node in &mut cluster.nodes()[..3] {
        let listener = node.setting("listeners").split(',').nth(1).expect("two").to_owned();
        node.set("listeners", &listener);
        node.set("process.roles", "controller");
    }
    let cluster_id = run(&["storage", "random-uuid"], "").stdout;
    let cluster_id = String::from_utf8_lossy(&cluster_id).trim().to_owned();
    cluster.nodes()[..5].iter().for_each(|node| format(node, &cluster_id));
    use_bootstrap_servers(cluster.node(6));
    cluster.nodes()[..4].iter_mut().rev().for_each(Node::spawn);
    cluster.nodes()[..4].iter_mut().for_each(Node::wait_until_ready);
    let described = cluster.admin().describe_cluster().expect("a description");
    assert_eq!((described.cluster_id, described.controller_id), (cluster_id, 4));
    assert_eq!(described.brokers.len(), 1);

    cluster.create_topic("read", &[&[4]], &[]);
    let offsets = [(("read".into(), 0), Committed::at(7))].into();
    assert!(cluster.admin().alter_group_offsets("group", &offsets).expect("a response").is_empty());
    assert_eq!(cluster.wait_for_isr(OFFSETS, &[4]).replicas, [4]);
    cluster.start_all();
    cluster.wait_for_isr(OFFSETS, &[4, 5, 6]);
    assert_eq!(quorum_at(cluster.node(6).address()).observers, [4, 5, 6]);
    cluster.admin().create_topic(&NewTopic::new("default"), false).expect("a topic");
    cluster.wait_for_isr("default", &[4, 5, 6]);

    let controller = cluster.wait_for_voters(&[1, 2, 3]);
    cluster.node(controller).kill();
    cluster.node(4).kill();
    cluster.wait_for_isr(OFFSETS, &[5, 6]);
    assert_eq!(cluster.admin().group_offsets("group").expect("the offsets"), offsets);
    cluster.node(controller).start();
    let successor = cluster.wait_for_voters(&[1, 2, 3]);
    assert!(cluster.node(successor).stop(Signal::Terminate).success());
    cluster.create_topic("later", &[&[5, 6]], &[]);
}
