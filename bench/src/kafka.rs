//! Apache Kafka from its own Maven jars: the broker to compare with, its client and its tools.
//!
//! Owns the fetch and the set-up of a single KRaft node. Needs Java 17 and, for the first fetch,
//! Maven; `MILLRACE_KAFKA_LIB` names a folder of jars to use instead. Nothing of it ships.

use std::{
    ffi::OsString,
    io,
    path::{Path, PathBuf},
    process::{Command, Stdio},
};

use crate::{cache, secrets::write_private};

/// A broker's heap as in Kafka's own start script, in MiB.
pub const HEAP_MIB: u32 = 1024;

/// Any cluster id will do, as long as the formatter and the broker see the same.
const CLUSTER_ID: &str = "bWlsbHJhY2UtY29tcGFyZQ";

/// The version that `bench/kafka/pom.xml` names.
pub const VERSION: &str = "4.4.0";

/// The arguments with which Maven copies the jars of a `pom.xml`.
const FETCH: [&str; 4] = ["-q", "-B", "dependency:copy-dependencies", "-DoutputDirectory=lib"];

/// Garbage collection as in Kafka's own start script.
const COLLECTOR: [&str; 4] = [
    "-XX:+UseG1GC",
    "-XX:MaxGCPauseMillis=20",
    "-XX:InitiatingHeapOccupancyPercent=35",
    "-XX:+ExplicitGCInvokesConcurrent",
];

/// The jars, on this machine.
#[derive(Clone, Debug)]
pub struct Installation {
    lib: PathBuf,
    class_path: OsString,
}

impl Installation {
    /// The jars named by `MILLRACE_KAFKA_LIB`, or fetched once into the user's cache with Maven.
    pub fn fetch() -> io::Result<Self> {
        Self::fetch_version(VERSION)
    }

    /// The same for any `version`. `MILLRACE_KAFKA_LIB` stands only for the default one.
    pub(crate) fn fetch_version(version: &str) -> io::Result<Self> {
        let logging = [("log4j2.xml", include_str!("../kafka/log4j2.xml"))];
        let logging = cache::made("java", &logging, Command::new("java").arg("-version"))?;
        let lib = match std::env::var_os("MILLRACE_KAFKA_LIB").filter(|_| version == VERSION) {
            Some(lib) => std::path::absolute(lib)?,
            None => {
                let pom = [("pom.xml", include_str!("../kafka/pom.xml"))];
                let mut maven = Command::new("mvn");
                maven.args(FETCH).arg(format!("-Dkafka.version={version}"));
                cache::made(&format!("kafka-{version}"), &pom, &mut maven)?.join("lib")
            }
        };
        Ok(Self { class_path: lib.join("*").into(), lib }.with_classes(&logging))
    }

    /// Only the jars of this `version` of the client, fetched once with Maven.
    pub(crate) fn fetch_client(version: &str) -> io::Result<Self> {
        let pom = [("pom.xml", include_str!("../drivers/java-client.xml"))];
        let mut maven = Command::new("mvn");
        maven.args(FETCH).arg(format!("-Dclient.version={version}"));
        let lib = cache::made(&format!("kafka-clients-{version}"), &pom, &mut maven)?.join("lib");
        Ok(Self { class_path: lib.join("*").into(), lib })
    }

    /// The same with the classes and resources in `folder` in front.
    pub(crate) fn with_classes(self, folder: &Path) -> Self {
        let class_path = [folder.as_os_str(), ":".as_ref(), &self.class_path].into_iter().collect();
        Self { class_path, ..self }
    }

    /// Makes `folder` that of `node`, with `more` arguments to Kafka's formatter; fails as that.
    pub fn format(&self, folder: &Path, node: &Node<'_>, more: &[String]) -> io::Result<()> {
        write_properties(folder, node)?;
        let configuration = folder.join("server.properties").to_string_lossy().into_owned();
        let mut format = vec!["format", "-g", "-t", CLUSTER_ID, "-c", &configuration];
        format.extend(more.iter().map(String::as_str));
        self.tool("kafka.tools.StorageTool", &format).map(drop)
    }

    /// The node of a formatted `folder`, ready to run.
    #[must_use]
    pub fn broker(&self, folder: &Path, heap_mib: u32) -> Command {
        let mut java = self.java("kafka.Kafka", heap_mib);
        java.arg(folder.join("server.properties"));
        java
    }

    /// As [`Installation::broker`], with only these options of the JVM.
    pub(crate) fn broker_with<'o>(
        &self,
        folder: &Path,
        options: impl Iterator<Item = &'o str>,
    ) -> Command {
        let mut java = Command::new("java");
        java.args(options).arg("-cp").arg(&self.class_path).arg("kafka.Kafka");
        java.arg(folder.join("server.properties"));
        java
    }

    /// The folder that holds them.
    #[must_use]
    pub fn lib(&self) -> &Path {
        &self.lib
    }

    /// One of Kafka's classes with a `main`, ready to run, with at most `heap_mib` of heap.
    #[must_use]
    pub fn java(&self, class: &str, heap_mib: u32) -> Command {
        let mut java = Command::new("java");
        java.arg(format!("-Xms{heap_mib}m")).arg(format!("-Xmx{heap_mib}m"));
        java.args(COLLECTOR);
        java.arg("-cp").arg(&self.class_path).arg(class);
        java
    }

    /// Runs one of Kafka's tools to its end; its standard output, or its standard error as error.
    pub fn tool(&self, class: &str, arguments: &[&str]) -> io::Result<String> {
        let output = self.java(class, 256).args(arguments).stdin(Stdio::null()).output()?;
        let text = |bytes: &[u8]| String::from_utf8_lossy(bytes).into_owned();
        if output.status.success() {
            return Ok(text(&output.stdout));
        }
        Err(io::Error::other(format!("{class}: {}{}", text(&output.stdout), text(&output.stderr))))
    }
}

/// One node that is broker and controller, on loopback.
#[derive(Clone, Copy, Debug)]
pub struct Node<'s> {
    /// Where it listens for clients.
    pub port: u16,
    /// Where they are told to go.
    pub advertised_port: u16,
    /// Where it listens for itself.
    pub controller_port: u16,
    /// Lines of `server.properties`, over those that a single node needs.
    pub settings: &'s [(String, String)],
}

/// A single node's settings, then the given ones: the last of a name counts.
fn write_properties(folder: &Path, node: &Node<'_>) -> io::Result<()> {
    let Node { port, advertised_port: advertised, controller_port: controller, settings } = *node;
    // The only voter is this node, whatever it is called.
    let given = settings.iter().rfind(|(name, _)| name == "node.id");
    let node_id = given.map_or("1", |(_, node_id)| node_id.as_str());
    let mut text = format!(
        "process.roles=broker,controller\n\
         node.id={node_id}\n\
         controller.quorum.voters={node_id}@127.0.0.1:{controller}\n\
         controller.listener.names=CONTROLLER\n\
         listeners=PLAINTEXT://127.0.0.1:{port},CONTROLLER://127.0.0.1:{controller}\n\
         advertised.listeners=PLAINTEXT://127.0.0.1:{advertised}\n\
         log.dirs={}\n\
         num.partitions=12\n\
         offsets.topic.replication.factor=1\n\
         transaction.state.log.replication.factor=1\n\
         transaction.state.log.min.isr=1\n\
         share.coordinator.state.topic.replication.factor=1\n\
         share.coordinator.state.topic.min.isr=1\n\
         group.initial.rebalance.delay.ms=0\n",
        folder.join("data").display()
    );
    for (name, value) in settings {
        text.push_str(&format!("{name}={value}\n"));
    }
    write_private(&folder.join("server.properties"), &text)
}
