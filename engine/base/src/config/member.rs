//! Checks the settings of a node that starts as a cluster member, and derives its peer addresses.

use super::{
    BrokerConfig, ConfigError,
    cluster::{BOOTSTRAP, HostAndPort, PEER_LISTENER, VOTERS, address_text, error},
    host_name, listener,
};
use crate::types::NodeId;

/// The checked settings of a member of a cluster.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct MemberConfig {
    /// `node.id`.
    pub node: NodeId,
    /// The node IDs of `controller.quorum.voters`, ascending.
    pub voters: Vec<NodeId>,
    /// The addresses of the voters or bootstrap servers, as `HOST:PORT`.
    pub seeds: Vec<String>,
    /// The host and port that the peer listener binds. An empty host is every address.
    pub bind: (String, u16),
    /// The host and port that peers connect to. Port 0 stands for the bound one.
    pub advertised: (String, u16),
}

impl BrokerConfig {
    /// The settings of this node as a member of a cluster.
    ///
    /// # Errors
    /// One line that names the setting that is missing or wrong.
    pub fn member(&self) -> Result<MemberConfig, ConfigError> {
        let cluster = &self.cluster;
        let node = self.node_id.ok_or_else(|| error("node.id", "a cluster member needs an ID"))?;
        let voters = cluster.parse_voters()?;
        let own = voters.iter().find(|(id, _)| *id == node).map(|(_, address)| address.clone());
        if !voters.is_empty() && own.is_some() != cluster.is_controller {
            let reason = format!(
                "node {} must be listed if process.roles includes controller, and only then",
                node.0
            );
            return Err(error(VOTERS, &reason));
        }
        let seeds = match voters.is_empty() {
            true => cluster.parse_bootstrap()?,
            false => voters.iter().map(|(_, address)| address.clone()).collect(),
        };
        if seeds.is_empty() {
            return Err(error(VOTERS, &format!("a cluster member needs it, or {BOOTSTRAP}")));
        }
        let bind = self.peer_bind_address(own.as_ref())?;
        let advertised = match own {
            Some(own) if !listener::is_wildcard(&own.0) => own,
            _ => self.peer_advertised_address(&bind, &seeds)?,
        };
        Ok(MemberConfig {
            node,
            voters: voters.iter().map(|(id, _)| *id).collect(),
            seeds: seeds.iter().map(|(host, port)| address_text(host, *port)).collect(),
            advertised,
            bind,
        })
    }

    /// The index of the client listener through which a broker calls the others.
    #[must_use]
    pub fn inter_broker_index(&self) -> usize {
        let cluster = &self.cluster;
        let name = cluster.inter_broker_listener.as_deref();
        let name = name.unwrap_or(cluster.inter_broker_protocol.name());
        self.listeners.iter().position(|it| it.name.eq_ignore_ascii_case(name)).unwrap_or(0)
    }

    fn inter_broker_listener(&self) -> Result<Option<&listener::Listener>, ConfigError> {
        let Some(name) = &self.cluster.inter_broker_listener else {
            return Ok(self.listeners.first());
        };
        match self.listeners.iter().find(|it| it.name.eq_ignore_ascii_case(name)) {
            None if self.cluster.is_broker => {
                Err(error("inter.broker.listener.name", &format!("{name} is not in listeners")))
            }
            found => Ok(found),
        }
    }

    fn peer_bind_address(&self, own: Option<&(String, u16)>) -> Result<(String, u16), ConfigError> {
        let cluster = &self.cluster;
        if let Some(text) = &cluster.peer_listener {
            let wrong = || error(PEER_LISTENER, &format!("{text} is not HOST:PORT"));
            return listener::host_and_port(text).ok_or_else(wrong);
        }
        if let Some(address) = cluster.controller_address(&cluster.listeners).or(own.cloned()) {
            return Ok(address);
        }
        match self.inter_broker_listener()?.filter(|_| !cluster.is_controller) {
            Some(listener) => Ok((listener.host.clone(), 0)),
            None => {
                let reason = "a controller needs a listener that controller.listener.names names";
                Err(error("listeners", reason))
            }
        }
    }

    fn peer_advertised_address(
        &self,
        bind: &HostAndPort,
        seeds: &[HostAndPort],
    ) -> Result<HostAndPort, ConfigError> {
        let cluster = &self.cluster;
        let advertised = cluster.controller_address(&cluster.advertised);
        let (host, port) = match advertised.filter(|_| cluster.peer_listener.is_none()) {
            Some(address) if !listener::is_wildcard(&address.0) => return Ok(address),
            Some((_, port)) => (bind.0.clone(), port),
            None => bind.clone(),
        };
        match self.inter_broker_listener()? {
            Some(listener) if bind.1 == 0 || listener::is_wildcard(&host) => {
                Ok((listener.advertised_host.clone(), port))
            }
            _ if !listener::is_wildcard(&host) => Ok((host, port)),
            _ => own_host_name(seeds).map(|host| (host, port)).ok_or_else(|| {
                let reason = "add the controller listener with a host that the other nodes reach";
                error("advertised.listeners", reason)
            }),
        }
    }
}

/// The machine's name, with its domain if a listed controller has that name.
fn own_host_name(seeds: &[HostAndPort]) -> Option<String> {
    let name = host_name::read()?;
    let listed = seeds.iter().find(|(host, _)| host.split('.').next() == Some(name.as_str()));
    Some(listed.map_or(name, |(host, _)| host.clone()))
}
