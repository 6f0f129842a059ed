//! SASL on a link: the first authentication, and re-authentication (KIP-368).
//!
//! The caller moves the bytes, because another thread or a poller may own the receiving half.

use std::time::{Duration, Instant};

use millrace_base::io::buf::Chain;

use super::{Writer, correlation_id};
use crate::{
    error::{ClientError, Kind, Result},
    wire::{
        ErrorCode, Request,
        typed::{
            sasl_authenticate::SaslAuthenticateRequest,
            sasl_handshake::{SaslHandshakeRequest, SaslHandshakeResponse},
        },
    },
};

/// The correlation ID of all SASL requests, and of no others.
pub(super) const CORRELATION_ID: i32 = i32::MAX;

/// Kafka rejects a re-authentication that follows another one sooner.
const INTERVAL_MIN: Duration = Duration::from_secs(1);

/// Sends the bytes of a SASL request and returns the frame of its response.
type RoundTrip<'r> = &'r mut dyn FnMut(&mut Writer, &Chain) -> Result<Chain>;

/// Whether `frame` is the response to a request of [`Writer::authenticate`].
pub(crate) fn is_sasl_response(frame: &Chain) -> bool {
    correlation_id(frame) == CORRELATION_ID
}

impl Writer {
    /// Whether the SASL session must be renewed before the next request.
    pub(crate) fn must_reauthenticate(&self) -> bool {
        self.reauthenticate_at.is_some_and(|at| Instant::now() >= at)
    }

    /// Authenticates, if the security protocol has SASL. Other requests may be in flight.
    pub(crate) fn authenticate(&mut self, round_trip: RoundTrip<'_>) -> Result<()> {
        // A token endpoint that is down may come back.
        let exchange = self.security.sasl().map_err(|it| ClientError::new(Kind::Unreachable, it));
        let (start, retry_at) = (Instant::now(), Instant::now() + INTERVAL_MIN);
        if exchange.is_err() && self.session_end.is_some_and(|end| retry_at < end) {
            self.reauthenticate_at = Some(retry_at);
            return Ok(());
        }
        let Some(mut exchange) = exchange? else { return Ok(()) };
        let context = format!("{} authentication with {}", exchange.mechanism(), self.address);
        let failed = |cause| ClientError::unauthenticated(&format!("{context} failed: {cause}"));
        let mut handshake = SaslHandshakeRequest::default();
        handshake.mechanism = exchange.mechanism().into();
        check_handshake(&self.call_sasl(&handshake, round_trip)?).map_err(failed)?;
        let mut next = exchange.step(&[]).map_err(failed)?;
        while let Some(message) = next {
            let mut request = SaslAuthenticateRequest::default();
            request.auth_bytes = message.into();
            let response = self.call_sasl(&request, round_trip)?;
            let code = ErrorCode::from_i16(response.error_code);
            if !code.is_none() {
                let error = ClientError::refused(code, response.error_message.as_deref());
                return Err(failed(error.to_string()));
            }
            let wait = renewal_after(response.session_lifetime_ms);
            self.reauthenticate_at = wait.and_then(|wait| Instant::now().checked_add(wait));
            let lifetime = Duration::from_millis(response.session_lifetime_ms.unsigned_abs());
            self.session_end = start.checked_add(lifetime);
            next = exchange.step(&response.auth_bytes).map_err(failed)?;
        }
        Ok(())
    }

    fn call_sasl<R, A>(&mut self, request: &R, round_trip: RoundTrip<'_>) -> Result<A>
    where
        R: for<'r> Request<Response<'r> = A>,
    {
        let version = self.versions.pick(R::API, i16::MAX)?;
        let bytes = self.encode(CORRELATION_ID, version, request)?;
        let frame = round_trip(self, &bytes)?;
        self.read::<R>(&frame, version).map(|(_, response)| response)
    }
}

fn check_handshake(response: &SaslHandshakeResponse) -> std::result::Result<(), String> {
    match ErrorCode::from_i16(response.error_code) {
        ErrorCode::None => Ok(()),
        ErrorCode::UnsupportedSaslMechanism => {
            let enabled: Vec<&str> = response.mechanisms.iter().map(|it| it.as_str()).collect();
            Err(format!("the listener enables only {}; change sasl.mechanism", enabled.join(", ")))
        }
        ErrorCode::IllegalSaslState => {
            Err("the listener does not expect SASL; check security.protocol".to_owned())
        }
        code => Err(ClientError::refused(code, None).to_string()),
    }
}

/// When to renew a session, or `None` if it never ends. The last quarter is left for requests that
/// are queued at the broker.
fn renewal_after(lifetime_ms: i64) -> Option<Duration> {
    let lifetime_ms = u64::try_from(lifetime_ms).ok().filter(|it| *it > 0)?;
    Some(Duration::from_millis(lifetime_ms / 4 * 3).max(INTERVAL_MIN))
}
