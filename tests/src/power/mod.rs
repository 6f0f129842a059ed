//! A real file system on a loop device on a FUSE file. Knows no broker.
//!
//! Invariant: this process opens nothing on either. It serves the device, and would wait for itself
//! beyond any signal if it died meanwhile. Failure behaviour: however it ends, a process of its own
//! takes both mounts away, and the loop device goes with its mount.

mod device;
mod medium;

use std::{
    os::unix::process::CommandExt,
    path::{Path, PathBuf},
    process::{Child, Command, Stdio},
    sync::MutexGuard,
};

use self::device::Device;
pub(crate) use self::device::reply_as_file;
pub use self::medium::{Cut, Medium, Refused};
use crate::{install::Outcome, random::Random, timeouts};

/// `mkfs.xfs` refuses less than 300 MiB.
const SIZE_BYTES: usize = 320 << 20;

/// A mounted file system whose power can be cut.
pub struct Disk {
    kind: &'static str,
    options: &'static str,
    point: PathBuf,
    file: PathBuf,
    device: Option<Device>,
    cleanup: Child,
}

impl Disk {
    /// Makes a file system of this kind and mounts it on the directory `point`.
    pub fn new(kind: &'static str, journals_data: bool, point: &Path) -> Outcome<Self> {
        let file = point.with_extension("device");
        // Its input ends with this process; in a group of its own, Ctrl-C does not reach it.
        let mut cleanup = Command::new("sh");
        cleanup.args(["-c", r#"read -r _; umount -lc "$@""#, "cleanup"]).args([point, &file]);
        cleanup.stdin(Stdio::piped()).stdout(Stdio::null()).stderr(Stdio::null());
        let cleanup = cleanup.process_group(0).spawn()?;
        let options = if journals_data { "loop,data=journal" } else { "loop" };
        let mut disk = Self { kind, options, point: point.to_owned(), file, device: None, cleanup };
        let (sector_bytes, options) = match kind {
            // With smaller sectors a block of a directory can tear, and xfs may then refuse to
            // replay its log: seen once in 260 cuts, on Linux 7.3.
            "xfs" => (4096, ["-q", "-s", "size=4096"]),
            // Blocks as on a disk of real size; a small ext4 would get some of 1 KiB.
            _ => (512, ["-q", "-b", "4096"]),
        };
        disk.device = Some(Device::plug(Medium::new(SIZE_BYTES, sector_bytes), &disk.file)?);
        run(Command::new(format!("mkfs.{kind}")).args(options).arg(&disk.file))?;
        disk.mount()?;
        Ok(disk)
    }

    /// What lies below; all I/O waits while it is held.
    pub fn medium(&self) -> Option<MutexGuard<'_, Medium>> {
        self.device.as_ref().map(Device::medium)
    }

    /// Cuts the power unless it is gone, and mounts what is left; returns how many writes were not
    /// flushed. Whoever used the file system has ended.
    pub fn reboot(&mut self, cut: Cut, random: &mut Random) -> Outcome<usize> {
        self.medium().ok_or("no device")?.cut_after(0);
        // The ring of a killed process holds its files a little longer.
        timeouts::retry(|| run(Command::new("umount").arg("-c").arg(&self.point)))?;
        // Another file below another loop device: no cache of the kernel outlives the cut.
        let mut medium = self.device.take().ok_or("no device")?.unplug();
        let unflushed = medium.power_on(cut, random);
        self.device = Some(Device::plug(medium, &self.file)?);
        self.mount().map_err(|error| format!("{cut:?}: {error}"))?;
        Ok(unflushed)
    }

    fn mount(&self) -> Outcome<()> {
        let options = ["-t", self.kind, "-o", self.options];
        run(Command::new("mount").args(options).args([&self.file, &self.point]))
    }
}

impl Drop for Disk {
    fn drop(&mut self) {
        // Closes its input first.
        let _ = self.cleanup.wait();
    }
}

/// Runs `command` to its end; a failure carries its standard error.
pub fn run(command: &mut Command) -> Outcome<()> {
    let output = command.output().map_err(|error| format!("{command:?}: {error}"))?;
    if output.status.success() {
        return Ok(());
    }
    Err(format!("{command:?}: {}", String::from_utf8_lossy(&output.stderr).trim()).into())
}
