//! The stream under an HTTP connection, with or without TLS.

use tokio::io::{AsyncRead, AsyncWrite};

/// A socket or a TLS stream.
pub trait ByteStream: AsyncRead + AsyncWrite + Send + Unpin {}

impl<T: AsyncRead + AsyncWrite + Send + Unpin> ByteStream for T {}

/// A stream whose type is erased, so that hyper is compiled once for both kinds.
pub type Transport = Box<dyn ByteStream>;
