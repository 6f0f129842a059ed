//! Decodes the records of a streams group.

use super::{
    EPOCH, Inputs, Key, PROFILE, PROGRESS, Part, SETTINGS_TAG, STANDBYS, TARGET, TARGET_EPOCH,
    TOPOLOGY, TaskEpochs,
};
use crate::{
    coordination::record::{Reader, RecordError},
    group::{
        members::Progress,
        record::consumer::Phase,
        streams::{CopartitionGroup, InternalTopic, Profile, Role, Subtopology, Tasks, Topology},
    },
};

type Parsed<T> = Result<T, RecordError>;

/// The group and the content of a record, or `None` if it has another key type.
pub(in crate::group) fn parse(key: &[u8], value: Option<&[u8]>) -> Parsed<Option<(String, Part)>> {
    let key = &mut Reader::new(key);
    let kind = key.i16()?;
    if !matches!(kind, EPOCH | PROFILE..=TOPOLOGY) {
        return Ok(None);
    }
    let group = text(key)?;
    let mut value = value.map(Reader::new);
    value.as_mut().map(Reader::flexible_version).transpose()?;
    let value = value.as_mut();
    let part = match kind {
        EPOCH => Part::Epoch(value.map(epoch).transpose()?),
        PROFILE => Part::Profile(text(key)?, whole(value, profile)?),
        TARGET_EPOCH => Part::TargetEpoch(whole(value, Reader::i32)?),
        TARGET => Part::Target(text(key)?, whole(value, |it| tasks(it, &mut TaskEpochs::new()))?),
        PROGRESS => Part::Progress(text(key)?, whole(value, progress)?),
        _ => Part::Topology(whole(value, topology)?),
    };
    Ok(Some((group, part)))
}

/// Reads a struct, if there is one, and skips its tagged fields.
fn whole<'a, T>(
    from: Option<&mut Reader<'a>>,
    read: impl FnOnce(&mut Reader<'a>) -> Parsed<T>,
) -> Parsed<Option<T>> {
    let Some(from) = from else { return Ok(None) };
    let content = read(from)?;
    from.tags().map(|_| Some(content))
}

fn list<'a, T>(
    from: &mut Reader<'a>,
    read: impl Fn(&mut Reader<'a>) -> Parsed<T>,
) -> Parsed<Vec<T>> {
    (0..from.count()?).map(|_| read(from)).collect()
}

fn structs<T>(from: &mut Reader<'_>, read: fn(&mut Reader<'_>) -> Parsed<T>) -> Parsed<Vec<T>> {
    list(from, |from| read(from).and_then(|content| from.tags().map(|_| content)))
}

fn text(from: &mut Reader<'_>) -> Parsed<String> {
    from.string().map(str::to_owned)
}

fn pairs(from: &mut Reader<'_>) -> Parsed<Vec<(String, String)>> {
    structs(from, |from| Ok((text(from)?, text(from)?)))
}

fn epoch(from: &mut Reader<'_>) -> Parsed<(i32, Inputs)> {
    let (epoch, topics_hash) = (from.i32()?, from.i64()?);
    let settings = from.tag(SETTINGS_TAG)?.as_mut().map(pairs).transpose()?;
    let standbys = settings.iter().flatten().find(|(name, _)| name == STANDBYS);
    let standbys = standbys.and_then(|(_, value)| value.parse().ok()).unwrap_or(0);
    Ok((epoch, Inputs { topics_hash, standbys }))
}

fn profile(from: &mut Reader<'_>) -> Parsed<Profile> {
    let endpoint = |from: &mut Reader<'_>| Ok((text(from)?, from.i16()?.cast_unsigned()));
    Ok(Profile {
        instance_id: from.nullable_string()?.map(str::to_owned),
        rack_id: from.nullable_string()?.map(str::to_owned),
        client_id: text(from)?,
        client_host: text(from)?,
        rebalance_timeout_ms: from.i32()?,
        topology_epoch: from.i32()?,
        process_id: text(from)?,
        endpoint: whole((from.i8()? >= 0).then_some(&mut *from), endpoint)?,
        client_tags: pairs(from)?,
    })
}

fn progress(from: &mut Reader<'_>) -> Parsed<(Progress<Key>, TaskEpochs)> {
    let mut epochs = TaskEpochs::new();
    let progress = Progress {
        epoch: from.i32()?,
        previous_epoch: from.i32()?,
        phase: match from.i8()? {
            1 => Phase::Stable,
            2 => Phase::Unrevoked,
            _ => Phase::Unreleased,
        },
        assigned: tasks(from, &mut epochs)?,
        revoking: tasks(from, &mut epochs)?,
    };
    Ok((progress, epochs))
}

/// Reads one list for each role, and adds any assignment epochs to `epochs`.
fn tasks(from: &mut Reader<'_>, epochs: &mut TaskEpochs) -> Parsed<Tasks> {
    let mut tasks = Tasks::new();
    for role in Role::ALL {
        for _ in 0..from.count()? {
            let key: Key = (role, from.string()?.into());
            let partitions = list(from, Reader::i32)?;
            if let Some(mut field) = from.tags()? {
                let tasks = partitions.iter().map(|partition| (key.clone(), *partition));
                epochs.extend(tasks.zip(list(&mut field, Reader::i32)?));
            }
            if !partitions.is_empty() {
                tasks.entry(key).or_default().extend(partitions);
            }
        }
    }
    Ok(tasks)
}

fn topology(from: &mut Reader<'_>) -> Parsed<Topology> {
    Ok(Topology { epoch: from.i32()?, subtopologies: structs(from, subtopology)? })
}

fn subtopology(from: &mut Reader<'_>) -> Parsed<Subtopology> {
    let (id, sources, _patterns) = (from.string()?.into(), list(from, text)?, list(from, text)?);
    Ok(Subtopology {
        id,
        sources,
        changelogs: structs(from, internal_topic)?,
        repartition_sinks: list(from, text)?,
        repartition_sources: structs(from, internal_topic)?,
        copartition_groups: structs(from, |from| {
            let (sources, _patterns) = (list(from, Reader::i16)?, list(from, Reader::i16)?);
            Ok(CopartitionGroup { sources, repartition_sources: list(from, Reader::i16)? })
        })?,
    })
}

fn internal_topic(from: &mut Reader<'_>) -> Parsed<InternalTopic> {
    Ok(InternalTopic {
        name: text(from)?,
        partitions: from.i32()?,
        replication_factor: from.i16()?,
        configs: pairs(from)?,
    })
}
