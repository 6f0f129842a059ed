//! The nodes of a cluster of Millrace or Apache Kafka, each a broker and a KRaft controller.
//!
//! Both products get the same settings, so that an acknowledgement means the same in both.

use std::{fs, io, path::Path, process::Command};

use serde::{Deserialize, Serialize};

use super::{BrokerLauncher, LOOPBACK, Settings, kafka, millrace};
use crate::{
    hosts::free_port,
    lineup::{NODES, Product},
};

/// Where a node listens.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub(crate) struct Endpoint {
    pub(crate) host: String,
    pub(crate) controller_port: u16,
}

impl Endpoint {
    /// The ports after it are left to per-core listeners.
    pub(crate) fn client_port(&self) -> u16 {
        self.controller_port.saturating_add(1)
    }

    pub(crate) fn address(&self, port: u16) -> String {
        let host = &self.host;
        if host.contains(':') { format!("[{host}]:{port}") } else { format!("{host}:{port}") }
    }
}

/// The command and the client port of each local node. Each has its own folder in `folder`.
pub(super) fn nodes(
    launcher: &BrokerLauncher,
    product: Product,
    folder: &Path,
    given: Settings<'_>,
) -> io::Result<Vec<(Command, u16)>> {
    let mut ports = Vec::new();
    while ports.len() < NODES {
        ports.push(free_port(LOOPBACK, &ports)?);
    }
    let endpoint = |controller_port| Endpoint { host: LOOPBACK.to_owned(), controller_port };
    let all: Vec<_> = ports.into_iter().map(endpoint).collect();
    let one = |index: usize| {
        let folder = folder.join(format!("node-{}", index + 1));
        fs::create_dir_all(&folder)?;
        let command = node((product, &launcher.millrace), (index, &all), &folder, given)?;
        Ok((command, all[index].client_port()))
    };
    (0..NODES).map(one).collect()
}

/// The command of the node at `index` among `all`, whose files it writes to `folder`.
pub(super) fn node(
    (product, program): (Product, &Path),
    (index, all): (usize, &[Endpoint]),
    folder: &Path,
    given: Settings<'_>,
) -> io::Result<Command> {
    let own = properties(index + 1, all, folder);
    if product == Product::Kafka {
        let own = own.iter().map(|(name, value)| (*name, value.as_str()));
        let settings: Vec<_> = own.chain(given.iter().copied()).collect();
        let here = all.iter().filter(|it| it.host == all[index].host).count();
        return kafka::command((all[index].client_port(), here), folder, &settings);
    }
    // Without the settings of a quorum, it is the same single node as on this host.
    let single = format!("listeners=PLAINTEXT://{}\n", all[0].address(all[0].client_port()));
    let lines = own.iter().filter(|it| all.len() > 1 || it.0 == "log.dirs");
    let lines = lines.map(|(name, value)| format!("{name}={value}\n"));
    let text = lines.chain((all.len() == 1).then_some(single)).collect();
    let mut command = Command::new(program);
    command.arg("serve").args(millrace::flags(folder, text, given)?);
    Ok(command)
}

/// The settings of node `id`, from 1.
fn properties(id: usize, all: &[Endpoint], folder: &Path) -> Vec<(&'static str, String)> {
    let voters = (1..).zip(all).map(|(id, it)| format!("{id}@{}", it.address(it.controller_port)));
    let (own, in_sync) = (&all[id - 1], all.len().min(2));
    let controller = own.address(own.controller_port);
    let clients = format!("PLAINTEXT://{}", own.address(own.client_port()));
    vec![
        ("process.roles", "broker,controller".to_owned()),
        ("node.id", id.to_string()),
        ("controller.quorum.voters", voters.collect::<Vec<_>>().join(",")),
        ("controller.listener.names", "CONTROLLER".to_owned()),
        ("listeners", format!("{clients},CONTROLLER://{controller}")),
        ("advertised.listeners", clients),
        ("log.dirs", folder.join("data").display().to_string()),
        ("default.replication.factor", all.len().to_string()),
        ("offsets.topic.replication.factor", all.len().to_string()),
        ("share.coordinator.state.topic.replication.factor", all.len().to_string()),
        ("share.coordinator.state.topic.min.isr", in_sync.to_string()),
        ("transaction.state.log.replication.factor", all.len().to_string()),
        ("transaction.state.log.min.isr", in_sync.to_string()),
        ("min.insync.replicas", in_sync.to_string()),
    ]
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn every_internal_topic_has_three_replicas() {
        let all = vec![Endpoint { host: LOOPBACK.to_owned(), controller_port: 1 }; NODES];
        let properties = properties(1, &all, Path::new(""));
        for log in ["offsets.topic", "transaction.state.log", "share.coordinator.state.topic"] {
            let name = format!("{log}.replication.factor");
            assert!(properties.contains(&(&name, "3".to_owned())), "{name}");
        }
    }
}
