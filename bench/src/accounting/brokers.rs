//! The counters of the brokers' processes on this host during one load.
//!
//! Invariant: the CPU time and the context switches never fall, because a process that has ended
//! keeps what it had at its last reading.

use std::{collections::BTreeMap, ops::Add};

use super::{
    listener::process_behind,
    process::{self, Usage},
};

/// What a process had used at its last reading. One that has ended holds no memory.
#[derive(Clone, Copy, Debug, Default)]
struct Reading {
    usage: Option<Usage>,
    switches: u64,
    has_ended: bool,
}

/// The brokers' processes with their children, each once.
#[derive(Debug, Default)]
pub(crate) struct BrokerProcesses {
    /// The latest process of each broker, and the address at which a successor would listen.
    brokers: Vec<(u32, Option<String>)>,
    readings: BTreeMap<u32, Reading>,
    /// The brokers' processes that successors have replaced.
    replaced: usize,
}

impl BrokerProcesses {
    /// `addresses` has one for each of `pids`, or none if those were not found by their addresses.
    pub(crate) fn new(pids: &[u32], addresses: &[String]) -> Self {
        let mut all = Self::default();
        for (at, &pid) in pids.iter().enumerate() {
            if all.brokers.iter().all(|it| it.0 != pid) {
                all.brokers.push((pid, addresses.get(at).cloned()));
                watch(&mut all.readings, pid);
            }
        }
        all
    }

    /// What they have used so far, and their context switches; `None` if none could be read.
    pub(crate) fn read(&mut self) -> Option<(Usage, u64)> {
        for (pid, address) in &mut self.brokers {
            let address = address.as_deref().filter(|_| self.readings[&*pid].has_ended);
            if let Some(successor) = address.and_then(process_behind).filter(|it| *it != *pid) {
                watch(&mut self.readings, successor);
                *pid = successor;
                self.replaced += 1;
            }
        }
        for (&pid, last) in self.readings.iter_mut().filter(|it| !it.1.has_ended) {
            let now = Usage::of(pid);
            last.has_ended = now.is_none();
            last.usage = now.or(last.usage.map(|it| Usage { rss_bytes: 0, ..it }));
            last.switches = last.switches.max(process::context_switches(pid).unwrap_or(0));
        }
        let usage = self.readings.values().filter_map(|it| it.usage).reduce(Add::add)?;
        Some((usage, self.readings.values().map(|it| it.switches).sum()))
    }

    /// How many of the brokers' own processes have ended since they were first read.
    pub(crate) fn ended(&self) -> usize {
        let readings = self.brokers.iter().map(|it| self.readings[&it.0]);
        self.replaced + readings.filter(|it| it.has_ended && it.usage.is_some()).count()
    }
}

fn watch(readings: &mut BTreeMap<u32, Reading>, broker: u32) {
    for pid in process::tree(broker) {
        readings.entry(pid).or_default();
    }
}

#[cfg(test)]
mod tests {
    use std::process::Command;

    use super::*;

    #[test]
    fn a_process_that_has_ended_keeps_its_cpu_time_and_is_counted() {
        let mut child = Command::new("sleep").arg("600").spawn().expect("it starts");
        let mut brokers = BrokerProcesses::new(&[child.id(), child.id()], &[]);
        let (before, _) = brokers.read().expect("it runs");
        assert_eq!(brokers.ended(), 0);
        child.kill().and_then(|()| child.wait()).expect("it is ours");
        let after = brokers.read().map(|it| it.0);
        assert_eq!((after, brokers.ended()), (Some(Usage { rss_bytes: 0, ..before }), 1));
    }
}
