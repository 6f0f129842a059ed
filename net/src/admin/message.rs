//! Requests and responses as a [`Site`] sees them, and their translation from and to hyper's.

use std::{borrow::Cow, net::IpAddr};

use http_body_util::Full;
pub(crate) use hyper::StatusCode as Status;
use hyper::{
    Method,
    body::Bytes,
    header::{self, HeaderName, HeaderValue},
};
use percent_encoding::percent_decode_str;
use tokio::sync::oneshot;

use super::Site;
use crate::security::http_login::Credentials;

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

/// A GET or HEAD request.
pub(crate) struct Request<'a> {
    path: &'a str,
    query: &'a str,
    host: &'a str,
    authorization: &'a str,
    is_from_own_script: bool,
    client: &'a Client,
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

    pub(super) async fn response(self) -> Response {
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

pub(super) fn ask<B>(site: &dyn Site, client: &Client, request: &hyper::Request<B>) -> Reply {
    match *request.method() {
        Method::GET | Method::HEAD => {
            let [host, authorization] = [header::HOST, header::AUTHORIZATION].map(|name| {
                request.headers().get(name).and_then(|it| it.to_str().ok()).unwrap_or_default()
            });
            let (path, query) = (request.uri().path(), request.uri().query().unwrap_or(""));
            let is_from_own_script = request.headers().contains_key("x-requested-with");
            site.respond(&Request { path, query, host, authorization, is_from_own_script, client })
        }
        _ => Response::line(Status::METHOD_NOT_ALLOWED, "Only GET and HEAD are served.").into(),
    }
}

pub(super) fn encode(response: Response) -> hyper::Response<Full<Bytes>> {
    let Response { status, content_type, body } = response;
    let mut response = hyper::Response::new(Full::from(body));
    *response.status_mut() = status;
    let challenge = ("www-authenticate", "Basic realm=\"Millrace\", charset=\"UTF-8\"");
    let challenge = (status == Status::UNAUTHORIZED).then_some(challenge);
    let disposition = (content_type == ATTACHMENT).then_some(("content-disposition", "attachment"));
    let own = [("content-type", content_type)].into_iter().chain(challenge).chain(disposition);
    for (name, value) in HEADERS.into_iter().chain(own) {
        response
            .headers_mut()
            .insert(HeaderName::from_static(name), HeaderValue::from_static(value));
    }
    response
}
