//! Finds out whether a call has failed because the cluster has no metadata quorum.
//!
//! Kafka's protocol has no error code for that. Clients see only timeouts and retriable errors.

use super::{
    admin::Admin,
    config::ClientConfig,
    error::{ClientError, Kind},
    security::ClientSecurity,
};
use crate::wire::ErrorCode;

/// The timeout of each step of the diagnosis.
const TIMEOUT_MS: u64 = 500;

/// Adds the cause to `error` if a missing quorum can explain it and a broker confirms that the
/// quorum has no leader. It asks over a new connection with short timeouts.
#[must_use]
pub fn with_quorum_state(
    error: ClientError,
    config: &ClientConfig,
    security: &ClientSecurity,
) -> ClientError {
    let is_symptom = error.kind() == Kind::TimedOut
        || matches!(
            error.code(),
            ErrorCode::RequestTimedOut
                | ErrorCode::LeaderNotAvailable
                | ErrorCode::CoordinatorNotAvailable
                | ErrorCode::CoordinatorLoadInProgress
        );
    if !is_symptom {
        return error;
    }
    let config = ClientConfig {
        request_timeout_ms: TIMEOUT_MS,
        connection_setup_timeout_ms: TIMEOUT_MS,
        default_api_timeout_ms: TIMEOUT_MS,
        ..config.clone()
    };
    match Admin::connect_secured(config, security).and_then(|mut it| it.describe_quorum()) {
        Err(cause) if cause.code() == ErrorCode::NotLeaderOrFollower => {
            ClientError::coded(error.kind(), error.code(), format!("{error}; {cause}"))
        }
        _ => error,
    }
}
