//! The idle states that the broker's CPUs may enter.

use millrace_engine::config::{BrokerConfig, CpuList};

use crate::tune::{
    finding::{Finding, Status},
    host::Host,
    limits::IDLE_EXIT_US_MAX,
};

const CPUS: &str = "/sys/devices/system/cpu";

/// Reading this device gives the limit that programs such as tuned have set for all CPUs.
const LATENCY_LIMIT: &str = "/dev/cpu_dma_latency";

/// One finding for the deepest idle state of the broker's CPUs.
pub(crate) fn check(host: &Host, config: &BrokerConfig) -> Finding {
    let reason = "A request for a sleeping shard waits until its CPU has woken. `cpupower idle-set \
                  -D 21` or tuned's latency-performance profile turns the deep states off. That \
                  uses more power and can lower turbo frequencies, so apply does not do it.";
    let recommended = format!("no state that takes over {IDLE_EXIT_US_MAX} µs to wake");
    let finding = Finding::new("cpu-idle", recommended, reason);
    let of_broker = |cpu: &usize| config.cpu_list.iter().all(|it| it.as_slice().contains(cpu));
    let cpus = host.numbered(CPUS, "cpu").into_iter().map(|cpu| cpu as usize).filter(of_broker);
    let cpus: Vec<usize> = cpus.filter(|cpu| !states(host, *cpu).is_empty()).collect();
    if cpus.is_empty() {
        let absent = "the kernel manages no idle states, as is usual in a virtual machine";
        return finding.found(Status::Unavailable, absent);
    }
    let limit = host.read_bytes(LATENCY_LIMIT).ok().and_then(|bytes| bytes.try_into().ok());
    let limit_us = limit.map(|bytes| u64::from(u32::from_ne_bytes(bytes)));
    let deepest = |cpu: &usize| Some((deepest_state(host, *cpu, limit_us)?, *cpu));
    let all: Vec<_> = cpus.iter().filter_map(deepest).collect();
    let Some(((exit_us, name), _)) = all.iter().max() else {
        return finding.found(Status::Ok, "all idle states are off");
    };
    let slowest: CpuList = all.iter().filter(|it| it.0.0 == *exit_us).map(|it| it.1).collect();
    let mut current = format!("{name} takes {exit_us} µs to wake on CPUs {slowest}");
    let is_fine = *exit_us <= IDLE_EXIT_US_MAX;
    if !is_fine && limit_us.is_none() {
        current.push_str(&format!(", unless {LATENCY_LIMIT} forbids it; only root can read that"));
    }
    finding.found(Status::Note.unless(is_fine), current)
}

fn states(host: &Host, cpu: usize) -> Vec<u32> {
    host.numbered(format!("{CPUS}/cpu{cpu}/cpuidle"), "state")
}

/// The exit latency in microseconds and the name of the deepest state that `cpu` may enter.
fn deepest_state(host: &Host, cpu: usize, limit_us: Option<u64>) -> Option<(u64, String)> {
    let read = |name: &str| host.read(format!("{CPUS}/cpu{cpu}/{name}")).unwrap_or_default();
    // In this file, 0 means no limit, and "n/a" a limit of zero.
    let own_limit_us = match read("power/pm_qos_resume_latency_us").as_str() {
        "n/a" => Some(0),
        text => text.parse().ok().filter(|us: &u64| *us > 0),
    };
    let allowed = |state: u32| {
        let field = |name: &str| read(&format!("cpuidle/state{state}/{name}"));
        let exit_us: u64 = field("latency").parse().ok()?;
        let is_within = [limit_us, own_limit_us].iter().flatten().all(|limit| exit_us <= *limit);
        (is_within && field("disable") != "1").then(|| (exit_us, field("name")))
    };
    states(host, cpu).into_iter().filter_map(allowed).max()
}
