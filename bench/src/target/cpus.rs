//! Separate CPUs for the brokers that the benchmark starts and for its clients.
//!
//! The brokers get the first half of the physical cores, and the clients the rest. Targets are
//! loaded one at a time, so they all get the same CPUs. The nodes of a cluster divide them.
//! During events, whatever shares CPUs with the measuring clients gets a lower priority instead.

use std::{
    fs, io,
    process::{Command, Stdio},
    thread,
};

use millrace_base::text::split_setting;
use millrace_client::{allowed_cpus, keep_on};

use crate::{lineup::product_of, result::Lineup, secrets::target_parts};

/// The arguments of `nice` and `renice` for a tenth of the usual share of a CPU.
const LOW_PRIORITY: [&str; 2] = ["-n", "10"];

/// The CPUs for the brokers of `lineup`, or none if brokers and clients have to share all.
pub(super) fn for_brokers(lineup: &Lineup) -> Vec<usize> {
    let cpus = allowed_cpus().unwrap_or_default();
    // Under a quota, other processes have the same CPUs, and a broker does not pin its threads.
    let has_quota = thread::available_parallelism().map_or(true, |it| it.get() < cpus.len());
    let is_configured =
        ["MILLRACE_SHARDS", "MILLRACE_CPU_LIST"].iter().any(|it| std::env::var_os(it).is_some());
    if has_quota || is_configured || !lineup.workers.is_empty() {
        return Vec::new();
    }
    let core_of = |cpu: usize| {
        let path = format!("/sys/devices/system/cpu/cpu{cpu}/topology/thread_siblings_list");
        let siblings = fs::read_to_string(path).unwrap_or_default();
        siblings.split([',', '-', '\n']).next().and_then(|first| first.parse().ok()).unwrap_or(cpu)
    };
    let cores: Vec<(usize, usize)> = cpus.into_iter().map(|cpu| (core_of(cpu), cpu)).collect();
    choose(cores, &lineup.targets)
}

/// `cpus` has each CPU after the number of its physical core.
fn choose(mut cpus: Vec<(usize, usize)>, targets: &[String]) -> Vec<usize> {
    cpus.sort_unstable();
    let cores: Vec<_> = cpus.chunk_by(|one, next| one.0 == next.0).collect();
    let half: Vec<usize> = cores[..cores.len() / 2].concat().into_iter().map(|it| it.1).collect();
    let fits = |target: &String| needed(target).is_some_and(|count| count <= half.len());
    if !targets.is_empty() && targets.iter().all(fits) { half } else { Vec::new() }
}

/// The least CPUs of a target; `None` if it is not started here, or may choose its CPUs itself.
fn needed(target: &str) -> Option<usize> {
    let parts = target_parts(target);
    let (_, nodes) = product_of(parts.first()?)?;
    let mut shards: usize = 1;
    for part in &parts[1..] {
        let (name, value) = split_setting(part)?;
        let inner = split_setting(value).filter(|_| matches!(name, "set" | "override"));
        match inner.unwrap_or((name, value)) {
            ("shards" | "millrace.shards", count) => shards = count.parse().ok()?,
            (name, _) if name == "config" || name.contains("cpu") => return None,
            _ => {}
        }
    }
    shards.checked_mul(nodes)
}

/// Calls `spawn` on `cpus`, which a process that it starts inherits. Without any, it only calls it.
pub(super) fn on<T>(cpus: &[usize], spawn: impl FnOnce() -> io::Result<T>) -> io::Result<T> {
    if cpus.is_empty() {
        return spawn();
    }
    let own = allowed_cpus()?;
    keep_on(cpus)?;
    let spawned = spawn();
    let _stays_on_these = keep_on(&own);
    spawned
}

/// The program and the arguments of `command` under `nice`, if this host has that.
pub(super) fn with_low_priority(command: Command) -> Command {
    if Command::new("nice").output().is_err() {
        return command;
    }
    let mut nice = Command::new("nice");
    nice.args(LOW_PRIORITY).arg(command.get_program()).args(command.get_args());
    nice
}

/// Gives the same priority to this thread, and to those that it starts.
pub(crate) fn lower_priority() {
    let Ok(thread) = fs::read_link("/proc/thread-self") else { return };
    let mut renice = Command::new("renice");
    renice.args(LOW_PRIORITY).arg("-p").args(thread.file_name());
    let _or_keeps_its_priority =
        renice.stdin(Stdio::null()).stdout(Stdio::null()).stderr(Stdio::null()).status();
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn brokers_get_half_of_the_cores_if_every_target_fits_there() {
        let chosen = |cpus: usize, cores: usize, targets: &str| {
            let targets: Vec<String> = targets.split(',').map(str::to_owned).collect();
            choose((0..cpus).map(|cpu| (cpu % cores, cpu)).collect(), &targets)
        };
        assert_eq!(chosen(2, 2, "millrace,kafka+num.io.threads=2"), [0]);
        assert_eq!(chosen(8, 4, "millrace-3,millrace+shards=4"), [0, 4, 1, 5]);
        assert!(chosen(2, 1, "millrace").is_empty(), "two threads of one core");
        for targets in
            ["millrace-3", "millrace+set=millrace.shards=3", "millrace+cpu-list=3", "millrace,a:1"]
        {
            assert!(chosen(4, 4, targets).is_empty(), "{targets}");
        }
    }
}
