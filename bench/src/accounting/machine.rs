//! What this host's disks, network and CPUs have done since it started.

use std::{fs, path::Path, time::Duration};

use procfs_core::{
    CpuTime, DiskStat, FromRead, FromReadSI, KernelStats, Meminfo, net::InterfaceDeviceStatus,
};
use serde::{Deserialize, Serialize};

use super::process::SYSTEM;

/// Bytes of a sector in `/proc/diskstats`, whatever the disk's own are.
pub(super) const SECTOR_BYTES: u64 = 512;

/// Counters of the whole host; each `None` where the kernel does not tell.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct Machine {
    /// Written to all disks.
    pub(crate) disk_written_bytes: Option<u64>,
    /// Flushes that the disks completed.
    pub(crate) disk_flushes: Option<u64>,
    /// CPU time that a virtual machine was not given when it wanted it, over all cores.
    pub(crate) steal: Option<Duration>,
    /// Sent by all interfaces, loopback included.
    pub(crate) network_sent_bytes: Option<u64>,
    /// Received by them.
    pub(crate) network_received_bytes: Option<u64>,
    /// How long each core had nothing to do, or waited for a disk.
    pub(crate) idle: Vec<Duration>,
}

impl Machine {
    /// Up to now.
    pub(crate) fn read() -> Self {
        let disks = disk_stats(is_disk);
        let cpus = KernelStats::from_file("/proc/stat", &SYSTEM).ok();
        let network = InterfaceDeviceStatus::from_file("/proc/net/dev");
        let interfaces = || network.iter().flat_map(|it| it.0.values());
        let idle = |cpu: &CpuTime| cpu.idle_duration() + cpu.iowait_duration().unwrap_or_default();
        Self {
            disk_written_bytes: total(disks.iter().map(|it| it.sectors_written * SECTOR_BYTES)),
            disk_flushes: total(disks.iter().filter_map(|it| it.flushes)),
            steal: cpus.as_ref().and_then(|it| it.total.steal_duration()),
            network_sent_bytes: total(interfaces().map(|it| it.sent_bytes)),
            network_received_bytes: total(interfaces().map(|it| it.recv_bytes)),
            idle: cpus.iter().flat_map(|it| &it.cpu_time).map(idle).collect(),
        }
    }
}

/// What this host's disks have done and still have to do; 0 where the kernel does not tell.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(crate) struct DiskActivity {
    /// Read, written and discarded so far.
    pub(crate) moved_bytes: u64,
    /// How long they have had requests, added up.
    pub(crate) busy: Duration,
    /// Requests that have not completed.
    pub(crate) in_flight: u64,
    /// Memory that waits for write-back or is under it.
    pub(crate) dirty_bytes: u64,
}

impl DiskActivity {
    /// Now.
    pub(crate) fn read() -> Self {
        let dirty_bytes = Meminfo::from_file("/proc/meminfo").map(|it| it.dirty + it.writeback);
        Self::of(&disk_stats(is_disk), dirty_bytes.unwrap_or(0))
    }

    fn of(disks: &[DiskStat], dirty_bytes: u64) -> Self {
        let sum = |counter: fn(&DiskStat) -> u64| disks.iter().map(counter).sum::<u64>();
        let sectors =
            sum(|it| it.sectors_read + it.sectors_written + it.sectors_discarded.unwrap_or(0));
        Self {
            moved_bytes: sectors * SECTOR_BYTES,
            busy: Duration::from_millis(sum(|it| it.time_in_progress)),
            in_flight: sum(|it| it.in_progress),
            dirty_bytes,
        }
    }
}

/// The bytes that all disks have read so far.
pub(crate) fn disk_read_bytes() -> Option<u64> {
    total(disk_stats(is_disk).iter().map(|it| it.sectors_read * SECTOR_BYTES))
}

/// Partitions and what is stacked on disks would count the same bytes again. So would the head of a
/// multipath NVMe drive, which has no statistics of its own on older kernels.
fn is_disk(name: &str) -> bool {
    let device = fs::canonicalize(Path::new("/sys/block").join(name).join("device"));
    device.is_ok_and(|path| !path.starts_with("/sys/devices/virtual/nvme-subsystem"))
}

/// The counters of the block devices whose names are `wanted`.
pub(super) fn disk_stats(wanted: impl Fn(&str) -> bool) -> Vec<DiskStat> {
    let table = fs::read_to_string("/proc/diskstats").unwrap_or_default();
    let disks = table.lines().filter_map(|line| DiskStat::from_line(line).ok());
    disks.filter(|disk| wanted(&disk.name)).collect()
}

fn total(counters: impl Iterator<Item = u64>) -> Option<u64> {
    counters.reduce(u64::wrapping_add)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn activity_includes_reads_and_the_discards_of_kernels_that_count_them() {
        let lines = [
            "254 0 vda 1 2 3 4 5 6 700 8 9 10 11 12 13 14 15 16 17",
            "254 2 vdb 1 2 3 4 5 6 300 8 9 10 11",
        ];
        let disks = lines.map(|line| DiskStat::from_line(line).expect("as the kernel writes it"));
        let expected = DiskActivity {
            moved_bytes: (3 + 700 + 14 + 3 + 300) * SECTOR_BYTES,
            busy: Duration::from_millis(20),
            in_flight: 18,
            dirty_bytes: 7,
        };
        assert_eq!(DiskActivity::of(&disks, 7), expected);
    }

    #[test]
    fn this_host_has_counters_and_no_disk_has_none() {
        let machine = Machine::read();
        assert!(machine.steal.is_some() && !machine.idle.is_empty(), "{machine:?}");
        assert!(machine.network_sent_bytes.and(machine.network_received_bytes).is_some());
        assert_eq!(total(disk_stats(|_| false).iter().map(|it| it.sectors_written)), None);
    }
}
