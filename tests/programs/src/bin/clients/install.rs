//! The client libraries, each in a folder of the cache, filled once per lock file.
//!
//! Does not know what the clients do.

use std::fs;
use std::path::{Path, PathBuf};
use std::process::Command;

use millrace_tests::install::{self, debian, run, venv};

use crate::Outcome;

/// Where sources are and where installed things go.
pub(crate) struct Places {
    /// `tests/clients` of the repository.
    pub sources: PathBuf,
    /// Cache directory of this program.
    pub cache: PathBuf,
}

impl Places {
    /// `cache` or `$MILLRACE_CACHE` or `.cache` at the root of the repository.
    ///
    /// # Errors
    /// The directory cannot be made.
    pub(crate) fn find() -> Outcome<Self> {
        let sources = millrace_tests::folder().join("clients");
        Ok(Self { sources, cache: install::cache("clients")? })
    }

    /// kcat from Debian.
    ///
    /// # Errors
    /// The package manager's.
    pub(crate) fn kcat(&self) -> Outcome<()> {
        debian("kcat", &["kcat"])
    }

    /// The virtual environment with the three Python clients; returns its interpreter.
    ///
    /// # Errors
    /// The package managers'.
    pub(crate) fn python(&self) -> Outcome<PathBuf> {
        let home = self.cache.join("python");
        let lock = self.sources.join("python/requirements.txt");
        install_once(&home, &[&lock], |home| {
            venv(home)?;
            run(Command::new(home.join("bin/pip")).args(["install", "-q", "-r"]).arg(&lock))
        })?;
        Ok(home.join("bin/python"))
    }

    /// kafkajs with its codec plug-ins; returns the directory that holds `node_modules`.
    ///
    /// # Errors
    /// The package managers'.
    pub(crate) fn kafkajs(&self) -> Outcome<PathBuf> {
        let home = self.cache.join("kafkajs");
        let sources = self.sources.join("kafkajs");
        let locks = [sources.join("package.json"), sources.join("package-lock.json")];
        debian("node", &["nodejs"])?;
        install_once(&home, &[&locks[0], &locks[1]], |home| {
            install::npm()?;
            for lock in &locks {
                fs::copy(lock, home.join(lock.file_name().ok_or("a lock file has a name")?))?;
            }
            run(Command::new("npm")
                .args(["ci", "--no-audit", "--no-fund", "--loglevel=error"])
                .current_dir(home))
        })?;
        Ok(home)
    }

    /// Builds the Go client with this name; returns the program.
    ///
    /// # Errors
    /// The package managers' and the compiler's.
    pub(crate) fn go(&self, name: &str) -> Outcome<PathBuf> {
        let program = self.cache.join(name);
        let go = install::go()?;
        let sources = self.sources.join("go").join(name);
        run(Command::new(go).args(["build", "-o"]).arg(&program).arg(".").current_dir(sources))?;
        Ok(program)
    }
}

/// As [`install::once`], for the contents of `locks`.
fn install_once(
    home: &Path,
    locks: &[&Path],
    install: impl FnOnce(&Path) -> Outcome<()>,
) -> Outcome<()> {
    let texts: Result<Vec<_>, _> = locks.iter().map(fs::read_to_string).collect();
    install::once(home, &texts?.concat(), install)
}
