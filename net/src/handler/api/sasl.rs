//! SaslHandshake (key 17) and SaslAuthenticate (key 36). The connection closes after a failure.

use millrace_engine::io::Clock;

use crate::{
    handler::shared::{Broker, Peer, filled},
    limits::SASL_SESSION_MAX_MS,
    security::HandshakeError,
    wire::{
        ErrorCode,
        typed::{
            sasl_authenticate::{SaslAuthenticateRequest, SaslAuthenticateResponse},
            sasl_handshake::{SaslHandshakeRequest, SaslHandshakeResponse},
        },
    },
};

pub(in crate::handler) async fn sasl_handshake(
    _broker: &Broker,
    peer: &Peer,
    version: i16,
    request: SaslHandshakeRequest,
) -> SaslHandshakeResponse {
    let name: &str = &request.mechanism;
    let code = match peer.login.handshake(name, version == 0) {
        Ok(()) => ErrorCode::None,
        Err(HandshakeError::Unexpected) => ErrorCode::IllegalSaslState,
        Err(HandshakeError::UnsupportedMechanism) => {
            peer.audit_failure(None, &format!("the SASL mechanism {name:.40} is not enabled"));
            ErrorCode::UnsupportedSaslMechanism
        }
    };
    let enabled = peer.login.listener().sasl().into_iter().flat_map(|sasl| sasl.mechanisms());
    let mechanisms = enabled.map(|mechanism| mechanism.name().into()).collect();
    filled!(SaslHandshakeResponse { error_code: code.code(), mechanisms: mechanisms })
}

pub(in crate::handler) async fn sasl_authenticate(
    broker: &Broker,
    peer: &Peer,
    _version: i16,
    request: SaslAuthenticateRequest,
) -> SaslAuthenticateResponse {
    match step(broker, peer, request.auth_bytes.to_vec()).await {
        Ok((response, lifetime_ms)) => filled!(SaslAuthenticateResponse {
            auth_bytes: response.into(),
            session_lifetime_ms: lifetime_ms.min(SASL_SESSION_MAX_MS).cast_signed(),
        }),
        Err((code, message)) => filled!(SaslAuthenticateResponse {
            error_code: code.code(),
            error_message: Some(message.into()),
        }),
    }
}

/// Takes one SASL message. Returns the response, and the lifetime of the session in ms or 0.
pub(crate) async fn step(
    broker: &Broker,
    peer: &Peer,
    message: Vec<u8>,
) -> Result<(Vec<u8>, u64), (ErrorCode, String)> {
    let (login, env) = (&peer.login, broker.shard.env());
    let Some((mut exchange, sasl)) = login.take_exchange().zip(login.listener().sasl()) else {
        let text = "SaslAuthenticate request received after successful authentication";
        return Err((ErrorCode::IllegalSaslState, text.into()));
    };
    let image = broker.image();
    let work = move || {
        (
            exchange.step(&message, &|user, hash| image.scram_credential(user, hash).cloned()),
            exchange,
        )
    };
    let (outcome, exchange) = broker.logins.run(env, peer.address, work).await;
    let rejection = match outcome.and_then(|(response, identity)| {
        Ok((response, login.advance(exchange, identity, env.monotonic_ns())?))
    }) {
        Ok(done) => return Ok(done),
        Err(rejection) => rejection,
    };
    login.fail();
    peer.audit_failure(rejection.user.as_deref(), rejection.reason);
    env.sleep(sasl.failure_delay()).await;
    Err((
        ErrorCode::SaslAuthenticationFailed,
        format!("Authentication failed: {}", rejection.reason),
    ))
}
