//! The HTTP server of the metrics listener: hyper on one thread of its own, off the shards.
//!
//! It serves GET and HEAD, one request per connection, and does not know what the pages mean.
//! Invariant: clients hold a bounded number of connections and bytes for a bounded time, and the
//! oldest gives way to a new one, so silent clients keep no scraper out.

mod listener;
mod message;

use std::{
    collections::VecDeque,
    convert::Infallible,
    io,
    net::{IpAddr, SocketAddr, TcpListener},
    sync::Arc,
    time::Duration,
};

use hyper::{server::conn::http1, service::service_fn};
use hyper_util::rt::TokioIo;
use millrace_engine::config::METRICS_LISTENER;
use tokio::{task::JoinHandle, time};

pub(crate) use self::{
    listener::Listener,
    message::{Client, Reply, Request, Response, Status, is_local_name},
};
use crate::limits::{
    METRICS_CLIENTS, METRICS_DEADLINE, METRICS_HEADERS, METRICS_REQUEST_BYTES, REPORT_INTERVAL,
};
use crate::{
    audit::AuditLog,
    security::{tls, transport::Transport},
};

/// The pages of a server. Both methods run on its only thread, so they must not wait.
pub(crate) trait Site: Send + Sync {
    /// The response to a GET request. Work that waits belongs behind [`Reply::later`].
    fn respond(&self, request: &Request<'_>) -> Reply;

    /// Called every [`REPORT_INTERVAL`].
    fn tick(&self) {}

    /// Where failed TLS handshakes are recorded.
    fn audit(&self) -> AuditLog {
        AuditLog::default()
    }
}

/// Serves until it is dropped.
pub(crate) struct Server(Listener);

impl Server {
    /// Serves `site` on `listener`. Fails if threads or descriptors are short.
    pub(crate) fn start(
        listener: TcpListener,
        tls: Option<Arc<tls::Context>>,
        site: Arc<dyn Site>,
    ) -> io::Result<Self> {
        Self::with_timeout(listener, tls, site, METRICS_DEADLINE)
    }

    /// As [`Server::start`], where each client has `timeout` for its request and response.
    fn with_timeout(
        listener: TcpListener,
        tls: Option<Arc<tls::Context>>,
        site: Arc<dyn Site>,
        timeout: Duration,
    ) -> io::Result<Self> {
        let ticking = tick(site.clone());
        let mut clients = VecDeque::<JoinHandle<_>>::new();
        let accept = move |stream, address| {
            clients.retain(|client| !client.is_finished());
            let surplus = (clients.len() + 1).saturating_sub(METRICS_CLIENTS);
            clients.drain(..surplus).for_each(|oldest| oldest.abort());
            let opening = open(stream, address, tls.clone(), METRICS_LISTENER, site.audit());
            let site = site.clone();
            let serving = Box::pin(async move {
                if let Some((stream, client)) = opening.await {
                    serve(stream, client, site).await;
                }
            });
            clients.push_back(tokio::spawn(time::timeout(timeout, serving)));
        };
        Listener::start("metrics", listener, ticking, accept).map(Self)
    }

    /// Where it listens.
    pub(crate) fn address(&self) -> SocketAddr {
        self.0.address()
    }
}

async fn tick(site: Arc<dyn Site>) {
    let mut interval = time::interval(REPORT_INTERVAL);
    interval.set_missed_tick_behavior(time::MissedTickBehavior::Delay);
    loop {
        interval.tick().await;
        site.tick();
    }
}

/// Runs the TLS handshake of an HTTP listener, if it has one. The audit log names the `listener`.
pub(crate) async fn open(
    stream: tokio::net::TcpStream,
    address: IpAddr,
    tls: Option<Arc<tls::Context>>,
    listener: &str,
    audit: AuditLog,
) -> Option<(Transport, Client)> {
    let Some(tls) = tls else { return Some((Box::new(stream), Client { address, user: None })) };
    let refuse = |reason: &str| audit.failed_login(listener, address, None, reason);
    let accepted = tokio_rustls::TlsAcceptor::from(tls.server_config()).accept(stream).await;
    let accepted = accepted.inspect_err(|error| {
        if error.kind() == io::ErrorKind::InvalidData {
            refuse(&format!("TLS: {error}"));
        }
    });
    let stream = Box::new(accepted.ok()?);
    let certificate = stream.get_ref().1.peer_certificates().and_then(<[_]>::first);
    let user =
        certificate.map(|der| tls.user(der)).transpose().inspect_err(|it| refuse(it)).ok()?;
    Some((stream, Client { address, user }))
}

async fn serve(stream: Transport, client: Client, site: Arc<dyn Site>) {
    let service = service_fn(move |request| {
        let reply = message::ask(&*site, &client, &request);
        async { Ok::<_, Infallible>(message::encode(reply.response().await)) }
    });
    let connection = http1::Builder::new()
        .keep_alive(false)
        .half_close(true)
        .title_case_headers(true)
        .max_buf_size(METRICS_REQUEST_BYTES)
        .max_headers(METRICS_HEADERS)
        .serve_connection(TokioIo::new(stream), service);
    let _concerns_only_this_client = connection.await;
}

#[cfg(test)]
mod tests;
