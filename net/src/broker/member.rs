//! Decides whether a node starts alone or as a member of a cluster, and prepares a member's start.

use std::sync::{Arc, atomic::AtomicU64};

use millrace_engine::{
    cluster::{NodeOptions, SharedStatus},
    config::{BrokerConfig, address_text},
    error::{Error, Kind, Result},
    io::{health::DiskHealth, net::Listener},
    meta::{LocalMetadata, Registration},
};

use super::{
    control::{self, Setup},
    sickness, sockets,
};
use crate::security::NodeSecurity;

/// What the control thread needs; `None` for a node that runs alone. A single node's directories
/// stay a single node's until `millrace.cluster.enable=true` says otherwise, because earlier
/// releases ignored the quorum's settings.
pub(super) fn prepare(
    config: &Arc<BrokerConfig>,
    security: &NodeSecurity,
    health: &DiskHealth,
    clients: &[Vec<Listener>],
    shards: usize,
    published: &Arc<AtomicU64>,
) -> Result<Option<Setup>> {
    let cluster = &config.cluster;
    if !cluster.names_other_nodes() && !cluster.names_a_quorum() {
        return Ok(None);
    }
    let mut local = LocalMetadata::open(config, health)?;
    let is_member = local.as_ref().map_or(cluster.names_other_nodes(), LocalMetadata::is_member);
    if !is_member && cluster.enable != Some(true) {
        warn_if_alone(config)?;
        return Ok(None);
    }
    let member = config.member().map_err(|error| Error::new(Kind::Invalid, error.to_string()))?;
    let listener = sockets::bind_peers(config, &member.bind)?;
    let security = security.load_peers(&member, listener.local_address());
    let security = security.map_err(|why| Error::new(Kind::Invalid, why))?;
    if let Some(local) = local.as_mut().filter(|local| !local.is_member()) {
        convert(local, member.seeds.len() <= 1 && cluster.is_controller && cluster.is_broker)?;
    }
    let (host, port) = &member.advertised;
    let address =
        address_text(host, if *port == 0 { listener.local_address().port() } else { *port });
    let incarnation = control::new_incarnation();
    let registration = cluster.is_broker.then_some(Registration {
        node: member.node,
        incarnation,
        run: 0,
        is_fenced: true,
        peer_address: address.clone(),
        rack: config.broker_rack.clone(),
        shards: u16::try_from(shards).expect("shards are bounded"),
        endpoints: sockets::endpoints(config, clients)?,
    });
    let cluster_id = local.as_ref().map(|local| local.cluster_id().to_owned());
    let (config, status) = (config.clone(), SharedStatus::default());
    let options = NodeOptions {
        config,
        member,
        address,
        incarnation,
        boot_id: control::boot_id(),
        cluster_id,
        registration,
        status,
    };
    // Startup writes small files, also on a full disk. New directories are not locked yet.
    sickness::adjust_reserves(if local.is_some() { &options.config.log_dirs } else { &[] });
    let clients = clients.iter().flatten().map(Listener::local_address).collect();
    let (health, published) = (health.clone(), published.clone());
    Ok(Some(Setup { options, listener, clients, security, local, health, published }))
}

fn convert(local: &mut LocalMetadata, is_only_voter: bool) -> Result<()> {
    if !is_only_voter {
        let text = "a single node's log.dirs can only begin a cluster: give it both roles, and \
                    list only this node as a voter; the other nodes join it afterwards";
        return Err(Error::new(Kind::Invalid, text));
    }
    local.convert()
}

fn warn_if_alone(config: &BrokerConfig) -> Result<()> {
    if config.listeners.is_empty() {
        let text = "log.dirs belong to a single node, which needs the broker role";
        return Err(Error::new(Kind::Invalid, text));
    }
    if config.cluster.names_other_nodes() {
        millrace_engine::notice!(
            "millrace: {} was created by a single node, so this node ignores the other voters; to \
             grow it into a cluster, see docs/cluster.md; to join one, use empty log.dirs",
            config.log_dirs[0].display()
        );
    }
    Ok(())
}
