//! Finds out whether a path lies below a mount point that is configured, but not mounted.
//!
//! The mount would later hide whatever is stored there. A table that cannot be read names nothing.

#![expect(clippy::disallowed_methods, reason = "the seam itself: it never runs on a shard")]

use std::{
    fs, io,
    path::{self, Component, Path, PathBuf},
};

use crate::io::mounts::{Mount, unescape};

const FSTAB: &str = "/etc/fstab";
const SYSTEMD_UNITS: &str = "/etc/systemd/system";

/// The most symbolic links that the kernel follows in one path.
const LINKS_MAX: u8 = 40;

/// A mount that the host's configuration asks for.
struct Configured {
    point: PathBuf,
    /// The directory that a bind mount shows there.
    source: Option<PathBuf>,
    file: PathBuf,
}

/// Whether `inner` shows what `outer` has at the same place. systemd makes such a mount for each
/// path that a sandboxed service may write, whether or not a volume is there.
fn repeats(inner: &Mount, outer: &Mount) -> bool {
    let below = || inner.point.strip_prefix(&outer.point);
    // The options tell btrfs subvolumes apart.
    (&inner.device, &inner.superblock_options) == (&outer.device, &outer.superblock_options)
        && inner.point != outer.point
        && below().is_ok_and(|below| outer.root.join(below) == inner.root)
}

/// Checks that every volume on the way to `dir`, which need not exist, is mounted. Blocks.
///
/// # Errors
/// One is not. The text names it and the remedy, but not `dir`.
pub fn check_mounted(dir: &Path) -> io::Result<()> {
    // Only a lookup inside an automount's directory triggers it.
    let _may_not_exist = fs::metadata(dir.join("."));
    let Ok(table) = fs::read("/proc/self/mountinfo") else { return Ok(()) };
    let mounted = mount_points(&table);
    let configured = configured(&mounted);
    let mut path = resolve(dir, &mounted);
    // Each round follows one bind mount to its source.
    for _ in &configured {
        let above = configured.iter().filter(|it| path.starts_with(&it.point));
        let Some(Configured { point, source, file }) = above.max_by_key(|it| &it.point) else {
            break;
        };
        if !mounted.iter().any(|it| it.starts_with(point) && path.starts_with(it)) {
            let (point, file) = (point.display(), file.display());
            return Err(io::Error::other(format!(
                "{file} names a volume at {point}, which is not mounted and would hide what is \
                 stored here; mount it, or remove it from {file} if it is gone for good"
            )));
        }
        let Some((source, below)) = source.as_ref().zip(path.strip_prefix(point).ok()) else {
            break;
        };
        path = resolve(&source.join(below), &mounted);
    }
    Ok(())
}

fn configured(mounted: &[PathBuf]) -> Vec<Configured> {
    let fstab = fs::read(FSTAB).unwrap_or_default();
    let units = fs::read_dir(SYSTEMD_UNITS).into_iter().flatten().flatten();
    let lines = fstab.split(|byte| *byte == b'\n').filter_map(of_fstab_line);
    let all = lines.chain(units.filter_map(|entry| of_unit(entry.path())));
    let all = all.filter(|it| it.point.parent().is_some() && it.source.as_ref() != Some(&it.point));
    all.map(|it| Configured { point: resolve(&it.point, mounted), ..it }).collect()
}

/// See fstab(5). `noauto` and `nofail` make no difference: such a volume is the likeliest to be
/// missing.
fn of_fstab_line(line: &[u8]) -> Option<Configured> {
    let mut fields = line.split(u8::is_ascii_whitespace).filter(|field| !field.is_empty());
    let source = fields.next().filter(|it| !it.starts_with(b"#"))?;
    let point = fields.next().filter(|it| it.starts_with(b"/"))?;
    fields.next().filter(|kind| !matches!(*kind, b"swap" | b"ignore"))?;
    let source = fields.next().is_some_and(has_bind).then(|| unescape(source));
    Some(Configured { point: unescape(point), source, file: FSTAB.into() })
}

fn has_bind(options: &[u8]) -> bool {
    options.split(|byte| *byte == b',').any(|option| matches!(option, b"bind" | b"rbind"))
}

/// See systemd.mount(5).
fn of_unit(file: PathBuf) -> Option<Configured> {
    file.extension().filter(|it| *it == "mount")?;
    let text = fs::read_to_string(&file).ok()?;
    let value = |name| {
        let mut settings = text.lines().filter_map(|line| line.split_once('='));
        settings.rfind(|it| it.0.trim() == name).map(|it| Path::new(it.1.trim()))
    };
    let is_bind = value("Options").is_some_and(|it| has_bind(it.as_os_str().as_encoded_bytes()));
    let point = value("Where").filter(|it| it.is_absolute())?.to_owned();
    Some(Configured { point, source: value("What").map(Path::to_owned).filter(|_| is_bind), file })
}

/// The mount points in `table` (proc_pid_mountinfo(5)) at which a volume is mounted.
fn mount_points(table: &[u8]) -> Vec<PathBuf> {
    // An `autofs` is an automount that has not been triggered, or has failed.
    let all: Vec<_> = Mount::all(table).filter(|it| it.kind != "autofs").collect();
    let volumes = all.iter().filter(|it| !all.iter().any(|outer| repeats(it, outer)));
    volumes.map(|it| it.point.clone()).collect()
}

/// The absolute path without links and `..`. Neither it nor the targets of its links need exist.
/// It does not touch the `mounted` points themselves, because a network volume may hang.
fn resolve(path: &Path, mounted: &[PathBuf]) -> PathBuf {
    let mut resolved = PathBuf::new();
    let mut links_left = LINKS_MAX;
    descend(&mut resolved, &path::absolute(path).unwrap_or_default(), mounted, &mut links_left);
    resolved
}

fn descend(resolved: &mut PathBuf, path: &Path, mounted: &[PathBuf], links_left: &mut u8) {
    for component in path.components() {
        match component {
            Component::CurDir => {}
            Component::ParentDir => _ = resolved.pop(),
            name => {
                resolved.push(name);
                if *links_left > 0
                    && !mounted.contains(resolved)
                    && let Ok(target) = fs::read_link(&*resolved)
                {
                    *links_left -= 1;
                    resolved.pop();
                    descend(resolved, &target, mounted, links_left);
                }
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_subvolume_is_a_volume_but_a_sandbox_or_an_idle_automount_is_none() {
        let table = br"20 1 0:30 /@ / rw shared:1 - btrfs /dev/vda rw,subvol=/@
            21 20 0:30 /@/var /var rw - btrfs /dev/vda rw,subvol=/@/var
            22 20 0:30 /@/mnt/a /mnt/a rw - btrfs /dev/vda rw,subvol=/@
            23 20 0:31 / /mnt/b rw - autofs systemd-1 rw,fd=5
            24 20 0:30 /@/srv /mnt/c\040d\ rw - btrfs /dev/vda rw,subvol=/@
            25 20";
        assert_eq!(mount_points(table), ["/", "/var", r"/mnt/c d\"].map(PathBuf::from));
    }
}
