//! Partition requests with a fixed-size response, off the hot path: offset lookups by position or
//! time, leader epoch ends, DeleteRecords, and moves between log directories.

pub use crate::shard::messaging::frame::CallCode as Call;
use crate::{
    io::Env,
    shard::{Shard, failure::Failure, partition::Partition, requests::Request},
    types::{LeaderEpoch, Offset, TopicPartition},
};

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

/// The old name of [`CallResponse`].
#[deprecated(note = "renamed to `CallResponse`")]
pub type CallAnswer = CallResponse;

impl CallResponse {
    pub(in crate::shard) const NONE: Self = Self { offset: -1, timestamp_ms: -1, leader_epoch: -1 };
}

impl<E: Env> Shard<E> {
    /// Sends `call` to the owner of `partition`. Each kind of call documents its `argument`.
    pub async fn call(
        &self,
        partition: TopicPartition,
        call: Call,
        argument: i64,
    ) -> Result<CallResponse, Failure> {
        let request = PartitionCall { partition, call, argument };
        self.ask(self.owner(partition), request).await.unwrap_or(Err(Failure::NotOwner))
    }
}

struct PartitionCall {
    partition: TopicPartition,
    call: Call,
    argument: i64,
}

impl<E: Env> Request<E> for PartitionCall {
    type Response = Result<CallResponse, Failure>;

    async fn serve(self, shard: Shard<E>) -> Self::Response {
        let Self { partition, call, argument } = self;
        assert_eq!(shard.owner(partition), shard.id(), "a request comes to the partition's shard");
        if call == Call::MoveTo {
            let to = usize::try_from(argument).map_err(|_| Failure::Invalid)?;
            return shard.move_to(partition, to).await.map(|()| CallResponse::NONE);
        }
        let found = shard.find(partition).ok_or_else(|| shard.absence(partition))?;
        found.serve_call(call, argument).await
    }
}

impl<E: Env> Partition<E> {
    async fn serve_call(&self, call: Call, argument: i64) -> Result<CallResponse, Failure> {
        let offsets = self.log().offsets();
        let at = |offset: Offset| CallResponse {
            offset: offset.0,
            timestamp_ms: -1,
            leader_epoch: self.epoch().0,
        };
        let is_isolated = matches!(call, Call::StableAtTimestamp | Call::StableMaxTimestamp);
        let end = if is_isolated { offsets.last_stable_offset() } else { offsets.high_watermark() };
        match call {
            _ if !self.leads() => Err(Failure::NotOwner),
            // KIP-207: an offset must not go back after an election.
            Call::Latest
            | Call::LatestStable
            | Call::AtTimestamp
            | Call::MaxTimestamp
            | Call::StableAtTimestamp
            | Call::StableMaxTimestamp
            | Call::DeleteRecords
                if !self.knows_high_watermark() =>
            {
                Err(Failure::Busy)
            }
            Call::Earliest => Ok(CallResponse {
                leader_epoch: self.log().epoch_at(offsets.log_start()).unwrap_or(self.epoch()).0,
                ..at(offsets.log_start())
            }),
            Call::Latest => Ok(at(offsets.high_watermark())),
            Call::LatestStable => Ok(at(offsets.last_stable_offset())),
            Call::AtTimestamp | Call::StableAtTimestamp => {
                self.found(self.log().offset_for_timestamp(argument, end).await, end)
            }
            Call::MaxTimestamp | Call::StableMaxTimestamp => {
                self.found(self.log().max_timestamp_offset().await, end)
            }
            // The shard's to do.
            Call::MoveTo => Err(Failure::Invalid),
            Call::DeleteRecords => self.delete_records(argument).await,
            Call::EpochEnd => {
                let asked = LeaderEpoch(i32::try_from(argument).unwrap_or(i32::MAX));
                if self.is_epoch_end_pending(asked) {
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

    fn found(
        &self,
        found: crate::error::Result<Option<crate::batch::TimestampedOffset>>,
        end: Offset,
    ) -> Result<CallResponse, Failure> {
        let Some(found) = found.map_err(|error| Failure::from(error.kind()))? else {
            return Ok(CallResponse::NONE);
        };
        if found.offset >= end {
            return Ok(CallResponse::NONE);
        }
        Ok(CallResponse {
            offset: found.offset.0,
            timestamp_ms: found.timestamp_ms,
            leader_epoch: self.log().epoch_at(found.offset).unwrap_or(self.epoch()).0,
        })
    }

    async fn delete_records(&self, argument: i64) -> Result<CallResponse, Failure> {
        let high_watermark = self.log().offsets().high_watermark();
        let to = if argument == -1 { high_watermark } else { Offset(argument) };
        if to < Offset(0) || to > high_watermark {
            return Err(Failure::OffsetOutOfRange);
        }
        let change = self.append_pause.change().await;
        // The handler's image was older. It refuses the client's retry with the real reason.
        if self.mirror_state().is_frozen() {
            return Err(Failure::NotOwner);
        }
        let start = self.log().delete_records(to).await.map_err(|e| Failure::from(e.kind()))?;
        drop(change);
        self.deleted_everywhere(start).await?;
        Ok(CallResponse { offset: start.0, ..CallResponse::NONE })
    }
}
