//! A secured cluster is upgraded node by node under load, and taken back, with no failed write.

use std::{
    fs,
    io::Write,
    path::{Path, PathBuf},
    process::{Command, Stdio},
    sync::{
        Arc,
        atomic::{AtomicBool, Ordering},
    },
    thread::{self, JoinHandle},
    time::Duration,
};

use millrace_tests::{
    audit_log,
    broker::{binary, fresh_folder, millrace},
    cluster::{Cluster, Node, eventually},
    cluster_admin::STEADY,
    cluster_records::Traffic,
    command,
    kernel::{self, Signal},
    pki::Authority,
    port::free_port,
    registry::{LISTENER, Registry, record_of},
    speed::TIMEOUT,
};
use tempfile::TempDir;

use super::releases::Release;

const PARTITIONS: usize = 3;
/// The number of transactional IDs.
const IDS: usize = 3;
const SCRAM: &str = "org.apache.kafka.common.security.scram.ScramLoginModule required";

fn launch_as(node: &mut Node, program: &Path) {
    // The launcher is followed by the new binary, which `shift` drops.
    node.launch_with(&["sh", "-c", r#"shift; exec "$0" "$@""#, &program.to_string_lossy()]);
}

/// A cluster of a release with an authorizer, whose clients use SCRAM over TLS.
struct Secured {
    cluster: Cluster,
    authority: Authority,
    folder: TempDir,
    release: PathBuf,
    restarts: usize,
}

impl Secured {
    fn start(release: &Path, peer_protocol: &str, shards: [&str; 3]) -> Self {
        let cluster = Cluster::configure(&["127.0.0.1"; 3], 3, &STEADY);
        let (authority, folder) = (Authority::new("ours"), fresh_folder("upgrade"));
        let mut this =
            Self { cluster, authority, folder, release: release.to_owned(), restarts: 0 };
        for (id, shards) in (1..).zip(shards) {
            this.configure(id, peer_protocol);
            this.cluster.node(id).set("millrace.shards", shards);
            let mut format = millrace(release);
            format.args(["storage", "format", "--cluster-id=zdtZQeTWRf6c2wVkPPqBRw"]);
            format.arg("--add-scram=SCRAM-SHA-512=[name=admin,password=admin-secret]");
            for name in ["node.id", "log.dirs", "controller.quorum.voters"] {
                format.arg(format!("--set={name}={}", this.cluster.node(id).setting(name)));
            }
            let output = command::finish(format, "");
            assert!(output.status.success(), "{output:?}");
        }
        this.cluster.start_all();
        this
    }

    fn configure(&mut self, id: i32, peer_protocol: &str) {
        let node = self.cluster.node(id);
        launch_as(node, &self.release);
        node.set("listeners", &node.setting("listeners").replace("PLAINTEXT:", "CLIENT:"));
        let protocols = format!("CLIENT:SASL_SSL,CONTROLLER:{peer_protocol}");
        node.set("listener.security.protocol.map", &protocols);
        node.set("ssl.keystore.location", &self.authority.keystore(&format!("node-{id}")));
        node.set("ssl.truststore.location", &self.authority.truststore());
        node.set("sasl.enabled.mechanisms", "SCRAM-SHA-512");
        node.set(
            "authorizer.class.name",
            "org.apache.kafka.metadata.authorizer.StandardAuthorizer",
        );
        node.set("super.users", "User:admin");
        node.set("default.replication.factor", "3");
        node.set("min.insync.replicas", "2");
        node.set("group.initial.rebalance.delay.ms", "0");
        if peer_protocol == "SASL_SSL" {
            let others = (1..=3).filter(|it| *it != id);
            let others: String = others.map(|it| format!(r#" user_node-{it}="s{it}""#)).collect();
            let login = format!(r#"{SCRAM} username="node-{id}" password="s{id}"{others};"#);
            node.set("listener.name.controller.scram-sha-512.sasl.jaas.config", &login);
            node.set("sasl.mechanism.controller.protocol", "SCRAM-SHA-512");
        }
    }

    /// Runs a command of the release as a user, and returns its output or its error.
    fn ask(&self, user: &str, line: &str, input: &str) -> Result<String, String> {
        self.ask_with(&self.release, user, line, input)
    }

    /// Runs a command of this build as the administrator.
    fn operate(&self, line: &str) -> Result<String, String> {
        self.ask_with(binary(), "admin", line, "")
    }

    /// Waits until that command's output or error contains `text`.
    fn wait_until_it_says(&self, line: &str, text: &str) {
        eventually(text, || {
            self.operate(line).unwrap_or_else(|it| it).contains(text).then_some(())
        });
    }

    fn ask_with(
        &self,
        program: &Path,
        user: &str,
        line: &str,
        input: &str,
    ) -> Result<String, String> {
        let file = self.folder.path().join("client.properties");
        let settings = format!(
            "security.protocol=SASL_SSL\nssl.truststore.location={}\nsasl.mechanism=SCRAM-SHA-512\n\
             sasl.jaas.config={SCRAM} username=\"{user}\" password=\"{user}-secret\";\n",
            self.authority.truststore()
        );
        fs::write(&file, settings).expect("our own folder");
        let mut tool = millrace(program);
        tool.args(line.split(' ')).args(["--bootstrap-server", &self.cluster.bootstrap()]);
        tool.arg("--command-config").arg(file);
        let output = command::finish(tool, input);
        let text = |bytes| String::from_utf8(bytes).expect("text");
        if output.status.success() { Ok(text(output.stdout)) } else { Err(text(output.stderr)) }
    }

    fn admin(&self, line: &str) -> String {
        self.ask("admin", line, "").expect("the command succeeds")
    }

    fn kcat(&self, partition: usize) -> Command {
        self.kcat_on("orders", partition)
    }

    /// kcat as the user `app`, on one partition. It outlasts lost connections.
    fn kcat_on(&self, topic: &str, partition: usize) -> Command {
        let mut kcat = Command::new("kcat");
        // Cargo's library path has the tests' own librdkafka, which lacks TLS.
        kcat.env_remove("LD_LIBRARY_PATH");
        kcat.args(["-E", "-t", topic, "-p", &partition.to_string()]);
        kcat.args(["-b", &self.cluster.bootstrap(), "-Xsecurity.protocol=SASL_SSL"]);
        kcat.arg(format!("-Xssl.ca.location={}", self.authority.truststore()));
        kcat.args(["-Xsasl.mechanism=SCRAM-SHA-512", "-Xsasl.username=app"]);
        kcat.args(["-Xsasl.password=app-secret", "-Xreconnect.backoff.max.ms=200"]);
        kernel::end_with_parent(&mut kcat);
        kcat
    }

    /// Returns `None` if the command has skipped a partition, as it may while a leader changes.
    fn end_offsets(&self) -> Option<[usize; PARTITIONS]> {
        let lines = self.admin("offsets get --topic orders");
        let offsets = lines.lines().filter_map(|line| line.rsplit(':').next()?.parse().ok());
        offsets.collect::<Vec<_>>().try_into().ok()
    }

    /// Waits until every partition has committed more records.
    fn wait_for_progress(&self) {
        let before = eventually("every partition has an end offset", || self.end_offsets());
        eventually("every partition takes writes", || {
            let grown = self.end_offsets()?.into_iter().zip(&before).filter(|it| it.0 > it.1 + 300);
            (grown.count() == PARTITIONS).then_some(())
        });
    }

    /// Commits one record to each partition of `payments` with each of several transactional IDs,
    /// so that coordinators and leaders of both versions call each other.
    fn commit_transactions(&self) {
        for (id, partition) in (0..IDS).flat_map(|id| (0..PARTITIONS).map(move |it| (id, it))) {
            let mut kcat = self.kcat_on("payments", partition);
            kcat.args(["-P", "-m60", &format!("-Xtransactional.id=pay-{id}")]);
            let output = command::finish(kcat, "paid\n");
            assert!(output.status.success(), "{output:?}");
        }
    }

    /// Whether `share.version` is on.
    fn has_share_groups(&self) -> bool {
        let features = self.admin("cluster features");
        features.lines().any(|it| it.contains("share.version") && it.contains("Level: 2"))
    }

    /// Restarts one node after the other with `program`, as `docs/operations.md` describes it.
    fn restart(&mut self, ids: &[i32], program: &Path) {
        for &id in ids {
            self.restarts += 1;
            assert!(self.cluster.node(id).stop(Signal::Terminate).success());
            self.wait_for_progress();
            let node = self.cluster.node(id);
            launch_as(node, program);
            node.start();
            eventually("all replicas are in sync", || {
                self.admin("topics describe --under-replicated-partitions").is_empty().then_some(())
            });
            // The restarted node now leads followers of the other version too.
            eventually("the preferred replicas lead", || {
                self.ask("admin", "topics elect-leaders --all-topic-partitions", "").ok()
            });
            self.wait_for_progress();
            self.commit_transactions();
        }
    }

    fn assert_all_nodes_run(&mut self, program: &Path) {
        for node in self.cluster.nodes() {
            let running = fs::read_link(format!("/proc/{}/exe", node.pid())).expect("it runs");
            assert_eq!(running, program.canonicalize().expect("the program exists"));
        }
    }
}

/// Feeds numbers to an idempotent producer until `must_stop`, and returns how many. kcat exits with
/// 0 only if every record was acknowledged.
fn write_numbers(mut kcat: Command, must_stop: Arc<AtomicBool>) -> JoinHandle<usize> {
    thread::spawn(move || {
        kcat.args(["-P", "-Xenable.idempotence=true"]).stdin(Stdio::piped());
        let mut kcat = kcat.spawn().expect("kcat is installed");
        let (mut input, mut count) = (kcat.stdin.take().expect("piped above"), 0);
        while !must_stop.load(Ordering::Acquire) {
            writeln!(input, "{count:0100}").expect("kcat runs");
            count += 1;
            thread::sleep(Duration::from_millis(1));
        }
        drop(input);
        let status = kernel::wait_within(TIMEOUT, &mut kcat).expect("our own child");
        assert!(status.is_some_and(|it| it.success()), "a write has failed: {status:?}");
        count
    })
}

/// Starts a cluster of `release`, and runs `procedure` while clients write to it.
fn under_load(
    release: &Path,
    peer_protocol: &str,
    shards: [&str; 3],
    procedure: impl FnOnce(&mut Secured),
) {
    let mut secured = Secured::start(release, peer_protocol, shards);
    secured.assert_all_nodes_run(release);
    secured.ask("admin", "users set --user app", "app-secret").expect("a user");
    secured.admin("acls add --allow-principal User:app --producer --topic orders");
    secured.admin("acls add --allow-principal User:app --consumer --topic orders --group billing");
    secured.admin(&format!("topics create --topic orders --partitions {PARTITIONS}"));
    secured.admin("acls add --allow-principal User:app --topic payments");
    secured.admin("acls add --allow-principal User:app --transactional-id *");
    secured.admin(&format!("topics create --topic payments --partitions {PARTITIONS}"));
    let must_stop = Arc::<AtomicBool>::default();
    let writers = (0..PARTITIONS).map(|it| write_numbers(secured.kcat(it), must_stop.clone()));
    let writers: Vec<_> = writers.collect();
    secured.wait_for_progress();
    let consume = "consume --topic orders --group billing --from-beginning";
    secured.ask("app", &format!("{consume} --max-messages 100"), "").expect("records");

    procedure(&mut secured);

    must_stop.store(true, Ordering::Release);
    let counts: Vec<_> =
        writers.into_iter().map(|it| it.join().expect("no failed write")).collect();
    for (partition, count) in counts.iter().enumerate() {
        let output = secured.kcat(partition).args(["-C", "-e", "-o", "beginning"]).output();
        let read = String::from_utf8(output.expect("kcat is installed").stdout).expect("text");
        let read: Vec<usize> = read.lines().map(|it| it.parse().expect("a number")).collect();
        let misplaced = read.iter().enumerate().find(|(offset, value)| offset != *value);
        assert_eq!((read.len(), misplaced), (*count, None), "partition {partition}");
    }
    let payments = "consume --topic payments --from-beginning --exit-at-end";
    let payments = secured.admin(&format!("{payments} --isolation-level read_committed"));
    assert_eq!(
        payments.lines().count(),
        secured.restarts * IDS * PARTITIONS,
        "one set for each restart"
    );
    let rest = secured.ask("app", &format!("{consume} --exit-at-end"), "").expect("records");
    assert_eq!(100 + rest.lines().count(), counts.iter().sum::<usize>(), "the group resumes");
    let denial = secured.ask("app", "topics delete --topic orders", "").expect_err("no ACL");
    assert!(denial.to_lowercase().contains("authoriz"), "{denial}");
}

fn upgrade_under_load(release: &Path, peer_protocol: &str) {
    under_load(release, peer_protocol, ["1"; 3], |secured| {
        let share = "consume orders --share --group workers --max-messages 1";
        secured.restart(&[1, 2], binary());
        secured.operate(share).expect_err("an old node would forget share groups");
        secured.restart(&[3], binary());
        secured.assert_all_nodes_run(binary());
        assert!(!secured.has_share_groups(), "the upgrade can still be undone");
        eventually("the first share consumer raises the level", || secured.operate(share).ok());
        secured.wait_until_it_says("cluster status", "Protocol:    level 6;");
        secured.wait_until_it_says("cluster finalize-upgrade", "level from 6 to");
        // Each node must also start with the new level.
        secured.restart(&[1, 2, 3], binary());
        assert!(secured.has_share_groups());
    });
}

/// `level` is the release's highest protocol level, with the character that follows it in the
/// status. That is a semicolon if this build has a higher one.
fn upgrade_and_downgrade(release: &Path, level: &str) {
    under_load(release, "SSL", ["2", "3", "2"], |secured| {
        secured.restart(&[1, 2, 3], binary());
        secured.assert_all_nodes_run(binary());
        secured.wait_until_it_says("cluster status", &format!("Protocol:    level {level}"));
        secured.restart(&[3, 1, 2], release);
        secured.assert_all_nodes_run(release);
    });
}

#[test]
#[ignore = "long: builds the latest release; needs kcat"]
fn nodes_go_from_the_latest_release_to_this_build_and_back_under_load() {
    upgrade_and_downgrade(&Release::V0_7.binary(), "10;");
}

#[test]
#[ignore = "long: builds 0.6.0"]
fn the_first_schema_raises_the_level_once_all_nodes_are_upgraded() {
    let release = Release::V0_6.binary();
    let mut cluster = Cluster::configure(&["127.0.0.1"; 3], 3, &STEADY);
    cluster.nodes().iter_mut().for_each(|node| launch_as(node, &release));
    cluster.start_all();
    cluster.wait_for_brokers();
    let (bootstrap, schema) = (cluster.bootstrap(), record_of(&["a"]));
    let has_level = |level: u8| {
        let status = command::run(&["cluster", "status", "--bootstrap-server", &bootstrap], "");
        String::from_utf8_lossy(&status.stdout)
            .contains(&format!(":    level {level}"))
            .then_some(())
    };
    let registries = [(); 3].map(|()| Registry::default());
    for (id, registry) in (1..).zip(&registries) {
        if id == 3 {
            assert_eq!(registries[0].attempt("POST /subjects/s/versions", &schema), None);
            eventually("the level is the old one", || has_level(9));
        }
        let node = cluster.node(id);
        assert!(node.stop(Signal::Terminate).success());
        launch_as(node, binary());
        node.set(LISTENER, registry.address());
        node.start();
    }
    for registry in &registries {
        assert_eq!(registry.register("s", &schema), 1);
    }
    eventually("the level is raised", || has_level(10));
}

#[test]
#[ignore = "long: builds 0.7.0"]
fn rules_and_contexts_wait_until_no_node_would_ignore_them() {
    let mut cluster = Cluster::configure(&["127.0.0.1"; 3], 3, &STEADY);
    let registries = [(); 3].map(|()| Registry::default());
    for (node, registry) in cluster.nodes().iter_mut().zip(&registries) {
        launch_as(node, &Release::V0_7.binary());
        node.set(LISTENER, registry.address());
    }
    cluster.start_all();
    cluster.wait_for_brokers();
    let rules = serde_json::json!({"domainRules": [{"name": "hide", "type": "ENCRYPT"}]});
    let mut with_rules = record_of(&["rules"]);
    with_rules["ruleSet"] = rules.clone();
    let changes = [
        ("POST /subjects/ruled/versions", with_rules),
        ("POST /subjects/:.dr:s/versions", record_of(&["a"])),
        ("PUT /config", serde_json::json!({"defaultRuleSet": rules})),
        ("PUT /config/new", serde_json::json!({"alias": "s"})),
    ];
    for id in 1..=3 {
        if id == 3 {
            assert_eq!(registries[2].register("s", &record_of(&["a"])), 1);
            assert_eq!(registries[0].register("s", &record_of(&["b"])), 2);
            assert_eq!(registries[2].register("s", &record_of(&["c"])), 3);
            for (line, body) in &changes {
                assert_eq!(registries[0].attempt(line, body), None, "{line}");
            }
            assert_eq!(registries[2].get("/subjects"), serde_json::json!(["s"]));
        }
        let node = cluster.node(id);
        assert!(node.stop(Signal::Terminate).success());
        launch_as(node, binary());
        node.start();
    }
    for (line, body) in &changes {
        registries[0].done(line, body);
    }
    let next = registries[2].done("POST /subjects/new/versions", &record_of(&["d"]));
    assert_eq!(next["ruleSet"]["domainRules"][0]["name"], "hide");
}

#[test]
#[ignore = "long: builds an earlier release; needs kcat"]
fn nodes_skip_a_release_and_go_back_under_load() {
    upgrade_and_downgrade(&Release::V0_4.binary(), "8;");
}

#[test]
#[ignore = "long: builds an earlier release; needs kcat"]
fn an_upgrade_can_be_undone_under_load_until_it_is_finalized() {
    let previous = Release::V0_3.binary();
    under_load(&previous, "SSL", ["2", "3", "2"], |secured| {
        let finalize = "cluster finalize-upgrade";
        secured.restart(&[1, 2, 3], binary());
        secured.assert_all_nodes_run(binary());
        secured.wait_until_it_says(&format!("{finalize} --dry-run"), "Would raise");
        secured.wait_until_it_says("cluster status", "Protocol:    level 7;");
        secured.restart(&[3, 1, 2], &previous);
        secured.assert_all_nodes_run(&previous);

        secured.restart(&[1, 2], binary());
        secured.wait_until_it_says(finalize, "runs an older release");
        secured.restart(&[3], binary());
        assert!(secured.cluster.node(3).stop(Signal::Terminate).success());
        secured.wait_until_it_says(finalize, "Node 3 does not respond");
        secured.cluster.node(3).start();
        secured.wait_until_it_says(finalize, "Raised the protocol level from 7 to 11.");
        // Transactions now take other links.
        secured.restart(&[1], binary());

        let node = secured.cluster.node(3);
        assert!(node.stop(Signal::Terminate).success());
        launch_as(node, &previous);
        node.spawn();
        assert!(!node.wait_for_exit().success());
        assert!(node.latest_log().contains("run the newer release"), "{}", node.latest_log());
        launch_as(node, binary());
        node.start();
    });
}

#[test]
#[ignore = "long: builds an earlier release; needs kcat"]
fn nodes_that_use_certificates_are_upgraded_under_load() {
    upgrade_under_load(&Release::FIRST_CLUSTERS.binary(), "SSL");
}

#[test]
#[ignore = "long: builds an earlier release; needs kcat"]
fn nodes_that_use_scram_are_upgraded_under_load() {
    upgrade_under_load(&Release::FIRST_CLUSTERS.binary(), "SASL_SSL");
}

#[test]
#[ignore = "long: builds an earlier release; needs kcat"]
fn nodes_of_protocol_level_4_are_upgraded_under_load() {
    upgrade_under_load(&Release::V0_2.binary(), "SSL");
}

/// What a command prints and says, and whether it succeeds.
fn attempt(node: &Node, line: &str) -> (bool, String) {
    let line = format!("{line} --bootstrap-server {}", node.address());
    let output = command::run(&Vec::from_iter(line.split(' ')), "");
    let text = String::from_utf8_lossy(&[output.stdout, output.stderr].concat()).into_owned();
    (output.status.success(), text)
}

fn restart_as(node: &mut Node, program: &Path) {
    assert!(node.stop(Signal::Terminate).success());
    launch_as(node, program);
    node.start();
}

#[test]
#[ignore = "long: builds 0.7.0"]
fn the_audit_log_begins_only_after_the_last_node_is_upgraded() {
    let mut cluster = Cluster::configure(&["127.0.0.1"; 3], 3, &STEADY);
    cluster.nodes().iter_mut().for_each(|node| launch_as(node, &Release::V0_7.binary()));
    cluster.start_all();
    cluster.wait_for_brokers();
    cluster.create_topic("orders", &[&[1, 2, 3], &[2, 3, 1], &[3, 1, 2]], &[]);
    let traffic = Traffic::start(&cluster, "orders", 3);
    cluster.node(1).set("millrace.console.changes.enable", "true");
    cluster.node(1).set("millrace.metrics.listener", &format!("127.0.0.1:{}", free_port()));
    for id in 1..=2 {
        restart_as(cluster.node(id), binary());
        traffic.wait_for_progress();
    }
    let waits = "auditing is on: The audit log works once every node runs a release that has it.";
    eventually(waits, || cluster.node(1).log().contains(waits).then_some(()));
    assert!(attempt(cluster.node(1), "cluster status").1.contains("level 10;"));
    assert!(!attempt(cluster.node(1), "topics list").1.contains(audit_log::TOPIC));

    restart_as(cluster.node(3), binary());
    let began =
        |it: &[_]| ["AuditOn", "Startup"].map(|name| audit_log::nodes_of(it, name)).concat();
    eventually("auditing is on", || {
        attempt(cluster.node(1), "topics list").1.contains(audit_log::TOPIC).then_some(())
    });
    audit_log::wait_for(&cluster.bootstrap(), 0, |it| {
        ["1", "2", "3"].iter().all(|node| began(it).iter().any(|it| it == node))
    });
    cluster.wait_for_isr(audit_log::TOPIC, &[1, 2, 3]);
    assert!(attempt(cluster.node(1), "cluster status").1.contains("level 11\n"));
    traffic.verify(&mut cluster);
}

#[test]
#[ignore = "long: builds 0.7.0"]
fn a_single_node_goes_back_with_its_audit_log_and_forward_without_it() {
    let mut cluster = Cluster::configure(&["127.0.0.1"], 1, &[]);
    let (bootstrap, node) = (cluster.bootstrap(), cluster.node(1));
    node.unset("controller.quorum.voters");
    node.start();
    assert!(attempt(node, audit_log::TURN_ON).0);
    restart_as(node, &Release::V0_7.binary());
    audit_log::wait_for(&bootstrap, 0, |it| audit_log::nodes_of(it, "Shutdown") == ["1"]);
    assert!(attempt(node, &format!("topics delete --topic {}", audit_log::TOPIC)).0);
    restart_as(node, binary());
    audit_log::wait_for(&bootstrap, 0, |it| audit_log::nodes_of(it, "Startup") == ["1"]);
}
