//! A blocking HTTP client for any schema registry with Confluent's API. It knows no schema format.

mod frame;

use std::{
    fmt, io, thread,
    time::{Duration, Instant},
};

use base64::{Engine, prelude::BASE64_STANDARD};
use hyper::{Request, Uri, header};
use percent_encoding::percent_decode_str;

pub use self::frame::{Frame, SchemaId};
use super::error::{ClientError, Kind, Result};
pub use crate::security::http_client::escape;
use crate::security::http_client::{BlockingClient, Limits, authorities, origin, parse_url};

const MEDIA_TYPE: &str = "application/vnd.schemaregistry.v1+json";

/// For one attempt. Millrace's registry responds within ten seconds.
const LIMITS: Limits = Limits { time: Duration::from_secs(30), body_bytes: 64 << 20 };

/// How long a call is repeated while a registry says that it is unavailable.
const RETRY_TIME: Duration = Duration::from_secs(15);

const RETRY_PAUSE: Duration = Duration::from_millis(250);

/// What a registry has responded, which may be a refusal.
#[derive(Clone, Debug)]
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
    http: BlockingClient,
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
        let has_tls = servers.iter().any(|it| it.uri.scheme_str() == Some("https"));
        let tls = has_tls.then(|| authorities(truststore)).transpose();
        let http = BlockingClient::new(tls.map_err(ClientError::invalid)?, LIMITS);
        Ok(Self { servers, http: http.map_err(|error| ClientError::invalid(error.to_string()))? })
    }

    /// The URL of the server in use, without a login.
    #[must_use]
    pub fn url(&self) -> String {
        let uri = &self.servers[0].uri;
        origin(uri) + uri.path().trim_end_matches('/')
    }

    /// Sends `body` to `target`, which is a path with its query. It tries each server, and repeats
    /// the call for a while if they are only busy.
    pub fn call(&mut self, method: &str, target: &str, body: &str) -> Result<Response> {
        let (started, mut unreachable) = (Instant::now(), 0);
        loop {
            let was_connected = self.http.is_connected();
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
            self.http.disconnect();
            self.servers.rotate_left(1);
        }
    }

    fn attempt(&self, method: &str, target: &str, body: &str) -> io::Result<Response> {
        let mut request = Request::builder()
            .method(method)
            .uri(self.url() + target)
            .header(header::ACCEPT, MEDIA_TYPE)
            .header(header::CONTENT_TYPE, MEDIA_TYPE)
            .header("Confluent-Accept-Unknown-Properties", "true");
        if let Some(authorization) = &self.servers[0].authorization {
            request = request.header(header::AUTHORIZATION, authorization);
        }
        let response = self.http.call(request.body(body.to_owned()).map_err(io::Error::other)?)?;
        Ok(Response { status: response.status().as_u16(), body: response.into_body().into() })
    }
}

impl Server {
    fn parse(url: &str, login: Option<&str>) -> Option<Self> {
        let (scheme, rest) = url.trim().split_once("://").unwrap_or(("http", url.trim()));
        let (own_login, rest) = rest.rsplit_once('@').map_or((None, rest), |it| (Some(it.0), it.1));
        let own_login = own_login.map(|it| percent_decode_str(it).decode_utf8_lossy());
        let uri = parse_url(&format!("{}://{rest}", scheme.to_ascii_lowercase()))?;
        let authorization = own_login.as_deref().or(login);
        let authorization = authorization.map(|it| format!("Basic {}", BASE64_STANDARD.encode(it)));
        Some(Self { uri, authorization })
    }
}
