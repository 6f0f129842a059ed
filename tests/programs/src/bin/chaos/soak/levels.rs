//! Samples of a node's descriptors, threads and memory, and the check that they level off.

use std::{fmt, fs, os::unix::fs::MetadataExt, path::Path};

use millrace_engine::limits::OPEN_SEALED_FILES;
use millrace_tests::{install::Outcome, kernel};

/// The name of each level, and by how much it may grow.
const LEVELS: [(&str, u64); 3] =
    [("descriptors", 24), ("threads", 4), ("KiB outside the cache", 16 << 10)];

/// The sealed segments that a node's four shards may keep open for readers.
const CACHED_FILES_MAX: usize = 4 * OPEN_SEALED_FILES;

/// A node's metrics page.
pub(crate) struct Metrics(String);

impl Metrics {
    pub(crate) fn new(page: String) -> Self {
        Self(page)
    }

    /// The groups whose lag it shows.
    pub(crate) fn groups_with_lag(&self) -> impl Iterator<Item = String> {
        let series = self.0.lines().filter(|line| line.starts_with("millrace_group_lag_records{"));
        series.filter_map(|it| Some(it.split_once("group=\"")?.1.split_once('"')?.0.to_owned()))
    }

    /// The sum of a metric's series whose labels contain `label`. Each must be a whole number.
    pub(crate) fn sum(&self, name: &str, label: &str) -> Outcome<u64> {
        let series = self.0.lines().filter_map(|line| line.strip_prefix(name));
        let own = series.filter(|rest| rest.starts_with([' ', '{']) && rest.contains(label));
        let values = own.filter_map(|rest| rest.rsplit(' ').next());
        let values: Vec<u64> =
            values.map(|it| it.trim_end_matches(".0").parse()).collect::<Result<_, _>>()?;
        values.into_iter().reduce(|a, b| a + b).ok_or_else(|| format!("no metric {name}").into())
    }
}

/// One measurement of a node.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Sample {
    /// In the order of [`LEVELS`].
    levels: [u64; 3],
    cache_bytes: u64,
    /// The shards' buffers in use, which are part of the memory outside the cache.
    buffer_bytes: u64,
}

impl Sample {
    /// Measures a running node. io_uring's workers belong to the kernel, and do not count. Sealed
    /// segments that stay open for readers are a cache too, which must keep within its limit.
    pub(crate) fn of(pid: u32, metrics: &Metrics) -> Outcome<Self> {
        let links = fs::read_dir(format!("/proc/{pid}/fd"))?.flatten().map(|it| it.path());
        let (cached, others): (Vec<_>, Vec<_>) = links.partition(|it| is_segment_for_reading(it));
        if cached.len() > CACHED_FILES_MAX {
            return Err(format!("{} segments are open for reading", cached.len()).into());
        }
        let tasks = fs::read_dir(format!("/proc/{pid}/task"))?.flatten();
        let names = tasks.filter_map(|it| fs::read_to_string(it.path().join("comm")).ok());
        let threads = names.filter(|name| !name.starts_with("iou-")).count();
        let cache_bytes = metrics.sum("millrace_cache_used_bytes", "")?;
        let buffer_bytes = metrics.sum("millrace_shard_buffer_used_bytes", "")?;
        let outside = kernel::anonymous_bytes(pid)?.saturating_sub(cache_bytes);
        Ok(Self {
            levels: [others.len() as u64, threads as u64, outside >> 10],
            cache_bytes,
            buffer_bytes,
        })
    }
}

/// Whether a `link` in `/proc/PID/fd` is that of an existing segment that is open read-only.
fn is_segment_for_reading(link: &Path) -> bool {
    let is_segment = |path: &Path| path.extension().is_some_and(|it| it == "log");
    fs::read_link(link).is_ok_and(|path| is_segment(&path))
        && fs::symlink_metadata(link).is_ok_and(|it| it.mode() & 0o200 == 0)
}

impl fmt::Display for Sample {
    fn fmt(&self, out: &mut fmt::Formatter<'_>) -> fmt::Result {
        let ([descriptors, threads, kib], cache) = (self.levels, self.cache_bytes >> 10);
        let buffers = self.buffer_bytes >> 10;
        write!(out, "{descriptors} fds, {threads} threads, {kib} ({buffers}) + {cache} KiB")
    }
}

/// Describes the median of each level in each quarter of the samples, and names the levels that
/// grow from the second quarter to the last. The first quarter is the warm-up.
pub(crate) fn trend(samples: &[Sample]) -> (String, Vec<&'static str>) {
    let (mut lines, mut growing) = (Vec::new(), Vec::new());
    for (index, (name, growth_max)) in LEVELS.into_iter().enumerate() {
        let medians = [0, 1, 2, 3].map(|quarter| {
            let part = &samples[samples.len() * quarter / 4..samples.len() * (quarter + 1) / 4];
            let mut values: Vec<_> = part.iter().map(|it| it.levels[index]).collect();
            values.sort_unstable();
            values.get(values.len() / 2).copied().unwrap_or(0)
        });
        lines.push(format!("{name} {medians:?}"));
        if medians[3] > medians[1] + growth_max {
            growing.push(name);
        }
    }
    (format!("medians by quarter of {} samples: {}", samples.len(), lines.join(", ")), growing)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn steady_growth_is_a_leak_but_a_warm_up_or_a_spike_is_not() {
        for (index, (name, growth_max)) in LEVELS.into_iter().enumerate() {
            let growing = |level: fn(u64) -> u64| {
                let sample = |time| {
                    let mut levels = [100; 3];
                    levels[index] += level(time) * growth_max / 10;
                    Sample { levels, cache_bytes: 0, buffer_bytes: 0 }
                };
                trend(&(0..40).map(sample).collect::<Vec<_>>()).1
            };
            assert_eq!(growing(|time| time), [name]);
            assert!(growing(|time| time.min(10) * 10).is_empty());
            assert!(growing(|time| if time == 39 { 1000 } else { 0 }).is_empty());
        }
    }
}
