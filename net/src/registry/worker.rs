//! The child process that parses schemas and decodes records, one job at a time.
//!
//! It starts on demand and keeps no state that matters, so its death fails only one job. Each job
//! and each result is a line of JSON on a socket pair.

use std::{
    collections::HashMap,
    ffi::OsString,
    io,
    os::{
        fd::OwnedFd,
        unix::process::{CommandExt, ExitStatusExt},
    },
    path::PathBuf,
    process::{Child, Command, ExitStatus, Stdio},
    sync::{Arc, Mutex},
    time::Instant,
};

use tokio::net::UnixStream;

use super::{
    error::{Error, Result},
    jobs::{Job, Outcome, Task},
    lock,
    schema::Digest,
};
use crate::limits::{
    REGISTRY_JOB_SECONDS, REGISTRY_RESPONSE_BYTES, REGISTRY_RESULT_BYTES, REGISTRY_WORKER_IDLE,
};

/// The numbers of the signals that end a worker because of its job, on x86-64 and Arm.
const SIGABRT: i32 = 6;
const SIGSEGV: i32 = 11;
const SIGXCPU: i32 = 24;

/// The exit code of a Rust program that has panicked without aborting.
const PANIC_CODE: i32 = 101;

/// The program that parses schemas for the registry. It gets two more arguments: the bytes of
/// memory that it may take, and the CPU seconds of one job.
#[derive(Clone, Debug)]
pub struct WorkerCommand {
    program: PathBuf,
    arguments: Vec<OsString>,
}

impl WorkerCommand {
    /// `program` with its first `arguments`.
    #[must_use]
    pub fn new(program: PathBuf, arguments: Vec<OsString>) -> Self {
        Self { program, arguments }
    }
}

pub(super) struct Worker {
    command: WorkerCommand,
    memory_bytes: u64,
    /// A job takes the process out, so that abandoning the job ends it.
    process: tokio::sync::Mutex<Option<Process>>,
    results: Mutex<Results>,
}

/// Recent results. Hundreds of clients that start at once send the same schema.
#[derive(Default)]
struct Results {
    by_key: HashMap<Digest, Arc<Outcome>>,
    bytes: usize,
}

impl Results {
    fn keep(&mut self, key: Digest, outcome: &Arc<Outcome>) {
        if self.bytes + outcome.bytes() > REGISTRY_RESULT_BYTES {
            *self = Self::default();
        }
        self.bytes += outcome.bytes();
        self.by_key.insert(key, outcome.clone());
    }
}

impl Worker {
    pub(super) fn new(command: WorkerCommand, memory_bytes: u64) -> Self {
        Self { command, memory_bytes, process: Default::default(), results: Mutex::default() }
    }

    /// Fails only if the job may succeed later. An outcome says if the schema is at fault.
    pub(super) async fn run(&self, job: &Job) -> Result<Arc<Outcome>> {
        let key = job.key();
        let known = || lock(&self.results).by_key.get(&key).cloned();
        if let Some(outcome) = known() {
            return Ok(outcome);
        }
        let mut slot = self.process.lock().await;
        if let Some(outcome) = known() {
            return Ok(outcome);
        }
        slot.take_if(|it| !matches!(it.child.try_wait(), Ok(None)));
        let mut process = slot.take().map_or_else(|| self.start(), Ok).map_err(|error| {
            Error::unavailable(format!("Cannot start the process that parses schemas: {error}"))
        })?;
        let outcome = Arc::new(match process.exchange(job.encode().as_bytes()).await {
            Ok(outcome) => {
                *slot = Some(process);
                outcome
            }
            Err(error) if error.kind() == io::ErrorKind::FileTooLarge => {
                Outcome::failed(format!("the result exceeds {} MiB", REGISTRY_RESPONSE_BYTES >> 20))
            }
            Err(_) => self.explain(process.end())?,
        });
        if !matches!(job.task, Task::Recognize | Task::Decode) {
            lock(&self.results).keep(key, &outcome);
        }
        Ok(outcome)
    }

    /// Ends the process if it has had no job for a while, and collects one that has died.
    pub(super) fn end_if_idle(&self) {
        if let Ok(mut slot) = self.process.try_lock() {
            slot.take_if(|it| {
                it.used.elapsed() >= REGISTRY_WORKER_IDLE
                    || !matches!(it.child.try_wait(), Ok(None))
            });
        }
    }

    fn start(&self) -> io::Result<Process> {
        let (ours, theirs) = std::os::unix::net::UnixStream::pair()?;
        ours.set_nonblocking(true)?;
        let socket = UnixStream::from_std(ours)?;
        let child = Command::new(&self.command.program)
            .arg0("millrace")
            .args(&self.command.arguments)
            .args([self.memory_bytes.to_string(), REGISTRY_JOB_SECONDS.to_string()])
            .env_clear()
            .stdin(OwnedFd::from(theirs.try_clone()?))
            .stdout(OwnedFd::from(theirs))
            .stderr(Stdio::null())
            .spawn()?;
        Ok(Process { child, socket, used: Instant::now() })
    }

    /// The outcome of the job during which the process has ended.
    fn explain(&self, status: Option<ExitStatus>) -> Result<Outcome> {
        let limit = match status.map(|it| (it.signal(), it.code())) {
            Some((Some(SIGXCPU), _)) => format!("more than {REGISTRY_JOB_SECONDS} s of CPU time"),
            Some((Some(SIGABRT | SIGSEGV), _) | (_, Some(PANIC_CODE))) => format!(
                "more than {} MiB of memory, nests too deeply, or has crashed the parser",
                self.memory_bytes >> 20
            ),
            _ => {
                let how = status.map(|it| format!(" ({it})")).unwrap_or_default();
                let message = format!("The process that parses schemas has ended{how}.");
                return Err(Error::unavailable(message));
            }
        };
        millrace_engine::notice!(
            "millrace: the schema registry gave up on a job: it takes {limit}"
        );
        Ok(Outcome::failed(format!("it takes {limit}")))
    }
}

/// Dropping it ends the process.
struct Process {
    child: Child,
    socket: UnixStream,
    used: Instant,
}

impl Process {
    async fn exchange(&mut self, mut request: &[u8]) -> io::Result<Outcome> {
        while !request.is_empty() {
            self.socket.writable().await?;
            request = &request[or_wait(self.socket.try_write(request))?.unwrap_or(0)..];
        }
        let (mut line, mut piece) = (Vec::new(), vec![0; 16 << 10]);
        while line.last() != Some(&b'\n') {
            self.socket.readable().await?;
            match or_wait(self.socket.try_read(&mut piece))? {
                Some(0) => return Err(io::ErrorKind::UnexpectedEof.into()),
                _ if line.len() > REGISTRY_RESPONSE_BYTES => {
                    return Err(io::ErrorKind::FileTooLarge.into());
                }
                count => line.extend(&piece[..count.unwrap_or(0)]),
            }
        }
        self.used = Instant::now();
        Outcome::parse(&line).ok_or_else(|| io::ErrorKind::InvalidData.into())
    }

    /// A process that is dying already keeps its own cause.
    fn end(&mut self) -> Option<ExitStatus> {
        let _may_have_ended = self.child.kill();
        self.child.wait().ok()
    }
}

impl Drop for Process {
    fn drop(&mut self) {
        self.end();
    }
}

/// `None` if the socket was not ready after all.
fn or_wait(result: io::Result<usize>) -> io::Result<Option<usize>> {
    match result {
        Err(error) if error.kind() == io::ErrorKind::WouldBlock => Ok(None),
        result => result.map(Some),
    }
}
