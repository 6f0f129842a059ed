//! The passwords with which nodes log in to each other on a SASL listener.
//!
//! Nodes always exchange SCRAM messages. With PLAIN, both sides have the password in their
//! settings, so it need not travel.

use std::{collections::BTreeMap, sync::Arc};

use base64::{Engine, prelude::BASE64_STANDARD};
use millrace_engine::meta::Image;
use zeroize::Zeroizing;

use super::{
    LatestImage, Result, Settings,
    sasl::{Authenticator, ClientExchange, Credentials, Mechanism, ServerExchange, login_module},
    scram::{self, ITERATIONS_MAX, ITERATIONS_MIN, ScramCredential, ScramMechanism},
};

pub(crate) struct NodeUsers {
    mechanism: Mechanism,
    user: String,
    password: Zeroizing<String>,
    /// Each mechanism that other nodes may use, with the users that the settings have for it.
    accepted: Vec<(Mechanism, BTreeMap<String, ScramCredential>)>,
    /// Its SCRAM users replace those of the settings.
    metadata: LatestImage,
}

impl NodeUsers {
    /// Knows only this node's own user, for the mechanism that `setting` names.
    pub(super) fn load(setting: &str, settings: &Settings) -> Result<Self> {
        let mechanism = Mechanism::parse(setting, settings.required(setting)?)?;
        if mechanism == Mechanism::OAuthBearer {
            return Err(format!(
                "{setting} is OAUTHBEARER; nodes need PLAIN, SCRAM-SHA-256 or SCRAM-SHA-512"
            ));
        }
        let settings = settings.of_mechanism(mechanism.name());
        Credentials::load(mechanism, &settings)?;
        let module = login_module(&settings)?;
        let [user, password] = ["username", "password"].map(|it| module.option(it).unwrap_or(""));
        let own = (user.to_owned(), scram::new_credential(hash(mechanism), password));
        Ok(Self {
            mechanism,
            user: user.to_owned(),
            password: password.to_owned().into(),
            accepted: vec![(mechanism, [own].into())],
            metadata: LatestImage::default(),
        })
    }

    /// Adds the `user_NAME` options of a mechanism.
    pub(super) fn add_listed(&mut self, mechanism: Mechanism, settings: &Settings) -> Result<()> {
        let module = login_module(&settings.of_mechanism(mechanism.name()))?;
        let users = module.options_with("user_").filter(|(_, password)| !password.is_empty());
        let derive = |password| scram::new_credential(hash(mechanism), password);
        self.users_of(mechanism).extend(users.map(|(user, it)| (user.to_owned(), derive(it))));
        Ok(())
    }

    /// Adds the users that Kafka accepts on this listener: PLAIN users from the settings, and
    /// SCRAM users from the metadata, for each mechanism that is enabled.
    pub(super) fn add_enabled(&mut self, settings: &Settings, image: LatestImage) -> Result<()> {
        let names = settings.list("sasl.enabled.mechanisms");
        let own = self.mechanism;
        let is_enabled = |it: &Mechanism| {
            *it == own || names.iter().any(|name| name.eq_ignore_ascii_case(it.name()))
        };
        let with_passwords = Mechanism::ALL.into_iter().filter(|it| *it != Mechanism::OAuthBearer);
        for mechanism in with_passwords.filter(is_enabled) {
            Authenticator::refuse_plug_in(&settings.of_mechanism(mechanism.name()))?;
            self.users_of(mechanism);
            if mechanism == Mechanism::Plain {
                self.add_listed(mechanism, settings)?;
            }
        }
        self.metadata = image;
        Ok(())
    }

    fn users_of(&mut self, mechanism: Mechanism) -> &mut BTreeMap<String, ScramCredential> {
        let at = self.accepted.iter().position(|(it, _)| *it == mechanism).unwrap_or_else(|| {
            self.accepted.push((mechanism, BTreeMap::new()));
            self.accepted.len() - 1
        });
        &mut self.accepted[at].1
    }

    pub(crate) fn own_mechanism(&self) -> Mechanism {
        self.mechanism
    }

    pub(crate) fn own_user(&self) -> &str {
        &self.user
    }

    /// This node's login to another one.
    pub(crate) fn own_login(&self) -> ClientExchange {
        ClientExchange::scram(hash(self.mechanism), &self.user, &self.password)
    }

    /// Another node's login to this one.
    pub(crate) fn peer_login(mechanism: Mechanism) -> ServerExchange {
        ServerExchange::new(Arc::default(), Mechanism::Scram(hash(mechanism)))
    }

    /// The mechanism that another node has named.
    pub(crate) fn mechanism(&self, name: &[u8]) -> Result<Mechanism> {
        let mut accepted = self.accepted.iter().map(|(mechanism, _)| *mechanism);
        accepted.find(|it| it.name().as_bytes() == name).ok_or_else(|| {
            let name = String::from_utf8_lossy(name);
            format!("the other node uses {name:.40}, which sasl.enabled.mechanisms lacks")
        })
    }

    /// The metadata, if its users count for `mechanism`.
    pub(crate) fn stored(&self, mechanism: Mechanism) -> Option<Arc<Image>> {
        self.metadata.get().filter(|_| mechanism != Mechanism::Plain)
    }

    pub(crate) fn credential(&self, mechanism: Mechanism, user: &str) -> Option<ScramCredential> {
        self.credential_in(self.stored(mechanism).as_deref(), mechanism, user)
    }

    fn credential_in(
        &self,
        image: Option<&Image>,
        mechanism: Mechanism,
        user: &str,
    ) -> Option<ScramCredential> {
        let (_, listed) = self.accepted.iter().find(|(it, _)| *it == mechanism)?;
        let stored = image.and_then(|it| it.scram_credential(user, hash(mechanism)));
        stored.or(listed.get(user)).cloned()
    }

    /// For a login that is checked against `image`. An unknown user gets the same salt as on a
    /// client listener.
    pub(crate) fn credential_or_decoy(
        &self,
        image: Option<&Image>,
        mechanism: Mechanism,
        user: &str,
    ) -> Option<ScramCredential> {
        let known = self.credential_in(image, mechanism, user);
        known.or_else(|| scram::stored_or_decoy(image?, user, hash(mechanism)))
    }

    /// A controller's login to a broker, which may know no user but its own. The password is the
    /// server key of that user. Also returns the iterations and the salt that the broker needs.
    pub(crate) fn return_login(
        &self,
        mechanism: Mechanism,
        user: &str,
    ) -> Result<(Vec<u8>, ClientExchange)> {
        let unknown = || format!("its {} user {user:.200} is unknown here", mechanism.name());
        let stored = self.credential(mechanism, user).ok_or_else(unknown)?;
        let login = ClientExchange::scram(hash(mechanism), user, &return_password(&stored));
        Ok(([&stored.iterations.to_le_bytes()[..], &stored.salt].concat(), login))
    }

    /// What a broker checks [`NodeUsers::return_login`] against. It takes milliseconds.
    pub(crate) fn return_credential(&self, message: &[u8]) -> Result<ScramCredential> {
        const MALFORMED: &str = "the other node has sent no valid number of SCRAM iterations";
        let (count, salt) = message.split_first_chunk().ok_or(MALFORMED)?;
        let count = Some(u32::from_le_bytes(*count));
        let count = count.filter(|it| (ITERATIONS_MIN..=ITERATIONS_MAX).contains(it));
        let (count, hash) = (count.ok_or(MALFORMED)?, hash(self.mechanism));
        let salted = Zeroizing::new(scram::salted_password(hash, &self.password, salt, count));
        let own = scram::credential(hash, &salted, salt, count);
        Ok(scram::new_credential(hash, &return_password(&own)))
    }
}

fn hash(mechanism: Mechanism) -> ScramMechanism {
    if let Mechanism::Scram(hash) = mechanism { hash } else { ScramMechanism::Sha512 }
}

fn return_password(credential: &ScramCredential) -> Zeroizing<String> {
    BASE64_STANDARD.encode(&credential.server_key).into()
}
