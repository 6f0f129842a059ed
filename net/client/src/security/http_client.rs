//! The HTTP/1.1 client for buckets, schema registries, OAuth providers and pages of metrics.
//!
//! It keeps idle connections. It follows no redirect, and takes no proxy from the environment.

use std::{
    collections::BTreeMap,
    io,
    sync::{Arc, Mutex, OnceLock},
    time::{Duration, Instant},
};

use http_body_util::{BodyExt, Limited, combinators::UnsyncBoxBody};
use hyper::{
    Request, Response, Uri,
    body::{Bytes, Incoming},
    client::conn::http1::{self, SendRequest},
    header::{self, HeaderValue},
};
use hyper_util::rt::TokioIo;
use percent_encoding::{AsciiSet, NON_ALPHANUMERIC, utf8_percent_encode};
use tokio::{net::TcpStream, runtime::Runtime};

use super::{Result, Settings, lock, tls, transport::Transport};
use crate::limits::HTTP_CONNECTION_IDLE;

/// The type of the body is erased, so that hyper's client is compiled once.
type Connection = SendRequest<UnsyncBoxBody<Bytes, io::Error>>;

/// `text` as one segment of a path, or as the value of a parameter.
#[must_use]
pub fn escape(text: &str) -> String {
    const ESCAPED: &AsciiSet = &NON_ALPHANUMERIC.remove(b'-').remove(b'_').remove(b'.');
    utf8_percent_encode(text, ESCAPED).to_string()
}

/// Refuses other schemes, and a login, which this client would not use and errors could show.
pub(crate) fn parse_url(url: &str) -> Option<Uri> {
    let uri: Uri = url.parse().ok().filter(|_| !url.contains('@'))?;
    (matches!(uri.scheme_str(), Some("http" | "https")) && !uri.host()?.is_empty()).then_some(uri)
}

/// Trusts the authorities in the file `truststore`, or else those of the system.
pub fn authorities(truststore: Option<&str>) -> Result<Arc<tls::Context>> {
    let settings: Settings = truststore.map(|it| ("ssl.ca.location", it)).into_iter().collect();
    tls::Context::load(&settings, tls::Role::Client)
}

/// The scheme, the host and the port.
pub fn origin(uri: &Uri) -> String {
    format!("{}://{}", uri.scheme_str().unwrap_or_default(), authority(uri))
}

fn authority(uri: &Uri) -> &str {
    uri.authority().map_or("", |it| it.as_str())
}

/// A client for callers in a Tokio runtime, which set their own limits on time and size.
pub struct Client {
    /// The connections of each origin, with the time of their last request.
    connections: Mutex<BTreeMap<String, Vec<(Connection, Instant)>>>,
    tls: OnceLock<Result<Arc<tls::Context>>>,
}

impl Client {
    /// Without `tls`, the first HTTPS request loads the system's authorities.
    pub fn new(tls: Option<Arc<tls::Context>>) -> Self {
        let tls = tls.map_or_else(OnceLock::new, |tls| Ok(tls).into());
        Self { connections: Mutex::default(), tls }
    }

    /// An idle or a new connection. A refused certificate is [`io::ErrorKind::InvalidData`].
    pub async fn connect(&self, uri: &Uri) -> io::Result<Connection> {
        if let Some(connection) = self.take_idle(&origin(uri)) {
            return Ok(connection);
        }
        let is_secure = uri.scheme_str() != Some("http");
        let host = uri.host().unwrap_or_default().trim_matches(['[', ']']);
        let port = uri.port_u16().unwrap_or(if is_secure { 443 } else { 80 });
        let socket = TcpStream::connect((host, port)).await?;
        socket.set_nodelay(true)?;
        let stream: Transport = if is_secure {
            let tls = self.tls.get_or_init(|| authorities(None)).clone();
            let tls =
                tokio_rustls::TlsConnector::from(tls.map_err(io::Error::other)?.client_config());
            let name = tls::server_name(host).map_err(io::Error::other)?;
            Box::new(Box::pin(tls.connect(name, socket)).await?)
        } else {
            Box::new(socket)
        };
        let handshake = http1::handshake(TokioIo::new(stream));
        let (connection, driver) = handshake.await.map_err(io::Error::other)?;
        tokio::spawn(driver);
        Ok(connection)
    }

    /// A connection whose last response has been read to its end.
    fn take_idle(&self, origin: &str) -> Option<Connection> {
        let mut connections = lock(&self.connections);
        let all = connections.get_mut(origin)?;
        all.retain(|(it, used)| !it.is_closed() && used.elapsed() < HTTP_CONNECTION_IDLE);
        let at = all.iter().rposition(|(connection, _)| connection.is_ready())?;
        Some(all.remove(at).0)
    }

    /// Sends `request`, which has a whole URL, and keeps the connection.
    pub async fn send(
        &self,
        mut connection: Connection,
        mut request: Request<UnsyncBoxBody<Bytes, io::Error>>,
    ) -> hyper::Result<Response<Incoming>> {
        let uri = request.uri().clone();
        if let Ok(host) = HeaderValue::from_str(authority(&uri)) {
            request.headers_mut().entry(header::HOST).or_insert(host);
        }
        request.headers_mut().insert(header::USER_AGENT, HeaderValue::from_static("millrace"));
        *request.uri_mut() = uri.path_and_query().cloned().map(Uri::from).unwrap_or_default();
        let response = connection.send_request(request).await?;
        lock(&self.connections).entry(origin(&uri)).or_default().push((connection, Instant::now()));
        Ok(response)
    }
}

/// The most time for one call, and the longest body of its response.
#[derive(Clone, Copy)]
pub(crate) struct Limits {
    pub(crate) time: Duration,
    pub(crate) body_bytes: usize,
}

/// A client with its own runtime. It panics on a thread that is in another one.
pub(crate) struct BlockingClient {
    client: Client,
    limits: Limits,
    runtime: Runtime,
}

impl BlockingClient {
    pub(crate) fn new(tls: Option<Arc<tls::Context>>, limits: Limits) -> io::Result<Self> {
        let runtime = tokio::runtime::Builder::new_current_thread().enable_all().build()?;
        Ok(Self { client: Client::new(tls), limits, runtime })
    }

    /// The whole response, with any status. A failure closes all connections.
    pub(crate) fn call(&self, request: Request<String>) -> io::Result<Response<Bytes>> {
        let exchange = Box::pin(async {
            let connection = self.client.connect(request.uri()).await?;
            let request = request.map(|body| body.map_err(io::Error::other).boxed_unsync());
            let response = self.client.send(connection, request).await;
            let (head, body) = response.map_err(io::Error::other)?.into_parts();
            let body = Limited::new(body, self.limits.body_bytes).collect().await;
            Ok(Response::from_parts(head, body.map_err(io::Error::other)?.to_bytes()))
        });
        let timed = async { tokio::time::timeout(self.limits.time, exchange).await? };
        self.runtime.block_on(timed).inspect_err(|_| self.disconnect())
    }

    pub(crate) fn is_connected(&self) -> bool {
        !lock(&self.client.connections).is_empty()
    }

    pub(crate) fn disconnect(&self) {
        lock(&self.client.connections).clear();
        // In this turn, the connections send close_notify and end.
        self.runtime.block_on(tokio::task::yield_now());
    }
}

/// The body of a successful response to one request, on a connection of its own.
pub(crate) fn fetch(
    request: Request<String>,
    tls: Option<Arc<tls::Context>>,
    limits: Limits,
) -> io::Result<Bytes> {
    let call = || {
        let client = BlockingClient::new(tls, limits)?;
        let response = client.call(request);
        client.disconnect();
        // Dropping it would wait for a name lookup that hangs.
        client.runtime.shutdown_background();
        response
    };
    // The caller's thread may be in a Tokio runtime.
    let response = std::thread::scope(|scope| scope.spawn(call).join());
    let response = response.map_err(|_| io::Error::other("the request has failed"))??;
    match response.status() {
        status if status.is_success() => Ok(response.into_body()),
        status => Err(io::Error::other(format!("the server responded with {status}"))),
    }
}

/// The body of the page at `url`. This call blocks.
///
/// # Errors
/// The server refuses, takes longer than `time`, or sends more than `body_bytes`.
pub fn get_page(url: &str, time: Duration, body_bytes: usize) -> io::Result<Vec<u8>> {
    let invalid = || io::Error::other("expected http:// or https://, without a login");
    let mut request = Request::default();
    *request.uri_mut() = parse_url(url).ok_or_else(invalid)?;
    fetch(request, None, Limits { time, body_bytes }).map(Vec::from)
}
