//! The kernel's table of mounts, as proc_pid_mountinfo(5) describes it.
//!
//! Paths need not be UTF-8, which is why `procfs-core` does not read this table.

use std::{ffi::OsString, os::unix::ffi::OsStringExt, path::PathBuf};

/// One line of a `mountinfo` file.
#[derive(Clone, Debug)]
pub struct Mount {
    /// The device number, as `major:minor`.
    pub device: String,
    /// The directory of the file system that appears at the mount point.
    pub root: PathBuf,
    /// Where it is mounted.
    pub point: PathBuf,
    /// The type of the file system.
    pub kind: String,
    /// What was mounted, such as the path of a block device.
    pub source: PathBuf,
    mount_options: String,
    /// They name a btrfs subvolume, and the controllers of a cgroup v1 hierarchy.
    pub(super) superblock_options: String,
}

impl Mount {
    /// The mounts in `table`. Malformed lines are skipped.
    pub fn all(table: &[u8]) -> impl Iterator<Item = Self> {
        table.split(|byte| *byte == b'\n').filter_map(Self::parse)
    }

    fn parse(line: &[u8]) -> Option<Self> {
        // The source can be empty, so every space ends a field.
        let mut fields = line.trim_ascii().split(|byte| *byte == b' ');
        let text = |field| String::from_utf8_lossy(field).into_owned();
        Some(Self {
            device: text(fields.nth(2)?),
            root: unescape(fields.next()?),
            point: unescape(fields.next()?),
            mount_options: text(fields.next()?),
            kind: text(fields.by_ref().skip_while(|field| *field != b"-").nth(1)?),
            source: unescape(fields.next()?),
            superblock_options: text(fields.next()?),
        })
    }

    /// The options of the mount and of its superblock.
    pub fn options(&self) -> impl Iterator<Item = &str> {
        self.mount_options.split(',').chain(self.superblock_options.split(','))
    }
}

/// This table and `fstab` write a space as `\040`, and likewise other bytes.
pub(super) fn unescape(mut field: &[u8]) -> PathBuf {
    let mut bytes = Vec::with_capacity(field.len());
    while let [first, rest @ ..] = field {
        let digits = rest.get(..3).filter(|_| *first == b'\\');
        let escaped = digits.and_then(|it| u8::from_str_radix(str::from_utf8(it).ok()?, 8).ok());
        bytes.push(escaped.unwrap_or(*first));
        field = if escaped.is_some() { &rest[3..] } else { rest };
    }
    OsString::from_vec(bytes).into()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_path_keeps_its_bytes_and_a_source_may_be_empty() {
        let table =
            b"nonsense\n21 1 0:9 / /caf\xe9\\040x ro shared:1 master:2 - tmpfs  rw,size=4k\n";
        let [mount] = &Mount::all(table).collect::<Vec<_>>()[..] else { panic!("one mount") };
        assert_eq!(mount.point.as_os_str().as_encoded_bytes(), b"/caf\xe9 x");
        assert_eq!((&*mount.device, &*mount.kind), ("0:9", "tmpfs"));
        assert!(mount.options().eq(["ro", "rw", "size=4k"]));
    }
}
