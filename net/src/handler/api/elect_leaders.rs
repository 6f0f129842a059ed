//! ElectLeaders (key 43): preferred and unclean leader elections (KIP-183, KIP-460).
//!
//! In a cluster the controller elects. On a single node, each partition has one replica. That
//! replica is the leader, or it failed to open and no other replica can be elected.

use millrace_engine::{
    meta::{NO_LEADER, PartitionChange, PartitionState, Topic},
    types::{PartitionIndex, TopicPartition},
};

use crate::{
    handler::shared::{Broker, Context, filled, partition_changes::change_partitions},
    wire::{
        ErrorCode,
        typed::{
            StrBytes,
            elect_leaders::{
                ElectLeadersRequest, ElectLeadersResponse, PartitionResult, ReplicaElectionResult,
                TopicPartitions,
            },
        },
    },
};

/// Versions before have no type of election and no error for the request as a whole.
const TYPES_SINCE: i16 = 1;

/// Who may be elected.
#[derive(Clone, Copy)]
enum Election {
    /// The first of the replicas.
    Preferred,
    /// Any replica, at the cost of records.
    Unclean,
}

impl Election {
    fn from_i8(code: i8) -> Option<Self> {
        match code {
            0 => Some(Self::Preferred),
            1 => Some(Self::Unclean),
            _ => None,
        }
    }
}

/// The result of one election.
type Reason = (ErrorCode, Option<StrBytes>);

pub(in crate::handler) async fn elect_leaders(
    Context { broker, version, .. }: Context<'_>,
    request: ElectLeadersRequest,
) -> ElectLeadersResponse {
    let election: Result<Election, Reason> = match Election::from_i8(request.election_type) {
        // Kafka's controller does not begin what nobody waits for.
        _ if request.timeout_ms <= 0 => Err((ErrorCode::RequestTimedOut, None)),
        Some(election) => Ok(election),
        None => {
            let text = format!("Unknown election type {}", request.election_type);
            Err((ErrorCode::InvalidRequest, Some(text.into())))
        }
    };
    let named = request.topic_partitions.as_deref();
    let (error, results) = match (election, named) {
        (Err(reason), named) => {
            let results = each(named.unwrap_or_default(), |_, _| reason.clone());
            (reason.0, results)
        }
        (Ok(election), named) if broker.image().is_replicated() => {
            (ErrorCode::None, in_cluster(broker, election, named, request.timeout_ms).await)
        }
        (Ok(election), Some(named)) => {
            let reasons = Reasons::default();
            let elect = |topic: &str, index| reasons.of(broker, election, topic, index);
            (ErrorCode::None, each(named, elect))
        }
        (Ok(election), None) => (ErrorCode::None, all(broker, election)),
    };
    let mut response = filled!(ElectLeadersResponse { replica_election_results: results });
    if version >= TYPES_SINCE {
        response.error_code = error.code();
    }
    response
}

/// Holds the election for the partitions that are `named`, or for all that need it.
async fn in_cluster(
    broker: &Broker,
    election: Election,
    named: Option<&[TopicPartitions]>,
    timeout_ms: i32,
) -> Vec<ReplicaElectionResult> {
    let image = broker.image();
    let (change, is_needed): (_, fn(&PartitionState) -> bool) = match election {
        Election::Preferred => {
            (PartitionChange::ElectPreferred, |it| it.replicas.first() != Some(&it.leader))
        }
        Election::Unclean => (PartitionChange::ElectUnclean, |it| it.leader == NO_LEADER),
    };
    let needy = image.topics().map(|topic| {
        let indexes =
            (0..).zip(&topic.partitions).filter(|(_, it)| is_needed(it)).map(|(at, _)| at);
        filled!(TopicPartitions { topic: (&*topic.name).into(), partitions: indexes.collect() })
    });
    let topics = named.map_or_else(|| needy.collect(), <[_]>::to_vec);
    let wanted = topics.iter().flat_map(|it| it.partitions.iter().map(|at| (&*it.topic, *at)));
    let wanted = wanted.map(|(name, index)| {
        let unknown =
            || (ErrorCode::UnknownTopicOrPartition, Some(format!("No such topic as {name}")));
        let topic = image.topic(name).ok_or_else(unknown)?.id;
        Ok((TopicPartition { topic, partition: PartitionIndex(index) }, change.clone()))
    });
    let mut results = change_partitions(broker, wanted.collect(), timeout_ms).await.into_iter();
    each(&topics, |_, _| {
        let (error, text) = results.next().and_then(Result::err).unwrap_or((ErrorCode::None, None));
        (error, text.map(Into::into))
    })
}

/// An answer for each partition that the request names.
fn each(
    topics: &[TopicPartitions],
    mut elect: impl FnMut(&str, i32) -> Reason,
) -> Vec<ReplicaElectionResult> {
    let results = topics.iter().map(|topic| {
        let indexes = topic.partitions.iter();
        let results = indexes.map(|index| result(*index, elect(&topic.topic, *index))).collect();
        filled!(ReplicaElectionResult { topic: topic.topic.clone(), partition_result: results })
    });
    results.collect()
}

/// An answer for each topic that there is, with those partitions alone that need a leader.
fn all(broker: &Broker, election: Election) -> Vec<ReplicaElectionResult> {
    let (image, reasons) = (broker.image(), Reasons::default());
    let results = image.topics().map(|topic| {
        let indexes = (0..).take(topic.partitions.len());
        let without = indexes.filter(|index| has_no_leader(broker, topic, *index));
        let results = without.map(|index| result(index, reasons.no_leader(election))).collect();
        filled!(ReplicaElectionResult { topic: (&*topic.name).into(), partition_result: results })
    });
    results.collect()
}

fn result(index: i32, (error, text): Reason) -> PartitionResult {
    filled!(PartitionResult { partition_id: index, error_code: error.code(), error_message: text })
}

fn has_no_leader(broker: &Broker, topic: &Topic, index: i32) -> bool {
    let partition = TopicPartition { topic: topic.id, partition: PartitionIndex(index) };
    broker.shard.is_offline(partition)
}

/// The texts of an answer that many partitions share.
struct Reasons {
    not_needed: StrBytes,
    no_preferred: StrBytes,
    none_eligible: StrBytes,
}

impl Default for Reasons {
    fn default() -> Self {
        Self {
            not_needed: "Leader election not needed for topic partition.".into(),
            no_preferred: "The preferred leader was not available.".into(),
            none_eligible: "Eligible topic partition leaders are not available.".into(),
        }
    }
}

impl Reasons {
    /// Why one partition gets no new leader.
    fn of(&self, broker: &Broker, election: Election, topic: &str, index: i32) -> Reason {
        let unknown = |text: String| (ErrorCode::UnknownTopicOrPartition, Some(text.into()));
        let image = broker.image();
        let Some(known) = image.topic(topic) else {
            return unknown(format!("No such topic as {topic}"));
        };
        if known.partition(PartitionIndex(index)).is_none() {
            return unknown(format!("No such partition as {topic}-{index}"));
        }
        if has_no_leader(broker, known, index) {
            return self.no_leader(election);
        }
        (ErrorCode::ElectionNotNeeded, Some(self.not_needed.clone()))
    }

    fn no_leader(&self, election: Election) -> Reason {
        match election {
            Election::Preferred => {
                (ErrorCode::PreferredLeaderNotAvailable, Some(self.no_preferred.clone()))
            }
            Election::Unclean => {
                (ErrorCode::EligibleLeadersNotAvailable, Some(self.none_eligible.clone()))
            }
        }
    }
}
