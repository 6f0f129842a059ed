//! The brokers that a suite runs against: one node, or a cluster of three with the same settings
//! for Millrace and for Apache Kafka. No process outlives its value.

use std::{
    fs::{self, File},
    path::PathBuf,
    process::{Child, Stdio},
    thread,
    time::{Duration, Instant},
};

use clap::ValueEnum;
use millrace_bench::kafka::{self, HEAP_MIB, Installation};
use millrace_net::client::{
    admin::{Admin, NewTopic},
    config::ClientConfig,
};
use millrace_tests::{
    broker::{SHARE_CPUS, binary, fresh_folder, millrace},
    install::Outcome,
    kernel,
    pki::Authority,
    port::{free_port, free_ports},
    server::Server,
    transcript::tail,
    wire::{ApiKey, Connection, Reader},
};
use tempfile::TempDir;

use crate::{Make, terms::Terms};

/// Three Java machines on a busy host.
const START_LIMIT: Duration = Duration::from_secs(300);

/// Settings of every node in a cluster. They override the suite's.
const CLUSTER_SETTINGS: [(&str, &str); 9] = [
    ("process.roles", "broker,controller"),
    ("controller.listener.names", "CONTROLLER"),
    ("default.replication.factor", "3"),
    ("offsets.topic.replication.factor", "3"),
    ("transaction.state.log.replication.factor", "3"),
    // The nodes share the host's cores. Kafka ignores these three.
    ("millrace.shards", "2"),
    SHARE_CPUS,
    ("millrace.spin.us", "0"),
    (
        "listener.security.protocol.map",
        "PLAINTEXT:PLAINTEXT,CONTROLLER:PLAINTEXT,INTERNAL:PLAINTEXT",
    ),
];

/// How many nodes a suite runs against.
#[derive(Clone, Copy, Debug, PartialEq, Eq, ValueEnum)]
pub(crate) enum Nodes {
    /// A single node.
    #[value(name = "1")]
    One,
    /// Three nodes, each both broker and controller.
    #[value(name = "3")]
    Three,
}

impl Nodes {
    /// The number as text, which is also the replication factor.
    pub(crate) fn count(self) -> &'static str {
        match self {
            Self::One => "1",
            Self::Three => "3",
        }
    }
}

/// Running brokers of either make.
pub(crate) enum Brokers {
    /// A single node.
    One(Box<Server>),
    /// A cluster.
    Three(Vec<Member>),
}

impl Brokers {
    /// Starts fresh brokers on a suite's terms. `authority` signs the certificate for TLS.
    ///
    /// # Errors
    /// They do not start, or a topic or user cannot be created.
    pub(crate) fn start(
        terms: &Terms,
        make: Make,
        nodes: Nodes,
        authority: &Authority,
    ) -> Outcome<Self> {
        let security: Vec<_> =
            terms.user.iter().flat_map(|it| it.broker_settings(authority)).collect();
        let security: Vec<_> =
            security.iter().map(|(name, value)| (*name, value.as_str())).collect();
        let brokers = match nodes {
            Nodes::One => Self::One(Box::new(start_single(terms, make, &security))),
            Nodes::Three => Self::Three(start_cluster(terms, make, &security)?),
        };
        if let Some(user) = &terms.user {
            user.create(&brokers.bootstrap())?;
        }
        for name in terms.topics {
            let mut admin = Admin::connect(ClientConfig::new(brokers.bootstrap()))?;
            admin.create_topic(&NewTopic { partitions: 1, ..NewTopic::new(*name) }, false)?;
        }
        Ok(brokers)
    }

    /// The client address of each node.
    pub(crate) fn addresses(&self) -> Vec<String> {
        match self {
            Self::One(server) => vec![server.bootstrap()],
            Self::Three(members) => members.iter().map(Member::address).collect(),
        }
    }

    /// The address of the first node. Some suites accept only one address.
    pub(crate) fn bootstrap(&self) -> String {
        self.addresses().swap_remove(0)
    }

    /// Restarts each node that has exited, and returns the ends of their logs.
    ///
    /// # Errors
    /// A node does not start.
    pub(crate) fn restart_exited(&mut self) -> Outcome<Vec<String>> {
        let mut logs = Vec::new();
        match self {
            Self::One(server) => {
                if !server.is_running() {
                    logs.push(tail(&server.log()));
                    server.restart();
                }
            }
            Self::Three(members) => {
                for member in members.iter_mut() {
                    if !member.is_running() {
                        logs.push(tail(&member.log()));
                        member.spawn()?;
                    }
                }
                if !logs.is_empty() {
                    wait_until_complete(members)?;
                }
            }
        }
        Ok(logs)
    }
}

/// One node of a cluster.
pub(crate) struct Member {
    make: Make,
    port: u16,
    folder: TempDir,
    process: Option<Child>,
}

impl Member {
    /// Writes the node's settings. The last value of a name counts.
    fn configure(make: Make, port: u16, mut settings: Vec<(String, String)>) -> Outcome<Self> {
        let member = Self { make, port, folder: fresh_folder("suite-node"), process: None };
        settings.push(("log.dirs".into(), member.file("data").display().to_string()));
        if make == Make::Kafka {
            // The settings name all listeners, which overrides these ports.
            let node = kafka::Node {
                port,
                advertised_port: port,
                controller_port: 0,
                settings: &settings,
            };
            Installation::fetch()?.format(member.folder.path(), &node, &[])?;
        } else {
            let lines = settings.iter().map(|(name, value)| format!("{name}={value}\n"));
            fs::write(member.file("server.properties"), lines.collect::<String>())?;
        }
        Ok(member)
    }

    fn spawn(&mut self) -> Outcome<()> {
        let mut command = match self.make {
            Make::Kafka => Installation::fetch()?.broker(self.folder.path(), HEAP_MIB),
            Make::Millrace => {
                let mut command = millrace(binary());
                command.args(["serve", "--config"]).arg(self.file("server.properties"));
                command
            }
        };
        let log = File::options().create(true).append(true).open(self.file("server.log"))?;
        kernel::end_with_parent(&mut command);
        self.process =
            Some(command.stdin(Stdio::null()).stdout(log.try_clone()?).stderr(log).spawn()?);
        Ok(())
    }

    fn file(&self, name: &str) -> PathBuf {
        self.folder.path().join(name)
    }

    fn address(&self) -> String {
        format!("127.0.0.1:{}", self.port)
    }

    fn log(&self) -> String {
        fs::read_to_string(self.file("server.log")).unwrap_or_default()
    }

    fn is_running(&mut self) -> bool {
        self.process.as_mut().is_some_and(|it| it.try_wait().is_ok_and(|ended| ended.is_none()))
    }

    /// How many brokers its Metadata response lists.
    fn known_brokers(&self) -> Option<usize> {
        let mut connection = Connection::open(self.address().parse().ok()?).ok()?;
        // Version 1 with an empty list of topics. The response starts with the list of brokers.
        let response = connection.call(ApiKey::Metadata, 1, &[0; 4]).ok()?;
        Reader::new(&response).array_length().ok()
    }
}

impl Drop for Member {
    fn drop(&mut self) {
        if let Some(process) = &mut self.process {
            // Both fail only if it has exited already.
            let _ = process.kill();
            let _ = process.wait();
        }
    }
}

fn start_single(terms: &Terms, make: Make, security: &[(&str, &str)]) -> Server {
    let is_kafka = make == Make::Kafka;
    let port = terms.port.unwrap_or_else(|| free_ports(terms.ports_per_node()));
    if terms.user.is_none() {
        // Always named, as it is to Apache Kafka: a test may read it among the settings.
        let is_set = terms.setting("advertised.listeners").is_some();
        let advertised_port = (!is_set).then(|| terms.advertised_port.unwrap_or(port));
        return Server::start_one(is_kafka, Some(port), advertised_port, terms.settings);
    }
    let controller = format!("127.0.0.1:{}", free_port());
    let voter = format!("{}@{controller}", terms.setting("node.id").unwrap_or("1"));
    let mut listeners = terms.listeners("127.0.0.1", port);
    let advertised = terms.listeners(terms.advertised_host(), port);
    let mut settings = [terms.settings, security].concat();
    if is_kafka {
        // Kafka needs a controller listener even on a single node.
        listeners = format!("{listeners},CONTROLLER://{controller}");
        settings.push(("controller.quorum.voters", &voter));
    }
    settings.extend([("listeners", listeners.as_str()), ("advertised.listeners", &advertised)]);
    Server::start_one(is_kafka, Some(port), None, &settings)
}

/// Node IDs, client ports and advertised ports count up from those of the suite's single node.
fn start_cluster(terms: &Terms, make: Make, security: &[(&str, &str)]) -> Outcome<Vec<Member>> {
    let first_id: u16 = terms.setting("node.id").map_or(Ok(1), str::parse)?;
    let first_port = terms.port.unwrap_or_else(|| free_ports(3 * terms.ports_per_node()));
    let first_controller = free_ports(3);
    let voter = |at: u16| format!("{}@127.0.0.1:{}", first_id + at, first_controller + at);
    let voters = [0, 1, 2].map(voter).join(",");
    let mut members = Vec::new();
    for at in 0..3 {
        let (port, controller) = (first_port + at * terms.ports_per_node(), first_controller + at);
        let mut listeners =
            format!("{},CONTROLLER://127.0.0.1:{controller}", terms.listeners("127.0.0.1", port));
        let advertised_port = terms.advertised_port.map_or(port, |first| first + at);
        let mut advertised = terms.listeners(terms.advertised_host(), advertised_port);
        let mut inter_broker = "PLAINTEXT";
        if terms.advertised_port.is_some() {
            // Replication must not pass through the proxy, whose connections the tests break.
            let internal = format!(",INTERNAL://127.0.0.1:{}", free_port());
            listeners.push_str(&internal);
            advertised.push_str(&internal);
            inter_broker = "INTERNAL";
        }
        let id = (first_id + at).to_string();
        let own = [
            ("node.id", id.as_str()),
            ("controller.quorum.voters", &voters),
            ("listeners", &listeners),
            ("advertised.listeners", &advertised),
            ("inter.broker.listener.name", inter_broker),
        ];
        // Until its authorizer has loaded, Kafka takes votes only from super users.
        let peers = matches!(make, Make::Kafka).then_some(&("super.users", "User:ANONYMOUS"));
        let settings = terms.settings.iter().chain(&CLUSTER_SETTINGS).chain(security).chain(&own);
        let settings = settings.chain(peers);
        let settings = settings.map(|(name, value)| ((*name).to_owned(), (*value).to_owned()));
        members.push(Member::configure(make, port, settings.collect())?);
    }
    members.iter_mut().try_for_each(Member::spawn)?;
    wait_until_complete(&mut members)?;
    Ok(members)
}

/// Waits until every node lists all nodes as brokers.
fn wait_until_complete(members: &mut [Member]) -> Outcome<()> {
    let (started, count) = (Instant::now(), members.len());
    while members.iter().any(|member| member.known_brokers() != Some(count)) {
        if started.elapsed() > START_LIMIT || !members.iter_mut().all(Member::is_running) {
            let logs: Vec<_> = members.iter().map(|member| tail(&member.log())).collect();
            return Err(format!("the cluster did not start:\n{}", logs.join("\n\n")).into());
        }
        thread::sleep(Duration::from_millis(100));
    }
    Ok(())
}
