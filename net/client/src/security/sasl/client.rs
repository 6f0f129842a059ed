//! A client's credentials, and its side of one login.

use zeroize::Zeroizing;

use super::{LAG_HASH, MALFORMED, Mechanism, login_module, scram};
use crate::security::{
    Result, Settings,
    scram::{ScramMechanism, are_equal},
    token_source::TokenSource,
};

/// Returns the name and the password with which a node measures consumer lag.
pub type LagLogin = Box<dyn Fn() -> Result<(String, Zeroizing<String>)> + Send + Sync>;

/// What a client logs in with.
pub struct Credentials {
    mechanism: Mechanism,
    secret: Secret,
}

enum Secret {
    Password { user: String, password: Zeroizing<String> },
    Token { source: TokenSource, extensions: String },
    FixedToken(Zeroizing<String>),
    Lag(LagLogin),
}

impl Credentials {
    pub fn load(mechanism: Mechanism, settings: &Settings) -> Result<Self> {
        settings.refuse_plug_in("sasl.client.callback.handler.class", &[])?;
        let built_in = ["OAuthBearerLoginCallbackHandler"];
        settings.refuse_plug_in("sasl.login.callback.handler.class", &built_in)?;
        let module = login_module(settings)?;
        if module.option("tokenauth").is_some_and(|it| it.eq_ignore_ascii_case("true")) {
            return Err("sasl.jaas.config: delegation tokens are not supported".into());
        }
        let option = |name: &str| {
            let value = module.option(name).or_else(|| settings.get(&format!("sasl.{name}")));
            let missing = || format!("{} needs a {name} in sasl.jaas.config", mechanism.name());
            value.filter(|it| !it.is_empty()).map(str::to_owned).ok_or_else(missing)
        };
        let secret = if mechanism == Mechanism::OAuthBearer {
            let pairs = module.options_with("extension_");
            let extensions = pairs.map(|(name, value)| format!("{name}={value}\x01")).collect();
            Secret::Token { source: TokenSource::load(settings, &module)?, extensions }
        } else {
            Secret::Password { user: option("username")?, password: option("password")?.into() }
        };
        Ok(Self { mechanism, secret })
    }

    /// A login with PLAIN or SCRAM.
    #[must_use]
    pub fn password(mechanism: Mechanism, user: &str, password: &str) -> Self {
        let password = password.to_owned().into();
        Self { mechanism, secret: Secret::Password { user: user.to_owned(), password } }
    }

    /// A login with OAUTHBEARER, whose token is never renewed.
    #[must_use]
    pub fn token(token: &str) -> Self {
        let secret = Secret::FixedToken(token.to_owned().into());
        Self { mechanism: Mechanism::OAuthBearer, secret }
    }

    pub(in crate::security) fn for_lag(login: LagLogin) -> Self {
        Self { mechanism: Mechanism::Lag, secret: Secret::Lag(login) }
    }

    /// Starts a login. It blocks if it has to get a token.
    pub fn exchange(&self) -> Result<ClientExchange> {
        let bearer = |token: &str, extensions: &str| {
            (format!("n,,\x01auth=Bearer {token}\x01{extensions}\x01"), Next::EmptyResponse)
        };
        let (first, next) = match (&self.secret, self.mechanism) {
            (Secret::Password { user, password }, Mechanism::Scram(hash)) => {
                return Ok(ClientExchange::scram(hash, user, password));
            }
            (Secret::Lag(login), mechanism) => {
                let (user, password) = login()?;
                let exchange = ClientExchange::scram(LAG_HASH, &user, &password);
                return Ok(ClientExchange { mechanism, ..exchange });
            }
            (Secret::Password { user, password }, _) => {
                (format!("\0{user}\0{}", password.as_str()), Next::EmptyResponse)
            }
            (Secret::Token { source, extensions }, _) => bearer(&source.token()?, extensions),
            (Secret::FixedToken(token), _) => bearer(token, ""),
        };
        Ok(ClientExchange { mechanism: self.mechanism, first: Some(first), next })
    }
}

/// The client's side of one login.
pub struct ClientExchange {
    mechanism: Mechanism,
    first: Option<String>,
    next: Next,
}

/// What the client expects from the server.
enum Next {
    EmptyResponse,
    Challenge { hash: ScramMechanism, password: Zeroizing<String>, first: String },
    Proof(String),
}

impl ClientExchange {
    pub fn scram(hash: ScramMechanism, user: &str, password: &str) -> Self {
        let first = scram::client_first(user, &scram::new_nonce());
        Self {
            mechanism: Mechanism::Scram(hash),
            first: Some(format!("n,,{first}")),
            next: Next::Challenge { hash, password: password.to_owned().into(), first },
        }
    }

    /// The name for SaslHandshake.
    #[must_use]
    pub fn mechanism(&self) -> &'static str {
        self.mechanism.name()
    }

    /// Takes the server's last message, which is empty at first, and returns the next one to send.
    /// `None` means that the login has succeeded.
    pub fn step(&mut self, from_server: &[u8]) -> Result<Option<Vec<u8>>> {
        if let Some(first) = self.first.take() {
            return Ok(Some(first.into()));
        }
        let message = str::from_utf8(from_server).map_err(|_| MALFORMED)?;
        match &self.next {
            Next::EmptyResponse if message.is_empty() => Ok(None),
            Next::EmptyResponse => {
                let reason = millrace_base::text::escape_controls(message);
                Err(format!("the server refused the login: {reason:.200}"))
            }
            Next::Challenge { hash, password, first } => {
                let (proof, expected) = scram::client_final(*hash, password, first, message)?;
                self.next = Next::Proof(expected);
                Ok(Some(proof.into()))
            }
            Next::Proof(expected) => {
                let proof = message.split(',').next().unwrap_or_default();
                match are_equal(proof.as_bytes(), expected.as_bytes()) {
                    true => Ok(None),
                    false => Err("the server cannot prove that it has the SCRAM credential".into()),
                }
            }
        }
    }
}
