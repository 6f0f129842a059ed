//! Moves partitions between brokers (KIP-455).

use std::{collections::BTreeMap, sync::Arc, time::Instant};

use super::{Admin, checked, settled};
use crate::{
    cluster::{Cluster, PartitionInfo, TopicInfo},
    error::{ClientError, Result},
    links::{Links, metadata_request},
    wire::typed::{
        alter_partition_reassignments::{
            AlterPartitionReassignmentsRequest, ReassignablePartition, ReassignableTopic,
        },
        list_partition_reassignments::{
            ListPartitionReassignmentsRequest, ListPartitionReassignmentsResponse,
        },
    },
};

/// So many partitions of different topics with the longest names still fit into one request.
const PARTITIONS_PER_REQUEST: usize = 2_000;

/// From this version on, a request can forbid a change of the number of replicas.
const SIZE_CHECK_SINCE: i16 = 1;

/// A topic and the index of a partition.
type Partition = (Arc<str>, i32);

/// A reassignment in progress.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Reassignment {
    /// The old and the new replicas together.
    pub replicas: Vec<i32>,
    /// The replicas that are being added.
    pub adding: Vec<i32>,
    /// The replicas that are removed once the added ones are in sync.
    pub removing: Vec<i32>,
}

/// The reassignments in progress, by topic and partition.
pub type Reassignments = BTreeMap<Partition, Reassignment>;

impl Admin {
    /// Lists the reassignments in progress.
    ///
    /// # Errors
    /// If no broker responds or the request is rejected.
    pub fn reassignments(&mut self) -> Result<Reassignments> {
        let request = self.list_request();
        self.call(|links, deadline| listed(links.call_any(&request, deadline)?))
    }

    /// The metadata of all topics, and the reassignments in progress. A partition without a
    /// reassignment had none at the time of its metadata, so its replicas are not the old and the
    /// new ones together. Two separate calls cannot promise that.
    ///
    /// # Errors
    /// As [`Admin::reassignments`], and if the partitions of a topic stay unknown.
    pub fn placement(&mut self) -> Result<(Cluster, Reassignments)> {
        let request = self.list_request();
        self.call(|links, deadline| {
            links.refresh(Some(&[]), false, deadline)?;
            links.on_any(deadline, |links, node| read_placement(links, node, &request, deadline))
        })
    }

    fn list_request(&self) -> ListPartitionReassignmentsRequest {
        let mut request = ListPartitionReassignmentsRequest::default();
        (request.timeout_ms, request.topics) = (self.broker_timeout_ms(), None);
        request
    }

    /// Starts moving each partition to its new replicas, or cancels its move with `None`. Returns
    /// the partitions that were refused.
    ///
    /// # Errors
    /// If no broker responds or a whole request is rejected.
    pub fn reassign(
        &mut self,
        targets: &BTreeMap<Partition, Option<Vec<i32>>>,
    ) -> Result<BTreeMap<Partition, ClientError>> {
        self.alter_reassignments(targets, true)
    }

    /// As [`Admin::reassign`], but the controller refuses to change a partition's number of
    /// replicas (KIP-860). Kafka before 4.1 does not check that.
    ///
    /// # Errors
    /// As [`Admin::reassign`].
    pub fn reassign_without_resizing(
        &mut self,
        targets: &BTreeMap<Partition, Option<Vec<i32>>>,
    ) -> Result<BTreeMap<Partition, ClientError>> {
        self.alter_reassignments(targets, false)
    }

    fn alter_reassignments(
        &mut self,
        targets: &BTreeMap<Partition, Option<Vec<i32>>>,
        may_resize: bool,
    ) -> Result<BTreeMap<Partition, ClientError>> {
        let mut refused = BTreeMap::new();
        for some in targets.iter().collect::<Vec<_>>().chunks(PARTITIONS_PER_REQUEST) {
            let mut request = AlterPartitionReassignmentsRequest::default();
            request.timeout_ms = self.broker_timeout_ms();
            request.topics = some.chunk_by(|a, b| a.0.0 == b.0.0).map(reassignable).collect();
            let for_version = |version: i16| {
                let mut request = request.clone();
                request.allow_replication_factor_change = may_resize || version < SIZE_CHECK_SINCE;
                request
            };
            self.call(|links, deadline| {
                let response = links.call_any_as(i16::MAX, for_version, deadline)?;
                checked(response.error_code, response.error_message.as_deref())?;
                for topic in &response.responses {
                    for it in &topic.partitions {
                        if let Err(error) = settled(it.error_code, it.error_message.as_deref())? {
                            refused.insert((topic.name.as_str().into(), it.partition_index), error);
                        }
                    }
                }
                Ok(())
            })?;
        }
        Ok(refused)
    }
}

/// Asks one broker for the reassignments between two readings of its metadata. The end of a move
/// raises the leader epoch, so a partition that is the same in both and is not listed was not
/// moving. The others are read again.
fn read_placement(
    links: &mut Links,
    node: i32,
    list: &ListPartitionReassignmentsRequest,
    deadline: Instant,
) -> Result<(Cluster, Reassignments)> {
    let metadata = |links: &mut Links| -> Result<Cluster> {
        let response = links.call_node(node, &metadata_request(None, false), deadline)?;
        checked(response.error_code, None)?;
        let cluster = Cluster::of(response, Instant::now());
        // A broker with stale metadata names its topics without their partitions.
        let failure = cluster.topics.values().find_map(TopicInfo::failure);
        failure.map_or(Ok(cluster), Err)
    };
    let mut cluster = metadata(links)?;
    let mut moving = Reassignments::new();
    let mut uncertain = Vec::<(Partition, &mut PartitionInfo)>::new();
    for (name, topic) in &mut cluster.topics {
        let name: Arc<str> = name.as_str().into();
        uncertain.extend(topic.partitions.iter_mut().map(|it| ((name.clone(), it.partition), it)));
    }
    while !uncertain.is_empty() {
        moving.extend(listed(links.call_node(node, list, deadline)?)?);
        let later = metadata(links)?;
        uncertain.retain_mut(|(id, info)| {
            let now = later.topics.get(&*id.0).and_then(|topic| topic.partition(id.1));
            let Some(now) = now else { return false };
            let has_changed =
                now.leader_epoch != info.leader_epoch || now.replicas != info.replicas;
            (**info).clone_from(now);
            has_changed && !moving.contains_key(&*id)
        });
    }
    Ok((cluster, moving))
}

fn listed(response: ListPartitionReassignmentsResponse) -> Result<Reassignments> {
    checked(response.error_code, response.error_message.as_deref())?;
    let mut all = Reassignments::new();
    for topic in response.topics {
        let name: Arc<str> = topic.name.as_str().into();
        all.extend(topic.partitions.into_iter().map(|it| {
            let (adding, removing) = (it.adding_replicas, it.removing_replicas);
            let reassignment = Reassignment { replicas: it.replicas, adding, removing };
            ((name.clone(), it.partition_index), reassignment)
        }));
    }
    Ok(all)
}

/// `targets` are all of one topic.
fn reassignable(targets: &[(&Partition, &Option<Vec<i32>>)]) -> ReassignableTopic {
    let mut topic = ReassignableTopic::default();
    for ((name, index), replicas) in targets {
        let mut partition = ReassignablePartition::default();
        (partition.partition_index, partition.replicas) = (*index, (*replicas).clone());
        topic.name = (&**name).into();
        topic.partitions.push(partition);
    }
    topic
}
