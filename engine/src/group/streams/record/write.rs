//! Encodes the records of a streams group. `None` gives a tombstone.

use super::{
    EPOCH, Inputs, Key, PROFILE, PROGRESS, SETTINGS_TAG, STANDBYS, TARGET, TARGET_EPOCH, TOPOLOGY,
};
use crate::{
    coordination::record::{Record, Writer},
    group::{
        members::Progress,
        record::consumer::Phase,
        streams::{InternalTopic, Profile, Role, Subtopology, Tasks, Topology},
    },
};

/// Looks up the assignment epoch of a task.
type EpochOf<'a> = &'a dyn Fn(&Key, i32) -> i32;

fn record<T>(kind: i16, names: &[&str], of: Option<T>, fill: impl Fn(&mut Writer, T)) -> Record {
    let mut key = Writer::new(kind);
    names.iter().for_each(|name| key.string(name));
    let value = of.map(|content| {
        let mut value = Writer::flexible();
        fill(&mut value, content);
        value.finish()
    });
    Record { key: key.finish(), value }
}

pub(in crate::group) fn epoch(group: &str, epoch: Option<(i32, Inputs)>) -> Record {
    record(EPOCH, &[group], epoch, |out, (epoch, inputs)| {
        out.i32(epoch);
        out.i64(inputs.topics_hash);
        let settings = [(STANDBYS.to_owned(), inputs.standbys.to_string())];
        out.tag(SETTINGS_TAG, |out| list(out, &settings, pair));
    })
}

pub(in crate::group) fn profile(group: &str, id: &str, profile: Option<&Profile>) -> Record {
    record(PROFILE, &[group, id], profile, |out, profile| {
        out.nullable_string(profile.instance_id.as_deref());
        out.nullable_string(profile.rack_id.as_deref());
        out.string(&profile.client_id);
        out.string(&profile.client_host);
        out.i32(profile.rebalance_timeout_ms);
        out.i32(profile.topology_epoch);
        out.string(&profile.process_id);
        out.i8(if profile.endpoint.is_some() { 1 } else { -1 });
        if let Some((host, port)) = &profile.endpoint {
            out.string(host);
            out.i16(port.cast_signed());
            out.no_tags();
        }
        list(out, &profile.client_tags, pair);
        out.no_tags();
    })
}

pub(in crate::group) fn target_epoch(group: &str, epoch: Option<i32>) -> Record {
    record(TARGET_EPOCH, &[group], epoch, |out, epoch| {
        out.i32(epoch);
        out.no_tags();
    })
}

pub(in crate::group) fn target(group: &str, id: &str, target: Option<&Tasks>) -> Record {
    record(TARGET, &[group, id], target, |out, target| {
        tasks(out, target, None);
        out.no_tags();
    })
}

pub(in crate::group) fn progress(
    group: &str,
    id: &str,
    progress: Option<&Progress<Key>>,
    epoch_of: EpochOf<'_>,
) -> Record {
    record(PROGRESS, &[group, id], progress, |out, progress| {
        out.i32(progress.epoch);
        out.i32(progress.previous_epoch);
        // Unlike those of consumer groups, these states start at 1.
        out.i8(match progress.phase {
            Phase::Stable => 1,
            Phase::Unrevoked => 2,
            Phase::Unreleased => 3,
        });
        tasks(out, &progress.assigned, Some(epoch_of));
        tasks(out, &progress.revoking, Some(epoch_of));
        out.no_tags();
    })
}

pub(in crate::group) fn topology(group: &str, topology: Option<&Topology>) -> Record {
    record(TOPOLOGY, &[group], topology, |out, topology| {
        out.i32(topology.epoch);
        list(out, &topology.subtopologies, subtopology);
        out.no_tags();
    })
}

/// Writes one list for each role.
fn tasks(out: &mut Writer, tasks: &Tasks, epoch_of: Option<EpochOf<'_>>) {
    for role in Role::ALL {
        let of_role: Vec<_> = tasks.iter().filter(|(key, _)| key.0 == role).collect();
        list(out, of_role, |out, (key, partitions)| {
            out.string(&key.1);
            list(out, partitions, |out, partition| out.i32(*partition));
            let Some(epoch_of) = epoch_of.filter(|_| role == Role::Active) else {
                return out.no_tags();
            };
            out.only_tag(|out| list(out, partitions, |out, it| out.i32(epoch_of(key, *it))));
        });
    }
}

/// The lists of source patterns are always empty.
fn subtopology(out: &mut Writer, subtopology: &Subtopology) {
    out.string(&subtopology.id);
    list(out, &subtopology.sources, |out, name| out.string(name));
    out.count(0);
    list(out, &subtopology.changelogs, internal_topic);
    list(out, &subtopology.repartition_sinks, |out, name| out.string(name));
    list(out, &subtopology.repartition_sources, internal_topic);
    list(out, &subtopology.copartition_groups, |out, group| {
        list(out, &group.sources, |out, index| out.i16(*index));
        out.count(0);
        list(out, &group.repartition_sources, |out, index| out.i16(*index));
        out.no_tags();
    });
    out.no_tags();
}

fn internal_topic(out: &mut Writer, topic: &InternalTopic) {
    out.string(&topic.name);
    out.i32(topic.partitions);
    out.i16(topic.replication_factor);
    list(out, &topic.configs, pair);
    out.no_tags();
}

fn pair(out: &mut Writer, (key, value): &(String, String)) {
    out.string(key);
    out.string(value);
    out.no_tags();
}

fn list<T>(
    out: &mut Writer,
    items: impl IntoIterator<Item = T, IntoIter: ExactSizeIterator>,
    write: impl Fn(&mut Writer, T),
) {
    let items = items.into_iter();
    out.count(items.len());
    items.for_each(|item| write(out, item));
}
