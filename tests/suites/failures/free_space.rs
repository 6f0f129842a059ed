//! New partitions and moved replicas avoid full disks, no copy fills one, and a producer is told of
//! one.

use std::{
    fs,
    path::{Path, PathBuf},
    process::{Command, Output},
    thread,
};

use millrace_net::client::admin::NewTopic;
use millrace_tests::{
    broker::{Broker, Options},
    cluster::{Cluster, eventually},
    cluster_admin::{STEADY, partitions_at},
    command::{self, done},
    kernel::Signal,
    mount::{Mount, may_mount_with},
    wire::Connection,
};

const MIB: u64 = 1 << 20;
const PROGRAMS: [&str; 2] = ["df", "fallocate"];

/// The records of [`Connection::produce`] are old, and retention would empty a full disk.
const KEPT: (&str, &str) = ("log.retention.ms", "-1");

fn free_bytes(disk: &Mount) -> u64 {
    let output = Command::new("df").args(["-B1", "--output=avail"]).arg(disk.path()).output();
    let text = String::from_utf8(output.expect("it is installed").stdout).expect("text");
    text.lines().last().and_then(|it| it.trim().parse().ok()).expect("a number")
}

/// Takes all free space but `bytes`, with a file that gives it back when it is removed.
fn leave_free(disk: &Mount, bytes: u64) -> PathBuf {
    let path = disk.path().join("filler");
    let length = free_bytes(disk).saturating_sub(bytes).max(1).to_string();
    let status = Command::new("fallocate").args(["-l", &length]).arg(&path).status();
    assert!(status.expect("it is installed").success());
    path
}

/// The partitions in a log directory, and the copies on their way there.
fn partitions_in(dir: &Path) -> Vec<String> {
    let entries = fs::read_dir(dir).expect("readable").flatten().filter(|it| it.path().is_dir());
    let names = entries.map(|it| it.file_name().to_string_lossy().into_owned());
    names.filter(|name| name.contains('-') && !name.contains("metadata")).collect()
}

fn run(servers: &str, line: &str, input: &str) -> Output {
    command::run(&Vec::from_iter(line.split(' ').chain(["--bootstrap-server", servers])), input)
}

fn printed(servers: &str, line: &str) -> String {
    let output = run(servers, line, "");
    assert!(output.status.success(), "{line}: {}", String::from_utf8_lossy(&output.stderr));
    String::from_utf8(output.stdout).expect("text")
}

fn complaint(servers: &str, line: &str, input: &str) -> String {
    let output = run(servers, line, input);
    assert_eq!(output.status.code(), Some(1), "{line}");
    String::from_utf8(output.stderr).expect("text")
}

/// A node with eight shards and two disks. The partition `hog-0` is on the first.
struct Node {
    broker: Broker,
    disks: [Mount; 2],
}

impl Node {
    fn start() -> Self {
        let disks = [(); 2].map(|()| Mount::tmpfs("size=96m"));
        let data_dir = Some(disks[0].path().to_owned());
        let more_data_dirs = vec![disks[1].path().to_owned()];
        let options = Options { data_dir, more_data_dirs, ..Options::default().with_shards(8) };
        let broker =
            Broker::start(options.with(KEPT.0, KEPT.1).with("offsets.topic.num.partitions", "8"));
        let node = Self { broker, disks };
        node.create("hog", 1);
        assert_eq!(node.on_first_disk(), ["hog-0"]);
        node
    }

    fn link(&self) -> Connection {
        Connection::open(self.broker.address()).expect("it answers")
    }

    fn create(&self, topic: &str, partitions: i32) {
        self.link().create_topic(topic, partitions).expect("created");
    }

    fn on_first_disk(&self) -> Vec<String> {
        partitions_in(self.disks[0].path())
    }

    /// Writes to `hog-0` until it is refused for good.
    fn fill_first_disk(&self) {
        let mut link = self.link();
        let value = vec![7; 900_000];
        let mut fill = || (0..200).any(|_| link.produce("hog", 0, &value).is_err());
        assert!(fill(), "the disk fills");
        // The log would go on in smaller steps, down to the headroom of 6 MiB.
        leave_free(&self.disks[0], 6 * MIB);
        assert!(fill(), "the disk is full");
    }

    /// More than a partition has preallocated.
    #[track_caller]
    fn assert_writable(&self, topic: &str, partitions: i32) {
        let mut link = self.link();
        for partition in 0..partitions {
            link.produce(topic, partition, &vec![7; 100_000]).expect("it has space");
        }
    }
}

#[test]
fn no_new_partition_lands_on_a_full_disk_of_a_node_with_many_shards() {
    if !may_mount_with(&PROGRAMS) {
        return;
    }
    let mut node = Node::start();
    node.fill_first_disk();
    node.create("new", 16);
    assert_eq!(node.on_first_disk(), ["hog-0"]);

    done(&node.broker, &["topics", "alter", "--topic", "new", "--partitions", "24"], "");
    node.assert_writable("new", 24);
    assert_eq!(node.on_first_disk(), ["hog-0"], "added partitions");

    let consume = "consume --topic new --group readers --from-beginning --max-messages 1";
    printed(&node.broker.bootstrap(), consume);
    assert_eq!(node.on_first_disk(), ["hog-0"], "an internal topic");

    // No log is out of space after a restart, until somebody writes to it.
    node.broker.kill();
    node.broker.restart();
    node.create("later", 8);
    node.assert_writable("later", 8);
    assert_eq!(node.on_first_disk(), ["hog-0"], "after a restart");
}

#[test]
fn no_move_between_disks_takes_the_space_of_writable_partitions() {
    if !may_mount_with(&PROGRAMS) {
        return;
    }
    let node = Node::start();
    let servers = node.broker.bootstrap();
    let [first, second] = node.disks.each_ref().map(|it| it.path().display().to_string());
    node.create("healthy", 12);
    printed(&servers, &format!("topics move --topic healthy --to {second}"));
    eventually("they have moved", || (node.on_first_disk() == ["hog-0"]).then_some(()));
    node.fill_first_disk();
    for measure in ["replicas", "bytes", "load"] {
        let verdict = printed(&servers, &format!("cluster balance --by {measure}"));
        assert_eq!(node.on_first_disk(), ["hog-0"], "{verdict}");
        assert!(verdict.contains("Balanced as far as the free space allows."), "{verdict}");
        node.assert_writable("healthy", 12);
    }
    // The first would take the headroom. The second would fit, but leave only the headroom.
    for (topic, to) in [("healthy", first), ("hog", second)] {
        complaint(&servers, &format!("topics move --topic {topic} --to {to}"), "");
    }
    assert!(node.broker.log().contains("for the other partitions"), "{}", node.broker.log());
    assert_eq!(node.on_first_disk(), ["hog-0"]);
    node.assert_writable("healthy", 12);
}

#[test]
fn a_producer_and_the_log_say_that_the_disk_is_full() {
    if !may_mount_with(&PROGRAMS) {
        return;
    }
    let node = Node::start();
    node.fill_first_disk();
    let servers = node.broker.bootstrap();
    let timeout = "request.timeout.ms=MS delivery.timeout.ms=2MS";
    let blocked = format!("{timeout} max.block.ms=MS buffer.memory=20000 batch.size=10000");
    let record = format!("{:5000}\n", "x");
    for (settings, count) in [("retries=0", 1), (timeout, 1), (blocked.as_str(), 10)] {
        let settings = settings.replace(' ', " --producer-property ");
        // A slow host needs longer timeouts to give a response.
        let mut said = [300, 3_000, 20_000].into_iter().map(|ms: u32| {
            let settings = settings.replace("2MS", &(2 * ms).to_string());
            let settings = settings.replace("MS", &ms.to_string());
            let line = format!("produce --topic hog --producer-property {settings}");
            complaint(&servers, &line, &record.repeat(count))
        });
        assert!(said.any(|it| it.contains("disk is full")), "{settings}");
    }
    let log = node.broker.log();
    let line = log.lines().find(|it| it.contains("writes are refused")).expect("it is logged");
    assert!(line.contains("last 6 MiB") && !line.contains("open file"), "{line}");
}

/// Three nodes. The third has a small disk, with a headroom of 30 MiB.
fn cluster_on(disk: &Mount) -> Cluster {
    let mut cluster = Cluster::configure(&["127.0.0.1"; 3], 3, &[&STEADY[..], &[KEPT]].concat());
    cluster.node(3).set("log.dirs", &disk.path().join("logs").to_string_lossy());
    cluster.start_all();
    cluster.wait_for_brokers();
    cluster
}

/// The commands plan no copy of `large` to node 3, and refuse one that is asked for.
fn assert_tools_spare_node_3(cluster: &mut Cluster) {
    let servers = cluster.bootstrap();
    for command in ["balance", "balance --by bytes", "decommission --broker 1"] {
        let plan = printed(&servers, &format!("cluster {command} --dry-run"));
        let rows = plan.lines().filter(|it| it.starts_with("large-"));
        let targets: Vec<_> = rows.filter_map(|it| it.split_whitespace().nth(2)).collect();
        assert!(!targets.is_empty() && targets.iter().all(|it| *it == "2"), "{plan}");
    }
    let path = cluster.node(1).data_dir().with_file_name("plan.json");
    let both = r#"{"topics":[{"topic":"large"}],
                   "partitions":[{"topic":"large","partition":0,"replicas":[3]}]}"#;
    fs::write(&path, both).expect("our own folder");
    for command in [
        "balance --topic large --replication-factor 3".to_owned(),
        format!("reassign --execute --reassignment-json-file {}", path.display()),
        format!("reassign --generate --brokers 3 --topics-to-move-json-file {}", path.display()),
    ] {
        let said = complaint(&servers, &format!("cluster {command}"), "");
        assert!(said.contains("broker 3 has too little free space"), "{command}: {said}");
    }
}

#[test]
fn no_move_between_brokers_fills_a_disk() {
    if !may_mount_with(&PROGRAMS) {
        return;
    }
    let disk = Mount::ext4(512, 2_000);
    let mut cluster = cluster_on(&disk);
    cluster.create_topic("live", &[&[3]], &[]);
    cluster.create_topic("large", &[&[1], &[1], &[1]], &[]);
    let value = vec![7; 1_000_000];
    let mut link = Connection::open(cluster.node(1).address()).expect("it answers");
    for number in 0..90 {
        eventually("it is stored", || link.produce("large", number % 3, &value).ok());
    }
    let filler = leave_free(&disk, 100 * MIB);

    assert_tools_spare_node_3(&mut cluster);

    // Another tool asks for it all the same.
    (0..3).for_each(|index| assert!(cluster.reassign("large", index, Some(&[3])).is_none()));
    let log = eventually("the copy stops", || {
        Some(cluster.node(3).log()).filter(|it| it.contains("paused") || it.contains("No space"))
    });
    assert!(log.contains("reassignments to it are paused"), "{log}");
    let mut link = Connection::open(cluster.node(3).address()).expect("it answers");
    (0..10).for_each(|_| _ = link.produce("live", 0, &value).expect("it has space"));
    assert!(!cluster.admin().reassignments().expect("a response").is_empty());

    assert!(cluster.node(3).stop(Signal::Terminate).success());
    cluster.node(3).start();
    cluster.wait_for_isr("live", &[3]);
    (0..5).for_each(|_| _ = cluster.append("live", &[("", &"x".repeat(1_000_000))]));
    assert!(!cluster.node(3).log().contains("No space"), "{}", cluster.node(3).log());

    fs::remove_file(filler).expect("our own file");
    cluster.wait_for("large", "the copy has resumed and ended", |it| it.replicas == [3]);
    let mut link = Connection::open(cluster.node(3).address()).expect("it answers");
    for partition in 0..3 {
        assert_eq!(eventually("it leads", || link.end_offset("large", partition).ok()), 30);
    }
}

#[test]
fn a_new_replica_that_outgrows_its_disk_goes_to_another() {
    if !may_mount_with(&PROGRAMS) {
        return;
    }
    let disk = Mount::tmpfs("size=96m");
    let mut cluster = Cluster::configure(&["127.0.0.1"; 2], 1, &STEADY);
    let other = cluster.node(2).data_dir().to_owned();
    cluster.node(2).set("log.dirs", &format!("{},{}", other.display(), disk.path().display()));
    cluster.start_all();
    cluster.wait_for_brokers();
    // The next partition then goes to the small disk.
    cluster.create_topic("first", &[&[2]], &[]);
    eventually("it has a directory", || other.join("first-0").is_dir().then_some(()));
    cluster.create_topic("large", &[&[1]], &[]);
    (0..30).for_each(|_| _ = cluster.append("large", &[("", &"x".repeat(1_000_000))]));
    leave_free(&disk, 25 * MIB);

    let servers = cluster.bootstrap();
    let balance = "cluster balance --topic large --replication-factor 2";
    let balance = thread::spawn(move || printed(&servers, balance));
    eventually("the command ends", || balance.is_finished().then_some(()));
    balance.join().expect("it succeeds");
    cluster.wait_for_isr("large", &[1, 2]);
    assert!(cluster.node(2).log().contains("moved partition large-0"));
    assert!(other.join("large-0").is_dir());
}

#[test]
fn new_partitions_go_to_a_full_broker_only_if_there_are_too_few_others() {
    if !may_mount_with(&PROGRAMS) {
        return;
    }
    let disk = Mount::ext4(512, 2_000);
    let mut cluster = cluster_on(&disk);
    cluster.create_topic("probe", &[&[3, 1]], &[]);
    leave_free(&disk, 25 * MIB);
    cluster.wait_for("probe", "node 3 is known to be full", |it| it.leader == 1);
    let mut create = |name: &str, replication_factor| {
        let topic = NewTopic { partitions: 6, replication_factor, ..NewTopic::new(name) };
        cluster.admin().create_topic(&topic, false).expect("created");
        cluster.agree("the brokers know it", |at| partitions_at(at, name), |it| !it.is_empty())
    };
    for factor in [1, 2] {
        let all = create(&format!("copies-{factor}"), factor);
        assert!(all.iter().all(|it| !it.replicas.contains(&3)), "{all:?}");
    }
    let all = create("everywhere", 3);
    assert!(all.iter().all(|it| it.replicas[2] == 3), "{all:?}");
}
