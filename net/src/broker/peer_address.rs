//! Finds an address at which the other nodes reach a member whose settings name none.
//!
//! Kafka's controllers never connect to a broker, so its files may advertise only `localhost` or a
//! name of the container's host. The node then takes the address of its route to the controllers.

use std::{
    net::{IpAddr, Ipv4Addr, Ipv6Addr, SocketAddr, ToSocketAddrs, UdpSocket},
    time::Duration,
};

use millrace_engine::config::{BrokerConfig, MemberConfig};

/// The pause between two attempts to resolve the controllers, and the attempts per log line.
const RETRY: (Duration, u64) = (Duration::from_millis(250), 120);

/// Replaces an advertised host that cannot lead to this node. It waits until a controller's name
/// resolves.
pub(super) fn make_reachable(config: &BrokerConfig, member: &mut MemberConfig) {
    // A certificate names the advertised host, and a chosen port may be forwarded to this node.
    let has_tls = config.peer_protocol().is_ok_and(|(_, protocol)| protocol.has_tls());
    let has_free_port = member.bind.1 == 0;
    let is_useless = match member.advertises_loopback() {
        true => has_free_port || member.binds_all_interfaces(),
        false => has_free_port && !has_tls && !is_local(&member.advertised.0),
    };
    if !is_useless || member.lists_only_itself() {
        return;
    }
    // The only listed controller of a standalone node need not exist.
    let may_wait = !config.cluster.is_controller || member.seeds.len() > 1;
    let Some(route) = find_route(&member.seeds, may_wait) else { return };
    if route.is_local && member.advertises_loopback() {
        return;
    }
    let route = route.from;
    millrace_engine::notice!(
        info: "millrace: the other nodes reach this one at {route}, because {} may not lead here",
        member.advertised.0
    );
    if !member.binds_all_interfaces() {
        member.bind.0 = route.to_string();
    }
    member.advertised.0 = route.to_string();
}

#[derive(Clone, Copy)]
struct Route {
    /// The address that packets would come from.
    from: IpAddr,
    /// Whether they would stay on this machine.
    is_local: bool,
}

fn find_route(seeds: &[String], may_wait: bool) -> Option<Route> {
    for attempt in 1.. {
        let routes: Vec<_> = seeds.iter().map(|seed| route_to(seed)).collect();
        let failures = seeds.iter().zip(&routes).filter_map(|(seed, route)| {
            route.as_ref().err().map(|error| format!("; cannot reach {seed}: {error}"))
        });
        let failures: String = failures.collect();
        // A controller on this host says nothing about those whose names do not resolve yet.
        let may_be_local = failures.is_empty() || attempt >= RETRY.1;
        let best = routes.into_iter().flatten().min_by_key(|route| route.is_local);
        if !may_wait || best.is_some_and(|route| may_be_local || !route.is_local) {
            return best;
        }
        if attempt % RETRY.1 == 4 {
            millrace_engine::notice!("millrace: waiting for the quorum{failures}");
        }
        std::thread::sleep(RETRY.0);
    }
    unreachable!("the attempts never end")
}

/// No packet is sent.
fn route_to(seed: &str) -> std::io::Result<Route> {
    let to = seed.to_socket_addrs()?.min_by_key(SocketAddr::is_ipv6);
    let to = to.ok_or(std::io::ErrorKind::AddrNotAvailable)?;
    let any: IpAddr =
        if to.is_ipv6() { Ipv6Addr::UNSPECIFIED.into() } else { Ipv4Addr::UNSPECIFIED.into() };
    let socket = UdpSocket::bind((any, 0))?;
    socket.connect(to)?;
    let from = socket.local_addr()?.ip();
    Ok(Route { from, is_local: from.is_loopback() || from == to.ip() })
}

/// Whether `host` resolves to an address of this machine.
fn is_local(host: &str) -> bool {
    UdpSocket::bind((host, 0)).is_ok()
}
