//! The records of `__consumer_offsets`, byte for byte as Apache Kafka writes them, since monitoring
//! tools read them: committed offsets (key kinds 0 and 1), groups of the classic protocol (kind 2)
//! and those of the consumer protocol ([`consumer`]).
//!
//! Owns the bytes. What else Kafka keeps there (groups of other protocols) is passed over. A
//! damaged record is an error and never a panic; no count in it allocates.

pub mod consumer;
#[cfg(test)]
mod tests;

use std::sync::Arc;

use super::values::{Committed, Opaque};
use crate::coordination::record::{Reader, Writer};
pub use crate::coordination::record::{Record, RecordError};

/// The versions that are written: what Kafka writes, and the newest that all tools know.
const OFFSET_VERSION: i16 = 3;
const GROUP_VERSION: i16 = 3;

/// Of an offset with a time of its own at which it expires.
const EXPIRING_OFFSET_VERSION: i16 = 1;

/// What a record says.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Stored {
    /// The offset of a group for a partition; `None` once it is deleted.
    Offset {
        /// The group's id.
        group: String,
        /// The topic's name.
        topic: Arc<str>,
        /// The partition's index.
        partition: i32,
        /// What was committed.
        value: Option<StoredOffset>,
    },
    /// A group; `None` once it is deleted.
    Group {
        /// The group's id.
        group: String,
        /// Its generation.
        value: Option<StoredGroup>,
    },
    /// Something of a group of the consumer protocol.
    Consumer {
        /// The group's id.
        group: String,
        /// What of it.
        part: consumer::Part,
    },
    /// A record of a share or streams group, or of an unknown type.
    Other,
}

/// A committed offset with its times.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct StoredOffset {
    /// The next offset to read.
    pub offset: i64,
    /// Leader epoch, or -1.
    pub leader_epoch: i32,
    /// The committer's own text.
    pub metadata: Arc<str>,
    /// When it was committed, in ms since the Unix epoch.
    pub commit_timestamp_ms: i64,
    /// When it expires whatever the broker's settings say, or -1.
    pub expire_timestamp_ms: i64,
}

/// A generation of a group.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct StoredGroup {
    /// What kind of group it is.
    pub(crate) protocol_type: String,
    /// Number of the generation.
    pub(crate) generation: i32,
    /// The protocol in use.
    pub(crate) protocol: Option<String>,
    /// Member id of the leader.
    pub(crate) leader: Option<String>,
    /// Since when it is in its state, in ms since the Unix epoch, or -1.
    pub(crate) state_timestamp_ms: i64,
    /// Its members.
    pub(crate) members: Vec<StoredMember>,
}

/// A member with its part of the assignment.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct StoredMember {
    /// Its member id.
    pub(crate) member_id: String,
    /// Its instance id, if static.
    pub(crate) instance_id: Option<String>,
    /// `client.id`.
    pub(crate) client_id: String,
    /// Where it is.
    pub(crate) client_host: String,
    /// How long it may take to join, in ms.
    pub(crate) rebalance_timeout_ms: i32,
    /// `session.timeout.ms`.
    pub(crate) session_timeout_ms: i32,
    /// Its metadata for the protocol in use.
    pub(crate) subscription: Opaque,
    /// Its part.
    pub(crate) assignment: Opaque,
}

/// The record of an offset committed at `commit_timestamp_ms`, which expires at
/// `expire_timestamp_ms` unless that is -1.
pub(crate) fn offset(
    group: &str,
    committed: &Committed,
    commit_timestamp_ms: i64,
    expire_timestamp_ms: i64,
) -> Record {
    let is_expiring = expire_timestamp_ms != -1;
    let version = if is_expiring { EXPIRING_OFFSET_VERSION } else { OFFSET_VERSION };
    let mut value = Writer::new(version);
    value.i64(committed.offset);
    if !is_expiring {
        value.i32(committed.leader_epoch);
    }
    value.string(&committed.metadata);
    value.i64(commit_timestamp_ms);
    if is_expiring {
        value.i64(expire_timestamp_ms);
    }
    let key = offset_key(group, &committed.topic, committed.partition);
    Record { key, value: Some(value.finish()) }
}

/// The record that takes back a committed offset.
pub(crate) fn offset_deleted(group: &str, topic: &str, partition: i32) -> Record {
    Record { key: offset_key(group, topic, partition), value: None }
}

fn offset_key(group: &str, topic: &str, partition: i32) -> Vec<u8> {
    let mut key = Writer::new(1);
    key.string(group);
    key.string(topic);
    key.i32(partition);
    key.finish()
}

/// The record of a group's generation.
pub(crate) fn group(id: &str, stored: &StoredGroup) -> Record {
    let mut value = Writer::new(GROUP_VERSION);
    value.string(&stored.protocol_type);
    value.i32(stored.generation);
    value.nullable_string(stored.protocol.as_deref());
    value.nullable_string(stored.leader.as_deref());
    value.i64(stored.state_timestamp_ms);
    value.count(stored.members.len());
    for member in &stored.members {
        value.string(&member.member_id);
        value.nullable_string(member.instance_id.as_deref());
        value.string(&member.client_id);
        value.string(&member.client_host);
        value.i32(member.rebalance_timeout_ms);
        value.i32(member.session_timeout_ms);
        value.bytes(&member.subscription);
        value.bytes(&member.assignment);
    }
    Record { key: group_key(id), value: Some(value.finish()) }
}

/// The record that takes back a group.
pub(crate) fn group_deleted(id: &str) -> Record {
    Record { key: group_key(id), value: None }
}

fn group_key(id: &str) -> Vec<u8> {
    let mut key = Writer::new(2);
    key.string(id);
    key.finish()
}

/// What the record with this key and value says.
///
/// # Errors
/// The key, or a value of a known kind, is not what Kafka writes.
pub fn parse(key: &[u8], value: Option<&[u8]>) -> Result<Stored, RecordError> {
    let mut key = Reader::new(key);
    let kind = key.i16()?;
    match kind {
        0 | 1 => {
            let group = key.string()?.to_owned();
            let topic = key.string()?.into();
            let partition = key.i32()?;
            let value = value.map(parse_offset).transpose()?;
            Ok(Stored::Offset { group, topic, partition, value })
        }
        2 => {
            let group = key.string()?.to_owned();
            Ok(Stored::Group { group, value: value.map(parse_group).transpose()? })
        }
        _ => match consumer::parse(kind, &mut key, value)? {
            Some((group, part)) => Ok(Stored::Consumer { group, part }),
            None => Ok(Stored::Other),
        },
    }
}

fn parse_offset(value: &[u8]) -> Result<StoredOffset, RecordError> {
    let mut value = Reader::new(value);
    let version = value.version()?;
    let offset = value.i64()?;
    let leader_epoch = if version >= 3 { value.i32()? } else { -1 };
    let metadata = value.string()?.into();
    let commit_timestamp_ms = value.i64()?;
    let expire_timestamp_ms = if version == 1 { value.i64()? } else { -1 };
    Ok(StoredOffset { offset, leader_epoch, metadata, commit_timestamp_ms, expire_timestamp_ms })
}

fn parse_group(value: &[u8]) -> Result<StoredGroup, RecordError> {
    let mut value = Reader::new(value);
    let version = value.version()?;
    let protocol_type = value.string()?.to_owned();
    let generation = value.i32()?;
    let protocol = value.nullable_string()?.map(str::to_owned);
    let leader = value.nullable_string()?.map(str::to_owned);
    let state_timestamp_ms = if version >= 2 { value.i64()? } else { -1 };
    let mut members = Vec::new();
    for _ in 0..value.count()? {
        members.push(parse_member(&mut value, version)?);
    }
    Ok(StoredGroup { protocol_type, generation, protocol, leader, state_timestamp_ms, members })
}

fn parse_member(value: &mut Reader<'_>, version: i16) -> Result<StoredMember, RecordError> {
    let member_id = value.string()?.to_owned();
    let instance_id = if version >= 3 { value.nullable_string()?.map(str::to_owned) } else { None };
    let client_id = value.string()?.to_owned();
    let client_host = value.string()?.to_owned();
    let rebalance_timeout_ms = if version >= 1 { Some(value.i32()?) } else { None };
    let session_timeout_ms = value.i32()?;
    let subscription = value.bytes()?.into();
    let assignment = value.bytes()?.into();
    value.tags()?;
    Ok(StoredMember {
        member_id,
        instance_id,
        client_id,
        client_host,
        rebalance_timeout_ms: rebalance_timeout_ms.unwrap_or(session_timeout_ms),
        session_timeout_ms,
        subscription,
        assignment,
    })
}
