//! TLS for the HTTP client of the bucket.

use std::sync::Arc;

use tokio::{
    io::{AsyncRead, AsyncWrite},
    net::TcpStream,
};

use super::{Context, Result, Role, Settings, server_name};

/// The authorities that an HTTPS client trusts.
pub(crate) struct Https(Arc<Context>);

impl Https {
    /// Trusts the authorities in the file `truststore`, or else those of the system.
    pub(crate) fn load(truststore: Option<&str>) -> Result<Self> {
        let settings: Settings = truststore.map(|it| ("ssl.ca.location", it)).into_iter().collect();
        Context::load(&settings, Role::Client).map(Self)
    }

    /// Runs the handshake, and checks that the certificate is for `host`.
    pub(crate) async fn connect(
        &self,
        host: &str,
        socket: TcpStream,
    ) -> Result<impl AsyncRead + AsyncWrite + Send + Unpin + use<>> {
        let connector = tokio_rustls::TlsConnector::from(self.0.client_config());
        connector.connect(server_name(host)?, socket).await.map_err(|error| error.to_string())
    }
}
