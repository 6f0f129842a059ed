//! TLS and SASL on the client, peer and metrics listeners.

mod audit_log;
mod certificates;
mod closing;
mod flood;
mod http;
mod moves;
mod peers;
mod rig;
mod sasl;
mod scram_users;
mod sessions;
mod startup;
mod tls;
