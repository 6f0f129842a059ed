//! Partition requests with a fixed-size response, off the hot path: offset lookups by position or
//! time, leader epoch ends, DeleteRecords, and moves between log directories.

use super::handovers::Handovers;
use crate::{
    io::Env,
    limits::{DRAIN_POLL, DRAIN_WAIT},
    shard::{
        Shard,
        failure::Failure,
        partition::{Partition, deletion::Deletion, remote::search::Hit},
        replication::role_updates::refresh_role,
        requests::Request,
        values::tier::TierOffset,
    },
    types::{LeaderEpoch, Offset, TopicPartition},
};

/// A request off the hot path.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Call {
    /// First offset.
    Earliest,
    /// High watermark.
    Latest,
    /// Last stable offset.
    LatestStable,
    /// First record at or after the argument, a time in milliseconds.
    AtTimestamp,
    /// The record of the largest timestamp.
    MaxTimestamp,
    /// Raise the log start to the argument; -1 is the high watermark.
    DeleteRecords,
    /// End offset of the largest epoch at or below the argument.
    EpochEnd,
    /// Have the log moved to the log directory of this index, in the background.
    MoveTo,
    /// As `AtTimestamp`, below the last stable offset.
    StableAtTimestamp,
    /// As `MaxTimestamp`, if that record is below the last stable offset.
    StableMaxTimestamp,
}

/// An offset with its timestamp and leader epoch. A field that does not apply is -1.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct CallResponse {
    /// Offset, or -1 when there is none.
    pub offset: i64,
    /// Timestamp of the record in milliseconds, or -1.
    pub timestamp_ms: i64,
    /// Leader epoch of the record or the log, or -1.
    pub leader_epoch: i32,
}

impl CallResponse {
    pub(crate) const NONE: Self = Self { offset: -1, timestamp_ms: -1, leader_epoch: -1 };
}

impl<E: Env> Shard<E> {
    /// Sends `call` to the owner of `partition`. Each kind of call documents its `argument`.
    pub async fn call(
        &self,
        partition: TopicPartition,
        call: Call,
        argument: i64,
    ) -> Result<CallResponse, Failure> {
        Replica::Leader.call(self, partition, call, argument).await
    }
}

/// The replicas that may answer an offset lookup.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Replica {
    /// Only the leader, which counts the committed records.
    Leader,
    /// Also a follower. Each counts all records of its log, as Kafka does for replica ID -2.
    Any,
}

impl Replica {
    /// As [`Shard::call`]. Only the leader serves the calls that are no offset lookups.
    pub async fn call<E: Env>(
        self,
        shard: &Shard<E>,
        partition: TopicPartition,
        call: Call,
        argument: i64,
    ) -> Result<CallResponse, Failure> {
        let request = PartitionCall { partition, call, argument, replica: self };
        shard.ask(shard.owner(partition), request).await.unwrap_or(Err(Failure::NotOwner))
    }

    /// Asks the owner of `partition` for the offset `wanted`.
    pub async fn tier_offset<E: Env>(
        self,
        shard: &Shard<E>,
        partition: TopicPartition,
        wanted: TierOffset,
    ) -> Result<CallResponse, Failure> {
        let request = TierCall(partition, wanted, self);
        shard.ask(shard.owner(partition), request).await.unwrap_or(Err(Failure::NotOwner))
    }
}

struct TierCall(TopicPartition, TierOffset, Replica);

impl<E: Env> Request<E> for TierCall {
    type Response = Result<CallResponse, Failure>;

    async fn serve(self, shard: Shard<E>) -> Self::Response {
        let found = shard.find(self.0).ok_or_else(|| shard.absence(self.0))?;
        if self.2 == Replica::Leader && !found.leads() {
            return Err(Failure::NotOwner);
        }
        let position = found.tier().search().tier_offset(self.1).await?;
        Ok(position.map_or(CallResponse::NONE, |(offset, epoch)| found.position(offset, epoch)))
    }
}

struct PartitionCall {
    partition: TopicPartition,
    call: Call,
    argument: i64,
    replica: Replica,
}

impl<E: Env> Request<E> for PartitionCall {
    type Response = Result<CallResponse, Failure>;

    async fn serve(self, shard: Shard<E>) -> Self::Response {
        let Self { partition, call, argument, replica } = self;
        assert_eq!(shard.owner(partition), shard.id(), "a request comes to the partition's shard");
        if call == Call::MoveTo {
            let to = usize::try_from(argument).map_err(|_| Failure::Invalid)?;
            return shard.move_to(partition, to).await.map(|()| CallResponse::NONE);
        }
        let found = shard.find(partition).ok_or_else(|| shard.absence(partition))?;
        refresh_role(&shard, &found);
        // The followers of a new leader report within a round trip, and a client backs off longer.
        while !matches!(call, Call::Earliest | Call::EpochEnd | Call::DeleteRecords)
            && !found.knows_high_watermark()
            && Handovers::of(&shard).since_gain().is_some_and(|it| it < DRAIN_WAIT)
        {
            shard.env().sleep(DRAIN_POLL).await;
        }
        found.serve_call(call, argument, replica).await
    }
}

impl<E: Env> Partition<E> {
    async fn serve_call(
        &self,
        call: Call,
        argument: i64,
        replica: Replica,
    ) -> Result<CallResponse, Failure> {
        let offsets = self.log().offsets();
        let reads_whole_log =
            replica == Replica::Any && !matches!(call, Call::DeleteRecords | Call::EpochEnd);
        let end = match call {
            _ if reads_whole_log => offsets.log_end(),
            Call::LatestStable | Call::StableAtTimestamp | Call::StableMaxTimestamp => {
                offsets.last_stable_offset()
            }
            _ => offsets.high_watermark(),
        };
        match call {
            _ if !reads_whole_log && !self.leads() => Err(Failure::NotOwner),
            // KIP-207: an offset must not go back after an election.
            Call::Latest
            | Call::LatestStable
            | Call::AtTimestamp
            | Call::MaxTimestamp
            | Call::StableAtTimestamp
            | Call::StableMaxTimestamp
                if !reads_whole_log && !self.knows_high_watermark() =>
            {
                Err(Failure::Busy)
            }
            Call::Earliest => {
                let (start, epoch) = self.tier().search().earliest().await?;
                Ok(self.position(start, epoch))
            }
            Call::Latest | Call::LatestStable => Ok(self.position(end, None)),
            Call::AtTimestamp | Call::StableAtTimestamp => {
                Ok(self.found(self.tier().search().offset_for_timestamp(argument, end).await?, end))
            }
            Call::MaxTimestamp | Call::StableMaxTimestamp => {
                Ok(self.found(self.tier().search().max_timestamp_offset().await?, end))
            }
            // The shard's to do.
            Call::MoveTo => Err(Failure::Invalid),
            Call::DeleteRecords => {
                let start = Deletion::new(self).run(argument).await?;
                Ok(CallResponse { offset: start.0, ..CallResponse::NONE })
            }
            Call::EpochEnd => {
                let asked = LeaderEpoch(i32::try_from(argument).unwrap_or(i32::MAX));
                if self.mirroring.is_epoch_end_pending(asked) {
                    return Err(Failure::UnknownLeaderEpoch);
                }
                let end = self.epoch_end(asked);
                Ok(end.map_or(CallResponse::NONE, |(epoch, end)| CallResponse {
                    offset: end.0,
                    timestamp_ms: -1,
                    leader_epoch: epoch.0,
                }))
            }
        }
    }

    /// An offset with its leader epoch, or else the current one.
    fn position(&self, offset: Offset, epoch: Option<LeaderEpoch>) -> CallResponse {
        let leader_epoch = epoch.unwrap_or(self.epoch()).0;
        CallResponse { offset: offset.0, timestamp_ms: -1, leader_epoch }
    }

    fn found(&self, found: Option<Hit>, end: Offset) -> CallResponse {
        found.filter(|(record, _)| record.offset < end).map_or(
            CallResponse::NONE,
            |(record, epoch)| CallResponse {
                timestamp_ms: record.timestamp_ms,
                ..self.position(record.offset, epoch)
            },
        )
    }
}
