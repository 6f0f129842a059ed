//! A blocking HTTP client for any schema registry with Confluent's API. It knows no schema format.

mod frame;

use std::{
    fmt, thread,
    time::{Duration, Instant},
};

use base64::{Engine, prelude::BASE64_STANDARD};
use http_body_util::{BodyExt, Full, Limited};
use hyper::{
    Request, Uri,
    body::Bytes,
    client::conn::http1::{self, SendRequest},
    header,
};
use hyper_util::rt::TokioIo;
use percent_encoding::{AsciiSet, NON_ALPHANUMERIC, percent_decode_str, utf8_percent_encode};
use tokio::{net::TcpStream, runtime, time};

pub use self::frame::{Frame, SchemaId};
use super::error::{ClientError, Kind, Result};
use crate::security::{tls::Https, transport::Transport};

const MEDIA_TYPE: &str = "application/vnd.schemaregistry.v1+json";

/// The longest response that is read.
const RESPONSE_BYTES_MAX: usize = 64 << 20;

/// The time for one attempt. Millrace's registry responds within ten seconds.
const ATTEMPT_TIMEOUT: Duration = Duration::from_secs(30);

/// How long a call is repeated while a registry says that it is unavailable.
const RETRY_TIME: Duration = Duration::from_secs(15);

const RETRY_PAUSE: Duration = Duration::from_millis(250);

const ESCAPED: &AsciiSet = &NON_ALPHANUMERIC.remove(b'-').remove(b'_').remove(b'.');

type Attempt<T> = std::result::Result<T, Box<dyn std::error::Error + Send + Sync>>;

/// `text` as one segment of a path, or as the value of a parameter.
#[must_use]
pub fn escape(text: &str) -> String {
    utf8_percent_encode(text, ESCAPED).to_string()
}

/// What a registry has responded, which may be a refusal.
#[derive(Clone, Debug)]
#[non_exhaustive]
pub struct Response {
    /// The HTTP status.
    pub status: u16,
    /// The body, which is usually JSON.
    pub body: Vec<u8>,
}

struct Server {
    /// Without a login.
    uri: Uri,
    authorization: Option<String>,
}

/// A client for the servers of one registry. It keeps one connection, and follows no redirect.
pub struct RegistryClient {
    /// The first is the one in use.
    servers: Vec<Server>,
    https: Option<Https>,
    sender: Option<SendRequest<Full<Bytes>>>,
    runtime: runtime::Runtime,
}

impl fmt::Debug for RegistryClient {
    fn fmt(&self, out: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(out, "RegistryClient({})", self.url())
    }
}

impl RegistryClient {
    /// `urls` are separated by commas. `login` is `USER:PASSWORD`, for those that have none in
    /// them. HTTPS trusts the authorities in the PEM file `truststore`, or else the system's.
    pub fn new(urls: &str, login: Option<&str>, truststore: Option<&str>) -> Result<Self> {
        let parse = |url| {
            Server::parse(url, login).ok_or_else(|| {
                let url = urls.rsplit('@').next().unwrap_or_default();
                ClientError::invalid(format!(
                    "{url} is not the URL of a registry; use http://HOST:PORT"
                ))
            })
        };
        let servers: Vec<_> = urls.split(',').map(parse).collect::<Result<_>>()?;
        let has_tls = servers.iter().any(Server::has_tls);
        let https = has_tls.then(|| Https::load(truststore)).transpose();
        let https = https.map_err(ClientError::invalid)?;
        let runtime = runtime::Builder::new_current_thread().enable_all().build();
        let runtime = runtime.map_err(|error| ClientError::invalid(error.to_string()))?;
        Ok(Self { servers, https, sender: None, runtime })
    }

    /// The URL of the server in use, without a login.
    #[must_use]
    pub fn url(&self) -> String {
        self.servers[0].uri.to_string().trim_end_matches('/').to_owned()
    }

    /// Sends `body` to `target`, which is a path with its query. It tries each server, and repeats
    /// the call for a while if they are only busy.
    pub fn call(&mut self, method: &str, target: &str, body: &str) -> Result<Response> {
        let (started, mut unreachable) = (Instant::now(), 0);
        loop {
            let was_connected = self.sender.is_some();
            match self.attempt(method, target, body) {
                Ok(it) if !matches!(it.status, 429 | 503) || started.elapsed() > RETRY_TIME => {
                    return Ok(it);
                }
                Ok(_) => {
                    unreachable = 0;
                    thread::sleep(RETRY_PAUSE);
                }
                // The server may have closed an idle connection.
                Err(_) if was_connected => continue,
                Err(_) if unreachable + 1 < self.servers.len() => unreachable += 1,
                Err(error) => {
                    let text = format!(
                        "cannot reach the schema registry at {}: {error}; a Millrace broker \
                         serves it only if millrace.registry.listener is set",
                        self.url()
                    );
                    return Err(ClientError::new(Kind::Unreachable, text));
                }
            }
            self.sender = None;
            self.servers.rotate_left(1);
        }
    }

    fn attempt(&mut self, method: &str, target: &str, body: &str) -> Attempt<Response> {
        let (server, sender) = (&self.servers[0], self.sender.take());
        let request = server.request(method, target, body)?;
        let exchange = Box::pin(async {
            let mut sender = match sender {
                Some(sender) => sender,
                None => server.connect(self.https.as_ref()).await?,
            };
            sender.ready().await?;
            let response = sender.send_request(request).await?;
            let status = response.status().as_u16();
            let body = Limited::new(response.into_body(), RESPONSE_BYTES_MAX).collect().await?;
            Attempt::Ok((sender, Response { status, body: body.to_bytes().into() }))
        });
        let (sender, response) =
            self.runtime.block_on(async { time::timeout(ATTEMPT_TIMEOUT, exchange).await })??;
        self.sender = Some(sender);
        Ok(response)
    }
}

impl Server {
    fn parse(url: &str, login: Option<&str>) -> Option<Self> {
        let (scheme, rest) = url.trim().split_once("://").unwrap_or(("http", url.trim()));
        let (own_login, rest) = rest.rsplit_once('@').map_or((None, rest), |it| (Some(it.0), it.1));
        let own_login = own_login.map(|it| percent_decode_str(it).decode_utf8_lossy());
        let uri: Uri = format!("{}://{rest}", scheme.to_ascii_lowercase()).parse().ok()?;
        let authorization = own_login.as_deref().or(login);
        let authorization = authorization.map(|it| format!("Basic {}", BASE64_STANDARD.encode(it)));
        let is_http = matches!(uri.scheme_str(), Some("http" | "https"));
        (is_http && !uri.host()?.is_empty()).then_some(Self { uri, authorization })
    }

    fn has_tls(&self) -> bool {
        self.uri.scheme_str() == Some("https")
    }

    fn request(&self, method: &str, target: &str, body: &str) -> Attempt<Request<Full<Bytes>>> {
        let mut request = Request::builder()
            .method(method)
            .uri(format!("{}{target}", self.uri.path().trim_end_matches('/')))
            .header(header::HOST, self.uri.authority().map_or("", |it| it.as_str()))
            .header(header::USER_AGENT, "millrace")
            .header(header::ACCEPT, MEDIA_TYPE)
            .header(header::CONTENT_TYPE, MEDIA_TYPE)
            .header("Confluent-Accept-Unknown-Properties", "true");
        if let Some(authorization) = &self.authorization {
            request = request.header(header::AUTHORIZATION, authorization);
        }
        Ok(request.body(body.to_owned().into())?)
    }

    async fn connect(&self, https: Option<&Https>) -> Attempt<SendRequest<Full<Bytes>>> {
        let host = self.uri.host().unwrap_or_default().trim_matches(['[', ']']);
        let port = self.uri.port_u16().unwrap_or(if self.has_tls() { 443 } else { 80 });
        let socket = TcpStream::connect((host, port)).await?;
        socket.set_nodelay(true)?;
        let stream: Transport = match https.filter(|_| self.has_tls()) {
            Some(https) => Box::new(https.connect(host, socket).await?),
            None => Box::new(socket),
        };
        let (sender, connection) = http1::handshake(TokioIo::new(stream)).await?;
        tokio::spawn(connection);
        Ok(sender)
    }
}
