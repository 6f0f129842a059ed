//! TLS and authentication for a broker, on top of the client's. Libraries do all cryptography.
//!
//! | Part | Contents |
//! |---|---|
//! | `sasl`, `scram` | The server's side of the protocols, without I/O |
//! | `key_set`, `token_key` | An OAuth provider's keys |
//! | `listener`, `node`, `reload` | What a node loads at startup |
//! | `peers`, `link`, `node_users` | The peer port, one kind of its links, and their passwords |
//! | `http_login`, `user_listener` | Logins over HTTP, and the same logins on a client listener |
//! | `metadata` | The newest metadata, for the logins of nodes and the audit log |
//! | `login`, `admission` | The state and the budget of logins |
//!
//! Invariant: no type that holds a secret implements `Debug` with it, and no error quotes one.

mod admission;
pub(crate) mod http_login;
mod key_set;
mod link;
mod listener;
mod login;
mod metadata;
mod node;
mod node_users;
mod peers;
mod reload;
pub mod sasl;
pub mod scram;
mod token_key;
mod user_listener;

pub use millrace_client::security::{
    ClientSecurity, Result, Settings, certificate, endpoint, http_client, jaas, keystore, lock,
    principal_rules, tls, transport,
};

pub(crate) use self::{
    admission::{Admission, Ticket},
    link::{ANONYMOUS, LinkSecurity, LinkUser},
    listener::ListenerSecurity,
    login::{HandshakeError, Login},
    metadata::LatestImage,
    node::NodeSecurity,
    node_users::NodeUsers,
    peers::PeerSecurity,
    user_listener::UserListener,
};
