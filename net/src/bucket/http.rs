//! Our HTTP client, as `object_store` calls it.

use std::{fmt, io, sync::Arc};

use http_body_util::BodyExt;
use object_store::{
    ClientOptions,
    client::{
        HttpClient, HttpConnector, HttpError, HttpErrorKind, HttpRequest, HttpResponse,
        HttpResponseBody, HttpService,
    },
};

use crate::{
    limits::BUCKET_CONNECT_TIMEOUT,
    security::http_client::{self, authorities, origin},
};

#[derive(Clone)]
pub(super) struct Client(Arc<http_client::Client>);

impl fmt::Debug for Client {
    fn fmt(&self, out: &mut fmt::Formatter<'_>) -> fmt::Result {
        out.write_str("Client")
    }
}

impl Client {
    pub(super) fn new(truststore: Option<&str>) -> Result<Self, String> {
        let tls = truststore.is_some().then(|| authorities(truststore)).transpose()?;
        Ok(Self(Arc::new(http_client::Client::new(tls))))
    }
}

impl HttpConnector for Client {
    fn connect(&self, _: &ClientOptions) -> object_store::Result<HttpClient> {
        Ok(HttpClient::new(self.clone()))
    }
}

#[async_trait::async_trait]
impl HttpService for Client {
    async fn call(&self, request: HttpRequest) -> Result<HttpResponse, HttpError> {
        let uri = request.uri();
        let opened = tokio::time::timeout(BUCKET_CONNECT_TIMEOUT, self.0.connect(uri)).await;
        let opened =
            opened.unwrap_or_else(|_| Err(io::Error::other("the connection has timed out")));
        let connection = opened.map_err(|error| {
            let text = format!("cannot connect to {}: {error}", origin(uri));
            HttpError::new_boxed(HttpErrorKind::Connect, text.into())
        })?;
        let request = request.map(|body| body.map_err(io::Error::other).boxed_unsync());
        // The server may have closed an idle connection. Every request is safe to send again.
        let sent = self.0.send(connection, request).await;
        let response = sent.map_err(|error| HttpError::new(HttpErrorKind::Request, error))?;
        let interrupted = |error| HttpError::new(HttpErrorKind::Interrupted, error);
        Ok(response.map(|body| HttpResponseBody::new(body.map_err(interrupted))))
    }
}
