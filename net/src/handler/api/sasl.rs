//! SaslHandshake (key 17) and SaslAuthenticate (key 36). The connection closes after a failure.

use millrace_engine::io::{Clock, runtime::RealEnv};

use crate::{
    handler::shared::{Broker, Context, Peer, filled, login_turns::LoginTurns},
    limits::SASL_SESSION_MAX_MS,
    security::{
        HandshakeError,
        scram::{ScramCredential, ScramMechanism, stored_or_decoy},
    },
    wire::{
        ErrorCode,
        typed::{
            sasl_authenticate::{SaslAuthenticateRequest, SaslAuthenticateResponse},
            sasl_handshake::{SaslHandshakeRequest, SaslHandshakeResponse},
        },
    },
};

/// The response to one SASL message and the lifetime of the session in ms or 0, or the error.
pub(crate) type Step = Result<(Vec<u8>, u64), (ErrorCode, String)>;

pub(in crate::handler) async fn sasl_handshake(
    Context { peer, version, .. }: Context<'_>,
    request: SaslHandshakeRequest,
) -> SaslHandshakeResponse {
    handshake(peer, version, &request)
}

pub(in crate::handler) fn handshake(
    peer: &Peer,
    version: i16,
    request: &SaslHandshakeRequest,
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
    Context { broker, peer, .. }: Context<'_>,
    request: SaslAuthenticateRequest,
) -> SaslAuthenticateResponse {
    response_to(step(broker, peer, request.auth_bytes.to_vec()).await)
}

pub(in crate::handler) fn response_to(step: Step) -> SaslAuthenticateResponse {
    match step {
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

/// Takes one SASL message.
pub(crate) async fn step(broker: &Broker, peer: &Peer, message: Vec<u8>) -> Step {
    let image = broker.image();
    let stored = image.clone();
    let users = move |user: &str, hash| stored_or_decoy(&stored, user, hash);
    let step = step_with(broker.shard.env(), &broker.logins, peer, message, users).await;
    step.inspect(|_| peer.login.note_credential(&image))
}

/// As [`step`], where `users` finds the SCRAM credentials.
pub(in crate::handler) async fn step_with(
    env: &RealEnv,
    logins: &LoginTurns,
    peer: &Peer,
    message: Vec<u8>,
    users: impl Fn(&str, ScramMechanism) -> Option<ScramCredential> + Send + 'static,
) -> Step {
    let login = &peer.login;
    let Some((mut exchange, sasl)) = login.take_exchange().zip(login.listener().sasl()) else {
        let text = "SaslAuthenticate request received after successful authentication";
        return Err((ErrorCode::IllegalSaslState, text.into()));
    };
    let work = move || (exchange.step(&message, &users), exchange);
    let (outcome, exchange) = logins.run(env, peer.address, work).await;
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
