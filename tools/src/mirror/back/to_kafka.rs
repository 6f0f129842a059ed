//! The way back to Kafka, which assigns its own offsets to the records since the cut-over.

use std::{collections::BTreeSet, sync::Arc, thread, time::Duration};

use millrace_engine::types::lean::LeanCollect;
use millrace_net::{
    client::{
        admin::{Admin, End, MirrorChange, MirroredTopic, OffsetSpec, Operation, PartitionOffsets},
        error::Result,
    },
    wire::ErrorCode,
};

use super::replay::{Replay, Replayed};
use crate::{
    failure::{Failure, Outcome},
    mirror::{
        cut_over::{
            MoveFlags,
            fence::Fence,
            handover::{Pair, idle_groups, source_ends},
            topics::{RETURN, Topics, note_key, shown},
        },
        dialog::{Steps, advised, list, none_of, say, wait},
        sides::Sides,
        sync::{notes::Notes, offsets, settings::SIZE_LIMIT, topic_settings},
    },
};

const STEPS: Steps = Steps(&[
    "wait until no group reads the topics",
    "make the topics read-only on Millrace",
    "lift the fence from Kafka; start no client there yet",
    "produce the committed records since the cut-over",
    "translate the group offsets",
]);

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
pub fn run(mut pair: Pair, sides: &Sides, topics: &Topics, flags: &MoveFlags) -> Outcome {
    let (notes, fence) = (pair.notes()?, Fence::choose(&mut pair.source)?);
    topics.only(|_, it| notes.get(&key(it)) == Some(DONE)).show("Already returned");
    let topics = topics.only(|_, it| notes.get(&key(it)) != Some(DONE));
    let (kafka, millrace, timeout) = (pair.source, pair.target, flags.timeout());
    let mut back = Return { kafka, millrace, notes, fence, topics, timeout };
    if flags.cancel {
        return back.cancel();
    } else if back.topics.is_empty() {
        return Ok(());
    }
    back.topics.show(&format!("Return from {} to {}", sides.target, sides.source));
    back.plan()?;
    STEPS.confirm(flags.yes)?;
    let advice = "repeat the command; --cancel undoes it, but a later return then doubles records";
    back.run().map_err(|it| advised(it, advice))?;
    say(format!("Done. Restart all clients with bootstrap.servers={}", sides.source));
    Ok(())
}

struct Return {
    kafka: Admin,
    millrace: Admin,
    notes: Notes,
    fence: Fence,
    topics: Topics,
    timeout: Duration,
}

impl Return {
    /// Fails if the return cannot work, and shows how Kafka's topics will differ from ours.
    fn plan(&mut self) -> Outcome {
        let ends = source_ends(&mut self.kafka, &self.topics)?;
        self.check_permissions(&ends)?;
        let (topics, names) = (&self.topics, self.topics.names());
        let short = ends.iter().filter(|(key, end)| **end < topics.cut(key)).map(|it| shown(it.0));
        none_of("Kafka has lost records from before the cut-over", short).map_err(Failure::Line)?;
        for (partition, start) in self.millrace.partition_ends(&topics.partitions(), End::Start)? {
            let (name, cut) = (shown(&partition), topics.cut(&partition));
            if start > cut {
                list([format!(
                    "{name}: offsets {cut} to {} were deleted, and are not sent",
                    start - 1
                )]);
            }
            if self.producer_id(&partition.0).is_none() && ends.get(&partition) > Some(&cut) {
                list([format!("{name}: Kafka has records after the cut-over, and keeps them")]);
            }
        }
        let theirs = topic_settings(&mut self.kafka, &names)?;
        for (topic, ours) in topic_settings(&mut self.millrace, &names)? {
            let theirs = theirs.get(&topic).into_iter().flatten();
            list(theirs.filter_map(|setting @ (name, value)| {
                let effect = match name.as_str() {
                    "message.timestamp.before.max.ms" if value.parse() != Ok(i64::MAX) => {
                        "rejects older records; raise it first"
                    }
                    _ if !ours.contains(setting) => "differs from Millrace's value, and stays",
                    "message.timestamp.type" if value == "LogAppendTime" => {
                        "gives the records new timestamps"
                    }
                    "cleanup.policy" if value.contains("compact") => {
                        "keeps keys whose tombstones have expired on Millrace"
                    }
                    _ => return None,
                };
                Some(format!("{topic}: Kafka's {name}={value} {effect}"))
            }));
        }
        Ok(())
    }

    fn check_permissions(&mut self, kafka_ends: &PartitionOffsets) -> Outcome {
        use Operation::{Alter, AlterConfigs, Read, Write};
        let grown = self
            .topics
            .only(|name, it| !kafka_ends.contains_key(&(name.into(), it.partitions - 1)));
        let mut missing = Vec::new();
        for (name, permissions) in self.kafka.permissions(&self.topics.names())?.1 {
            let needed =
                [Read, Write, AlterConfigs].into_iter().chain(grown.get(&name).map(|_| Alter));
            let denied = needed.filter(|it| permissions.lacks(*it));
            missing.extend(denied.map(|it| format!("{} on topic {name}", it.name())));
        }
        for (id, group) in offsets::survey(&mut self.millrace, &self.topics.partitions(), false)? {
            if !group.offsets.is_empty() && self.kafka.group_permissions(&id)?.lacks(Read) {
                missing.push(format!("Read on group {id}"));
            }
        }
        none_of("permissions are missing on the source", missing).map_err(Failure::Line)
    }

    fn producer_id(&self, topic: &str) -> Option<i64> {
        self.notes.get(&key(self.topics.get(topic)?))?.parse().ok()
    }

    fn run(&mut self) -> Outcome {
        STEPS.start(1);
        let (partitions, mut known) = (self.topics.partitions(), offsets::Groups::new());
        for admin in [&mut self.kafka, &mut self.millrace] {
            known = wait(self.timeout, || idle_groups(admin, &partitions, &known))?;
        }
        let producer_id = self.kafka.new_producer_id()?;
        let fresh = self.topics.only(|name, _| self.producer_id(name).is_none());
        self.note(&fresh, Some(&producer_id.to_string()))?;

        STEPS.start(2);
        Fence::State.raise(&mut self.millrace, &self.topics, self.timeout)?;
        // The partition counts are final only now.
        self.topics =
            Topics::describe(&mut self.millrace, |name, _| self.topics.get(name).is_some())?;
        let partitions = self.topics.partitions();
        let ends = wait(self.timeout, || Fence::State.ends(&mut self.millrace, &partitions))?;
        wait(self.timeout, || {
            let logs = self.millrace.mirror_ends(&partitions)?;
            Ok(none_of(
                "compaction to end",
                logs.iter().filter(|it| it.1.is_compacting).map(|it| shown(it.0)),
            ))
        })?;
        let mut groups =
            wait(self.timeout, || idle_groups(&mut self.millrace, &partitions, &known))?;

        STEPS.start(3);
        self.add_partitions()?;
        if !self.fence.lift(&mut self.kafka, &self.notes, &self.topics, self.timeout)?.is_empty() {
            thread::sleep(self.fence.settling_time());
        }

        STEPS.start(4);
        self.send(&ends, &mut groups)?;

        STEPS.start(5);
        Fence::State.check(&mut self.millrace, &self.topics)?;
        list(offsets::unreadable(&groups).into_iter().map(|it| it.1));
        for (id, group) in &groups {
            offsets::commit(&mut self.kafka, id, &group.offsets)?;
        }
        self.note(&self.topics.clone(), Some(DONE))
    }

    fn note(&mut self, topics: &Topics, value: Option<&str>) -> Outcome {
        let notes = topics.iter().map(|(_, it)| (key(it), value.map(str::to_owned)));
        Ok(self.notes.write(&mut self.millrace, notes)?)
    }

    /// Gives Kafka's topics the partitions that were added since the cut-over.
    fn add_partitions(&mut self) -> Outcome {
        let narrow = |kafka: &mut Admin| -> Outcome<Topics> {
            let theirs = kafka.metadata(Some(&self.topics.names()))?.topics;
            Ok(self.topics.only(|name, ours| {
                theirs.get(name).and_then(|it| it.partition(ours.partitions - 1)).is_none()
            }))
        };
        for (name, ours) in narrow(&mut self.kafka)?.iter() {
            self.kafka.create_partitions(name, ours.partitions).map_err(|it| it.during(name))?;
        }
        wait(self.timeout, || Ok(none_of("new partitions", narrow(&mut self.kafka)?.names())))
    }

    /// Sends the records up to `ends`, and replaces the offsets of `groups` with Kafka's.
    fn send(&mut self, ends: &PartitionOffsets, groups: &mut offsets::Groups) -> Outcome {
        let starts = self.millrace.partition_ends(&self.topics.partitions(), End::Start)?;
        let settings = topic_settings(&mut self.kafka, &self.topics.names())?;
        for (key, end) in ends {
            let limit =
                settings.get(&*key.0).and_then(|all| all.iter().find(|it| it.0 == SIZE_LIMIT));
            let limit: usize = limit.and_then(|it| it.1.parse().ok()).unwrap_or(BATCH_BYTES_MAX);
            let cut = self.topics.cut(key);
            let replay = Replay {
                partition: (&key.0, key.1),
                cut,
                ours: starts.get(key).map_or(cut, |start| cut.max(*start))..*end,
                theirs: 0..0,
                producer_id: self
                    .producer_id(&key.0)
                    .ok_or_else(|| Failure::line("a topic was recreated"))?,
                // Compression can make a batch larger.
                batch_bytes: (limit / 2).min(BATCH_BYTES_MAX),
            };
            let wanted =
                groups.values().filter_map(|it| Some(it.offsets.get(key)?.offset)).collect_set();
            let replayed = self.replay(replay, &wanted)?;
            report(key, &replayed);
            for committed in groups.values_mut().filter_map(|it| it.offsets.get_mut(key)) {
                *committed = offsets::moved(committed, replayed.translated[&committed.offset]);
            }
        }
        Ok(())
    }

    /// Runs `replay`, and runs it again if a request of a killed attempt has overtaken it.
    fn replay(&mut self, mut replay: Replay<'_>, offsets: &BTreeSet<i64>) -> Result<Replayed> {
        let ((topic, index), mut restarts) = (replay.partition, 0..RESTARTS);
        let overtaken = [ErrorCode::OutOfOrderSequenceNumber, ErrorCode::DuplicateSequenceNumber];
        loop {
            let mut offset = |spec| self.kafka.list_offset(topic, index, spec).map(|it| it.offset);
            replay.theirs = offset(OffsetSpec::Earliest)?..offset(OffsetSpec::Latest)?;
            match replay.run(&mut self.millrace, &mut self.kafka, offsets) {
                Err(error) if overtaken.contains(&error.code()) && restarts.next().is_some() => {
                    thread::sleep(self.fence.settling_time());
                }
                result => return result,
            }
        }
    }

    fn cancel(&mut self) -> Outcome {
        let begun = self.topics.only(|_, it| self.notes.get(&key(it)).is_some());
        if begun.is_empty() {
            return Err(Failure::line("there is no unfinished return to cancel"));
        }
        let ends = source_ends(&mut self.kafka, &begun)?;
        let existing = begun.only(|name, _| ends.contains_key(&(name.into(), 0)));
        self.fence.prepare((&mut self.kafka, &mut self.millrace), &mut self.notes, &existing)?;
        self.fence.raise(&mut self.kafka, &existing, self.timeout)?;
        // Retention and compaction go on, so the positions of the records will change.
        self.note(&begun, Some(CANCELLING))?;
        begun.change(&mut self.millrace, &MirrorChange::Unfence)?;
        self.note(&begun, None)?;
        begun.show("Cancelled. These topics are writable on Millrace");
        let sent = ends.iter().filter(|(key, end)| **end > begun.cut(key)).map(|it| shown(it.0));
        none_of("Kafka keeps what was sent, and a later return sends it again", sent)
            .unwrap_or_else(say);
        Ok(())
    }
}

fn report(key: &(Arc<str>, i32), Replayed { records, foreign, .. }: &Replayed) {
    let name = shown(key);
    list((*records > 0).then(|| format!("{name}: {records} records")));
    list((*foreign > 0).then(|| {
        format!(
            "{name}: Kafka also has {foreign} offsets of other producers, which groups may skip"
        )
    }));
}
