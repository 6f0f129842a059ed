//! Requests and responses as a [`Site`] sees them, and their translation from and to hyper's.

use std::borrow::Cow;

use http_body_util::Full;
pub(crate) use hyper::StatusCode as Status;
use hyper::{
    Method,
    body::Bytes,
    header::{self, HeaderName, HeaderValue},
};

use super::Site;

/// A page may load scripts, styles and data only from this server, and may not turn text into HTML.
const CONTENT_SECURITY_POLICY: &str = "default-src 'none'; script-src 'self'; style-src 'self'; \
    img-src 'self'; connect-src 'self'; base-uri 'none'; form-action 'none'; \
    frame-ancestors 'none'; require-trusted-types-for 'script'";

/// The headers of every response.
const HEADERS: [(&str, &str); 5] = [
    ("allow", "GET, HEAD"),
    ("cache-control", "no-store"),
    ("content-security-policy", CONTENT_SECURITY_POLICY),
    ("cross-origin-resource-policy", "same-origin"),
    ("x-content-type-options", "nosniff"),
];

/// A GET or HEAD request.
pub(crate) struct Request<'a> {
    path: &'a str,
    query: &'a str,
    host: &'a str,
}

impl Request<'_> {
    pub(crate) fn path(&self) -> &str {
        self.path
    }

    /// The `Host` header; empty if there is none.
    pub(crate) fn host(&self) -> &str {
        self.host
    }

    /// The percent-decoded value of a query parameter; empty if there is none.
    pub(crate) fn parameter(&self, name: &str) -> String {
        let mut pairs = self.query.split('&').filter_map(|pair| pair.split_once('='));
        let value = pairs.find(|(key, _)| *key == name).map_or("", |(_, value)| value);
        let mut pieces = value.split('%');
        let mut bytes = Vec::from(pieces.next().unwrap_or_default());
        for piece in pieces {
            let decoded = piece
                .split_at_checked(2)
                .and_then(|(digits, rest)| Some((u8::from_str_radix(digits, 16).ok()?, rest)));
            let (byte, rest) = decoded.unwrap_or((b'%', piece));
            bytes.push(byte);
            bytes.extend(rest.bytes());
        }
        String::from_utf8_lossy(&bytes).into_owned()
    }
}

/// A response with its whole body.
pub(crate) struct Response {
    status: Status,
    content_type: &'static str,
    body: Cow<'static, str>,
}

impl Response {
    /// A page with the status 200.
    pub(crate) fn ok(content_type: &'static str, body: impl Into<Cow<'static, str>>) -> Self {
        Self { status: Status::OK, content_type, body: body.into() }
    }

    /// One line of plain text.
    pub(crate) fn line(status: Status, line: &str) -> Self {
        Self { status, content_type: "text/plain; charset=utf-8", body: format!("{line}\n").into() }
    }
}

pub(super) fn exchange<B>(
    site: &dyn Site,
    request: &hyper::Request<B>,
) -> hyper::Response<Full<Bytes>> {
    let Response { status, content_type, body } = match *request.method() {
        Method::GET | Method::HEAD => {
            let (uri, host) = (request.uri(), request.headers().get(header::HOST));
            let host = host.and_then(|host| host.to_str().ok()).unwrap_or_default();
            site.respond(&Request { path: uri.path(), query: uri.query().unwrap_or(""), host })
        }
        _ => Response::line(Status::METHOD_NOT_ALLOWED, "Only GET and HEAD are served."),
    };
    let mut response = hyper::Response::new(Full::from(body));
    *response.status_mut() = status;
    for (name, value) in HEADERS.into_iter().chain([("content-type", content_type)]) {
        response
            .headers_mut()
            .insert(HeaderName::from_static(name), HeaderValue::from_static(value));
    }
    response
}
