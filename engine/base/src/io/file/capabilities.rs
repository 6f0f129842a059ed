//! The capabilities of a directory's file system: direct I/O, and one device flush for all files.
//!
//! They are probed once, on a blocking thread, when a disk is opened. If in doubt the probe chooses
//! the safe answer: buffered writes and an fdatasync for each file.

#![expect(
    clippy::disallowed_methods,
    reason = "a probe on a scratch file, before anything is acknowledged"
)]

use std::{
    fs::{self, File, OpenOptions},
    io,
    os::unix::fs::{FileExt, MetadataExt, OpenOptionsExt},
    path::Path,
};

use super::{queue, stable_writes};
use crate::{
    error::Error,
    io::{FlushScope, buf::TailBuf, mounts::Mount, sys},
    limits::DIRECT_ALIGNMENT_BYTES,
};

/// Name of the file through which a disk is flushed; made once and never written again.
pub(super) const FLUSH_FILE: &str = ".flush-handle";

/// What a directory's file system supports.
#[derive(Clone, Debug)]
pub(in crate::io) struct Capabilities {
    /// Files can be opened with `O_DIRECT`, it takes effect, and what is written may change
    /// meanwhile.
    pub(super) direct: bool,
    /// Buffered ring writes run at once instead of on a kernel worker thread.
    pub(super) ring_buffers_inline: bool,
    pub(super) flush_scope: FlushScope,
    /// See [`crate::io::Disk::has_cheap_overwrites`].
    pub(super) cheap_overwrites: bool,
    /// See [`crate::io::Disk::has_durable_writes`].
    pub(super) durable_writes: bool,
    /// Files are locked while they are open for writing, because e4defrag skips locked files. It
    /// moves blocks in a journal transaction that not even an fdatasync of the file commits, so a
    /// power failure would undo the move and lose all later writes.
    pub(super) needs_defrag_lock: bool,
}

impl Capabilities {
    /// The write mode as the `ready on` line shows it.
    pub(in crate::io) fn describe(&self) -> &'static str {
        match (self.direct, self.flush_scope) {
            (true, FlushScope::Disk) => "direct pre-written",
            (true, FlushScope::File) => "direct",
            (false, _) => "buffered",
        }
    }
}

/// Looks at `dir`, which exists and can be written to. `scratch` names a file to try things with.
pub(in crate::io) fn examine(dir: &Path, scratch: &str) -> io::Result<Capabilities> {
    let path = dir.join(scratch);
    let direct = direct_works(&path).or_else(|error| match Error::is_full(&error) {
        true => Ok(direct_is_claimed(dir)),
        false => Err(error),
    });
    match fs::remove_file(&path) {
        Err(error) if error.kind() != io::ErrorKind::NotFound => return Err(error),
        _ => {}
    }
    let direct = direct? && stable_writes::may_change_in_flight(dir)?;
    let mount = mount_of(dir)?;
    let flush_scope = match &mount {
        Some(mount) if direct && has_device_flush(mount) => FlushScope::Disk,
        _ => FlushScope::File,
    };
    let is = |kind| mount.as_ref().is_some_and(|mount| mount.kind == kind);
    let cheap_overwrites = flush_scope == FlushScope::Disk || direct && is("xfs");
    Ok(Capabilities {
        direct,
        ring_buffers_inline: is("xfs"),
        flush_scope,
        cheap_overwrites,
        durable_writes: cheap_overwrites && queue::writes_through(fs::metadata(dir)?.dev()),
        needs_defrag_lock: is("ext4"),
    })
}

/// Whether a direct write to a new file at `path` works and is what it claims to be.
fn direct_works(path: &Path) -> io::Result<bool> {
    let mut options = OpenOptions::new();
    options.write(true).create(true).truncate(true).custom_flags(libc::O_DIRECT);
    let file = match options.open(path) {
        Ok(file) => file,
        Err(error) if error.raw_os_error() == Some(libc::EINVAL) => return Ok(false),
        Err(error) => return Err(error),
    };
    // A memory file system takes the flag and ignores it.
    if matches!(sys::file_system_type(&file)?, libc::TMPFS_MAGIC | RAMFS_MAGIC) {
        return Ok(false);
    }
    if sys::direct_alignment(&file)?.is_some_and(|needed| !fits(needed)) {
        return Ok(false);
    }
    let mut block = TailBuf::unpooled(DIRECT_ALIGNMENT_BYTES);
    block.append(&[0; DIRECT_ALIGNMENT_BYTES]);
    match file.write_at(&block, 0) {
        Ok(written) => Ok(written == DIRECT_ALIGNMENT_BYTES),
        Err(error) if error.raw_os_error() == Some(libc::EINVAL) => Ok(false),
        Err(error) => Err(error),
    }
}

/// Whether the kernel reports direct I/O support, on a disk that is too full to try it. The broker
/// must still start there, to serve and delete records.
fn direct_is_claimed(dir: &Path) -> bool {
    let known = File::open(dir.join(FLUSH_FILE)).and_then(|file| sys::direct_alignment(&file));
    matches!(known, Ok(Some(needed)) if fits(needed))
}

/// Whether our alignment is enough where `needed` bytes are; none are where it cannot be done.
fn fits(needed: u64) -> bool {
    (1..=ALIGNMENT).contains(&needed)
}

const RAMFS_MAGIC: i64 = 0x8584_58f6;
const ALIGNMENT: u64 = DIRECT_ALIGNMENT_BYTES as u64;

/// Whether an fdatasync of a clean file makes all completed direct overwrites durable. The
/// power-cut tests show this for ext4 on one device with barriers.
///
/// XFS does not qualify. At any moment a reflink copy or deduplication can make the next
/// overwrite copy-on-write, and xfs_fsr can move a file's blocks even without reflinks. Only a
/// sync of the file itself commits the new block mapping.
fn has_device_flush(mount: &Mount) -> bool {
    const BREAK_IT: [&str; 4] = ["data=journal", "barrier=0", "nobarrier", "norecovery"];
    let broken = |option: &str| {
        BREAK_IT.contains(&option)
            || option.starts_with("journal_path=")
            || option.starts_with("journal_dev=")
    };
    mount.kind == "ext4" && !mount.options().any(broken)
}

fn mount_of(dir: &Path) -> io::Result<Option<Mount>> {
    let device = fs::metadata(dir)?.dev();
    let id = format!("{}:{}", libc::major(device), libc::minor(device));
    Ok(find_mount(&fs::read("/proc/self/mountinfo")?, &id))
}

fn find_mount(table: &[u8], device: &str) -> Option<Mount> {
    Mount::all(table).find(|mount| mount.device == device)
}

/// Opens the flush handle of `dir`, making it durably if it is not there.
pub(super) fn flush_handle(dir: &Path) -> io::Result<File> {
    let path = dir.join(FLUSH_FILE);
    match OpenOptions::new().write(true).create_new(true).open(&path) {
        Ok(file) => {
            file.write_all_at(b"Flushing this file flushes the disk. Leave it as it is.\n", 0)?;
            file.sync_all()?;
            File::open(dir)?.sync_all()?;
        }
        Err(error) if error.kind() == io::ErrorKind::AlreadyExists => {}
        Err(error) => return Err(error),
    }
    let file = OpenOptions::new().read(true).write(true).open(&path)?;
    file.sync_data()?;
    Ok(file)
}

#[cfg(test)]
mod tests {
    use super::*;

    const EXT4: &str = "25 1 254:0 / / rw,relatime shared:1 - ext4 /dev/vda rw,discard";

    #[test]
    fn a_mount_is_found_by_its_device() {
        let mount = find_mount(EXT4.as_bytes(), "254:0").expect("the device is there");
        assert_eq!(mount.kind, "ext4");
        assert!(has_device_flush(&mount));
        assert!(find_mount(EXT4.as_bytes(), "254:1").is_none());
        assert!(find_mount(b"nonsense", "254:0").is_none());
    }

    #[test]
    fn what_breaks_a_common_flush_is_seen() {
        for (line, good) in [
            (EXT4.replace("discard", "data=journal"), false),
            (EXT4.replace("discard", "nobarrier"), false),
            (EXT4.replace("ext4", "btrfs"), false),
            (EXT4.replace("ext4", "overlay"), false),
            (EXT4.replace("discard", "journal_dev=65040"), false),
            (EXT4.replace("ext4", "xfs"), false),
            (EXT4.replace("discard", "data=ordered"), true),
            (EXT4.replace("ext4", "xfs").replace("discard", "logdev=/dev/vdb"), false),
        ] {
            let mount = find_mount(line.as_bytes(), "254:0").expect("the device is there");
            assert_eq!(has_device_flush(&mount), good, "{line}");
        }
    }
}
