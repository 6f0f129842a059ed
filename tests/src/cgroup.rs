//! A cgroup with limits for one test, created below the cgroup of the test process.
//!
//! No existing cgroup is changed, so cgroup v2 works only if the parent already delegates the
//! controller. The cgroup is removed on drop, which must happen after its processes have ended.

use std::{
    ffi::CString,
    fs, io,
    os::unix::ffi::OsStringExt,
    path::{Path, PathBuf},
    sync::atomic::{AtomicUsize, Ordering},
};

use crate::{kernel::Confinement, mount::may_mount};

/// The period of a CPU quota in a new cgroup, in microseconds.
const PERIOD_US: u64 = 100_000;

/// A cgroup with a limit, and an unlimited cgroup inside it in which the processes run.
#[derive(Debug)]
pub struct Cgroup {
    path: PathBuf,
}

impl Cgroup {
    /// A cgroup with a quota of `percent` of one CPU. `None`, with a printed line, if the test
    /// cannot create one.
    #[must_use]
    pub fn with_cpu_quota(percent: u64) -> Option<Self> {
        Self::create("cpu", ["cpu.cfs_quota_us", "cpu.max"], PERIOD_US * percent / 100)
    }

    /// As [`Cgroup::with_cpu_quota`], with a memory limit.
    #[must_use]
    pub fn with_memory_limit(bytes: u64) -> Option<Self> {
        Self::create("memory", ["memory.limit_in_bytes", "memory.max"], bytes)
    }

    /// As [`Cgroup::with_cpu_quota`], but its processes together compete for the CPUs like this
    /// many threads.
    #[must_use]
    pub fn with_cpu_weight(threads: u64) -> Option<Self> {
        let is_v2 = Path::new("/sys/fs/cgroup/cgroup.controllers").exists();
        Self::create("cpu", ["cpu.shares", "cpu.weight"], threads * if is_v2 { 100 } else { 1024 })
    }

    fn create(controller: &str, files: [&str; 2], limit: u64) -> Option<Self> {
        static CREATED: AtomicUsize = AtomicUsize::new(0);
        if !may_mount() {
            return None;
        }
        let number = CREATED.fetch_add(1, Ordering::Relaxed);
        let name = format!("millrace-test-{}-{number}", std::process::id());
        let created = own_cgroup(controller).and_then(|parent| {
            let path = parent.join(name);
            fs::create_dir(&path).ok()?;
            let cgroup = Self { path };
            let file = files.iter().map(|file| cgroup.path.join(file)).find(|it| it.exists())?;
            fs::write(file, limit.to_string()).ok()?;
            fs::create_dir(cgroup.inner()).ok()?;
            Some(cgroup)
        });
        if created.is_none() {
            println!("not run: needs a writable cgroup with the {controller} controller");
        }
        created
    }

    fn inner(&self) -> PathBuf {
        self.path.join("inner")
    }

    /// Keeps its processes from evading a memory limit by swapping.
    pub fn forbid_swap(&self) -> io::Result<()> {
        let files = [self.inner().join("memory.swappiness"), self.path.join("memory.swap.max")];
        files.iter().filter(|it| it.exists()).try_for_each(|it| fs::write(it, "0"))
    }

    /// The most memory that it has used, with the page cache. `None` if the kernel does not say.
    #[must_use]
    pub fn peak_bytes(&self) -> Option<u64> {
        let read = |name| fs::read_to_string(self.path.join(name)).ok()?.trim().parse().ok();
        ["memory.max_usage_in_bytes", "memory.peak"].into_iter().find_map(read)
    }

    /// How many of its processes the kernel has killed for lack of memory.
    #[must_use]
    pub fn oom_kills(&self) -> u64 {
        let files = [self.inner().join("memory.oom_control"), self.path.join("memory.events")];
        let text = files.iter().find_map(|it| fs::read_to_string(it).ok()).unwrap_or_default();
        text.lines().find_map(|it| it.strip_prefix("oom_kill ")?.parse().ok()).unwrap_or(0)
    }

    /// A confinement that starts a process in the inner cgroup.
    #[must_use]
    pub fn confinement(&self) -> Confinement {
        let path = self.inner().join("cgroup.procs").into_os_string().into_vec();
        let cgroup_procs = Some(CString::new(path).expect("a path has no NUL byte"));
        Confinement { cgroup_procs, ..Confinement::default() }
    }
}

impl Drop for Cgroup {
    fn drop(&mut self) {
        for path in [self.inner(), self.path.clone()].iter().filter(|path| path.exists()) {
            if let Err(error) = fs::remove_dir(path) {
                eprintln!("cannot remove the cgroup {}: {error}", path.display());
            }
        }
    }
}

/// The directory of this process's cgroup for `controller`, at the usual mount point.
fn own_cgroup(controller: &str) -> Option<PathBuf> {
    let text = fs::read_to_string("/proc/self/cgroup").ok()?;
    let lines = || text.lines().filter_map(|line| line.split_once(':')?.1.split_once(':'));
    let v1 = lines().find(|(names, _)| names.split(',').any(|name| name == controller));
    let (hierarchy, path) = v1.or_else(|| lines().find(|(names, _)| names.is_empty()))?;
    let directory = Path::new("/sys/fs/cgroup").join(hierarchy).join(path.trim_start_matches('/'));
    directory.join("cgroup.procs").exists().then_some(directory)
}
