//! The checks. They change nothing on the host, and each explains its own recommendation.

mod cpu;
mod disk;
mod file_system;
mod fsync;
mod idle;
mod interrupts;
mod memory;
mod process;
mod socket_buffers;

use std::path::{self, Path, PathBuf};

use millrace_engine::{config::BrokerConfig, io::mounts::Mount};

use super::{
    devices::{BlockDevice, devices_under, mount_of},
    finding::{Finding, Status},
    host::Host,
};

/// The check that says which devices are under a data directory.
pub(crate) const DATA_DIRECTORY: &str = "data-directory";

/// The check for a daemon that writes the same settings as `apply`.
pub(crate) const TUNED: &str = "tuned";

/// How far the checks go.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Depth {
    /// Only read files.
    Read,
    /// Also create an io_uring and measure fsync latency.
    Probe,
}

/// The findings for a broker with the settings `config` on `host`.
pub(crate) fn run(host: &Host, config: &BrokerConfig, depth: Depth) -> Vec<Finding> {
    let mut findings =
        vec![tuned(host), cpu::governor(host), idle::check(host, config), cpu::clock_source(host)];
    findings.extend(memory::check(host));
    findings.extend(process::limits(host, config));
    findings.extend(socket_buffers::check(host, config));
    if depth == Depth::Probe {
        findings.push(process::io_uring(host));
    }
    let devices = data_directories(host, config, depth, &mut findings);
    findings.extend(devices.iter().flat_map(|device| disk::check(host, device)));
    findings.extend(interrupts::check(host, config, &devices));
    findings
}

fn tuned(host: &Host) -> Finding {
    let reason = "tuned's profiles also set the governor, swappiness and huge pages, and overwrite \
                  the values of apply whenever tuned restarts or switches profiles. Run apply \
                  again after that, or put the values into a profile of your own.";
    let finding = Finding::new(TUNED, "not running, or a profile with the same values", reason);
    if !host.is_running("tuned") {
        return finding.found(Status::Ok, "not running");
    }
    match host.read("/etc/tuned/active_profile").ok().filter(|name| !name.is_empty()) {
        Some(name) => finding.found(Status::Note, format!("running with the profile {name}")),
        None => finding.found(Status::Note, "running"),
    }
}

/// Checks each file system with a data directory once, and returns the devices under them.
fn data_directories(
    host: &Host,
    config: &BrokerConfig,
    depth: Depth,
    findings: &mut Vec<Finding>,
) -> Vec<BlockDevice> {
    let (mut devices, mut mount_points) = (Vec::new(), Vec::<PathBuf>::new());
    for given in &config.log_dirs {
        let directory = path::absolute(given).and_then(|path| host.resolve_nearest(&path));
        let located = directory.and_then(|it| Ok((mount_of(host, &it)?, it)));
        let (mount, directory) = match located {
            Ok(located) => located,
            Err(error) => {
                let current = format!("cannot find its file system: {error}");
                findings.push(data_directory(given).found(Status::Unavailable, current));
                continue;
            }
        };
        let stack = devices_under(host, &mount);
        findings.push(location(host, given, &mount, &stack));
        if mount_points.contains(&mount.point) {
            continue;
        }
        findings.extend(file_system::check(&mount));
        if depth == Depth::Probe {
            findings.push(fsync::check(host, &directory));
        }
        findings.extend(stack.first().map(|device| disk::costs(host, config, device)));
        mount_points.push(mount.point);
        for device in stack {
            if !devices.contains(&device) {
                devices.push(device);
            }
        }
    }
    devices
}

fn data_directory(given: &Path) -> Finding {
    let reason = "The disk checks cover the devices under each data directory. A directory that \
                  does not exist yet is looked up by its nearest parent, so mount its disk first.";
    Finding::new(DATA_DIRECTORY, "a local disk", reason).about(given.to_string_lossy())
}

fn location(host: &Host, given: &Path, mount: &Mount, stack: &[BlockDevice]) -> Finding {
    let point = mount.point.display();
    if stack.is_empty() {
        let current = format!("no block device found under {point}, so no disk is checked");
        return data_directory(given).found(Status::Unavailable, current);
    }
    let names = stack.iter().map(BlockDevice::name).collect::<Vec<_>>().join(", ");
    let exists = path::absolute(given).is_ok_and(|path| host.join(&path).is_dir());
    let verb = if exists { "on" } else { "no such directory yet; it would be on" };
    data_directory(given).found(Status::Note.unless(exists), format!("{verb} {point} ({names})"))
}
