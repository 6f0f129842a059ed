//! What `/proc` says about this process and its threads. A number that cannot be read is `None`.

use std::{fs, path::Path};

/// `USER_HZ`, the unit of CPU time in `/proc`.
const TICKS_PER_SECOND: f64 = 100.0;

/// User and system CPU time of the process or thread with this `/proc` directory.
pub(super) fn cpu_seconds(directory: &Path) -> Option<f64> {
    let stat = fs::read_to_string(directory.join("stat")).ok()?;
    // The second field is a name in parentheses, and the times are fields 14 and 15.
    let times = stat.rsplit_once(')')?.1.split_whitespace().skip(11).take(2);
    times.map(|ticks| Some(ticks.parse::<f64>().ok()? / TICKS_PER_SECOND)).sum()
}

pub(super) fn resident_bytes() -> Option<u64> {
    number_after("/proc/self/status", "VmRSS:").map(|kib| kib << 10)
}

/// Since Linux 6.2 this is the size of the directory. Listing it would take milliseconds.
pub(super) fn open_descriptors() -> Option<u64> {
    fs::metadata("/proc/self/fd").ok().map(|it| it.len()).filter(|count| *count > 0)
}

pub(super) fn descriptor_limit() -> Option<u64> {
    number_after("/proc/self/limits", "Max open files")
}

fn number_after(path: &str, label: &str) -> Option<u64> {
    let text = fs::read_to_string(path).ok()?;
    text.lines().find_map(|line| line.strip_prefix(label))?.split_whitespace().next()?.parse().ok()
}
