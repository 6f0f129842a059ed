//! Appends batches with their offsets to a Millrace broker. Several requests may be in flight.

use std::{ops::Range, time::Duration};

use millrace_base::{io::buf::Chain, types::LeaderEpoch};

use super::{Connection, Leader, missing_partition};
use crate::{
    error::{ClientError, Result},
    wire::{
        ErrorCode,
        mirror::{AppendPartition, AppendRequest, AppendResult},
    },
};

/// One partition's part of an append request.
#[derive(Debug)]
pub struct Append(AppendPartition);

impl Append {
    /// An entry that only asks for the log end. `first_epoch` is that of the topic's mirror.
    #[must_use]
    pub fn new(leader: &Leader, first_epoch: LeaderEpoch) -> Self {
        Self(AppendPartition {
            topic_id: leader.topic_id,
            partition: leader.partition,
            first_epoch: first_epoch.0,
            source_start: -1,
            source_end: -1,
            is_stopped: false,
            records: Chain::new(),
        })
    }

    /// Adds whole batches without gaps. The broker deletes the records below `source`.
    #[must_use]
    pub fn with(self, records: Chain, source: Range<i64>) -> Self {
        Self(AppendPartition {
            records,
            source_start: source.start,
            source_end: source.end,
            ..self.0
        })
    }

    /// Tells the broker's metrics that the mirror has stopped this partition.
    #[must_use]
    pub fn stopped(self) -> Self {
        Self(AppendPartition { is_stopped: true, ..self.0 })
    }
}

/// The result of an [`Append`].
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Appended {
    /// All offsets below this one are committed.
    Committed(i64),
    /// A batch did not start at the log end, or the topic is not being copied.
    Outdated,
    /// A batch is corrupt, for this reason.
    Corrupt(String),
    /// A batch is invalid or exceeds a limit of the broker, for this reason.
    Rejected(String),
}

/// An append request whose response has not been received.
#[derive(Debug)]
pub struct SentAppend {
    id: i32,
    version: i16,
    count: usize,
}

impl Connection {
    /// Sends an append request. The broker waits for the commits for at most `timeout`.
    ///
    /// # Errors
    /// If the connection fails.
    pub fn send_append(&mut self, entries: Vec<Append>, timeout: Duration) -> Result<SentAppend> {
        let request = AppendRequest {
            timeout_ms: timeout.min(self.timeout / 2).as_millis().try_into().unwrap_or(i32::MAX),
            partitions: entries.into_iter().map(|it| it.0).collect(),
        };
        let (id, version) = self.link.send(&request, i16::MAX)?;
        Ok(SentAppend { id, version, count: request.partitions.len() })
    }

    /// Receives the response. After a partition's error, some of its batches may be appended.
    ///
    /// # Errors
    /// If the connection fails.
    pub fn receive_append(&mut self, sent: SentAppend) -> Result<Vec<Result<Appended>>> {
        let frame = self.link.receive(sent.id, self.deadline())?;
        let response = self.link.read::<AppendRequest>(&frame, sent.version)?;
        if response.partitions.len() != sent.count {
            return Err(missing_partition());
        }
        Ok(response.partitions.into_iter().map(appended).collect())
    }
}

fn appended(result: AppendResult) -> Result<Appended> {
    match result.error_code {
        ErrorCode::None => Ok(Appended::Committed(result.log_end)),
        ErrorCode::OffsetOutOfRange | ErrorCode::PolicyViolation => Ok(Appended::Outdated),
        ErrorCode::CorruptMessage => {
            Ok(Appended::Corrupt(result.error_message.unwrap_or_default()))
        }
        ErrorCode::InvalidRecord => {
            Ok(Appended::Rejected(result.error_message.unwrap_or_default()))
        }
        code => Err(ClientError::refused(code, result.error_message.as_deref())),
    }
}
