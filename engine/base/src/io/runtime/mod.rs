//! The runtime seam: shards as pinned threads, each with an executor and a ring of its own.
//!
//! The only module that names an executor: our own, and a borrowed one behind the same seam.
//! Owns the life of the shards: all start or none does, and each ends by dropping its tasks,
//! cancelling and draining its ring, and only then its executor. Knows nothing of what they do.

mod backend;
pub(super) mod blocking;
mod bridged;
mod env;
mod executor;
mod lookups;
pub(super) mod queues;
mod relay;
mod scale;
mod shard;
pub(super) mod tasks;

use std::{
    fmt,
    sync::{Arc, mpsc},
    thread,
};

pub use self::{backend::IoBackend, env::RealEnv, scale::MemoryScale};
use self::{blocking::Blocking, shard::Setup};
use super::{
    affinity::{CpuClaim, Placement},
    buf::Pool,
    link::LocalFuture,
    mesh::{self, Mesh, Remote},
    port::Port,
    sys,
};
use crate::{
    error::{Error, Kind, Result},
    limits::{BUFFER_BUDGET_PER_SHARD_BYTES, SHARDS_MAX},
    types::ShardId,
};

/// What runs the tasks of a shard.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub enum Executor {
    /// Ours, which sleeps in the shard's ring.
    #[default]
    Own,
    /// glommio's, with the driver of our ring as one of its tasks.
    Glommio,
}

/// How to run the shards.
#[derive(Clone, Debug)]
pub struct RuntimeOptions {
    /// How many shards; at least 1, at most `SHARDS_MAX`.
    pub shards: usize,
    /// Budget of pooled buffers of each shard, in bytes.
    pub buffer_budget_bytes: usize,
    /// A smaller budget for normal use, which only a large batch raises; see `Pool::reduced`.
    pub reduced_buffer_bytes: Option<usize>,
    /// How the other memory budgets of each shard shrink.
    pub memory_scale: MemoryScale,
    /// Longest spin before sleep in microseconds; used only while it pays, and not at all with
    /// more shards than CPUs. 0 never spins.
    pub spin_us: u32,
    /// Run even with more shards than CPUs, unpinned.
    pub allow_shared_cpus: bool,
    /// Pin each shard to CPUs of its own, if there are enough.
    pub pin: bool,
    /// What runs the tasks.
    pub executor: Executor,
    /// What runs the I/O.
    pub io_backend: IoBackend,
}

impl Default for RuntimeOptions {
    /// One pinned shard per CPU this process may use, on io_uring.
    fn default() -> Self {
        Self {
            shards: sys::allowed_cpus().map_or(1, |cpus| cpus.len()).clamp(1, SHARDS_MAX),
            buffer_budget_bytes: BUFFER_BUDGET_PER_SHARD_BYTES,
            reduced_buffer_bytes: None,
            memory_scale: MemoryScale::default(),
            spin_us: 20,
            allow_shared_cpus: false,
            pin: true,
            executor: Executor::Own,
            io_backend: IoBackend::IoUring,
        }
    }
}

impl RuntimeOptions {
    /// Whether this machine has the CPUs for it, and the executor can use the I/O backend. The
    /// error is one line.
    pub fn check(&self) -> Result<()> {
        self.check_backend()?;
        placements(self).map(drop)
    }

    /// For tests: `shards` on whatever CPUs there are, never spinning, with small budgets.
    #[must_use]
    pub fn for_tests(shards: usize) -> Self {
        Self {
            shards,
            buffer_budget_bytes: BUFFER_BUDGET_PER_SHARD_BYTES / 4,
            reduced_buffer_bytes: None,
            memory_scale: MemoryScale::default(),
            spin_us: 0,
            allow_shared_cpus: true,
            pin: false,
            executor: Executor::Own,
            io_backend: IoBackend::Auto,
        }
    }

    /// For tests: the same options with each executor, on each I/O backend that it can use.
    #[cfg(test)]
    pub(super) fn on_each_executor(self) -> impl Iterator<Item = Self> {
        [
            (Executor::Own, IoBackend::IoUring),
            (Executor::Own, IoBackend::Epoll),
            (Executor::Glommio, IoBackend::IoUring),
        ]
        .into_iter()
        .filter(|(_, io_backend)| io_backend.is_tested())
        .map(move |(executor, io_backend)| Self { executor, io_backend, ..self.clone() })
    }
}

/// What the main task of a shard is given.
pub struct ShardContext<M: Send> {
    /// This shard.
    pub id: ShardId,
    /// How many shards there are.
    pub count: usize,
    /// This shard's buffers; receive buffers come out of it too.
    pub pool: Pool,
    /// Messages to and from the other shards and outside threads.
    pub mesh: Mesh<M>,
    /// Time, randomness and tasks.
    pub env: RealEnv,
}

/// The running shards.
pub struct Shards<M: Send> {
    remote: Remote<M>,
    threads: Vec<thread::JoinHandle<Result<()>>>,
    blocking: Blocking,
}

impl<M: Send> fmt::Debug for Shards<M> {
    fn fmt(&self, out: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(out, "Shards({})", self.threads.len())
    }
}

impl<M: Send> Shards<M> {
    /// A handle with which threads that are no shard send messages to shards.
    #[must_use]
    pub fn remote(&self) -> Remote<M> {
        self.remote.clone()
    }

    /// Waits until every shard's main task has returned and its thread has ended.
    pub fn join(self) -> Result<()> {
        let mut first = Ok(());
        for thread in self.threads {
            let result = thread.join().unwrap_or_else(|_| Err(failed("a shard's thread panicked")));
            first = first.and(result);
        }
        self.blocking.finish();
        first
    }
}

fn failed(message: impl Into<String>) -> Error {
    Error::new(Kind::Fatal, message)
}

/// Starts all shards and runs `main` as the main task of each; returns once all are running.
///
/// A shard ends when its main task returns: its other tasks are dropped where they stand. Fails,
/// with no shard left running, when options or machine do not allow it; each error is one line.
pub fn run_shards<M, F, T>(options: &RuntimeOptions, main: F) -> Result<Shards<M>>
where
    M: Send + 'static,
    F: Fn(ShardContext<M>) -> T + Send + Sync + 'static,
    T: Future<Output = ()> + 'static,
{
    start_shards(options, Box::new(move |context| Box::pin(main(context))))
}

/// A main task without its type, so that the executors are not compiled again for each caller.
type Main<M> = Box<dyn Fn(ShardContext<M>) -> LocalFuture<'static, ()> + Send + Sync>;

fn start_shards<M: Send + 'static>(options: &RuntimeOptions, main: Main<M>) -> Result<Shards<M>> {
    options.check_backend()?;
    let placements = placements(options)?;
    let blocking = Blocking::new(options.shards);
    let ports = ports(options.shards)?;
    let remote = mesh::weave(&ports);
    let main = Arc::new(main);
    #[expect(clippy::disallowed_methods, reason = "one message per shard")]
    let (ready_sender, ready) = mpsc::channel();
    let mut threads = Vec::new();
    let mut starts = Vec::new();
    for (port, placement) in ports.into_iter().zip(placements) {
        #[expect(clippy::disallowed_methods, reason = "one message per shard")]
        let (start_sender, start) = mpsc::channel();
        let setup = Setup {
            port,
            placement,
            options: options.clone(),
            blocking: blocking.clone(),
            ready: ready_sender.clone(),
            start,
        };
        let (main, remote) = (main.clone(), remote.clone());
        #[expect(clippy::disallowed_methods, reason = "one thread per shard")]
        let thread = thread::Builder::new()
            .name(format!("shard-{}", setup.port.shard))
            .spawn(move || shard::run(setup, &remote, &*main))
            .map_err(|error| {
                failed(format!("cannot start a shard's thread: {error}; raise `ulimit -u`"))
            })?;
        threads.push(thread);
        starts.push(start_sender);
    }
    drop(ready_sender);
    let all = (0..threads.len()).all(|_| ready.recv().is_ok());
    if all {
        starts.iter().for_each(|start| start.send(()).unwrap_or_default());
    }
    // Dropped unsent, the start signals end the shards that got ready in vain.
    drop(starts);
    let shards = Shards { remote, threads, blocking };
    if all { Ok(shards) } else { Err(shards.join().expect_err("some shard said why")) }
}

fn ports(count: usize) -> Result<Vec<Arc<Port>>> {
    (0..count)
        .map(|shard| Port::new(shard).map(Arc::new))
        .collect::<std::io::Result<_>>()
        .map_err(|error| failed(format!("cannot create an eventfd: {error}; raise `ulimit -n`")))
}

/// The CPUs of each shard.
fn placements(options: &RuntimeOptions) -> Result<Vec<Placement>> {
    let count = options.shards;
    if !(1..=SHARDS_MAX).contains(&count) {
        return Err(failed(format!("{count} shards: choose between 1 and {SHARDS_MAX}")));
    }
    let claim = CpuClaim::current()
        .map_err(|error| failed(format!("cannot read the CPU affinity mask: {error}")))?;
    let have = claim.shard_cpus().len();
    if count > have && !options.allow_shared_cpus {
        return Err(failed(format!(
            "{count} shards on {have} CPUs: use --shards {have}, or let shards share CPUs with \
             --set millrace.shards.share.cpus=true"
        )));
    }
    Ok(claim.place(count, options.pin))
}

#[cfg(test)]
mod tests;
