//! The type and the options of a mount. `apply` changes neither.

use millrace_engine::io::mounts::Mount;

use crate::tune::finding::{Finding, Status};

/// Options that deserve a finding: their spellings, the status, the advice and the reason.
const OPTIONS: [(&[&str], Status, &str, &str); 5] = [
    (
        &["nobarrier", "barrier=0", "volatile", "fsync=volatile"],
        Status::Warning,
        "remove it",
        "With this option, fsync does not flush the disk. A power cut can lose acknowledged \
         records.",
    ),
    (&["ro"], Status::Warning, "rw", "The broker cannot write to a read-only file system."),
    (
        &["data=journal"],
        Status::Warning,
        "data=ordered",
        "ext4 writes all data twice with this option, and supports no direct I/O.",
    ),
    (
        &["sync"],
        Status::Warning,
        "remove it",
        "With this option every write waits for the disk, which defeats group commit.",
    ),
    (
        &["discard"],
        Status::Note,
        "remove it, and enable fstrim.timer",
        "Some disks delay every fsync while they discard the blocks of a deleted segment.",
    ),
];

/// The findings about `mount`.
pub(crate) fn check(mount: &Mount) -> Vec<Finding> {
    let findings = std::iter::once(kind(&mount.kind)).chain(options(mount));
    findings.map(|finding| finding.about(mount.point.to_string_lossy())).collect()
}

fn kind(name: &str) -> Finding {
    let reason = match name {
        "ext4" | "xfs" => "The broker uses direct I/O on these, and is tested with power cuts.",
        "tmpfs" | "ramfs" => "This file system is in memory, so a reboot loses all records.",
        "btrfs" | "zfs" | "overlay" => {
            "On this file system the broker writes through the page cache, which is slower."
        }
        _ => "The broker's durability is not tested on this file system.",
    };
    let status = Status::Warning.unless(matches!(name, "ext4" | "xfs"));
    Finding::new("file-system", "ext4 or xfs", reason).found(status, name)
}

fn options(mount: &Mount) -> Vec<Finding> {
    let find = |names: &[&str]| mount.options().find(|option| names.contains(option));
    let mut findings = Vec::new();
    for (names, status, advice, reason) in OPTIONS {
        let finding = Finding::new("mount-option", advice, reason);
        findings.extend(find(names).map(|option| finding.found(status, option)));
    }
    let reason = "With strictatime, each read of a segment also writes its access time.";
    let finding = Finding::new("mount-option", "noatime or relatime", reason);
    // The mount table has no word for strictatime.
    findings.push(match find(&["noatime", "relatime"]) {
        Some(option) => finding.found(Status::Ok, option),
        None => finding.found(Status::Note, "strictatime"),
    });
    findings
}
