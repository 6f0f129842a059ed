//! How a node without a user of its own logs in to a client listener, to measure consumer lag.
//!
//! The exchange is SCRAM. The name is the node ID, and the password is the random incarnation in
//! the node's registration, which only nodes can read. A single node makes up a password.

use std::{
    collections::BTreeMap,
    sync::{
        Mutex,
        atomic::{AtomicBool, Ordering},
    },
};

use base64::{Engine, prelude::BASE64_STANDARD};
use millrace_engine::types::NodeId;
use zeroize::Zeroizing;

use super::LAG_HASH;
use crate::security::{
    LatestImage, Result, lock,
    scram::{self, ScramCredential},
};

type Password = Zeroizing<String>;

pub(in crate::security) struct LagLogins {
    metadata: LatestImage,
    single_node_password: Password,
    /// Whether others can overhear the incarnations.
    is_exposed: AtomicBool,
    /// A credential takes milliseconds to derive, and must keep its salt during a login.
    derived: Mutex<BTreeMap<NodeId, (Password, ScramCredential)>>,
}

impl LagLogins {
    pub(in crate::security) fn new(metadata: LatestImage) -> Self {
        let single_node_password = BASE64_STANDARD.encode(scram::new_salt()).into();
        Self { metadata, single_node_password, is_exposed: false.into(), derived: Mutex::default() }
    }

    /// Takes no incarnation as a password from now on.
    pub(in crate::security) fn distrust_incarnations(&self) {
        self.is_exposed.store(true, Ordering::Release);
    }

    /// This node's name and password.
    pub(in crate::security) fn own(&self) -> Result<(String, Password)> {
        let node = self.metadata.get().map(|image| image.node_id());
        let login = node.and_then(|node| Some((node.0.to_string(), self.password(node)?)));
        login.ok_or_else(|| match self.is_exposed.load(Ordering::Acquire) {
            true => "set sasl.mechanism.inter.broker.protocol, or use TLS between nodes".into(),
            false => "this node is fenced".into(),
        })
    }

    pub(super) fn credential(&self, name: &str) -> Option<ScramCredential> {
        let node = NodeId(name.parse().ok()?);
        let (password, mut derived) = (self.password(node)?, lock(&self.derived));
        if derived.get(&node).is_none_or(|(known, _)| *known != password) {
            let credential = scram::new_credential(LAG_HASH, &password);
            derived.insert(node, (password, credential));
        }
        derived.get(&node).map(|(_, credential)| credential.clone())
    }

    fn password(&self, node: NodeId) -> Option<Password> {
        let image = self.metadata.get()?;
        if !image.is_replicated() {
            return (node == image.node_id()).then(|| self.single_node_password.clone());
        }
        let is_secret = !self.is_exposed.load(Ordering::Acquire);
        let broker = image.broker(node).filter(|broker| is_secret && !broker.is_fenced)?;
        Some(broker.incarnation.to_string().into())
    }
}
