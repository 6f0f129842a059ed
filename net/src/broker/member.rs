//! Decides whether a node starts alone or as a member of a cluster, and prepares a member's start.

use std::{
    net::SocketAddr,
    sync::{Arc, atomic::AtomicU64},
};

use millrace_engine::{
    cluster::{NodeOptions, SharedStatus, stored_image},
    config::{BrokerConfig, Founding, MemberConfig, Mode, address_text},
    error::{Error, Kind, Result},
    io::{health::DiskHealth, net::Listener},
    meta::{LocalMetadata, Registration},
};

use super::{
    control::{self, Setup},
    peer_address, sickness, sockets,
};
use crate::security::{NodeSecurity, PeerSecurity};

/// What the control thread needs; `None` for a node that runs alone. A single node's directories
/// stay a single node's until `millrace.cluster.enable=true` says otherwise.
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
    let addresses: Vec<_> = clients.iter().flatten().map(Listener::local_address).collect();
    let mut local = LocalMetadata::open(config, health)?;
    let founding = local.as_ref().map(LocalMetadata::founding).transpose()?.flatten();
    let founding = founding.map(|wanted| config.founding(wanted));
    let mode = mode_of(config, local.as_ref(), founding.as_ref())?;
    let Some((member, listener, security)) = peer_port_for(mode, config, security, &addresses)?
    else {
        return Ok(None);
    };
    if let Some(local) = local.as_mut().filter(|local| !local.is_member()) {
        let is_only_voter = member.seeds.len() <= 1 && cluster.is_controller && cluster.is_broker;
        convert(local, is_only_voter || founding.is_some())?;
    }
    if let Some((links, local)) = security.as_ref().and_then(|it| it.control()).zip(local.as_ref())
    {
        links.apply_stored_acls(|| stored_image(config.clone(), local));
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
    let clients = addresses;
    let (health, published) = (health.clone(), published.clone());
    let founding = founding.unwrap_or_default();
    Ok(Some(Setup { options, founding, listener, clients, security, local, health, published }))
}

fn mode_of(
    config: &BrokerConfig,
    local: Option<&LocalMetadata>,
    founding: Option<&Founding>,
) -> Result<Mode> {
    match local {
        None => Ok(config.mode(None)),
        Some(local) if local.is_member() || config.cluster.enable == Some(true) => Ok(Mode::Member),
        // They are only formatted, perhaps with other settings.
        Some(_) if founding.is_some() => Ok(config.mode(founding)),
        // A standalone voter runs alone if its controller listener is unusable. Its only bootstrap
        // server is then no other controller, under whatever name.
        Some(local) if config.mode(local.standalone_founding().as_ref()) == Mode::Member => {
            let text = format!(
                "{} belongs to a single node, but the settings name other controllers; to grow it \
                 into a cluster, see docs/cluster.md; to join one, use empty log.dirs; to stay \
                 alone, set millrace.cluster.enable=false",
                config.log_dirs[0].display()
            );
            Err(Error::new(Kind::Invalid, text))
        }
        Some(_) => Ok(Mode::Alone),
    }
}

type PeerPort = (MemberConfig, Listener, Option<Arc<PeerSecurity>>);

/// `None` if the node runs alone.
fn peer_port_for(
    mode: Mode,
    config: &Arc<BrokerConfig>,
    security: &NodeSecurity,
    clients: &[SocketAddr],
) -> Result<Option<PeerPort>> {
    let open = || -> Result<PeerPort> {
        let port = open_peer_port(config, security)?;
        let address = port.1.local_address();
        let checked = security.check_records_are_protected(port.2.as_deref(), address, clients);
        checked.map(|()| port).map_err(|why| Error::new(Kind::Invalid, why))
    };
    let warn = |error: &Error| {
        millrace_engine::notice!("millrace: no other node can join this one: {error}");
    };
    match mode {
        Mode::Member => open()
            .or_else(|error| {
                let opened = open_private_port(config, security).ok_or_else(|| error.clone())?;
                warn(&error);
                Ok(opened)
            })
            .map(Some),
        Mode::OnlyVoter => Ok(open().inspect_err(warn).ok()),
        _ => warn_if_alone(config, mode).map(|()| None),
    }
}

fn open_peer_port(config: &Arc<BrokerConfig>, security: &NodeSecurity) -> Result<PeerPort> {
    let member = config.starting_member();
    let mut member = member.map_err(|error| Error::new(Kind::Invalid, error.to_string()))?;
    peer_address::make_reachable(config, &mut member);
    listen_as(member, config, security)
}

/// Lets a cluster of one node on `localhost` start although another program has its port.
fn open_private_port(config: &Arc<BrokerConfig>, security: &NodeSecurity) -> Option<PeerPort> {
    let mut member = config.starting_member().ok().filter(MemberConfig::advertises_loopback)?;
    if config.cluster.names_other_nodes() || !member.lists_only_itself() {
        return None;
    }
    member.advertised.1 = 0;
    member.bind = member.advertised.clone();
    listen_as(member, config, security).ok()
}

fn listen_as(
    member: MemberConfig,
    config: &Arc<BrokerConfig>,
    security: &NodeSecurity,
) -> Result<PeerPort> {
    let listener = sockets::bind_peers(config, &member.bind)?;
    let security = security.load_peers(&member, listener.local_address());
    let security = security.map_err(|why| Error::new(Kind::Invalid, why))?;
    Ok((member, listener, security))
}

fn convert(local: &mut LocalMetadata, is_allowed: bool) -> Result<()> {
    if !is_allowed {
        let text = "a single node's log.dirs can only begin a cluster: give it both roles, and \
                    list only this node as a voter; the other nodes join it afterwards";
        return Err(Error::new(Kind::Invalid, text));
    }
    local.convert()
}

fn warn_if_alone(config: &BrokerConfig, mode: Mode) -> Result<()> {
    if config.listeners.is_empty() {
        let text = "log.dirs belong to a single node, which needs the broker role";
        return Err(Error::new(Kind::Invalid, text));
    }
    if mode == Mode::Apart {
        millrace_engine::notice!(
            "millrace: this node runs alone, although its settings name another controller; to \
             join that one, empty log.dirs and set millrace.cluster.enable=true"
        );
    }
    Ok(())
}
