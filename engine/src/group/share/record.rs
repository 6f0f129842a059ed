//! The records of share groups. Key types 10 to 14 are Kafka's. Kafka keeps the state of
//! share-partitions in another topic, so that key type is private. docs/design/format.md has the
//! bytes.

use super::{EpochStarts, Snapshot, Token, call::Profile};
use crate::{
    coordination::record::{Reader, Record, RecordError, Writer},
    group::{
        assignor::Assignment,
        members::{Member, Members, Progress, Protocol, Replayed},
        memory::names_bytes,
        record::consumer::{
            Epoch, parse_assignment, parse_names, target_epoch_value, target_value, whole,
            write_assignment,
        },
    },
    types::{LeaderEpoch, Offset, TopicId, TopicPartition},
};

const MEMBER: i16 = 10;
const EPOCH: i16 = 11;
const TARGET_EPOCH: i16 = 12;
const TARGET: i16 = 13;
const CURRENT: i16 = 14;
const STATE: i16 = 10_000;

/// What one record says of its group. `None` is a tombstone.
#[derive(Debug)]
pub(in crate::group) enum Part {
    Epoch(Option<Epoch>),
    Members(Replayed<Share>),
    State(TopicPartition, Option<StoredState>),
}

/// The record of a share-partition.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(in crate::group) struct StoredState {
    /// The leader epoch in which it was last opened or reset.
    pub(super) leader_epoch: LeaderEpoch,
    /// `None` after a reset.
    pub(super) token: Option<Token>,
    /// The number of the last Save with this token.
    pub(super) number: u64,
    pub(super) snapshot: Option<Snapshot>,
    /// The epochs of that leader's log, of which a reset knows none. `None` if release 0.3.0 has
    /// stored it, or a mirror was copying the partition.
    pub(super) epochs: Option<EpochStarts>,
}

/// The protocol of share groups.
#[derive(Clone, Debug)]
pub(in crate::group) struct Share;

impl Protocol for Share {
    type Key = TopicId;
    type Profile = Profile;
    type Local = ();

    fn profile_record(group: &str, id: &str, profile: Option<&Profile>) -> Record {
        let value = value_of(profile, |profile, out| {
            out.nullable_string(profile.rack_id.as_deref());
            out.string(&profile.client_id);
            out.string(&profile.client_host);
            out.count(profile.topics.len());
            profile.topics.iter().for_each(|topic| out.string(topic));
        });
        Record { key: key(MEMBER, &[group, id]).finish(), value }
    }

    fn progress_record(group: &str, id: &str, member: Option<&Member<Self>>) -> Record {
        let value = value_of(member.map(Member::progress), |progress, out| {
            out.i32(progress.epoch);
            out.i32(progress.previous_epoch);
            // The member's state is always "stable".
            out.i8(0);
            write_assignment(out, &progress.assigned);
        });
        Record { key: key(CURRENT, &[group, id]).finish(), value }
    }

    fn target_record(group: &str, id: &str, target: Option<&Assignment>) -> Record {
        Record { key: key(TARGET, &[group, id]).finish(), value: target.map(target_value) }
    }

    fn target_epoch_record(group: &str, epoch: Option<i32>) -> Record {
        Record { key: key(TARGET_EPOCH, &[group]).finish(), value: epoch.map(target_epoch_value) }
    }

    fn profile_bytes(profile: &Profile) -> usize {
        let texts = [&profile.client_id, &profile.client_host].into_iter().chain(&profile.rack_id);
        texts.map(String::len).sum::<usize>() + names_bytes(&profile.topics)
    }

    fn is_taken(_: &Members<Self>, _: &str, _: &TopicId, _: i32) -> bool {
        false
    }
}

pub(super) fn epoch_record(group: &str, epoch: Option<Epoch>) -> Record {
    let value = value_of(epoch, |epoch, out| {
        out.i32(epoch.epoch);
        out.i64(epoch.metadata_hash);
    });
    Record { key: key(EPOCH, &[group]).finish(), value }
}

pub(super) fn state_record(group: &str, id: TopicPartition, state: Option<&StoredState>) -> Record {
    let mut key = key(STATE, &[group]);
    key.partition(id);
    let value = state.map(|state| {
        let mut out = Writer::flexible();
        out.i32(state.leader_epoch.0);
        out.i64(state.token.map_or(0, |token| token.0.cast_signed()));
        out.i64(state.number.cast_signed());
        Snapshot::write(state.snapshot.as_ref(), &mut out);
        match &state.epochs {
            Some(epochs) => out.only_tag(|out| epochs.write(out)),
            None => out.no_tags(),
        }
        out.finish()
    });
    Record { key: key.finish(), value }
}

/// If this record is the state of a share-partition that reaches beyond the partition's end, the
/// record that cuts it there.
pub(in crate::group) fn lowered_state(
    key: &[u8],
    value: &[u8],
    end_of: impl Fn(TopicId, i32) -> Option<Offset>,
) -> Option<Record> {
    let (group, Part::State(id, Some(mut state))) = parse(key, Some(value)).ok()?? else {
        return None;
    };
    let is_cut = state.snapshot.as_mut()?.cut_at(end_of(id.topic, id.partition.0)?);
    is_cut.then(|| state_record(&group, id, Some(&state)))
}

fn key(kind: i16, texts: &[&str]) -> Writer {
    let mut key = Writer::new(kind);
    texts.iter().for_each(|text| key.string(text));
    key
}

fn value_of<T>(value: Option<T>, write: impl FnOnce(T, &mut Writer)) -> Option<Vec<u8>> {
    let (value, mut out) = (value?, Writer::flexible());
    write(value, &mut out);
    out.no_tags();
    Some(out.finish())
}

/// The group of a record and what the record says. `None` if it belongs to no share group.
pub(in crate::group) fn parse(
    key: &[u8],
    value: Option<&[u8]>,
) -> Result<Option<(String, Part)>, RecordError> {
    let mut key = Reader::new(key);
    let kind = key.i16()?;
    if !matches!(kind, MEMBER..=CURRENT | STATE) {
        return Ok(None);
    }
    let group = key.string()?.to_owned();
    let mut value = value.map(Reader::new);
    value.as_mut().map(Reader::flexible_version).transpose()?;
    let mut id = || key.string().map(str::to_owned);
    let part = match kind {
        MEMBER => Part::Members(Replayed::Profile(id()?, whole(value, parse_profile)?)),
        EPOCH => Part::Epoch(whole(value, parse_epoch)?),
        TARGET_EPOCH => {
            Part::Members(Replayed::TargetEpoch(whole(value, Reader::i32)?.unwrap_or(0)))
        }
        TARGET => Part::Members(Replayed::Target(id()?, whole(value, parse_assignment)?)),
        CURRENT => Part::Members(Replayed::Progress(id()?, whole(value, parse_progress)?)),
        _ => Part::State(key.partition()?, value.map(parse_state).transpose()?),
    };
    Ok(Some((group, part)))
}

fn parse_epoch(value: &mut Reader<'_>) -> Result<Epoch, RecordError> {
    Ok(Epoch { epoch: value.i32()?, metadata_hash: value.i64()? })
}

fn parse_profile(value: &mut Reader<'_>) -> Result<Profile, RecordError> {
    Ok(Profile {
        rack_id: value.nullable_string()?.map(str::to_owned),
        client_id: value.string()?.to_owned(),
        client_host: value.string()?.to_owned(),
        topics: parse_names(value)?,
    })
}

fn parse_progress(value: &mut Reader<'_>) -> Result<Progress<TopicId>, RecordError> {
    let (epoch, previous_epoch, _state) = (value.i32()?, value.i32()?, value.i8()?);
    let assigned = parse_assignment(value)?;
    Ok(Progress { epoch, previous_epoch, assigned, ..Progress::default() })
}

fn parse_state(mut value: Reader<'_>) -> Result<StoredState, RecordError> {
    Ok(StoredState {
        leader_epoch: LeaderEpoch(value.i32()?),
        token: Some(Token(value.i64()?.cast_unsigned())).filter(|token| token.0 != 0),
        number: value.i64()?.cast_unsigned(),
        snapshot: Snapshot::read(&mut value)?,
        epochs: value.tags()?.as_mut().map(EpochStarts::read).transpose()?,
    })
}
