//! TLS, SASL and ACLs.

pub(crate) mod acls;
mod kafka_security_files;
mod open_peer_port;
mod secure_clients;
mod security;
pub(crate) mod security_tools;
