//! The host's files, or a copy of them under `--root`.
//!
//! Callers name a file as the kernel's documentation does, such as `/proc/swaps`. A symbolic link
//! that leaves the root is an error, so a copy never leads to the real `/sys`.

use std::{
    fs::{self, File},
    io::{self, Write},
    path::{Path, PathBuf},
};

use millrace_engine::types::lean::LeanSort;

/// A directory tree with `/sys` and `/proc` in it.
#[derive(Debug)]
pub(crate) struct Host {
    root: PathBuf,
}

impl Host {
    /// The tree at `root`, which must be a directory.
    pub(crate) fn new(root: &Path) -> io::Result<Self> {
        let root = root.canonicalize()?;
        if root.is_dir() { Ok(Self { root }) } else { Err(io::ErrorKind::NotADirectory.into()) }
    }

    /// Whether this is the running system and not a copy.
    pub(crate) fn is_live(&self) -> bool {
        self.root == Path::new("/")
    }

    /// The name under which this process reaches `path`. Links are not resolved.
    pub(crate) fn join(&self, path: &Path) -> PathBuf {
        self.root.join(path.strip_prefix("/").unwrap_or(path))
    }

    /// `path` with all links resolved, as the host itself would name it.
    pub(crate) fn resolve(&self, path: impl AsRef<Path>) -> io::Result<PathBuf> {
        match self.join(path.as_ref()).canonicalize()?.strip_prefix(&self.root) {
            Ok(inside) => Ok(Path::new("/").join(inside)),
            Err(_) => Err(io::Error::other("the path leads out of the --root directory")),
        }
    }

    /// Resolves the absolute `path` or, if it does not exist, its nearest parent that does.
    pub(crate) fn resolve_nearest(&self, path: &Path) -> io::Result<PathBuf> {
        match (self.resolve(path), path.parent()) {
            (Err(error), Some(parent)) if error.kind() == io::ErrorKind::NotFound => {
                self.resolve_nearest(parent)
            }
            (resolved, _) => resolved,
        }
    }

    /// The text of a file, without the white space around it.
    pub(crate) fn read(&self, path: impl AsRef<Path>) -> io::Result<String> {
        Ok(String::from_utf8_lossy(&self.read_bytes(path)?).trim().to_owned())
    }

    /// The bytes of a file.
    pub(crate) fn read_bytes(&self, path: impl AsRef<Path>) -> io::Result<Vec<u8>> {
        fs::read(self.join(&self.resolve(path)?))
    }

    /// Whether a process with this name is running.
    pub(crate) fn is_running(&self, name: &str) -> bool {
        let has_name =
            |pid: &u32| self.read(format!("/proc/{pid}/comm")).is_ok_and(|it| it == name);
        self.numbered("/proc", "").iter().any(has_name)
    }

    /// The sorted names in a directory. One that cannot be read has none.
    pub(crate) fn list(&self, path: impl AsRef<Path>) -> Vec<String> {
        let entries = self.resolve(path).and_then(|path| fs::read_dir(self.join(&path)));
        let entries = entries.into_iter().flatten().flatten();
        let mut names: Vec<_> =
            entries.filter_map(|it| it.file_name().into_string().ok()).collect();
        names.lean_sort();
        names
    }

    /// The sorted numbers of the names in a directory that are `prefix` and a number.
    pub(crate) fn numbered(&self, path: impl AsRef<Path>, prefix: &str) -> Vec<u32> {
        let number = |name: &String| name.strip_prefix(prefix)?.parse().ok();
        let mut numbers: Vec<u32> = self.list(path).iter().filter_map(number).collect();
        numbers.sort_unstable();
        numbers
    }

    /// Whether the file's mode lets nobody write, which is how the kernel marks a fixed value.
    pub(crate) fn is_read_only(&self, path: impl AsRef<Path>) -> bool {
        fs::metadata(self.join(path.as_ref())).is_ok_and(|file| file.permissions().readonly())
    }

    /// Replaces the text of an existing file. The kernel needs the value in a single write.
    pub(crate) fn write(&self, path: impl AsRef<Path>, value: &str) -> io::Result<()> {
        let path = self.resolve(path)?;
        if self.is_read_only(&path) {
            return Err(io::Error::other("the file is read-only"));
        }
        let mut file = File::options().write(true).truncate(true).open(self.join(&path))?;
        file.write_all(format!("{value}\n").as_bytes())
    }
}
