//! The permission that an API needs (KIP-11), and the [`Guard`] that asks the authorizer for it.

pub use millrace_engine::acl::{Operation, ResourceType};
use millrace_engine::{
    acl::{Access, Identity, Resource},
    meta::Image,
};

use super::Peer;
use crate::wire::{ApiKey, ErrorCode};

/// What a client must be allowed to send a request of one API.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Permission {
    /// Nothing, before authentication as well.
    Anyone,
    /// Nothing, once it has said who it is.
    Authenticated,
    /// The operation on each resource of this type that the request names. The API's rule adds
    /// further resources, and wider permissions that do as well.
    To(Operation, ResourceType),
}

/// The authorized operations in a response that does not tell them.
pub(in crate::handler) const NOT_TOLD: i32 = i32::MIN;

/// What the sender of one request may do.
#[derive(Clone, Copy)]
pub(in crate::handler) struct Guard<'a> {
    access: Access<'a>,
    peer: &'a Peer,
    key: ApiKey,
}

impl<'a> Guard<'a> {
    pub(in crate::handler) fn new(image: &'a Image, peer: &'a Peer, key: ApiKey) -> Self {
        let origin = peer.login.forwarded().map(|(address, _)| address);
        Self { access: image.access(peer.user(), peer.address).forwarded_for(origin), peer, key }
    }

    /// Whether there is an authorizer, and the client is no super user.
    pub(in crate::handler) fn is_restricted(&self) -> bool {
        !self.access.is_unrestricted()
    }

    /// The client, if it is restricted.
    pub(in crate::handler) fn identity(&self) -> Option<Box<Identity>> {
        let identity = || Identity {
            user: self.peer.user().to_owned(),
            address: self.peer.address,
            origin: self.peer.login.forwarded().map(|(address, _)| address),
        };
        self.is_restricted().then(identity).map(Box::new)
    }

    /// For listings, and for one of several permissions that do: a denial is not logged.
    pub(in crate::handler) fn allows(&self, operation: Operation, resource: Resource<'_>) -> bool {
        self.access.allows(operation, resource)
    }

    /// Whether the operation is allowed on any resource of this type.
    pub(in crate::handler) fn allows_any(&self, operation: Operation, kind: ResourceType) -> bool {
        self.access.allows_any(operation, kind)
    }

    /// Whether listings may show this topic.
    pub(in crate::handler) fn sees_topic(&self, name: &str) -> bool {
        self.allows(Operation::Describe, ResourceType::Topic.named(name))
    }

    /// For what the client has asked for: a denial goes to the audit log.
    pub(in crate::handler) fn require(
        &self,
        operation: Operation,
        resource: Resource<'_>,
    ) -> Result<(), ErrorCode> {
        if self.allows(operation, resource) {
            return Ok(());
        }
        self.peer.audit().denied(&self.peer.actor(), self.key, operation.name(), &resource);
        Err(match resource.kind {
            ResourceType::Topic => ErrorCode::TopicAuthorizationFailed,
            ResourceType::Group => ErrorCode::GroupAuthorizationFailed,
            ResourceType::Cluster => ErrorCode::ClusterAuthorizationFailed,
            ResourceType::TransactionalId => ErrorCode::TransactionalIdAuthorizationFailed,
            ResourceType::DelegationToken | ResourceType::User => {
                ErrorCode::DelegationTokenAuthorizationFailed
            }
        })
    }

    /// A bit for each operation that the client may do, if it has asked for them (KIP-430). It must
    /// be allowed to describe the resource.
    pub(in crate::handler) fn operations(&self, resource: Resource<'_>, is_asked: bool) -> i32 {
        if !is_asked {
            return NOT_TOLD;
        }
        if !self.allows(Operation::Describe, resource) {
            return 0;
        }
        let allowed = resource.kind.operations().iter().filter(|it| self.allows(**it, resource));
        allowed.fold(0, |bits, operation| bits | 1 << operation.code())
    }
}
