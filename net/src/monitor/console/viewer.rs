//! The user who has sent a request, and what the ACLs allow that user.
//!
//! The workers connect as the node, which may be a super user. So whatever Kafka guards with an ACL
//! must pass this check first, with the user's name and address, on every request.

use std::{net::IpAddr, sync::Arc};

use millrace_engine::{
    acl::{Operation, Resource, ResourceType},
    config::METRICS_LISTENER,
    meta::{Image, Topic},
};

use super::refusal::{Refusal, Result};
use crate::{
    audit::{Actor, AuditLog},
    registry::Caller,
};

/// Kafka's name for a client that has not logged in.
const ANONYMOUS: &str = "ANONYMOUS";

pub(in crate::monitor) struct Viewer {
    image: Arc<Image>,
    /// `None` if the request needed no login.
    user: Option<String>,
    address: IpAddr,
    audit: AuditLog,
}

impl Viewer {
    pub(in crate::monitor) fn new(
        image: Arc<Image>,
        user: Option<String>,
        address: IpAddr,
        audit: AuditLog,
    ) -> Self {
        Self { image, user, address, audit }
    }

    /// The node's audit log, which says whether auditing is on.
    pub(super) fn audit(&self) -> &AuditLog {
        &self.audit
    }

    pub(super) fn actor(&self) -> Actor<'_> {
        Actor::new(self.user(), self.address, METRICS_LISTENER)
    }

    /// The metadata at the time of the request.
    pub(super) fn image(&self) -> &Arc<Image> {
        &self.image
    }

    /// The same user, for the schema registry.
    pub(super) fn caller(&self) -> Caller {
        let origin = (self.address, METRICS_LISTENER);
        Caller::new(Some(self.image.clone()), self.user.as_deref(), origin, self.audit.clone())
    }

    pub(super) fn has_logged_in(&self) -> bool {
        self.user.is_some()
    }

    pub(super) fn user(&self) -> &str {
        self.user.as_deref().unwrap_or(ANONYMOUS)
    }

    pub(super) fn address(&self) -> IpAddr {
        self.address
    }

    /// For the entries of a list, whose denial is not logged.
    pub(super) fn allows(&self, operation: Operation, resource: Resource<'_>) -> bool {
        self.image.access(self.user(), self.address).allows(operation, resource)
    }

    /// Whether the user may describe the cluster. That permission already lists every topic
    /// (DescribeLogDirs) and every group (ListGroups).
    pub(super) fn sees_cluster(&self) -> bool {
        self.allows(Operation::Describe, Resource::CLUSTER)
    }

    /// Whether a list shows this topic or group.
    pub(super) fn sees(&self, kind: ResourceType, name: &str) -> bool {
        self.sees_cluster() || self.allows(Operation::Describe, kind.named(name))
    }

    pub(super) fn require_cluster(&self) -> Result<&Self> {
        self.require(Operation::Describe, Resource::CLUSTER).map(|()| self)
    }

    /// For what the user has asked for by name. A denial goes to the audit log.
    pub(super) fn require(&self, operation: Operation, resource: Resource<'_>) -> Result<()> {
        if self.allows(operation, resource) {
            return Ok(());
        }
        self.audit().denied(&self.actor(), format_args!("HTTP"), operation.name(), &resource);
        Err(Refusal::forbidden(self.lack(operation, resource)))
    }

    /// The sentences that tell the user of a missing permission.
    pub(super) fn lack(&self, operation: Operation, resource: Resource<'_>) -> String {
        let (user, operation) = (self.user(), operation.name());
        format!(
            "User:{user} lacks the {operation} permission on {resource}. An administrator can \
             change the ACLs with `millrace acls`."
        )
    }

    /// The workers read records from other nodes as a node, so those apply no ACL to the user.
    pub(super) fn require_own_acls(&self) -> Result<()> {
        let image = &self.image;
        if image.is_replicated()
            && image.config().security.authorizer.is_none()
            && image.acls().count() > 0
        {
            return Err(Refusal::forbidden(
                "The cluster has ACLs that this node does not enforce, so it shows no records. \
                 Set authorizer.class.name on it.",
            ));
        }
        Ok(())
    }

    /// The topic `name`, if it exists and the user is allowed `operation` on it.
    pub(super) fn topic(&self, operation: Operation, name: &str) -> Result<&Arc<Topic>> {
        self.require(operation, ResourceType::Topic.named(name))?;
        self.image.topic(name).ok_or_else(|| Refusal::not_found("There is no such topic."))
    }
}
