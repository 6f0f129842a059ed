//! A private server of Debian's PostgreSQL, with logical replication and a table of events.

use std::{
    fs,
    ops::Range,
    os::unix::{fs::chown, process::CommandExt},
    path::{Path, PathBuf},
    process::Command,
};

use millrace_tests::{
    install::{self, Outcome},
    kernel::{self, Signal},
    view::patiently,
};
use tempfile::TempDir;

use crate::{events, process::Process};

/// PostgreSQL refuses to run as root, so root runs it as the user `nobody`.
const NOBODY: u32 = 65_534;

/// Returns the folder of PostgreSQL's programs, and installs them if they are missing.
pub(crate) fn install() -> Outcome<PathBuf> {
    let find = || {
        let versions = fs::read_dir("/usr/lib/postgresql").ok()?.flatten();
        versions.map(|it| it.path().join("bin")).filter(|it| it.join("initdb").exists()).max()
    };
    if find().is_none() {
        install::debian_packages(&["postgresql"])?;
    }
    Ok(find().ok_or("the package postgresql has no initdb")?)
}

/// A running server.
pub(crate) struct Postgres {
    programs: PathBuf,
    port: u16,
    server: Process,
    _folder: TempDir,
}

impl Postgres {
    /// Starts it on this port of loopback, and creates the table.
    pub(crate) fn start(port: u16) -> Outcome<Self> {
        let programs = install()?;
        // The user `nobody` may be unable to reach the build's folder.
        let folder = tempfile::tempdir()?;
        if kernel::is_root() {
            chown(folder.path(), Some(NOBODY), Some(NOBODY))?;
        }
        let mut initdb = unprivileged(&programs.join("initdb"), folder.path());
        finish(initdb.args("-D data -U postgres -A trust -E UTF8 --no-locale -N".split(' ')))?;
        let mut server = unprivileged(&programs.join("postgres"), folder.path());
        server.args(["-D", "data", "-h", "127.0.0.1", "-p", &port.to_string()]);
        server.args(["--wal_level=logical", "--unix_socket_directories="]);
        let server = Process::start(&mut server, folder.path().join("log"))?;
        let postgres = Self { programs, port, server, _folder: folder };
        patiently(|| postgres.execute("CREATE TABLE events (id int PRIMARY KEY, message text)"))
            .map_err(|error| format!("{error}{}", postgres.server.log().unwrap_or_default()))?;
        Ok(postgres)
    }

    /// Inserts these events in one transaction.
    pub(crate) fn insert(&self, ids: Range<usize>) -> Outcome<()> {
        let rows: Vec<_> = ids.map(|id| format!("({id}, '{}')", events::message(id))).collect();
        self.execute(&format!("INSERT INTO events VALUES {}", rows.join(",")))
    }

    fn execute(&self, statement: &str) -> Outcome<()> {
        let server =
            format!("host=127.0.0.1 port={} user=postgres client_encoding=UTF8", self.port);
        finish(Command::new(self.programs.join("psql")).args(["-X", "-c", statement, &server]))
    }
}

impl Drop for Postgres {
    /// Asks for a fast shutdown, because a killed server leaves its shared memory behind.
    fn drop(&mut self) {
        if let Ok(None) = self.server.status() {
            let _signalled = kernel::signal(self.server.id(), Signal::Interrupt);
            let _or_killed = patiently(|| Ok(self.server.status()?.ok_or("it still runs")?));
        }
    }
}

fn unprivileged(program: &Path, folder: &Path) -> Command {
    let mut command = Command::new(program);
    command.current_dir(folder);
    if kernel::is_root() {
        command.uid(NOBODY).gid(NOBODY);
    }
    command
}

/// Runs a command, and shows its output only if it fails.
fn finish(command: &mut Command) -> Outcome<()> {
    let output = command.output()?;
    if output.status.success() {
        return Ok(());
    }
    Err(format!("{command:?}: {}", String::from_utf8_lossy(&output.stderr)).into())
}
