//! A URL from the settings that serves keys or tokens: `file:`, `http://` or `https://`.
//!
//! Calls block, are bounded in time and size, and follow no redirect.

use std::{error::Error, sync::Arc};

use http_body_util::{BodyExt, Full, Limited};
use hyper::{Request, Uri, body::Bytes, client::conn::http1, header};
use hyper_util::rt::TokioIo;
use millrace_engine::text::{self, FileKind};
use zeroize::Zeroizing;

use super::{Result, Settings, jaas::LoginModule, settings::read_file, tls, transport::Transport};
use crate::limits::{IDENTITY_PROVIDER_TIMEOUT, SECURITY_FILE_BYTES_MAX};

type Outcome = Result<Bytes, Box<dyn Error + Send + Sync>>;

pub(super) enum Endpoint {
    File(String),
    Http(Box<Uri>, Option<Arc<tls::Context>>),
}

/// A form to post, and its `Authorization` header.
pub(super) struct Form {
    pub(super) authorization: Zeroizing<String>,
    pub(super) body: String,
}

impl Endpoint {
    /// As in Kafka, the `ssl.*` options of the login module configure HTTPS.
    pub(super) fn parse(url: &str, module: &LoginModule) -> Result<Self> {
        if let Some(path) = url.strip_prefix("file:") {
            return Ok(Self::File(path.strip_prefix("//").unwrap_or(path).to_owned()));
        }
        let uri: Uri = url.parse().map_err(|_| "this is not a URL")?;
        let settings: Settings = module.options_with("").collect();
        let tls = match uri.scheme_str().filter(|_| !url.contains('@')) {
            Some("http") => None,
            Some("https") => Some(tls::Context::load(&settings, tls::Role::Client)?),
            _ => return Err("expected https://, http:// or file:, without a login".into()),
        };
        Ok(Self::Http(Box::new(uri), tls))
    }

    pub(super) fn is_file(&self) -> bool {
        matches!(self, Self::File(_))
    }

    /// The text of the file or of the response.
    pub(super) fn fetch(&self, form: Option<&Form>) -> Result<Zeroizing<String>> {
        let bytes = match self {
            Self::File(path) => read_file(path)?,
            // The caller's thread may be in a Tokio runtime, where starting another one panics.
            Self::Http(uri, tls) => std::thread::scope(|scope| {
                let outcome = scope.spawn(|| call(uri, tls.as_deref(), form)).join();
                let outcome = outcome.unwrap_or_else(|_| Err("the request has failed".into()));
                outcome.map(|body| body.to_vec().into()).map_err(|error| error.to_string())
            })?,
        };
        text::decode(&bytes, FileKind::Json).map(Into::into).map_err(|error| error.to_string())
    }
}

fn call(uri: &Uri, tls: Option<&tls::Context>, form: Option<&Form>) -> Outcome {
    let request = Request::get(uri.path_and_query().map_or("/", |it| it.as_str()))
        .header(header::HOST, uri.authority().map_or("", |it| it.as_str()))
        .header(header::USER_AGENT, "millrace")
        .header(header::ACCEPT, "application/json");
    let request = match form {
        None => request.body(Full::default()),
        Some(form) => request
            .method("POST")
            .header(header::AUTHORIZATION, form.authorization.as_str())
            .header(header::CONTENT_TYPE, "application/x-www-form-urlencoded")
            .body(form.body.clone().into()),
    }?;
    let host = uri.host().unwrap_or_default().trim_matches(['[', ']']);
    let port = uri.port_u16().unwrap_or(if tls.is_some() { 443 } else { 80 });
    let work = Box::pin(async {
        let socket = tokio::net::TcpStream::connect((host, port)).await?;
        let Some(tls) = tls else { return exchange(Box::new(socket), request).await };
        let connector = tokio_rustls::TlsConnector::from(tls.client_config());
        let stream = connector.connect(tls::server_name(host)?, socket).await;
        let advice = "a trust store for this URL is an option inside sasl.jaas.config";
        exchange(Box::new(stream.map_err(|it| format!("{it}; {advice}"))?), request).await
    });
    let runtime = tokio::runtime::Builder::new_current_thread().enable_all().build()?;
    let outcome =
        runtime.block_on(async { tokio::time::timeout(IDENTITY_PROVIDER_TIMEOUT, work).await });
    runtime.shutdown_background();
    outcome?
}

async fn exchange(stream: Transport, request: Request<Full<Bytes>>) -> Outcome {
    let (mut sender, connection) = http1::handshake(TokioIo::new(stream)).await?;
    let connection = tokio::spawn(connection);
    let response = sender.send_request(request).await?;
    if !response.status().is_success() {
        return Err(format!("the server responded with {}", response.status()).into());
    }
    let body = Limited::new(response.into_body(), SECURITY_FILE_BYTES_MAX).collect().await?;
    // Without its sender, the connection sends close_notify and ends.
    drop(sender);
    let _has_the_body = connection.await;
    Ok(body.to_bytes())
}
