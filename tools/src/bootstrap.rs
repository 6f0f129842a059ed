//! The flags that say which cluster to talk to, the same for every client command.

use std::path::{Path, PathBuf};

use clap::Args;
use millrace_net::client::{
    admin::Admin,
    config::{ClientConfig, ConsumerConfig, ProducerConfig},
    error::ClientError,
    security::ClientSecurity,
    share::ShareConfig,
};

use crate::{
    failure::{Failure, Outcome},
    profiles::{ProfileChoice, REGISTRY_SETTINGS, SERVERS},
    quantity,
    schemas::{self, Registry},
    settings,
    startup::Startup,
};

/// The port that `--zookeeper HOST` is taken to mean: ours, and Kafka's.
const DEFAULT_PORT: u16 = 9092;

/// Whom a command asks that is told of no server.
pub(crate) const DEFAULT_SERVERS: &str = "localhost:9092";

/// What to do instead of `--bootstrap-controller`, for all but describing the quorum.
pub(crate) const ANY_BROKER: &str = "use --bootstrap-server; every broker takes admin requests";

/// Which cluster.
#[derive(Clone, Debug, Args)]
pub(crate) struct Bootstrap {
    /// Comma-separated bootstrap brokers [default: those of the profile, or localhost:9092]
    #[arg(long, short = 'b', visible_alias = "broker-list", value_name = "HOST:PORT")]
    bootstrap_server: Option<String>,
    /// Removed in Kafka 4 but still common in tutorials. Its host is used as the bootstrap server.
    #[arg(long, hide = true, value_name = "HOST[:PORT]")]
    zookeeper: Option<String>,
    #[command(flatten)]
    profile: ProfileChoice,
    #[command(flatten)]
    startup: Startup,
}

/// The settings of an admin client, a producer or a consumer.
pub(crate) trait ClientSettings {
    /// The part that all clients share.
    fn client(&mut self) -> &mut ClientConfig;

    /// Returns false for an unknown name.
    fn set_if_known(&mut self, name: &str, value: &str) -> Result<bool, ClientError>;

    /// Fails for an unknown name.
    fn set(&mut self, name: &str, value: &str) -> Result<(), ClientError> {
        let unknown = || ClientError::invalid(format!("{name} is not a setting of this client"));
        self.set_if_known(name, value)?.then_some(()).ok_or_else(unknown)
    }
}

impl ClientSettings for ClientConfig {
    fn client(&mut self) -> &mut ClientConfig {
        self
    }

    fn set_if_known(&mut self, name: &str, value: &str) -> Result<bool, ClientError> {
        Self::set_if_known(self, name, value)
    }
}

impl ClientSettings for ProducerConfig {
    fn client(&mut self) -> &mut ClientConfig {
        &mut self.client
    }

    fn set_if_known(&mut self, name: &str, value: &str) -> Result<bool, ClientError> {
        Self::set_if_known(self, name, value)
    }

    fn set(&mut self, name: &str, value: &str) -> Result<(), ClientError> {
        Self::set(self, name, value)
    }
}

impl ClientSettings for ConsumerConfig {
    fn client(&mut self) -> &mut ClientConfig {
        &mut self.client
    }

    fn set_if_known(&mut self, name: &str, value: &str) -> Result<bool, ClientError> {
        Self::set_if_known(self, name, value)
    }

    fn set(&mut self, name: &str, value: &str) -> Result<(), ClientError> {
        Self::set(self, name, value)
    }
}

impl ClientSettings for ShareConfig {
    fn client(&mut self) -> &mut ClientConfig {
        &mut self.client
    }

    fn set_if_known(&mut self, name: &str, value: &str) -> Result<bool, ClientError> {
        Self::set_if_known(self, name, value)
    }
}

impl Bootstrap {
    /// The cluster that other flags name. The default profile does not apply.
    pub(crate) fn explicit(servers: Option<String>, profile: Option<String>) -> Self {
        Self {
            bootstrap_server: servers,
            zookeeper: None,
            profile: ProfileChoice::only(profile),
            startup: Startup::default(),
        }
    }

    /// Whether the command waits for a cluster that is starting.
    pub(crate) fn startup(&self) -> Startup {
        self.startup
    }

    /// The schema registry of the same cluster, unless `url` names one. `arguments` are the
    /// client's own settings.
    pub(crate) fn registry(
        &self,
        url: Option<&str>,
        file: Option<&Path>,
        arguments: &[String],
    ) -> Outcome<Registry> {
        let is_connection =
            |it: &String| [SERVERS, "sasl.", "security."].iter().any(|name| it.starts_with(name));
        let is_elsewhere =
            file.is_some() || self.zookeeper.is_some() || arguments.iter().any(is_connection);
        let servers = self.bootstrap_server.as_deref();
        let is_local = servers.is_none_or(|it| [DEFAULT_SERVERS, "127.0.0.1:9092"].contains(&it));
        let profile = self.profile.get(servers.is_none() && !is_elsewhere)?;
        schemas::connect(url, file, profile, is_local && !is_elsewhere)
    }

    /// Fills in `config`, and returns its TLS and SASL part. The sources are, weakest first: the
    /// profile, the file of `--command-config`, the `name=value` arguments of `flag`, and `-b`.
    pub(crate) fn configure(
        &self,
        config: &mut impl ClientSettings,
        file: Option<&Path>,
        (flag, arguments): (&str, &[String]),
    ) -> Outcome<ClientSecurity> {
        let is_argument = |start: &str| arguments.iter().any(|it| it.starts_with(start));
        let servers = servers(self.bootstrap_server.clone(), self.zookeeper.as_deref());
        let mut has_address = servers.is_some() || is_argument(SERVERS);
        // A command's own credentials are not meant for a profile's address, nor vice versa.
        let has_login = file.is_some() || is_argument("sasl.") || is_argument("security.protocol");
        let profile = self.profile.get(!has_address && !has_login)?;
        profile.map_or(Ok(()), |profile| profile.apply(config.client()))?;
        let mut security = settings::apply_file(file, |name, value| {
            has_address |= name == SERVERS;
            Ok(REGISTRY_SETTINGS.contains(&name) || config.set_if_known(name, value)?)
        })?;
        if let Some(profile) = profile {
            let has_sasl =
                is_argument("sasl.") || security.iter().any(|it| it.0.starts_with("sasl."));
            profile.add_security(&mut security, has_sasl);
        } else if has_login && !has_address {
            self.profile.warn_if_passed_over(DEFAULT_SERVERS);
        }
        settings::apply_arguments(flag, arguments, &mut security, |name, it| config.set(name, it))?;
        let client = config.client();
        if let Some(servers) = servers {
            client.bootstrap_servers = servers;
        }
        profile.map_or(Ok(()), |profile| profile.check_destination(&client.bootstrap_servers))?;
        Ok(security.build()?)
    }
}

/// The servers of a command line. `--zookeeper` counts only without `--bootstrap-server`, and
/// always gets a warning.
pub(crate) fn servers(bootstrap_server: Option<String>, zookeeper: Option<&str>) -> Option<String> {
    let Some(zookeeper) = zookeeper else { return bootstrap_server };
    let servers = bootstrap_server.unwrap_or_else(|| from_zookeeper(zookeeper));
    millrace_engine::notice!(
        "millrace: there is no ZooKeeper here; using --bootstrap-server {servers}"
    );
    Some(servers)
}

/// Says why something is not done yet that is tried again.
pub(crate) fn report_retry(error: &ClientError) {
    millrace_engine::notice!("millrace: trying again: {error}");
}

/// Which cluster, for a command that only administers it.
#[derive(Clone, Debug, Args)]
pub(crate) struct Administration {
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
    pub(crate) fn command_config(&self) -> Option<&Path> {
        self.command_config.as_deref()
    }

    /// What a client needs to reach the cluster.
    pub(crate) fn config(&self) -> Outcome<(ClientConfig, ClientSecurity)> {
        let mut config = ClientConfig::new(DEFAULT_SERVERS);
        let security = self.bootstrap.configure(&mut config, self.command_config(), ("", &[]))?;
        if let Some(timeout_ms) = self.timeout_ms {
            config.default_api_timeout_ms = timeout_ms;
        }
        Ok((config, security))
    }

    /// As [`Administration::config`], for `servers` that another flag has named. A script waits
    /// here until one of them responds.
    pub(crate) fn config_at(&self, servers: &str) -> Outcome<(ClientConfig, ClientSecurity)> {
        let mut redirected = self.clone();
        redirected.bootstrap.bootstrap_server = Some(servers.to_owned());
        let (config, security) = redirected.config()?;
        self.bootstrap.startup.wait_for_server(
            config.default_api_timeout_ms,
            &config,
            &security,
        )?;
        Ok((config, security))
    }

    /// The value of `--timeout-ms`.
    pub(crate) fn timeout_ms(&self) -> Option<u64> {
        self.timeout_ms
    }

    /// An admin client for details that a command can do without. It gives up after three seconds.
    pub(crate) fn connect_briefly(&self) -> Outcome<Admin> {
        let (mut config, security) = self.config()?;
        config.default_api_timeout_ms = self.timeout_ms.unwrap_or(3_000);
        Ok(Admin::connect_secured(config, &security)?)
    }

    /// An admin client, connected, that says on standard error what keeps it waiting.
    pub(crate) fn connect(&self) -> Outcome<Admin> {
        let (config, security) = self.config()?;
        let connect = || Admin::connect_secured(config.clone(), &security);
        let mut admin = self.bootstrap.startup.connect(config.default_api_timeout_ms, connect)?;
        admin.on_long_retry(report_retry);
        Ok(admin)
    }
}

/// The flag of `kafka-metadata-quorum.sh` that its actions other than `describe` refuse.
#[derive(Clone, Debug, Args)]
pub(crate) struct BrokersOnly {
    #[arg(long, hide = true, value_name = "HOST:PORT")]
    bootstrap_controller: Option<String>,
}

impl BrokersOnly {
    /// Fails if the flag is given.
    pub(crate) fn check(&self) -> Outcome {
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
