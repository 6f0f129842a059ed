//! TLS and authentication for brokers and clients. Libraries do all cryptography.
//!
//! | Part | Contents |
//! |---|---|
//! | `settings`, `jaas`, `keystore`, `certificate`, `principal_rules` | Settings and files |
//! | `tls`, `sasl`, `scram` | The protocols, without I/O |
//! | `http_client` | The HTTP client of all parts, with or without TLS |
//! | `endpoint`, `key_set`, `token_key`, `token_source` | An OAuth provider, its keys and tokens |
//! | `client`, `listener`, `node`, `reload` | What a client or a node loads at startup |
//! | `peers`, `link`, `node_users` | The peer port, one kind of its links, and their passwords |
//! | `metadata` | The newest metadata, for the logins of nodes |
//! | `login`, `admission`, `audit` | The state, the budget and the log of logins |
//!
//! Invariant: no type that holds a secret implements `Debug` with it, and no error quotes one.

mod admission;
pub(crate) mod audit;
mod certificate;
mod client;
mod endpoint;
pub(crate) mod http_client;
pub(crate) mod http_login;
pub mod jaas;
mod key_set;
pub mod keystore;
mod link;
mod listener;
mod login;
mod metadata;
mod node;
mod node_users;
mod peers;
mod principal_rules;
mod reload;
pub mod sasl;
pub mod scram;
mod settings;
pub mod tls;
mod token_key;
mod token_source;
pub(crate) mod transport;

use std::sync::{Mutex, MutexGuard, PoisonError};

pub(crate) use self::{
    admission::{Admission, Ticket},
    link::{ANONYMOUS, LinkSecurity, LinkUser},
    listener::ListenerSecurity,
    login::{HandshakeError, Login},
    metadata::LatestImage,
    node::NodeSecurity,
    node_users::NodeUsers,
    peers::PeerSecurity,
};
pub use self::{client::ClientSecurity, settings::Settings};

/// The error is one line for a person.
pub type Result<T, E = String> = std::result::Result<T, E>;

fn lock<T>(mutex: &Mutex<T>) -> MutexGuard<'_, T> {
    mutex.lock().unwrap_or_else(PoisonError::into_inner)
}

#[cfg(test)]
mod tests;
