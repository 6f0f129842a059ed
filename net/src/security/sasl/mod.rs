//! The server's side of SASL, without I/O. The client's crate has the messages that both share.

mod lag;
mod oauth;
mod plain;
mod server;

pub(crate) use millrace_client::security::sasl::*;

pub(crate) use self::server::{Authenticator, ServerExchange};
pub(super) use self::{lag::LagLogins, scram::has_password};

#[cfg(test)]
mod tests;
