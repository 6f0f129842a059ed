//! The profile file: where it is, who may read it, and how it is replaced.

use std::{
    env,
    fmt::Display,
    fs::{self, DirBuilder, File, TryLockError},
    io::{self, ErrorKind, Write},
    os::unix::fs::{DirBuilderExt, MetadataExt, OpenOptionsExt},
    path::{Path, PathBuf},
    thread,
    time::{Duration, Instant},
};

use millrace_engine::text::{self, FileKind};
use nix::unistd::geteuid;

use super::contents::Contents;
use crate::failure::{Failure, Outcome};

/// How long a change waits for another one to end.
const LOCK_WAIT_MAX: Duration = Duration::from_secs(30);

/// The user's profile file, which need not exist.
#[derive(Debug)]
pub(crate) struct ProfileFile {
    path: PathBuf,
}

impl ProfileFile {
    pub(crate) fn locate() -> Outcome<Self> {
        let absolute = |name| env::var_os(name).map(PathBuf::from).filter(|it| it.is_absolute());
        let base = absolute("XDG_CONFIG_HOME").or_else(|| Some(absolute("HOME")?.join(".config")));
        let base = base.ok_or_else(|| {
            Failure::line("profiles need HOME or XDG_CONFIG_HOME to be an absolute path")
        })?;
        Ok(Self { path: base.join("millrace/profiles.toml") })
    }

    pub(crate) fn path(&self) -> &Path {
        &self.path
    }

    /// Whether this user has no such file. That includes a home directory that is closed to the
    /// user, as after `sudo -u`.
    pub(crate) fn is_absent(&self) -> bool {
        fs::symlink_metadata(&self.path).is_err_and(|error| {
            use ErrorKind::{NotADirectory, NotFound, PermissionDenied};
            matches!(error.kind(), NotFound | NotADirectory | PermissionDenied)
        })
    }

    pub(crate) fn read(&self) -> Outcome<Contents> {
        if self.is_absent() {
            return Ok(Contents::default());
        }
        let found = fs::metadata(&self.path).map_err(|error| self.failure(error))?;
        if !found.is_file() {
            return Err(self.failure("it is not a regular file"));
        } else if found.uid() != geteuid().as_raw() {
            return Err(self.failure("it belongs to another user; set HOME to your own directory"));
        } else if found.mode() & 0o077 != 0 {
            return Err(self.failure("other users have access to it; run `chmod 600` on it"));
        } else if found.len() == 0 {
            return Ok(Contents::default());
        }
        let text = text::read(&self.path, FileKind::Toml)
            .map_err(|error| Failure::line(format!("cannot use the profile file {error}")))?;
        Contents::parse(&text).map_err(|cause| self.failure(cause))
    }

    /// Reads, changes and replaces the file, under a lock. After a failure it is as before.
    pub(crate) fn update<T>(&self, change: impl FnOnce(&mut Contents) -> Outcome<T>) -> Outcome<T> {
        // A link to the file stays a link.
        let target = fs::canonicalize(&self.path).unwrap_or_else(|_| self.path.clone());
        let directory = lock(target.parent().expect("an absolute path of a file"));
        let directory = directory.map_err(|error| self.failure(error))?;
        let mut contents = self.read()?;
        let result = change(&mut contents)?;
        let text = contents.text();
        if text.len() as u64 > FileKind::Toml.max_bytes() {
            return Err(self.failure("it would exceed its size limit; delete some profiles"));
        }
        let replaced = replace(&target, &text).and_then(|()| directory.sync_all());
        replaced.map(|()| result).map_err(|error| self.failure(error))
    }

    fn failure(&self, cause: impl Display) -> Failure {
        Failure::line(format!("cannot use the profile file {}: {cause}", self.path.display()))
    }
}

/// Creates the directory if necessary. It is locked until the result is dropped.
fn lock(directory: &Path) -> io::Result<File> {
    DirBuilder::new().recursive(true).mode(0o700).create(directory)?;
    let (directory, start) = (File::open(directory)?, Instant::now());
    loop {
        match directory.try_lock() {
            Ok(()) => return Ok(directory),
            Err(TryLockError::Error(error)) => return Err(error),
            Err(TryLockError::WouldBlock) if start.elapsed() > LOCK_WAIT_MAX => {
                return Err(io::Error::other("another command is changing it; try again"));
            }
            Err(TryLockError::WouldBlock) => thread::sleep(Duration::from_millis(10)),
        }
    }
}

fn replace(path: &Path, text: &str) -> io::Result<()> {
    let temporary = path.with_added_extension("new");
    let _usually_absent = fs::remove_file(&temporary);
    let mut file = File::options().write(true).create_new(true).mode(0o600).open(&temporary)?;
    let written = file.write_all(text.as_bytes()).and_then(|()| file.sync_all());
    written.and_then(|()| fs::rename(&temporary, path)).inspect_err(|_| {
        let _best_effort = fs::remove_file(&temporary);
    })
}
