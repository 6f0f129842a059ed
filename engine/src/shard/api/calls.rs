//! Partition requests with a fixed-size response, off the hot path: offset lookups by position or
//! time, leader epoch ends, DeleteRecords, and moves between log directories.

pub use crate::shard::messaging::frame::CallCode as Call;
use crate::{
    io::{Env, buf::Chain},
    shard::{
        PendingRequest, Shard,
        failure::Failure,
        key_of,
        messaging::frame::{CallResultCode, Header},
        partition::Partition,
        sync::join::Join,
    },
    types::{LeaderEpoch, Offset, ShardId, TopicPartition},
};

/// An answer: where, when, and under which leader; -1 for what does not apply.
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
    const NONE: Self = Self { offset: -1, timestamp_ms: -1, leader_epoch: -1 };
}

impl<E: Env> Shard<E> {
    /// Asks the owner of `partition`; what `argument` means is the call's to say.
    pub async fn call(
        &self,
        partition: TopicPartition,
        call: Call,
        argument: i64,
    ) -> Result<CallResponse, Failure> {
        let owner = self.owner(partition);
        if owner == self.id() {
            return self.answer(partition, call, argument).await;
        }
        let join = Join::new(1);
        let token =
            self.inner.pending_requests.borrow_mut().insert(PendingRequest::Call(join.slot(0)));
        let partition = key_of(partition);
        self.send_request(
            owner,
            token,
            &Header::Call { token, partition, call, argument },
            Chain::new(),
        )
        .await;
        join.wait().await.pop().flatten().unwrap_or(Err(Failure::NotOwner))
    }

    async fn answer(
        &self,
        partition: TopicPartition,
        call: Call,
        argument: i64,
    ) -> Result<CallResponse, Failure> {
        if call == Call::MoveTo {
            let to = usize::try_from(argument).map_err(|_| Failure::Invalid)?;
            return self.move_to(partition, to).await.map(|()| CallResponse::NONE);
        }
        let found = self.find(partition).ok_or_else(|| self.absence(partition))?;
        found.answer_call(call, argument).await
    }

    pub(in crate::shard) fn answer_call(
        &self,
        to: ShardId,
        token: u64,
        partition: TopicPartition,
        call: Call,
        argument: i64,
    ) {
        let shard = self.clone();
        self.inner.env.spawn(async move {
            let answer = shard.answer(partition, call, argument).await;
            let failure = Failure::code_of(&answer);
            let answer = answer.unwrap_or(CallResponse::NONE);
            let result = CallResultCode {
                failure,
                offset: answer.offset,
                timestamp_ms: answer.timestamp_ms,
                leader_epoch: answer.leader_epoch,
            };
            shard.post(to, &Header::CallDone { token, result }, Chain::new());
        });
    }

    pub(in crate::shard) fn call_done(&self, token: u64, result: CallResultCode) {
        if let Some(PendingRequest::Call(slot)) =
            self.inner.pending_requests.borrow_mut().take(token)
        {
            slot.fulfil(match Failure::from_code(result.failure) {
                Some(failure) => Err(failure),
                None => Ok(CallResponse {
                    offset: result.offset,
                    timestamp_ms: result.timestamp_ms,
                    leader_epoch: result.leader_epoch,
                }),
            });
        }
    }
}

impl<E: Env> Partition<E> {
    async fn answer_call(&self, call: Call, argument: i64) -> Result<CallResponse, Failure> {
        let marks = self.log().offsets();
        let at = |offset: Offset| CallResponse {
            offset: offset.0,
            timestamp_ms: -1,
            leader_epoch: self.epoch().0,
        };
        let is_isolated = matches!(call, Call::StableAtTimestamp | Call::StableMaxTimestamp);
        let end = if is_isolated { marks.last_stable_offset() } else { marks.high_watermark() };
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
                leader_epoch: self.log().epoch_at(marks.log_start()).unwrap_or(self.epoch()).0,
                ..at(marks.log_start())
            }),
            Call::Latest => Ok(at(marks.high_watermark())),
            Call::LatestStable => Ok(at(marks.last_stable_offset())),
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
        let start = self.log().delete_records(to).await.map_err(|e| Failure::from(e.kind()))?;
        drop(change);
        self.deleted_everywhere(start).await?;
        Ok(CallResponse { offset: start.0, ..CallResponse::NONE })
    }
}
