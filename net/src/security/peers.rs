//! The security of the peer port, which has control links and replication links.
//!
//! Control links use the settings of the controller listener. Replication links use those or the
//! inter-broker listener's, so that records never have less protection than in Kafka.

use std::{net::SocketAddr, sync::Arc};

use millrace_engine::{
    config::{BrokerConfig, MemberConfig, SecurityProtocol},
    notice,
};

use super::{
    ANONYMOUS, LinkSecurity, ListenerSecurity, NodeSecurity, Result, Settings,
    link::Purpose,
    listener::UNAUTHENTICATED,
    node::{is_public, warn_if_public},
    sasl::Mechanism,
    scram::{ScramCredential, ScramMechanism},
    tls,
};

/// A kind of link is `None` if it is plaintext and open to all.
pub(crate) struct PeerSecurity {
    control: Option<Arc<LinkSecurity>>,
    replication: Option<Arc<LinkSecurity>>,
    kafka_clients: Option<Arc<ListenerSecurity>>,
}

impl PeerSecurity {
    /// `None` if all links are plaintext and open to all.
    pub(super) fn load(
        node: &NodeSecurity,
        member: &MemberConfig,
        address: SocketAddr,
    ) -> Result<Option<Self>> {
        let config = node.config();
        let (name, protocol) = config.peer_protocol().map_err(|error| error.to_string())?;
        let listener = (name.as_str(), protocol, Purpose::Controller);
        let control = load_links(node, listener, member, &member.advertised.0)?;
        let needs_acls = check_anonymous(config, &control, address)?;
        let inter_broker = config.replication_listener(control.names_nodes());
        let replication = match inter_broker.map_err(|error| error.to_string())? {
            Some(it) => {
                let listener = (it.name.as_str(), it.protocol, Purpose::InterBroker);
                Some(load_links(node, listener, member, &it.advertised_host)?)
            }
            None => None,
        };
        if let Some(links) = replication.as_ref().filter(|_| control.allows_anonymous()) {
            notice!(
                "millrace: replication uses the security of listener {}, but listener {name} \
                 {UNAUTHENTICATED}: whoever reaches {address} can change the metadata, including \
                 users and ACLs; see docs/security.md",
                links.name()
            );
        } else if control.allows_anonymous() {
            warn_if_public(&name, address, Some(UNAUTHENTICATED));
        }
        let kafka_clients = load_kafka_clients(node, &control, protocol)?;
        let control = Some(control).filter(|it| !it.is_plaintext() || needs_acls);
        let replication = replication.or_else(|| control.clone());
        Ok(replication.is_some().then_some(Self { control, replication, kafka_clients }))
    }

    pub(crate) fn control(&self) -> Option<Arc<LinkSecurity>> {
        self.control.clone()
    }

    pub(crate) fn replication(&self) -> Option<Arc<LinkSecurity>> {
        self.replication.clone()
    }

    /// What the controller listener asks of Kafka's admin clients. `None` if it takes none.
    pub(crate) fn kafka_clients(&self) -> Option<Arc<ListenerSecurity>> {
        self.kafka_clients.clone()
    }

    /// A SCRAM user of the controller listener, who may be missing from the metadata.
    pub(crate) fn client_credential(
        &self,
        user: &str,
        hash: ScramMechanism,
    ) -> Option<ScramCredential> {
        self.control.as_ref()?.users()?.credential(Mechanism::Scram(hash), user)
    }
}

/// `host` is the one that other nodes expect in this node's certificate.
fn load_links(
    node: &NodeSecurity,
    (name, protocol, purpose): (&str, SecurityProtocol, Purpose),
    member: &MemberConfig,
    host: &str,
) -> Result<Arc<LinkSecurity>> {
    let placed = |why| format!("listener {name} ({}): {why}", protocol.name());
    let settings = node.settings(name, protocol);
    let (listener, sources) = ((name, protocol, purpose), (node.config(), node.metadata()));
    let links = LinkSecurity::load(listener, member.node.0, sources, &settings).map_err(placed)?;
    if let Some(tls) = links.tls() {
        if let Err(why) = tls.verify_as(host) {
            notice!("millrace: other nodes will probably refuse this node's certificate: {why}");
        }
        let suffix = if purpose == Purpose::InterBroker { " (replication)" } else { "" };
        node.reloader().watch(Some(&format!("{name}{suffix}")), tls.clone())?;
    }
    if !links.is_plaintext() {
        warn_about_links(node.config(), &links, protocol, &settings);
    }
    Ok(Arc::new(links))
}

/// Fails if anonymous control links would bypass the authorizer. Returns whether they are allowed
/// only while the cluster has no ACL of its own, as in Kafka.
fn check_anonymous(
    config: &BrokerConfig,
    control: &LinkSecurity,
    address: SocketAddr,
) -> Result<bool> {
    let (name, user) = (control.name(), format!("User:{ANONYMOUS}"));
    let authorizer = config.security.authorizer.as_ref();
    let Some(authorizer) = authorizer.filter(|it| !it.super_users.contains(&user)) else {
        return Ok(false);
    };
    let is_open = authorizer.allow_everyone_if_no_acl;
    if is_public(address) && (control.allows_plaintext() || control.is_plaintext() && !is_open) {
        return Err(format!(
            "listener {name} takes plaintext, so anyone who reaches {address} could bypass the \
             ACLs; give it SSL or SASL, without millrace.peer.allow.plaintext, or accept that by \
             adding {user} to super.users"
        ));
    }
    if !control.is_anonymous() || control.is_plaintext() && !is_public(address) {
        return Ok(false);
    }
    if !is_open {
        return Err(format!(
            "listener {name} asks for no certificate, so the authorizer would deny all nodes; set \
             listener.name.{}.ssl.client.auth=required",
            name.to_ascii_lowercase()
        ));
    }
    notice!(
        "millrace: nodes are {user} on listener {name}, so they will refuse each other once the \
         cluster resource has an ACL; secure that listener, or add {user} to super.users"
    );
    Ok(true)
}

fn warn_about_links(
    config: &BrokerConfig,
    links: &LinkSecurity,
    protocol: SecurityProtocol,
    settings: &Settings,
) {
    let name = links.name();
    if links.allows_plaintext() {
        notice!(
            "millrace: listener {name} {UNAUTHENTICATED}; remove millrace.peer.allow.plaintext \
             once every node uses {}",
            protocol.name()
        );
    }
    if links.names_nodes() {
        return;
    }
    let who = match &config.security.authorizer {
        None if links.allows_anonymous() => "a client without a certificate",
        None => "every user who can log in",
        Some(it) if it.allow_everyone_if_no_acl => {
            "every user with ClusterAction, which all have while the cluster resource has no ACL,"
        }
        Some(_) => "every super user, and every user with ClusterAction,",
    };
    let rest = match protocol.has_tls() {
        false => ", and links between nodes are not encrypted",
        true if !tls::checks_host(settings) => ", and host names in certificates are not checked",
        true => "",
    };
    notice!(
        "millrace: listener {name}: as in Kafka, {who} can act as any node{rest}; see \
         millrace.peer.principals in docs/security.md"
    );
}

/// A failure only closes the port to Kafka's clients, because nodes do not need these settings.
fn load_kafka_clients(
    node: &NodeSecurity,
    control: &LinkSecurity,
    protocol: SecurityProtocol,
) -> Result<Option<Arc<ListenerSecurity>>> {
    let (name, mut settings) = (control.name(), node.settings(control.name(), protocol));
    if protocol == SecurityProtocol::Plaintext {
        settings = Settings::default();
    } else if protocol == SecurityProtocol::Ssl && control.names_nodes() {
        settings.set("ssl.client.auth", "required");
    }
    let loaded = ListenerSecurity::load(name, protocol, &settings, node.audit()).or_else(|why| {
        settings.set("sasl.enabled.mechanisms", control.users().ok_or(why)?.own_mechanism().name());
        ListenerSecurity::load(name, protocol, &settings, node.audit())
    });
    match loaded {
        Ok(listener) => {
            listener.tls().map_or(Ok(()), |tls| node.reloader().watch(None, tls.clone()))?;
            Ok(Some(Arc::new(listener)))
        }
        // Kafka's clients call only controllers, so a broker's file may lack their users.
        Err(_) if !node.config().cluster.is_controller => Ok(None),
        Err(why) => {
            notice!("millrace: listener {name} takes only nodes, and no admin clients: {why}");
            Ok(None)
        }
    }
}
