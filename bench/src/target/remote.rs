//! Nodes on other hosts, each a child of the worker there. This file has both sides.

use std::{
    fs, io,
    path::{Path, PathBuf},
    sync::Arc,
};

use serde::{Deserialize, Serialize, de::DeserializeOwned};
use serde_json::{Value, json};

use super::{
    Settings,
    cluster::{self, Endpoint},
    kafka,
    nodes::{LocalNodes, Nodes, knows_all},
};
use crate::{
    cache,
    hosts::{GoOn, Host, Message, free_port},
    kafka::Installation,
    lineup::Product,
    payload::new_run,
    result::FaultKind,
};

/// The name of the copy of `--broker-binary`.
const OTHER_BUILD: &str = "millrace-broker";

/// What a worker does with nodes. A number identifies one of its nodes.
#[derive(Serialize, Deserialize)]
pub(crate) enum NodeRequest {
    FreePort { address: String, taken: Vec<u16> },
    Start { product: Product, index: usize, all: Vec<Endpoint>, settings: Vec<(String, String)> },
    KnowsAll { address: String, count: usize },
    HoldsMemory(usize),
    HasExited(usize),
    Disrupt(usize, FaultKind),
    Resume(usize),
    Restart(usize),
    Log(usize),
}

/// The nodes of one target. They end with their hosts' workers.
#[derive(Debug)]
pub(super) struct RemoteNodes {
    nodes: Vec<(Arc<Host>, usize)>,
    endpoints: Vec<Endpoint>,
}

/// The number and the address of each node, for a host with its own connections to them.
#[derive(Serialize, Deserialize)]
pub(super) struct NodePlaces(Vec<(usize, Endpoint)>);

fn call<T: DeserializeOwned>(host: &Host, request: NodeRequest, go_on: GoOn<'_>) -> io::Result<T> {
    host.call(&Message::<(), _>::Node(request), go_on).map_err(io::Error::other)
}

impl RemoteNodes {
    /// Starts a node on each of `hosts`.
    pub(crate) fn start(
        hosts: &[(Arc<Host>, String)],
        (product, millrace): (Product, &Path),
        settings: Settings<'_>,
        go_on: GoOn<'_>,
    ) -> io::Result<Self> {
        let files = match product {
            Product::Kafka => cache::files_for_workers(|| {
                Installation::fetch_version(kafka::version(settings)).map(drop)
            })?,
            Product::Millrace if std::env::current_exe()? == millrace => Vec::new(),
            Product::Millrace => vec![(millrace.to_owned(), OTHER_BUILD.into())],
        };
        let mut endpoints: Vec<Endpoint> = Vec::new();
        for (host, address) in hosts {
            let copied = files.iter().try_for_each(|(from, to)| host.copy(from, to, go_on));
            copied.map_err(io::Error::other)?;
            let taken = endpoints.iter().map(|it| it.controller_port).collect();
            let port =
                call(host, NodeRequest::FreePort { address: address.clone(), taken }, go_on)?;
            endpoints.push(Endpoint { host: address.clone(), controller_port: port });
        }
        let mut nodes = Vec::new();
        for (index, (host, _)) in hosts.iter().enumerate() {
            let settings = settings.iter().map(|it| (it.0.to_owned(), it.1.to_owned())).collect();
            let request = NodeRequest::Start { product, index, all: endpoints.clone(), settings };
            nodes.push((host.clone(), call(host, request, go_on)?));
        }
        Ok(Self { nodes, endpoints })
    }

    pub(crate) fn places(&self) -> NodePlaces {
        NodePlaces(self.nodes.iter().map(|it| it.1).zip(self.endpoints.clone()).collect())
    }

    /// The nodes at `places`, one on each of `hosts`.
    pub(crate) fn at(places: NodePlaces, hosts: &[Arc<Host>]) -> Self {
        let node = |(host, (number, endpoint)): (&Arc<Host>, _)| ((host.clone(), number), endpoint);
        let (nodes, endpoints) = hosts.iter().zip(places.0).map(node).unzip();
        Self { nodes, endpoints }
    }

    fn call<T: DeserializeOwned>(
        &self,
        index: usize,
        request: impl FnOnce(usize) -> NodeRequest,
    ) -> io::Result<T> {
        let (host, number) = &self.nodes[index];
        call(host, request(*number), &|| true)
    }
}

impl Nodes for RemoteNodes {
    fn count(&self) -> usize {
        self.nodes.len()
    }

    fn address(&self, index: usize) -> String {
        self.endpoints[index].address(self.port(index))
    }

    fn port(&self, index: usize) -> u16 {
        self.endpoints[index].client_port()
    }

    fn is_serving(&self, index: usize) -> bool {
        let (address, count) = (self.address(index), self.count());
        self.call(index, |_| NodeRequest::KnowsAll { address, count }).unwrap_or(false)
    }

    fn hold_memory(&self) -> bool {
        (0..self.count()).any(|index| self.call(index, NodeRequest::HoldsMemory).unwrap_or(false))
    }

    /// The node of a lost host has exited, or is about to.
    fn has_exited(&self, index: usize) -> bool {
        self.call(index, NodeRequest::HasExited).unwrap_or(true)
    }

    fn disrupt(&self, index: usize, kind: FaultKind) -> io::Result<()> {
        self.call(index, |node| NodeRequest::Disrupt(node, kind))
    }

    fn resume(&self, index: usize) -> io::Result<()> {
        self.call(index, NodeRequest::Resume)
    }

    fn restart(&self, index: usize) -> io::Result<()> {
        self.call(index, NodeRequest::Restart)
    }

    fn log(&self, index: usize) -> String {
        self.call(index, NodeRequest::Log).unwrap_or_else(|error| error.to_string())
    }
}

/// The nodes that this worker runs, one of each target, in its current directory.
#[derive(Default)]
pub(crate) struct HostedNodes {
    nodes: Vec<Arc<LocalNodes>>,
}

impl HostedNodes {
    pub(crate) fn serve(&mut self, request: NodeRequest) -> io::Result<Value> {
        let node = |at: usize| self.nodes.get(at).ok_or_else(|| io::Error::other("no such node"));
        Ok(match request {
            NodeRequest::FreePort { address, taken } => json!(free_port(&address, &taken)?),
            NodeRequest::Start { product, index, all, settings } => {
                let settings: Vec<_> = settings.iter().map(|it| (&*it.0, &*it.1)).collect();
                self.nodes.push(Arc::new(start(product, index, &all, &settings)?));
                json!(self.nodes.len() - 1)
            }
            NodeRequest::KnowsAll { address, count } => json!(knows_all(&address, count)),
            NodeRequest::HoldsMemory(at) => json!(node(at)?.hold_memory()),
            NodeRequest::HasExited(at) => json!(node(at)?.has_exited(0)),
            NodeRequest::Disrupt(at, kind) => json!(node(at)?.disrupt(0, kind)?),
            NodeRequest::Resume(at) => json!(node(at)?.resume(0)?),
            NodeRequest::Restart(at) => json!(node(at)?.restart(0)?),
            NodeRequest::Log(at) => json!(node(at)?.log(0)),
        })
    }

    /// The node that runs as one of these processes.
    pub(crate) fn among(&self, pids: &[u32]) -> Option<Arc<LocalNodes>> {
        self.nodes.iter().find(|it| it.pids().iter().any(|pid| pids.contains(pid))).cloned()
    }

    pub(crate) fn log_directories(&self) -> Vec<PathBuf> {
        self.nodes.iter().map(|it| it.log_directory()).collect()
    }
}

fn start(
    product: Product,
    index: usize,
    all: &[Endpoint],
    settings: Settings<'_>,
) -> io::Result<LocalNodes> {
    let port = all.get(index).ok_or_else(|| io::Error::other("no such node"))?.client_port();
    let millrace = fs::canonicalize(OTHER_BUILD).or_else(|_| std::env::current_exe())?;
    let mut node = LocalNodes::new(std::path::absolute(format!("brokers/{:08x}", new_run()))?)?;
    let mut command = cluster::node((product, &millrace), (index, all), node.folder(), settings)?;
    // The host's environment may have the settings of a broker that is installed there.
    let names = std::env::vars_os().map(|it| it.0);
    for name in names.filter(|it| it.as_encoded_bytes().starts_with(b"MILLRACE_")) {
        command.env_remove(name);
    }
    node.spawn(command, port, &[])?;
    Ok(node)
}
