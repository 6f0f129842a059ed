//! Which CPUs the shards of this process run on, and which the helper threads, meaning all others.
//!
//! A new thread inherits the CPUs of the thread that starts it. The thread that starts a broker
//! therefore moves to the helper CPUs first. Shards normally divide that thread's CPUs. Isolated
//! CPUs are not among them, so the process remembers a claim that has any.

use std::{
    io,
    sync::{Mutex, PoisonError},
};

use super::{sys, topology::Topology};
use crate::limits::CPUS_MAX;

/// The last claim that was applied, if its shards have other CPUs than its helper threads.
static APPLIED: Mutex<Option<CpuClaim>> = Mutex::new(None);

/// The CPUs of a broker.
#[derive(Clone, Debug)]
pub struct CpuClaim {
    topology: Topology,
    shard_cpus: Vec<usize>,
    helper_cpus: Vec<usize>,
}

/// The CPUs of one shard.
#[derive(Clone, Debug)]
pub(super) struct Placement {
    /// `None` if the shard is not pinned.
    pub(super) cpus: Option<Vec<usize>>,
    /// The CPUs of the threads that run its file operations.
    pub(super) worker_cpus: Vec<usize>,
}

impl CpuClaim {
    /// The CPUs of the calling thread, or the claim that has moved it there. This call blocks.
    pub fn current() -> io::Result<Self> {
        let cpus = sys::allowed_cpus()?;
        let applied = APPLIED.lock().unwrap_or_else(PoisonError::into_inner).clone();
        Ok(applied.filter(|claim| claim.helper_cpus == cpus).unwrap_or_else(|| Self {
            topology: Topology::of_this_host(),
            shard_cpus: cpus.clone(),
            helper_cpus: cpus,
        }))
    }

    /// Gives the shards `cpus`, which must be among the [`grantable_cpus`].
    pub fn choose(&mut self, cpus: &[usize]) {
        self.topology.isolate_tickless_outside(&self.helper_cpus);
        self.shard_cpus = cpus.to_vec();
    }

    /// Gives up the isolated CPUs if at least `needed` others remain and nobody chose the CPUs.
    /// A container without a cpuset may have every CPU of the host, even under `isolcpus`.
    pub fn leave_unchosen_isolated(&mut self, needed: usize) {
        let has_all = self.topology.online().iter().all(|cpu| self.shard_cpus.contains(cpu));
        let others = self.not_isolated(&self.shard_cpus);
        if has_all && others.len() >= needed.max(1) {
            self.shard_cpus = others;
        }
    }

    /// Moves the calling thread to the helper CPUs, and keeps the shards' CPUs for the runtime.
    ///
    /// The helper CPUs are those of the shards that are not isolated. If there are none, they are
    /// those of the calling thread, or else any that the kernel grants.
    pub fn apply(&mut self) -> io::Result<()> {
        let mut cpus = self.not_isolated(&self.shard_cpus);
        if cpus.is_empty() {
            cpus = self.not_isolated(&self.helper_cpus);
        }
        if cpus.is_empty() {
            cpus = self.not_isolated(&grantable_cpus()?);
        }
        if cpus.is_empty() {
            cpus.clone_from(&self.shard_cpus);
        }
        if cpus != self.helper_cpus {
            sys::keep_on(&cpus)?;
            self.helper_cpus = cpus;
        }
        *APPLIED.lock().unwrap_or_else(PoisonError::into_inner) =
            (self.helper_cpus != self.shard_cpus).then(|| self.clone());
        Ok(())
    }

    /// On a host with several NUMA nodes, keeps each page on the node that first touched it. This
    /// holds for the calling thread and those that it starts, unless it has a memory policy.
    pub fn keep_memory_local(&self) {
        if self.topology.has_several_nodes() && sys::has_default_memory_policy() {
            let _first_touch_still_applies = sys::set_local_memory_policy();
        }
    }

    /// The CPUs that the shards divide.
    #[must_use]
    pub fn shard_cpus(&self) -> &[usize] {
        &self.shard_cpus
    }

    /// The CPUs of the helper threads.
    #[must_use]
    pub fn helper_cpus(&self) -> &[usize] {
        &self.helper_cpus
    }

    /// Those of `cpus` that are isolated.
    #[must_use]
    pub fn isolated(&self, cpus: &[usize]) -> Vec<usize> {
        cpus.iter().copied().filter(|cpu| self.topology.is_isolated(*cpu)).collect()
    }

    fn not_isolated(&self, cpus: &[usize]) -> Vec<usize> {
        cpus.iter().copied().filter(|cpu| !self.topology.is_isolated(*cpu)).collect()
    }

    /// The CPUs of each shard. More shards than CPUs are pinned only to reach isolated CPUs.
    pub(super) fn place(&self, shards: usize, pin: bool) -> Vec<Placement> {
        let cpus = &self.shard_cpus;
        if !pin || shards > cpus.len() && self.isolated(cpus).is_empty() {
            return vec![Placement { cpus: None, worker_cpus: self.helper_cpus.clone() }; shards];
        }
        let shares = self.topology.divide(cpus, shards.min(cpus.len()), sys::current_cpu());
        let place = |share: &Vec<usize>| Placement {
            worker_cpus: self.worker_cpus(share),
            cpus: Some(share.clone()),
        };
        shares.iter().cycle().take(shards).map(place).collect()
    }

    /// A shard's own CPUs, unless they are isolated. Then the helper CPUs, on its node if possible.
    fn worker_cpus(&self, share: &[usize]) -> Vec<usize> {
        let helpers = self.not_isolated(&self.helper_cpus);
        if !self.topology.is_isolated(share[0]) || helpers.is_empty() {
            return share.to_vec();
        }
        let is_near = |cpu: &usize| self.topology.node_of(*cpu) == self.topology.node_of(share[0]);
        let near: Vec<usize> = helpers.iter().copied().filter(is_near).collect();
        if near.is_empty() { helpers } else { near }
    }
}

/// The CPUs that the kernel lets the calling thread move to: the online CPUs of its cpuset. The
/// affinity that it has inherited may be narrower, as under `isolcpus` or `taskset`.
pub fn grantable_cpus() -> io::Result<Vec<usize>> {
    let inherited = sys::allowed_cpus()?;
    sys::keep_on(&Vec::from_iter(0..CPUS_MAX))?;
    let granted = sys::allowed_cpus();
    sys::keep_on(&inherited).and(granted)
}
