//! The host of an ACL: `*`, an IP address, or a subnet in CIDR notation (KIP-1276).

use std::net::{IpAddr, Ipv4Addr, Ipv6Addr};

use super::binding::WILDCARD;

/// Checks that the authorizer can compare `host` with a client's address.
///
/// This is not part of `Acl::check`, because the metadata log may hold ACLs with any host.
///
/// # Errors
/// A sentence for the client.
pub fn check_host(host: &str) -> Result<(), String> {
    if host == WILDCARD || subnet(host).is_some() {
        return Ok(());
    }
    Err(format!(
        "The host {host:?} matches no client. Use an IP address, a subnet such as 10.0.0.0/8, or *."
    ))
}

/// Whether a client at the canonical `address` is one of `host`.
pub(super) fn matches(host: &str, address: IpAddr) -> bool {
    host == WILDCARD
        || subnet(host).is_some_and(|(network, host_bits)| {
            let difference = match (network, address) {
                (IpAddr::V4(a), IpAddr::V4(b)) => u128::from(a.to_bits() ^ b.to_bits()),
                (IpAddr::V6(a), IpAddr::V6(b)) => a.to_bits() ^ b.to_bits(),
                _ => return false,
            };
            difference.unbounded_shr(host_bits) == 0
        })
}

/// An address, and the number of its last bits that may differ.
fn subnet(host: &str) -> Option<(IpAddr, u32)> {
    let Some((address, prefix)) = host.split_once('/') else {
        return Some((host.parse::<IpAddr>().ok()?.to_canonical(), 0));
    };
    let address: IpAddr = address.parse().ok()?;
    let bits = if address.is_ipv4() { Ipv4Addr::BITS } else { Ipv6Addr::BITS };
    let host_bits = bits.checked_sub(prefix.parse().ok()?)?;
    // A wider subnet around an IPv4-mapped address would mix both address families.
    let address = address.to_canonical();
    (address.is_ipv6() || host_bits <= Ipv4Addr::BITS).then_some((address, host_bits))
}
