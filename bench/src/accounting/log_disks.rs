//! The counters of the block devices that hold the brokers' log directories.

use std::{collections::BTreeMap, fs, os::unix::fs::MetadataExt, path::PathBuf, time::Duration};

use procfs_core::DiskStat;
use serde::{Deserialize, Serialize};

use super::{
    host::disk_folder,
    machine::{SECTOR_BYTES, disk_stats},
};

/// The devices of one host.
#[derive(Debug, Default)]
pub(crate) struct LogDisks {
    /// Names the running kernel, which the containers of one machine share.
    boot_id: String,
    names: Vec<String>,
}

impl LogDisks {
    /// Finds no device unless each of the `directories` has one. Those on tmpfs, btrfs, an overlay
    /// or a network file system have none.
    pub(crate) fn of(directories: &[PathBuf]) -> Self {
        let name = |directory: &PathBuf| {
            let folder = disk_folder(fs::metadata(directory).ok()?.dev())?;
            Some(folder.file_name()?.to_str()?.to_owned())
        };
        let names = directories.iter().map(name).collect::<Option<_>>().unwrap_or_default();
        let boot_id = fs::read_to_string("/proc/sys/kernel/random/boot_id").unwrap_or_default();
        Self { boot_id: boot_id.trim().to_owned(), names }
    }

    /// The counters now, if all of them can be read.
    pub(crate) fn sample(&self) -> Option<DiskSample> {
        if self.names.is_empty() {
            return None;
        }
        self.select(&disk_stats(|_| true))
    }

    fn select(&self, disks: &[DiskStat]) -> Option<DiskSample> {
        let counters = |name: &String| {
            let disk = disks.iter().find(|it| it.name == *name)?;
            let written_bytes = disk.sectors_written * SECTOR_BYTES;
            let busy = Duration::from_millis(disk.time_in_progress);
            Some((format!("{}/{name}", self.boot_id), DiskSpent { written_bytes, busy }))
        };
        self.names.iter().map(counters).collect()
    }
}

/// What one or more devices have done.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct DiskSpent {
    /// Written to all of them.
    pub(crate) written_bytes: u64,
    /// How long the busiest one had requests in flight.
    pub(crate) busy: Duration,
}

/// The counters of each device at one moment. A device that brokers share counts once.
#[derive(Clone, Debug, Default, Serialize, Deserialize)]
pub(crate) struct DiskSample(BTreeMap<String, DiskSpent>);

impl FromIterator<(String, DiskSpent)> for DiskSample {
    fn from_iter<T: IntoIterator<Item = (String, DiskSpent)>>(devices: T) -> Self {
        Self(devices.into_iter().collect())
    }
}

impl DiskSample {
    /// The devices of all `hosts`, if there is a host and each has a sample.
    pub(crate) fn of_all(hosts: impl Iterator<Item = Option<Self>>) -> Option<Self> {
        hosts.reduce(|all, host| Some(all?.0.into_iter().chain(host?.0).collect()))?
    }

    /// Returns `None` if a counter has wrapped around, or has been reset.
    pub(crate) fn since(&self, before: &Self) -> Option<DiskSpent> {
        let mut all = DiskSpent::default();
        for (name, now) in &self.0 {
            let then = before.0.get(name)?;
            all.written_bytes += now.written_bytes.checked_sub(then.written_bytes)?;
            all.busy = all.busy.max(now.busy.checked_sub(then.busy)?);
        }
        Some(all)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// The counters after `seconds`, on the machine `boot_id`.
    fn sample(boot_id: &str, names: &[&str], seconds: u64) -> Option<DiskSample> {
        let line = |name, sectors: u64, busy_ms: u64| {
            format!("7 0 {name} 1 2 3 4 5 6 {} 8 9 {} 11\n", sectors * seconds, busy_ms * seconds)
        };
        let disks = [line("loop0", 10, 950), line("vda", 200, 300), line("vdb", 3_000, 1_000)];
        let disks = disks.map(|line| DiskStat::from_line(&line).expect("as the kernel writes it"));
        let names = names.iter().map(|it| (*it).to_owned()).collect();
        LogDisks { boot_id: boot_id.to_owned(), names }.select(&disks)
    }

    #[test]
    fn each_device_of_the_brokers_counts_once_and_no_other() {
        let hosts = |seconds| {
            let each = [("a", &["loop0", "vda", "vda"][..]), ("a", &["vda"]), ("b", &["vda"])];
            let each = each.into_iter().map(|(boot_id, names)| sample(boot_id, names, seconds));
            DiskSample::of_all(each).expect("all are seen")
        };
        let expected = DiskSpent { written_bytes: 410 * 512, busy: Duration::from_millis(950) };
        assert_eq!(hosts(3).since(&hosts(2)), Some(expected));
        assert_eq!(hosts(2).since(&hosts(3)), None, "the counters were reset");
    }

    #[test]
    fn one_unseen_device_leaves_all_out() {
        assert!(sample("a", &["vda", "vdc"], 1).is_none());
        assert!(DiskSample::of_all([sample("a", &["vda"], 1), None].into_iter()).is_none());
        assert!(DiskSample::of_all(std::iter::empty()).is_none());
        assert!(LogDisks::of(&[".".into(), "/proc".into()]).sample().is_none());
        assert!(LogDisks::of(&[]).sample().is_none());
    }
}
