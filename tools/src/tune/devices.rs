//! Finds the mount of a data directory, and the block devices under that mount.

use std::{
    fs, io,
    os::unix::fs::MetadataExt,
    path::{Path, PathBuf},
};

use millrace_engine::io::mounts::Mount;
use nix::sys::stat::{major, minor};

use super::host::Host;

const BLOCK_DEVICES: &str = "/sys/block";
const MOUNT_TABLE: &str = "/proc/self/mountinfo";

/// The mount that holds `directory`, a resolved path.
pub(crate) fn mount_of(host: &Host, directory: &Path) -> io::Result<Mount> {
    let table = host.read_bytes(MOUNT_TABLE);
    let table = table.map_err(|error| io::Error::other(format!("{MOUNT_TABLE}: {error}")))?;
    // The table also lists mounts that another one hides. The device number tells them apart.
    let device = fs::metadata(host.join(directory))?.dev();
    let number = host.is_live().then(|| format!("{}:{}", major(device), minor(device)));
    Mount::all(&table)
        .filter(|mount| directory.starts_with(&mount.point))
        .max_by_key(|it| (Some(&it.device) == number.as_ref(), it.point.as_os_str().len()))
        .ok_or_else(|| io::Error::other(format!("{MOUNT_TABLE} lists no mount for it")))
}

/// The block device of `mount` and all devices under it. A file system may have none.
pub(crate) fn devices_under(host: &Host, mount: &Mount) -> Vec<BlockDevice> {
    // btrfs shows a device number of its own, but names a device as its source.
    let by_source = || {
        let node = host.resolve(&mount.source).ok().filter(|it| it.starts_with("/dev"))?;
        BlockDevice::at(host, &Path::new("/sys/class/block").join(node.file_name()?))
    };
    let by_number = BlockDevice::at(host, &Path::new("/sys/dev/block").join(&mount.device));
    by_number.or_else(by_source).map(|top| top.stack(host)).unwrap_or_default()
}

/// A whole block device: a disk, or a device-mapper, md or NVMe multipath device on top of others.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct BlockDevice {
    directory: PathBuf,
}

impl BlockDevice {
    /// The device at `link` in sysfs. A partition stands for its disk, which has the queue.
    fn at(host: &Host, link: &Path) -> Option<Self> {
        let mut directory = host.resolve(link).ok()?;
        if host.resolve(directory.join("partition")).is_ok() {
            directory.pop();
        }
        Some(Self { directory })
    }

    /// The kernel's name for it, such as `nvme0n1`.
    pub(crate) fn name(&self) -> String {
        self.directory.file_name().unwrap_or_default().to_string_lossy().into_owned()
    }

    /// Its directory in sysfs.
    pub(crate) fn directory(&self) -> &Path {
        &self.directory
    }

    /// The devices directly under it. A disk has none.
    pub(crate) fn lower(&self, host: &Host) -> Vec<Self> {
        let slaves = self.directory.join("slaves");
        let links = host.list(&slaves).into_iter().map(|name| slaves.join(name));
        links.chain(self.nvme_paths(host)).filter_map(|link| Self::at(host, &link)).collect()
    }

    /// With native multipath, `nvme0n1` has a hidden device for each controller, such as
    /// `nvme0c2n1`. Only those have a scheduler and interrupts. Older kernels have no links to
    /// them, but the first and the last number of the names always match.
    fn nvme_paths(&self, host: &Host) -> Vec<PathBuf> {
        let name = self.name();
        let numbers = name.strip_prefix("nvme").and_then(|rest| rest.split_once('n'));
        let Some((subsystem, namespace)) = numbers else { return Vec::new() };
        let (prefix, suffix) = (format!("nvme{subsystem}c"), format!("n{namespace}"));
        let is_path = |other: &String| other.starts_with(&prefix) && other.ends_with(&suffix);
        let paths = host.list(BLOCK_DEVICES).into_iter().filter(is_path);
        paths.map(|path| Path::new(BLOCK_DEVICES).join(path)).collect()
    }

    /// This device and all devices under it, each once.
    pub(crate) fn stack(&self, host: &Host) -> Vec<Self> {
        let (mut stack, mut visited) = (vec![self.clone()], 0);
        while let Some(device) = stack.get(visited) {
            for lower in device.lower(host) {
                if !stack.contains(&lower) {
                    stack.push(lower);
                }
            }
            visited += 1;
        }
        stack
    }
}
