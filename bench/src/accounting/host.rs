//! Facts about this host that a reader of a result needs, by name.
//!
//! A fact that cannot be found is left out: a result without it is still a result.

use std::{
    collections::BTreeMap,
    fs,
    os::unix::fs::MetadataExt,
    path::{Path, PathBuf},
};

use procfs_core::{FromRead, Meminfo};

/// Files with one fact each.
const FILES: [(&str, &str); 5] = [
    ("kernel", "/proc/sys/kernel/osrelease"),
    ("cpu_governor", "/sys/devices/system/cpu/cpu0/cpufreq/scaling_governor"),
    ("clock_source", "/sys/devices/system/clocksource/clocksource0/current_clocksource"),
    ("cgroup_cpu_max", "/sys/fs/cgroup/cpu.max"),
    ("cgroup_memory_max", "/sys/fs/cgroup/memory.max"),
];

/// Files in which a hypervisor or a cloud names itself.
const FIRMWARE_FILES: [&str; 4] = [
    "/sys/hypervisor/type",
    "/sys/class/dmi/id/sys_vendor",
    "/sys/class/dmi/id/product_name",
    "/sys/firmware/devicetree/base/compatible",
];

/// Words in those files that only a virtual machine has, in lower case.
const VIRTUAL_WORDS: [&str; 10] = [
    "amazon ec2",
    "compute engine",
    "dummy-virt",
    "kvm",
    "openstack",
    "parallels",
    "qemu",
    "virtual",
    "vmware",
    "xen",
];

/// Arm's cores in servers, by their part number.
const ARM_PARTS: [(&str, &str); 7] = [
    ("0xd08", "Cortex-A72"),
    ("0xd0c", "Neoverse N1"),
    ("0xd40", "Neoverse V1"),
    ("0xd49", "Neoverse N2"),
    ("0xd4f", "Neoverse V2"),
    ("0xd84", "Neoverse V3"),
    ("0xd8e", "Neoverse N3"),
];

/// Where the kernel says for each weakness of the CPU what it does about it.
const VULNERABILITIES: &str = "/sys/devices/system/cpu/vulnerabilities";

/// Looks around.
pub(crate) fn facts() -> BTreeMap<String, String> {
    let cpu = fs::read_to_string("/proc/cpuinfo").unwrap_or_default();
    let memory = fs::read_to_string("/proc/meminfo").unwrap_or_default();
    let limits = fs::read_to_string("/proc/self/limits").unwrap_or_default();
    let cores = std::thread::available_parallelism().ok().map(|cores| cores.to_string());
    let firmware = FIRMWARE_FILES.map(|path| fs::read_to_string(path).unwrap_or_default());
    let kind = machine_kind(&cpu, &firmware.join(" "));
    let mut facts = BTreeMap::from([
        ("architecture".to_owned(), std::env::consts::ARCH.to_owned()),
        ("machine".to_owned(), kind.to_owned()),
    ]);
    let found = [
        ("cpu", cpu_name(&cpu)),
        ("cores", cores),
        ("memory", field(&memory, "MemTotal")),
        ("open_files_max", open_files(&limits)),
        ("mitigations", mitigations(Path::new(VULNERABILITIES))),
    ];
    let read = FILES.map(|(name, path)| {
        let text = fs::read_to_string(path).ok();
        (name, text.map(|text| text.trim().to_owned()).filter(|text| !text.is_empty()))
    });
    for (name, value) in found.into_iter().chain(read) {
        facts.extend(value.map(|value| (name.to_owned(), value)));
    }
    facts
}

/// `virtual`, `metal` or `unknown`. Only an x86 CPU says whether it runs under a hypervisor.
fn machine_kind(cpuinfo: &str, firmware: &str) -> &'static str {
    let firmware = firmware.to_ascii_lowercase();
    match field(cpuinfo, "flags") {
        Some(flags) if flags.split(' ').any(|it| it == "hypervisor") => "virtual",
        Some(_) => "metal",
        None if firmware.contains(".metal") => "metal",
        None if VIRTUAL_WORDS.iter().any(|word| firmware.contains(word)) => "virtual",
        None => "unknown",
    }
}

/// The model of an x86 CPU, or the implementer and the part of an Arm CPU.
fn cpu_name(cpuinfo: &str) -> Option<String> {
    let Some(implementer) = field(cpuinfo, "CPU implementer") else {
        return field(cpuinfo, "model name");
    };
    let part = field(cpuinfo, "CPU part")?;
    let known = ARM_PARTS.iter().find(|it| implementer == "0x41" && it.0 == part);
    let name = known.map(|it| format!("Arm {}, ", it.1)).unwrap_or_default();
    Some(format!("{name}implementer {implementer}, part {part}"))
}

/// The memory of this host, or the limit of this container if that is lower.
pub(crate) fn memory_bytes() -> Option<u64> {
    let bytes = Meminfo::from_file("/proc/meminfo").ok()?.mem_total;
    let limit = fs::read_to_string("/sys/fs/cgroup/memory.max").unwrap_or_default();
    Some(limit.trim().parse().map_or(bytes, |limit| bytes.min(limit)))
}

/// Device, type and options of the file system on which the process `pid` finds `path`.
pub(crate) fn file_system(pid: u32, path: &str) -> Option<String> {
    let path = fs::read_link(format!("/proc/{pid}/cwd")).unwrap_or_default().join(path);
    let path = path.canonicalize().unwrap_or(path);
    let mounts = fs::read_to_string(format!("/proc/{pid}/mounts")).ok()?;
    let mounts = mounts.lines().map(|line| line.split(' ').collect::<Vec<_>>());
    let above = mounts.filter(|it| it.len() > 3 && path.starts_with(it[1].replace("\\040", " ")));
    let nearest = above.max_by_key(|it| it[1].len())?;
    Some(format!("{} on {} ({})", nearest[2], nearest[0], nearest[3]))
}

/// The name, model, size and write cache of the disk on which the process `pid` finds `path`.
pub(crate) fn disk(pid: u32, path: &str) -> Option<String> {
    let base = if path.starts_with('/') { "root" } else { "cwd" };
    let seen = fs::metadata(format!("/proc/{pid}/{base}/{path}")).ok().map(|it| it.dev());
    // The directories of another user's process are hidden, but its mounts are not.
    let mounted = || Some(fs::metadata(file_system(pid, path)?.split(' ').nth(2)?).ok()?.rdev());
    let folder = disk_folder(seen.or_else(mounted)?)?;
    let read = |name| fs::read_to_string(folder.join(name)).ok().map(|it| it.trim().to_owned());
    let sectors = read("size").and_then(|it| it.parse::<f64>().ok());
    let facts = [
        Some(folder.file_name()?.display().to_string()),
        read("device/model"),
        sectors.map(|it| format!("{:.0} GB", it * 512e-9)),
        read("queue/write_cache").map(|it| it + " cache"),
    ];
    Some(facts.into_iter().flatten().collect::<Vec<_>>().join(", "))
}

/// The folder in `/sys` of the block device with this number, or of its disk if it is a partition.
pub(super) fn disk_folder(device: u64) -> Option<PathBuf> {
    let (major, minor) = ((device >> 8) & 0xfff, (device & 0xff) | ((device >> 12) & 0xfff00));
    let mut folder = fs::canonicalize(format!("/sys/dev/block/{major}:{minor}")).ok()?;
    if folder.join("partition").exists() {
        folder.pop();
    }
    Some(folder)
}

/// The value of the first line `name : value`.
fn field(text: &str, name: &str) -> Option<String> {
    let line = text.lines().find(|line| line.starts_with(name))?;
    Some(line.split_once(':')?.1.trim().to_owned())
}

/// The soft limit.
fn open_files(limits: &str) -> Option<String> {
    let rest = limits.lines().find_map(|line| line.strip_prefix("Max open files"))?;
    rest.split_whitespace().next().map(str::to_owned)
}

/// What is done against weaknesses, which costs time at each call of the kernel.
fn mitigations(folder: &Path) -> Option<String> {
    let entries = fs::read_dir(folder).ok()?.filter_map(Result::ok);
    let mut active: Vec<String> = entries
        .filter_map(|entry| {
            let state = fs::read_to_string(entry.path()).ok()?;
            let name = entry.file_name().into_string().ok()?;
            state.starts_with("Mitigation").then_some(name)
        })
        .collect();
    active.sort();
    Some(if active.is_empty() { "none".to_owned() } else { active.join(" ") })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn an_arm_host_is_metal_only_on_evidence_and_its_cpu_has_a_name() {
        let arm = "Features\t: fp asimd\nCPU implementer\t: 0x41\nCPU part\t: 0xd40\n";
        let firmware = ["", "Amazon EC2 m7g.large", "Amazon EC2 m7g.metal", "linux,dummy-virt"];
        assert_eq!(
            firmware.map(|it| machine_kind(arm, it)),
            ["unknown", "virtual", "metal", "virtual"]
        );
        let x86 = ["flags\t: fpu hypervisor sse", "flags\t: fpu sse"];
        assert_eq!(x86.map(|it| machine_kind(it, "")), ["virtual", "metal"]);
        assert_eq!(cpu_name(arm).as_deref(), Some("Arm Neoverse V1, implementer 0x41, part 0xd40"));
        let other = cpu_name(&arm.replace("0x41", "0xc0"));
        assert_eq!(other.as_deref(), Some("implementer 0xc0, part 0xd40"));
    }

    #[test]
    fn facts_are_read_from_what_the_kernel_writes() {
        assert_eq!(field("a : 1\nmodel name\t: Some CPU\n", "model name"), Some("Some CPU".into()));
        let limits = "Limit  Soft Limit  Hard Limit  Units\nMax open files  1024  4096  files\n";
        assert_eq!(open_files(limits), Some("1024".into()));
        assert!(
            file_system(std::process::id(), "/proc/1").is_some_and(|it| it.starts_with("proc"))
        );
        let facts = facts();
        assert!(facts.contains_key("kernel") && facts.contains_key("memory"), "{facts:?}");
        assert!(facts.values().all(|value| !value.is_empty()));
    }
}
