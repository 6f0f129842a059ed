//! Three nodes, each in its own network namespace and on its own disk, and the faults they suffer.

use std::{
    fs,
    path::{Path, PathBuf},
    process::Command,
    thread,
    time::Duration,
};

use millrace_tests::{
    broker,
    cluster::{Cluster, Node},
    install::Outcome,
    kernel::{self, Signal},
    power::{Cut, Disk, run},
    random::Random,
    suspend::Suspended,
    view::{self, View},
};

use crate::{
    TOPIC,
    check::Replica,
    network::{HOSTS, Network},
};

/// The node IDs.
pub const IDS: [i32; 3] = [1, 2, 3];

const SETTINGS: [(&str, &str); 11] = [
    ("millrace.journal.bytes", "1048576"),
    ("millrace.journal.min.appends.per.second", "20"),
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

/// The nodes. The fields are dropped in this order.
pub struct Nodes {
    /// Their processes.
    pub cluster: Cluster,
    disks: Vec<Disk>,
    network: Network,
    /// How many unflushed writes the power cuts have hit.
    pub unflushed_writes: usize,
}

impl Nodes {
    /// Starts them with their disks in `folder`. Node 2 has two shards, and the others have one.
    pub fn start(folder: &Path) -> Outcome<Self> {
        let (network, mut disks) = (Network::create()?, Vec::new());
        let mut cluster = Cluster::configure(&HOSTS, HOSTS.len(), &SETTINGS);
        for id in IDS {
            let point = folder.join(format!("disk-{id}"));
            fs::create_dir(&point)?;
            disks.push(Disk::new("ext4", false, &point)?);
            let (node, launcher) = (cluster.node(id), network.launcher(id));
            node.set("log.dirs", &point.join("data").to_string_lossy());
            node.launch_with(&launcher.iter().map(String::as_str).collect::<Vec<_>>());
        }
        cluster.node(2).set("millrace.shards", "2");
        let mut nodes = Self { cluster, disks, network, unflushed_writes: 0 };
        nodes.cluster.start_all();
        Ok(nodes)
    }

    /// Kills all nodes at the same moment.
    pub fn kill_all(&mut self) {
        for node in self.cluster.nodes() {
            let _may_have_ended = kernel::signal(node.pid(), Signal::Kill);
        }
        self.reap();
    }

    /// Kills the nodes that still run, and waits until all have ended.
    pub fn reap(&mut self) {
        self.cluster.nodes().iter_mut().for_each(Node::kill);
    }

    /// Suspends a node for a while.
    pub fn pause(&mut self, id: i32, length: Duration) -> Outcome<()> {
        let _suspended = Suspended::new(self.cluster.node(id).pid())?;
        thread::sleep(length);
        Ok(())
    }

    /// Cuts some of a node's links for a while, and says which.
    pub fn partition(&mut self, id: i32, shape: usize, length: Duration) -> Outcome<&'static str> {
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
    pub fn cut_power(&mut self, cut: Cut, random: &mut Random) -> Outcome<()> {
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

    /// A planted bug: from now on, the disks ignore flushes.
    pub fn ignore_flushes(&mut self) -> Outcome<()> {
        for (node, disk) in self.cluster.nodes().iter().zip(&self.disks) {
            run(Command::new("sync").arg("-f").arg(node.data_dir()))?;
            disk.medium().ok_or("no device")?.lie();
        }
        Ok(())
    }

    /// Restarts a node without any of its files, and waits until it has its vote and data back.
    pub fn wipe(&mut self, id: i32) -> Outcome<()> {
        let bootstrap = self.cluster.bootstrap();
        View::in_sync(&bootstrap, TOPIC)?;
        let node = self.cluster.node(id);
        node.kill();
        run(Command::new("rm").arg("-r").arg(node.data_dir()))?;
        node.start();
        // It observes the quorum until it has replaced its former self.
        view::patiently(|| {
            let quorum = View::in_sync(&bootstrap, TOPIC)?.quorum;
            let lags = quorum.voters.iter().any(|it| it.log_end_offset < quorum.high_watermark);
            match lags || !quorum.observers.is_empty() || quorum.voters.len() != IDS.len() {
                true => Err(format!("the wiped voter is not replaced: {quorum:?}").into()),
                false => Ok(()),
            }
        })
    }

    /// Reads each node's files of a partition, through other processes: this one serves the disks.
    pub fn replicas(&mut self, partition: i32) -> Outcome<Vec<Replica>> {
        let script = r#"exec "$0" log dump --records "$1"/*.log"#;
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
    pub fn keep(&mut self, folder: &Path) -> Outcome<()> {
        for (id, node) in (1..).zip(self.cluster.nodes()) {
            fs::write(folder.join(format!("node-{id}.log")), node.log())?;
            let copy = folder.join(format!("data-{id}"));
            run(Command::new("cp").arg("-r").arg(node.data_dir()).arg(copy))?;
        }
        Ok(())
    }
}
