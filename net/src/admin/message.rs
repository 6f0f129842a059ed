//! Requests and responses as a [`Site`] sees them, and their translation from and to hyper's.

use std::{
    borrow::Cow,
    convert::Infallible,
    net::IpAddr,
    sync::atomic::{AtomicBool, Ordering},
};

use http_body_util::{BodyExt, Full, Limited};
pub(crate) use hyper::StatusCode as Status;
use hyper::{
    HeaderMap, Method,
    body::{Bytes, Incoming},
    header::{HeaderName, HeaderValue},
};
use percent_encoding::percent_decode_str;
use tokio::sync::oneshot;

use super::Site;
use crate::{limits::METRICS_BODY_BYTES, security::http_login::Credentials};

/// A page may load scripts, styles and data only from this server, and may not turn text into HTML.
const CONTENT_SECURITY_POLICY: &str = "default-src 'none'; script-src 'self'; style-src 'self'; \
    img-src 'self'; connect-src 'self'; base-uri 'none'; form-action 'none'; \
    frame-ancestors 'none'; require-trusted-types-for 'script'";

const ATTACHMENT: &str = "application/octet-stream";

/// The headers of every response.
const HEADERS: [(&str, &str); 5] = [
    ("allow", "GET, HEAD"),
    ("cache-control", "no-store"),
    ("content-security-policy", CONTENT_SECURITY_POLICY),
    ("cross-origin-resource-policy", "same-origin"),
    ("x-content-type-options", "nosniff"),
];

/// The other side of a connection.
pub(crate) struct Client {
    pub(super) address: IpAddr,
    /// The user of its verified certificate.
    pub(super) user: Option<String>,
}

impl Client {
    pub(crate) fn address(&self) -> IpAddr {
        self.address
    }

    pub(crate) fn user(&self) -> Option<&str> {
        self.user.as_deref()
    }
}

/// Whether a `Host` header is one that no DNS server controls.
pub(crate) fn is_local_name(host: &str) -> bool {
    let with_port = host.rsplit_once(':').filter(|(_, port)| port.parse::<u16>().is_ok());
    let name = with_port.map_or(host, |(name, _)| name);
    name.eq_ignore_ascii_case("localhost")
        || name.trim_matches(['[', ']']).parse::<IpAddr>().is_ok()
}

/// A GET or HEAD request, or a POST request of the site's own scripts.
pub(crate) struct Request<'a> {
    path: &'a str,
    query: &'a str,
    host: &'a str,
    authorization: &'a str,
    is_from_own_script: bool,
    client: &'a Client,
    body: Option<Bytes>,
}

impl Request<'_> {
    pub(crate) fn path(&self) -> &str {
        self.path
    }

    pub(crate) fn address(&self) -> IpAddr {
        self.client.address
    }

    /// The `Authorization` header, or else the client's certificate.
    pub(crate) fn credentials(&self) -> Option<Credentials<'_>> {
        Credentials::of(self.authorization, self.client.user())
    }

    /// Whether the credentials are a password or a token.
    pub(crate) fn has_authorization(&self) -> bool {
        Credentials::of(self.authorization, None).is_some()
    }

    /// The JSON of a POST request.
    pub(crate) fn body(&self) -> Option<Bytes> {
        self.body.clone()
    }

    /// The `Host` header; empty if there is none.
    pub(crate) fn host(&self) -> &str {
        self.host
    }

    /// Whether it has an `X-Requested-With` header. A browser lets a page of another origin set
    /// one only after a CORS preflight request, which this server refuses.
    pub(crate) fn is_from_own_script(&self) -> bool {
        self.is_from_own_script
    }

    /// The percent-decoded value of a query parameter; empty if there is none.
    pub(crate) fn parameter(&self, name: &str) -> String {
        let mut pairs = self.query.split('&').filter_map(|pair| pair.split_once('='));
        let value = pairs.find(|(key, _)| *key == name).map_or("", |(_, value)| value);
        percent_decode_str(value).decode_utf8_lossy().into_owned()
    }
}

/// A response with its whole body.
pub(crate) struct Response {
    status: Status,
    content_type: &'static str,
    body: Bytes,
}

impl Response {
    /// A page with the status 200.
    pub(crate) fn ok(content_type: &'static str, body: impl Into<Cow<'static, str>>) -> Self {
        let body = match body.into() {
            Cow::Borrowed(text) => text.into(),
            Cow::Owned(text) => text.into(),
        };
        Self { status: Status::OK, content_type, body }
    }

    /// Bytes that a browser saves, and never displays.
    pub(crate) fn attachment(bytes: Vec<u8>) -> Self {
        Self { status: Status::OK, content_type: ATTACHMENT, body: bytes.into() }
    }

    /// One line of plain text.
    pub(crate) fn line(status: Status, line: &str) -> Self {
        Self { status, content_type: "text/plain; charset=utf-8", body: format!("{line}\n").into() }
    }
}

/// A response that exists, or that another thread is to provide.
pub(crate) enum Reply {
    Now(Response),
    Later(oneshot::Receiver<Response>),
}

/// The duty to provide the response of a [`Reply`].
pub(crate) struct Promise(oneshot::Sender<Response>);

impl Reply {
    /// The server goes on serving other clients until the promise is kept or dropped.
    pub(crate) fn later() -> (Promise, Self) {
        let (sender, receiver) = oneshot::channel();
        (Promise(sender), Self::Later(receiver))
    }

    async fn response(self) -> Response {
        match self {
            Self::Now(response) => response,
            Self::Later(receiver) => receiver.await.unwrap_or_else(|_| {
                Response::line(Status::SERVICE_UNAVAILABLE, "The node is busy. Try again.")
            }),
        }
    }
}

impl From<Response> for Reply {
    fn from(response: Response) -> Self {
        Self::Now(response)
    }
}

impl Promise {
    /// Whether the server has closed the connection of the client that waited.
    pub(crate) fn is_abandoned(&self) -> bool {
        self.0.is_closed()
    }

    pub(crate) fn keep(self, response: Response) {
        let _the_client_may_have_left = self.0.send(response);
    }
}

/// Asks `site`, and sets `hold` if it queues a POST request.
pub(super) async fn answer(
    site: &dyn Site,
    client: &Client,
    request: hyper::Request<Incoming>,
    hold: &AtomicBool,
) -> Result<hyper::Response<Full<Bytes>>, Infallible> {
    let (head, body) = request.into_parts();
    let (path, query) = (head.uri.path(), head.uri.query().unwrap_or(""));
    let is_from_own_script = head.headers.contains_key("x-requested-with");
    let body = match head.method {
        Method::GET | Method::HEAD => Ok(None),
        Method::POST if site.takes_post(path) => read_json(&head.headers, body).await.map(Some),
        _ => Err(Response::line(Status::METHOD_NOT_ALLOWED, "Only GET and HEAD are served.")),
    };
    let reply = body.map_or_else(Reply::Now, |body| {
        let [host, authorization] = ["host", "authorization"].map(|it| text(&head.headers, it));
        site.respond(&Request {
            path,
            query,
            host,
            authorization,
            is_from_own_script,
            client,
            body,
        })
    });
    hold.store(head.method == Method::POST && matches!(reply, Reply::Later(_)), Ordering::Relaxed);
    Ok(encode(reply.response().await, is_from_own_script))
}

fn text<'a>(headers: &'a HeaderMap, name: &str) -> &'a str {
    headers.get(name).and_then(|it| it.to_str().ok()).unwrap_or_default()
}

/// The body of a POST request, unless a page of another origin can have sent it. Such a page can
/// set neither of the two headers without a preflight request, and cannot forge `Sec-Fetch-Site`.
async fn read_json(headers: &HeaderMap, body: Incoming) -> Result<Bytes, Response> {
    let media_type = text(headers, "content-type").split(';').next().unwrap_or_default();
    if !media_type.trim().eq_ignore_ascii_case("application/json")
        || !headers.contains_key("x-requested-with")
        || headers.get("sec-fetch-site").is_some_and(|it| it != "same-origin")
    {
        let line =
            "A change needs JSON and an X-Requested-With header from the console's own page.";
        return Err(Response::line(Status::FORBIDDEN, line));
    }
    let collected = Limited::new(body, METRICS_BODY_BYTES).collect().await;
    collected.map(http_body_util::Collected::to_bytes).map_err(|_| {
        let line = format!("The request is incomplete, or longer than {METRICS_BODY_BYTES} bytes.");
        Response::line(Status::PAYLOAD_TOO_LARGE, &line)
    })
}

/// The page has its own form for signing in, so its scripts get no challenge. A browser would ask
/// for the password itself, and keep it.
fn encode(response: Response, is_for_own_script: bool) -> hyper::Response<Full<Bytes>> {
    let Response { status, content_type, body } = response;
    let mut response = hyper::Response::new(Full::from(body));
    *response.status_mut() = status;
    let challenge = ("www-authenticate", "Basic realm=\"Millrace\", charset=\"UTF-8\"");
    let challenge = (status == Status::UNAUTHORIZED && !is_for_own_script).then_some(challenge);
    let disposition = (content_type == ATTACHMENT).then_some(("content-disposition", "attachment"));
    let own = [("content-type", content_type)].into_iter().chain(challenge).chain(disposition);
    for (name, value) in HEADERS.into_iter().chain(own) {
        response
            .headers_mut()
            .insert(HeaderName::from_static(name), HeaderValue::from_static(value));
    }
    response
}
