//! The periodic copy of group offsets, and the settings of share and streams groups.

use std::time::{Duration, Instant};

use millrace_engine::types::lean::LeanCollect;
use millrace_net::{
    client::{
        admin::{Admin, AlterOp, ConfigSource, End, MirrorState, Mirrors, Resource},
        error::Result,
        group::Partitions,
    },
    wire::ErrorCode,
};

use super::{
    notes::Notes,
    offsets::{self, Depth, Known},
};
use crate::mirror::{
    inventory::is_recreated,
    machine::groups::{Edit, Groups, Rules, reconcile, unreadable, with_settings},
};

/// After this time the target is read again before a commit, so as not to undo a cut-over or the
/// commit of another mirror.
const FRESH: Duration = Duration::from_millis(200);

/// The groups of both clusters at one moment.
pub(crate) struct Survey {
    pub theirs: Groups,
    pub ours: Groups,
    /// The partitions of the topics that have offsets, unless the source's topic is gone.
    pub partitions: Partitions,
}

impl Survey {
    /// Reads the target first, so that another mirror cannot make it seem ahead. Without `notes`,
    /// no offset counts as the mirror's.
    pub(crate) fn take(
        (source, target): (&mut Admin, &mut Admin),
        (mirrors, notes): (&Mirrors, Option<&mut Notes>),
        (partitions, named): (&Partitions, &[String]),
        depth: Depth,
    ) -> Result<Self> {
        let mut ours = offsets::survey(target, partitions, &Known::new(), Depth::Offsets)?;
        if let Some(notes) = notes {
            notes.refresh(target)?;
            offsets::mark_copied(&mut ours, notes, mirrors);
        }
        let theirs = offsets::survey(source, partitions, &offsets::known(named, &ours), depth)?;
        let keys = theirs.values().chain(ours.values()).flat_map(|it| it.offsets.keys());
        let names = Vec::from_iter(keys.map(|it| &*it.0).collect_set());
        // The source deletes a topic's offsets with it. The copy keeps its own.
        let mut originals = source.fresh_metadata(Some(&names))?.topics;
        originals.retain(|name, it| {
            it.failure().is_none()
                && !mirrors.topics.get(name).is_some_and(|copy| is_recreated(it, copy))
        });
        let partitions = partitions.iter().filter(|it| originals.contains_key(&*it.0)).cloned();
        Ok(Self { partitions: partitions.collect(), theirs, ours })
    }
}

/// Makes one pass. A group that fails does not hold up the others. `missed` gets a line for the
/// groups that cannot be read, and `withheld` one for anything else that is not copied.
pub(crate) fn copy(
    (source, target): (&mut Admin, &mut Admin),
    (mirrors, mut notes): (&Mirrors, Option<&mut Notes>),
    (partitions, named): (&Partitions, &[String]),
    (withheld, missed): (&mut Vec<String>, &mut Vec<String>),
) -> Result<()> {
    let read_at = Instant::now();
    let noted = (mirrors, notes.as_deref_mut());
    let Survey { theirs, ours, partitions } =
        Survey::take((source, target), noted, (partitions, named), Depth::Offsets)?;
    withheld.extend(offsets::doubts(&theirs, named));
    for (id, group) in theirs.iter().filter(|it| it.1.is_listed) {
        missed.extend(group.error.iter().map(|error| unreadable(id, error)));
    }
    let ends = target.partition_ends(&partitions, End::HighWatermark)?;
    let edits = reconcile((&theirs, &ours), &ends, Rules::default()).edits;
    let mut result = notes.map_or(Ok(()), |notes| offsets::claim(target, notes, mirrors, &edits));
    let mut checked_at = read_at;
    for edit in &edits {
        if checked_at.elapsed() > FRESH {
            checked_at = Instant::now();
            if has_moved_on(mirrors, &target.describe_mirrors()?, &edits) {
                return result;
            }
        }
        if read_at.elapsed() <= FRESH || offsets::is_current(target, edit)? {
            match offsets::apply_unless_joined(target, edit) {
                Err(error) if error.is_retriable() => return Err(error),
                // A cut-over has sealed one of the topics. The next pass copies the others.
                Err(error) if error.code() == ErrorCode::PolicyViolation => return result,
                applied => result = result.and(applied),
            }
        }
    }
    withheld.extend(copy_settings(source, target, &with_settings(&theirs, &ours))?);
    result
}

/// Whether a topic of `edits` is no longer the copy that it was.
fn has_moved_on(before: &Mirrors, now: &Mirrors, edits: &[Edit]) -> bool {
    let mut keys = edits.iter().flat_map(|it| it.commits.keys().chain(&it.deletions));
    keys.any(|(topic, _)| {
        let copy = now.topics.get(&**topic).filter(|it| it.mirror.state == MirrorState::Copying);
        copy.map(|it| it.id) != before.topics.get(&**topic).map(|it| it.id)
    })
}

/// Gives groups the settings that they have in the other cluster. Returns a line for each that is
/// refused.
pub(crate) fn copy_settings(
    from: &mut Admin,
    to: &mut Admin,
    ids: &[String],
) -> Result<Vec<String>> {
    let mut lines = Vec::new();
    for id in ids {
        let group = Resource::Group(id.clone());
        let copied = own_settings(from, &group).and_then(|mut wanted| {
            if !wanted.is_empty() {
                let current = own_settings(to, &group)?;
                wanted.retain(|it| !current.contains(it));
            }
            let changes = Vec::from_iter(wanted.into_iter().map(|it| AlterOp::Set(it.0, it.1)));
            if changes.is_empty() || to.alter_configs(&group, &changes).is_ok() {
                return Ok(());
            }
            // One setting that is refused must not keep the others from being copied.
            let results = Vec::from_iter(changes.chunks(1).map(|it| to.alter_configs(&group, it)));
            results.into_iter().collect()
        });
        match copied {
            Err(error) if error.is_retriable() => return Err(error),
            Err(error) => lines.push(format!("not all settings of group {id} are copied: {error}")),
            Ok(()) => {}
        }
    }
    Ok(lines)
}

/// The settings that are set on the group itself.
pub(crate) fn own_settings(admin: &mut Admin, group: &Resource) -> Result<Vec<(String, String)>> {
    let entries = admin.describe_configs(group, None)?.into_iter();
    let own = entries.filter(|it| it.source == ConfigSource::DynamicGroupConfig);
    Ok(own.filter_map(|it| Some((it.name, it.value?))).collect())
}
