//! The registry's HTTP server: connections, logins, and the memory of bodies.
//!
//! Invariant: clients hold a bounded number of connections and bytes for a bounded time.

use std::{
    convert::Infallible,
    net::{IpAddr, SocketAddr},
    sync::{Arc, Mutex},
    time::{Duration, Instant},
};

use http_body_util::{BodyExt, Full};
use hyper::{
    HeaderMap, Method, StatusCode,
    body::{Bytes, Incoming},
    header::{self, HeaderValue},
    server::conn::http1,
    service::service_fn,
};
use hyper_util::rt::TokioIo;
use millrace_engine::{config::REGISTRY_LISTENER, io::race};
use tokio::{
    net::TcpStream,
    sync::{OwnedSemaphorePermit, Semaphore},
    task::JoinHandle,
    time,
};

use super::{
    caller::Caller,
    error::{Error, Result},
    lock,
    request::Request,
    service::Service,
};
use crate::{
    admin::{self, Client, is_local_name},
    limits::{
        REGISTRY_BODY_BYTES, REGISTRY_BUFFER_BYTES, REGISTRY_CONNECTIONS, REGISTRY_HEAD_BYTES,
        REGISTRY_IDLE, REGISTRY_IDLE_WHEN_FULL, REGISTRY_REFUSED_CONNECTIONS, REGISTRY_TIMEOUT,
    },
    security::{
        NodeSecurity,
        http_login::{Credentials, HttpLogins, LoginRefusal},
    },
};

const MEDIA_TYPE: &str = "application/vnd.schemaregistry.v1+json";

/// A body up to this size needs no share of the budget. Each connection has only one.
const SMALL_BYTES: usize = 8 << 10;

struct Site {
    service: Arc<Service>,
    security: Arc<NodeSecurity>,
    is_loopback: bool,
    logins: Mutex<HttpLogins>,
    request_bytes: Arc<Semaphore>,
    response_bytes: Arc<Semaphore>,
}

/// Since when a connection has had no request in progress; `None` while it has one.
type IdleSince = Arc<Mutex<Option<Instant>>>;

struct Connection {
    task: JoinHandle<()>,
    idle_since: IdleSince,
    is_refused: bool,
}

/// What the listener at `address` does with each new connection.
pub(super) fn acceptor(
    address: SocketAddr,
    security: Arc<NodeSecurity>,
    service: Arc<Service>,
) -> impl FnMut(TcpStream, IpAddr) {
    let site = Arc::new(Site {
        service,
        security,
        is_loopback: address.ip().to_canonical().is_loopback(),
        logins: Mutex::new(HttpLogins::new(REGISTRY_LISTENER)),
        request_bytes: Arc::new(Semaphore::new(REGISTRY_BUFFER_BYTES)),
        response_bytes: Arc::new(Semaphore::new(REGISTRY_BUFFER_BYTES)),
    });
    let mut connections = Vec::<Connection>::new();
    move |stream, peer| {
        let is_refused = !make_room(&mut connections);
        let idle_since = Arc::new(Mutex::new(Some(Instant::now())));
        let serving = serve(site.clone(), (stream, peer), idle_since.clone(), is_refused);
        connections.push(Connection {
            task: tokio::spawn(Box::pin(serving)),
            idle_since,
            is_refused,
        });
    }
}

/// Returns whether one more connection can be served. Otherwise there is room to refuse it.
fn make_room(connections: &mut Vec<Connection>) -> bool {
    connections.retain(|it| !it.task.is_finished());
    let refused = connections.iter().filter(|it| it.is_refused).count();
    if connections.len() - refused < REGISTRY_CONNECTIONS {
        return true;
    }
    let served = connections.iter().enumerate().filter(|it| !it.1.is_refused);
    let idlest = served.filter_map(|(at, it)| Some(((*lock(&it.idle_since))?, at))).min();
    let idlest = idlest.filter(|it| it.0.elapsed() >= REGISTRY_IDLE_WHEN_FULL).map(|it| it.1);
    let oldest_refused = connections.iter().position(|it| it.is_refused);
    if let Some(at) = idlest.or(oldest_refused.filter(|_| refused >= REGISTRY_REFUSED_CONNECTIONS))
    {
        connections.remove(at).task.abort();
    }
    idlest.is_some()
}

async fn serve(
    site: Arc<Site>,
    (stream, address): (TcpStream, IpAddr),
    idle_since: IdleSince,
    is_refused: bool,
) {
    let _only_costs_latency = stream.set_nodelay(true);
    let tls = site.security.registry_tls();
    let audit = site.security.audit().clone();
    let opening = admin::open(stream, address, tls, REGISTRY_LISTENER, audit);
    let Ok(Some((stream, client))) = time::timeout(REGISTRY_TIMEOUT, Box::pin(opening)).await
    else {
        return;
    };
    let (client, activity) = (Arc::new(client), idle_since.clone());
    let service = service_fn(move |request| {
        let (site, client, activity) = (site.clone(), client.clone(), activity.clone());
        Box::pin(async move {
            lock(&activity).take();
            let response = site.respond(&client, request, is_refused).await;
            lock(&activity).replace(Instant::now());
            Ok::<_, Infallible>(response)
        })
    });
    let connection = http1::Builder::new()
        .keep_alive(!is_refused)
        .half_close(true)
        .title_case_headers(true)
        .max_buf_size(REGISTRY_HEAD_BYTES)
        .serve_connection(TokioIo::new(stream), service);
    let limit = if is_refused { REGISTRY_TIMEOUT } else { REGISTRY_IDLE };
    race(connection, until_idle_for(limit, &idle_since)).await;
}

async fn until_idle_for(limit: Duration, idle_since: &IdleSince) {
    loop {
        let idle = lock(idle_since).map_or(Duration::ZERO, |since| since.elapsed());
        let Some(left) = limit.checked_sub(idle) else { return };
        time::sleep(left).await;
    }
}

/// A body, with its share of a budget. Hyper drops that of a response once it has been sent.
#[derive(Default)]
struct Held {
    bytes: Vec<u8>,
    share: Option<OwnedSemaphorePermit>,
}

impl Held {
    /// Takes what its share lacks for `bytes`, and returns whether the budget had that.
    fn cover(&mut self, budget: &Arc<Semaphore>, bytes: usize) -> bool {
        let held = self.share.as_ref().map_or(0, OwnedSemaphorePermit::num_permits);
        let lacking = permits_for(bytes).saturating_sub(u32::try_from(held).unwrap_or(u32::MAX));
        let Ok(more) = budget.clone().try_acquire_many_owned(lacking) else { return false };
        match &mut self.share {
            Some(share) => share.merge(more),
            None => self.share = Some(more),
        }
        true
    }
}

impl AsRef<[u8]> for Held {
    fn as_ref(&self) -> &[u8] {
        &self.bytes
    }
}

fn permits_for(bytes: usize) -> u32 {
    let counted = bytes.saturating_sub(SMALL_BYTES).min(REGISTRY_BUFFER_BYTES);
    u32::try_from(counted).expect("the budget is small")
}

fn busy() -> Error {
    Error::unavailable("Too many large requests or responses are in progress. Try again.")
}

fn text_of(headers: &HeaderMap, name: impl header::AsHeaderName) -> &str {
    headers.get(name).and_then(|it| it.to_str().ok()).unwrap_or_default()
}

impl Site {
    async fn respond(
        &self,
        client: &Client,
        request: hyper::Request<Incoming>,
        is_refused: bool,
    ) -> hyper::Response<Full<Bytes>> {
        let arrived = Instant::now();
        let (head, mut body) = request.into_parts();
        let answering = async {
            let caller = self.admit(client, &head.headers, is_refused)?;
            let slow = |_| Err(Error::new(408, "The body of the request did not arrive in time."));
            let receiving = time::timeout(REGISTRY_TIMEOUT, self.receive(&mut body));
            let mut held = receiving.await.unwrap_or_else(slow)?;
            let target = head.uri.path_and_query().map_or("/", |it| it.as_str());
            let bytes = std::mem::take(&mut held.bytes);
            let mut request = Request::parse(head.method.as_str(), target, &{ bytes })?;
            request.is_tolerant = head.headers.contains_key("confluent-accept-unknown-properties");
            self.answer(&caller, &request).await
        };
        let (status, bytes) = match answering.await {
            Ok(held) if held.bytes.is_empty() => (204, Bytes::new()),
            Ok(held) => (200, Bytes::from_owner(held)),
            Err(error) => {
                // A connection that closes with unread bytes is reset, which loses the response.
                let draining = async { while let Some(Ok(_)) = body.frame().await {} };
                if error.status() != 408 && !head.headers.contains_key(header::EXPECT) {
                    let _the_connection_closes = time::timeout(REGISTRY_TIMEOUT, draining).await;
                }
                (error.status(), error.body().into())
            }
        };
        self.service.meters().count(head.method.as_str(), status, arrived.elapsed());
        encode(status, bytes, text_of(&head.headers, header::ACCEPT))
    }

    fn admit(&self, client: &Client, headers: &HeaderMap, is_refused: bool) -> Result<Caller> {
        if is_refused {
            let message = format!("The registry has {REGISTRY_CONNECTIONS} connections already.");
            return Err(Error::unavailable(message + " Try again, or use another broker."));
        }
        // Otherwise any web page could change schemas through the browser of its visitor.
        if headers.contains_key(header::ORIGIN) {
            return Err(Error::new(
                403,
                "The registry serves no web pages: the request has an Origin.",
            ));
        }
        let host = text_of(headers, header::HOST);
        if self.is_loopback && !host.is_empty() && !is_local_name(host) {
            let message = "Reach this loopback listener as localhost or by its IP address. For \
                           other names, bind millrace.registry.listener to another address.";
            return Err(Error::new(403, message));
        }
        let image = self.security.metadata().get();
        let image = image.ok_or_else(|| Error::unavailable("The node is starting."))?;
        let mut user = None;
        if self.security.authenticates_clients() || image.config().security.authorizer.is_some() {
            let given = Credentials::of(text_of(headers, header::AUTHORIZATION), client.user());
            if given.is_some() || self.security.authenticates_clients() {
                let checked =
                    lock(&self.logins).check((&self.security, &image), client.address(), given);
                user = Some(checked.map_err(|LoginRefusal(status, line)| {
                    Error::new(u32::from(status) * 100 + 1, line)
                })?);
            }
        }
        let origin = (client.address(), REGISTRY_LISTENER);
        Ok(Caller::new(Some(image), user.as_deref(), origin, self.security.audit().clone()))
    }

    /// Memory is taken as the bytes arrive, and not for the length that the client declares.
    async fn receive(&self, body: &mut Incoming) -> Result<Held> {
        let too_large = || {
            let most = REGISTRY_BODY_BYTES >> 20;
            Error::new(413, format!("A request can have at most {most} MiB."))
        };
        if hyper::body::Body::size_hint(body).lower() > REGISTRY_BODY_BYTES as u64 {
            return Err(too_large());
        }
        let mut held = Held::default();
        while let Some(frame) = body.frame().await {
            let frame = frame.map_err(|error| Error::new(400, format!("Bad request: {error}.")))?;
            let Some(data) = frame.data_ref() else { continue };
            let bytes = held.bytes.len() + data.len();
            if bytes > REGISTRY_BODY_BYTES {
                return Err(too_large());
            }
            if !held.cover(&self.request_bytes, bytes) {
                return Err(busy());
            }
            held.bytes.extend_from_slice(data);
        }
        Ok(held)
    }

    /// A large response waits for memory without being kept, and is then built again. No change
    /// has a large response, except the deletion of a subject.
    async fn answer(&self, caller: &Caller, request: &Request) -> Result<Held> {
        let mut held = Held::default();
        loop {
            let bytes = self.service.respond(caller, request).await?.into_bytes();
            if held.cover(&self.response_bytes, bytes.len())
                || request.method == Method::DELETE.as_str()
            {
                return Ok(Held { bytes, ..held });
            }
            let wanted = permits_for({ bytes }.len());
            held.share = None;
            let waiting = self.response_bytes.clone().acquire_many_owned(wanted);
            let share = time::timeout(REGISTRY_TIMEOUT, waiting).await.map_err(|_| busy())?;
            held.share = share.ok();
        }
    }
}

fn encode(status: u16, body: Bytes, accept: &str) -> hyper::Response<Full<Bytes>> {
    let mut response = hyper::Response::new(Full::from(body));
    *response.status_mut() = StatusCode::from_u16(status).unwrap_or(StatusCode::BAD_GATEWAY);
    let is_plain = accept.contains("application/json") && !accept.contains("vnd.schemaregistry");
    let headers = [
        (header::CONTENT_TYPE, Some(if is_plain { "application/json" } else { MEDIA_TYPE })),
        (header::X_CONTENT_TYPE_OPTIONS, Some("nosniff")),
        (header::WWW_AUTHENTICATE, (status == 401).then_some("Basic realm=\"Millrace\"")),
    ];
    let given = headers.into_iter().filter_map(|it| Some((it.0, HeaderValue::from_static(it.1?))));
    response.headers_mut().extend(given);
    response
}
