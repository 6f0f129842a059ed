//! The schema registry: Confluent's REST API over the topic `_schemas`, on a thread of its own.
//!
//! | part | contents |
//! |---|---|
//! | `error`, `subject` | refusals with Confluent's codes, and the names of subjects |
//! | `contract`, `schema`, `spelling` | metadata and rules, one stored schema, and its words |
//! | `record`, `store` | the topic's records, and the state that replaying them gives |
//! | `keys` | the stored keys of encrypted fields |
//! | `jobs`, `worker` | questions about a schema's text, and the process that answers them |
//! | `caller`, `request`, `api` | permissions, and the decision about each request, without I/O |
//! | `audit` | what the audit log says about a change |
//! | `topic` | following the topic, and appending to it |
//! | `service`, `http` | a request from its arrival to its response |
//! | `browser`, `meters` | what the console asks, and what the metrics page reads |
//!
//! docs/design/schema-registry.md has the safety rules. This process never parses a schema.

mod api;
mod audit;
mod browser;
mod caller;
mod contract;
mod error;
mod http;
mod jobs;
mod keys;
mod meters;
mod record;
mod request;
mod schema;
mod service;
mod spelling;
mod store;
mod subject;
mod topic;
mod worker;

use std::{
    io,
    net::{SocketAddr, TcpListener},
    sync::{Arc, Mutex, MutexGuard, PoisonError},
};

pub use self::worker::WorkerCommand;
pub(crate) use self::{
    browser::{Browser, Decoder},
    caller::Caller,
    meters::Meters,
};
use self::{service::Service, topic::Topic, worker::Worker};
use crate::{
    admin::Listener,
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
    listener: Listener,
    browser: Browser,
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
        let topic = Topic::new(queue, budgets.store_bytes);
        let service = Arc::new(Service::new(topic, Worker::new(worker, budgets.worker_bytes)));
        let accept = http::acceptor(listener.local_addr()?, security, service.clone());
        let listener = Listener::start("registry", listener, service.clone().maintain(), accept)?;
        let browser = Browser::new(service, listener.runtime().clone());
        Ok(Self { listener, browser })
    }

    pub(crate) fn address(&self) -> SocketAddr {
        self.listener.address()
    }

    pub(crate) fn browser(&self) -> Browser {
        self.browser.clone()
    }
}

fn lock<T>(mutex: &Mutex<T>) -> MutexGuard<'_, T> {
    mutex.lock().unwrap_or_else(PoisonError::into_inner)
}
