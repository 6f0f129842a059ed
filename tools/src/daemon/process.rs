//! The running processes of this binary, as `/proc` shows them.

use std::{
    env, fs, io,
    os::unix::ffi::OsStrExt,
    path::{Path, PathBuf},
};

use nix::{
    errno::Errno,
    sys::signal::{Signal, kill},
    unistd::Pid,
};

/// Sends SIGTERM to a child that has not been reaped.
pub(crate) fn terminate(child: &std::process::Child) {
    let _may_have_ended = kill(Pid::from_raw(child.id().cast_signed()), Signal::SIGTERM);
}

/// A process that runs the same binary as this one.
#[derive(Debug)]
pub(crate) struct Process {
    id: Pid,
    dir: PathBuf,
    arguments: Vec<String>,
}

impl Process {
    /// All that this user may inspect, including the calling process.
    pub(crate) fn all() -> io::Result<Vec<Self>> {
        let program = env::current_exe()?;
        let entries = fs::read_dir("/proc")?.flatten();
        Ok(entries.filter_map(|entry| Self::read(entry.path(), &program)).collect())
    }

    fn read(dir: PathBuf, program: &Path) -> Option<Self> {
        let id = Pid::from_raw(dir.file_name()?.to_str()?.parse().ok()?);
        let link = fs::read_link(dir.join("exe")).ok()?;
        let link = link.as_os_str().as_bytes();
        // The kernel adds the suffix after an upgrade has replaced the file.
        if link.strip_suffix(b" (deleted)").unwrap_or(link) != program.as_os_str().as_bytes() {
            return None;
        }
        let line = fs::read(dir.join("cmdline")).ok()?;
        let line = String::from_utf8_lossy(&line);
        Some(Self { id, dir, arguments: line.split_terminator('\0').map(str::to_owned).collect() })
    }

    /// Its process ID.
    pub(crate) fn id(&self) -> i32 {
        self.id.as_raw()
    }

    /// Its command line, starting with the program.
    pub(crate) fn arguments(&self) -> &[String] {
        &self.arguments
    }

    /// The environment variables that it was started with, except those that are not UTF-8.
    pub(crate) fn environment(&self) -> io::Result<Vec<(String, String)>> {
        let bytes = fs::read(self.dir.join("environ"))?;
        let entries = bytes.split(|byte| *byte == 0);
        let pairs = entries.filter_map(|entry| str::from_utf8(entry).ok()?.split_once('='));
        Ok(pairs.map(|(name, value)| (name.to_owned(), value.to_owned())).collect())
    }

    /// A path to its working directory.
    pub(crate) fn working_dir(&self) -> PathBuf {
        self.dir.join("cwd")
    }

    /// Sends it a signal, unless it has ended.
    pub(crate) fn signal(&self, signal: Signal) -> io::Result<()> {
        match kill(self.id, signal) {
            Ok(()) | Err(Errno::ESRCH) => Ok(()),
            Err(error) => Err(error.into()),
        }
    }

    /// Whether it has released its ports and files. A container may never reap it.
    pub(crate) fn has_ended(&self) -> bool {
        let Ok(status) = fs::read_to_string(self.dir.join("status")) else { return true };
        status.contains("\nState:\tZ") && status.contains("\nThreads:\t1\n")
    }
}
