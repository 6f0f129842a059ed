//! The way back to Kafka: runs its machine, and performs the requests that only it has.

use std::{
    collections::{BTreeMap, BTreeSet},
    ops::Range,
    thread,
    time::Duration,
};

use millrace_net::{
    client::{
        admin::{Admin, MirrorChange, MirroredTopic, OffsetSpec},
        error::Result,
    },
    wire::ErrorCode,
};

use super::{
    plan,
    replay::{Replay, Replayed},
    tombstones,
};
use crate::{
    failure::{Failure, Outcome},
    mirror::{
        checkpoints::Key,
        cut_over::{
            MoveFlags,
            executor::{Executor, Pair, source_ends},
            fence::Fence,
            topics::{RETURN, Topics, note_key},
        },
        dialog::{list, none_of, say},
        machine::{
            self, Clusters,
            back::{Plan, Return, STEPS},
            requests::{BackRequest, Facts, Request},
            shown,
        },
        sides::Sides,
        sync::{
            Exposure,
            settings::{SIZE_LIMIT, TopicSettings},
            topic_settings,
        },
    },
};

/// A topic's note is the producer ID of its return, and this once that is complete.
const DONE: &str = "done";

/// The note while a return is being cancelled.
const CANCELLING: &str = "cancelling";

const BATCH_BYTES_MAX: usize = 1 << 20;

/// How often a partition is started again after Kafka has rejected a sequence number.
const RESTARTS: usize = 3;

fn key(topic: &MirroredTopic) -> String {
    note_key(RETURN, topic)
}

/// Returns `topics`, which are those of the target.
pub(crate) fn run(mut pair: Pair, sides: &Sides, topics: &Topics, flags: &MoveFlags) -> Outcome {
    let notes = pair.notes()?;
    topics.only(|_, it| notes.get(&key(it)) == Some(DONE)).show("Already returned");
    let topics = topics.only(|_, it| notes.get(&key(it)) != Some(DONE));
    let begun = topics.only(|_, it| notes.get(&key(it)).is_some());
    if flags.cancel {
        return cancel((pair, sides), &begun, flags);
    } else if topics.is_empty() {
        return Ok(());
    }
    topics.show(&format!("Return from {} to {}", sides.target, sides.source));
    if flags.scope.has_acls()
        && let Some(exposure) = Exposure::read((&mut pair.target, &mut pair.source), false)?
        && let Some(line) = exposure.of_move(&topics.names())
    {
        return Err(Failure::line(format!("with {} as the target: {line}", sides.source)));
    }
    let names = topics.owned_names();
    let mut executor = Executor::new((pair, sides), &names, flags, &STEPS)?;
    let lines = plan::examine(&mut executor, &sides.target, &begun)?;
    list(lines.iter().cloned());
    say(topics.streams_advice("The records get new offsets"));
    STEPS.confirm(flags.yes)?;
    // A topic that is read-only without a note has moved to a third cluster, and must stay so.
    let is_frozen = topics.iter().any(|(_, it)| it.mirror.state.is_frozen());
    let plan = Plan {
        names,
        timeout: flags.timeout(),
        settling_time: Fence::SizeLimit.settling_time(),
        is_resumed: !begun.is_empty() || is_frozen,
        shown: lines.into_iter().collect(),
    };
    let mut clusters = Kafka { executor, settings: None };
    machine::drive(&mut Return::new(plan), &mut clusters).map_err(Failure::Line)?;
    say(format!("Done. Restart all clients with bootstrap.servers={}", sides.source));
    say("Delete the state directory of every Kafka Streams instance before you start it.");
    Ok(())
}

fn cancel((mut pair, sides): (Pair, &Sides), begun: &Topics, flags: &MoveFlags) -> Outcome {
    if begun.is_empty() {
        return Err(Failure::line("there is no unfinished return to cancel"));
    }
    let ends = source_ends(&mut pair.source, begun)?;
    let executor = Executor::new((pair, sides), &begun.owned_names(), flags, &STEPS)?;
    let mut clusters = Kafka { executor, settings: None };
    clusters.perform_all(&machine::back::undo(true)).map_err(Failure::Line)?;
    begun.show("Cancelled. These topics are writable on Millrace");
    let sent = ends.iter().filter(|(key, end)| **end > begun.cut(key)).map(|it| shown(it.0));
    none_of("Kafka keeps what was sent, and a later return sends it again", sent)
        .unwrap_or_else(say);
    Ok(())
}

/// The real clusters, of which the source is Kafka.
struct Kafka {
    executor: Executor,
    /// Kafka's settings without the fence.
    settings: Option<TopicSettings>,
}

impl Clusters for Kafka {
    fn now(&self) -> Duration {
        self.executor.now()
    }

    fn perform(&mut self, request: &Request, facts: &mut Facts) -> std::result::Result<(), String> {
        let Request::Back(request) = request else { return self.executor.perform(request, facts) };
        self.execute(request, facts).map_err(|failure| failure.to_string())
    }
}

impl Kafka {
    fn execute(&mut self, request: &BackRequest, facts: &mut Facts) -> Outcome {
        let (Pair { source: kafka, target: millrace, .. }, notes, topics) = self.executor.parts();
        let noted = |topics: &Topics, value: Option<&str>| {
            Vec::from_iter(topics.iter().map(|(_, it)| (key(it), value.map(str::to_owned))))
        };
        match request {
            BackRequest::NoteBegun => {
                let has_id = |note: &str| note.parse::<i64>().is_ok();
                let fresh = topics.only(|_, it| !notes.get(&key(it)).is_some_and(has_id));
                let producer_id = kafka.new_producer_id()?.to_string();
                notes.write(millrace, noted(&fresh, Some(&producer_id)))?;
            }
            BackRequest::NoteDone => notes.write(millrace, noted(topics, Some(DONE)))?,
            BackRequest::Freeze => topics.change(millrace, &MirrorChange::Fence)?,
            BackRequest::Unfreeze => {
                // Retention and compaction go on, so the positions of the records will change.
                notes.write(millrace, noted(topics, Some(CANCELLING)))?;
                topics.change(millrace, &MirrorChange::Unfence)?;
                notes.write(millrace, noted(topics, None))?;
            }
            BackRequest::AddPartitions => {
                let theirs = kafka.fresh_metadata(Some(&topics.names()))?.topics;
                for (name, ours) in topics.iter() {
                    if theirs.get(name).and_then(|it| it.partition(ours.partitions - 1)).is_none() {
                        kafka
                            .create_partitions(name, ours.partitions)
                            .map_err(|it| it.during(name))?;
                    }
                }
            }
            BackRequest::Send { partition, offsets, wanted } => {
                facts.translated.insert(partition.clone(), self.send(partition, offsets, wanted)?);
            }
        }
        Ok(())
    }

    /// Sends the records since the cut-over, and returns Kafka's offset for each `wanted` one.
    fn send(
        &mut self,
        partition: &Key,
        offsets: &Range<i64>,
        wanted: &BTreeSet<i64>,
    ) -> Outcome<BTreeMap<i64, i64>> {
        let (Pair { source: kafka, target: millrace, .. }, notes, topics) = self.executor.parts();
        let settings = match &self.settings {
            Some(settings) => settings,
            None => self.settings.insert(topic_settings(kafka, &topics.names())?),
        };
        let setting = |name: &str| {
            Some(settings.get(&*partition.0)?.iter().find(|it| it.0 == name)?.1.as_str())
        };
        let limit = setting(SIZE_LIMIT).and_then(|it| it.parse().ok()).unwrap_or(BATCH_BYTES_MAX);
        let note = topics.get(&partition.0).and_then(|it| notes.get(&key(it))?.parse().ok());
        let cut = topics.cut(partition);
        let replay = Replay {
            partition: (&partition.0, partition.1),
            cut,
            ours: cut.max(offsets.start)..offsets.end,
            theirs: 0..0,
            producer_id: note.ok_or_else(|| Failure::line("the return was cancelled"))?,
            // Compression can make a batch larger.
            batch_bytes: (limit / 2).min(BATCH_BYTES_MAX),
        };
        let batch_bytes = replay.batch_bytes;
        let Replayed { records, foreign, translated } =
            replay_all((millrace, kafka), replay, wanted)?;
        let name = shown(partition);
        list((records > 0).then(|| format!("{name}: {records} records")));
        list((foreign > 0).then(|| {
            format!(
                "{name}: Kafka also has {foreign} offsets of other producers, which groups may skip"
            )
        }));
        if setting("cleanup.policy").is_some_and(|it| it.contains("compact")) {
            let keys = tombstones::send((millrace, kafka), partition, (offsets, cut), batch_bytes)?;
            list((keys > 0).then(|| format!("{name}: {keys} tombstones that had expired")));
        }
        Ok(translated)
    }
}

/// Runs `replay`, and runs it again if a request of a killed attempt has overtaken it.
fn replay_all(
    (millrace, kafka): (&mut Admin, &mut Admin),
    mut replay: Replay<'_>,
    offsets: &BTreeSet<i64>,
) -> Result<Replayed> {
    let ((topic, index), mut restarts) = (replay.partition, 0..RESTARTS);
    let overtaken = [ErrorCode::OutOfOrderSequenceNumber, ErrorCode::DuplicateSequenceNumber];
    loop {
        let mut offset = |spec| kafka.list_offset(topic, index, spec).map(|it| it.offset);
        replay.theirs = offset(OffsetSpec::Earliest)?..offset(OffsetSpec::Latest)?;
        match replay.run(millrace, kafka, offsets) {
            Err(error) if overtaken.contains(&error.code()) && restarts.next().is_some() => {
                thread::sleep(Fence::SizeLimit.settling_time());
            }
            result => return result,
        }
    }
}
