//! Workers on other hosts, started over `ssh` or as a Kubernetes Job.
//!
//! Owns the connections. Knows nothing of what the workers are asked to do. Invariant: a worker
//! ends when its connection closes or falls silent, and so does everything that it started. No
//! clean-up therefore depends on this process.
//!
//! The first worker leads the loads if it can reach all hosts, so this machine needs no access to
//! the brokers, and its distance affects no figure.

pub(crate) mod greeting;
mod host;
mod kubernetes;
pub(crate) mod link;
mod options;
pub(crate) mod pipe;
mod ports;
mod ssh;
mod tool;

use std::sync::Arc;

pub(crate) use host::{GoOn, Host, Message, VERSION};
use millrace_client::error::{ClientError, Kind, Result};
pub use options::HostOptions;
pub(crate) use ports::free_port;

use crate::{
    accounting::local_port,
    result::Lineup,
    scenario::{Driver, Scenario},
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
    is_led_inside: bool,
    notices: Vec<String>,
}

impl Hosts {
    /// Checks all hosts for what `lineup` and `scenario` need, and then starts a worker on each.
    ///
    /// # Errors
    /// With every host that cannot take part, or if `go_on` returns false.
    pub fn connect(
        options: &HostOptions,
        lineup: &Lineup,
        scenario: &Scenario,
        go_on: &dyn Fn() -> bool,
    ) -> Result<Self> {
        check(options, lineup, scenario)?;
        let clients_need_java = scenario.points()?.iter().any(|it| it.1.driver == Driver::Java);
        let mut hosts = Self::default();
        hosts.worker_servers.clone_from(&options.worker_bootstrap_server);
        let needs = ssh::Needs { clients_need_java, bytes: lineup.bytes_per_node(scenario)? };
        let mut addresses = ssh::probe(options, lineup, needs, &mut hosts.notices, go_on)?;
        let (brokers, workers) = ssh::start(options, go_on)?;
        hosts.brokers = brokers.into_iter().zip(addresses.clone()).collect();
        hosts.workers = workers;
        if let Some(count) = options.job_workers {
            let job = hosts.job.insert(kubernetes::Job::create(options, count, go_on)?);
            for (pod, address) in job.attach(count.into(), go_on)? {
                hosts.workers.push(pod);
                addresses.push(address);
            }
        }
        hosts.all().try_for_each(|host| host.greet(go_on))?;
        if options.has_workers() && !must_lead_here(options, lineup) {
            match hosts.link(addresses, go_on) {
                Ok(()) => hosts.is_led_inside = true,
                Err(error) if error == interrupted() => return Err(error),
                Err(error) => hosts.lead_here_because(&error),
            }
        }
        Ok(hosts)
    }

    /// Connects the first worker to every host, each at its address, and to itself.
    fn link(&self, mut addresses: Vec<String>, go_on: GoOn<'_>) -> Result<()> {
        "127.0.0.1".clone_into(&mut addresses[self.brokers.len()]);
        let invite = |(host, address): (&Arc<Host>, String)| {
            Ok((host.name().to_owned(), host.call(&<Message>::Invite(address), go_on)?))
        };
        let invitations = self.all().zip(addresses).map(invite).collect::<Result<_>>()?;
        self.workers[0].call(&<Message>::Link(invitations), go_on)
    }

    /// The worker that leads the loads, unless this process does.
    pub(crate) fn leader(&self) -> Option<&Arc<Host>> {
        self.workers.first().filter(|_| self.is_led_inside)
    }

    /// Makes this process lead the loads.
    pub fn lead_here(&mut self) {
        self.is_led_inside = false;
    }

    pub(crate) fn lead_here_because(&mut self, cause: &ClientError) {
        self.lead_here();
        self.notices.push(format!(
            "this machine leads the loads, so it must reach the brokers, and its distance limits \
             the comparison of the workers' clocks; the first worker could not lead ({cause})"
        ));
    }

    /// What the user should know about the hosts, a sentence each.
    #[must_use]
    pub fn notices(&self) -> &[String] {
        &self.notices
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

/// Only this machine can reach workers that the user has started, and observe its own brokers.
fn must_lead_here(options: &HostOptions, lineup: &Lineup) -> bool {
    let may_be_here = options.hosts.is_empty() && options.worker_bootstrap_server.is_none();
    options.lead_here
        || !lineup.workers.is_empty()
        || may_be_here && lineup.addresses().iter().any(|it| local_port(it).is_some())
}

fn check(options: &HostOptions, lineup: &Lineup, scenario: &Scenario) -> Result<()> {
    let HostOptions { hosts, worker_command_config: config, .. } = options;
    let reply_config = &options.worker_reply_command_config;
    let has_workers = options.has_workers();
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
            !has_workers || !scenario.reply_security().is_secured() || reply_config.is_some(),
            "credentials are not sent to workers; name a file on their hosts with \
             --worker-reply-command-config",
        ),
        (
            reply_config.is_none() || has_workers && scenario.has_reply_cluster(),
            "--worker-reply-command-config needs --reply-bootstrap-server, and --worker-hosts or \
             --job-workers",
        ),
        (
            config.as_ref().is_none_or(|it| it.starts_with('/')),
            "--worker-command-config needs an absolute path",
        ),
        (
            reply_config.as_ref().is_none_or(|it| it.starts_with('/')),
            "--worker-reply-command-config needs an absolute path",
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
