//! Three nodes of Millrace or Apache Kafka with the same settings.

use std::{
    fs::{self, File},
    path::PathBuf,
    process::{Child, Stdio},
};

use millrace_bench::kafka::{HEAP_MIB, Installation, Node};
use millrace_tests::{
    broker::fresh_folder,
    cluster::Cluster,
    install::Outcome,
    kernel::{self, Signal},
    network::{HOSTS, Network},
    port::free_ports,
};
use tempfile::TempDir;

const SETTINGS: [(&str, &str); 1] = [("min.insync.replicas", "2")];

/// Running nodes with the IDs 1 to 3, each a broker and a controller.
pub trait Nodes {
    /// Their client addresses.
    fn bootstrap(&self) -> String;
    /// The process ID of a node.
    fn pid(&mut self, id: i32) -> u32;
    /// Waits until a node that got a signal has ended, and starts it again.
    fn restart(&mut self, id: i32) -> Outcome<()>;
}

/// Starts Millrace.
pub fn millrace() -> Cluster {
    Cluster::start(&SETTINGS)
}

/// Starts Millrace with each node in its own namespace of `network`.
pub fn millrace_in(network: &Network) -> Cluster {
    let mut cluster = Cluster::configure(&HOSTS, HOSTS.len(), &SETTINGS);
    for (id, node) in (1..).zip(cluster.nodes()) {
        node.launch_with(&network.launcher(id).iter().map(String::as_str).collect::<Vec<_>>());
    }
    cluster.start_all();
    cluster
}

impl Nodes for Cluster {
    fn bootstrap(&self) -> String {
        Cluster::bootstrap(self)
    }

    fn pid(&mut self, id: i32) -> u32 {
        self.node(id).pid()
    }

    fn restart(&mut self, id: i32) -> Outcome<()> {
        self.node(id).wait_for_exit();
        self.node(id).start();
        Ok(())
    }
}

/// Three nodes of Apache Kafka.
pub struct Kafka {
    installation: Installation,
    /// The controller port of each node. Clients use the next one.
    ports: [u16; 3],
    processes: Vec<Child>,
    folder: TempDir,
}

impl Kafka {
    /// Formats and starts them.
    pub fn start() -> Outcome<Self> {
        let (installation, ports) = (Installation::fetch()?, [(); 3].map(|()| free_ports(2)));
        let voters = (1..).zip(ports).map(|(id, port)| format!("{id}@127.0.0.1:{port}"));
        let voters = voters.collect::<Vec<_>>().join(",");
        let folder = fresh_folder("kafka");
        let mut kafka = Self { installation, ports, processes: Vec::new(), folder };
        for (id, controller_port) in (1..).zip(ports) {
            let (name, port) = (id.to_string(), controller_port + 1);
            let own = [("node.id", name.as_str()), ("controller.quorum.voters", &voters)];
            let settings = own.iter().chain(&SETTINGS);
            let settings: Vec<_> = settings.map(|&(a, b)| (a.to_owned(), b.to_owned())).collect();
            let node = Node { port, advertised_port: port, controller_port, settings: &settings };
            fs::create_dir(kafka.folder(id))?;
            kafka.installation.format(&kafka.folder(id), &node, &[])?;
        }
        for id in 1..=3 {
            let process = kafka.spawn(id)?;
            kafka.processes.push(process);
        }
        Ok(kafka)
    }

    fn folder(&self, id: i32) -> PathBuf {
        self.folder.path().join(format!("node-{id}"))
    }

    fn process(&mut self, id: i32) -> &mut Child {
        &mut self.processes[usize::try_from(id - 1).expect("IDs start at 1")]
    }

    fn spawn(&self, id: i32) -> Outcome<Child> {
        let folder = self.folder(id);
        let log = File::options().create(true).append(true).open(folder.join("server.log"))?;
        let mut java = self.installation.broker(&folder, HEAP_MIB);
        kernel::end_with_parent(java.stdin(Stdio::null()));
        Ok(java.stdout(log.try_clone()?).stderr(log).spawn()?)
    }
}

impl Nodes for Kafka {
    fn bootstrap(&self) -> String {
        self.ports.map(|port| format!("127.0.0.1:{}", port + 1)).join(",")
    }

    fn pid(&mut self, id: i32) -> u32 {
        self.process(id).id()
    }

    fn restart(&mut self, id: i32) -> Outcome<()> {
        self.process(id).wait()?;
        *self.process(id) = self.spawn(id)?;
        Ok(())
    }
}

impl Drop for Kafka {
    fn drop(&mut self) {
        for process in &mut self.processes {
            let _may_have_ended = (kernel::signal(process.id(), Signal::Kill), process.wait());
        }
    }
}
