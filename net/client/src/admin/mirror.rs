//! Mirrored topics, which only Millrace has. Call [`Admin::mirror_support`] first, because other
//! brokers close the connection at these requests. The other calls need ClusterAction.

use std::{collections::BTreeMap, sync::Arc, time::Instant};

pub use millrace_base::types::{Mirror, MirrorChange, MirrorEnd, MirrorSource, MirrorState};
use millrace_base::types::{PartitionIndex, TopicPartition, lean::LeanCollect};

use super::{Admin, checked, missing, records::known_leader, settled};
pub use crate::wire::mirror::MirroredTopic;
use crate::{
    error::Result,
    group::Partitions,
    links::Links,
    protocol::api_versions_request,
    wire::{
        api_versions::ApiVersionsRequest,
        mirror::{ChangeRequest, DescribeRequest, EndsRequest, FEATURE, PARTITIONS_PER_REQUEST},
    },
};

/// Whether a cluster can have mirrored topics.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub enum MirrorSupport {
    /// It is not Millrace, or is older than 0.3.0.
    None,
    /// Some of its nodes are older than 0.3.0.
    AfterUpgrade,
    /// It can.
    Ready,
}

/// The mirrored and fenced topics of a cluster.
#[derive(Clone, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub struct Mirrors {
    /// The topics by name.
    pub topics: BTreeMap<String, MirroredTopic>,
    /// The broker's `allow.everyone.if.no.acl.found`.
    pub allows_everyone_without_acl: bool,
}

type Ends = BTreeMap<(Arc<str>, i32), MirrorEnd>;

impl Admin {
    /// Finds out whether the cluster can have mirrored topics.
    ///
    /// # Errors
    /// If no broker responds.
    pub fn mirror_support(&mut self) -> Result<MirrorSupport> {
        let request =
            ApiVersionsRequest { client_software_name: FEATURE.into(), ..api_versions_request() };
        self.call(|links, deadline| {
            links.on_any(deadline, |links, node_id| {
                links.with_link(node_id, |link| {
                    let (frame, version) = link.exchange(&request, i16::MAX, deadline)?;
                    let response = link.read::<ApiVersionsRequest<'_>>(&frame, version)?;
                    checked(response.error_code.code(), None)?;
                    let is_known = response.supported_features.iter().any(|it| it.name == FEATURE);
                    let is_ready = response.finalized_features.iter().any(|it| it.name == FEATURE);
                    Ok(match (is_known, is_ready) {
                        (_, true) => MirrorSupport::Ready,
                        (true, false) => MirrorSupport::AfterUpgrade,
                        (false, false) => MirrorSupport::None,
                    })
                })
            })
        })
    }

    /// Lists the topics that are or were mirrored, or are fenced. The result includes every change
    /// that was complete before the call.
    ///
    /// # Errors
    /// If the request is denied, or the metadata quorum does not respond.
    pub fn describe_mirrors(&mut self) -> Result<Mirrors> {
        let request = DescribeRequest { timeout_ms: self.broker_timeout_ms() };
        self.call(|links, deadline| {
            let response = links.call_any(&request, deadline)?;
            checked(response.status.error_code.code(), response.status.error_message.as_deref())?;
            Ok(Mirrors {
                topics: response.topics.into_iter().collect_map(),
                allows_everyone_without_acl: response.allows_everyone_without_acl,
            })
        })
    }

    /// Changes the named topics in one metadata change, all or none. It is safe to repeat.
    ///
    /// # Errors
    /// INVALID_REQUEST if a topic is in the wrong state, and the errors of creating a topic.
    pub fn change_mirrors(&mut self, changes: &[(String, MirrorChange)]) -> Result<()> {
        let request =
            ChangeRequest { timeout_ms: self.broker_timeout_ms(), changes: changes.to_vec() };
        self.call(|links, deadline| {
            let status = links.call_any(&request, deadline)?;
            settled(status.error_code.code(), status.error_message.as_deref())
        })?
    }

    /// Asks the leader of each partition where its log ends, and whether that is final.
    ///
    /// # Errors
    /// If a partition is unknown, or its leader does not respond in time.
    pub fn mirror_ends(&mut self, partitions: &Partitions) -> Result<Ends> {
        self.call(|links, deadline| ends_at_leaders(links, partitions, deadline))
    }
}

fn ends_at_leaders(links: &mut Links, partitions: &Partitions, deadline: Instant) -> Result<Ends> {
    let mut topics: Vec<&str> = partitions.iter().map(|(topic, _)| &**topic).collect();
    topics.dedup();
    links.refresh(Some(&topics), false, deadline)?;
    let mut by_leader = BTreeMap::<i32, Vec<_>>::new();
    for key @ (name, index) in partitions {
        let leader = known_leader(links, name, *index)?.leader;
        let topic = links.cluster().topics.get(&**name).ok_or_else(|| missing("the topic"))?;
        let id = TopicPartition { topic: topic.topic_id, partition: PartitionIndex(*index) };
        by_leader.entry(leader).or_default().push((key, id));
    }
    let mut ends = Ends::new();
    for (leader, led) in by_leader {
        for some in led.chunks(PARTITIONS_PER_REQUEST) {
            let request = EndsRequest { partitions: some.iter().map(|(_, id)| *id).collect() };
            let response = links.call_node(leader, &request, deadline)?;
            checked(response.status.error_code.code(), response.status.error_message.as_deref())?;
            if response.ends.len() != some.len() {
                return Err(missing("a partition"));
            }
            for (((name, index), _), (code, end)) in some.iter().zip(response.ends) {
                checked(code.code(), None).map_err(|it| it.during(&format!("{name}-{index}")))?;
                ends.insert((name.clone(), *index), end);
            }
        }
    }
    Ok(ends)
}
