//! Moves partitions between brokers (KIP-455).

use std::{collections::BTreeMap, sync::Arc};

use super::{Admin, checked, settled};
use crate::{
    client::error::{ClientError, Result},
    wire::typed::{
        alter_partition_reassignments::{
            AlterPartitionReassignmentsRequest, ReassignablePartition, ReassignableTopic,
        },
        list_partition_reassignments::ListPartitionReassignmentsRequest,
    },
};

/// So many partitions of different topics with the longest names still fit into one request.
const PARTITIONS_PER_REQUEST: usize = 2_000;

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
        let mut request = ListPartitionReassignmentsRequest::default();
        (request.timeout_ms, request.topics) = (self.broker_timeout_ms(), None);
        self.call(|links, deadline| {
            let response = links.call_any(&request, deadline)?;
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
        })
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
        let mut refused = BTreeMap::new();
        for some in targets.iter().collect::<Vec<_>>().chunks(PARTITIONS_PER_REQUEST) {
            let mut request = AlterPartitionReassignmentsRequest::default();
            request.timeout_ms = self.broker_timeout_ms();
            request.topics = some.chunk_by(|a, b| a.0.0 == b.0.0).map(reassignable).collect();
            self.call(|links, deadline| {
                let response = links.call_any(&request, deadline)?;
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
