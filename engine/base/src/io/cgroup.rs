//! The CPU quota and the memory limit that cgroups (v1 or v2) impose on this process.
//!
//! `/proc/self/cgroup` names the cgroup of the process, and `/proc/self/mountinfo` says where its
//! hierarchy is mounted. A limit also applies to all descendants, so the tightest limit between the
//! cgroup and the mount point counts. A file that is missing or malformed means no limit.
//!
//! A container cannot see the ancestors above its mount point. Only cgroup v1 reports their memory
//! limit, as `hierarchical_memory_limit`.

#![expect(clippy::disallowed_methods, reason = "this never runs on a shard")]

use std::{
    fs,
    path::{Component, Path, PathBuf},
};

use super::mounts::Mount;

/// Cgroup v1 reports "unlimited" as the largest multiple of the page size that fits an `i64`.
const UNLIMITED_FROM_BYTES: u64 = 1 << 62;

/// The cgroup limits of a process. `None` means unlimited.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct CgroupLimits {
    /// The CPU quota in thousandths of a CPU, at least 1.
    pub cpu_millis: Option<u64>,
    /// The memory limit in bytes.
    pub memory_bytes: Option<u64>,
}

impl CgroupLimits {
    /// Reads the limits of this process. This call blocks.
    #[must_use]
    pub fn of_this_process() -> Self {
        Self::read(Path::new("/"))
    }

    /// Reads the limits from the `proc` and `sys` trees under `root`.
    fn read(root: &Path) -> Self {
        let tightest = |controller, limit_of: fn(&Path) -> Option<u64>| {
            directories(root, controller).iter().filter_map(|directory| limit_of(directory)).min()
        };
        Self { cpu_millis: tightest("cpu", cpu_millis), memory_bytes: tightest("memory", memory) }
    }
}

fn read_text(directory: &Path, name: &str) -> String {
    String::from_utf8_lossy(&fs::read(directory.join(name)).unwrap_or_default()).into_owned()
}

/// The directories of the process's cgroup and of its visible ancestors, under `root`.
pub(super) fn directories(root: &Path, controller: &str) -> Vec<PathBuf> {
    let cgroups = read_text(root, "proc/self/cgroup");
    let mounts = fs::read(root.join("proc/self/mountinfo")).unwrap_or_default();
    let names_controller = |list: &str| list.split(',').any(|name| name == controller);
    let memberships = || cgroups.lines().filter_map(|line| line.split_once(':')?.1.split_once(':'));
    // A controller that is bound to a v1 hierarchy is absent from the v2 hierarchy.
    let v1 = memberships().find(|(controllers, _)| names_controller(controllers));
    let v2 = memberships().find(|(controllers, _)| controllers.is_empty());
    let Some((_, cgroup)) = v1.or(v2) else { return Vec::new() };
    let mut directories = Vec::new();
    for mount in Mount::all(&mounts) {
        let is_hierarchy = match v1 {
            Some(_) => mount.kind == "cgroup" && names_controller(&mount.superblock_options),
            None => mount.kind == "cgroup2",
        };
        let Ok(relative) = Path::new(cgroup).strip_prefix(&mount.root) else { continue };
        // A path with `..` belongs to a process outside of its cgroup namespace.
        if is_hierarchy && !relative.components().any(|part| part == Component::ParentDir) {
            let point = root.join(mount.point.strip_prefix("/").unwrap_or(&mount.point));
            directories.extend(relative.ancestors().map(|ancestor| point.join(ancestor)));
        }
    }
    directories
}

/// Parses a limit. The spellings of "unlimited", `max` and `-1`, are not numbers of this type.
fn positive(text: &str) -> Option<u64> {
    text.trim().parse().ok().filter(|number| *number > 0)
}

fn cpu_millis(directory: &Path) -> Option<u64> {
    let read = |name| read_text(directory, name);
    let (quota_us, period_us) = match read("cpu.max").split_once(' ') {
        Some((quota, period)) => (positive(quota)?, positive(period)?),
        None => (positive(&read("cpu.cfs_quota_us"))?, positive(&read("cpu.cfs_period_us"))?),
    };
    Some(quota_us.saturating_mul(1_000).div_ceil(period_us))
}

/// `memory.high` counts too: above it the kernel stalls a process that it cannot swap out.
pub(super) fn memory(directory: &Path) -> Option<u64> {
    let files = ["memory.max", "memory.high", "memory.limit_in_bytes"];
    let own = files.iter().filter_map(|name| positive(&read_text(directory, name)));
    let statistics = read_text(directory, "memory.stat");
    let inherited =
        statistics.lines().find_map(|line| line.strip_prefix("hierarchical_memory_limit "));
    own.chain(inherited.and_then(positive)).filter(|bytes| *bytes < UNLIMITED_FROM_BYTES).min()
}

#[cfg(test)]
mod tests {
    use super::*;

    const V2_MOUNT: &str = "30 23 0:26 / /sys/fs/cgroup rw shared:4 - cgroup2 cgroup2 rw\n";

    const V1_UNLIMITED: &str = "9223372036854771712\n";

    /// The CPU quota and the memory limit in a tree with `files` under `/sys/fs/cgroup`.
    fn limits(cgroups: &str, mounts: &str, files: &[(&str, &str)]) -> (Option<u64>, Option<u64>) {
        let root = tempfile::tempdir().expect("a directory");
        let write = |path: PathBuf, bytes: &[u8]| {
            fs::create_dir_all(path.parent().expect("it has one")).expect("created");
            fs::write(path, bytes).expect("written");
        };
        let latin1_mount = b"21 1 8:1 / /mnt/caf\xe9 rw - ext4 /dev/sda1 rw\n";
        write(root.path().join("proc/self/cgroup"), cgroups.as_bytes());
        write(root.path().join("proc/self/mountinfo"), &[latin1_mount, mounts.as_bytes()].concat());
        for (name, text) in files {
            write(root.path().join("sys/fs/cgroup").join(name), text.as_bytes());
        }
        let limits = CgroupLimits::read(root.path());
        (limits.cpu_millis, limits.memory_bytes)
    }

    /// Hybrid mounts as Docker makes them, with the cgroup `root` at each mount point.
    fn v1_mounts(root: &str) -> String {
        format!(
            "37 36 0:33 {root} /sys/fs/cgroup/cpuset rw - cgroup cgroup rw,cpuset\n\
             38 36 0:34 {root} /sys/fs/cgroup/cpu,cpuacct rw - cgroup cgroup rw,cpu,cpuacct\n\
             39 36 0:35 {root} /sys/fs/cgroup/memory rw master:9 - cgroup cgroup rw,memory\n\
             40 36 0:36 / /sys/fs/cgroup/unified rw - cgroup2 cgroup2 rw\n"
        )
    }

    #[test]
    fn the_tightest_ancestor_counts_in_v2() {
        let files = [
            ("pods/cpu.max", "150000 100000\n"),
            ("pods/memory.max", "max\n"),
            ("pods/a:b/cpu.max", "200000 50000\n"),
            ("pods/a:b/memory.max", "536870912\n"),
            ("pods/a:b/broker/cpu.max", "max 100000\n"),
            ("pods/a:b/broker/memory.max", "1073741824\n"),
            ("pods/sibling/memory.max", "4096\n"),
        ];
        assert_eq!(limits("0::/pods/a:b/broker\n", V2_MOUNT, &files), (Some(1_500), Some(1 << 29)));
    }

    #[test]
    fn the_tightest_ancestor_counts_in_v1() {
        let files = [
            ("cpu,cpuacct/a/cpu.cfs_quota_us", "25000\n"),
            ("cpu,cpuacct/a/cpu.cfs_period_us", "50000\n"),
            ("cpu,cpuacct/a/b/cpu.cfs_quota_us", "-1\n"),
            ("cpu,cpuacct/a/b/cpu.cfs_period_us", "100000\n"),
            ("memory/memory.limit_in_bytes", V1_UNLIMITED),
            ("memory/m/memory.limit_in_bytes", "268435456\n"),
            ("memory/m/n/memory.limit_in_bytes", V1_UNLIMITED),
        ];
        let cgroups = "5:cpuset:/other\n4:memory:/m/n\n3:cpu,cpuacct:/a/b\n0::/\n";
        assert_eq!(limits(cgroups, &v1_mounts("/"), &files), (Some(500), Some(1 << 28)));
    }

    #[test]
    fn a_container_with_a_cgroup_namespace_finds_its_limits_at_the_mount_point() {
        let files =
            [("cpu.max", "200000 100000\n"), ("memory.max", "8192\n"), ("memory.high", "4096\n")];
        assert_eq!(limits("0::/\n", V2_MOUNT, &files), (Some(2_000), Some(4_096)));
        assert_eq!(limits("0::/../other\n", V2_MOUNT, &files), (None, None), "it was moved out");
    }

    #[test]
    fn a_container_without_a_namespace_has_its_own_cgroup_mounted() {
        let files = [
            ("cpu,cpuacct/cpu.cfs_quota_us", "300000\n"),
            ("cpu,cpuacct/cpu.cfs_period_us", "100000\n"),
            ("memory/memory.limit_in_bytes", V1_UNLIMITED),
            ("memory/memory.stat", "cache 0\nhierarchical_memory_limit 4096\n"),
        ];
        let cgroups = "4:memory:/my pod\\x2d1\n3:cpu,cpuacct:/my pod\\x2d1\n";
        let mounts = v1_mounts("/my\\040pod\\134x2d1");
        assert_eq!(limits(cgroups, &mounts, &files), (Some(3_000), Some(4_096)));
        assert_eq!(limits(cgroups, &v1_mounts("/my"), &files), (None, None), "another cgroup");
    }

    #[test]
    fn missing_and_malformed_files_mean_no_limit() {
        assert_eq!(limits("", "", &[]), (None, None));
        assert_eq!(limits("0::/a\n", V2_MOUNT, &[]), (None, None));
        assert_eq!(limits("nonsense\n", "1 2 - 3\n", &[]), (None, None));
        for text in ["", "max", "100000 0", "0 100000", "-5 100000", "a b", V1_UNLIMITED] {
            let files = [("cpu.max", text), ("memory.max", text)];
            assert_eq!(limits("0::/\n", V2_MOUNT, &files), (None, None), "{text:?}");
        }
    }
}
