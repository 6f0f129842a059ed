//! Millrace's tagged field in ApiVersions requests of version 3 or later (since 0.8.0). With it, a
//! client such as the console says for whom it acts. It has 16 bytes of an action ID, and 16 bytes
//! of an IPv6 or IPv4-mapped address.
//!
//! The first such field of a connection lasts until the connection ends. The broker then requires
//! each permission for both addresses. That can only narrow rights, so the field needs no proof.

use std::net::{IpAddr, Ipv6Addr};

use super::{Cursor, DecodeError, Field, Sink};

pub(super) const TAG: u32 = 0x4d80;

/// The contents of the field.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Forwarded {
    /// A UUID that the audit events of one action share.
    pub action_id: [u8; 16],
    /// The address of the user's browser.
    pub address: IpAddr,
}

impl Forwarded {
    /// A later release may append bytes.
    pub(super) fn read(mut field: Cursor<'_>) -> Result<Self, DecodeError> {
        let action_id = field.topic_id()?.0;
        Ok(Self { action_id, address: Ipv6Addr::from(field.topic_id()?.0).to_canonical() })
    }
}

impl Field for Forwarded {
    fn write<S: Sink>(&self, out: &mut S, _: i16) {
        out.put(&self.action_id);
        out.put(&match self.address {
            IpAddr::V4(address) => address.to_ipv6_mapped().octets(),
            IpAddr::V6(address) => address.octets(),
        });
    }
}
