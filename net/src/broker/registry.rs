//! Starts the schema registry of a broker that has `millrace.registry.listener`.

use std::{net::TcpListener, sync::Arc};

use millrace_engine::{
    config::BrokerConfig,
    error::{Error, Kind, Result},
    io::cgroup::CgroupLimits,
    notice,
};

use super::{Plan, sockets};
use crate::registry::{self, Budgets, WorkerCommand};

/// The registry's socket, which is bound before anything else starts, and its worker's command.
pub(super) struct Prepared(TcpListener, WorkerCommand);

/// The memory that the registry may take under these limits, if it is on.
pub(super) fn budgets(config: &BrokerConfig, limits: CgroupLimits) -> Option<Budgets> {
    let is_on = config.cluster.is_broker && config.registry_listener().is_some();
    is_on.then(|| Budgets::within(limits.memory_bytes))
}

/// `None` on a node without the registry, which includes one that is only a controller.
pub(super) fn prepare(
    config: &BrokerConfig,
    worker: Option<WorkerCommand>,
) -> Result<Option<Prepared>> {
    let address = config.registry_listener().filter(|_| config.cluster.is_broker);
    let Some(address) = address else { return Ok(None) };
    let worker = worker.ok_or_else(|| {
        let text = "millrace.registry.listener needs the millrace program, which parses schemas \
                    in a child process; remove the setting";
        Error::new(Kind::Invalid, text)
    })?;
    let socket = sockets::bind_http(&address, "millrace.registry.listener")?;
    Ok(Some(Prepared(socket, worker)))
}

/// Serves the registry. Connections have waited in the listen backlog so far.
pub(super) fn start(Prepared(socket, worker): Prepared, plan: &Plan) -> Result<registry::Server> {
    let queue = plan.schemas.clone().expect("a broker with the registry has its queue");
    let budgets = Budgets::within(CgroupLimits::of_this_process().memory_bytes);
    let security = Arc::clone(&plan.security);
    let server = registry::Server::start(socket, security, queue, worker, budgets)
        .map_err(|error| Error::from_io("starting the schema registry", &error))?;
    plan.security.warn_about_registry(server.address());
    let scheme = if plan.config.registry_has_tls() { "https" } else { "http" };
    notice!(info: "millrace: the schema registry is at {scheme}://{}", server.address());
    Ok(server)
}
