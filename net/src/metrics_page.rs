//! A Prometheus endpoint for a program that is no broker, such as the benchmark.

use std::{
    io,
    net::{SocketAddr, TcpListener},
    sync::Arc,
};

use crate::admin::{Reply, Request, Response, Server, Site, Status};

const TEXT_FORMAT: &str = "text/plain; version=0.0.4; charset=utf-8";

/// Serves `/metrics` over plain HTTP until it is dropped.
pub struct MetricsPage(Server);

struct OnePage(Box<dyn Fn() -> String + Send + Sync>);

impl Site for OnePage {
    fn respond(&self, request: &Request<'_>) -> Reply {
        Reply::Now(match request.path() {
            "/metrics" => Response::ok(TEXT_FORMAT, self.0()),
            _ => Response::line(Status::NOT_FOUND, "The only page is /metrics."),
        })
    }
}

impl MetricsPage {
    /// `text` gives the metrics in Prometheus's text format, and must not wait.
    ///
    /// # Errors
    /// If threads or file descriptors are short.
    pub fn start(
        listener: TcpListener,
        text: Box<dyn Fn() -> String + Send + Sync>,
    ) -> io::Result<Self> {
        Server::start(listener, None, Arc::new(OnePage(text))).map(Self)
    }

    /// Where it listens.
    #[must_use]
    pub fn address(&self) -> SocketAddr {
        self.0.address()
    }
}
