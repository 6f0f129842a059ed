//! How the console logs in to a client listener with the credentials that a user has sent it.

use std::sync::Arc;

use millrace_client::security::sasl::Credentials as SaslCredentials;
use millrace_engine::meta::Image;

use super::{ClientSecurity, ListenerSecurity, http_login::Credentials, sasl::Mechanism};

/// A client listener, as a client without a login of its own sees it.
pub(crate) struct UserListener {
    /// Its position in `listeners`.
    pub(super) index: usize,
    pub(super) listener: Arc<ListenerSecurity>,
    /// It has no SASL credentials.
    pub(super) transport: ClientSecurity,
}

impl UserListener {
    pub(crate) fn index(&self) -> usize {
        self.index
    }

    pub(crate) fn without_login(&self) -> &ClientSecurity {
        &self.transport
    }

    /// The logins here that can make a client `user`. SCRAM comes first, because it does not send
    /// the password. A listener without SASL is only for a client without credentials.
    pub(crate) fn logins(
        &self,
        image: &Image,
        user: &str,
        credentials: Option<&Credentials<'_>>,
    ) -> Vec<ClientSecurity> {
        let Some(sasl) = self.listener.sasl() else {
            return Vec::from_iter(credentials.is_none().then(|| self.transport.clone()));
        };
        let login = |mechanism| match (credentials?, mechanism) {
            (Credentials::Password { password, .. }, Mechanism::Scram(hash)) => image
                .scram_credential(user, hash)
                .map(|_| SaslCredentials::password(mechanism, user, password)),
            (Credentials::Password { password, .. }, Mechanism::Plain) => sasl
                .has_plain_password(user, password)
                .then(|| SaslCredentials::password(mechanism, user, password)),
            (Credentials::Token(token), Mechanism::OAuthBearer) => sasl
                .user_of_token(token)
                .filter(|it| it == user)
                .map(|_| SaslCredentials::token(token)),
            _ => None,
        };
        let enabled =
            Mechanism::ALL.into_iter().rev().filter(|it| sasl.mechanisms().any(|own| own == *it));
        enabled.filter_map(login).map(|it| self.transport.with_login(it)).collect()
    }
}
