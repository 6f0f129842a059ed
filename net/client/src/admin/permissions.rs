//! What the caller is authorized to do (KIP-430). Asking changes nothing.

use std::collections::BTreeMap;

use millrace_base::types::lean::LeanCollect;

use super::{Admin, Operation, checked, missing};
use crate::{
    error::Result,
    links::metadata_request,
    wire::{
        ApiKey, ErrorCode,
        typed::{
            describe_groups::DescribeGroupsRequest,
            describe_transactions::DescribeTransactionsRequest,
        },
    },
};

/// The versions of Metadata that report the operations on the cluster and on topics.
const TOLD_SINCE: i16 = 8;
const TOLD_UNTIL: i16 = 10;

/// The operations that the caller may do on one resource.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Permissions(i32);

impl Permissions {
    const NOT_TOLD: Self = Self(i32::MIN);

    /// Whether the broker says that `operation` is denied. If the caller may not describe the
    /// resource, it says so of all operations.
    #[must_use]
    pub fn lacks(self, operation: Operation) -> bool {
        self != Self::NOT_TOLD && self.0 & (1 << operation.code()) == 0
    }
}

impl Admin {
    /// Whether the caller may describe transactional IDs in general. The ACLs of single IDs may
    /// still forbid it.
    ///
    /// # Errors
    /// If no broker responds.
    pub fn may_describe_any_transaction(&mut self) -> Result<bool> {
        let mut request = DescribeTransactionsRequest::default();
        request.transactional_ids = vec!["*".into()];
        // Any broker checks the permission before it looks for the coordinator.
        let response = self.call(|links, deadline| links.call_any(&request, deadline))?;
        let state = response.transaction_states.first();
        let code = state.ok_or_else(|| missing("the transactional ID"))?.error_code;
        Ok(code != ErrorCode::TransactionalIdAuthorizationFailed.code())
    }

    /// Returns the permissions on the cluster and on each of `topics`. Nothing is known of a broker
    /// older than 2.3. A topic need not exist.
    ///
    /// # Errors
    /// If no broker responds.
    pub fn permissions(
        &mut self,
        topics: &[&str],
    ) -> Result<(Permissions, BTreeMap<String, Permissions>)> {
        let make = |version| {
            let mut request = metadata_request(Some(topics), false);
            request.include_cluster_authorized_operations = version >= TOLD_SINCE;
            request.include_topic_authorized_operations = version >= TOLD_SINCE;
            request
        };
        let response =
            self.call(|links, deadline| links.call_any_as(TOLD_UNTIL, make, deadline))?;
        let of_topics = response.topics.iter().map(|it| {
            let permissions = match ErrorCode::from_i16(it.error_code) {
                ErrorCode::TopicAuthorizationFailed => Permissions(0),
                _ => Permissions(it.topic_authorized_operations),
            };
            (it.name.as_deref().unwrap_or_default().to_owned(), permissions)
        });
        Ok((Permissions(response.cluster_authorized_operations), of_topics.collect_map()))
    }

    /// Returns the permissions on a group, which need not exist. It asks every broker, because
    /// looking up the coordinator would create the offsets topic.
    ///
    /// # Errors
    /// If a broker does not respond.
    pub fn group_permissions(&mut self, group_id: &str) -> Result<Permissions> {
        /// Later versions have an error, and no permissions, for an unknown group.
        const DEAD_UNTIL: i16 = 5;
        let mut request = DescribeGroupsRequest::default();
        (request.groups, request.include_authorized_operations) = (vec![group_id.into()], true);
        self.call(|links, deadline| {
            links.refresh(Some(&[]), false, deadline)?;
            for node_id in Vec::from_iter(links.cluster().brokers.keys().copied()) {
                let response =
                    links.call_node_as(node_id, DEAD_UNTIL, |_| request.clone(), deadline)?;
                let group = response.groups.first().ok_or_else(|| missing("the group"))?;
                match checked(group.error_code, None) {
                    Ok(()) => return Ok(Permissions(group.authorized_operations)),
                    Err(error) if error.is_authorization_failure() => return Ok(Permissions(0)),
                    Err(_) => {}
                }
            }
            Ok(Permissions::NOT_TOLD)
        })
    }

    /// Whether the cluster serves an API in a version that this client has.
    ///
    /// # Errors
    /// If no broker responds.
    pub fn supports(&mut self, key: ApiKey) -> Result<bool> {
        self.call(|links, deadline| {
            links.refresh(Some(&[]), false, deadline)?;
            let node_id = links.cluster().brokers.keys().next().copied().unwrap_or(-1);
            links.with_link(node_id, |link| Ok(link.versions().pick(key, i16::MAX).is_ok()))
        })
    }
}
