//! The HTTP/1.1 client under `object_store`. It keeps idle connections, and follows no redirect.

use std::{
    collections::BTreeMap,
    fmt,
    sync::{Arc, Mutex, MutexGuard, OnceLock, PoisonError},
    time::Instant,
};

use http_body_util::BodyExt;
use hyper::{
    Uri,
    client::conn::http1::{self, SendRequest},
    header::{self, HeaderValue},
};
use hyper_util::rt::TokioIo;
use object_store::{
    ClientOptions,
    client::{
        HttpClient, HttpConnector, HttpError, HttpErrorKind, HttpRequest, HttpRequestBody,
        HttpResponse, HttpResponseBody, HttpService,
    },
};

use crate::{
    limits::{BUCKET_CONNECT_TIMEOUT, BUCKET_CONNECTION_IDLE},
    security::{tls::Https, transport::Transport},
};

type Connection = SendRequest<HttpRequestBody>;
type Failure = Box<dyn std::error::Error + Send + Sync>;

/// The connections of each origin, with the time of their last request.
type Connections = BTreeMap<String, Vec<(Connection, Instant)>>;

#[derive(Clone, Default)]
pub(super) struct Client {
    connections: Arc<Mutex<Connections>>,
    /// The system's authorities are loaded at the first HTTPS request, unless others were given.
    https: Arc<OnceLock<Result<Https, String>>>,
}

impl fmt::Debug for Client {
    fn fmt(&self, out: &mut fmt::Formatter<'_>) -> fmt::Result {
        out.write_str("Client")
    }
}

impl Client {
    pub(super) fn new(truststore: Option<&str>) -> Result<Self, String> {
        let client = Self::default();
        if truststore.is_some() {
            let https = Https::load(truststore)?;
            client.https.get_or_init(|| Ok(https));
        }
        Ok(client)
    }

    fn connections(&self) -> MutexGuard<'_, Connections> {
        self.connections.lock().unwrap_or_else(PoisonError::into_inner)
    }

    /// A connection whose last response has been read to its end.
    fn take_idle(&self, origin: &str) -> Option<Connection> {
        let mut connections = self.connections();
        let all = connections.get_mut(origin)?;
        all.retain(|(it, used)| !it.is_closed() && used.elapsed() < BUCKET_CONNECTION_IDLE);
        let at = all.iter().rposition(|(connection, _)| connection.is_ready())?;
        Some(all.remove(at).0)
    }

    async fn open(&self, uri: &Uri) -> Result<Connection, Failure> {
        let is_secure = uri.scheme_str() != Some("http");
        let host = uri.host().unwrap_or_default().trim_matches(['[', ']']);
        let port = uri.port_u16().unwrap_or(if is_secure { 443 } else { 80 });
        let socket = tokio::net::TcpStream::connect((host, port)).await?;
        socket.set_nodelay(true)?;
        if !is_secure {
            return handshake(Box::new(socket)).await;
        }
        let https = self.https.get_or_init(|| Https::load(None)).as_ref().map_err(Clone::clone)?;
        handshake(Box::new(Box::pin(https.connect(host, socket)).await?)).await
    }
}

async fn handshake(stream: Transport) -> Result<Connection, Failure> {
    let (connection, driver) = http1::handshake(TokioIo::new(stream)).await?;
    tokio::spawn(driver);
    Ok(connection)
}

impl HttpConnector for Client {
    fn connect(&self, _: &ClientOptions) -> object_store::Result<HttpClient> {
        Ok(HttpClient::new(self.clone()))
    }
}

#[async_trait::async_trait]
impl HttpService for Client {
    async fn call(&self, mut request: HttpRequest) -> Result<HttpResponse, HttpError> {
        let uri = request.uri().clone();
        let authority = uri.authority().map_or("", |it| it.as_str());
        let origin = format!("{}://{authority}", uri.scheme_str().unwrap_or_default());
        let mut connection = match self.take_idle(&origin) {
            Some(connection) => connection,
            None => {
                let opened = tokio::time::timeout(BUCKET_CONNECT_TIMEOUT, self.open(&uri)).await;
                let opened = opened.unwrap_or_else(|_| Err("the connection has timed out".into()));
                let named = |error| format!("cannot connect to {origin}: {error}").into();
                opened
                    .map_err(|error| HttpError::new_boxed(HttpErrorKind::Connect, named(error)))?
            }
        };
        if let Ok(host) = HeaderValue::from_str(authority) {
            request.headers_mut().entry(header::HOST).or_insert(host);
        }
        request.headers_mut().insert(header::USER_AGENT, HeaderValue::from_static("millrace"));
        *request.uri_mut() = uri.path_and_query().cloned().map(Uri::from).unwrap_or_default();
        // The server may have closed an idle connection. Every request is safe to send again.
        let sent = connection.send_request(request).await;
        let response = sent.map_err(|error| HttpError::new(HttpErrorKind::Request, error))?;
        self.connections().entry(origin).or_default().push((connection, Instant::now()));
        let interrupted = |error| HttpError::new(HttpErrorKind::Interrupted, error);
        Ok(response.map(|body| HttpResponseBody::new(body.map_err(interrupted))))
    }
}
