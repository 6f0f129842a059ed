//! The CPU frequency governor and the clock source.

use std::{collections::BTreeMap, io};

use millrace_engine::config::CpuList;

use crate::tune::{
    finding::{Finding, Status},
    host::Host,
    tunable::{Change, Tunable},
};

const CPUS: &str = "/sys/devices/system/cpu";
const PERFORMANCE: &str = "performance";
const CLOCK_SOURCES: &str = "/sys/devices/system/clocksource/clocksource0/available_clocksource";

/// Clock sources that are slow to read or coarse. Those of hypervisors are not replaced, because
/// they stay correct when a virtual machine migrates.
const POOR_CLOCK_SOURCES: [&str; 5] = ["hpet", "acpi_pm", "pit", "jiffies", "refined-jiffies"];

/// One finding for the governors of all CPUs.
pub(crate) fn governor(host: &Host) -> Finding {
    let reason = "Other governors lower the frequency of an idle CPU, so the first requests after \
                  a pause are slow. This one uses more power.";
    let finding = Finding::new("cpu-governor", PERFORMANCE, reason);
    let mut cpus_by_governor = BTreeMap::<String, Vec<usize>>::new();
    let (mut changes, mut failure) = (Vec::new(), None);
    for cpu in host.numbered(CPUS, "cpu") {
        let tunable = Tunable::Governor(cpu);
        let from = match tunable.read(host) {
            Ok(from) => from,
            Err(error) if error.kind() == io::ErrorKind::NotFound => continue,
            // The file of an offline CPU fails with EBUSY.
            Err(error) => {
                failure = Some((tunable.path(), error));
                continue;
            }
        };
        cpus_by_governor.entry(from.clone()).or_default().push(cpu as usize);
        // `scaling_available_governors` is ignored: it omits modules that a write would load.
        if from != PERFORMANCE {
            changes.push(Change { tunable, from, to: PERFORMANCE.to_owned() });
        }
    }
    if cpus_by_governor.is_empty() {
        let absent = "this host has no frequency scaling, as is usual in a virtual machine";
        return match failure {
            Some((path, error)) => finding.unreadable(&path, &error),
            None => finding.found(Status::Unavailable, absent),
        };
    }
    let describe = |(name, cpus)| format!("{name} on CPUs {}", CpuList::from_iter(cpus));
    let current: Vec<String> = cpus_by_governor.into_iter().map(describe).collect();
    finding.with_changes(current.join("; "), changes)
}

/// The clock source.
pub(crate) fn clock_source(host: &Host) -> Finding {
    let reason = "The broker reads the clock for every request. That is cheap with the CPU's \
                  counter or a hypervisor's clock, and slow with hpet or acpi_pm. If tsc is not \
                  offered, the kernel log says why.";
    let finding = Finding::new("clock-source", "tsc", reason);
    // The kernel stops listing a TSC that it has found unstable.
    let offered = host.read(CLOCK_SOURCES).unwrap_or_default();
    let has_tsc = offered.split_whitespace().any(|name| name == "tsc");
    let is_fine = |name: &str| !POOR_CLOCK_SOURCES.contains(&name);
    match Tunable::ClockSource.read(host) {
        Ok(name) if !is_fine(&name) && !has_tsc => finding.found(Status::Warning, name),
        current => finding.tuning(Tunable::ClockSource, current, is_fine),
    }
}
