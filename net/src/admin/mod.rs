//! The HTTP server of the metrics listener: hyper on one thread of its own, off the shards.
//!
//! It serves GET and HEAD, one request per connection, and does not know what the pages mean.
//! Invariant: clients hold a bounded number of connections and bytes for a bounded time, and the
//! oldest gives way to a new one, so silent clients keep no scraper out.

mod message;

use std::{
    collections::VecDeque,
    convert::Infallible,
    io,
    net::{IpAddr, SocketAddr, TcpListener},
    sync::Arc,
    thread::{self, JoinHandle},
    time::Duration,
};

use hyper::{server::conn::http1, service::service_fn};
use hyper_util::rt::TokioIo;
use millrace_engine::config::METRICS_LISTENER;
use tokio::{runtime, sync::oneshot, time};

pub(crate) use self::message::{Client, Reply, Request, Response, Status, is_local_name};
use crate::limits::{
    ACCEPT_PAUSE, METRICS_CLIENTS, METRICS_DEADLINE, METRICS_HEADERS, METRICS_REQUEST_BYTES,
    REPORT_INTERVAL,
};
use crate::security::{audit, tls, transport::Transport};

/// The pages of a server. Both methods run on its only thread, so they must not wait.
pub(crate) trait Site: Send + Sync {
    /// The response to a GET request. Work that waits belongs behind [`Reply::later`].
    fn respond(&self, request: &Request<'_>) -> Reply;

    /// Called every [`REPORT_INTERVAL`].
    fn tick(&self) {}
}

/// Serves until it is dropped.
pub(crate) struct Server {
    address: SocketAddr,
    /// Dropping the sender ends the thread.
    running: Option<(oneshot::Sender<()>, JoinHandle<()>)>,
}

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
        let address = listener.local_addr()?;
        listener.set_nonblocking(true)?;
        let runtime = runtime::Builder::new_current_thread().enable_io().enable_time().build()?;
        let listener = {
            let _context = runtime.enter();
            tokio::net::TcpListener::from_std(listener)?
        };
        runtime.spawn(tick(site.clone()));
        runtime.spawn(accept(listener, tls, site, timeout));
        let (stop, stopped) = oneshot::channel();
        let run = move || {
            let _sender_is_dropped = runtime.block_on(stopped);
        };
        let thread = thread::Builder::new().name("metrics".to_owned()).spawn(run)?;
        Ok(Self { address, running: Some((stop, thread)) })
    }

    /// Where it listens.
    pub(crate) fn address(&self) -> SocketAddr {
        self.address
    }
}

impl Drop for Server {
    fn drop(&mut self) {
        if let Some((stop, thread)) = self.running.take() {
            drop(stop);
            let _has_ended = thread.join();
        }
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

async fn accept(
    listener: tokio::net::TcpListener,
    tls: Option<Arc<tls::Context>>,
    site: Arc<dyn Site>,
    timeout: Duration,
) {
    let mut clients = VecDeque::<tokio::task::JoinHandle<_>>::new();
    loop {
        let Ok((stream, address)) = listener.accept().await else {
            // Descriptors or memory are short.
            time::sleep(ACCEPT_PAUSE).await;
            continue;
        };
        clients.retain(|client| !client.is_finished());
        let surplus = (clients.len() + 1).saturating_sub(METRICS_CLIENTS);
        clients.drain(..surplus).for_each(|oldest| oldest.abort());
        let opening = open(stream, address.ip(), tls.clone(), METRICS_LISTENER);
        let site = site.clone();
        let serving = Box::pin(async move {
            if let Some((stream, client)) = opening.await {
                serve(stream, client, site).await;
            }
        });
        clients.push_back(tokio::spawn(time::timeout(timeout, serving)));
        // In a burst of connections, each gets its turn before later ones can replace it.
        tokio::task::yield_now().await;
    }
}

/// Runs the TLS handshake of an HTTP listener, if it has one. The audit log names the `listener`.
pub(crate) async fn open(
    stream: tokio::net::TcpStream,
    address: IpAddr,
    tls: Option<Arc<tls::Context>>,
    listener: &str,
) -> Option<(Transport, Client)> {
    let Some(tls) = tls else { return Some((Box::new(stream), Client { address, user: None })) };
    let refuse = |reason: &str| audit::failed_login(listener, address, None, reason);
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
