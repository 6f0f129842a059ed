//! Copies the committed offsets of consumer groups.

use std::{
    collections::BTreeMap,
    sync::Arc,
    time::{Duration, Instant},
};

use millrace_engine::types::lean::LeanCollect;
use millrace_net::client::{
    admin::{Admin, PartitionOffsets, SurveyedGroup},
    error::{ClientError, Result},
    group::{Committed, Offsets, Partitions},
};
use millrace_net::wire::ErrorCode;

use super::notes;
use crate::mirror::planted;

/// After this time a group is read again before a commit, so as not to undo another mirror's.
pub const FRESH: Duration = Duration::from_millis(200);

/// Lines about groups, each with the group's ID.
pub type Differences = Vec<(String, String)>;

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
pub fn unreadable(groups: &Groups) -> Differences {
    let failed = groups.iter().filter_map(|(id, group)| Some((id, group.error.as_ref()?)));
    failed
        .map(|(id, error)| {
            (id.clone(), format!("the offsets of group {id} are not copied: {error}"))
        })
        .collect()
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
pub fn copy(theirs: &Groups, target: &mut Admin, ends: &PartitionOffsets) -> Result<Differences> {
    let surveyed_at = Instant::now();
    let ours = survey(target, &ends.keys().cloned().collect(), false)?;
    let (mut differences, mut failure) = (unreadable(theirs), None);
    for (id, group) in theirs {
        let mut current = ours.get(id).map(|it| it.offsets.clone()).unwrap_or_default();
        if surveyed_at.elapsed() > FRESH && !raised(&group.offsets, &current, ends).is_empty() {
            current = target.group_offsets(id).unwrap_or(current);
        }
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
        for (key, it) in &group.offsets {
            let here = current.get(key).map(|it| it.offset);
            if here != ends.get(key).map(|end| capped(it.offset, *end)) {
                differences.push(difference(id, key, (it.offset, here), has_members));
            }
        }
    }
    failure.map_or(Ok(differences), Err)
}

/// The offsets in `topics` that a copy will not make equal. `topics` is sorted.
pub fn conflicts(source: &mut Admin, target: &mut Admin, topics: &[&str]) -> Result<Differences> {
    // In this order, a running mirror cannot make the target seem ahead.
    let (ours, mut theirs) = (target.survey_groups(false)?, source.survey_groups(false)?);
    theirs.retain(|id, _| !id.starts_with(notes::TOPIC));
    let mut conflicts = unreadable(&theirs);
    for (id, group) in &theirs {
        let Some(ours) = ours.get(id) else { continue };
        for (key, it) in
            group.offsets.iter().filter(|(key, _)| topics.binary_search(&&*key.0).is_ok())
        {
            let here = ours.offsets.get(key).map(|it| it.offset);
            if here > Some(it.offset) || !ours.is_empty {
                conflicts.push(difference(id, key, (it.offset, here), !ours.is_empty));
            }
        }
    }
    Ok(conflicts)
}

fn difference(
    id: &str,
    (topic, index): &(Arc<str>, i32),
    (theirs, ours): (i64, Option<i64>),
    has_members: bool,
) -> (String, String) {
    let ours = ours.map_or("no offset".to_owned(), |it| it.to_string());
    let why = if has_members { "it has members there" } else { "offsets are never lowered" };
    let line =
        format!("group {id}, {topic}-{index}: {theirs} on the source, {ours} on the target; {why}");
    (id.to_owned(), line)
}

fn raised(theirs: &Offsets, ours: &Offsets, ends: &PartitionOffsets) -> Offsets {
    let raised = theirs.iter().filter_map(|(key, it)| {
        let offset = capped(it.offset, *ends.get(key)?);
        let is_news = ours.get(key).is_none_or(|ours| {
            ours.offset < offset || ours.offset == offset && ours.metadata != it.metadata
        });
        is_news.then(|| (key.clone(), moved(it, offset)))
    });
    raised.collect_map()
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
