//! Elections of leaders that an operator asks for (KIP-183, KIP-460).

use std::{collections::BTreeMap, sync::Arc};

use super::{Admin, checked};
use crate::{
    error::Result,
    group::{Partitions, by_topic},
    wire::typed::elect_leaders::{ElectLeadersRequest, TopicPartitions},
};

/// The type of a leader election.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Election {
    /// Elects the preferred (first) replica if it is not the leader.
    Preferred,
    /// Elects any replica if the partition has no leader. Records may be lost.
    Unclean,
}

/// The election result of each partition.
pub type Elected = BTreeMap<(Arc<str>, i32), Result<()>>;

impl Admin {
    /// Elects leaders for `partitions`, or with `None` for all partitions that need an election.
    ///
    /// # Errors
    /// If no broker responds or the whole request is rejected.
    pub fn elect_leaders(
        &mut self,
        election: Election,
        partitions: Option<&Partitions>,
    ) -> Result<Elected> {
        let mut request = ElectLeadersRequest::default();
        request.election_type = match election {
            Election::Preferred => 0,
            Election::Unclean => 1,
        };
        request.timeout_ms = self.broker_timeout_ms();
        request.topic_partitions = partitions.map(|partitions| {
            let topics = by_topic(partitions).into_iter().map(|(name, partitions)| {
                let mut topic = TopicPartitions::default();
                topic.topic = name;
                topic.partitions = partitions;
                topic
            });
            topics.collect()
        });
        self.call(|links, deadline| {
            let response = links.call_any(&request, deadline)?;
            checked(response.error_code, None)?;
            let mut elected = Elected::new();
            for topic in &response.replica_election_results {
                let name: Arc<str> = topic.topic.as_str().into();
                for result in &topic.partition_result {
                    let outcome = checked(result.error_code, result.error_message.as_deref());
                    elected.insert((name.clone(), result.partition_id), outcome);
                }
            }
            Ok(elected)
        })
    }
}
