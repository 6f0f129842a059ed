//! The job that resends dead letters. The preview counts them by the topic that they name, and pins
//! their offsets. Applying copies them on this node, in bounded steps.

use std::{
    collections::{BTreeMap, BTreeSet},
    ops::Range,
    sync::Arc,
    time::Instant,
};

use millrace_engine::{
    acl::{Operation, ResourceType},
    types::PartitionIndex,
};
use serde::{Deserialize, Serialize};
use serde_json::json;

use super::{
    super::tally::Tally,
    Command, Item, Job, Plan, Report, User,
    letter::{Letter, Origin},
    sender::{Contents, Sender, partition_for, readers},
};
use crate::{
    audit::Activity,
    client::{
        admin::OffsetSpec,
        cluster::TopicInfo,
        config::IsolationLevel::{ReadCommitted, ReadUncommitted},
        consumer::RecordView,
        error::{ClientError, Result},
        partitioner::Strategy,
    },
    limits::{CONSOLE_FETCH_BYTES, CONSOLE_RESEND_TIME, CONSOLE_ROWS},
};

/// A compressed batch can have millions of records.
const LETTERS_AT_ONCE: i64 = 1_000;

const EFFECTS: &str = "Every group of a target topic gets the copies, after the records that are \
    there now. In a compacted topic, a copy replaces a newer value of its key. The letters stay \
    where they are, so resending them again makes second copies.";

const FORGED: &str = "The letters' headers name these topics, and any producer of the letters can \
    forge those. Check each name.";

/// Such as `{"topic": "dlq.jobs"}`, or `{"topic": "dlq.jobs", "partition": 0, "first": 7}`.
#[derive(Deserialize)]
#[serde(deny_unknown_fields)]
pub(super) struct Resend {
    topic: String,
    partition: Option<i32>,
    first: Option<i64>,
    last: Option<i64>,
    /// Only the letters that name this topic are sent.
    only: Option<String>,
    /// It replaces the topic that a letter names.
    to: Option<String>,
    /// What the preview has found.
    found: Option<Found>,
}

#[derive(Clone, Default, Deserialize, Serialize)]
struct Found {
    offsets: BTreeMap<i32, Range<i64>>,
    /// The number of letters by the topic that they name, which is empty if they name none.
    letters: BTreeMap<String, usize>,
}

/// Where the next step starts, and what the earlier ones have done.
#[derive(Default, Deserialize, Serialize)]
struct Cursor {
    partition: i32,
    offset: i64,
    sent: usize,
    skipped: usize,
}

pub(super) struct Work {
    offsets: BTreeMap<i32, Range<i64>>,
    /// The target of the letters that name each topic.
    targets: BTreeMap<String, TopicInfo>,
}

impl Job for Resend {
    type Work = Work;

    fn commands(&self) -> Vec<Command> {
        Vec::new()
    }

    fn plan(&self, user: &mut User) -> Result<(Plan, Work)> {
        if !user.shows_records {
            let line = "Resending reads records. It needs millrace.console.records.enable=true.";
            return Err(ClientError::invalid(line));
        }
        let (source, mut warnings) = (user.topic(&self.topic)?, Vec::new());
        let mut found = match &self.found {
            Some(found) => found.clone(),
            None => self.find(user, &source, &mut warnings)?,
        };
        let mut targets = BTreeMap::new();
        for (origin, count) in &found.letters {
            let why = match self.to.as_ref().unwrap_or(origin) {
                name if name.is_empty() => "they name no topic, so choose one to send to".into(),
                name => match user.topic(name) {
                    Ok(topic) => {
                        targets.insert(origin.clone(), topic);
                        continue;
                    }
                    Err(error) if error.is_retriable() && !error.is_unknown_topic() => {
                        return Err(error);
                    }
                    Err(error) => error.to_string(),
                },
            };
            warnings.push(format!("Left out {}: {why}.", counted(*count, "letter")));
        }
        found.letters.retain(|origin, _| targets.contains_key(origin));
        let names = Vec::from_iter(targets.values().map(|it| it.name.as_str()));
        let notes =
            if self.found.is_none() { readers(&mut user.admin, &names) } else { Vec::new() };
        let mut notes = notes.into_iter();
        let items = found.letters.iter().zip(&names).map(|((origin, count), name)| {
            let mut new = counted(*count, "record");
            if !origin.is_empty() && origin != name {
                new.extend([" from ", origin]);
            }
            Item::new(*name, None, Some(new)).with_note(notes.next().unwrap_or_default())
        });
        let writes =
            names.iter().map(|it| (Operation::Write, ResourceType::Topic, (*it).to_owned()));
        let named = found.letters.keys().map(String::as_str).chain(names.iter().copied());
        let named = Vec::from_iter(BTreeSet::from_iter(named.filter(|it| !it.is_empty())));
        if !names.is_empty() {
            warnings.extend([FORGED, EFFECTS].map(str::to_owned));
        }
        let ids = targets.values().chain([&source]).map(|it| it.topic_id.to_string());
        let plan = Plan {
            title: format!("Resend the dead letters of the topic {}", self.topic),
            items: items.collect(),
            basis: ids.collect(),
            pinned: json!({ "found": found }),
            warnings,
            confirmation: Some(named.join(" ")),
            needs: writes.collect(),
            ..Plan::default()
        };
        Ok((plan, Work { offsets: found.offsets, targets }))
    }

    fn apply(&self, work: Work, user: &mut User) -> Result<Report> {
        let cursor = user.cursor.take().map(serde_json::from_value::<Cursor>).transpose();
        let cursor = cursor.map_err(|_| ClientError::invalid("The cursor is invalid."))?;
        let mut step = Step {
            topic: self.topic.as_str().into(),
            cursor: cursor.unwrap_or_default(),
            deadline: Instant::now() + CONSOLE_RESEND_TIME,
            has_begun: false,
            sender: Sender::new(&mut user.admin)?,
            read: Tally::default(),
            ends: BTreeMap::new(),
        };
        let result = step.run(&work, user);
        let Step { mut cursor, sender, read, .. } = step;
        cursor.sent = cursor.sent.saturating_add(sender.tally.count());
        record_read(read, user);
        sender.finish(user, "ResendRecords");
        let mut summary = format!("Sent {}.", counted(cursor.sent, "record"));
        if cursor.skipped > 0 {
            let letters = counted(cursor.skipped, "letter");
            summary.extend([" Skipped ", &letters, " with no value and no readable original."]);
        }
        let is_done = matches!(result, Ok(true));
        if !is_done {
            let Cursor { partition, offset, .. } = cursor;
            summary =
                format!("{summary} The rest starts at offset {offset} of partition {partition}.");
        }
        if let (Err(error), 0) = (&result, cursor.sent) {
            return Err(error.clone());
        }
        let results = work.targets.iter().map(|_| result.clone().map(drop)).collect();
        Ok(Report { results, summary, cursor: (!is_done).then(|| json!(cursor)) })
    }
}

impl Resend {
    /// Counts the letters for as long as a preview may take.
    fn find(
        &self,
        user: &mut User,
        topic: &TopicInfo,
        warnings: &mut Vec<String>,
    ) -> Result<Found> {
        let (mut found, mut read) = (Found::default(), Tally::default());
        let (name, deadline) = (Arc::from(&*self.topic), Instant::now() + 5 * CONSOLE_RESEND_TIME);
        let (mut empty, mut others, bytes) = (0, 0, CONSOLE_FETCH_BYTES);
        for (index, all) in self.offsets(user, topic)? {
            let (mut rest, mut count) = (all.clone(), 0);
            let mut add = |record: &RecordView<'_>| {
                let origin = Origin::of(record).topic;
                count += 1;
                if self.only.as_ref().is_some_and(|only| **only != *origin) {
                    return;
                }
                if found.letters.len() >= CONSOLE_ROWS && !found.letters.contains_key(&*origin) {
                    return others += 1;
                }
                *found.letters.entry(origin.to_string()).or_default() += 1;
                empty += usize::from(record.value.is_none());
            };
            while !rest.is_empty()
                && (Instant::now() < deadline || rest == all && read.count() == 0)
            {
                user.admin.read_some((&name, index), &mut rest, bytes, ReadCommitted, &mut add)?;
            }
            read.add((&name, index), all.start..rest.start, count);
            found.offsets.insert(index, all.start..rest.start);
            if !rest.is_empty() {
                warnings.push(format!(
                    "There are too many letters for one preview. This covers none from offset {} \
                     of partition {index} on, and no later partition.",
                    rest.start
                ));
                break;
            }
        }
        record_read(read, user);
        let [empty, others] = [empty, others].map(|it| (it > 0).then(|| counted(it, "letter")));
        warnings
            .extend(others.map(|it| format!("Left out {it} of further topics. Choose one topic.")));
        warnings.extend(empty.map(|it| {
            format!("Found {it} without a value. Those are skipped if their original is gone.")
        }));
        Ok(found)
    }

    /// The offsets that the form chooses, without those of open transactions.
    fn offsets(&self, user: &mut User, topic: &TopicInfo) -> Result<BTreeMap<i32, Range<i64>>> {
        if self.partition.is_none() && self.first.or(self.last).is_some() {
            return Err(ClientError::invalid("Offsets need a partition."));
        }
        let all = topic.partitions.iter().map(|it| it.partition);
        let chosen = all.filter(|it| self.partition.is_none_or(|chosen| chosen == *it));
        let partitions = BTreeSet::from_iter(chosen.map(|it| (Arc::from(&*self.topic), it)));
        if partitions.is_empty() {
            return Err(ClientError::invalid("The topic has no such partition."));
        }
        let starts = user.admin.offsets_once(&partitions, OffsetSpec::Earliest, ReadCommitted)?;
        let ends = user.admin.offsets_once(&partitions, OffsetSpec::Latest, ReadCommitted)?;
        let (first, after) =
            (self.first.unwrap_or(0), self.last.map_or(i64::MAX, |it| it.saturating_add(1)));
        let mut offsets = BTreeMap::new();
        for (((_, index), start), end) in starts.into_iter().zip(ends.into_values()) {
            offsets.insert(index, start?.offset.max(first)..end?.offset.min(after));
        }
        Ok(offsets)
    }
}

/// The copying that one request does.
struct Step {
    topic: Arc<str>,
    cursor: Cursor,
    deadline: Instant,
    /// It takes at least one letter, however late it is.
    has_begun: bool,
    sender: Sender,
    read: Tally,
    /// The end of each partition that a letter has named, or 0 if the user cannot read it.
    ends: BTreeMap<(Arc<str>, i32), i64>,
}

impl Step {
    /// Returns whether all letters are done. The cursor stays at a letter that fails.
    fn run(&mut self, work: &Work, user: &mut User) -> Result<bool> {
        for (&index, offsets) in work.offsets.range(self.cursor.partition..) {
            let from = if index == self.cursor.partition { self.cursor.offset } else { 0 };
            let mut next = offsets.start.max(from);
            while next < offsets.end {
                (self.cursor.partition, self.cursor.offset) = (index, next);
                if Instant::now() >= self.deadline && self.has_begun {
                    return Ok(false);
                }
                let mut some = next..offsets.end.min(next.saturating_add(LETTERS_AT_ONCE));
                let (mut letters, bytes) = (Vec::new(), CONSOLE_FETCH_BYTES / 8);
                let mut add = |it: &RecordView<'_>| letters.push(Letter::new(it));
                let partition = (&self.topic, index);
                user.admin.read_some(partition, &mut some, bytes, ReadCommitted, &mut add)?;
                for letter in letters {
                    self.cursor.offset = letter.offset;
                    if Instant::now() >= self.deadline && letter.offset > next {
                        return Ok(false);
                    }
                    if let Some(target) = work.targets.get(&*letter.origin.topic) {
                        self.read.add((&self.topic, index), letter.offset..letter.offset + 1, 1);
                        self.resend(letter, target, user)?;
                    }
                }
                (next, self.has_begun) = (some.start, true);
            }
        }
        Ok(true)
    }

    fn resend(&mut self, letter: Letter, target: &TopicInfo, user: &mut User) -> Result<()> {
        let original = if letter.is_incomplete() { self.original(&letter, user)? } else { None };
        let Origin { topic, partition, .. } = &letter.origin;
        let same =
            partition.filter(|it| **topic == *target.name && target.partition(*it).is_some());
        let Some(copy) = letter.copy(original, (&self.topic, self.cursor.partition)) else {
            self.cursor.skipped = self.cursor.skipped.saturating_add(1);
            return Ok(());
        };
        let (key, fallback) = (copy.key.as_deref(), self.cursor.partition.cast_unsigned());
        let index = same.unwrap_or_else(|| partition_for(target, Strategy::Sticky, key, fallback));
        self.sender.send(&mut user.admin, (&target.name, index), &copy).map(drop)
    }

    /// `None` if the record is gone, or if the user may not read it.
    fn original(&mut self, letter: &Letter, user: &mut User) -> Result<Option<Contents>> {
        let Origin { topic, partition: Some(index), offset: Some(offset), .. } = &letter.origin
        else {
            return Ok(None);
        };
        let key = (topic.clone(), *index);
        if !self.ends.contains_key(&key) {
            let may_read = user.viewer.allows(Operation::Read, ResourceType::Topic.named(topic));
            let image = user.viewer.image();
            let exists =
                image.topic(topic).is_some_and(|it| it.partition(PartitionIndex(*index)).is_some());
            let end = (may_read && exists)
                .then(|| user.admin.list_offset(topic, *index, OffsetSpec::Latest));
            self.ends.insert(key.clone(), end.transpose()?.map_or(0, |it| it.offset));
        }
        let mut original = None;
        if (0..self.ends[&key]).contains(offset) {
            let mut keep = |it: &RecordView<'_>| original = letter.original(it);
            let mut one = *offset..offset + 1;
            user.admin.read_some((topic, *index), &mut one, 1, ReadUncommitted, &mut keep)?;
            self.read.add((topic, *index), *offset..offset + 1, usize::from(original.is_some()));
        }
        Ok(original)
    }
}

fn record_read(read: Tally, user: &User) {
    read.record(&user.viewer, ("ReadRecords", Activity::Read), Some(&user.action.to_string()));
}

fn counted(count: usize, noun: &str) -> String {
    format!("{count} {noun}{}", if count == 1 { "" } else { "s" })
}
