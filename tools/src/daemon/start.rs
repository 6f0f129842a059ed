//! `millrace serve --daemon`: runs the same command line again, in a session of its own.

use std::{
    env,
    fs::{self, File},
    io::{self, Read, Seek, SeekFrom},
    path::{Path, PathBuf},
    process::{Child, Command, Stdio},
    thread,
    time::{Duration, Instant},
};

use crate::failure::{Failure, Outcome};

/// Set for the background process. A name that starts with `MILLRACE_` would be a setting.
const IN_BACKGROUND: &str = "_MILLRACE_IN_BACKGROUND";

/// The longest wait for the broker to be ready. A longer startup goes on in the background.
const READY_WAIT: Duration = Duration::from_secs(5);

const POLL: Duration = Duration::from_millis(10);

/// Which of the two processes this is.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Role {
    /// The process that the user started. Its work is done.
    Launcher,
    /// The background process, which runs the broker.
    Broker,
}

/// Fails if the background process could not read the same settings from `path` again.
pub(crate) fn check_settings_file(path: &Path) -> Outcome {
    let is_any = |names: &[&str]| names.iter().any(|name| path == Path::new(name));
    // The background process has no standard input, even if ours is a regular file.
    let is_input = is_any(&["/dev/stdin", "/dev/fd/0", "/proc/self/fd/0"]);
    let is_special = fs::metadata(path).is_ok_and(|it| !it.is_file()) && !is_any(&["/dev/null"]);
    if is_input || is_special {
        return Err(Failure::line(format!(
            "{} is not a regular file, so a broker in the background cannot read it; save the \
             settings in a file, or use --set",
            path.display()
        )));
    }
    Ok(())
}

/// Starts the background process, or leaves the terminal's session if this is that process.
pub(crate) fn detach() -> Outcome<Role> {
    if env::var_os(IN_BACKGROUND).is_some() {
        nix::unistd::setsid()
            .map_err(|error| Failure::line(format!("cannot detach from the terminal: {error}")))?;
        return Ok(Role::Broker);
    }
    let path = log_path();
    let shown = path.display();
    let unusable = |error: io::Error| {
        Failure::line(format!("cannot use {shown}: {error}; set LOG_DIR to another directory"))
    };
    let (writer, reader) = open_log(&path).map_err(unusable)?;
    let mut broker = spawn(writer)
        .map_err(|error| Failure::line(format!("cannot start the broker's process: {error}")))?;
    let state = match watch(&mut broker, reader).map_err(unusable)? {
        Startup::Ready => "is ready",
        Startup::Unfinished => "is still starting",
        Startup::Failed(reason) => {
            return Err(Failure::line(format!("the broker did not start: {reason} (see {shown})")));
        }
    };
    let id = broker.id();
    millrace_engine::notice!(info: "millrace: the broker {state}, as process {id}; see {shown}");
    Ok(Role::Launcher)
}

/// Where Kafka's script writes if it is run from its installation directory.
fn log_path() -> PathBuf {
    let dir = env::var_os("LOG_DIR").filter(|dir| !dir.is_empty());
    PathBuf::from(dir.unwrap_or_else(|| "logs".into())).join("kafkaServer.out")
}

/// Opens the log for appending, and for reading what is appended.
fn open_log(path: &Path) -> io::Result<(File, File)> {
    path.parent().map_or(Ok(()), fs::create_dir_all)?;
    let writer = File::options().create(true).append(true).open(path)?;
    let mut reader = File::open(path)?;
    reader.seek(SeekFrom::End(0))?;
    Ok((writer, reader))
}

fn spawn(log: File) -> io::Result<Child> {
    let mut command = Command::new(env::current_exe()?);
    command.args(env::args_os().skip(1)).env(IN_BACKGROUND, "1");
    command.stdin(Stdio::null()).stdout(log.try_clone()?).stderr(log).spawn()
}

enum Startup {
    Ready,
    Unfinished,
    Failed(String),
}

fn watch(broker: &mut Child, mut log: File) -> io::Result<Startup> {
    let (start, mut logged) = (Instant::now(), Vec::new());
    while start.elapsed() < READY_WAIT {
        let status = broker.try_wait()?;
        log.read_to_end(&mut logged)?;
        let text = String::from_utf8_lossy(&logged);
        if let Some(status) = status {
            let last = text.lines().last().map(|line| line.trim_start_matches("millrace: "));
            return Ok(Startup::Failed(last.map_or_else(|| status.to_string(), str::to_owned)));
        }
        if text.contains(" ready on ") {
            return Ok(Startup::Ready);
        }
        thread::sleep(POLL);
    }
    Ok(Startup::Unfinished)
}
