//! Copies the committed offsets of consumer groups.

use std::collections::BTreeMap;

use millrace_net::client::{
    admin::{Admin, PartitionOffsets, SurveyedGroup},
    error::{ClientError, Result},
    group::{Committed, Offsets, Partitions},
};
use millrace_net::wire::ErrorCode;

use super::notes;
use crate::mirror::planted;

/// Groups by ID.
pub type Groups = BTreeMap<String, SurveyedGroup>;

/// The users' groups, with their offsets in `partitions` only.
pub fn survey(admin: &mut Admin, partitions: &Partitions, is_stable: bool) -> Result<Groups> {
    let mut groups = admin.survey_groups(is_stable)?;
    groups.retain(|id, _| !id.starts_with(notes::TOPIC));
    for group in groups.values_mut() {
        group.offsets.retain(|key, _| partitions.contains(key));
        group.pending.retain(|key| partitions.contains(key));
    }
    Ok(groups)
}

/// A line for each group whose offsets could not be read.
pub fn unreadable(groups: &Groups) -> Vec<String> {
    let failed = groups.iter().filter_map(|(id, group)| Some((id, group.error.as_ref()?)));
    failed.map(|(id, error)| format!("the offsets of group {id} are not copied: {error}")).collect()
}

/// The IDs of those `groups` that have members which read one of `partitions`.
pub fn active(admin: &mut Admin, groups: &Groups, partitions: &Partitions) -> Result<Vec<String>> {
    let mut active = Vec::new();
    for (id, group) in groups.iter().filter(|(_, it)| !it.is_empty && it.error.is_none()) {
        let has_offsets = !group.offsets.is_empty();
        let is_active = match admin.describe_group(id) {
            Ok(it) if it.members.is_empty() => false,
            Ok(it) => {
                let is_assigned =
                    it.members.iter().any(|it| !it.partitions.is_disjoint(partitions));
                is_assigned
                    || has_offsets && (it.state != "Stable" || it.protocol_type != "consumer")
            }
            Err(error) if error.is_retriable() => return Err(error),
            // It is of a type whose members this client cannot read.
            Err(_) => has_offsets,
        };
        active.extend(is_active.then(|| id.clone()));
    }
    Ok(active)
}

/// Raises the target's offsets to those of `theirs`, at most to `ends`. Returns a line for each
/// offset that still differs. A group that fails does not hold up the others.
pub fn copy(theirs: &Groups, target: &mut Admin, ends: &PartitionOffsets) -> Result<Vec<String>> {
    let ours = survey(target, &ends.keys().cloned().collect(), false)?;
    let (mut differences, mut failure) = (unreadable(theirs), None);
    for (id, group) in theirs {
        let mut current = ours.get(id).map(|it| it.offsets.clone()).unwrap_or_default();
        let mut raised = raised(&group.offsets, &current, ends);
        let mut has_members = ours.get(id).is_some_and(|it| !it.is_empty);
        if !has_members {
            match commit(target, id, &raised) {
                Ok(()) => current.append(&mut raised),
                Err(error) if error.code() == ErrorCode::UnknownMemberId => has_members = true,
                Err(error) if error.is_retriable() => return Err(error),
                Err(error) => failure = Some(error),
            }
        }
        for (key @ (topic, index), Committed { offset, .. }) in &group.offsets {
            let here = current.get(key).map(|it| it.offset);
            if here != Some(*offset) {
                let here = here.map_or("no offset".to_owned(), |it| it.to_string());
                let why = if has_members { ", where it has members" } else { "" };
                differences.push(format!(
                    "group {id}, {topic}-{index}: {offset} on the source, {here} on the target{why}"
                ));
            }
        }
    }
    failure.map_or(Ok(differences), Err)
}

fn raised(theirs: &Offsets, ours: &Offsets, ends: &PartitionOffsets) -> Offsets {
    let raised = theirs.iter().filter_map(|(key, it)| {
        let offset = capped(it.offset, *ends.get(key)?);
        let is_news = ours.get(key).is_none_or(|ours| {
            ours.offset < offset || ours.offset == offset && ours.metadata != it.metadata
        });
        is_news.then(|| (key.clone(), moved(it, offset)))
    });
    raised.collect()
}

/// Moves each offset of the target that is beyond `ends` back to the end, because its group would
/// skip the first new records. Returns a line for each.
pub fn cap(target: &mut Admin, ends: &PartitionOffsets) -> Result<Vec<String>> {
    let mut lines = Vec::new();
    for (id, group) in survey(target, &ends.keys().cloned().collect(), false)? {
        let mut lowered = Offsets::new();
        for (key @ (topic, index), it) in &group.offsets {
            let (old, new) = (it.offset, capped(it.offset, ends[key]));
            if new < old {
                lines.push(format!(
                    "group {id}, {topic}-{index}: moved from {old} to the end, {new}"
                ));
                lowered.insert(key.clone(), moved(it, new));
            }
        }
        commit(target, &id, &lowered).map_err(|it| it.during("an offset is beyond the log end"))?;
    }
    Ok(lines)
}

fn capped(offset: i64, end: i64) -> i64 {
    if planted::is_planted("offsets-beyond-end") { offset } else { offset.min(end) }
}

/// A commit for the other cluster, whose leader epochs are different.
pub fn moved(original: &Committed, offset: i64) -> Committed {
    Committed { metadata: original.metadata.clone(), ..Committed::at(offset) }
}

/// Commits `offsets` for a group without members. Fails if any of them is rejected.
pub fn commit(admin: &mut Admin, id: &str, offsets: &Offsets) -> Result<()> {
    if offsets.is_empty() {
        return Ok(());
    }
    let failed = admin.alter_group_offsets(id, offsets)?.into_iter().next();
    failed.map_or(Ok(()), |((topic, index), error): (_, ClientError)| {
        Err(error.during(&format!("cannot commit {topic}-{index} for group {id}")))
    })
}
