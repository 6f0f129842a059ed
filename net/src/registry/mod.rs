//! The schema registry: Confluent's REST API over the topic `_schemas`, on a thread of its own.
//!
//! | part | contents |
//! |---|---|
//! | `error`, `schema` | refusals with Confluent's codes, and one stored schema |
//! | `record`, `store` | the topic's records, and the state that replaying them gives |
//! | `jobs`, `worker` | questions about a schema's text, and the process that answers them |
//! | `caller`, `request`, `api` | permissions, and the decision about each request, without I/O |
//! | `topic` | following the topic, and appending to it |
//! | `service`, `http` | a request from its arrival to its response |
//! | `browser` | what the console asks |
//!
//! docs/design/schema-registry.md has the safety rules. This process never parses a schema.

mod api;
mod browser;
mod caller;
mod error;
mod http;
mod jobs;
mod record;
mod request;
mod schema;
mod service;
mod store;
mod topic;
mod worker;

use std::{
    io,
    net::{SocketAddr, TcpListener},
    sync::{Arc, Mutex, MutexGuard, PoisonError},
    thread::{self, JoinHandle},
};

use tokio::{runtime, sync::oneshot};

pub use self::worker::WorkerCommand;
pub(crate) use self::{
    browser::{Browser, Decoder},
    caller::Caller,
};
use self::{service::Service, topic::Topic, worker::Worker};
use crate::{
    handler::TopicQueue,
    limits::{REGISTRY_BYTES, REGISTRY_WORKER_BYTES, REGISTRY_WORKER_BYTES_MIN},
    security::NodeSecurity,
};

/// The memory limits of the registry.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct Budgets {
    store_bytes: u64,
    worker_bytes: u64,
}

impl Budgets {
    /// For a broker whose cgroup has this limit.
    pub(crate) fn within(memory_bytes: Option<u64>) -> Self {
        let limit = memory_bytes.unwrap_or(u64::MAX);
        Self {
            store_bytes: REGISTRY_BYTES.min(limit / 16),
            worker_bytes: (limit / 8).clamp(REGISTRY_WORKER_BYTES_MIN, REGISTRY_WORKER_BYTES),
        }
    }

    /// What the broker's other budgets must leave free.
    pub(crate) fn total_bytes(self) -> u64 {
        self.store_bytes + self.worker_bytes
    }
}

/// Serves until it is dropped.
pub(crate) struct Server {
    address: SocketAddr,
    browser: Browser,
    /// Dropping the sender ends the thread.
    running: Option<(oneshot::Sender<()>, JoinHandle<()>)>,
}

impl Server {
    /// Fails if threads or descriptors are short. The thread and the worker process inherit the
    /// CPUs of the caller, which therefore must not be a shard.
    pub(crate) fn start(
        listener: TcpListener,
        security: Arc<NodeSecurity>,
        queue: Arc<TopicQueue>,
        worker: WorkerCommand,
        budgets: Budgets,
    ) -> io::Result<Self> {
        let address = listener.local_addr()?;
        let runtime = runtime::Builder::new_current_thread().enable_io().enable_time().build()?;
        let topic = Topic::new(queue, budgets.store_bytes);
        let service = Arc::new(Service::new(topic, Worker::new(worker, budgets.worker_bytes)));
        let listener = {
            let _context = runtime.enter();
            http::listen(listener)?
        };
        runtime.spawn(service.clone().maintain());
        runtime.spawn(http::accept(listener, address, security, service.clone()));
        let browser = Browser::new(service, runtime.handle().clone());
        let (stop, stopped) = oneshot::channel();
        let run = move || {
            let _sender_is_dropped = runtime.block_on(stopped);
        };
        let thread = thread::Builder::new().name("registry".to_owned()).spawn(run)?;
        Ok(Self { address, browser, running: Some((stop, thread)) })
    }

    pub(crate) fn address(&self) -> SocketAddr {
        self.address
    }

    pub(crate) fn browser(&self) -> Browser {
        self.browser.clone()
    }
}

impl Drop for Server {
    fn drop(&mut self) {
        if let Some((stop, thread)) = self.running.take() {
            drop(stop);
            let _has_ended = thread.join();
        }
    }
}

fn lock<T>(mutex: &Mutex<T>) -> MutexGuard<'_, T> {
    mutex.lock().unwrap_or_else(PoisonError::into_inner)
}
