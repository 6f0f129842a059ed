//! Which security protocol the links between nodes use.

use super::{BrokerConfig, ConfigError, SecurityProtocol, cluster::error, listener};

impl BrokerConfig {
    /// The name and protocol of the peer listener, which are those of the controller listener.
    ///
    /// # Errors
    /// Replication uses this listener too, so it must not be weaker than the inter-broker one.
    pub fn peer_protocol(&self) -> Result<(String, SecurityProtocol), ConfigError> {
        use SecurityProtocol::Plaintext;
        let cluster = &self.cluster;
        let name = listener::peer_name(&cluster.controller_listeners);
        let protocol = listener::mapped(&name, &cluster.protocols)?;
        let is_secured = self.listeners.iter().any(|it| it.protocol != Plaintext);
        let wanted = match &cluster.inter_broker_listener {
            Some(name) => listener::mapped(name, &cluster.protocols)?.unwrap_or(Plaintext),
            None => cluster.inter_broker_protocol,
        };
        let reason = match protocol.unwrap_or(Plaintext) {
            _ if protocol.is_none() && is_secured => {
                format!("listener {name} has no protocol; add {name}:SSL or {name}:PLAINTEXT")
            }
            actual if actual.has_tls() || actual == wanted || wanted == Plaintext => {
                return Ok((name, actual));
            }
            actual => format!(
                "the inter-broker protocol is {1}, but Millrace replicates over the listener \
                 {name}, which is {0}; use {name}:{1}",
                actual.name(),
                wanted.name()
            ),
        };
        Err(error("listener.security.protocol.map", &reason))
    }
}
