//! Under which host names the console is served.

use std::net::SocketAddr;

use super::refusal::{Refusal, Result};
use crate::admin::is_local_name;

/// Who may open the console.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Access {
    Nobody,
    /// Requests that name `localhost` or an IP address. A foreign site could point any other name
    /// at the loopback address and read the console through a browser (DNS rebinding).
    Local,
    Anyone,
}

impl Access {
    /// From `millrace.console.enable` and the address of the metrics listener.
    pub(super) fn new(enable: Option<bool>, listener: Option<SocketAddr>) -> Self {
        match enable {
            Some(true) => Self::Anyone,
            None if listener.is_some_and(|it| it.ip().to_canonical().is_loopback()) => Self::Local,
            Some(false) | None => Self::Nobody,
        }
    }

    /// Whether a request with this `Host` header is served.
    pub(super) fn check(self, host: &str) -> Result<()> {
        match self {
            Self::Nobody => Err(Refusal::not_found(
                "Try /metrics, /livez or /readyz. The console is off: see the setting \
                 millrace.console.enable.",
            )),
            Self::Local if !is_local_name(host) => Err(Refusal::forbidden(
                "Open the console as localhost or by its IP address, or set \
                 millrace.console.enable=true.",
            )),
            Self::Local | Self::Anyone => Ok(()),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_console_is_on_by_default_only_on_loopback() {
        let access = |enable, address: &str| Access::new(enable, address.parse().ok());
        assert_eq!([access(None, "127.0.0.1:1"), access(None, "[::1]:1")], [Access::Local; 2]);
        assert_eq!([access(None, "0.0.0.0:1"), access(None, "192.0.2.1:1")], [Access::Nobody; 2]);
        assert_eq!(access(Some(false), "127.0.0.1:1"), Access::Nobody);
        assert_eq!(access(Some(true), "0.0.0.0:1"), Access::Anyone);
    }

    #[test]
    fn only_localhost_and_addresses_are_local_names() {
        for host in ["localhost", "LOCALHOST:9404", "127.0.0.1:9404", "[::1]", "[::1]:9404"] {
            assert!(is_local_name(host), "{host}");
        }
        for host in ["", "a.example:9404", "localhost.a.example", "127.0.0.1.a.example:1"] {
            assert!(!is_local_name(host), "{host}");
        }
    }
}
