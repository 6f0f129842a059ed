//! Reads and writes the offsets of groups. `machine::groups` decides what to write.
//!
//! Each offset that the mirror writes on the target has a note, which tells it from those of the
//! target's own clients.

use std::collections::BTreeMap;

use millrace_engine::types::lean::LeanCollect;
use millrace_net::{
    client::{
        admin::{Admin, GroupKind, Mirrors, SurveyedGroup},
        error::{ClientError, Kind, Result},
        group::{Committed, Offsets, Partitions},
    },
    wire::ErrorCode,
};

use super::notes::{self, Notes};
use crate::mirror::{
    checkpoints::{Key, copy_name},
    dialog::none_of,
    inventory::leaderless,
    machine::groups::{Edit, Group, Groups},
};

/// The groups to ask for by name if no broker lists them. No broker lists a group while its
/// coordinator moves, and some products list only groups with members.
pub(crate) type Known = BTreeMap<String, GroupKind>;

/// How much a survey finds out.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Depth {
    Offsets,
    /// Also which groups read the partitions, or have a transaction with their offsets.
    Readers,
}

/// The groups with these names, and those of `groups` that have offsets.
pub(crate) fn known(named: &[String], groups: &Groups) -> Known {
    let named = named.iter().map(|id| (id.clone(), GroupKind::Consumer));
    let seen = groups.iter().filter(|it| !it.1.offsets.is_empty());
    named.chain(seen.map(|(id, it)| (id.clone(), it.kind))).collect_map()
}

/// Fails at once if some groups have no coordinator. A listing would first wait for its timeout,
/// and hold up the rest of a pass.
pub(crate) fn require_coordinators(admin: &mut Admin) -> Result<()> {
    const TOPIC: &str = "__consumer_offsets";
    // Kafka before 2.8 creates the topic if it is asked for by name.
    let cluster = admin.fresh_metadata(None)?;
    let what = "some groups cannot be read until these partitions have a leader";
    none_of(what, leaderless(&cluster, &[TOPIC]))
        .map_err(|it| ClientError::new(Kind::Unreachable, it))
}

/// The users' groups, with their offsets in `partitions` only. It fails unless all groups have a
/// coordinator.
pub(crate) fn survey(
    admin: &mut Admin,
    partitions: &Partitions,
    known: &Known,
    depth: Depth,
) -> Result<Groups> {
    let (mut groups, is_stable) = (Groups::new(), depth == Depth::Readers);
    require_coordinators(admin)?;
    for listing in admin.list_groups()? {
        let mut group = Group::new(listing.kind());
        group.has_members = !matches!(listing.state.as_str(), "Empty" | "Dead");
        // A share group has a protocol type from the start.
        group.had_members = !listing.protocol_type.is_empty() && !group.is_share();
        groups.insert(listing.group_id, group);
    }
    for (id, kind) in known {
        let unlisted = Group { is_listed: false, has_members: is_stable, ..Group::new(*kind) };
        groups.entry(id.clone()).or_insert(unlisted);
    }
    groups.retain(|id, _| !id.starts_with(notes::TOPIC));
    // Members are read first, so that the offsets include the last commit of one that has left.
    let mut members = BTreeMap::new();
    for (id, group) in groups.iter_mut().filter(|it| it.1.has_members && is_stable) {
        let found = find_members(admin, (id, group.kind), partitions)?;
        group.has_members = found != Members::None;
        members.insert(id.clone(), found);
    }
    let mut surveyed = admin.survey_groups(is_stable)?;
    for (id, group) in &mut groups {
        let found = match surveyed.remove(id) {
            Some(found) => Ok(found),
            None => admin.survey_group(id, group.kind, is_stable),
        };
        add_offsets(group, found, partitions)?;
        group.is_reading = match members.get(id) {
            Some(Members::Assigned) => true,
            Some(Members::Unsettled) => !group.offsets.is_empty(),
            _ => false,
        };
    }
    groups.retain(|_, it| {
        it.is_listed
            || it.has_members
            || it.is_pending
            || it.error.is_some()
            || !it.offsets.is_empty()
    });
    Ok(groups)
}

fn add_offsets(
    group: &mut Group,
    found: Result<SurveyedGroup>,
    partitions: &Partitions,
) -> Result<()> {
    match found {
        Ok(found) => {
            group.is_pending = !found.pending.is_disjoint(partitions);
            group.error = found.error.map(|it| it.to_string());
            group.offsets = found.offsets;
            group.offsets.retain(|key, it| partitions.contains(key) && it.offset >= 0);
        }
        Err(error) if error.is_retriable() => return Err(error),
        Err(error) if error.is_unsupported_api() && group.is_share() => {
            group.error = Some("the other cluster has no share groups".to_owned());
        }
        Err(error) => group.error = Some(error.to_string()),
    }
    Ok(())
}

#[derive(Clone, Copy, PartialEq, Eq)]
enum Members {
    None,
    /// They read other topics.
    Elsewhere,
    /// Their assignment is changing, or this client cannot read it.
    Unsettled,
    Assigned,
}

fn find_members(
    admin: &mut Admin,
    (id, kind): (&str, GroupKind),
    partitions: &Partitions,
) -> Result<Members> {
    let group = match admin.group_details(id, Some(kind)) {
        Ok(details) => details.group,
        Err(error) if error.is_retriable() => return Err(error),
        Err(error) if error.is_unknown_group() || error.is_unsupported_api() => {
            return Ok(Members::None);
        }
        Err(error) if error.code() == ErrorCode::UnsupportedVersion => return Ok(Members::None),
        Err(_) => return Ok(Members::Unsettled),
    };
    let is_settled = group.state == "Stable" && group.protocol_type == kind.name();
    let mut assignments = group.members.iter().map(|it| &it.partitions);
    Ok(match () {
        () if group.members.is_empty() => Members::None,
        () if assignments.clone().any(|it| !it.is_disjoint(partitions)) => Members::Assigned,
        // A member of a share group may wait for its first assignment while the group is stable.
        () if kind == GroupKind::Share && assignments.any(Partitions::is_empty) => {
            Members::Unsettled
        }
        () if is_settled => Members::Elsewhere,
        () => Members::Unsettled,
    })
}

/// A line for each sign that the source's list of groups is incomplete.
pub(crate) fn doubts(groups: &Groups, named: &[String]) -> Vec<String> {
    let has_offsets = |id: &String| groups.get(id).is_some_and(|it| !it.offsets.is_empty());
    let hidden =
        groups.iter().find(|(id, it)| !it.is_listed && has_offsets(id) && !named.contains(id));
    let hidden = hidden.map(|(id, _)| {
        format!(
            "the source has offsets of group {id}, but did not list it; if it lists only groups \
             with members, name the others with --group"
        )
    });
    let empty = named.iter().filter(|id| !has_offsets(id)).map(|id| {
        format!("--group {id}: the source shows no offsets of this group in the selected topics")
    });
    hidden.into_iter().chain(empty).collect()
}

fn note_key(mirrors: &Mirrors, id: &str, (topic, index): &Key) -> Option<String> {
    Some(format!("offset {} {index} {id}", copy_name(mirrors.topics.get(&**topic)?)))
}

/// Marks the offsets that the mirror has written. The notes must be newer than `groups`.
pub(crate) fn mark_copied(groups: &mut Groups, notes: &Notes, mirrors: &Mirrors) {
    for (id, group) in groups {
        let copied = group.offsets.iter().filter(|(key, it)| {
            let note = note_key(mirrors, id, key).and_then(|key| notes.get(&key));
            let is_noted = |note: &str| note.split(' ').any(|word| word.parse() == Ok(it.offset));
            it.leader_epoch < 0 && note.is_some_and(is_noted)
        });
        group.copied = copied.map(|it| it.0.clone()).collect();
    }
}

/// Notes the offsets that `edits` will write.
pub(crate) fn claim(
    target: &mut Admin,
    notes: &mut Notes,
    mirrors: &Mirrors,
    edits: &[Edit],
) -> Result<()> {
    let claims = edits.iter().flat_map(|edit| {
        edit.claims.iter().filter_map(|(key, [old, new])| {
            Some((note_key(mirrors, &edit.id, key)?, Some(format!("{old} {new}"))))
        })
    });
    notes.write(target, claims)
}

/// Applies `edit` to a group without members. Fails if any part of it is rejected.
pub(crate) fn apply(admin: &mut Admin, edit: &Edit) -> Result<()> {
    commit(admin, edit, &edit.commits)?;
    if edit.deletions.is_empty() {
        return Ok(());
    }
    let refused = if edit.kind == GroupKind::Share {
        let topics = Vec::from_iter(edit.deletions.iter().map(|it| &*it.0).collect_set());
        admin.delete_share_offsets(&edit.id, &topics).map(|it| it.into_values().next())
    } else {
        admin.delete_group_offsets(&edit.id, &edit.deletions).map(|it| it.into_values().next())
    };
    match refused.and_then(|it| it.map_or(Ok(()), Err)) {
        Err(error) if error.is_unknown_group() => Ok(()),
        // Clients take -1 for no offset, and a commit does not need the permission Delete.
        Err(error) if error.is_authorization_failure() && edit.kind != GroupKind::Share => {
            let none = edit.deletions.iter().map(|key| (key.clone(), Committed::at(-1)));
            commit(admin, edit, &none.collect_map())
        }
        result => {
            result.map_err(|it| it.during("cannot delete offsets that the source has deleted"))
        }
    }
}

/// As [`apply`], but a group that has got members is left alone.
pub(crate) fn apply_unless_joined(admin: &mut Admin, edit: &Edit) -> Result<()> {
    use ErrorCode::{GroupSubscribedToTopic, NonEmptyGroup, UnknownMemberId};
    match apply(admin, edit) {
        Err(it)
            if matches!(it.code(), GroupSubscribedToTopic | NonEmptyGroup | UnknownMemberId) =>
        {
            Ok(())
        }
        result => result,
    }
}

/// Whether the offsets that `edit` changes are still those that it was planned for.
pub(crate) fn is_current(admin: &mut Admin, edit: &Edit) -> Result<bool> {
    let found = admin.survey_group(&edit.id, edit.kind, false)?.offsets;
    let mut keys = edit.commits.keys().chain(&edit.deletions);
    Ok(keys.all(|key| found.get(key).filter(|it| it.offset >= 0) == edit.before.get(key)))
}

fn commit(admin: &mut Admin, Edit { id, kind, .. }: &Edit, offsets: &Offsets) -> Result<()> {
    let mut failed = match kind {
        _ if offsets.is_empty() => return Ok(()),
        GroupKind::Share => admin.alter_share_offsets(id, offsets)?,
        _ => admin.alter_group_offsets(id, offsets)?,
    };
    failed.pop_first().map_or(Ok(()), |((topic, index), error)| {
        Err(error.during(&format!("cannot commit {topic}-{index} for group {id}")))
    })
}
