//! A small private file system, for tests that need a full, read-only or crashed one.
//!
//! The file system is unmounted when its `Mount` is dropped. The unmount is lazy, so a process that
//! still has files open there only delays the kernel's cleanup.

use std::{
    fs::{self, File},
    io::{self, Write},
    path::{Path, PathBuf},
    process::{Command, Stdio},
    time::{Duration, Instant},
};

use tempfile::TempDir;

use crate::{broker, kernel};

/// The name of the file that backs a loop mount.
const IMAGE: &str = "image";

/// How long the kernel may take to close the files of a killed process.
const UNMOUNT_TIMEOUT: Duration = Duration::from_secs(60);

/// A mounted file system.
#[derive(Debug)]
pub struct Mount {
    point: PathBuf,
    folder: TempDir,
}

/// Users cannot be switched nor file systems mounted without root; the test then says so and
/// passes, or fails where `MILLRACE_TEST_MUST_MOUNT` is set.
#[must_use]
pub fn may_mount() -> bool {
    has(kernel::is_root(), "root")
}

/// As [`may_mount`], for a test that also runs these programs.
#[must_use]
pub fn may_mount_with(programs: &[&str]) -> bool {
    let path = std::env::var_os("PATH").unwrap_or_default();
    let exists = |name| std::env::split_paths(&path).any(|dir| dir.join(name).exists());
    may_mount() && programs.iter().all(|name| has(exists(name), name))
}

/// Whether there is what a test needs; says so where not, or fails where it must run.
fn has(there: bool, what: &str) -> bool {
    let must = std::env::var_os("MILLRACE_TEST_MUST_MOUNT").is_some_and(|value| value == "1");
    assert!(there || !must, "MILLRACE_TEST_MUST_MOUNT=1 needs {what}");
    if !there {
        println!("not run: needs {what}");
    }
    there
}

fn run(command: &mut Command) {
    let status = command.status().expect("the program is installed");
    assert!(status.success(), "{command:?}: {status}");
}

impl Mount {
    fn new(from: impl FnOnce(&Path, &mut Command)) -> Self {
        let folder = broker::fresh_folder("mount");
        let point = folder.path().join("data");
        fs::create_dir(&point).expect("our own folder");
        let mut command = Command::new("mount");
        from(folder.path(), &mut command);
        run(command.arg(&point));
        Self { point, folder }
    }

    /// A file system in memory with these mount options.
    #[must_use]
    pub fn tmpfs(options: &str) -> Self {
        Self::new(|_, command| {
            command.args(["-t", "tmpfs", "-o", options, "tmpfs"]);
        })
    }

    /// An ext4 of `mib` MiB with room for `files` files and directories or a few more, all of it
    /// for everybody's use.
    #[must_use]
    pub fn ext4(mib: u64, files: u32) -> Self {
        let mut make = Command::new("mkfs.ext4");
        make.args(["-q", "-F", "-m", "0", "-N", &files.to_string()]);
        Self::image(mib, make)
    }

    /// An XFS of `mib` MiB, 300 at least, with or without reflinks.
    #[must_use]
    pub fn xfs(mib: u64, has_reflinks: bool) -> Self {
        let mut make = Command::new("mkfs.xfs");
        make.args(["-q", "-m", &format!("reflink={}", u8::from(has_reflinks))]);
        Self::image(mib, make)
    }

    /// A btrfs of `mib` MiB, 110 at least; `None` where nothing here can make one.
    #[must_use]
    pub fn btrfs(mib: u64) -> Option<Self> {
        Self::btrfs_with(mib, &[])
    }

    /// The same with these options of `mkfs.btrfs`.
    #[must_use]
    pub fn btrfs_with(mib: u64, options: &[&str]) -> Option<Self> {
        let mut make = Command::new("mkfs.btrfs");
        let there = make.arg("--version").stdout(Stdio::null()).status().is_ok();
        has(there, "mkfs.btrfs").then(|| {
            let mut make = Command::new("mkfs.btrfs");
            make.arg("-q").args(options);
            Self::image(mib, make)
        })
    }

    /// What `make` makes of a file of `mib` MiB.
    fn image(mib: u64, mut make: Command) -> Self {
        Self::new(|folder, command| {
            let image = folder.join(IMAGE);
            File::create(&image).and_then(|file| file.set_len(mib << 20)).expect("a sparse file");
            run(make.arg(&image));
            command.args(["-o", "loop"]).arg(&image);
        })
    }

    /// An overlay as a container has it, with all that is written to it in `below`.
    #[must_use]
    pub fn overlay(below: &Path) -> Self {
        Self::new(|_, command| {
            let part = |name: &str| {
                let folder = below.join(name);
                fs::create_dir(&folder).expect("it can be written to");
                format!("{name}dir={}", folder.display())
            };
            let options = ["lower", "upper", "work"].map(part).join(",");
            command.args(["-t", "overlay", "-o", &options, "overlay"]);
        })
    }

    /// Where it is.
    #[must_use]
    pub fn path(&self) -> &Path {
        &self.point
    }

    /// Shuts an ext4 or XFS image down without committing its journal, as a power failure would,
    /// and mounts it again. The processes that used it must have ended.
    pub fn crash(&self) {
        run(Command::new("xfs_io").args(["-x", "-c", "shutdown"]).arg(&self.point));
        let started = Instant::now();
        let mut unmount = Command::new("umount");
        unmount.arg(&self.point).stderr(Stdio::null());
        while !unmount.status().expect("umount is installed").success() {
            assert!(started.elapsed() < UNMOUNT_TIMEOUT, "{} stays busy", self.point.display());
            std::thread::sleep(Duration::from_millis(10));
        }
        let image = self.folder.path().join(IMAGE);
        run(Command::new("mount").args(["-o", "loop"]).arg(image).arg(&self.point));
    }

    /// As [`Mount::fill_blocks`], and takes the space of a broker's reserve file too.
    pub fn fill_blocks_and_reserve(&self) -> io::Result<PathBuf> {
        self.fill_blocks()?;
        let inside = fs::read_dir(&self.point)?.flatten().map(|entry| entry.path());
        for directory in inside.chain([self.point.clone()]) {
            let _may_be_released = fs::remove_file(directory.join("millrace.reserve"));
        }
        self.fill_blocks()
    }

    /// Takes every free block with one file, which gives them back when it is removed.
    pub fn fill_blocks(&self) -> io::Result<PathBuf> {
        let path = self.point.join("filler");
        let mut file = File::options().create(true).append(true).open(&path)?;
        for size in [1 << 20, 4 << 10] {
            let zeros = vec![1; size];
            let full = loop {
                if let Err(error) = file.write_all(&zeros).and_then(|()| file.sync_data()) {
                    break error;
                }
            };
            if full.kind() != io::ErrorKind::StorageFull {
                return Err(full);
            }
        }
        Ok(path)
    }

    /// Takes every free inode with empty files in one directory, to be removed with all in it.
    pub fn fill_inodes(&self) -> io::Result<PathBuf> {
        let path = self.point.join("fillers");
        fs::create_dir(&path)?;
        for number in 0.. {
            match File::create(path.join(number.to_string())) {
                Ok(_) => {}
                Err(error) if error.kind() == io::ErrorKind::StorageFull => break,
                Err(error) => return Err(error),
            }
        }
        Ok(path)
    }
}

impl Drop for Mount {
    fn drop(&mut self) {
        // Lazily, as a broker that was killed may hold its last file a little longer.
        let _ = Command::new("umount").arg("-l").arg(&self.point).status();
    }
}

/// A file system on which every write hangs, until this is dropped.
pub struct Frozen(PathBuf);

impl Frozen {
    /// Freezes it with `fsfreeze`.
    #[must_use]
    pub fn new(disk: &Mount) -> Self {
        let status = Command::new("fsfreeze").arg("--freeze").arg(disk.path()).status();
        assert!(status.expect("it is installed").success());
        Self(disk.path().to_owned())
    }
}

impl Drop for Frozen {
    fn drop(&mut self) {
        let _ = Command::new("fsfreeze").arg("--unfreeze").arg(&self.0).status();
    }
}
