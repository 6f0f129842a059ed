//! The connection to one worker. After its first failure, every request fails at once.

use std::{
    collections::BTreeSet,
    fmt, fs,
    io::{self, BufRead, BufReader},
    path::{Path, PathBuf},
    process::{Child, Command, Stdio},
    sync::{Arc, Mutex, MutexGuard, OnceLock, PoisonError},
    thread::{self, JoinHandle},
    time::{Duration, Instant},
};

use millrace_base::text::escape_controls;
use millrace_client::error::{ClientError, Kind, Result};
use serde::{Deserialize, Serialize, de::DeserializeOwned};

use super::{
    link::Invitation,
    pipe::{POLL_INTERVAL, Pipe, RUNNER_SILENCE_MAX},
};

/// Both ends must be the same program, because they exchange its own structures. The protocol's
/// number tells apart builds that have the same package version.
pub(crate) const VERSION: &str = concat!(env!("CARGO_PKG_VERSION"), " with worker protocol 4");

/// The limit on a request to a worker that is alive. It may have to build a driver.
const REQUEST_TIMEOUT: Duration = Duration::from_secs(1_800);

/// How long a host may take to remove its directory.
const EXIT_TIMEOUT: Duration = Duration::from_secs(10);

/// Tells whether a wait should go on.
pub(crate) type GoOn<'g> = &'g dyn Fn() -> bool;

/// A request to a worker. The response is a `Result` with the text of any error.
#[derive(Serialize, Deserialize)]
pub(crate) enum Message<L = (), N = (), R = ()> {
    Version,
    /// Stores the next message as this file in the worker's directory.
    Put(PathBuf),
    /// About the clients of a load, or the host's counters.
    Load(L),
    /// About the brokers that the worker runs.
    Node(N),
    /// Makes the worker listen on this address for the leader.
    Invite(String),
    /// Makes the worker the leader of these workers, each with its name.
    Link(Vec<(String, Invitation)>),
    /// About the loads that the worker leads.
    Lead(R),
}

/// A worker, as the benchmark sees it.
pub(crate) struct Host {
    name: String,
    state: Mutex<State>,
    loss: OnceLock<String>,
}

#[derive(Default)]
struct State {
    pipe: Option<Pipe>,
    /// The `ssh` or `kubectl` process, and the thread that returns its last error message.
    process: Option<(Child, JoinHandle<String>)>,
    copied: BTreeSet<PathBuf>,
}

impl Host {
    /// A worker that the user has started.
    pub(crate) fn new(name: &str, pipe: Pipe) -> Self {
        let state = Mutex::new(State { pipe: Some(pipe), ..State::default() });
        Self { name: name.to_owned(), state, loss: OnceLock::new() }
    }

    /// The worker at the other end of `command`, which first gets `preamble`.
    pub(super) fn spawn(name: &str, mut command: Command, preamble: Arc<[u8]>) -> io::Result<Self> {
        command.stdin(Stdio::piped()).stdout(Stdio::piped()).stderr(Stdio::piped());
        let mut child = command.spawn()?;
        let pipes = child.stdin.take().zip(child.stdout.take()).zip(child.stderr.take());
        let ((output, input), errors) = pipes.expect("they are piped");
        let last_error = thread::Builder::new().spawn(|| {
            let lines = BufReader::new(errors).split(b'\n').map_while(io::Result::ok);
            let last = lines.filter(|it| !it.trim_ascii().is_empty()).last().unwrap_or_default();
            escape_controls(String::from_utf8_lossy(&last).trim()).into_owned()
        })?;
        let pipe = Pipe::new(Box::new(input), Box::new(output), preamble, RUNNER_SILENCE_MAX)?;
        let host = Self::new(name, pipe);
        host.state().process = Some((child, last_error));
        Ok(host)
    }

    pub(crate) fn name(&self) -> &str {
        &self.name
    }

    /// Why the connection was lost, if it was.
    pub(crate) fn loss(&self) -> Option<String> {
        self.loss.get().cloned()
    }

    /// Whether the benchmark started the worker, which then has a directory for files.
    pub(crate) fn takes_files(&self) -> bool {
        self.state().process.is_some()
    }

    /// Waits until the worker runs, and checks its version.
    pub(super) fn greet(&self, go_on: GoOn<'_>) -> Result<()> {
        let version: String = self.call(&<Message>::Version, go_on)?;
        if version == VERSION {
            return Ok(());
        }
        Err(ClientError::invalid(format!(
            "{} runs millrace {}; use {VERSION} on both sides",
            self.name,
            escape_controls(&version)
        )))
    }

    /// Sends a request and waits for its response. If `go_on` ends the wait, the worker ends too.
    pub(crate) fn call<T: DeserializeOwned>(
        &self,
        request: &impl Serialize,
        go_on: GoOn<'_>,
    ) -> Result<T> {
        self.receive(self.send(request), go_on)
    }

    /// As [`Host::call`], with all `hosts` at once.
    pub(crate) fn call_all<T: DeserializeOwned>(
        hosts: &[Arc<Self>],
        request: &impl Serialize,
        go_on: GoOn<'_>,
    ) -> Vec<Result<T>> {
        let sent: Vec<_> = hosts.iter().map(|host| host.send(request)).collect();
        hosts.iter().zip(sent).map(|(host, state)| host.receive(state, go_on)).collect()
    }

    /// Copies the local file `from` to the path `to` in the worker's directory, once.
    pub(crate) fn copy(&self, from: &Path, to: &Path, go_on: GoOn<'_>) -> Result<()> {
        if !self.state().copied.insert(to.to_owned()) {
            return Ok(());
        }
        let failed = |error| ClientError::invalid(format!("{}: {error}", from.display()));
        let bytes = fs::read(from).map_err(failed)?;
        let state = self.send(&<Message>::Put(to.to_owned()));
        if let Some(pipe) = &state.pipe {
            pipe.send(bytes);
        }
        self.receive(state, go_on)
    }

    /// Lets the worker end, without waiting for that.
    pub(super) fn close(&self) {
        self.state().pipe = None;
    }

    fn send(&self, request: &impl Serialize) -> MutexGuard<'_, State> {
        let state = self.state();
        if let Some(pipe) = &state.pipe {
            pipe.send(serde_json::to_vec(request).unwrap_or_default());
        }
        state
    }

    fn receive<T: DeserializeOwned>(
        &self,
        mut state: MutexGuard<'_, State>,
        go_on: GoOn<'_>,
    ) -> Result<T> {
        let began = Instant::now();
        let Some(pipe) = &state.pipe else { return Err(self.failure()) };
        let bytes = pipe.receive(&|| go_on() && began.elapsed() < REQUEST_TIMEOUT);
        let response = bytes.and_then(|it| Ok(serde_json::from_slice(&it)?));
        let response: std::result::Result<T, String> =
            response.map_err(|error| self.give_up(&mut state, &error, go_on))?;
        response.map_err(|it| ClientError::invalid(escape_controls(&it)).during(&self.name))
    }

    /// Closes the connection, because a late response would be taken for the next.
    fn give_up(&self, state: &mut State, error: &io::Error, go_on: GoOn<'_>) -> ClientError {
        state.pipe = None;
        let cause = match error.kind() {
            io::ErrorKind::Interrupted if !go_on() => return self.failure(),
            io::ErrorKind::Interrupted => "a request timed out".to_owned(),
            io::ErrorKind::TimedOut => {
                state.end(Duration::ZERO);
                format!("it was silent for {} s", RUNNER_SILENCE_MAX.as_secs())
            }
            io::ErrorKind::UnexpectedEof => {
                state.end(EXIT_TIMEOUT).unwrap_or_else(|| "it closed the connection".to_owned())
            }
            _ => format!("{error}; use the same build on both sides"),
        };
        self.loss.get_or_init(|| format!("the worker on {} was lost ({cause})", self.name));
        self.failure()
    }

    fn failure(&self) -> ClientError {
        self.loss().map_or_else(super::interrupted, |it| ClientError::new(Kind::Unreachable, it))
    }

    fn state(&self) -> MutexGuard<'_, State> {
        self.state.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

impl State {
    /// Kills the process if it has not exited after `limit`. Returns its last error message.
    fn end(&mut self, limit: Duration) -> Option<String> {
        self.pipe = None;
        let ((mut child, last_error), began) = (self.process.take()?, Instant::now());
        while matches!(child.try_wait(), Ok(None)) && began.elapsed() < limit {
            thread::sleep(POLL_INTERVAL);
        }
        let _gone_already = child.kill().and_then(|()| child.wait());
        // A shared connection of ssh may keep the pipe open.
        if !last_error.is_finished() {
            thread::sleep(POLL_INTERVAL);
        }
        last_error.is_finished().then(|| last_error.join().ok())?.filter(|it| !it.is_empty())
    }
}

impl Drop for Host {
    fn drop(&mut self) {
        self.state().end(EXIT_TIMEOUT);
    }
}

impl fmt::Debug for Host {
    fn fmt(&self, out: &mut fmt::Formatter<'_>) -> fmt::Result {
        out.write_str(&self.name)
    }
}
