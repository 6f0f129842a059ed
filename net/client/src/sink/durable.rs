//! A durable sink: the least work that a broker can do if it fsyncs before it acknowledges.
//!
//! One thread checks each batch's CRC, copies it once, and responds after a synced write. It does
//! not validate records, and keeps no index or producer state. A disk error stops it.

use std::{
    io,
    net::{Ipv4Addr, SocketAddr},
    path::PathBuf,
    rc::Rc,
    sync::mpsc,
    time::Duration,
};

use millrace_base::io::{
    Clock, Spawn,
    buf::Pool,
    net::{Listener, Stream},
    runtime::{IoBackend, RealEnv, RuntimeOptions, ShardContext, run_shards},
};

use super::{Sink, SinkOptions, commit::Committer, connection, files::Files};
use crate::limits::{SINK_CONNECTIONS, SINK_PARTITIONS, SINK_REUSED_BYTES};

/// The pause after a failed accept, which usually lacks a file descriptor.
const ACCEPT_BACKOFF: Duration = Duration::from_millis(100);

/// Where a durable sink writes.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum WriteMode {
    /// It overwrites its files in a circle.
    Reused,
    /// It appends to preallocated space, and fsyncs each file.
    Fresh,
    /// As `Reused`, and it writes as many bytes again to fresh space, like a broker with a journal.
    Twice,
}

/// The options of a durable sink.
#[derive(Clone, Debug)]
pub struct DurableOptions {
    /// An existing directory on the disk to measure. Its contents stay as they are.
    pub directory: PathBuf,
    /// Where the sink writes.
    pub mode: WriteMode,
    /// The number of files that each commit is split over, at least 1.
    pub files: usize,
    /// The number of concurrent commits, at least 1.
    pub commits_in_flight: usize,
    /// The total size of the reused files.
    pub reused_bytes: u64,
    /// Partitions of every topic.
    pub partitions: i32,
}

impl DurableOptions {
    /// One commit at a time, to one file.
    #[must_use]
    pub fn new(directory: PathBuf, mode: WriteMode) -> Self {
        let (reused_bytes, partitions) = (SINK_REUSED_BYTES, SINK_PARTITIONS);
        Self { directory, mode, files: 1, commits_in_flight: 1, reused_bytes, partitions }
    }
}

/// Runs a durable sink on the loopback `port`, or on any port if it is 0. Calls `on_ready` with its
/// address once the files are prepared, and returns only after an error.
///
/// # Errors
/// If the port is taken, the directory cannot be written, or the disk fails or is nearly full.
pub fn run_durable(port: u16, options: DurableOptions, on_ready: fn(SocketAddr)) -> io::Result<()> {
    if options.files == 0 || options.commits_in_flight == 0 {
        let text = "a durable sink needs at least one file and one commit in flight";
        return Err(io::Error::new(io::ErrorKind::InvalidInput, text));
    }
    let (io_backend, rest) = (IoBackend::Auto, RuntimeOptions::default());
    let runtime = RuntimeOptions { shards: 1, spin_us: 0, pin: false, io_backend, ..rest };
    let (sender, outcome) = mpsc::sync_channel(1);
    let shards = run_shards(&runtime, move |shard: ShardContext<()>| {
        let (options, sender) = (options.clone(), sender.clone());
        async move { drop(sender.send(serve(&shard, port, &options, on_ready).await)) }
    });
    shards.and_then(|shards| shards.join()).map_err(io::Error::other)?;
    outcome.recv().map_err(io::Error::other)?
}

async fn serve(
    ShardContext { env, pool, .. }: &ShardContext<()>,
    port: u16,
    options: &DurableOptions,
    on_ready: fn(SocketAddr),
) -> io::Result<()> {
    let explain = |what, error: io::Error| io::Error::new(error.kind(), format!("{what}: {error}"));
    let on_disk = |error| explain(format!("cannot write in {:?}", options.directory), error);
    let listener = Listener::bind((Ipv4Addr::LOCALHOST, port).into(), i32::MAX)
        .map_err(|error| explain(format!("cannot listen on port {port}"), error))?;
    let files = Files::create(options, env).await.map_err(on_disk)?;
    let committer = Rc::new(Committer::new(files, options.mode == WriteMode::Twice));
    let topics = SinkOptions { partitions: options.partitions, ..SinkOptions::default() };
    let sink = Sink { is_durable: true, ..Sink::new(topics, listener.local_address()) };
    on_ready(sink.address);
    env.spawn(accept(listener, Rc::new(sink), committer.clone(), env.clone(), pool.clone()));
    committer.run(options.commits_in_flight, env).await.map_err(on_disk)
}

async fn accept(
    listener: Listener,
    sink: Rc<Sink>,
    committer: Rc<Committer>,
    env: RealEnv,
    pool: Pool,
) {
    loop {
        match listener.accept().await {
            // Each connection holds one reference.
            Ok(_closed) if Rc::strong_count(&sink) > SINK_CONNECTIONS => {}
            Ok(accepted) => {
                let (sink, committer, pool) = (sink.clone(), committer.clone(), pool.clone());
                let stream = Stream::attach(accepted);
                env.spawn(async move { connection::serve(&stream, &sink, &committer, pool).await });
            }
            Err(_) => env.sleep(ACCEPT_BACKOFF).await,
        }
    }
}
