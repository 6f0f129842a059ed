//! The user who has sent a request, and what the ACLs of topics allow that user.

use std::{collections::BTreeSet, net::IpAddr, sync::Arc};

use millrace_engine::{
    acl::{Operation, Resource, ResourceType},
    meta::Image,
};

use super::{
    error::{Error, Result},
    store::{Place, Registered, Store},
    subject::name_of,
};
use crate::{
    audit::{Actor, AuditLog},
    security::ANONYMOUS,
};

#[derive(Clone)]
pub(crate) struct Caller {
    /// `None` if no ACLs apply.
    image: Option<Arc<Image>>,
    user: String,
    address: IpAddr,
    listener: &'static str,
    pub(super) log: AuditLog,
}

impl Caller {
    /// `user` is `None` for a client that has not logged in.
    pub(crate) fn new(
        image: Option<Arc<Image>>,
        user: Option<&str>,
        (address, listener): (IpAddr, &'static str),
        log: AuditLog,
    ) -> Self {
        Self { image, user: user.unwrap_or(ANONYMOUS).to_owned(), address, listener, log }
    }

    pub(super) fn actor(&self) -> Actor<'_> {
        Actor::new(&self.user, self.address, self.listener)
    }

    fn allows(&self, operation: Operation, resource: Resource<'_>) -> bool {
        let access = self.image.as_ref().map(|it| it.access(&self.user, self.address));
        access.is_none_or(|it| it.allows(operation, resource))
    }

    pub(super) fn cluster_id(&self) -> &str {
        self.image.as_ref().map_or("", |it| it.cluster_id())
    }

    pub(super) fn sees(&self, subject: &str) -> bool {
        self.allows(Operation::Describe, topic_of(subject))
    }

    /// Whether the user sees this version, or one that refers to it through any chain.
    pub(super) fn sees_version(&self, store: &Store, place: &Place) -> bool {
        let (mut seen, mut next) = (BTreeSet::new(), vec![place]);
        while let Some(place) = next.pop() {
            if self.sees(&place.0) {
                return true;
            }
            next.extend(store.referrers(place).filter(|it| seen.insert(*it)));
        }
        false
    }

    pub(super) fn require(&self, operation: Operation, subject: &str) -> Result<()> {
        self.require_on(operation, topic_of(subject))
    }

    pub(super) fn require_cluster(&self) -> Result<()> {
        self.require_on(Operation::AlterConfigs, Resource::CLUSTER)
    }

    pub(super) fn require_version(&self, store: &Store, place: &Place) -> Result<()> {
        match self.sees_version(store, place) {
            true => Ok(()),
            false => self.require(Operation::Describe, &place.0).map_err(Error::unless_stale),
        }
    }

    /// The refusal names no subject, because the user must not learn of any.
    pub(super) fn require_id(&self, store: &Store, id: i32, found: &Registered) -> Result<()> {
        if found.places.iter().any(|it| self.sees_version(store, it)) {
            return Ok(());
        }
        let resource = format!("the topics of schema {id}");
        Err(Error::denied(&self.user, Operation::Describe, resource).unless_stale())
    }

    fn require_on(&self, operation: Operation, resource: Resource<'_>) -> Result<()> {
        match self.allows(operation, resource) {
            true => Ok(()),
            false => Err(Error::denied(&self.user, operation, resource.to_string())),
        }
    }

    /// Writes `error` to the audit log if it is a denial.
    pub(super) fn audit(&self, error: &Error) {
        if let Some((operation, resource)) = error.denial() {
            let api = format_args!("Registry");
            self.log.denied(&self.actor(), api, operation.name(), resource);
        }
    }
}

/// `T-key` and `T-value` count as the topic `T`, and any other subject as a topic of its own name.
/// The context does not count, so that no context gives access which the topic's ACLs deny.
fn topic_of(subject: &str) -> Resource<'_> {
    let subject = name_of(subject);
    let topic = subject.strip_suffix("-key").or_else(|| subject.strip_suffix("-value"));
    ResourceType::Topic.named(topic.unwrap_or(subject))
}
