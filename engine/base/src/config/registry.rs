//! The settings of the schema registry.

use super::{ConfigError, listener, reader::Reader};

const LISTENER: &str = "millrace.registry.listener";

/// Whether the registry uses HTTPS.
pub(super) const TLS: &str = "millrace.registry.ssl.enable";

/// The name of `millrace.registry.listener` in `listener.name.NAME.` prefixes.
pub const REGISTRY_LISTENER: &str = "REGISTRY";

/// The host, which is empty for every address, and the port.
pub(super) fn listener(reader: &Reader<'_>) -> Result<Option<(String, u16)>, ConfigError> {
    let Some(text) = reader.text(LISTENER).filter(|it| !it.is_empty()) else { return Ok(None) };
    let wrong = || ConfigError::new(LISTENER, format!("{LISTENER}: {text} is not HOST:PORT"));
    listener::host_and_port(&text).map(Some).ok_or_else(|| reader.placed(wrong()))
}
