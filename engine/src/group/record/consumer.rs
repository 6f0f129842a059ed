//! Records of groups of the consumer protocol (KIP-848): key kinds 3 to 8 and 16, as Apache Kafka
//! 4.2 writes them.
//!
//! A group is many records here: its epoch, what each member says of itself, what each is to have
//! and what it has, and which topics each regular expression stands for.

use std::collections::{BTreeMap, BTreeSet};

use crate::{
    coordination::record::{Reader, Record, RecordError, Writer},
    group::{assignor::Assignment, values::Opaque},
    types::TopicId,
};

/// Kinds of keys.
const EPOCH: i16 = 3;
const PARTITIONS: i16 = 4;
const MEMBER: i16 = 5;
const TARGET_EPOCH: i16 = 6;
const TARGET: i16 = 7;
const CURRENT: i16 = 8;
const EXPRESSION: i16 = 16;

/// What one record says of its group; `None` takes back what was said before.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Part {
    /// The group itself.
    Epoch(Option<Epoch>),
    /// What the group's topics were like: written up to Kafka 4.0 and of no use since.
    Partitions(Option<()>),
    /// What a member says of itself.
    Member(String, Option<Profile>),
    /// The epoch that the targets are of.
    TargetEpoch(Option<i32>),
    /// What a member is to have.
    Target(String, Option<Assignment>),
    /// What a member has.
    Current(String, Option<Standing>),
    /// What a regular expression stands for.
    Expression(String, Option<Matches>),
}

impl Part {
    /// Whether it says something, and takes nothing back.
    pub(crate) fn is_said(&self) -> bool {
        match self {
            Self::Epoch(value) => value.is_some(),
            Self::Partitions(value) => value.is_some(),
            Self::Member(_, value) => value.is_some(),
            Self::TargetEpoch(value) => value.is_some(),
            Self::Target(_, value) => value.is_some(),
            Self::Current(_, value) => value.is_some(),
            Self::Expression(_, value) => value.is_some(),
        }
    }
}

/// A group's epoch.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Epoch {
    /// Grows with each change of members, subscriptions or topics.
    pub(crate) epoch: i32,
    /// Of the topics that were subscribed to: see [`crate::group::Topics`].
    pub(crate) metadata_hash: i64,
}

/// What a member says of itself.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Profile {
    /// Its instance id, if static.
    pub instance_id: Option<String>,
    /// `client.rack`.
    pub rack_id: Option<String>,
    /// `client.id`.
    pub client_id: String,
    /// Where it is.
    pub client_host: String,
    /// Names of the topics that it reads.
    pub topics: BTreeSet<String>,
    /// The regular expression for further ones; empty for none.
    pub expression: String,
    /// How long it may take to give up partitions, in ms; -1 where it never said.
    pub rebalance_timeout_ms: i32,
    /// The assignor that it asks for.
    pub assignor: Option<String>,
    /// Of a member that speaks the classic protocol.
    pub classic: Option<Classic>,
}

/// What a member of the classic protocol says in a group of the consumer protocol.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Classic {
    /// `session.timeout.ms`.
    pub(crate) session_timeout_ms: i32,
    /// The protocols that it speaks, best first, each with its metadata.
    pub(crate) protocols: Vec<(String, Opaque)>,
}

/// How far a member has followed its group.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Standing {
    /// The epoch that it is told, 0 for one that has just come, or -2 for a static member that is
    /// away for a while.
    pub(crate) epoch: i32,
    /// The epoch before, with which it comes again where it missed the answer.
    pub(crate) previous_epoch: i32,
    /// What it waits for.
    pub(crate) phase: Phase,
    /// The partitions that it may read.
    pub(crate) assigned: Assignment,
    /// Those that it is to give up, and owns until it says that it has.
    pub(crate) revoking: Assignment,
}

/// What a member waits for; the numbers are Kafka's.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(crate) enum Phase {
    /// Nothing.
    #[default]
    Stable,
    /// It is to give up partitions.
    Unrevoked,
    /// Others are to give up partitions that it will have.
    Unreleased,
}

/// The topics that a regular expression stands for.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Matches {
    /// Their names.
    pub(crate) topics: BTreeSet<String>,
    /// The version of the topics that were looked at.
    pub(crate) version: i64,
    /// When they were, in ms since the Unix epoch.
    pub(crate) timestamp_ms: i64,
}

/// The record that says `part` of a group.
pub(crate) fn record(group: &str, part: &Part) -> Record {
    let (kind, name, value) = match part {
        Part::Epoch(epoch) => (EPOCH, None, epoch.as_ref().map(epoch_value)),
        Part::Partitions(topics) => (PARTITIONS, None, topics.map(|()| no_partitions())),
        Part::Member(id, profile) => (MEMBER, Some(id), profile.as_ref().map(profile_value)),
        Part::TargetEpoch(epoch) => (TARGET_EPOCH, None, epoch.map(target_epoch_value)),
        Part::Target(id, target) => (TARGET, Some(id), target.as_ref().map(target_value)),
        Part::Current(id, standing) => (CURRENT, Some(id), standing.as_ref().map(standing_value)),
        Part::Expression(text, matches) => {
            (EXPRESSION, Some(text), matches.as_ref().map(matches_value))
        }
    };
    let mut key = Writer::new(kind);
    key.string(group);
    if let Some(name) = name {
        key.string(name);
    }
    Record { key: key.finish(), value }
}

fn epoch_value(epoch: &Epoch) -> Vec<u8> {
    let mut value = Writer::flexible();
    value.i32(epoch.epoch);
    match epoch.metadata_hash {
        0 => value.no_tags(),
        hash => value.only_tag(|field| field.i64(hash)),
    }
    value.finish()
}

fn no_partitions() -> Vec<u8> {
    let mut value = Writer::flexible();
    value.count(0);
    value.no_tags();
    value.finish()
}

pub(in crate::group) fn target_epoch_value(epoch: i32) -> Vec<u8> {
    let mut value = Writer::flexible();
    value.i32(epoch);
    value.no_tags();
    value.finish()
}

fn profile_value(profile: &Profile) -> Vec<u8> {
    let mut value = Writer::flexible();
    value.nullable_string(profile.instance_id.as_deref());
    value.nullable_string(profile.rack_id.as_deref());
    value.string(&profile.client_id);
    value.string(&profile.client_host);
    value.count(profile.topics.len());
    profile.topics.iter().for_each(|topic| value.string(topic));
    value.string(&profile.expression);
    value.i32(profile.rebalance_timeout_ms);
    value.nullable_string(profile.assignor.as_deref());
    let Some(classic) = &profile.classic else {
        value.no_tags();
        return value.finish();
    };
    value.only_tag(|field| {
        // A struct that may be null begins with whether it is there.
        field.i8(1);
        field.i32(classic.session_timeout_ms);
        field.count(classic.protocols.len());
        for (name, metadata) in &classic.protocols {
            field.string(name);
            field.bytes(metadata);
            field.no_tags();
        }
        field.no_tags();
    });
    value.finish()
}

pub(in crate::group) fn target_value(target: &Assignment) -> Vec<u8> {
    let mut value = Writer::flexible();
    write_assignment(&mut value, target);
    value.no_tags();
    value.finish()
}

fn standing_value(standing: &Standing) -> Vec<u8> {
    let mut value = Writer::flexible();
    value.i32(standing.epoch);
    value.i32(standing.previous_epoch);
    value.i8(match standing.phase {
        Phase::Stable => 0,
        Phase::Unrevoked => 1,
        Phase::Unreleased => 2,
    });
    write_assignment(&mut value, &standing.assigned);
    write_assignment(&mut value, &standing.revoking);
    value.no_tags();
    value.finish()
}

fn matches_value(matches: &Matches) -> Vec<u8> {
    let mut value = Writer::flexible();
    value.count(matches.topics.len());
    matches.topics.iter().for_each(|topic| value.string(topic));
    value.i64(matches.version);
    value.i64(matches.timestamp_ms);
    value.no_tags();
    value.finish()
}

pub(in crate::group) fn write_assignment(value: &mut Writer, assignment: &Assignment) {
    value.count(assignment.len());
    for (topic, partitions) in assignment {
        value.id(*topic);
        value.count(partitions.len());
        partitions.iter().for_each(|partition| value.i32(*partition));
        value.no_tags();
    }
}

/// What a record with a key of this `kind` says, and of which group; `None` for other kinds.
pub(super) fn parse(
    kind: i16,
    key: &mut Reader<'_>,
    value: Option<&[u8]>,
) -> Result<Option<(String, Part)>, RecordError> {
    if !matches!(kind, EPOCH..=CURRENT | EXPRESSION) {
        return Ok(None);
    }
    let group = key.string()?.to_owned();
    let mut value = value.map(Reader::new);
    if let Some(value) = &mut value {
        value.flexible_version()?;
    }
    let mut name = || key.string().map(str::to_owned);
    let part = match kind {
        EPOCH => Part::Epoch(value.map(parse_epoch).transpose()?),
        PARTITIONS => Part::Partitions(value.map(drop)),
        MEMBER => Part::Member(name()?, value.map(parse_profile).transpose()?),
        TARGET_EPOCH => Part::TargetEpoch(whole(value, Reader::i32)?),
        TARGET => Part::Target(name()?, whole(value, parse_assignment)?),
        CURRENT => Part::Current(name()?, whole(value, parse_standing)?),
        _ => Part::Expression(name()?, whole(value, parse_matches)?),
    };
    Ok(Some((group, part)))
}

/// A value with the tagged fields at its end, of which none is known.
pub(in crate::group) fn whole<'a, T>(
    value: Option<Reader<'a>>,
    parse: impl FnOnce(&mut Reader<'a>) -> Result<T, RecordError>,
) -> Result<Option<T>, RecordError> {
    let Some(mut value) = value else { return Ok(None) };
    let parsed = parse(&mut value)?;
    value.tags()?;
    Ok(Some(parsed))
}

fn parse_epoch(mut value: Reader<'_>) -> Result<Epoch, RecordError> {
    let epoch = value.i32()?;
    let metadata_hash = value.tags()?.map(|mut field| field.i64()).transpose()?.unwrap_or(0);
    Ok(Epoch { epoch, metadata_hash })
}

fn parse_profile(mut value: Reader<'_>) -> Result<Profile, RecordError> {
    let owned = |text: Option<&str>| text.map(str::to_owned);
    Ok(Profile {
        instance_id: owned(value.nullable_string()?),
        rack_id: owned(value.nullable_string()?),
        client_id: value.string()?.to_owned(),
        client_host: value.string()?.to_owned(),
        topics: parse_names(&mut value)?,
        expression: value.nullable_string()?.unwrap_or_default().to_owned(),
        rebalance_timeout_ms: value.i32()?,
        assignor: owned(value.nullable_string()?),
        classic: value.tags()?.map(parse_classic).transpose()?.flatten(),
    })
}

fn parse_classic(mut field: Reader<'_>) -> Result<Option<Classic>, RecordError> {
    if field.i8()? < 0 {
        return Ok(None);
    }
    let session_timeout_ms = field.i32()?;
    let mut protocols = Vec::new();
    for _ in 0..field.count()? {
        protocols.push((field.string()?.to_owned(), field.bytes()?.into()));
        field.tags()?;
    }
    Ok(Some(Classic { session_timeout_ms, protocols }))
}

pub(in crate::group) fn parse_names(
    value: &mut Reader<'_>,
) -> Result<BTreeSet<String>, RecordError> {
    (0..value.count()?).map(|_| value.string().map(str::to_owned)).collect()
}

fn parse_standing(value: &mut Reader<'_>) -> Result<Standing, RecordError> {
    Ok(Standing {
        epoch: value.i32()?,
        previous_epoch: value.i32()?,
        phase: match value.i8()? {
            0 => Phase::Stable,
            1 => Phase::Unrevoked,
            // Of a later version too: whatever it waited for, it goes on towards its target.
            _ => Phase::Unreleased,
        },
        assigned: parse_assignment(value)?,
        revoking: parse_assignment(value)?,
    })
}

fn parse_matches(value: &mut Reader<'_>) -> Result<Matches, RecordError> {
    let topics = parse_names(value)?;
    Ok(Matches { topics, version: value.i64()?, timestamp_ms: value.i64()? })
}

pub(in crate::group) fn parse_assignment(
    value: &mut Reader<'_>,
) -> Result<Assignment, RecordError> {
    let mut assignment: BTreeMap<TopicId, BTreeSet<i32>> = BTreeMap::new();
    for _ in 0..value.count()? {
        let topic = value.id()?;
        let partitions: BTreeSet<i32> =
            (0..value.count()?).map(|_| value.i32()).collect::<Result<_, _>>()?;
        value.tags()?;
        if !partitions.is_empty() {
            assignment.insert(topic, partitions);
        }
    }
    Ok(assignment)
}
