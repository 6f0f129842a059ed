//! A cut-over without the source.

use std::{
    collections::{BTreeMap, BTreeSet},
    time::{Duration, UNIX_EPOCH},
};

use millrace_engine::types::lean::LeanCollect;
use millrace_net::client::admin::{
    Admin, End, MirrorChange, MirrorEnd, MirrorState, PartitionOffsets,
};

use super::{
    executor::source_ends,
    topics::{FORCED, Topics, is_copy, note_key},
};
use crate::{
    failure::{Failure, Outcome},
    mirror::{
        check,
        checkpoints::{self, Key},
        dialog::{Steps, list, none_of, say, some_of, wait},
        inventory::other_cluster,
        machine::{
            groups::{Reconciled, Rules, reconcile},
            shown,
        },
        selection::Selection,
        sides::Sides,
        sync::{
            Scope, cluster_id,
            groups::Survey,
            lost_protection,
            notes::Notes,
            offsets::{self, Depth, Known},
        },
    },
};

pub(crate) const STEPS: Steps = Steps(&[
    "seal the copies",
    "abort their open transactions",
    "open the copies for writing; the source is not fenced",
]);

/// How long the plan waits for a cluster that is said to be gone.
pub(crate) const PROBE_MS: u64 = 3_000;

/// Shows what would be lost. Returns the topics to open, unless all are open, and the source if it
/// responds.
pub(crate) fn plan(
    sides: &Sides,
    target: &mut Admin,
    (selection, scope): (&Selection, &Scope),
) -> Outcome<Option<(Topics, Option<Admin>)>> {
    let selected = Topics::describe(target, |name, _| selection.contains(name))?;
    let mirrored = selected.only(|_, it| it.mirror.state != MirrorState::Fenced);
    selected.only(|name, _| mirrored.get(name).is_none()).show(
        "Left out, because they have not followed the source since their writes moved there \
         (--cancel --force with --from and --to exchanged opens them as they are)",
    );
    let unknown = selection.named().iter().filter(|it| mirrored.get(it).is_none());
    none_of("the target has no copy of", unknown).map_err(Failure::Line)?;
    if mirrored.is_empty() {
        return Err(Failure::line("the target has no copy to open"));
    }
    mirrored.only(|_, it| !is_copy(it)).show("Already cut over");
    let topics = mirrored.only(|_, it| is_copy(it));
    if topics.is_empty() {
        return Ok(None);
    }
    let (mut source, theirs) = probe(sides, selection, &mirrored, source_id(&topics)?)?.unzip();
    topics.show(&format!("Open on {} without the source", sides.target));
    if theirs.is_some() {
        say("The source still responds. Stop its producers first, or leave out --force.");
    }
    let mut ends = target.partition_ends(&topics.partitions(), End::HighWatermark)?;
    for (key, _) in theirs.iter().flatten() {
        ends.entry(key.clone()).or_insert(0);
    }
    restore_first_ends(&Notes::read(target, source_id(&topics)?)?, &topics, &mut ends);
    show_losses(target, &ends, theirs.as_ref())?;
    if let Some(source) = &mut source {
        // A source that fails now does not hold up a forced cut-over.
        if let Ok(Some(line)) = lost_protection((source, target), scope, &topics.names()) {
            return Err(Failure::Line(line));
        }
        list(lowered((source, target), (&topics, scope), &ends).1);
    }
    say(topics.streams_advice("New records may take the offsets of lost ones"));
    Ok(Some((topics, source)))
}

/// If the source responds soon, checks its ID, names its topics without a copy, and returns its
/// ends of those with one.
fn probe(
    sides: &Sides,
    selection: &Selection,
    mirrored: &Topics,
    expected_id: &str,
) -> Outcome<Option<(Admin, PartitionOffsets)>> {
    let Ok(mut source) = sides.source.with_timeout(PROBE_MS).quiet_admin() else { return Ok(None) };
    if let Some(found) = cluster_id(&mut source).ok().filter(|it| it != expected_id) {
        let advice = "or stop that cluster if it has replaced the source";
        return Err(Failure::line(format!("{}, {advice}", other_cluster(expected_id, &found))));
    }
    let names = check::selected(&mut source, selection).unwrap_or_default();
    none_of("Never copied", names.iter().filter(|it| mirrored.get(it).is_none()))
        .unwrap_or_else(say);
    let ends = source_ends(&mut source, &mirrored.only(|_, it| is_copy(it)));
    if let Err(failure) = &ends {
        say(format!("The source still responds in part ({failure}). Stop its producers first."));
    }
    Ok(ends.ok().map(|ends| (source, ends)))
}

/// The changes for groups that were rewound or deleted on the source, and a line for each offset
/// that will differ. No offset is raised, because the two logs may have other records.
fn lowered(
    (source, target): (&mut Admin, &mut Admin),
    (topics, scope): (&Topics, &Scope),
    ends: &PartitionOffsets,
) -> (Reconciled, Vec<String>) {
    let mut survey = || -> Outcome<Survey> {
        let mut notes = Notes::read(target, source_id(topics)?)?;
        let (mirrors, mut partitions) = (target.describe_mirrors()?, topics.partitions());
        // A stopped partition may have been created again on the source, without its offsets.
        let saved = checkpoints::read(target, &mirrors)?;
        partitions.retain(|key| saved.get(key).is_none_or(|it| it.stop.is_none()));
        let wanted = (&partitions, scope.groups());
        Ok(Survey::take((source, target), (&mirrors, Some(&mut notes)), wanted, Depth::Offsets)?)
    };
    match survey() {
        Ok(Survey { theirs, ours, partitions }) => {
            let mut ends = ends.clone();
            ends.retain(|key, _| partitions.contains(key));
            let rules = Rules { only_lowers: true, lowers_share_groups: true, ..Rules::default() };
            let offsets = reconcile((&theirs, &ours), &ends, rules);
            let differences = offsets.differences.iter().map(|it| it.1.clone());
            let lines = differences.chain(offsets.lowered.iter().cloned());
            let lines = lines.chain(offsets::doubts(&theirs, scope.groups())).collect();
            (offsets, lines)
        }
        Err(failure) => {
            (Reconciled::default(), vec![format!("cannot read the source's groups: {failure}")])
        }
    }
}

/// Moves each offset that is beyond `ends` back to the end, and restarts the retention of all.
fn settle_offsets(target: &mut Admin, topics: &Topics, ends: &PartitionOffsets) -> Outcome {
    let groups = offsets::survey(target, &topics.partitions(), &Known::new(), Depth::Offsets)?;
    let rules = Rules { is_final: true, ..Rules::default() };
    let Reconciled { edits, capped, .. } = reconcile((&groups, &groups), ends, rules);
    for edit in edits {
        match offsets::apply(target, &edit) {
            Err(error) if edit.only_renews() => list([error.to_string()]),
            result => result.map_err(|it| it.during("an offset is beyond the log end"))?,
        }
    }
    list(capped);
    Ok(())
}

/// The log ends, if every leader has stopped appending and its followers have caught up.
fn final_ends(ends: &BTreeMap<Key, MirrorEnd>) -> Result<PartitionOffsets, String> {
    let moving = ends.iter().filter(|(_, end)| !end.is_final()).map(|(key, _)| shown(key));
    none_of("the last writes to be replicated", moving)?;
    Ok(ends.iter().map(|(key, end)| (key.clone(), end.log_end)).collect_map())
}

fn show_losses(
    target: &mut Admin,
    ends: &PartitionOffsets,
    theirs: Option<&PartitionOffsets>,
) -> Outcome {
    let mirrors = target.describe_mirrors()?;
    let checkpoints = checkpoints::read(target, &mirrors)?;
    let mut lost = 0_i64;
    for (key, end) in ends {
        let (name, checkpoint) = (shown(key), checkpoints.get(key));
        list(checkpoint.and_then(|it| Some(format!("{name} had stopped: {}", it.stop.as_ref()?))));
        let skipped = checkpoint.map(|it| it.skipped).filter(|it| *it > 0);
        list(skipped.map(|it| format!("{name}: {it} offsets expired before they were copied")));
        let checkpoint = checkpoint.filter(|it| it.seen_ms > 0);
        match theirs.and_then(|it| it.get(key).copied()).or(checkpoint.map(|it| it.source_end)) {
            Some(theirs) if theirs > *end => {
                lost = lost.saturating_add(theirs - end);
                list([format!("{name}: offsets {end} to {} are lost", theirs - 1)]);
            }
            Some(0..) => {}
            _ => list([format!("{name}: copied up to offset {end}; the source's end is unknown")]),
        }
    }
    let seen = ends.keys().filter_map(|key| u64::try_from(checkpoints.get(key)?.seen_ms).ok());
    let age = seen
        .filter(|ms| *ms > 0)
        .min()
        .and_then(|ms| (UNIX_EPOCH + Duration::from_millis(ms)).elapsed().ok());
    let since = match age {
        _ if theirs.is_some() => "receives from now on".to_owned(),
        Some(age) => format!("received since it was last seen, {} s ago", age.as_secs()),
        None => "received since it was last seen".to_owned(),
    };
    say(format!("This loses all records that the source {since}, and {lost} known offsets."));
    Ok(())
}

/// Runs the steps.
pub(crate) fn open(
    (source, target): (Option<Admin>, &mut Admin),
    (topics, scope): (&Topics, &Scope),
    timeout: Duration,
) -> Outcome {
    STEPS.start(1);
    topics.change(target, &MirrorChange::Seal)?;
    let partitions = topics.partitions();
    let mut ends = wait(timeout, || Ok(final_ends(&target.mirror_ends(&partitions)?)))?;
    let mut notes = Notes::read(target, source_id(topics)?)?;
    let new = restore_first_ends(&notes, topics, &mut ends);
    notes.write(target, new)?;

    STEPS.start(2);
    wait(timeout, || {
        let logs = target.mirror_ends(&partitions)?;
        let open =
            logs.iter().filter(|it| it.1.has_open_transaction).map(|it| it.0.clone()).collect();
        for (key, producers) in target.describe_producers(&open, None)? {
            for it in producers {
                let Some(first) = it.transaction_start_offset else { continue };
                let (id, epoch) = (it.producer_id, i16::try_from(it.producer_epoch).unwrap_or(-1));
                target.abort_transaction(
                    (&key.0, key.1),
                    (id, epoch),
                    it.coordinator_epoch.max(0),
                )?;
                let name = shown(&key);
                list([format!(
                    "{name}: aborted the transaction of producer {id} from offset {first}"
                )]);
            }
        }
        Ok(none_of("the abort markers", open.iter().map(shown)).and(final_ends(&logs)))
    })?;

    STEPS.start(3);
    if let Some(mut source) = source {
        for edit in lowered((&mut source, target), (topics, scope), &ends).0.edits {
            list(offsets::apply(target, &edit).err().map(|it| it.to_string()));
        }
    }
    settle_offsets(target, topics, &ends)?;
    topics.open(target, &ends)?;
    say("Done. Keep producers away from the source if it returns.");
    Ok(())
}

/// Replaces `ends` with those of an earlier attempt, whose markers have moved them. Returns the
/// notes for the topics that had no such attempt.
fn restore_first_ends(
    notes: &Notes,
    topics: &Topics,
    ends: &mut PartitionOffsets,
) -> Vec<(String, Option<String>)> {
    let mut new = Vec::new();
    for (name, topic) in topics.iter() {
        let key = note_key(FORCED, topic);
        let own = ends.range_mut((name.into(), 0)..=(name.into(), i32::MAX)).map(|(_, end)| end);
        match notes.get(&key) {
            Some(noted) => {
                own.zip(noted.split(' ')).for_each(|(end, it)| *end = it.parse().unwrap_or(*end))
            }
            None => new.push((key, Some(Vec::from_iter(own.map(|it| it.to_string())).join(" ")))),
        }
    }
    new
}

/// Fails if a forced cut-over of one of `copies` has begun. Its markers take offsets of the source.
pub(crate) fn refuse_unfinished(target: &mut Admin, copies: &Topics) -> Outcome {
    let notes = Notes::read(target, source_id(copies)?)?;
    let forced = copies.only(|_, it| notes.get(&note_key(FORCED, it)).is_some());
    none_of("a forced cut-over has begun; finish it with --force for", forced.names())
        .map_err(Failure::Line)
}

/// The one cluster that all `topics` were copied from.
fn source_id(topics: &Topics) -> Outcome<&str> {
    let sources = topics.iter().filter_map(|(_, it)| it.mirror.source.as_ref());
    let ids = BTreeSet::from_iter(sources.map(|it| it.cluster_id.as_str()));
    if ids.len() > 1 {
        return Err(Failure::line(format!(
            "the topics are copies of several clusters ({}); choose those of one with --topic or \
             --include",
            some_of(ids)
        )));
    }
    Ok(ids.first().copied().unwrap_or_default())
}
