//! A URL from the settings that serves keys or tokens: `file:`, `http://` or `https://`.
//!
//! Calls block, are bounded in time and size, and follow no redirect.

use std::{io, sync::Arc};

use hyper::{Request, Uri, header};
use millrace_base::text::{self, FileKind};
use zeroize::Zeroizing;

use super::{
    Result, Settings,
    http_client::{self, Limits, parse_url},
    jaas::LoginModule,
    settings::read_file,
    tls,
};
use crate::limits::{IDENTITY_PROVIDER_TIMEOUT, SECURITY_FILE_BYTES_MAX};

const LIMITS: Limits =
    Limits { time: IDENTITY_PROVIDER_TIMEOUT, body_bytes: SECURITY_FILE_BYTES_MAX };

pub enum Endpoint {
    File(String),
    Http(Box<Uri>, Option<Arc<tls::Context>>),
}

/// A form to post, and its `Authorization` header.
pub struct Form {
    pub(super) authorization: Zeroizing<String>,
    pub(super) body: String,
}

impl Endpoint {
    /// As in Kafka, the `ssl.*` options of the login module configure HTTPS.
    pub fn parse(url: &str, module: &LoginModule) -> Result<Self> {
        if let Some(path) = url.strip_prefix("file:") {
            return Ok(Self::File(path.strip_prefix("//").unwrap_or(path).to_owned()));
        }
        let uri = parse_url(url).ok_or("expected https://, http:// or file:, without a login")?;
        let settings: Settings = module.options_with("").collect();
        let has_tls = uri.scheme_str() == Some("https");
        let tls = has_tls.then(|| tls::Context::load(&settings, tls::Role::Client)).transpose()?;
        Ok(Self::Http(Box::new(uri), tls))
    }

    pub fn is_file(&self) -> bool {
        matches!(self, Self::File(_))
    }

    /// The text of the file or of the response.
    pub fn fetch(&self, form: Option<&Form>) -> Result<Zeroizing<String>> {
        let bytes = match self {
            Self::File(path) => read_file(path)?,
            Self::Http(uri, tls) => call(uri, tls.clone(), form)?.into(),
        };
        text::decode(&bytes, FileKind::Json).map(Into::into).map_err(|error| error.to_string())
    }
}

fn call(uri: &Uri, tls: Option<Arc<tls::Context>>, form: Option<&Form>) -> Result<Vec<u8>> {
    let request = Request::get(uri).header(header::ACCEPT, "application/json");
    let request = match form {
        None => request.body(String::new()),
        Some(form) => request
            .method("POST")
            .header(header::AUTHORIZATION, form.authorization.as_str())
            .header(header::CONTENT_TYPE, "application/x-www-form-urlencoded")
            .body(form.body.clone()),
    };
    let body = http_client::fetch(request.map_err(|error| error.to_string())?, tls, LIMITS);
    body.map(Vec::from).map_err(|error| match error.kind() {
        io::ErrorKind::InvalidData => {
            format!("{error}; a trust store for this URL is an option inside sasl.jaas.config")
        }
        _ => error.to_string(),
    })
}
