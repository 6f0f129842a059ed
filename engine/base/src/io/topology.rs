//! The cores, NUMA nodes and isolated CPUs of a host, and how shards divide them.
//!
//! A file of `/sys` that is missing or malformed means the plain case: a CPU is a core of its own,
//! on the first node, and not isolated.

use std::{collections::BTreeMap, fs};

use crate::{limits::KERNEL_CPUS_MAX, types::lean::LeanSort};

const CPUS: &str = "/sys/devices/system/cpu";
const NODES: &str = "/sys/devices/system/node";

/// The CPUs of all isolated cpuset partitions. Only the root of cgroup v2 has this file.
const ISOLATED_PARTITIONS: &str = "/sys/fs/cgroup/cpuset.cpus.isolated";

/// The CPUs of a host.
#[derive(Clone, Debug)]
pub struct Topology {
    online: Vec<usize>,
    isolated: Vec<usize>,
    tickless: Vec<usize>,
    siblings: BTreeMap<usize, Vec<usize>>,
    nodes: BTreeMap<usize, usize>,
}

impl Topology {
    /// Reads the running host. This call blocks.
    #[expect(clippy::disallowed_methods, reason = "this never runs on a shard")]
    pub(super) fn of_this_host() -> Self {
        Self::read(&|path| fs::read_to_string(path).ok())
    }

    /// Reads a host through `text_of`, which returns the text of the file at an absolute path.
    #[must_use]
    pub fn read(text_of: &dyn Fn(&str) -> Option<String>) -> Self {
        let list = |path: &str| text_of(path).and_then(|text| parse_cpus(text.trim()));
        let all = |path: &str| list(path).unwrap_or_default();
        let online = all(&format!("{CPUS}/online"));
        let siblings = |cpu: &usize| {
            Some((*cpu, list(&format!("{CPUS}/cpu{cpu}/topology/thread_siblings_list"))?))
        };
        let mut nodes = BTreeMap::new();
        for node in all(&format!("{NODES}/online")) {
            nodes.extend(all(&format!("{NODES}/node{node}/cpulist")).iter().map(|it| (*it, node)));
        }
        Self {
            siblings: online.iter().filter_map(siblings).collect(),
            isolated: [all(&format!("{CPUS}/isolated")), all(ISOLATED_PARTITIONS)].concat(),
            tickless: all(&format!("{CPUS}/nohz_full")),
            online,
            nodes,
        }
    }

    /// The online CPUs in ascending order. There are none if `/sys` cannot be read.
    #[must_use]
    pub fn online(&self) -> &[usize] {
        &self.online
    }

    /// Whether the scheduler moves no thread to or from `cpu`, as with `isolcpus`.
    #[must_use]
    pub fn is_isolated(&self, cpu: usize) -> bool {
        self.isolated.contains(&cpu)
    }

    /// Whether `nohz_full` names `cpu`.
    #[must_use]
    pub fn is_tickless(&self, cpu: usize) -> bool {
        self.tickless.contains(&cpu)
    }

    /// Counts the `nohz_full` CPUs outside `inherited` as isolated. tuned's `cpu-partitioning`
    /// isolates CPUs in this way: it leaves them out of the affinity that all processes inherit.
    pub(super) fn isolate_tickless_outside(&mut self, inherited: &[usize]) {
        self.isolated.extend(self.tickless.iter().filter(|cpu| !inherited.contains(cpu)));
    }

    /// The lowest CPU of the physical core of `cpu`. SMT siblings have the same one.
    #[must_use]
    pub fn core_of(&self, cpu: usize) -> usize {
        self.siblings.get(&cpu).map_or(cpu, |siblings| siblings[0])
    }

    /// A sort key that puts one CPU of every core before the second CPU of any.
    #[must_use]
    pub fn cores_first(&self, cpu: usize) -> (usize, usize) {
        let lower = self.siblings.get(&cpu).map(|all| all.partition_point(|it| *it < cpu));
        (lower.unwrap_or(0), cpu)
    }

    pub(super) fn node_of(&self, cpu: usize) -> usize {
        self.nodes.get(&cpu).copied().unwrap_or(0)
    }

    pub(super) fn has_several_nodes(&self) -> bool {
        self.nodes.values().min() != self.nodes.values().max()
    }

    /// The CPUs of each of `shards` shards, out of `cpus`.
    ///
    /// Each shard gets its own CPUs on one NUMA node, and two shards share a core only if there are
    /// too few cores. The scheduler chooses among a shard's CPUs, so brokers on one host avoid each
    /// other without coordination. Isolated CPUs are taken first, one for each shard, because the
    /// scheduler does not choose among those. If the nodes cannot get equal numbers of shards, the
    /// node of the CPU `near` gets more.
    ///
    /// # Panics
    /// If there are more shards than CPUs.
    #[must_use]
    pub fn divide(&self, cpus: &[usize], shards: usize, near: usize) -> Vec<Vec<usize>> {
        assert!(shards <= cpus.len(), "each shard has a CPU of its own");
        let (isolated, others): (Vec<usize>, Vec<usize>) =
            cpus.iter().partition(|cpu| self.is_isolated(**cpu));
        // The other threads start on no isolated CPU, so `near` says nothing about those.
        let mut shares = self.divide_evenly(&isolated, shards.min(isolated.len()), 0);
        shares.iter_mut().for_each(|share| share.truncate(1));
        shares.extend(self.divide_evenly(&others, shards - shares.len(), self.node_of(near)));
        shares.lean_sort_by_key(|share| self.cores_first(share[0]));
        shares
    }

    fn divide_evenly(&self, cpus: &[usize], shards: usize, first_node: usize) -> Vec<Vec<usize>> {
        let key = |cpu: &usize| {
            let node = self.node_of(*cpu);
            (node < first_node, node, self.core_of(*cpu))
        };
        let mut cpus = cpus.to_vec();
        cpus.lean_sort_by_key(|cpu| (key(cpu), *cpu));
        let cores: Vec<&[usize]> = cpus.chunk_by(|one, next| key(one) == key(next)).collect();
        let same_node =
            |one: &&[usize], next: &&[usize]| self.node_of(one[0]) == self.node_of(next[0]);
        let nodes: Vec<&[&[usize]]> = cores.chunk_by(same_node).collect();
        let mut shares: Vec<Vec<usize>> = Vec::new();
        if shards > cores.len() {
            // The nodes take turns, so that the shared cores are not all on the first one.
            let nth_cores = |at: usize| nodes.iter().filter_map(move |node| node.get(at).copied());
            let cores: Vec<&[usize]> = (0..cores.len()).flat_map(nth_cores).collect();
            let sizes: Vec<usize> = cores.iter().map(|core| core.len()).collect();
            for (core, count) in cores.iter().zip(apportion(&sizes, shards)) {
                shares.extend(split(core, count).map(<[usize]>::to_vec));
            }
        } else {
            let sizes: Vec<usize> = nodes.iter().map(|node| node.len()).collect();
            for (node, count) in nodes.iter().zip(apportion(&sizes, shards)) {
                shares.extend(split(node, count).map(|cores| cores.concat()));
            }
        }
        shares.iter_mut().for_each(|share| share.lean_sort());
        shares
    }
}

/// Deals `count` shards to groups of these `sizes`. Each goes to the group that is least full, so
/// every group has one before any has two.
fn apportion(sizes: &[usize], count: usize) -> Vec<usize> {
    let mut counts = vec![0; sizes.len()];
    for _ in 0..count {
        let by_load = |a: &usize, b: &usize| {
            (counts[*a] * sizes[*b], sizes[*b]).cmp(&(counts[*b] * sizes[*a], sizes[*a]))
        };
        let emptiest = (0..sizes.len()).min_by(by_load).expect("the groups hold all shards");
        counts[emptiest] += 1;
    }
    counts
}

/// Cuts `items` into `count` runs of nearly equal length. Neighbouring cores often share a cache.
fn split<T>(items: &[T], count: usize) -> impl Iterator<Item = &[T]> {
    (0..count).map(move |at| &items[at * items.len() / count..(at + 1) * items.len() / count])
}

/// The CPUs of a list as the kernel prints it, such as `0-3,8`: ascending and not empty.
#[must_use]
pub fn parse_cpus(text: &str) -> Option<Vec<usize>> {
    let number = |text: &str| text.parse().ok().filter(|it: &usize| it.to_string() == text);
    let mut cpus = Vec::new();
    for item in text.split(',') {
        let (first, last) = item.split_once('-').unwrap_or((item, item));
        let (first, last) = (number(first)?, number(last)?);
        if first > last || last >= KERNEL_CPUS_MAX || cpus.last().is_some_and(|it| *it >= first) {
            return None;
        }
        cpus.extend(first..=last);
    }
    Some(cpus)
}
