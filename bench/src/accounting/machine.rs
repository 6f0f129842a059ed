//! What this host's disks, network and CPUs have done since it started.

use std::{fs, path::Path, time::Duration};

use super::process::TICKS_PER_SECOND;

/// Bytes of a sector in `/proc/diskstats`, whatever the disk's own are.
const SECTOR_BYTES: u64 = 512;

/// Counters of the whole host; each `None` where the kernel does not tell.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Machine {
    /// Written to all disks.
    pub disk_written_bytes: Option<u64>,
    /// Flushes that the disks completed.
    pub disk_flushes: Option<u64>,
    /// CPU time that a virtual machine was not given when it wanted it, over all cores.
    pub steal: Option<Duration>,
    /// Sent by all interfaces, loopback included.
    pub network_sent_bytes: Option<u64>,
    /// Received by them.
    pub network_received_bytes: Option<u64>,
    /// How long each core had nothing to do, or waited for a disk.
    pub idle: Vec<Duration>,
}

impl Machine {
    /// Up to now.
    pub fn read() -> Self {
        let disks = fs::read_to_string("/proc/diskstats").unwrap_or_default();
        let stat = fs::read_to_string("/proc/stat").unwrap_or_default();
        let network = fs::read_to_string("/proc/net/dev").unwrap_or_default();
        // Partitions and what is stacked on disks would count the same bytes again.
        let is_disk = |name: &str| Path::new("/sys/block").join(name).join("device").exists();
        Self {
            disk_written_bytes: sum(&disks, 9, is_disk).map(|sectors| sectors * SECTOR_BYTES),
            disk_flushes: sum(&disks, 18, is_disk),
            steal: steal(&stat),
            network_sent_bytes: traffic(&network, 8),
            network_received_bytes: traffic(&network, 0),
            idle: idle(&stat),
        }
    }
}

/// Adds up a column (from 0) of `/proc/diskstats` over real disks; older kernels have fewer.
fn sum(disks: &str, column: usize, is_disk: impl Fn(&str) -> bool) -> Option<u64> {
    let lines = disks.lines().map(|line| line.split_whitespace().collect::<Vec<_>>());
    let counted = lines.filter(|fields| fields.get(2).is_some_and(|name| is_disk(name)));
    counted
        .filter_map(|fields| fields.get(column)?.parse::<u64>().ok())
        .fold(None, |sum, count| Some(sum.unwrap_or(0) + count))
}

fn steal(stat: &str) -> Option<Duration> {
    time(stat.lines().next()?, 8)
}

fn idle(stat: &str) -> Vec<Duration> {
    let cores = stat.lines().skip(1).take_while(|line| line.starts_with("cpu"));
    cores.filter_map(|line| Some(time(line, 4)? + time(line, 5)?)).collect()
}

/// Adds up a column (from 0, behind the name) of `/proc/net/dev`.
fn traffic(network: &str, column: usize) -> Option<u64> {
    let count = |line: &str| line.split_once(':')?.1.split_whitespace().nth(column)?.parse().ok();
    network.lines().filter_map(count).reduce(u64::wrapping_add)
}

fn time(line: &str, column: usize) -> Option<Duration> {
    let ticks: u64 = line.split_whitespace().nth(column)?.parse().ok()?;
    Some(Duration::from_millis(ticks * 1_000 / TICKS_PER_SECOND))
}

#[cfg(test)]
mod tests {
    use super::*;

    const DISKS: &str = " 254 0 vda 1 2 3 4 5 6 700 8 9 10 11 12 13 14 15 16 17\n \
                         254 1 vda1 1 2 3 4 5 6 700 8 9 10 11 12 13 14 15 16 17\n \
                         254 2 vdb 1 2 3 4 5 6 300 8 9 10 11\n";

    #[test]
    fn disks_are_summed_without_their_partitions() {
        let is_disk = |name: &str| name != "vda1";
        assert_eq!(sum(DISKS, 9, is_disk), Some(1_000));
        assert_eq!(sum(DISKS, 18, is_disk), Some(16), "one disk does not count its flushes");
        assert_eq!(sum(DISKS, 9, |_| false), None);
    }

    #[test]
    fn stolen_time_is_the_eighth_counter() {
        let stat = "cpu  1 2 3 4 5 6 7 250 0 0\ncpu0 1 2 3 4 5 6 7 8 0 0\n";
        assert_eq!(steal(stat), Some(Duration::from_millis(2_500)));
        assert_eq!(idle(stat), [Duration::from_millis(90)]);
    }

    #[test]
    fn interfaces_are_summed() {
        let network = " face |bytes\n  lo:10 1 0 0 0 0 0 0 20 1\neth0: 1 1 0 0 0 0 0 0 2 1\n";
        assert_eq!((traffic(network, 0), traffic(network, 8)), (Some(11), Some(22)));
    }
}
