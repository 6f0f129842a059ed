//! Workers on other hosts, started over `ssh` or as a Kubernetes Job.
//!
//! Owns the connections. Knows nothing of what the workers are asked to do. Invariant: a worker
//! ends when its connection closes or falls silent, and so does everything that it started. No
//! clean-up therefore depends on this process.

mod host;
mod kubernetes;
mod options;
pub(crate) mod pipe;
mod ssh;
mod tool;

use std::sync::Arc;

pub(crate) use host::{GoOn, Host, Message, VERSION};
use millrace_net::client::error::{ClientError, Kind, Result};
pub use options::HostOptions;

use crate::{
    result::Lineup,
    scenario::{Driver, Workload},
    settings::first_broken,
};

/// The other hosts of a run. Their workers end with this value.
#[derive(Debug, Default)]
pub struct Hosts {
    /// Each with the address on which its brokers listen.
    brokers: Vec<(Arc<Host>, String)>,
    workers: Vec<Arc<Host>>,
    worker_servers: Option<String>,
    job: Option<kubernetes::Job>,
}

impl Hosts {
    /// Checks all hosts for what `lineup` and `scenario` need, and then starts a worker on each.
    ///
    /// # Errors
    /// With every host that cannot take part, or if `go_on` returns false.
    pub fn connect(
        options: &HostOptions,
        lineup: &Lineup,
        scenario: &Workload,
        go_on: &dyn Fn() -> bool,
    ) -> Result<Self> {
        check(options, lineup, scenario)?;
        let clients_need_java = scenario.points()?.iter().any(|it| it.1.driver == Driver::Java);
        let mut hosts = Self::default();
        hosts.worker_servers.clone_from(&options.worker_bootstrap_server);
        let addresses = ssh::probe(options, lineup, clients_need_java, go_on)?;
        let (brokers, workers) = ssh::start(options, go_on)?;
        (hosts.brokers, hosts.workers) = (brokers.into_iter().zip(addresses).collect(), workers);
        if let Some(count) = options.job_workers {
            let job = hosts.job.insert(kubernetes::Job::create(options, count, go_on)?);
            hosts.workers.extend(job.attach(count.into(), go_on)?);
        }
        hosts.all().try_for_each(|host| host.greet(go_on))?;
        Ok(hosts)
    }

    pub(crate) fn brokers(&self) -> &[(Arc<Host>, String)] {
        &self.brokers
    }

    pub(crate) fn workers(&self) -> &[Arc<Host>] {
        &self.workers
    }

    /// The address that the workers' clients use in place of the target's.
    pub(crate) fn worker_servers(&self) -> Option<String> {
        self.worker_servers.clone()
    }

    fn all(&self) -> impl Iterator<Item = &Arc<Host>> {
        self.brokers.iter().map(|it| &it.0).chain(&self.workers)
    }
}

impl Drop for Hosts {
    /// Lets all hosts clean up at the same time.
    fn drop(&mut self) {
        self.all().for_each(|host| host.close());
    }
}

fn check(options: &HostOptions, lineup: &Lineup, scenario: &Workload) -> Result<()> {
    let HostOptions { hosts, worker_command_config: config, .. } = options;
    let has_workers = !options.worker_hosts.is_empty() || options.job_workers.is_some();
    let names_a_target = lineup.bootstrap_server.is_some() || !lineup.targets.is_empty();
    first_broken(&[
        (
            !has_workers || names_a_target && !(hosts.is_empty() && lineup.starts_brokers()),
            "workers on other hosts cannot reach a broker on this host's loopback interface; \
             pass --bootstrap-server or --hosts",
        ),
        (
            has_workers || config.is_none() && options.worker_bootstrap_server.is_none(),
            "--worker-command-config and --worker-bootstrap-server need --worker-hosts or \
             --job-workers",
        ),
        (
            options.worker_bootstrap_server.is_none() || lineup.targets.is_empty(),
            "--worker-bootstrap-server needs --bootstrap-server",
        ),
        (
            !has_workers || !scenario.is_secured() || config.is_some(),
            "credentials are not sent to workers; name a file on their hosts with \
             --worker-command-config",
        ),
        (
            config.as_ref().is_none_or(|it| it.starts_with('/')),
            "--worker-command-config needs an absolute path",
        ),
        (
            (1..hosts.len()).all(|at| hosts[..at].iter().all(|it| it.name != hosts[at].name)),
            "--hosts names a host twice",
        ),
    ])?;
    if hosts.is_empty() { Ok(()) } else { lineup.check_for_hosts(hosts.len()) }
}

/// The error of a run that the user has stopped.
pub(crate) fn interrupted() -> ClientError {
    ClientError::new(Kind::Closed, "interrupted")
}
