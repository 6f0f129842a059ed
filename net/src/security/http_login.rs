//! Logins on the HTTP listeners: the metrics listener and the schema registry.
//!
//! With an authorizer, the ACLs decide what a user may do. Without one, a login opens everything,
//! so it counts only if a client listener would take it too.

use std::{collections::HashMap, net::IpAddr, time::Instant};

use base64::{Engine, prelude::BASE64_STANDARD};
use millrace_engine::{config::LAG_USER, meta::Image};

use super::{
    NodeSecurity,
    sasl::{Mechanism, RESERVED_USER, WRONG_PASSWORD},
    scram::{self, ScramCredential, ScramMechanism, stored_or_decoy},
};
use crate::{
    audit::Actor,
    limits::{HTTP_LOGIN_FAILURES, HTTP_LOGIN_PAUSE, HTTP_LOGINS_REMEMBERED},
};

const FOREIGN_CERTIFICATE: &str =
    "No client listener takes this certificate. Without an authorizer, it opens no private view";

/// What a client logs in with. Only the user of a certificate is verified already.
pub(crate) enum Credentials<'a> {
    Certificate(&'a str),
    Password { user: String, password: String },
    Token(&'a str),
}

impl<'a> Credentials<'a> {
    /// From an `Authorization` header, or else from the user of the client's certificate.
    pub(crate) fn of(authorization: &'a str, certified: Option<&'a str>) -> Option<Self> {
        let (scheme, value) = authorization.split_once(' ').unwrap_or_default();
        match scheme.to_ascii_lowercase().as_str() {
            "basic" => {
                let text = String::from_utf8(BASE64_STANDARD.decode(value.trim()).ok()?).ok()?;
                let (user, password) = text.split_once(':')?;
                Some(Self::Password { user: user.into(), password: password.into() })
            }
            "bearer" => Some(Self::Token(value.trim())),
            _ => certified.map(Self::Certificate),
        }
    }
}

/// Why a client has not logged in: an HTTP status, and a line for the client.
pub(crate) struct LoginRefusal(pub(crate) u16, pub(crate) &'static str);

/// Checks the logins of one listener. Hashing a password takes milliseconds of that listener's only
/// thread. So right ones are remembered, and wrong ones are limited, for each user at an address
/// and for the address as a whole.
pub(crate) struct HttpLogins {
    listener: &'static str,
    recent_failures: Vec<(IpAddr, String, Instant)>,
    /// By user: a hash of the password together with the credentials that it has matched.
    remembered: HashMap<String, Vec<u8>>,
}

impl HttpLogins {
    pub(crate) fn new(listener: &'static str) -> Self {
        Self { listener, recent_failures: Vec::new(), remembered: HashMap::new() }
    }

    /// Returns the user.
    pub(crate) fn check(
        &mut self,
        (security, image): (&NodeSecurity, &Image),
        address: IpAddr,
        credentials: Option<Credentials<'_>>,
    ) -> Result<String, LoginRefusal> {
        let (listener, has_authorizer) = (self.listener, has_authorizer(image));
        let refuse = |status, user: Option<&str>, reason| {
            security.audit().failed_login(listener, address, user, reason);
            LoginRefusal(status, reason)
        };
        let credentials =
            credentials.ok_or(LoginRefusal(401, "Log in as a SCRAM or PLAIN user."))?;
        let (user, protocol) = match credentials {
            Credentials::Certificate(user) => {
                if !has_authorizer && !security.takes_certificates_of(listener) {
                    return Err(refuse(401, Some(user), FOREIGN_CERTIFICATE));
                }
                (user.to_owned(), "TLS")
            }
            Credentials::Token(token) => {
                let user = security.user_of_token(token);
                (user.ok_or_else(|| refuse(401, None, "The token is invalid"))?, "Bearer")
            }
            Credentials::Password { user, password } => {
                if self.must_pause(address, &user, Instant::now()) {
                    let line = "A login from this address has just failed. Try again.";
                    return Err(LoginRefusal(429, line));
                }
                if !self.has_password(security, image, &user, &password) {
                    let refusal = refuse(401, Some(&user), WRONG_PASSWORD);
                    self.recent_failures.push((address, user, Instant::now()));
                    return Err(refusal);
                }
                (user, "Basic")
            }
        };
        if user == LAG_USER {
            return Err(refuse(403, Some(&user), RESERVED_USER));
        }
        security.audit().logged_in(&Actor::new(&user, address, listener), protocol);
        Ok(user)
    }

    fn has_password(
        &mut self,
        security: &NodeSecurity,
        image: &Image,
        user: &str,
        password: &str,
    ) -> bool {
        let proof = fingerprint(image, user, password);
        if self.remembered.get(user).is_some_and(|it| scram::are_equal(it, &proof)) {
            return true;
        }
        let lookup = |user: &str, hash| {
            let counts = has_authorizer(image) || security.enables(Mechanism::Scram(hash));
            stored_or_decoy(image, user, hash).filter(|_| counts)
        };
        if !security.has_password(user, password, &lookup) {
            return false;
        }
        if self.remembered.len() >= HTTP_LOGINS_REMEMBERED {
            self.remembered.clear();
        }
        self.remembered.insert(user.to_owned(), proof);
        true
    }

    fn must_pause(&mut self, address: IpAddr, user: &str, now: Instant) -> bool {
        self.recent_failures.retain(|it| now - it.2 < HTTP_LOGIN_PAUSE * HTTP_LOGIN_FAILURES);
        let own = || self.recent_failures.iter().filter(|it| it.0 == address);
        own().count() >= HTTP_LOGIN_FAILURES as usize
            || own().any(|it| it.1 == user && now - it.2 < HTTP_LOGIN_PAUSE)
    }
}

fn has_authorizer(image: &Image) -> bool {
    image.config().security.authorizer.is_some()
}

/// It changes with the password, and with each stored credential of the user. PLAIN users are fixed
/// at startup.
fn fingerprint(image: &Image, user: &str, password: &str) -> Vec<u8> {
    let hash = |bytes: &[u8]| scram::hash(ScramMechanism::Sha256, bytes);
    let of_stored = |it: Option<&ScramCredential>| hash(it.map_or(&[], |it| &it.stored_key));
    let stored = ScramMechanism::ALL.map(|it| of_stored(image.scram_credential(user, it)));
    hash(&[stored.concat(), hash(password.as_bytes())].concat())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_wrong_password_pauses_its_user_and_many_pause_their_address() {
        let (mut logins, now) = (HttpLogins::new("METRICS"), Instant::now());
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
