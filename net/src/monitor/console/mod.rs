//! The read-only web console: static files, and the JSON that they poll.
//!
//! Names reach the page only as JSON strings, and the script only sets them as text.

mod overview;
mod tables;

use std::net::{IpAddr, SocketAddr};

use super::view::View;
use crate::admin::{Request, Response, Status};

/// Path, content type and contents.
const FILES: [(&str, &str, &str); 4] = [
    ("/", "text/html; charset=utf-8", include_str!("index.html")),
    ("/console.css", "text/css; charset=utf-8", include_str!("console.css")),
    ("/console.js", "text/javascript; charset=utf-8", include_str!("console.js")),
    ("/icon.svg", "image/svg+xml", include_str!("icon.svg")),
];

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
}

pub(super) fn respond(access: Access, request: &Request<'_>, view: &View<'_>) -> Response {
    match access {
        Access::Nobody => {
            let line = "Try /metrics, /livez or /readyz. The console is off: see the setting \
                        millrace.console.enable.";
            return Response::line(Status::NOT_FOUND, line);
        }
        Access::Local if !is_local_name(request.host()) => {
            let line = "Open the console as localhost or by its IP address, or set \
                        millrace.console.enable=true.";
            return Response::line(Status::FORBIDDEN, line);
        }
        Access::Local | Access::Anyone => {}
    }
    if let Some((_, kind, text)) = FILES.iter().find(|(path, ..)| *path == request.path()) {
        return Response::ok(kind, *text);
    }
    let (name, page) = (request.parameter("name"), request.parameter("page").parse().unwrap_or(0));
    let json = match request.path() {
        "/console/overview" => overview::of(view),
        "/console/topics" => tables::topics(view, &name, page),
        "/console/partitions" => tables::partitions(view, &name, page),
        "/console/groups" => tables::groups(view, &name, page),
        _ => return Response::line(Status::NOT_FOUND, "Try /, /metrics, /livez or /readyz."),
    };
    Response::ok("application/json", json.to_string())
}

/// Whether a `Host` header is one that no DNS server controls.
fn is_local_name(host: &str) -> bool {
    let with_port = host.rsplit_once(':').filter(|(_, port)| port.parse::<u16>().is_ok());
    let name = with_port.map_or(host, |(name, _)| name);
    name.eq_ignore_ascii_case("localhost")
        || name.trim_matches(['[', ']']).parse::<IpAddr>().is_ok()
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
