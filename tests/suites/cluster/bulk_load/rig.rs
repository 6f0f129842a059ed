//! A cluster with metrics, whose nodes may have imitated devices.

use std::path::Path;

use millrace_tests::{
    cluster::{Cluster, eventually},
    imitated::{Model, Volume},
    mount::may_mount_with,
    port::free_port,
};

const METRICS: &str = "millrace.metrics.listener";

/// Three replicas, with each node as the leader in turn.
pub(super) const ROTATED: [&[i32]; 3] = [&[1, 2, 3], &[2, 3, 1], &[3, 1, 2]];

/// Field order matters: the nodes end before their volumes are removed.
pub(super) struct Rig {
    pub(super) cluster: Cluster,
    _volumes: Vec<Volume>,
}

impl Rig {
    /// Starts a node on each device, of which `None` is the host's disk. Returns `None` if this
    /// host cannot imitate devices.
    pub(super) fn start(devices: &[Option<Model>], settings: &[(&str, &str)]) -> Option<Self> {
        if devices.iter().any(Option::is_some) && !may_mount_with(&["mkfs.xfs", "losetup"]) {
            return None;
        }
        let (mut volumes, voters) = (Vec::new(), if devices.len() < 3 { 1 } else { 3 });
        let mut cluster = Cluster::configure(&vec!["127.0.0.1"; devices.len()], voters, settings);
        for (node, device) in cluster.nodes().iter_mut().zip(devices) {
            node.set(METRICS, &format!("127.0.0.1:{}", free_port()));
            if let Some(model) = *device {
                let volume = Volume::attach(node, model, 8 << 10, Path::new("/dev/shm"));
                volumes.push(volume.expect("a volume"));
            }
        }
        cluster.start_all();
        cluster.wait_for_brokers();
        Some(Self { cluster, _volumes: volumes })
    }

    /// The sum of a counter's series on one node.
    pub(super) fn counter(&mut self, node: i32, name: &str) -> u64 {
        let url = format!("http://{}/metrics", self.cluster.node(node).setting(METRICS));
        eventually(&format!("node {node} reports {name}"), || {
            let page = minreq::get(&url).send().ok()?;
            let series = page.as_str().ok()?.lines().filter(|line| line.starts_with(name));
            let values = series.filter_map(|line| line.rsplit_once(' ')?.1.parse::<u64>().ok());
            values.reduce(|sum, value| sum + value)
        })
    }

    pub(super) fn isr_shrinks(&mut self) -> u64 {
        let ids = (1..).take(self.cluster.nodes().len());
        ids.map(|id| self.counter(id, "millrace_isr_shrinks_total")).sum()
    }
}
