//! The TLS and SASL settings of a client.
//!
//! Collect them in [`SecuritySettings`], and pass the [`ClientSecurity`] that they build to a
//! constructor such as [`Producer::connect_secured`](super::producer::Producer::connect_secured).

// The broker shares the hidden parts. Libraries do all cryptography.
//
// - `settings`, `jaas`, `keystore`, `certificate` and `principal_rules` read settings and files.
// - `tls`, `sasl` and `scram` are the protocols, without I/O.
// - `endpoint` and `token_source` call an OAuth provider.
//
// Invariant: no type that holds a secret implements `Debug` with it, and no error quotes one.

#[doc(hidden)]
pub mod certificate;
mod client;
mod client_settings;
#[doc(hidden)]
pub mod endpoint;
#[doc(hidden)]
pub mod http_client;
#[doc(hidden)]
pub mod jaas;
#[doc(hidden)]
pub mod keystore;
mod librdkafka;
#[doc(hidden)]
pub mod principal_rules;
#[doc(hidden)]
pub mod sasl;
#[doc(hidden)]
pub mod scram;
mod settings;
#[doc(hidden)]
pub mod tls;
pub(crate) mod token_source;
#[doc(hidden)]
pub mod transport;

use std::sync::{Mutex, MutexGuard, PoisonError};

pub use self::{
    client::ClientSecurity,
    client_settings::{PROTOCOL, SecuritySettings},
    settings::Settings,
};

/// The error is one line for a person.
pub type Result<T, E = String> = std::result::Result<T, E>;

#[doc(hidden)]
pub fn lock<T>(mutex: &Mutex<T>) -> MutexGuard<'_, T> {
    mutex.lock().unwrap_or_else(PoisonError::into_inner)
}

#[cfg(test)]
mod tests;
