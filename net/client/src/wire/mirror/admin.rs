//! The requests that describe and change mirrored topics, and read the ends of their partitions.

use millrace_base::types::{
    Mirror, MirrorChange, MirrorEnd, MirrorSource, MirrorState, TopicId, TopicPartition,
};

use super::value::Value;
use crate::wire::{Cursor, DecodeError, ErrorCode, Sink};

/// A topic that is or was mirrored, or is fenced.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct MirroredTopic {
    /// Its ID in this cluster.
    pub id: TopicId,
    /// Its number of partitions.
    pub partitions: i32,
    /// Its state and source.
    pub mirror: Mirror,
}

/// The outcome of a whole request.
#[derive(Debug, Default)]
pub struct Status {
    pub error_code: ErrorCode,
    pub error_message: Option<String>,
}

#[derive(Debug, Default)]
pub struct DescribeRequest {
    pub timeout_ms: i32,
}

#[derive(Debug, Default)]
pub struct DescribeResponse {
    pub status: Status,
    pub allows_everyone_without_acl: bool,
    pub topics: Vec<(String, MirroredTopic)>,
}

#[derive(Clone, Debug, Default)]
pub struct ChangeRequest {
    pub timeout_ms: i32,
    pub changes: Vec<(String, MirrorChange)>,
}

#[derive(Debug, Default)]
pub struct EndsRequest {
    pub partitions: Vec<TopicPartition>,
}

#[derive(Debug, Default)]
pub struct EndsResponse {
    pub status: Status,
    /// In the order of the request.
    pub ends: Vec<(ErrorCode, MirrorEnd)>,
}

fields!(Status: error_code, error_message);
fields!(DescribeRequest: timeout_ms);
fields!(DescribeResponse: status, allows_everyone_without_acl, topics);
fields!(ChangeRequest: timeout_ms, changes);
fields!(EndsRequest: partitions);
fields!(EndsResponse: status, ends);
fields!(TopicPartition: topic, partition);
fields!(
    MirrorEnd: state, log_start, log_end, is_committed, has_open_transaction, is_compacting,
    shared_producer_id
);
private_api!(DescribeConfigs: DescribeRequest => DescribeResponse);
private_api!(AlterConfigs: ChangeRequest => Status);
private_api!(ListOffsets: EndsRequest => EndsResponse);

impl Value for MirrorState {
    fn put<S: Sink>(&self, out: &mut S) {
        out.string(self.name());
    }

    fn get(cursor: &mut Cursor<'_>) -> Result<Self, DecodeError> {
        Self::of_name(&cursor.string()?).ok_or(DecodeError::Schema)
    }
}

impl Value for MirrorSource {
    fn put<S: Sink>(&self, out: &mut S) {
        self.cluster_id.put(out);
        self.topic_id.put(out);
    }

    fn get(cursor: &mut Cursor<'_>) -> Result<Self, DecodeError> {
        Ok(Self::new(&cursor.string()?, cursor.topic_id()?))
    }
}

impl Value for MirroredTopic {
    fn put<S: Sink>(&self, out: &mut S) {
        (self.id, self.partitions).put(out);
        self.mirror.state.put(out);
        self.mirror.source.put(out);
        self.mirror.first_epoch.put(out);
        self.mirror.ends.put(out);
    }

    fn get(cursor: &mut Cursor<'_>) -> Result<Self, DecodeError> {
        let (id, partitions) = Value::get(cursor)?;
        let mut mirror = Mirror::new(Value::get(cursor)?, Value::get(cursor)?, Value::get(cursor)?);
        mirror.ends = Value::get(cursor)?;
        Ok(Self { id, partitions, mirror })
    }
}

impl Value for MirrorChange {
    fn put<S: Sink>(&self, out: &mut S) {
        match self {
            Self::Create { source, source_epoch, partitions, replication_factor, configs } => {
                out.string("create");
                source.put(out);
                (*source_epoch, *partitions).put(out);
                out.i16(*replication_factor);
                configs.put(out);
            }
            Self::Seal => out.string("seal"),
            Self::Resume => out.string("resume"),
            Self::Open { ends } => {
                out.string("open");
                ends.put(out);
            }
            Self::Fence => out.string("fence"),
            Self::Unfence => out.string("unfence"),
            Self::Attach { source, source_epoch } => {
                out.string("attach");
                source.put(out);
                source_epoch.put(out);
            }
        }
    }

    fn get(cursor: &mut Cursor<'_>) -> Result<Self, DecodeError> {
        Ok(match &*cursor.string()? {
            "create" => Self::Create {
                source: Value::get(cursor)?,
                source_epoch: Value::get(cursor)?,
                partitions: cursor.i32()?,
                replication_factor: cursor.i16()?,
                configs: Value::get(cursor)?,
            },
            "seal" => Self::Seal,
            "resume" => Self::Resume,
            "open" => Self::Open { ends: Value::get(cursor)? },
            "fence" => Self::Fence,
            "unfence" => Self::Unfence,
            "attach" => {
                Self::Attach { source: Value::get(cursor)?, source_epoch: Value::get(cursor)? }
            }
            _ => return Err(DecodeError::Schema),
        })
    }
}
