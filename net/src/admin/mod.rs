//! The HTTP server of the metrics listener: hyper on one thread of its own, off the shards.
//!
//! It serves one request per connection, and does not know what the pages mean.
//! Invariant: clients hold a bounded number of connections and bytes for a bounded time, and the
//! oldest gives way to a new one, so silent clients keep no scraper out. Only a POST request that
//! the site has queued does not give way, and the site's queues bound those.

mod listener;
mod message;

use std::{
    collections::VecDeque,
    io,
    net::{IpAddr, SocketAddr, TcpListener},
    sync::{
        Arc,
        atomic::{AtomicBool, Ordering},
    },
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
    METRICS_CLIENTS, METRICS_DEADLINE, METRICS_HEADERS, METRICS_POST_DEADLINE,
    METRICS_REQUEST_BYTES, REPORT_INTERVAL,
};
use crate::{
    audit::AuditLog,
    security::{tls, transport::Transport},
};

/// The pages of a server. Its methods run on its only thread, so they must not wait.
pub(crate) trait Site: Send + Sync {
    /// The response to a request. Work that waits belongs behind [`Reply::later`].
    fn respond(&self, request: &Request<'_>) -> Reply;

    /// Whether the site's own scripts may POST JSON to `path`.
    fn takes_post(&self, _path: &str) -> bool {
        false
    }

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
        let mut clients = VecDeque::<(JoinHandle<()>, Arc<AtomicBool>)>::new();
        let accept = move |stream, address| {
            clients
                .retain(|(task, is_held)| !task.is_finished() && !is_held.load(Ordering::Relaxed));
            let surplus = (clients.len() + 1).saturating_sub(METRICS_CLIENTS);
            clients.drain(..surplus).for_each(|(oldest, _)| oldest.abort());
            let opening = open(stream, address, tls.clone(), METRICS_LISTENER, site.audit());
            let site = site.clone();
            let is_held = Arc::new(AtomicBool::new(false));
            let hold = is_held.clone();
            let task = tokio::spawn(async move {
                let mut serving = Box::pin(async {
                    if let Some((stream, client)) = opening.await {
                        serve(stream, &client, &*site, &hold).await;
                    }
                });
                let is_late = time::timeout(timeout, &mut serving).await.is_err();
                if is_late && hold.load(Ordering::Relaxed) {
                    let _ends_either_way = time::timeout(METRICS_POST_DEADLINE, serving).await;
                }
            });
            clients.push_back((task, is_held));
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

/// Sets `hold` if the site queues a POST request.
async fn serve(stream: Transport, client: &Client, site: &dyn Site, hold: &AtomicBool) {
    let service = service_fn(|request| message::answer(site, client, request, hold));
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
