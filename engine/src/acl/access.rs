//! The authorizer's decisions for one client.

use std::net::IpAddr;

/// A client, for a decision that is made later or on another thread.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Identity {
    /// The user's name, without `User:`.
    pub user: String,
    /// Where it connects from.
    pub address: IpAddr,
}
