//! How much more memory this process could use without swapping, being killed or being refused.

#![expect(clippy::disallowed_methods, reason = "this runs at startup and on the compute pool")]

use std::{
    fs,
    path::{Path, PathBuf},
};

use super::cgroup;

/// The memory of the host, or the limit of a cgroup or `ulimit` if that is lower. It is 0 without
/// `/proc`. This call blocks.
#[must_use]
pub fn total_memory_bytes() -> u64 {
    FreeMemory::under(Path::new("/")).total_bytes()
}

/// Reads the free memory of the host, and what cgroups and `ulimit` leave this process.
#[derive(Debug)]
pub(super) struct FreeMemory {
    root: PathBuf,
    cgroups: Vec<PathBuf>,
}

impl FreeMemory {
    /// Finds the cgroups in the `proc` and `sys` trees under `root`.
    pub(super) fn under(root: &Path) -> Self {
        Self { root: root.to_owned(), cgroups: cgroup::directories(root, "memory") }
    }

    /// The least of all, in bytes. The page cache counts as free. It is 0 without `/proc`.
    pub(super) fn bytes(&self) -> u64 {
        let memory = self.read("proc/meminfo");
        let host = kib_as_bytes(&memory, "MemAvailable:").unwrap_or(0);
        let cgroups = self.cgroups.iter().filter_map(|directory| free_in_cgroup(directory));
        cgroups.chain(self.below_ulimits()).chain(self.uncommitted(&memory)).fold(host, u64::min)
    }

    fn total_bytes(&self) -> u64 {
        let host = kib_as_bytes(&self.read("proc/meminfo"), "MemTotal:").unwrap_or(0);
        let cgroups = self.cgroups.iter().filter_map(|directory| cgroup::memory(directory));
        cgroups.chain(self.below_ulimits()).fold(host, u64::min)
    }

    /// What `ulimit -v` and `ulimit -d` leave. They count mapped memory, even if it is untouched.
    fn below_ulimits(&self) -> Option<u64> {
        let limits = self.read("proc/self/limits");
        let left = |(limit, usage)| {
            let limit_bytes = number(&limits, limit)?;
            let used_bytes = kib_as_bytes(&self.read("proc/self/status"), usage);
            Some(limit_bytes.saturating_sub(used_bytes.unwrap_or(u64::MAX)))
        };
        let names = [("Max address space", "VmSize:"), ("Max data size", "VmData:")];
        names.into_iter().filter_map(left).min()
    }

    /// What the kernel will still map if `vm.overcommit_memory` is 2. `memory` is its `meminfo`.
    fn uncommitted(&self, memory: &str) -> Option<u64> {
        if self.read("proc/sys/vm/overcommit_memory").trim() != "2" {
            return None;
        }
        let reserves = ["proc/sys/vm/admin_reserve_kbytes", "proc/sys/vm/user_reserve_kbytes"];
        let reserves = reserves.iter().filter_map(|name| kib_as_bytes(&self.read(name), ""));
        let used_bytes = reserves.fold(kib_as_bytes(memory, "Committed_AS:")?, u64::saturating_add);
        Some(kib_as_bytes(memory, "CommitLimit:")?.saturating_sub(used_bytes))
    }

    /// How many memory mappings a process may have.
    pub(super) fn mappings_max(&self) -> Option<u64> {
        self.read("proc/sys/vm/max_map_count").trim().parse().ok()
    }

    fn read(&self, name: &str) -> String {
        fs::read_to_string(self.root.join(name)).unwrap_or_default()
    }
}

/// `None` if the cgroup has no limit. A limited one whose usage is unknown has nothing free.
fn free_in_cgroup(directory: &Path) -> Option<u64> {
    let limit_bytes = cgroup::memory(directory)?;
    let read = |name| fs::read_to_string(directory.join(name)).unwrap_or_default();
    let usage = |name| read(name).trim().parse::<u64>().ok();
    let (used_bytes, lists) = match usage("memory.current") {
        Some(bytes) => (bytes, ["active_file ", "inactive_file "]),
        None => (
            usage("memory.usage_in_bytes").unwrap_or(u64::MAX),
            ["total_active_file ", "total_inactive_file "],
        ),
    };
    let statistics = read("memory.stat");
    let page_cache = lists.iter().filter_map(|name| number(&statistics, name));
    Some(limit_bytes.saturating_sub(page_cache.fold(used_bytes, u64::saturating_sub)))
}

/// The number on the line that starts with `name`.
fn number(text: &str, name: &str) -> Option<u64> {
    text.lines().find_map(|line| line.strip_prefix(name))?.split_whitespace().next()?.parse().ok()
}

fn kib_as_bytes(text: &str, name: &str) -> Option<u64> {
    Some(number(text, name)?.saturating_mul(1024))
}

#[cfg(test)]
mod tests {
    use super::*;

    fn free_bytes(files: &[(&str, &str)]) -> u64 {
        measure(files, FreeMemory::bytes)
    }

    fn measure(files: &[(&str, &str)], bytes: fn(&FreeMemory) -> u64) -> u64 {
        let root = tempfile::tempdir().expect("a directory");
        for (name, text) in files {
            let path = root.path().join(name);
            fs::create_dir_all(path.parent().expect("it has one")).expect("created");
            fs::write(path, text).expect("written");
        }
        bytes(&FreeMemory::under(root.path()))
    }

    const HOST: (&str, &str) = ("proc/meminfo", "MemFree: 1 kB\nMemAvailable:    1000 kB\n");

    #[test]
    fn the_total_is_the_lower_of_the_host_and_the_cgroup() {
        let files = [
            ("proc/meminfo", "MemTotal: 1000 kB\n"),
            ("proc/self/cgroup", "0::/pod\n"),
            ("proc/self/mountinfo", "30 23 0:26 / /cg rw - cgroup2 cgroup2 rw\n"),
            ("cg/pod/memory.max", "9000\n"),
        ];
        let total = |count: usize| measure(&files[..count], FreeMemory::total_bytes);
        assert_eq!([0, 3, 4].map(total), [0, 1_024_000, 9_000]);
    }

    #[test]
    fn the_host_counts_without_a_cgroup_and_nothing_is_free_without_proc() {
        assert_eq!(free_bytes(&[HOST]), 1_024_000);
        assert_eq!(free_bytes(&[]), 0);
        assert_eq!(free_bytes(&[("proc/meminfo", "MemAvailable: many kB\n")]), 0);
    }

    #[test]
    fn the_fullest_cgroup_counts_without_its_page_cache() {
        let files = [
            HOST,
            ("proc/self/cgroup", "0::/pod/broker\n"),
            ("proc/self/mountinfo", "30 23 0:26 / /cg rw - cgroup2 cgroup2 rw\n"),
            ("cg/pod/broker/memory.max", "9000\n"),
            ("cg/pod/broker/memory.current", "1000\n"),
            ("cg/pod/memory.max", "10000\n"),
            ("cg/pod/memory.stat", "anon 1\ninactive_file 500\nactive_file 250\n"),
            ("cg/pod/memory.current", "7000\n"),
        ];
        assert_eq!(free_bytes(&files), 3_750);
        assert_eq!(free_bytes(&files[..5]), 8_000);
        assert_eq!(free_bytes(&files[..7]), 0, "the usage of a limited cgroup is unknown");
    }

    #[test]
    fn the_soft_limits_of_the_address_space_and_of_the_data_count() {
        let free = |data: &str, all: &str| {
            let limits =
                format!("Max data size  {data} unlimited bytes\nMax address space  {all} 99999\n");
            let status = ("proc/self/status", "VmSize:\t 8 kB\nVmData:\t 2 kB\n");
            free_bytes(&[HOST, status, ("proc/self/limits", limits.as_str())])
        };
        assert_eq!(free("unlimited", "unlimited"), 1_024_000);
        assert_eq!([free("unlimited", "9192"), free("2548", "9192")], [1_000, 500]);
    }

    #[test]
    fn the_commit_limit_counts_only_without_overcommit() {
        let memory = "MemAvailable: 1000 kB\nCommitLimit: 500 kB\nCommitted_AS: 400 kB\n";
        let free = |mode| {
            let reserve = ("proc/sys/vm/user_reserve_kbytes", "30\n");
            free_bytes(&[
                ("proc/meminfo", memory),
                reserve,
                ("proc/sys/vm/overcommit_memory", mode),
            ])
        };
        assert_eq!([free("0\n"), free("2\n")], [1_024_000, 70 << 10]);
    }

    #[test]
    fn cgroup_v1_has_other_file_names() {
        let files = [
            HOST,
            ("proc/self/cgroup", "4:memory:/\n"),
            ("proc/self/mountinfo", "30 23 0:26 / /cg rw - cgroup cgroup rw,memory\n"),
            ("cg/memory.limit_in_bytes", "9000\n"),
            ("cg/memory.usage_in_bytes", "5000\n"),
            ("cg/memory.stat", "inactive_file 1\ntotal_inactive_file 2000\n"),
        ];
        assert_eq!(free_bytes(&files), 6_000);
    }
}
