//! Three nodes of Millrace or Apache Kafka on loopback, each a broker and a KRaft controller.
//!
//! Both products get the same settings, so that an acknowledgement means the same in both.

use std::{fs, io, path::Path, process::Command};

use super::{BrokerLauncher, Settings, free_port, kafka, millrace_flags};

pub(super) const NODES: usize = 3;

/// The product that a cluster runs.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Product {
    Millrace,
    Kafka,
}

/// The command and the client port of each node. Each has a folder of its own in `folder`.
pub(super) fn nodes(
    launcher: &BrokerLauncher,
    product: Product,
    folder: &Path,
    given: Settings<'_>,
) -> io::Result<Vec<(Command, u16)>> {
    let mut ports = Vec::new();
    while ports.len() < NODES {
        ports.push(free_port(&ports)?);
    }
    let node = |(id, controller_port): (usize, &u16)| {
        let (folder, port) = (folder.join(format!("node-{id}")), controller_port + 1);
        fs::create_dir_all(&folder)?;
        let own = properties(id, &ports, &folder);
        if product == Product::Kafka {
            let own = own.iter().map(|(name, value)| (*name, value.as_str()));
            let all: Vec<_> = own.chain(given.iter().copied()).collect();
            return Ok((kafka(port, &folder, &all)?, port));
        }
        let lines = own.iter().map(|(name, value)| format!("{name}={value}\n"));
        let mut command = Command::new(&launcher.millrace);
        command.arg("serve").args(millrace_flags(&folder, lines.collect(), given)?);
        Ok((command, port))
    };
    (1..).zip(&ports).map(node).collect()
}

/// The settings of node `id`, from 1. Its clients use the port after its controller port, which
/// leaves the following ports to per-core listeners.
fn properties(id: usize, controller_ports: &[u16], folder: &Path) -> Vec<(&'static str, String)> {
    let voters = (1..).zip(controller_ports).map(|(id, port)| format!("{id}@127.0.0.1:{port}"));
    let controller = controller_ports[id - 1];
    let clients = format!("PLAINTEXT://127.0.0.1:{}", controller + 1);
    vec![
        ("process.roles", "broker,controller".to_owned()),
        ("node.id", id.to_string()),
        ("controller.quorum.voters", voters.collect::<Vec<_>>().join(",")),
        ("controller.listener.names", "CONTROLLER".to_owned()),
        ("listeners", format!("{clients},CONTROLLER://127.0.0.1:{controller}")),
        ("advertised.listeners", clients),
        ("log.dirs", folder.join("data").display().to_string()),
        ("default.replication.factor", NODES.to_string()),
        ("offsets.topic.replication.factor", NODES.to_string()),
        ("share.coordinator.state.topic.replication.factor", NODES.to_string()),
        ("share.coordinator.state.topic.min.isr", "2".to_owned()),
        ("min.insync.replicas", "2".to_owned()),
    ]
}
