//! The server's side of PLAIN (RFC 4616).

use std::collections::BTreeMap;

use millrace_engine::types::lean::LeanCollect;

use super::{Identity, MALFORMED, OTHER_AUTHORIZATION_ID, Rejection, WRONG_PASSWORD};
use crate::security::{
    jaas::LoginModule,
    scram::{ScramMechanism::Sha256, are_equal, hash},
};

/// The users of a listener. Comparing hashes hides the length of a password.
#[derive(Default)]
pub(super) struct Users(BTreeMap<String, Vec<u8>>);

impl Users {
    /// The `user_NAME="PASSWORD"` options. `None` if there are none.
    pub(super) fn of(module: &LoginModule) -> Option<Self> {
        let users = module.options_with("user_");
        let users = users.map(|(user, word)| (user.to_owned(), hash(Sha256, word.as_bytes())));
        Some(Self(users.collect_map())).filter(|users| !users.0.is_empty())
    }

    pub(super) fn has_password(&self, user: &str, password: &str) -> bool {
        let given = hash(Sha256, password.as_bytes());
        let is_right = self.0.get(user).is_some_and(|stored| are_equal(stored, &given));
        is_right && !user.is_empty() && !password.is_empty()
    }

    pub(super) fn authenticate(&self, message: &str) -> Result<Identity, Rejection> {
        let fields: Vec<_> = message.splitn(4, '\0').collect();
        let [acting_as, user, password] = fields[..] else { return Err(MALFORMED.into()) };
        if !self.has_password(user, password) {
            return Err(Rejection::of(user, WRONG_PASSWORD));
        }
        if !acting_as.is_empty() && acting_as != user {
            return Err(Rejection::of(user, OTHER_AUTHORIZATION_ID));
        }
        Ok(Identity { user: user.to_owned(), lifetime_ms: None })
    }
}
