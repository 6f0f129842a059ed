//! Which listeners' security protocols the links between nodes use.

use super::{BrokerConfig, ConfigError, Listener, SecurityProtocol, cluster::error, listener};

impl BrokerConfig {
    /// The name and protocol of the peer listener, which are those of the controller listener.
    ///
    /// # Errors
    /// It has no protocol, although other listeners are secured.
    pub fn peer_protocol(&self) -> Result<(String, SecurityProtocol), ConfigError> {
        use SecurityProtocol::Plaintext;
        let name = listener::peer_name(&self.cluster.controller_listeners);
        match listener::mapped(&name, &self.cluster.protocols)? {
            None if self.listeners.iter().any(|it| it.protocol != Plaintext) => {
                let reason =
                    format!("listener {name} has no protocol; add {name}:SSL or {name}:PLAINTEXT");
                Err(error("listener.security.protocol.map", &reason))
            }
            protocol => Ok((name, protocol.unwrap_or(Plaintext))),
        }
    }

    /// The inter-broker listener, if replication links use its security settings. Otherwise they
    /// use those of the controller listener. `names_nodes` says whether each node has a user of
    /// its own there, which no client can have.
    ///
    /// # Errors
    /// Replication needs the inter-broker listener's settings, and there is no such listener.
    pub fn replication_listener(
        &self,
        names_nodes: bool,
    ) -> Result<Option<&Listener>, ConfigError> {
        use SecurityProtocol::Plaintext;
        let (cluster, (_, control)) = (&self.cluster, self.peer_protocol()?);
        let (setting, name) = match &cluster.inter_broker_listener {
            Some(name) => ("inter.broker.listener.name", name.as_str()),
            None => ("security.inter.broker.protocol", cluster.inter_broker_protocol.name()),
        };
        let wanted = match &cluster.inter_broker_listener {
            Some(name) => listener::mapped(name, &cluster.protocols)?.unwrap_or(Plaintext),
            None => cluster.inter_broker_protocol,
        };
        let is_covered = names_nodes && (control.has_tls() || control == wanted);
        if !cluster.is_broker || wanted == Plaintext || is_covered {
            return Ok(None);
        }
        let is_wanted =
            |it: &&Listener| it.name.eq_ignore_ascii_case(name) && it.protocol == wanted;
        let missing = format!("listeners has no listener {name} that uses {}", wanted.name());
        self.listeners.iter().find(is_wanted).map(Some).ok_or_else(|| error(setting, &missing))
    }
}
