//! The admin client: topics, settings, groups, offsets, transactions, brokers, ACLs and users.
//!
//! Each call is retried until it succeeds, fails with a non-retriable error or exceeds
//! `default.api.timeout.ms`. A call for several topics or partitions returns one result for each,
//! so that one failure does not hide the other results. A change does not fail because an earlier
//! attempt of the same call has already applied it.

mod acls;
mod batches;
mod browse;
mod client_metrics;
mod configs;
mod deletions;
mod doubt;
mod elections;
mod features;
mod group_details;
mod group_progress;
mod group_survey;
mod groups;
mod leaderless;
mod listing;
mod load;
mod log_dirs;
mod membership;
mod mirror;
mod old_configs;
mod permissions;
mod quorum;
mod quotas;
mod reassignments;
mod records;
mod reset;
mod topics;
mod transactions;
mod users;

use std::time::Instant;

use millrace_base::types::lean::LeanSort;

use super::{
    cluster::{Broker, Cluster},
    codes::checked,
    config::ClientConfig,
    error::{ClientError, Kind, Result},
    links::Links,
    security::ClientSecurity,
};
use crate::wire::typed::describe_cluster::{
    DescribeClusterBroker, DescribeClusterRequest, DescribeClusterResponse,
};

pub use crate::{
    security::scram::ScramMechanism,
    wire::load::{ClientLoad, ReplicaLoad, ShardLoad},
};
pub use batches::EncodedBatch;
pub use browse::Fetch;
pub use configs::{AlterOp, ConfigEntry, ConfigSource, ConfigSynonym, Resource, TopicConfigs};
pub use elections::{Elected, Election};
pub use features::{ApiRange, Feature, NodeFeatures};
pub use group_details::{GroupDetails, GroupKind, MemberDetails, Tasks};
pub use group_progress::GroupProgress;
pub use group_survey::SurveyedGroup;
pub use groups::{GroupDescription, GroupListing, GroupMember, PartitionErrors};
pub use leaderless::{Leaderless, LeaderlessPartitions};
pub use listing::Listing;
pub use log_dirs::{LogDir, LogSize};
pub use millrace_base::acl::{
    Acl, Entry as AclEntry, Filter as AclFilter, Operation, PatternFilter, PatternType,
    PermissionType, ResourceType,
};
pub use mirror::{
    Mirror, MirrorChange, MirrorEnd, MirrorSource, MirrorState, MirrorSupport, MirroredTopic,
    Mirrors,
};
pub use permissions::Permissions;
pub use quorum::{Quorum, QuorumNode};
pub use quotas::{ClientQuotas, QuotaEntity, QuotaKind, QuotaName};
pub use reassignments::{Reassignment, Reassignments};
pub use records::{End, ListedOffset, ListedOffsets, OffsetSpec, PartitionOffsets};
pub(super) use records::{list_offset, offsets_at_leaders};
pub use reset::{ResetPlan, ResetTarget};
pub use topics::{NewTopic, TopicCreated};
pub use transactions::{
    PartitionProducers, ProducerState, TransactionDescription, TransactionFilter,
    TransactionListing,
};
pub use users::UserCredential;

/// An admin client.
#[derive(Debug)]
pub struct Admin {
    links: Links,
}

/// A DescribeCluster response (KIP-700).
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct ClusterDescription {
    /// `cluster.id`.
    pub cluster_id: String,
    /// Node id of the controller (with KRaft: of any live broker), or -1.
    pub controller_id: i32,
    /// Brokers, by node id.
    pub brokers: Vec<Broker>,
}

impl Admin {
    /// Connects to a bootstrap server and fetches the list of brokers.
    ///
    /// # Errors
    /// Fails without retrying if no bootstrap server responds.
    pub fn connect(config: ClientConfig) -> Result<Self> {
        Self::connect_secured(config, &ClientSecurity::default())
    }

    /// As [`Admin::connect`], with TLS and SASL as `security` says.
    ///
    /// # Errors
    /// As [`Admin::connect`], and `Refused` if authentication fails.
    pub fn connect_secured(config: ClientConfig, security: &ClientSecurity) -> Result<Self> {
        Self::connect_through(Links::secured(config, security))
    }

    #[doc(hidden)]
    pub fn connect_through(mut links: Links) -> Result<Self> {
        let deadline = links.deadline();
        links.refresh(Some(&[]), false, deadline)?;
        Ok(Self { links })
    }

    /// A client over links that are there.
    #[cfg(test)]
    pub(super) fn over(links: Links) -> Self {
        Self { links }
    }

    /// Sets a callback that receives the latest error, once per call, if a call has been retrying
    /// for more than a second.
    pub fn on_long_retry(&mut self, told: fn(&ClientError)) {
        self.links.on_long_retry(told);
    }

    /// From now on, a call fails at the first error that [leaves its effect in
    /// doubt](ClientError::is_in_doubt).
    pub fn never_repeat_requests(&mut self) {
        self.links.repeats_requests = false;
    }

    /// Fetches metadata for `topics`, or for all topics with `None`.
    ///
    /// # Errors
    /// If no broker responds. An unknown topic is not an error: its entry has an error code.
    pub fn metadata(&mut self, topics: Option<&[&str]>) -> Result<Cluster> {
        let deadline = self.links.deadline();
        self.links.retry(deadline, |links| links.refresh(topics, false, deadline))?;
        let mut cluster = self.links.cluster().clone();
        if let Some(names) = topics {
            cluster.topics.retain(|name, _| names.contains(&name.as_str()));
        }
        Ok(cluster)
    }

    /// As [`Admin::metadata`], but nothing is kept from earlier calls, such as a later leader.
    ///
    /// # Errors
    /// If no broker responds.
    pub fn fresh_metadata(&mut self, topics: Option<&[&str]>) -> Result<Cluster> {
        self.links.forget_topics();
        self.metadata(topics)
    }

    /// Describes the cluster and its brokers.
    ///
    /// # Errors
    /// If no broker responds or the request is rejected.
    pub fn describe_cluster(&mut self) -> Result<ClusterDescription> {
        let response = self.cluster_response(false)?;
        Ok(ClusterDescription {
            cluster_id: response.cluster_id.as_str().to_owned(),
            controller_id: response.controller_id,
            brokers: response.brokers.iter().map(broker).collect(),
        })
    }

    /// Lists the brokers that are registered but offline (KIP-1073).
    ///
    /// # Errors
    /// If no broker responds, or it is older than Kafka 4.0.
    pub fn fenced_brokers(&mut self) -> Result<Vec<Broker>> {
        Ok(self
            .cluster_response(true)?
            .brokers
            .iter()
            .filter(|it| it.is_fenced)
            .map(broker)
            .collect())
    }

    /// Lists the online brokers and the offline ones, as of one moment. A broker before Kafka 4.0
    /// names no offline ones.
    ///
    /// # Errors
    /// If no broker responds or the request is rejected.
    pub fn online_and_fenced_brokers(&mut self) -> Result<(Vec<Broker>, Vec<Broker>)> {
        let response = match self.cluster_response(true) {
            // The common version lacks the field.
            Err(error) if error.kind() == Kind::Invalid => self.cluster_response(false)?,
            response => response?,
        };
        let of = |is_fenced: bool| {
            let all = response.brokers.iter();
            let mut some = Vec::from_iter(all.filter(|it| it.is_fenced == is_fenced).map(broker));
            some.lean_sort_by_key(|it| it.node_id);
            some
        };
        Ok((of(false), of(true)))
    }

    fn cluster_response(&mut self, includes_fenced: bool) -> Result<DescribeClusterResponse> {
        let mut request = DescribeClusterRequest::default();
        (request.endpoint_type, request.include_fenced_brokers) = (1, includes_fenced);
        self.call(|links, deadline| {
            let response = links.call_any(&request, deadline)?;
            checked(response.error_code, response.error_message.as_deref())?;
            Ok(response)
        })
    }

    /// Runs `attempt` under the retry rule, with the deadline of one call.
    fn call<T>(&mut self, mut attempt: impl FnMut(&mut Links, Instant) -> Result<T>) -> Result<T> {
        let deadline = self.links.deadline();
        self.links.retry(deadline, |links| attempt(links, deadline))
    }

    /// What is left for the broker to do its part, for the request's own timeout field.
    fn broker_timeout_ms(&self) -> i32 {
        i32::try_from(self.links.config().request_timeout_ms).unwrap_or(i32::MAX)
    }
}

fn broker(described: &DescribeClusterBroker) -> Broker {
    Broker {
        node_id: described.broker_id,
        host: described.host.as_str().to_owned(),
        port: described.port,
        rack: described.rack.as_ref().map(|rack| rack.as_str().to_owned()),
    }
}

/// The result for one topic, as an admin wants it: what passes by itself fails the call, so that it
/// is tried again, but "unknown topic" is final, unlike for one who waits for it to appear.
fn settled(code: i16, message: Option<&str>) -> Result<Result<()>> {
    match checked(code, message) {
        Err(error) if error.is_retriable() && !error.is_unknown_topic() => Err(error),
        result => Ok(result),
    }
}

fn missing(what: &str) -> ClientError {
    ClientError::new(Kind::Protocol, format!("the broker's response is missing {what}"))
}
