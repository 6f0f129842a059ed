//! Flipped bits and lost files.
//!
//! Damage stays within what replication can tolerate. It hits the same node throughout a run, and
//! only while all replicas are in sync, so another replica has every committed record.

use std::path::{Path, PathBuf};

use millrace_engine::{
    batch::Header,
    log::is_journal_name,
    meta::{Command, NO_LEADER, PartitionChange},
};

use super::{World, faults::AIM_MS};
use crate::{machine::Ending, node::SCRUB_INTERVAL_MS};

/// The size of a journal's header.
const BLOCK_BYTES: usize = 4_096;

/// The kinds of file on a node's disk.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Files {
    Journals,
    Segments,
    Indexes,
    /// Snapshots of the producer state.
    Snapshots,
    /// Every other file in a partition's directory: checkpoints, seals and the topic's ID.
    Checkpoints,
    Quorum,
    /// The run file, and anything else beside the partitions' directories.
    Run,
}

impl Files {
    /// Each kind, as often as it is to be chosen.
    pub(crate) const ALL: [Self; 10] = [
        Self::Journals,
        Self::Journals,
        Self::Segments,
        Self::Segments,
        Self::Indexes,
        Self::Snapshots,
        Self::Checkpoints,
        Self::Checkpoints,
        Self::Quorum,
        Self::Run,
    ];

    fn of(path: &Path) -> Self {
        let name = path.file_name().and_then(|it| it.to_str()).expect("a file has a name");
        match name.rsplit('.').next() {
            _ if is_journal_name(name) => Self::Journals,
            _ if path.components().count() == 3 => Self::Run,
            _ if path.starts_with("/data/__cluster_metadata") => Self::Quorum,
            Some("log") => Self::Segments,
            Some("index" | "timeindex") => Self::Indexes,
            Some("producers") => Self::Snapshots,
            _ => Self::Checkpoints,
        }
    }
}

/// Which nodes are down when the damage happens.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Outage {
    /// A bit flips under the running node.
    None,
    OneNode,
    /// No controller sees the node fail, so its replicas are still electable when it starts.
    AllNodes,
}

/// No checksum covers the leader epoch of a batch. docs/design/damage.md lists that as a known gap.
fn is_in_leader_epoch(segment: &[u8], at: usize) -> bool {
    let mut start = 0;
    let header_at = |start: usize| Header::from_prefix(segment.get(start..)?);
    while let Some(header) = header_at(start).filter(|it| it.is_plausible() && start <= at) {
        if (12..16).contains(&(at - start)) {
            return true;
        }
        start += header.size_bytes();
    }
    false
}

impl World {
    pub(super) fn damage(&mut self, files: Files, outage: Outage) -> Result<(), String> {
        self.heal();
        self.run_at_most(AIM_MS, Self::is_replicated)?;
        self.run_at_most(AIM_MS / 3, |world| !world.candidates(files).is_empty())?;
        if !self.is_replicated() || (files == Files::Quorum && self.has_wiped) {
            return Ok(());
        }
        self.has_wiped |= files == Files::Quorum;
        self.has_unread_damage |= (files, outage) == (Files::Segments, Outage::None);
        let (at, ending) = (self.bad_disk, self.random.pick(&[Ending::Kill, Ending::PowerCut]));
        let stopped = match outage {
            Outage::None => 0..0,
            Outage::OneNode => at..at + 1,
            Outage::AllNodes => 0..self.machines.len(),
        };
        for index in stopped {
            self.say(format_args!("{ending:?} of node {}", index + 1));
            self.machines[index].end(ending, self.random.bits());
        }
        let candidates = self.candidates(files);
        if !candidates.is_empty() {
            let path = self.random.choose(&candidates);
            if outage != Outage::None && self.random.chance(35) {
                self.say(format_args!("node {} loses {}", at + 1, path.display()));
                self.machines[at].disk().lose(path);
            } else {
                self.flip_bit(path);
            }
            self.machines[at].mark_damaged();
        }
        self.heal();
        Ok(())
    }

    /// With `min.insync.replicas=1`, an ISR can shrink to the damaged node before its death is
    /// noticed. If that log lacks committed records, this asks for an unclean election, as the
    /// manual says. Returns whether it has asked for any.
    pub(super) fn elect_over_truncated_logs(&mut self) -> bool {
        let mut changes = Vec::new();
        for (at, load) in self.loads.iter().enumerate() {
            let Some((id, state)) = self.state(at) else { continue };
            let [last] = state.emptied[..] else { continue };
            let (machine, mut history) = (self.machine(last), load.history().borrow_mut());
            let end = machine.log_of(id).map(|log| log.offsets().log_end());
            let is_short = end.is_some_and(|end| end < history.committed_end());
            if state.leader == NO_LEADER && machine.is_damaged() && is_short {
                history.expect_unclean_election();
                changes.push((id, PartitionChange::ElectUnclean));
            }
        }
        let is_needed = !changes.is_empty();
        if is_needed {
            self.submit(Command::ChangePartitions(changes));
        }
        is_needed
    }

    /// The files of this kind that hold anything. Those that are set aside or deleted do not count.
    fn candidates(&self, files: Files) -> Vec<PathBuf> {
        let disk = self.machines[self.bad_disk].disk();
        let start = if files == Files::Journals { BLOCK_BYTES } else { 0 };
        let is_in_use = |path: &PathBuf| {
            let is_dead =
                ["corrupt", ".deleted"].iter().any(|it| path.to_string_lossy().contains(it));
            let has_data = |bytes: Vec<u8>| bytes.iter().skip(start).take(64).any(|it| *it != 0);
            Files::of(path) == files && !is_dead && disk.content(path).is_some_and(has_data)
        };
        disk.files().into_iter().filter(is_in_use).collect()
    }

    /// Most of a file is zeros, so this aims at or just before a byte that is set.
    fn flip_bit(&mut self, path: &Path) {
        let disk = self.machines[self.bad_disk].disk();
        let bytes = disk.content(path).expect("it is listed");
        let set: Vec<_> = (0..bytes.len()).filter(|at| bytes[*at] != 0).collect();
        let at = self.random.pick(&set).saturating_sub(self.random.below(4));
        if Files::of(path) == Files::Segments && is_in_leader_epoch(&bytes, at) {
            return self.flip_bit(path);
        }
        let (bit, node) = (self.random.below(8), self.bad_disk + 1);
        self.say(format_args!("node {node}: bit {bit} of byte {at} flips in {}", path.display()));
        disk.flip_bit(path, at, bit);
    }

    /// Gives a damaged node the time to find corruption that no read has met. The scrubber reads
    /// the sealed segments, and a startup reads the active ones.
    pub(super) fn await_scrub(&mut self) -> Result<(), String> {
        if !self.machines[self.bad_disk].is_damaged() {
            return Ok(());
        }
        self.run_until("all replicas are in sync", Self::is_replicated)?;
        if self.has_unread_damage {
            self.machines[self.bad_disk].end(Ending::Kill, self.random.bits());
            self.heal();
            self.run_until("the damaged node is back", Self::is_replicated)?;
        }
        self.run_at_most(3 * SCRUB_INTERVAL_MS, |_| false)
    }
}
