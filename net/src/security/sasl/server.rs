//! The mechanisms of a listener, and one client's exchange with them.

use std::{
    sync::{Arc, OnceLock},
    time::Duration,
};

use millrace_engine::config::LAG_USER;

use super::{
    Identity, LAG_HASH, LagLogins, Lookup, MALFORMED, Mechanism, RESERVED_USER, Rejection,
    login_module,
    oauth::TokenValidator,
    plain::Users,
    scram::{Challenge, new_nonce},
};
use crate::security::{Result, Settings};

const BUILT_IN_HANDLERS: [&str; 3] = [
    "PlainServerCallbackHandler",
    "ScramServerCallbackHandler",
    "OAuthBearerValidatorCallbackHandler",
];

/// What a SASL listener accepts.
#[derive(Default)]
pub(crate) struct Authenticator {
    /// Each with its `connections.max.reauth.ms`.
    mechanisms: Vec<(Mechanism, u64)>,
    users: Users,
    tokens: Option<TokenValidator>,
    failure_delay: Duration,
    lag: OnceLock<Arc<LagLogins>>,
}

impl Authenticator {
    pub(in crate::security) fn load(settings: &Settings) -> Result<Arc<Self>> {
        const ENABLED: &str = "sasl.enabled.mechanisms";
        if settings.get("delegation.token.secret.key").is_some() {
            return Err("delegation tokens are not supported; remove delegation.token.*".into());
        }
        settings.required(ENABLED)?;
        let delay_ms = settings.number("connection.failed.authentication.delay.ms")?;
        let mut this = Self { failure_delay: Duration::from_millis(delay_ms), ..Self::default() };
        for name in settings.list(ENABLED) {
            let (mechanism, own) = (Mechanism::parse(ENABLED, name)?, settings.of_mechanism(name));
            Self::refuse_plug_in(&own)?;
            let module = login_module(&own)?;
            match mechanism {
                Mechanism::Plain => {
                    this.users = Users::of(&module).ok_or(
                        "PLAIN has no users; add user_NAME=\"PASSWORD\" options to \
                         listener.name.NAME.plain.sasl.jaas.config, or to the KafkaServer section \
                         of the JAAS file in KAFKA_OPTS",
                    )?;
                }
                Mechanism::OAuthBearer => this.tokens = Some(TokenValidator::load(&own)?),
                Mechanism::Scram(_) | Mechanism::Lag => {}
            }
            this.mechanisms.push((mechanism, own.number("connections.max.reauth.ms")?));
        }
        Ok(Arc::new(this))
    }

    /// Fails if a custom Java class is to check the logins of a mechanism.
    pub(in crate::security) fn refuse_plug_in(settings: &Settings) -> Result<()> {
        settings.refuse_plug_in("sasl.server.callback.handler.class", &BUILT_IN_HANDLERS)
    }

    /// Lets nodes log in to measure consumer lag.
    pub(in crate::security) fn accept_lag_logins(&self, logins: LagLogins) {
        self.lag.get_or_init(|| Arc::new(logins));
    }

    pub(in crate::security) fn lag_logins(&self) -> Option<&Arc<LagLogins>> {
        self.lag.get()
    }

    pub(crate) fn mechanisms(&self) -> impl Iterator<Item = Mechanism> {
        self.mechanisms.iter().map(|(mechanism, _)| *mechanism)
    }

    /// How long the response to a failed login is delayed.
    pub(crate) fn failure_delay(&self) -> Duration {
        self.failure_delay
    }

    pub(in crate::security) fn has_plain_password(&self, user: &str, password: &str) -> bool {
        self.users.has_password(user, password)
    }

    pub(in crate::security) fn user_of_token(&self, token: &str) -> Option<String> {
        Some(self.tokens.as_ref()?.validate(token).ok()?.user)
    }
}

/// The server's side of one login.
pub(crate) struct ServerExchange {
    authenticator: Arc<Authenticator>,
    mechanism: Mechanism,
    challenge: Option<Box<Challenge>>,
}

impl ServerExchange {
    pub(crate) fn new(authenticator: Arc<Authenticator>, mechanism: Mechanism) -> Self {
        Self { authenticator, mechanism, challenge: None }
    }

    /// Takes the client's next message. Returns the response, and the user after the last message.
    /// It may verify a signature, so it is not for a shard's thread.
    pub(crate) fn step(
        &mut self,
        message: &[u8],
        lookup: Lookup<'_>,
    ) -> Result<(Vec<u8>, Option<Identity>), Rejection> {
        let message = str::from_utf8(message).map_err(|_| MALFORMED)?;
        let Authenticator { users, tokens, mechanisms, lag, .. } = &*self.authenticator;
        let of_node = |name: &str, _| lag.get()?.credential(name);
        let lookup: Lookup<'_> = if self.mechanism == Mechanism::Lag { &of_node } else { lookup };
        let (mut identity, response) = match (self.mechanism, self.challenge.take()) {
            (Mechanism::Plain, _) => (users.authenticate(message)?, String::new()),
            (Mechanism::OAuthBearer, _) => {
                (tokens.as_ref().ok_or(MALFORMED)?.authenticate(message)?, String::new())
            }
            (_, Some(challenge)) => challenge.verify(message, lookup)?,
            (mechanism, None) => {
                let hash = if let Mechanism::Scram(hash) = mechanism { hash } else { LAG_HASH };
                let (challenge, response) = Challenge::new(hash, message, &new_nonce(), lookup)?;
                self.challenge = Some(Box::new(challenge));
                return Ok((response.into(), None));
            }
        };
        if self.mechanism == Mechanism::Lag {
            LAG_USER.clone_into(&mut identity.user);
        } else if identity.user == LAG_USER {
            return Err(Rejection::of(LAG_USER, RESERVED_USER));
        }
        let limits = mechanisms.iter().filter(|(it, max_ms)| *it == self.mechanism && *max_ms > 0);
        identity.lifetime_ms = limits.map(|(_, max_ms)| *max_ms).chain(identity.lifetime_ms).min();
        Ok((response.into(), Some(identity)))
    }
}
