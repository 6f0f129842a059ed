//! The flags that say which cluster to talk to, the same for every client command.

use std::path::{Path, PathBuf};

use clap::Args;
use millrace_net::client::{
    admin::Admin, config::ClientConfig, error::ClientError, security::ClientSecurity,
};

use crate::{
    failure::{Failure, Outcome},
    quantity, settings,
};

/// The port that `--zookeeper HOST` is taken to mean: ours, and Kafka's.
const DEFAULT_PORT: u16 = 9092;

/// Whom a command asks that is told of no server.
pub const DEFAULT_SERVERS: &str = "localhost:9092";

/// What to do instead of `--bootstrap-controller`, for all but describing the quorum.
pub const ANY_BROKER: &str = "use --bootstrap-server; every broker takes admin requests";

/// Which cluster.
#[derive(Clone, Debug, Args)]
pub struct Bootstrap {
    /// Comma-separated bootstrap brokers [default: localhost:9092]
    #[arg(long, visible_alias = "broker-list", value_name = "HOST:PORT")]
    bootstrap_server: Option<String>,
    /// Removed in Kafka 4 but still common in tutorials. Its host is used as the bootstrap server.
    #[arg(long, hide = true, value_name = "HOST[:PORT]")]
    zookeeper: Option<String>,
}

impl Bootstrap {
    /// Has `config` name the servers of the command line, if it names any; what a file or a setting
    /// named stays otherwise. Says so when `--zookeeper` stood for them.
    pub fn apply(&self, config: &mut ClientConfig) {
        if let Some(servers) = servers(self.bootstrap_server.clone(), self.zookeeper.as_deref()) {
            config.bootstrap_servers = servers;
        }
    }
}

/// The servers of a command line. `--zookeeper` counts only without `--bootstrap-server`, and
/// always gets a warning.
pub fn servers(bootstrap_server: Option<String>, zookeeper: Option<&str>) -> Option<String> {
    let Some(zookeeper) = zookeeper else { return bootstrap_server };
    let servers = bootstrap_server.unwrap_or_else(|| from_zookeeper(zookeeper));
    millrace_engine::notice!(
        "millrace: there is no ZooKeeper here; using --bootstrap-server {servers}"
    );
    Some(servers)
}

/// Says why something is not done yet that is tried again.
pub fn report_retry(error: &ClientError) {
    millrace_engine::notice!("millrace: trying again: {error}");
}

/// Which cluster, for a command that only administers it.
#[derive(Clone, Debug, Args)]
pub struct Administration {
    #[command(flatten)]
    bootstrap: Bootstrap,
    /// Client properties file, with Kafka's setting names
    #[arg(long, value_name = "FILE")]
    command_config: Option<PathBuf>,
    /// Timeout for each operation including retries, in ms or with a unit [default: 60000]
    #[arg(long, value_name = "MS", value_parser = quantity::milliseconds)]
    timeout_ms: Option<u64>,
}

impl Administration {
    /// The file of `--command-config`.
    pub fn command_config(&self) -> Option<&Path> {
        self.command_config.as_deref()
    }

    /// What a client needs to reach the cluster.
    pub fn config(&self) -> Outcome<(ClientConfig, ClientSecurity)> {
        let mut config = ClientConfig::new(DEFAULT_SERVERS);
        let path = self.command_config.as_deref();
        let security = settings::apply_file(path, |name, value| config.set_if_known(name, value))?;
        settings::warn_if_unused(&security);
        if let Some(timeout_ms) = self.timeout_ms {
            config.default_api_timeout_ms = timeout_ms;
        }
        self.bootstrap.apply(&mut config);
        Ok((config, security.build()?))
    }

    /// An admin client for details that a command can do without. It gives up after three seconds.
    pub fn connect_briefly(&self) -> Outcome<Admin> {
        let (mut config, security) = self.config()?;
        config.default_api_timeout_ms = self.timeout_ms.unwrap_or(3_000);
        Ok(Admin::connect_secured(config, &security)?)
    }

    /// An admin client, connected, that says on standard error what keeps it waiting.
    pub fn connect(&self) -> Outcome<Admin> {
        let (config, security) = self.config()?;
        let mut admin = Admin::connect_secured(config, &security)?;
        admin.on_long_retry(report_retry);
        Ok(admin)
    }
}

/// The flag of `kafka-metadata-quorum.sh` that its actions other than `describe` refuse.
#[derive(Clone, Debug, Args)]
pub struct BrokersOnly {
    #[arg(long, hide = true, value_name = "HOST:PORT")]
    bootstrap_controller: Option<String>,
}

impl BrokersOnly {
    /// Fails if the flag is given.
    pub fn check(&self) -> Outcome {
        let text = format!("--bootstrap-controller only describes the quorum: {ANY_BROKER}");
        self.bootstrap_controller.as_ref().map_or(Ok(()), |_| Err(Failure::line(text)))
    }
}

/// The hosts of a ZooKeeper connection string (`host:port,host:port/chroot`) on our port.
fn from_zookeeper(zookeeper: &str) -> String {
    let hosts = zookeeper.split('/').next().unwrap_or(zookeeper);
    let servers: Vec<String> = hosts
        .split(',')
        .map(|host| match host.rsplit_once(':') {
            Some((name, port)) if port.bytes().all(|byte| byte.is_ascii_digit()) => name,
            _ => host,
        })
        .map(|name| format!("{name}:{DEFAULT_PORT}"))
        .collect();
    servers.join(",")
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_zookeeper_is_its_host_on_our_port() {
        assert_eq!(from_zookeeper("localhost:2181"), "localhost:9092");
        assert_eq!(from_zookeeper("zk1"), "zk1:9092");
        assert_eq!(from_zookeeper("a:2181,[::1]:2181/kafka"), "a:9092,[::1]:9092");
    }
}
