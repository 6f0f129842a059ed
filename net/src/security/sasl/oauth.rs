//! The server's side of OAUTHBEARER (RFC 7628): a signed JWT with an issuer, audience and expiry.

use jsonwebtoken::{Algorithm, Validation, errors::ErrorKind};
use serde_json::Value;

use super::{Identity, MALFORMED, OTHER_AUTHORIZATION_ID, Rejection, split_header};
use crate::security::{Result, Settings, key_set::KeySet, token_key};

const NOT_A_JWT: &str = "The token is not a validly signed JWT";

pub(super) struct TokenValidator {
    keys: KeySet,
    validation: Validation,
    user_claim: String,
}

impl TokenValidator {
    pub(super) fn load(settings: &Settings) -> Result<Self> {
        const AUDIENCE: &str = "sasl.oauthbearer.expected.audience";
        let built_in = ["DefaultJwtValidator", "BrokerJwtValidator"];
        settings.refuse_plug_in("sasl.oauthbearer.jwt.validator.class", &built_in)?;
        let required = |name| {
            let value = settings.required(name);
            value.map_err(|why| format!("{why}; OAUTHBEARER takes only fully verified tokens"))
        };
        let url = required("sasl.oauthbearer.jwks.endpoint.url")?;
        let mut validation = Validation::new(Algorithm::RS256);
        validation.set_issuer(&[required("sasl.oauthbearer.expected.issuer")?]);
        validation.set_audience(&required(AUDIENCE).map(|_| settings.list(AUDIENCE))?);
        validation.set_required_spec_claims(&["exp", "iss", "aud"]);
        validation.validate_nbf = true;
        let skew_s = settings.number("sasl.oauthbearer.clock.skew.seconds")?;
        // The library subtracts it from the current time.
        validation.leeway = skew_s.min(jsonwebtoken::get_current_timestamp() / 2);
        let user_claim = settings.get("sasl.oauthbearer.sub.claim.name").unwrap_or("sub").into();
        Ok(Self { keys: KeySet::start(url, settings)?, validation, user_claim })
    }

    pub(super) fn authenticate(&self, message: &str) -> Result<Identity, Rejection> {
        let (acting_as, rest) = split_header(message).ok_or(MALFORMED)?;
        let pairs = rest.strip_prefix('\x01').and_then(|it| it.strip_suffix("\x01\x01"));
        let value = pairs.ok_or(MALFORMED)?.split('\x01').find_map(|it| it.strip_prefix("auth="));
        let value = value.and_then(|value| value.split_once(' '));
        let (_, token) = value.filter(|it| it.0.eq_ignore_ascii_case("bearer")).ok_or(MALFORMED)?;
        let identity = self.validate(token.trim_start())?;
        match acting_as.is_some_and(|name| name != identity.user) {
            true => Err(Rejection::of(&identity.user, OTHER_AUTHORIZATION_ID)),
            false => Ok(identity),
        }
    }

    pub(super) fn validate(&self, token: &str) -> Result<Identity, Rejection> {
        let claims = self.verified_claims(token)?;
        let user = claims[&self.user_claim].as_str().filter(|user| !user.trim().is_empty());
        let expiry = claims["exp"].as_f64().map(std::time::Duration::try_from_secs_f64);
        let expiry_s = expiry.and_then(Result::ok).ok_or(NOT_A_JWT)?.as_secs();
        let now_s = jsonwebtoken::get_current_timestamp();
        let end_s = if expiry_s > now_s { expiry_s } else { expiry_s + self.validation.leeway };
        let lifetime_ms = Some(end_s.saturating_sub(now_s).max(1).saturating_mul(1_000));
        Ok(Identity { user: user.ok_or("The token names no user")?.to_owned(), lifetime_ms })
    }

    fn verified_claims(&self, token: &str) -> Result<Value, &'static str> {
        let header = token_key::header(token).ok_or(NOT_A_JWT)?;
        let algorithm = header["alg"].as_str().filter(|it| *it != "none").ok_or(NOT_A_JWT)?;
        let mut reason = "The broker does not have the key that signed the token";
        for key in self.keys.candidates(algorithm, header["kid"].as_str()) {
            let error = match key.verify(token, &self.validation) {
                Ok(claims) => return Ok(claims),
                Err(error) => error,
            };
            return Err(match error.kind() {
                ErrorKind::ExpiredSignature => "The token has expired",
                ErrorKind::ImmatureSignature => "The token is not valid yet",
                ErrorKind::InvalidIssuer => {
                    "The token is from another issuer than sasl.oauthbearer.expected.issuer"
                }
                ErrorKind::InvalidAudience => {
                    "The token is for another audience than sasl.oauthbearer.expected.audience"
                }
                ErrorKind::MissingRequiredClaim(_) => "The token lacks exp, iss or aud",
                _ => {
                    reason = NOT_A_JWT;
                    continue;
                }
            });
        }
        self.keys.refresh_soon();
        Err(reason)
    }
}
