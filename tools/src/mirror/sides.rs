//! The two clusters of a mirror, and the flags that name them.

use std::{
    fmt,
    path::{Path, PathBuf},
};

use clap::{ArgGroup, Args};
use millrace_net::{
    client::{
        admin::Admin, config::ClientConfig, error::ClientError, links::Links, mirror::Connection,
        security::ClientSecurity,
    },
    wire::mirror::COPYING_CLIENT_SUFFIX,
};

use crate::{
    bootstrap::{Bootstrap, report_retry},
    failure::{Failure, Outcome},
};

/// The flags that name the source and the target. The current profile never applies.
#[derive(Clone, Debug, Args)]
#[command(group(ArgGroup::new("source").required(true).multiple(true)))]
#[command(group(ArgGroup::new("target").required(true).multiple(true)))]
pub(crate) struct SideFlags {
    /// Comma-separated bootstrap brokers of the source cluster
    #[arg(long, value_name = "HOST:PORT", group = "source")]
    from: Option<String>,
    /// Comma-separated bootstrap brokers of the target cluster, which runs Millrace
    #[arg(long, value_name = "HOST:PORT", group = "target")]
    to: Option<String>,
    /// Client properties file for the source, with Kafka's setting names
    #[arg(long, value_name = "FILE")]
    from_config: Option<PathBuf>,
    /// Client properties file for the target
    #[arg(long, value_name = "FILE")]
    to_config: Option<PathBuf>,
    /// Connect to the source with this profile
    #[arg(long, value_name = "NAME", group = "source")]
    from_profile: Option<String>,
    /// Connect to the target with this profile
    #[arg(long, value_name = "NAME", group = "target")]
    to_profile: Option<String>,
}

impl SideFlags {
    /// The cluster of `--from`.
    pub(crate) fn source(&self) -> Outcome<Side> {
        let bootstrap = Bootstrap::explicit(self.from.clone(), self.from_profile.clone());
        Side::new("--from", &bootstrap, self.from_config.as_deref())
    }

    /// The cluster of `--to`.
    pub(crate) fn target(&self) -> Outcome<Side> {
        let bootstrap = Bootstrap::explicit(self.to.clone(), self.to_profile.clone());
        Side::new("--to", &bootstrap, self.to_config.as_deref())
    }

    /// Both clusters.
    pub(crate) fn sides(&self) -> Outcome<Sides> {
        Ok(Sides { source: self.source()?, target: self.target()? })
    }
}

/// How to reach one cluster. It displays as its bootstrap servers.
#[derive(Clone, Debug)]
pub(crate) struct Side {
    flag: &'static str,
    config: ClientConfig,
    security: ClientSecurity,
}

impl Side {
    fn new(flag: &'static str, bootstrap: &Bootstrap, file: Option<&Path>) -> Outcome<Self> {
        let mut config = ClientConfig::new("");
        "millrace-mirror".clone_into(&mut config.client_id);
        let security = bootstrap.configure(&mut config, file, ("", &[]));
        let security = security.map_err(|failure| Failure::line(format!("{flag}: {failure}")))?;
        Ok(Self { flag, config, security })
    }

    /// The client settings.
    pub(crate) fn config(&self) -> &ClientConfig {
        &self.config
    }

    /// How a client logs in.
    pub(crate) fn security(&self) -> &ClientSecurity {
        &self.security
    }

    /// The same cluster, with no timeout above `timeout_ms`.
    pub(crate) fn with_timeout(&self, timeout_ms: u64) -> Self {
        let mut side = self.clone();
        for limit in [
            &mut side.config.default_api_timeout_ms,
            &mut side.config.request_timeout_ms,
            &mut side.config.connection_setup_timeout_ms,
        ] {
            *limit = timeout_ms.min(*limit);
        }
        side
    }

    /// The same cluster, with timeouts that leave a call time to try another broker.
    pub(crate) fn with_short_timeouts(&self) -> Self {
        let mut side = self.with_timeout(10_000);
        side.config.default_api_timeout_ms = self.config.default_api_timeout_ms.min(30_000);
        side
    }

    /// The same cluster, which then refuses group offsets of topics that are not being copied.
    pub(crate) fn only_while_copying(&self) -> Self {
        let mut side = self.clone();
        side.config.client_id.push_str(COPYING_CLIENT_SUFFIX);
        side
    }

    /// Connects to one of its brokers.
    pub(crate) fn connect(&self, address: &str) -> Result<Connection, ClientError> {
        Connection::open(address, &self.config, &self.security)
    }

    /// Links for the requests that the admin client lacks. They connect at their first use.
    pub(crate) fn links(&self) -> Links {
        Links::secured(self.config.clone(), &self.security)
    }

    /// Connects an admin client that reports long retries on standard error.
    pub(crate) fn admin(&self) -> Outcome<Admin> {
        let mut admin = self.quiet_admin()?;
        admin.on_long_retry(report_retry);
        Ok(admin)
    }

    /// Whether a broker responds, if only to refuse the login.
    pub(crate) fn responds(&self) -> bool {
        let admin = Admin::connect_secured(self.config.clone(), &self.security);
        admin.err().is_none_or(|it| it.is_authentication_failure())
    }

    /// Connects an admin client that prints nothing.
    pub(crate) fn quiet_admin(&self) -> Outcome<Admin> {
        let admin = Admin::connect_secured(self.config.clone(), &self.security);
        Ok(admin.map_err(|error| error.during(self.flag))?)
    }
}

impl fmt::Display for Side {
    fn fmt(&self, out: &mut fmt::Formatter<'_>) -> fmt::Result {
        out.write_str(&self.config.bootstrap_servers)
    }
}

/// The two clusters.
#[derive(Clone, Debug)]
pub(crate) struct Sides {
    /// The cluster that is read.
    pub source: Side,
    /// The cluster that gets the copy.
    pub target: Side,
}

impl Sides {
    /// The opposite direction.
    pub(crate) fn swapped(&self) -> Self {
        Self { source: self.target.clone(), target: self.source.clone() }
    }
}
