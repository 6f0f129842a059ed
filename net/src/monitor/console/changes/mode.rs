//! Whether the console may change things, and as whom. The settings decide that at startup.

use std::net::SocketAddr;

use millrace_engine::{config::BrokerConfig, notice};

use crate::security::{NodeSecurity, UserListener};

/// Each list has the listeners that jobs may use, the preferred one first.
pub(super) enum Mode {
    Off,
    /// The console cannot log in as its user, so a preview has only the command.
    Commands,
    /// Nobody logs in anywhere, so jobs run as `ANONYMOUS`.
    Anonymous(Vec<UserListener>),
    SignIn(Vec<UserListener>),
}

impl Mode {
    /// `address` is that of a broker's console. The error stops the startup.
    pub(super) fn of(
        config: &BrokerConfig,
        security: &NodeSecurity,
        address: Option<SocketAddr>,
    ) -> Result<Self, String> {
        let Some(address) = address.filter(|_| config.metrics.console_changes) else {
            return Ok(Self::Off);
        };
        let (with_sasl, others): (Vec<_>, Vec<_>) = candidates(config)?
            .into_iter()
            .partition(|it| config.listeners[*it].protocol.has_sasl());
        let load = |indexes: &[usize]| -> Result<Vec<_>, String> {
            indexes.iter().map(|index| security.user_listener(*index)).collect()
        };
        let is_allowed =
            address.ip().to_canonical().is_loopback() || config.metrics.console_changes_insecure;
        let refusal = |danger: &str, remedy: &str| {
            format!(
                "millrace.console.changes.enable=true, but {danger} {address}; {remedy}, bind \
                 millrace.metrics.listener to a loopback address, or set \
                 millrace.console.changes.allow.insecure=true"
            )
        };
        if !with_sasl.is_empty() {
            if !is_allowed && !config.security.metrics_tls {
                let danger = "users would send their passwords without TLS to";
                return Err(refusal(danger, "set millrace.metrics.ssl.enable=true"));
            }
            return load(&with_sasl).map(Self::SignIn);
        }
        if security.authenticates_clients() || config.security.authorizer.is_some() {
            notice!(
                "millrace: the console stays read-only and only shows commands, because it has no \
                 listener with SASL on which to log in as its user"
            );
            return Ok(Self::Commands);
        }
        if !is_allowed {
            let danger = "anyone could change the cluster without a login at";
            return Err(refusal(danger, "add a listener with SASL"));
        }
        load(&others[..others.len().min(1)]).map(Self::Anonymous)
    }

    pub(super) fn listeners(&self) -> &[UserListener] {
        match self {
            Self::Off | Self::Commands => &[],
            Self::Anonymous(listeners) | Self::SignIn(listeners) => listeners,
        }
    }
}

/// The index of the listener that the settings name, or all, with the inter-broker listener first.
fn candidates(config: &BrokerConfig) -> Result<Vec<usize>, String> {
    let (all, first) = (0..config.listeners.len(), config.inter_broker_index());
    let Some(name) = config.console_listener_name() else {
        return Ok(all
            .clone()
            .filter(|it| *it == first)
            .chain(all.filter(|it| *it != first))
            .collect());
    };
    let index = config.listeners.iter().position(|it| it.name.eq_ignore_ascii_case(&name));
    index.map(|index| vec![index]).ok_or_else(|| {
        format!("millrace.console.listener.name={name} is not a client listener in `listeners`")
    })
}
