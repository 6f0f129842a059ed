//! The sockets on which the nodes of this host listen, and what clients are told of them.
//!
//! The first node has the ports of the settings, and each further one the ports that follow: a
//! firewall needs one range for each listener. Port 0 has the system choose a port for each.

use std::net::{SocketAddr, TcpListener, ToSocketAddrs};

use millrace_engine::{
    config::BrokerConfig,
    error::{Error, Kind, Result},
    io::{
        net::{BufferKind, Listener},
        probe,
    },
    meta::Endpoint,
    types::NodeId,
};

use crate::handler::Nodes;

/// Listens for all nodes that a host of so many shards is: by node, then in the order of
/// `listeners`.
///
/// # Errors
/// One line: what cannot be, and what to do.
pub(super) fn bind(config: &BrokerConfig, shards: usize) -> Result<Vec<Vec<Listener>>> {
    let count = Nodes::count_for(shards, config.listeners_per_core);
    if let Some(host) = config.node_id {
        // Before a new data directory takes the id for good.
        Nodes::check_id(host, count)?;
    }
    report_capped_buffers(config);
    (0..count).map(|node| bind_node(config, node)).collect()
}

fn report_capped_buffers(config: &BrokerConfig) {
    let sizes = config.socket_buffers();
    for (name, kind, wanted) in [
        ("socket.send.buffer.bytes", BufferKind::Send, sizes.send_bytes),
        ("socket.receive.buffer.bytes", BufferKind::Receive, sizes.receive_bytes),
        ("replica.socket.receive.buffer.bytes", BufferKind::Receive, sizes.replica_receive_bytes),
    ] {
        let Some(wanted) = wanted else { continue };
        let size = match kind.for_setting(wanted) {
            Some(bytes) if bytes == wanted => continue,
            Some(bytes) => format!("{bytes} bytes"),
            None => "automatic".to_owned(),
        };
        let cap = kind.cap_name();
        millrace_engine::notice!(
            "millrace: {name}={wanted} exceeds {cap}, so the size is {size}; raise that sysctl"
        );
    }
}

fn listen(config: &BrokerConfig, host: &str, port: u16) -> Result<Listener> {
    let listener = bind_one(host, port, config.socket_listen_backlog_size)?;
    let wanted = config.socket_buffers().send_bytes;
    if let Some(bytes) = wanted.and_then(|bytes| BufferKind::Send.for_setting(bytes)) {
        listener.set_send_buffer(bytes);
    }
    Ok(listener)
}

fn bind_node(config: &BrokerConfig, node: u16) -> Result<Vec<Listener>> {
    let listeners = config.listeners.iter().map(|listener| {
        let port = port_of(listener.port, node)?;
        listen(config, &listener.host, port).map_err(|error| placed(error, node))
    });
    listeners.collect()
}

/// The nodes of `host` that have these sockets.
///
/// # Errors
/// One line, where its id or the ports that are advertised leave none for all of them.
pub(super) fn nodes(
    config: &BrokerConfig,
    host: NodeId,
    sockets: &[Vec<Listener>],
) -> Result<Nodes> {
    Nodes::new(host, endpoints(config, sockets)?)
}

/// What clients are told of the listeners of each node.
pub(super) fn endpoints(
    config: &BrokerConfig,
    sockets: &[Vec<Listener>],
) -> Result<Vec<Vec<Endpoint>>> {
    (0..).zip(sockets).map(|(node, sockets)| advertised(config, node, sockets)).collect()
}

/// Listens for the other nodes of a cluster.
pub(super) fn bind_peers(config: &BrokerConfig, (host, port): &(String, u16)) -> Result<Listener> {
    listen(config, host, *port)
}

/// What clients are told; a listener on port 0 advertises the port that the system chose.
fn advertised(config: &BrokerConfig, node: u16, sockets: &[Listener]) -> Result<Vec<Endpoint>> {
    let told = config.listeners.iter().zip(sockets).map(|(listener, socket)| {
        let port = match listener.advertised_port {
            0 => Ok(socket.local_address().port()),
            first => port_of(first, node),
        };
        let (name, host) = (listener.name.clone(), listener.advertised_host.clone());
        port.map(|port| Endpoint { listener: name, host, port })
    });
    told.collect()
}

/// The port of a node where the first one has `first`; 0 for one that the system chooses.
fn port_of(first: u16, node: u16) -> Result<u16> {
    let port = if first == 0 { Some(0) } else { first.checked_add(node) };
    port.ok_or_else(|| {
        let text = format!(
            "millrace.listeners.mode=per-core needs one port per core, and there are too few \
             ports above {first}; choose a lower port"
        );
        Error::new(Kind::Invalid, text)
    })
}

/// Says where a port comes from that no setting names.
fn placed(error: Error, node: u16) -> Error {
    if node == 0 {
        return error;
    }
    let text = format!("{error}; millrace.listeners.mode=per-core needs one port per core");
    Error::new(error.kind(), text)
}

fn bind_one(host: &str, port: u16, backlog: i32) -> Result<Listener> {
    if host.is_empty() {
        return probe::listen((probe::every_address(), port).into(), backlog);
    }
    let unknown = |why: String| {
        let text = format!("cannot listen on {host}:{port}: {why}; change `listeners`");
        Error::new(Kind::Invalid, text)
    };
    let addresses = (host, port).to_socket_addrs().map_err(|e| unknown(e.to_string()))?;
    let address = first_choice(addresses).ok_or_else(|| unknown("no such host".into()))?;
    probe::listen(address, backlog)
}

/// Listens for who asks for the page of metrics, if there is to be one.
///
/// # Errors
/// One line: why it cannot be, and the setting.
pub(super) fn bind_metrics(config: &BrokerConfig) -> Result<Option<TcpListener>> {
    let bind = |address| bind_http(address, "millrace.metrics.listener");
    config.metrics_listener.as_ref().map(bind).transpose()
}

/// Binds the HTTP listener that `setting` names.
pub(super) fn bind_http((host, port): &(String, u16), setting: &str) -> Result<TcpListener> {
    let bind = || {
        if host.is_empty() {
            return TcpListener::bind((probe::every_address(), *port));
        }
        let address = first_choice((host.as_str(), *port).to_socket_addrs()?);
        TcpListener::bind(address.as_slice())
    };
    bind().map_err(|why| {
        let text = format!("cannot listen on {host}:{port}: {why}; change `{setting}`");
        Error::new(Kind::Invalid, text)
    })
}

/// Which of a name's addresses is bound: the first of IPv4, as by Kafka, whatever order the system
/// has them in. `localhost` often begins with `::1`, which clients do not always try.
fn first_choice(addresses: impl Iterator<Item = SocketAddr>) -> Option<SocketAddr> {
    addresses.min_by_key(SocketAddr::is_ipv6)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_name_binds_ipv4_where_it_has_any() {
        let choose = |addresses: &[&str]| {
            let parsed = addresses.iter().map(|address| address.parse().expect("an address"));
            first_choice(parsed).map(|address| address.to_string())
        };
        let both = ["[::1]:9092", "127.0.0.1:9092", "127.0.0.2:9092"];
        assert_eq!(choose(&both).as_deref(), Some("127.0.0.1:9092"));
        assert_eq!(choose(&both[..1]).as_deref(), Some("[::1]:9092"));
        assert_eq!(choose(&[]), None);
    }

    #[test]
    fn each_node_has_the_next_port() {
        let port = |first, node| port_of(first, node).ok();
        assert_eq!([port(9_092, 0), port(9_092, 7)], [Some(9_092), Some(9_099)]);
        assert_eq!([port(0, 0), port(0, 7)], [Some(0); 2], "the system chooses");
        assert_eq!([port(65_535, 0), port(65_535, 1)], [Some(65_535), None]);
        let told = |node| placed(Error::new(Kind::Fatal, "taken"), node).to_string();
        assert_eq!(told(0), "taken");
        assert!(told(1).contains("per-core"), "no setting names that port");
    }
}
