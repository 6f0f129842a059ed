//! The requests between a partition's leader and a transaction coordinator, which may be on
//! different nodes. docs/design/format-peer.md has the bytes.

use crate::{
    batch::{EndMarker, Marker},
    coordination::record::{Reader, RecordError, Writer},
    shard::values::produce::Claim,
    types::{LeaderEpoch, ProducerId, ProducerIdAndEpoch, TopicPartition},
};

const VERIFY: i16 = 0;
const MARKER: i16 = 1;

/// A request to the leader of a partition.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) enum PeerRequest {
    /// To a coordinator: may `producer` write to `partition`?
    Verify { partition: TopicPartition, producer: ProducerIdAndEpoch, claim: Claim },
    /// From a coordinator: end the transaction with this number. Only the leader of this epoch may
    /// do so, because a later leader could not tell a delayed marker from a current one.
    Marker {
        producer: ProducerIdAndEpoch,
        marker: EndMarker,
        number: i64,
        leader_epoch: LeaderEpoch,
    },
}

impl PeerRequest {
    /// The bytes of this request to the leader of `target`.
    pub(in crate::shard) fn encode(&self, target: TopicPartition) -> Vec<u8> {
        let (kind, producer) = match self {
            Self::Verify { producer, .. } => (VERIFY, producer),
            Self::Marker { producer, .. } => (MARKER, producer),
        };
        let mut out = Writer::new(kind);
        out.partition(target);
        out.i64(producer.id.0);
        out.i16(producer.epoch);
        match self {
            Self::Verify { partition, claim, .. } => {
                out.partition(*partition);
                out.string(&claim.id);
                out.i8(claim.adds_partition.into());
            }
            Self::Marker { marker, number, leader_epoch, .. } => {
                out.i8((marker.outcome == Marker::Commit).into());
                out.i32(marker.coordinator_epoch);
                out.i64(*number);
                out.i32(leader_epoch.0);
            }
        }
        out.finish()
    }

    /// The target and the request in these bytes.
    pub(in crate::shard) fn decode(bytes: &[u8]) -> Result<(TopicPartition, Self), RecordError> {
        let mut from = Reader::new(bytes);
        let (kind, target) = (from.i16()?, from.partition()?);
        let producer = ProducerIdAndEpoch { id: ProducerId(from.i64()?), epoch: from.i16()? };
        let request = match kind {
            VERIFY => Self::Verify {
                producer,
                partition: from.partition()?,
                claim: Claim { id: from.string()?.into(), adds_partition: from.i8()? != 0 },
            },
            MARKER => Self::Marker {
                producer,
                marker: EndMarker {
                    outcome: if from.i8()? == 0 { Marker::Abort } else { Marker::Commit },
                    coordinator_epoch: from.i32()?,
                },
                number: Some(from.i64()?).filter(|it| *it < i64::MAX).ok_or(RecordError)?,
                leader_epoch: LeaderEpoch(from.i32()?),
            },
            _ => return Err(RecordError),
        };
        Ok((target, request))
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::{
        fuzz::{damage, reaching_runs},
        types::{PartitionIndex, TopicId},
    };

    #[test]
    fn requests_round_trip_and_corrupt_ones_do_not_panic() {
        let partition = TopicPartition { topic: TopicId([7; 16]), partition: PartitionIndex(3) };
        let producer = ProducerIdAndEpoch { id: ProducerId(9), epoch: 2 };
        let claim = Claim { id: "orders".into(), adds_partition: true };
        let marker = EndMarker { outcome: Marker::Commit, coordinator_epoch: 4 };
        let requests = [
            PeerRequest::Verify { partition, producer, claim },
            PeerRequest::Marker { producer, marker, number: 5, leader_epoch: LeaderEpoch(6) },
        ];
        for request in &requests {
            let decoded = PeerRequest::decode(&request.encode(partition));
            assert_eq!(decoded, Ok((partition, request.clone())));
        }
        reaching_runs(|random| {
            let mut bytes = random.choose(&requests).encode(partition);
            let other = random.choose(&requests).encode(partition);
            damage(random, &mut bytes, &other);
            let Ok((target, request)) = PeerRequest::decode(&bytes) else { return false };
            assert_eq!(PeerRequest::decode(&request.encode(target)), Ok((target, request)));
            true
        });
    }
}
