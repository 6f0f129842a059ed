//! How a node connects to its own cluster as a client, for consumer lag and for the console.
//!
//! It reaches itself at its bound address, because the advertised one may belong to a port mapping
//! or a load balancer. Its certificate still only has to name the advertised host.

use std::{
    collections::HashMap,
    net::{IpAddr, Ipv4Addr, Ipv6Addr, SocketAddr, ToSocketAddrs, UdpSocket},
};

use millrace_engine::config::{BrokerConfig, address_text};

use crate::{
    client::{config::ClientConfig, links::Links, security::ClientSecurity},
    health::Surveyor,
};

/// One of the node's client listeners, and its own login there.
#[derive(Clone)]
pub(super) struct OwnClient {
    advertised_host: String,
    advertised_port: u16,
    bound: SocketAddr,
    /// Per-core listeners have this many consecutive ports.
    ports: usize,
    has_authorizer: bool,
    security: ClientSecurity,
}

impl OwnClient {
    /// A client of the listener with this index, whose first port is at `bound`.
    pub(super) fn new(
        config: &BrokerConfig,
        index: usize,
        bound: SocketAddr,
        shards: usize,
        security: ClientSecurity,
    ) -> Self {
        let listener = &config.listeners[index];
        let port = Some(listener.advertised_port).filter(|it| *it != 0);
        Self {
            advertised_host: listener.advertised_host.clone(),
            advertised_port: port.unwrap_or(bound.port()),
            bound,
            ports: if config.listeners_per_core && listener.port != 0 { shards } else { 1 },
            has_authorizer: config.security.authorizer.is_some(),
            security,
        }
    }

    /// The connections of a client that gives up each call after `timeout_ms`. This may block.
    pub(super) fn links(&self, client_id: &str, timeout_ms: u64) -> Links {
        self.links_with(self.config(client_id), &self.security, timeout_ms)
    }

    /// The same with another's login.
    pub(super) fn links_with(
        &self,
        mut config: ClientConfig,
        security: &ClientSecurity,
        timeout_ms: u64,
    ) -> Links {
        config.request_timeout_ms = timeout_ms;
        config.connection_setup_timeout_ms = timeout_ms;
        config.default_api_timeout_ms = timeout_ms;
        Links::secured(config, security).with_routes(self.routes())
    }

    /// As [`OwnClient::links`], for the checks of the cluster's health.
    pub(super) fn surveyor(&self, client_id: &str, timeout_ms: u64) -> Surveyor {
        Surveyor::new(self.config(client_id), self.security.clone(), timeout_ms)
            .inside_broker(self.routes())
    }

    pub(super) fn config(&self, client_id: &str) -> ClientConfig {
        let address = address_text(&self.advertised_host, self.advertised_port);
        let mut config = ClientConfig::new(address);
        client_id.clone_into(&mut config.client_id);
        config
    }

    fn routes(&self) -> HashMap<String, String> {
        let (advertised, ip) = (|port| address_text(&self.advertised_host, port), self.local_ip());
        let ports = (self.advertised_port..=u16::MAX).zip(self.bound.port()..=u16::MAX);
        let route = |(outer, inner)| (advertised(outer), SocketAddr::new(ip, inner).to_string());
        ports.take(self.ports).map(route).collect()
    }

    fn local_ip(&self) -> IpAddr {
        let loopback = match self.bound.ip() {
            ip if !ip.is_unspecified() => return ip,
            IpAddr::V4(_) => Ipv4Addr::LOCALHOST.into(),
            IpAddr::V6(_) => Ipv6Addr::LOCALHOST.into(),
        };
        // An ACL may allow the node's user only from the advertised host.
        self.has_authorizer.then(|| self.advertised_ip()).flatten().unwrap_or(loopback)
    }

    /// The advertised host's address, if this machine has it.
    fn advertised_ip(&self) -> Option<IpAddr> {
        let mut resolved = (&*self.advertised_host, 0).to_socket_addrs().ok()?;
        let is_served = |it: &SocketAddr| it.is_ipv4() || self.bound.is_ipv6();
        resolved.find(|it| is_served(it) && UdpSocket::bind(it).is_ok()).map(|it| it.ip())
    }
}
