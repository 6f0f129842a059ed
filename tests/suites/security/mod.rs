//! TLS and SASL on the client, peer and metrics listeners.

mod flood;
mod http;
mod manual;
mod peers;
mod rig;
mod sasl;
mod startup;
mod tls;
