//! Logins on the metrics listener.
//!
//! With an authorizer, the ACLs decide what a user sees. Without one, a login opens every view, so
//! it counts only if a client listener would take it too.

use std::{net::IpAddr, time::Instant};

use millrace_engine::{
    config::{LAG_USER, METRICS_LISTENER},
    meta::Image,
};

use crate::{
    admin::{Credentials, Request, Response, Status},
    limits::{HTTP_LOGIN_FAILURES, HTTP_LOGIN_PAUSE},
    security::{
        NodeSecurity, audit,
        sasl::{Mechanism, RESERVED_USER, WRONG_PASSWORD},
        scram::stored_or_decoy,
    },
};

const FOREIGN_CERTIFICATE: &str =
    "No client listener takes this certificate. Without an authorizer, it opens no private view";

/// Checks logins. Hashing a password takes milliseconds of the thread that answers health checks,
/// so wrong ones are limited, for each user at an address and for the address as a whole.
#[derive(Default)]
pub(super) struct Logins {
    recent_failures: Vec<(IpAddr, String, Instant)>,
}

impl Logins {
    /// Returns the user. The error is the response for a client that has not logged in.
    pub(super) fn check(
        &mut self,
        security: &NodeSecurity,
        image: Option<&Image>,
        request: &Request<'_>,
    ) -> Result<String, Response> {
        let starting = || Response::line(Status::SERVICE_UNAVAILABLE, "The node is starting.");
        let (image, address) = (image.ok_or_else(starting)?, request.address());
        let has_authorizer = image.config().security.authorizer.is_some();
        let ask = || Response::line(Status::UNAUTHORIZED, "Log in as a SCRAM or PLAIN user.");
        let refuse = |user: Option<&str>, reason| {
            audit::failed_login(METRICS_LISTENER, address, user, reason);
            Response::line(Status::UNAUTHORIZED, reason)
        };
        let user = match request.credentials().ok_or_else(ask)? {
            Credentials::Certificate(user) => {
                if !has_authorizer && !security.takes_metrics_certificates() {
                    return Err(refuse(Some(user), FOREIGN_CERTIFICATE));
                }
                user.to_owned()
            }
            Credentials::Token(token) => {
                security.user_of_token(token).ok_or_else(|| refuse(None, "The token is invalid"))?
            }
            Credentials::Password { user, password } => {
                if self.must_pause(address, &user, Instant::now()) {
                    let line = "A login from this address has just failed. Try again.";
                    return Err(Response::line(Status::TOO_MANY_REQUESTS, line));
                }
                let lookup = |user: &str, hash| {
                    let counts = has_authorizer || security.enables(Mechanism::Scram(hash));
                    stored_or_decoy(image, user, hash).filter(|_| counts)
                };
                if !security.has_password(&user, &password, &lookup) {
                    let refusal = refuse(Some(&user), WRONG_PASSWORD);
                    self.recent_failures.push((address, user, Instant::now()));
                    return Err(refusal);
                }
                user
            }
        };
        if user == LAG_USER {
            audit::failed_login(METRICS_LISTENER, address, Some(&user), RESERVED_USER);
            return Err(Response::line(Status::FORBIDDEN, RESERVED_USER));
        }
        Ok(user)
    }

    fn must_pause(&mut self, address: IpAddr, user: &str, now: Instant) -> bool {
        self.recent_failures.retain(|it| now - it.2 < HTTP_LOGIN_PAUSE * HTTP_LOGIN_FAILURES);
        let own = || self.recent_failures.iter().filter(|it| it.0 == address);
        own().count() >= HTTP_LOGIN_FAILURES as usize
            || own().any(|it| it.1 == user && now - it.2 < HTTP_LOGIN_PAUSE)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_wrong_password_pauses_its_user_and_many_pause_their_address() {
        let (mut logins, now) = (Logins::default(), Instant::now());
        let [here, there] = [1, 2].map(|last| IpAddr::from([127, 0, 0, last]));
        logins.recent_failures.push((here, "a".into(), now));
        let pauses = [(here, "a"), (here, "b"), (there, "a")];
        assert_eq!(pauses.map(|it| logins.must_pause(it.0, it.1, now)), [true, false, false]);
        assert!(!logins.must_pause(here, "a", now + HTTP_LOGIN_PAUSE));
        logins
            .recent_failures
            .extend((1..HTTP_LOGIN_FAILURES).map(|it| (here, it.to_string(), now)));
        assert_eq!(pauses.map(|it| logins.must_pause(it.0, it.1, now)), [true, true, false]);
        assert!(!logins.must_pause(here, "b", now + HTTP_LOGIN_PAUSE * HTTP_LOGIN_FAILURES));
    }
}
