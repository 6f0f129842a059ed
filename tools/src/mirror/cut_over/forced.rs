//! A cut-over without the source.

use std::{
    collections::BTreeSet,
    time::{Duration, UNIX_EPOCH},
};

use millrace_net::client::admin::{Admin, End, MirrorChange, MirrorState, PartitionOffsets};

use super::{
    fence::final_ends,
    handover::source_ends,
    topics::{Topics, is_copy, note_key, shown},
};
use crate::{
    failure::{Failure, Outcome},
    mirror::{
        checkpoints,
        dialog::{Steps, list, none_of, say, some_of, wait},
        selection::Selection,
        sides::Sides,
        sync::{notes::Notes, offsets},
    },
};

pub const STEPS: Steps = Steps(&[
    "seal the copies",
    "abort their open transactions",
    "open the copies for writing; the source is not fenced",
]);

/// The note with a topic's ends from before its transactions were aborted.
const FORCED: &str = "forced";

/// How long the plan waits for the source.
const PROBE_MS: u64 = 3_000;

/// Shows what would be lost. Returns the topics to open, unless all are open.
pub fn plan(sides: &Sides, target: &mut Admin, selection: &Selection) -> Outcome<Option<Topics>> {
    let mirrored = Topics::describe(target, |name, it| {
        selection.contains(name) && it.mirror.state != MirrorState::Fenced
    })?;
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
    source_id(&topics)?;
    topics.show(&format!("Open on {} without the source", sides.target));
    let source = sides.source.with_timeout(PROBE_MS).quiet_admin();
    let theirs = source.and_then(|mut it| source_ends(&mut it, &topics)).ok();
    if theirs.is_some() {
        say("The source still responds. Stop its producers first, or leave out --force.");
    }
    let ends = target.partition_ends(&topics.partitions(), End::HighWatermark)?;
    show_losses(target, &ends, theirs.as_ref())?;
    Ok(Some(topics))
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
    say(format!("Known to be lost: {lost} offsets. So is whatever the source {since}."));
    Ok(())
}

/// Runs the steps.
pub fn open(target: &mut Admin, topics: &Topics, timeout: Duration) -> Outcome {
    STEPS.start(1);
    topics.change(target, &MirrorChange::Seal)?;
    let partitions = topics.partitions();
    let mut ends = wait(timeout, || Ok(final_ends(&target.mirror_ends(&partitions)?)))?;
    keep_first_ends(target, topics, &mut ends)?;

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
    list(offsets::cap(target, &ends)?);
    topics.open(target, &ends)?;
    say("Done. Keep producers away from the source if it returns.");
    Ok(())
}

/// Notes `ends`, or replaces them with those of an earlier attempt, whose markers have moved them.
fn keep_first_ends(target: &mut Admin, topics: &Topics, ends: &mut PartitionOffsets) -> Outcome {
    let (mut notes, mut new) = (Notes::read(target, source_id(topics)?)?, Vec::new());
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
    Ok(notes.write(target, new)?)
}

/// Fails if a forced cut-over of one of `copies` has begun. Its markers take offsets of the source.
pub fn refuse_unfinished(target: &mut Admin, copies: &Topics) -> Outcome {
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
