//! A real file system on an imitated device, which has a chosen speed and counts its requests.
//!
//! The device is a direct-I/O loop device on a FUSE file. This process serves it, and so must not
//! use its files: if it died meanwhile, it would wait for itself. A separate process owns the mount
//! and the loop device, and removes them however this one ends.

mod device;
mod model;
mod volume;

use std::{
    io::{BufRead, BufReader},
    os::{fd::AsRawFd, unix::process::CommandExt},
    path::Path,
    process::{self, Child, Command, Stdio},
};

use self::device::Device;
pub use self::{device::Counters, model::Model, volume::Volume};
use crate::{install::Outcome, power::run};

/// Mounts, prints the loop device, and undoes everything when its input ends. A loop device keeps
/// its cache mode after it is detached, and would then drop the flushes of its next user. The ring
/// of a killed process keeps its files open a little longer, so the unmount is retried.
const OWNER: &str = r#"
file=$1 point=$2 options=$3 cache=$4
trap '' HUP INT PIPE TERM
if loop=$(losetup --find --show --direct-io=on "$file"); then
  mode=/sys/block/${loop##*/}/queue/write_cache
  if echo "$cache" > "$mode" && mount -o "$options" "$loop" "$point"; then
    echo "$loop"
    read -r _
    tries=0
    until umount -c "$point" 2> /dev/null; do
      [ $((tries += 1)) -lt 50 ] || { umount -lc "$point"; break; }
      sleep 0.1
    done
  fi
  echo 'write back' > "$mode"
  losetup --detach "$loop"
fi
umount -lc "$file"
rm "$file" && rmdir "${file%/*}"
"#;

/// A mounted file system on an imitated device. It needs root.
pub struct Disk {
    device: Device,
    owner: Child,
    loop_device: String,
}

impl Disk {
    /// Mounts a new `ext4` or `xfs` of `mib` MiB on the directory `point`. XFS needs 300 MiB. The
    /// blocks that get written are kept in a nameless file in the directory `backing`.
    pub fn new(model: Model, kind: &str, mib: u32, backing: &Path, point: &Path) -> Outcome<Self> {
        let (block_size, options) = match kind {
            // Otherwise ext4 would write its inode tables during the measurement.
            "ext4" => ("4096", "noinit_itable"),
            "xfs" => ("size=4096", "defaults"),
            _ => return Err(format!("unknown file system {kind:?}; use ext4 or xfs").into()),
        };
        let point = point.canonicalize()?;
        let image = tempfile::tempfile_in(backing)?;
        image.set_len(u64::from(mib) << 20)?;
        let image_path = format!("/proc/{}/fd/{}", process::id(), image.as_raw_fd());
        run(Command::new(format!("mkfs.{kind}")).args(["-q", "-b", block_size, &image_path]))?;
        let folder = tempfile::TempDir::with_prefix("millrace-imitated-")?;
        let file = folder.path().join("device");
        let device = Device::plug(model, image, &file)?;
        let cache = if model.flush.is_some() { "write back" } else { "write through" };
        let mut owner = Command::new("sh");
        owner.args(["-c", OWNER, "imitated"]).args([file, point]).args([options, cache]);
        let owner = owner.stdin(Stdio::piped()).stdout(Stdio::piped()).process_group(0).spawn()?;
        let _removed_by_the_owner = folder.keep();
        let mut disk = Self { device, owner, loop_device: String::new() };
        let mut lines = BufReader::new(disk.owner.stdout.take().ok_or("no pipe")?).lines();
        disk.loop_device = lines.next().ok_or("cannot mount the imitated device")??;
        disk.take_counters();
        Ok(disk)
    }

    /// The path of the block device, such as `/dev/loop0`.
    #[must_use]
    pub fn loop_device(&self) -> &str {
        &self.loop_device
    }

    /// The requests since the last call, or since the mount.
    pub fn take_counters(&self) -> Counters {
        self.device.take_counters()
    }
}

impl Drop for Disk {
    fn drop(&mut self) {
        // This closes its input first.
        let _ = self.owner.wait();
    }
}
