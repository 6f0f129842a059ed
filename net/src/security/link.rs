//! What a link between nodes asks of the other side, by the settings of one listener.
//!
//! With *named nodes*, each node has a user of its own, and proves its node ID by a certificate or
//! by SCRAM. Otherwise Kafka's rule applies: a user with ClusterAction may act as any node.

use std::{net::IpAddr, sync::Arc, time::Duration};

use millrace_engine::{
    acl::{Operation, Resource},
    config::{BrokerConfig, SecurityProtocol},
    meta::Image,
};

use super::{
    LatestImage, NodeUsers, Result, Settings,
    sasl::{Authenticator, DELETED_USER, Mechanism},
    scram::UsedCredential,
    tls::{self, ClientAuth, Role},
};

const PRINCIPALS: &str = "millrace.peer.principals";

/// The user of a link with neither a client certificate nor SASL.
pub(crate) const ANONYMOUS: &str = "ANONYMOUS";

/// The listener whose settings a link uses.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum Purpose {
    Controller,
    InterBroker,
}

/// The user that the other side of a link has proven to be.
pub(crate) struct LinkUser {
    name: String,
    address: IpAddr,
    credential: Option<UsedCredential>,
}

impl LinkUser {
    /// `stored` is the metadata that a login was checked against, with the login's mechanism.
    pub(crate) fn new(name: &str, address: IpAddr, stored: Option<(&Image, Mechanism)>) -> Self {
        let credential = match stored {
            Some((image, Mechanism::Scram(hash))) => UsedCredential::of(image, name, hash),
            _ => None,
        };
        Self { name: name.to_owned(), address, credential }
    }

    pub(crate) fn name(&self) -> &str {
        &self.name
    }

    pub(crate) fn address(&self) -> IpAddr {
        self.address
    }
}

pub(crate) struct LinkSecurity {
    name: String,
    purpose: Purpose,
    config: Arc<BrokerConfig>,
    metadata: LatestImage,
    node: i32,
    names_nodes: bool,
    /// `None` if this node is anonymous to others.
    own_user: Option<String>,
    /// Whether a link can do without any user.
    allows_anonymous: bool,
    tls: Option<Arc<tls::Context>>,
    users: Option<Arc<NodeUsers>>,
}

impl LinkSecurity {
    pub(super) fn load(
        (name, protocol, purpose): (&str, SecurityProtocol, Purpose),
        node: i32,
        (config, metadata): (&Arc<BrokerConfig>, &LatestImage),
        settings: &Settings,
    ) -> Result<Self> {
        if protocol != SecurityProtocol::Plaintext {
            settings
                .refuse_plug_in("principal.builder.class", &["DefaultKafkaPrincipalBuilder"])?;
        }
        let mechanism = match purpose {
            Purpose::Controller => "sasl.mechanism.controller.protocol",
            Purpose::InterBroker => "sasl.mechanism.inter.broker.protocol",
        };
        let load_tls = |auth| tls::Context::load(settings, Role::Peer(auth));
        let mut auth = ClientAuth::of(settings);
        let mut tls = protocol.has_tls().then(|| load_tls(auth)).transpose()?;
        let users = protocol.has_sasl().then(|| NodeUsers::load(mechanism, settings));
        let mut users = users.transpose()?;
        let own_user = users.as_ref().map(|users| Ok(users.own_user().to_owned()));
        let own_user = own_user.or_else(|| tls.as_ref().map(|tls| tls.own_user()));
        let names_nodes = own_user.as_ref().is_some_and(|it| names_nodes(config, purpose, it));
        if names_nodes && users.is_none() && auth != ClientAuth::Required {
            auth = ClientAuth::Required;
            tls = Some(load_tls(auth)?);
        }
        if tls.is_some() {
            tls::refuse_revocation_checks(config.java_options())?;
        }
        if let Some(users) = &mut users {
            add_users(users, (purpose, names_nodes), settings, metadata)?;
        }
        let is_known = users.is_some() || auth != ClientAuth::None;
        let this = Self {
            name: name.to_owned(),
            purpose,
            config: config.clone(),
            metadata: metadata.clone(),
            node,
            names_nodes,
            own_user: own_user.filter(|_| is_known).transpose()?,
            allows_anonymous: users.is_none() && (tls.is_none() || auth != ClientAuth::Required),
            tls,
            users: users.map(Arc::new),
        };
        if let Some(user) = this.own_user.as_ref().filter(|_| names_nodes) {
            this.check_name(user, node)?;
        }
        Ok(this)
    }

    /// Writes a failed login to the audit log.
    pub(crate) fn audit_failure(&self, address: IpAddr, user: Option<&str>, reason: &str) {
        self.metadata.audit().failed_login(&self.name, address, user, reason);
    }

    pub(crate) fn name(&self) -> &str {
        &self.name
    }

    pub(crate) fn timeout(&self) -> Duration {
        Duration::from_millis(self.config.security.authentication_timeout_ms)
    }

    pub(crate) fn own_node(&self) -> i32 {
        self.node
    }

    pub(crate) fn names_nodes(&self) -> bool {
        self.names_nodes
    }

    pub(crate) fn is_plaintext(&self) -> bool {
        self.tls.is_none() && self.users.is_none()
    }

    pub(crate) fn allows_plaintext(&self) -> bool {
        self.config.security.allows_plaintext_peers
    }

    pub(super) fn allows_anonymous(&self) -> bool {
        self.allows_anonymous
    }

    /// Whether all nodes are anonymous to each other.
    pub(super) fn is_anonymous(&self) -> bool {
        self.own_user.is_none()
    }

    pub(crate) fn tls(&self) -> Option<&Arc<tls::Context>> {
        self.tls.as_ref()
    }

    /// `None` without SASL.
    pub(crate) fn users(&self) -> Option<&Arc<NodeUsers>> {
        self.users.as_ref()
    }

    /// Whether callers log in with [`NodeUsers::return_login`]. No controller connects to a broker
    /// in Kafka, so a broker's file need not have the controllers' users.
    pub(crate) fn takes_return_logins(&self) -> bool {
        self.has_return_logins() && !self.config.cluster.is_controller
    }

    /// A server key is too weak a secret for records, because a plaintext quorum reveals it.
    pub(crate) fn has_return_logins(&self) -> bool {
        self.purpose == Purpose::Controller
    }

    /// The host that the certificate of the node at a peer address must name. A certificate of the
    /// inter-broker listener names the host of that listener.
    pub(crate) fn host(&self, address: &str) -> String {
        let image = self.metadata.get().filter(|_| self.purpose == Purpose::InterBroker);
        let brokers = image.iter().flat_map(|image| image.brokers());
        let there = brokers.filter(|broker| broker.peer_address == address);
        let broker = there.min_by_key(|broker| broker.is_fenced);
        let mut endpoints = broker.iter().flat_map(|broker| broker.endpoints.iter().flatten());
        let advertised = endpoints.find(|it| it.listener == self.name).map(|it| it.host.as_str());
        advertised.unwrap_or(address.rsplit_once(':').unwrap_or_default().0).to_owned()
    }

    /// Fails unless `user`, who connects from `address`, may act as `node`.
    pub(crate) fn check_node(&self, user: &str, node: i32, address: IpAddr) -> Result<()> {
        if self.names_nodes { self.check_name(user, node) } else { self.authorize(user, address) }
    }

    /// Kafka's rule. Until the node has caught up, only the settings can allow a user.
    pub(crate) fn authorize(&self, user: &str, address: IpAddr) -> Result<()> {
        let Some(authorizer) = &self.config.security.authorizer else { return Ok(()) };
        let allows = |image: Arc<Image>| {
            image.access(user, address).allows(Operation::ClusterAction, Resource::CLUSTER)
        };
        // This comes first, because it is gone once the node has caught up.
        let stored = self.metadata.stored();
        let is_allowed = match self.metadata.get() {
            _ if self.own_user.as_deref() == Some(user) => true,
            Some(image) => allows(image),
            None => {
                authorizer.super_users.contains(&format!("User:{user}"))
                    || authorizer.allow_everyone_if_no_acl
                        && self.is_anonymous()
                        && stored.is_none_or(allows)
            }
        };
        match is_allowed {
            true => Ok(()),
            false => Err(format!(
                "the user {user} lacks ClusterAction; if it is a node's, add it to super.users"
            )),
        }
    }

    /// Whether a change of the metadata can take its access from `user`. Anonymous links stay, or
    /// the cluster's first ACL could break the quorum that must delete it.
    pub(crate) fn can_revoke(&self, user: &LinkUser) -> bool {
        let needs_acl = !self.names_nodes && self.config.security.authorizer.is_some();
        user.credential.is_some() || needs_acl && user.name != ANONYMOUS
    }

    /// Fails if the user of an open link has been deleted, or has lost ClusterAction.
    pub(crate) fn check_again(&self, user: &LinkUser) -> Result<()> {
        let Some(image) = self.metadata.get() else { return Ok(()) };
        if user.credential.is_some_and(|it| it.is_deleted(&image, &user.name)) {
            return Err(DELETED_USER.into());
        }
        if self.names_nodes { Ok(()) } else { self.authorize(&user.name, user.address) }
    }

    /// Whether anonymous nodes are admitted although this node has not caught up with the ACLs.
    /// No quorum could form otherwise. Their links must be checked again later.
    pub(crate) fn admits_before_acls(&self) -> bool {
        let relies_on_acls = self.config.security.authorizer.as_ref().is_some_and(|it| {
            it.allow_everyone_if_no_acl && !it.super_users.contains(&format!("User:{ANONYMOUS}"))
        });
        relies_on_acls && self.is_anonymous() && !self.has_acls()
    }

    /// Whether the node has caught up with the metadata.
    pub(crate) fn has_acls(&self) -> bool {
        self.metadata.get().is_some()
    }

    /// Makes the ACLs that a starting node has on its disk apply to anonymous nodes.
    pub(crate) fn apply_stored_acls(&self, read: impl FnOnce() -> Option<Image>) {
        if let Some(image) = self.admits_before_acls().then(read).flatten() {
            self.metadata.set_stored(image);
        }
    }

    fn check_name(&self, user: &str, node: i32) -> Result<()> {
        let is_user = |name: &str| name.strip_prefix("User:").unwrap_or(name) == user;
        let matches = |entry: &str| match entry.contains("{id}") {
            true => is_user(&entry.replace("{id}", &node.to_string())),
            false => entry.strip_prefix(&format!("{node}:")).is_some_and(is_user),
        };
        match self.config.security.peer_principals.split(';').map(str::trim).any(matches) {
            true => Ok(()),
            false => Err(format!(
                "the user {user} is not node {node}; check that node's certificate or username, \
                 and that {PRINCIPALS} names it (see docs/security.md)"
            )),
        }
    }
}

/// Whether the settings name the nodes, or this node's user has the form of the default names.
fn names_nodes(config: &BrokerConfig, purpose: Purpose, own_user: &Result<String>) -> bool {
    let is_default_name = |user: &str| {
        let id = user.strip_prefix("CN=").unwrap_or(user).strip_prefix("node-");
        purpose == Purpose::Controller && id.is_some_and(|id| id.parse::<i32>().is_ok())
    };
    !config.security.peer_principals.is_empty()
        && (config.is_set(PRINCIPALS) || own_user.as_deref().is_ok_and(is_default_name))
}

/// Kafka ignores the `user_NAME` options of SCRAM. They count only if a quorum may need them to
/// form, or if the users must also be named as nodes.
fn add_users(
    users: &mut NodeUsers,
    (purpose, names_nodes): (Purpose, bool),
    settings: &Settings,
    metadata: &LatestImage,
) -> Result<()> {
    let own = users.own_mechanism();
    if purpose == Purpose::InterBroker || !names_nodes {
        users.add_enabled(settings, metadata.clone())?;
    } else if own == Mechanism::Plain {
        Authenticator::refuse_plug_in(&settings.of_mechanism(own.name()))?;
    }
    let is_added = own == Mechanism::Plain && (purpose == Purpose::InterBroker || !names_nodes);
    if !is_added && (purpose == Purpose::Controller || names_nodes) {
        users.add_listed(own, settings)?;
    }
    Ok(())
}
