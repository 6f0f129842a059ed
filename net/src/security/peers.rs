//! How nodes prove their node IDs to each other: by a certificate, or by SCRAM.
//!
//! The SCRAM users come from the settings, because a quorum must form before there is metadata.

use std::{collections::BTreeMap, sync::Arc, time::Duration};

use millrace_engine::config::{SecurityConfig, SecurityProtocol};

use super::{
    Result, Settings,
    sasl::{ClientExchange, Credentials, Mechanism, ServerExchange, login_module},
    scram::{self, ITERATIONS_MIN, ScramCredential, ScramMechanism},
    tls::{self, ClientAuth, Role},
};

const PRINCIPALS: &str = "millrace.peer.principals";

/// The settings of a peer listener that is not plaintext.
pub(crate) struct PeerSecurity {
    name: String,
    node: i32,
    principals: String,
    allows_plaintext: bool,
    timeout: Duration,
    tls: Option<Arc<tls::Context>>,
    scram: Option<Scram>,
}

struct Scram {
    hash: ScramMechanism,
    own: Credentials,
    users: BTreeMap<String, ScramCredential>,
}

impl PeerSecurity {
    pub(super) fn load(
        (name, protocol): (&str, SecurityProtocol),
        node: i32,
        config: &SecurityConfig,
        settings: &Settings,
    ) -> Result<Self> {
        settings.refuse_plug_in("principal.builder.class", &["DefaultKafkaPrincipalBuilder"])?;
        let auth =
            if protocol.has_sasl() { ClientAuth::of(settings) } else { ClientAuth::Required };
        let tls = protocol.has_tls().then(|| tls::Context::load(settings, Role::Peer(auth)));
        let scram = protocol.has_sasl().then(|| Scram::load(settings));
        let (tls, (scram, mut own_user)) = (tls.transpose()?, scram.transpose()?.unzip());
        if let (None, Some(tls)) = (&own_user, &tls) {
            own_user = Some(tls.own_user()?);
        }
        let this = Self {
            name: name.to_owned(),
            node,
            principals: config.peer_principals.clone(),
            allows_plaintext: config.allows_plaintext_peers,
            timeout: Duration::from_millis(config.authentication_timeout_ms),
            tls,
            scram,
        };
        this.check_node(&own_user.unwrap_or_default(), node)?;
        Ok(this)
    }

    pub(crate) fn name(&self) -> &str {
        &self.name
    }

    pub(crate) fn timeout(&self) -> Duration {
        self.timeout
    }

    pub(crate) fn own_node(&self) -> i32 {
        self.node
    }

    pub(crate) fn allows_plaintext(&self) -> bool {
        self.allows_plaintext
    }

    pub(crate) fn tls(&self) -> Option<&Arc<tls::Context>> {
        self.tls.as_ref()
    }

    /// This node's login to another one, if nodes use SCRAM.
    pub(crate) fn own_login(&self) -> Result<Option<ClientExchange>> {
        self.scram.as_ref().map(|scram| scram.own.exchange()).transpose()
    }

    /// Another node's login to this one, if nodes use SCRAM.
    pub(crate) fn peer_login(&self) -> Option<ServerExchange> {
        Some(ServerExchange::new(Arc::default(), Mechanism::Scram(self.scram.as_ref()?.hash)))
    }

    pub(crate) fn credential(&self, user: &str) -> Option<ScramCredential> {
        self.scram.as_ref()?.users.get(user).cloned()
    }

    /// Fails unless `user` is a name of `node`.
    pub(crate) fn check_node(&self, user: &str, node: i32) -> Result<()> {
        let is_user = |name: &str| name.strip_prefix("User:").unwrap_or(name) == user;
        let matches = |entry: &str| match entry.contains("{id}") {
            true => is_user(&entry.replace("{id}", &node.to_string())),
            false => entry.strip_prefix(&format!("{node}:")).is_some_and(is_user),
        };
        match self.principals.split(';').map(str::trim).any(matches) {
            true => Ok(()),
            false => Err(format!(
                "the user {user} is not node {node}; check that node's certificate or username, \
                 and that {PRINCIPALS} names it (see docs/security.md)"
            )),
        }
    }
}

impl Scram {
    /// Also returns this node's user.
    fn load(settings: &Settings) -> Result<(Self, String)> {
        const SETTING: &str = "sasl.mechanism.controller.protocol";
        let name = settings.required(SETTING)?;
        let Ok(mechanism @ Mechanism::Scram(hash)) = Mechanism::parse(SETTING, name) else {
            return Err(format!("{SETTING} is {name}; nodes need SCRAM-SHA-256 or SCRAM-SHA-512"));
        };
        let settings = settings.of_mechanism(name);
        let (own, module) = (Credentials::load(mechanism, &settings)?, login_module(&settings)?);
        let [user, password] = ["username", "password"].map(|it| module.option(it).unwrap_or(""));
        let users = [(user, password)].into_iter().chain(module.options_with("user_"));
        let users = users.filter(|(_, password)| !password.is_empty()).map(|(user, password)| {
            let salt = scram::new_salt();
            let salted = scram::salted_password(hash, password, &salt, ITERATIONS_MIN);
            (user.to_owned(), scram::credential(hash, &salted, &salt, ITERATIONS_MIN))
        });
        Ok((Self { hash, own, users: users.collect() }, user.to_owned()))
    }
}
