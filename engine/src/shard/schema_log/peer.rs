//! The calls of the schema registry and the audit log between nodes. docs/design/format-peer.md has
//! their bytes.

use std::sync::Arc;

use super::Chunk;
use crate::{
    coordination::record::{Reader, RecordError, Writer},
    types::{LeaderEpoch, Offset, ProducerId, TopicId, TopicPartition},
};

const READ: i16 = 8;
const APPEND: i16 = 9;
const BARRIER: i16 = 10;
const MEMBERS: i16 = 11;
const AUDIT: i16 = 12;

/// A request to the leader of `target`.
pub(in crate::shard) struct SchemaCall {
    pub(super) target: TopicPartition,
    pub(super) ask: Ask,
}

pub(super) enum Ask {
    /// The record before `offset` has the leader epoch `last_epoch`, which may be -1.
    Read {
        offset: Offset,
        last_epoch: LeaderEpoch,
        /// The leader holds it until the partition changes. It is not sent to another node.
        token: Option<Arc<()>>,
    },
    /// The writer has read up to `end`, from the leader of `epoch`.
    Append {
        end: Offset,
        epoch: LeaderEpoch,
        batch: Vec<u8>,
    },
    Barrier,
    /// Asks a group coordinator whether another registry runs.
    Members,
    /// Appends to the audit log. After a failure, the same events may be in the log already.
    Audit {
        is_retry: bool,
        batch: Vec<u8>,
    },
}

impl SchemaCall {
    pub(super) fn encode(&self) -> Vec<u8> {
        let mut out = Writer::new(match self.ask {
            Ask::Read { .. } => READ,
            Ask::Append { .. } => APPEND,
            Ask::Barrier => BARRIER,
            Ask::Members => MEMBERS,
            Ask::Audit { .. } => AUDIT,
        });
        out.partition(self.target);
        match &self.ask {
            Ask::Read { offset, last_epoch, .. } => {
                out.i64(offset.0);
                out.i32(last_epoch.0);
            }
            Ask::Append { end, epoch, batch } => {
                out.i64(end.0);
                out.i32(epoch.0);
                out.bytes(batch);
            }
            Ask::Audit { is_retry, batch } => {
                out.i8((*is_retry).into());
                out.bytes(batch);
            }
            Ask::Barrier | Ask::Members => {}
        }
        out.finish()
    }

    pub(in crate::shard) fn decode(bytes: &[u8]) -> Result<Self, RecordError> {
        let mut from = Reader::new(bytes);
        let kind = from.i16()?;
        let target = from.partition()?;
        let ask = match kind {
            READ => Ask::Read {
                offset: Offset(from.i64()?),
                last_epoch: LeaderEpoch(from.i32()?),
                token: None,
            },
            APPEND => Ask::Append {
                end: Offset(from.i64()?),
                epoch: LeaderEpoch(from.i32()?),
                batch: from.bytes()?.to_vec(),
            },
            BARRIER => Ask::Barrier,
            MEMBERS => Ask::Members,
            AUDIT => Ask::Audit { is_retry: from.i8()? != 0, batch: from.bytes()?.to_vec() },
            _ => return Err(RecordError),
        };
        Ok(Self { target, ask })
    }
}

impl Chunk {
    pub(super) fn encode(&self) -> Vec<u8> {
        let mut out = Writer::new(READ);
        out.i32(self.leader_epoch.0);
        out.i32(self.epoch_of_loss.0);
        out.i8(self.is_open.into());
        out.i8(self.has_diverged.into());
        out.i64(self.from.0);
        out.i64(self.end.0);
        out.count(self.aborted.len());
        for (producer, first) in &self.aborted {
            out.i64(producer.0);
            out.i64(first.0);
        }
        out.bytes(&self.batches);
        out.finish()
    }

    pub(super) fn decode(topic: TopicId, bytes: &[u8]) -> Result<Self, RecordError> {
        let mut from = Reader::new(bytes);
        if from.i16()? != READ {
            return Err(RecordError);
        }
        let mut chunk = Self {
            topic,
            leader_epoch: LeaderEpoch(from.i32()?),
            epoch_of_loss: LeaderEpoch(from.i32()?),
            is_open: from.i8()? != 0,
            has_diverged: from.i8()? != 0,
            from: Offset(from.i64()?),
            end: Offset(from.i64()?),
            ..Self::default()
        };
        for _ in 0..from.count()? {
            chunk.aborted.push((ProducerId(from.i64()?), Offset(from.i64()?)));
        }
        chunk.batches = from.bytes()?.to_vec();
        Ok(chunk)
    }
}
