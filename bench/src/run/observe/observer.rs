//! One host during one load: its hardware, its brokers' processes, its counters and its stalls.

use std::{collections::BTreeMap, path::PathBuf, sync::Arc, time::Duration};

use serde::{Deserialize, Serialize};

use super::{
    backlog::Counters,
    stalls::{Stalls, Timers},
};
use crate::{
    accounting::{
        DiskSample, LogDisks, Sample, host,
        process::{self, Usage},
        process_behind,
    },
    product,
    result::PRODUCT,
    run::clock::Clock,
    target::LocalNodes,
};

/// The facts of a host that a result repeats for each target.
const FACTS: [&str; 9] = [
    "architecture",
    "cgroup_cpu_max",
    "cores",
    "cpu",
    "cpu_governor",
    "kernel",
    "machine",
    "memory",
    "mitigations",
];

/// A broker, as the cluster describes it.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub(crate) struct BrokerPlace {
    pub(crate) address: String,
    pub(crate) log_directory: Option<String>,
}

/// The brokers that a host has found among its processes.
#[derive(Default)]
pub(crate) struct Found {
    pub(crate) pids: Vec<u32>,
    log_directory: Option<String>,
}

impl Found {
    /// Takes the brokers of this host out of `brokers`.
    pub(crate) fn among(brokers: &mut Vec<BrokerPlace>) -> Self {
        let mut found = Self::default();
        brokers.retain(|broker| {
            let Some(pid) = process_behind(&broker.address) else { return true };
            if found.pids.is_empty() {
                found.log_directory.clone_from(&broker.log_directory);
            }
            found.pids.push(pid);
            false
        });
        found
    }

    /// The hardware and the kernel, with the version and the disk of the first broker.
    pub(crate) fn facts(&self) -> BTreeMap<String, String> {
        let mut facts = host::facts();
        facts.retain(|name, _| FACTS.contains(&name.as_str()));
        let Some(&pid) = self.pids.first() else { return facts };
        let directory = self.log_directory.as_deref();
        let more = [
            (PRODUCT, product::of_process(pid)),
            ("disk", directory.and_then(|it| host::disk(pid, it))),
            ("file_system", directory.and_then(|it| host::file_system(pid, it))),
        ];
        facts.extend(more.into_iter().filter_map(|(name, it)| Some((name.to_owned(), it?))));
        facts.extend(product::runtime(&self.pids));
        facts
    }
}

/// Observes the host of this process.
#[derive(Default)]
pub(crate) struct Observer {
    pids: Vec<u32>,
    /// Nodes that count in place of `pids`, because a fault may replace their processes.
    nodes: Option<Arc<LocalNodes>>,
    disks: LogDisks,
    timers: Timers,
}

impl Observer {
    /// Counts the processes `brokers` with their children, each once.
    pub(crate) fn new(brokers: &[u32], nodes: Option<Arc<LocalNodes>>) -> Self {
        let mut pids: Vec<u32> = brokers.iter().copied().flat_map(process::tree).collect();
        pids.sort_unstable();
        pids.dedup();
        Self { pids, nodes, ..Self::default() }
    }

    /// Also counts the devices that hold these log `directories`.
    pub(crate) fn watch_disks(&mut self, directories: &[PathBuf]) {
        self.disks = LogDisks::of(directories);
    }

    pub(crate) fn disk_sample(&self) -> Option<DiskSample> {
        self.disks.sample()
    }

    pub(crate) fn start_timers(&mut self, clock: Clock, warmup: Duration, broker_cpus: &[usize]) {
        self.timers = Timers::start(clock, warmup, broker_cpus);
    }

    /// The usage of this process without that of the timers.
    pub(crate) fn without_timers(&self, all: Usage) -> Usage {
        Usage { cpu: all.cpu.saturating_sub(self.timers.cpu()), ..all }
    }

    pub(crate) fn sample(&self, at: Duration, clients: Option<Usage>) -> Sample {
        let sample = Sample { client: clients, ..Sample::take(at, &self.pids, Usage::default()) };
        let Some((usage, switches)) = self.nodes.as_ref().map(|it| it.usage()) else {
            return sample;
        };
        Sample { broker: Some(usage), broker_switches: Some(switches), ..sample }
    }

    pub(crate) fn backlog_counters(&self, clients: Usage) -> Counters {
        Counters::take(&self.pids, clients)
    }

    pub(crate) fn stop_timers(&mut self) -> Stalls {
        std::mem::take(&mut self.timers).finish()
    }
}
