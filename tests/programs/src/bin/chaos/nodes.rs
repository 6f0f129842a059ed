//! Three nodes, each in its own network namespace and on its own disk, and the faults they suffer.

use std::{
    fs,
    path::{Path, PathBuf},
    process::Command,
    thread,
    time::Duration,
};

use clap::ValueEnum;
use millrace_tests::{
    broker,
    cluster::{Cluster, Node},
    install::Outcome,
    kernel::{self, Signal},
    network::{HOSTS, Network},
    pki::Authority,
    power::{Cut, Disk, run},
    random::Random,
    suspend::Suspended,
    view::{self, Servers, View},
};

use crate::{
    TOPIC,
    check::Replica,
    disk_faults::{self, Sickness},
};

/// The node IDs.
pub(crate) const IDS: [i32; 3] = [1, 2, 3];

const SETTINGS: [(&str, &str); 10] = [
    ("millrace.journal.bytes", "1048576"),
    ("min.insync.replicas", "2"),
    ("offsets.topic.num.partitions", "3"),
    ("log.segment.bytes", "1048576"),
    ("log.roll.ms", "20000"),
    ("leader.imbalance.check.interval.seconds", "5"),
    ("millrace.quorum.snapshot.entries", "100"),
    ("group.initial.rebalance.delay.ms", "0"),
    ("group.consumer.min.heartbeat.interval.ms", "500"),
    ("group.consumer.heartbeat.interval.ms", "500"),
];

/// How the nodes secure the links between them.
#[derive(Clone, Copy, Debug, PartialEq, Eq, ValueEnum)]
pub(crate) enum PeerProtocol {
    #[value(name = "PLAINTEXT")]
    Plaintext,
    #[value(name = "SSL")]
    Ssl,
    #[value(name = "SASL_SSL")]
    SaslSsl,
}

/// The nodes. The fields are dropped in this order.
pub(crate) struct Nodes {
    /// Their processes.
    pub cluster: Cluster,
    /// The issuer of their certificates.
    pub authority: Authority,
    disks: Vec<Disk>,
    points: Vec<PathBuf>,
    network: Network,
    /// How many unflushed writes the power cuts have hit.
    pub unflushed_writes: usize,
}

impl Nodes {
    /// Creates their network, and their disks in `folder`. They do not run yet.
    pub(crate) fn configure(
        folder: &Path,
        peers: PeerProtocol,
        more: &[(&str, &str)],
    ) -> Outcome<Self> {
        let (network, authority, mut disks) = (Network::create()?, Authority::new("ca"), vec![]);
        let mut cluster = Cluster::configure(&HOSTS, HOSTS.len(), &[&SETTINGS, more].concat());
        let points = IDS.map(|id| folder.join(format!("disk-{id}"))).to_vec();
        for (id, point) in IDS.into_iter().zip(&points) {
            fs::create_dir(point)?;
            disks.push(Disk::new("ext4", false, point)?);
            let (node, launcher) = (cluster.node(id), network.launcher(id));
            node.set("log.dirs", &point.join("data").to_string_lossy());
            secure(node, peers, &authority);
            node.launch_with(&launcher.iter().map(String::as_str).collect::<Vec<_>>());
        }
        Ok(Self { cluster, authority, disks, points, network, unflushed_writes: 0 })
    }

    /// Kills all nodes at the same moment.
    pub(crate) fn kill_all(&mut self) {
        for node in self.cluster.nodes() {
            let _may_have_ended = kernel::signal(node.pid(), Signal::Kill);
        }
        self.reap();
    }

    /// Kills the nodes that still run, and waits until all have ended.
    pub(crate) fn reap(&mut self) {
        self.cluster.nodes().iter_mut().for_each(Node::kill);
    }

    /// Suspends a node for a while.
    pub(crate) fn pause(&mut self, id: i32, length: Duration) -> Outcome<()> {
        let _suspended = Suspended::new(self.cluster.node(id).pid())?;
        thread::sleep(length);
        Ok(())
    }

    /// Cuts some of a node's links for a while, and says which.
    pub(crate) fn partition(
        &mut self,
        id: i32,
        shape: usize,
        length: Duration,
    ) -> Outcome<&'static str> {
        let [a, b] = [id % 3 + 1, (id + 1) % 3 + 1];
        let both_peers = vec![(id, a), (a, id), (id, b), (b, id)];
        let (name, links) = match shape % 5 {
            0 => ("from its peers", both_peers),
            1 => {
                self.network.drop_client_packets(id)?;
                ("from its peers and clients", both_peers)
            }
            2 => ("from one peer", vec![(id, a), (a, id)]),
            3 => ("outgoing only", vec![(id, a), (id, b)]),
            _ => ("incoming only", vec![(a, id), (b, id)]),
        };
        links.into_iter().try_for_each(|(from, to)| self.network.drop_packets(from, to))?;
        thread::sleep(length);
        self.network.heal()?;
        Ok(name)
    }

    /// Cuts the power of all nodes and disks at the same moment, and mounts what is left.
    pub(crate) fn cut_power(&mut self, cut: Cut, random: &mut Random) -> Outcome<()> {
        let pids: Vec<_> = self.cluster.nodes().iter().map(Node::pid).collect();
        let mut media: Vec<_> = self.disks.iter().filter_map(Disk::medium).collect();
        // The disks stand still now, so that writes pile up in front of them.
        thread::sleep(Duration::from_millis(random.between(0, 30)));
        for (pid, medium) in pids.into_iter().zip(&mut media) {
            let _may_have_ended = kernel::signal(pid, Signal::Kill);
            medium.cut_after(0);
        }
        drop(media);
        self.reap();
        for disk in &mut self.disks {
            self.unflushed_writes += disk.reboot(cut, random)?;
        }
        Ok(())
    }

    /// Keeps a node's disk full while `wait` runs.
    pub(crate) fn fill_disk(&self, id: i32, wait: impl FnOnce() -> Outcome<()>) -> Outcome<()> {
        let _full = Sickness::fill(&self.points[index(id)])?;
        wait()
    }

    /// Lets a node's disk hang while `wait` runs, and says how.
    pub(crate) fn hang_disk(
        &self,
        id: i32,
        shape: usize,
        wait: impl FnOnce() -> Outcome<()>,
    ) -> Outcome<&'static str> {
        if shape.is_multiple_of(2) {
            let _frozen = Sickness::freeze(&self.points[index(id)])?;
            return wait().map(|()| "frozen file system");
        }
        let _serves_no_request = self.disks[index(id)].medium().ok_or("no device")?;
        wait().map(|()| "silent device")
    }

    /// Flips a bit in some of a node's files, waits until it has replaced them, and says which.
    pub(crate) fn corrupt_disk(
        &mut self,
        id: i32,
        shape: usize,
        partition: i32,
    ) -> Outcome<&'static str> {
        let node = self.cluster.node(id);
        let data = node.data_dir().to_owned();
        let segments = || disk_faults::files(&data.join(format!("{TOPIC}-{partition}")), "log");
        let (name, segment) = match shape % 3 {
            0 => {
                let journals = || disk_faults::files(&data, "journal");
                view::patiently(journals)?;
                node.kill();
                journals()?.iter().try_for_each(|it| disk_faults::corrupt_journal(it))?;
                return Ok("journals, after a kill");
            }
            1 => {
                node.kill();
                ("newest segment, after a kill", segments()?.pop().ok_or("no segment")?)
            }
            _ => {
                let sealed =
                    || Ok(segments()?.into_iter().nth_back(1).ok_or("only one segment")?);
                ("older segment, while running", view::patiently(sealed)?)
            }
        };
        disk_faults::corrupt_segment(&segment)?;
        self.cluster.start_all();
        view::patiently(|| disk_faults::check_repaired(&segment)).map(|()| name)
    }

    /// A planted bug: from now on, the disks ignore flushes.
    pub(crate) fn ignore_flushes(&mut self) -> Outcome<()> {
        for (node, disk) in self.cluster.nodes().iter().zip(&self.disks) {
            run(Command::new("sync").arg("-f").arg(node.data_dir()))?;
            disk.medium().ok_or("no device")?.lie();
        }
        Ok(())
    }

    /// Restarts a node without any of its files, and waits until it has its vote and data back.
    pub(crate) fn wipe(&mut self, id: i32, servers: &Servers) -> Outcome<()> {
        View::in_sync(servers, TOPIC)?;
        let node = self.cluster.node(id);
        node.kill();
        run(Command::new("rm").arg("-r").arg(node.data_dir()))?;
        node.start();
        // It observes the quorum until it has replaced its former self.
        view::patiently(|| {
            let quorum = View::in_sync(servers, TOPIC)?.quorum;
            let lags = quorum.voters.iter().any(|it| it.log_end_offset < quorum.high_watermark);
            match lags || !quorum.observers.is_empty() || quorum.voters.len() != IDS.len() {
                true => Err(format!("the wiped voter is not replaced: {quorum:?}").into()),
                false => Ok(()),
            }
        })
    }

    /// Fails unless `cluster health` passes and mentions no set-aside records. Returns how many
    /// set-aside directories the nodes have released.
    pub(crate) fn check_healed(&mut self) -> Outcome<usize> {
        let arguments = ["cluster", "health", "-b", &self.cluster.bootstrap()];
        let output = broker::millrace(broker::binary()).args(arguments).output()?;
        let said = String::from_utf8_lossy(&[output.stdout, output.stderr].concat()).into_owned();
        if !output.status.success() || said.contains("set-aside") {
            return Err(format!("the cluster has not healed: {said}").into());
        }
        Ok(self.cluster.nodes().iter().map(|node| node.log().matches("released /").count()).sum())
    }

    /// Reads each node's files of a partition, through other processes: this one serves the disks.
    pub(crate) fn replicas(&mut self, partition: i32) -> Outcome<Vec<Replica>> {
        // A partition without records may have no segment.
        let script = r#"set -- "$1"/*.log; [ ! -e "$1" ] || exec "$0" log dump --records "$@""#;
        let read = |folder: PathBuf| {
            let mut dump = broker::millrace(Path::new("sh"));
            let output = dump.args(["-c", script]).arg(broker::binary()).arg(&folder).output()?;
            if !output.status.success() {
                let said = String::from_utf8_lossy(&output.stderr);
                return Err(format!("cannot dump {}: {said}", folder.display()).into());
            }
            Replica::parse(&String::from_utf8_lossy(&output.stdout))
        };
        let name = format!("{TOPIC}-{partition}");
        self.cluster.nodes().iter().map(|node| read(node.data_dir().join(&name))).collect()
    }

    /// Copies the nodes' logs and data to `folder`.
    pub(crate) fn keep(&mut self, folder: &Path) -> Outcome<()> {
        for (id, node) in (1..).zip(self.cluster.nodes()) {
            fs::write(folder.join(format!("node-{id}.log")), node.log())?;
            let copy = folder.join(format!("data-{id}"));
            run(Command::new("cp").arg("-r").arg(node.data_dir()).arg(copy))?;
        }
        Ok(())
    }
}

fn index(id: i32) -> usize {
    usize::try_from(id - 1).expect("IDs start at 1")
}

/// Gives a node a certificate and a password for its peer listener.
fn secure(node: &mut Node, protocol: PeerProtocol, authority: &Authority) {
    let (protocol, principals) = match protocol {
        PeerProtocol::Plaintext => return,
        PeerProtocol::Ssl => ("SSL", "CN=node-{id}"),
        PeerProtocol::SaslSsl => ("SASL_SSL", "node-{id}"),
    };
    let (name, host) = (format!("node-{}", node.setting("node.id")), node.address().ip());
    let map = format!("PLAINTEXT:PLAINTEXT,CONTROLLER:{protocol}");
    node.set("listener.security.protocol.map", &map);
    node.set("millrace.peer.principals", principals);
    node.set("ssl.keystore.location", &authority.issue(&name, &[&host.to_string()], 2090));
    node.set("ssl.truststore.location", &authority.truststore());
    node.set("sasl.mechanism.controller.protocol", "SCRAM-SHA-256");
    let users = IDS.map(|id| format!("user_node-{id}=secret-of-node-{id}")).join(" ");
    let module = "org.apache.kafka.common.security.scram.ScramLoginModule required";
    let login = format!("{module} username={name} password=secret-of-{name} {users};");
    node.set("listener.name.controller.scram-sha-256.sasl.jaas.config", &login);
}
