//! The job that resets a group's offsets, or skips records up to one.

use std::{collections::BTreeMap, sync::Arc, time::Duration};

use millrace_engine::{
    acl::{Operation, ResourceType},
    text::utc,
    types::lean::LeanCollect,
};
use serde::Deserialize;
use serde_json::{Value, json};

use super::{Command, Item, Job, Plan, Report, User};
use crate::{
    client::{
        admin::{Admin, Fetch, GroupKind, PartitionOffsets, ResetTarget},
        config::IsolationLevel::{self, ReadCommitted, ReadUncommitted},
        error::{ClientError, Kind, Result},
        group::{Committed, Offsets, Partitions},
    },
    limits::{CONSOLE_BATCH_BYTES, CONSOLE_FETCH_BYTES, CONSOLE_ROWS},
};

const FORGETS: &str = "The group forgets its delivery counts, and which later records it has \
    finished. An undo does not restore those.";

const CLEARS: &str = "This clears the metadata that consumers have committed with the old \
    offsets, such as the stream time of Kafka Streams. Only the Undo button of its result restores \
    that, and not the one in the Activity view.";

const RESTORES: &str = "This also restores the metadata of the offsets. The command does not.";

const MAY_BE_LATER: &str = "This is the first record that the group has not committed. A \
    consumer that commits after each batch may be failing on a later one. If so, go back and enter \
    the offset from its log.";

type Key = (Arc<str>, i32);

/// New offsets. `None` deletes the committed one.
type New = BTreeMap<Key, Option<i64>>;

/// The same by topic and partition, for JSON.
type Each = BTreeMap<String, BTreeMap<i32, Option<i64>>>;

/// The metadata of commits, by topic and partition.
type Metadata = BTreeMap<String, BTreeMap<i32, String>>;

/// Such as `{"group": "g", "topic": "t", "to": "earliest"}`, or
/// `{"group": "g", "to": "offsets", "offsets": {"t": {"0": 17, "1": null}}}`.
#[derive(Deserialize)]
#[serde(deny_unknown_fields)]
pub(super) struct Reset {
    group: String,
    /// Whether the group must be a share group. One that does not exist is then created as such.
    #[serde(default)]
    share: bool,
    /// Without one, the reset is of all partitions with a committed offset.
    topic: Option<String>,
    partition: Option<i32>,
    to: To,
    /// The offset, the shift, or the time in ms.
    #[serde(default)]
    value: i64,
    /// The last record to skip. Without one, that is the next record.
    last: Option<i64>,
    #[serde(default)]
    offsets: Each,
    /// What an undo stores with `offsets`.
    #[serde(default)]
    metadata: Metadata,
}

#[derive(Clone, Copy, Deserialize, PartialEq, Eq)]
#[serde(rename_all = "camelCase")]
enum To {
    Earliest,
    Latest,
    Time,
    Offset,
    Shift,
    /// Past a record.
    Skip,
    Offsets,
}

impl Job for Reset {
    type Work = (GroupKind, New);

    fn commands(&self) -> Vec<Command> {
        self.commands_for(&self.offsets, self.to)
    }

    fn plan(&self, user: &mut User) -> Result<(Plan, Self::Work)> {
        let kind = user.admin.inactive_kind(&self.group, self.share.then_some(GroupKind::Share))?;
        let committed = user.admin.survey_group(&self.group, kind, false)?.offsets;
        let old = |key: &Key| committed.get(key).map(|it| it.offset);
        let (mut new, mut warnings) = self.targets(user, &committed)?;
        let skipped = match new.iter_mut().next().filter(|_| self.to == To::Skip) {
            Some((key, Some(offset))) => {
                Some(self.skip(user, key, old(key), offset, &mut warnings)?)
            }
            _ => None,
        };
        let pinned = nested(new.iter().map(|(key, new)| (key, *new)));
        new.retain(|key, new| *new != old(key));
        let mut needs = vec![(Operation::Read, ResourceType::Group, self.group.clone())];
        if new.values().any(Option::is_none) {
            needs.push((Operation::Delete, ResourceType::Group, self.group.clone()));
        }
        let mut topic_ids = Vec::new();
        for topic in pinned.keys() {
            topic_ids.push(user.topic(topic)?.topic_id.to_string());
            needs.push((Operation::Read, ResourceType::Topic, topic.clone()));
        }
        let metadata = metadata_of(new.iter().map(|(key, new)| (key, self.metadata(key, *new))));
        let had_metadata = |key| committed.get(key).is_some_and(|it| !it.metadata.is_empty());
        warnings.extend((kind == GroupKind::Share).then(|| FORGETS.to_owned()));
        warnings.extend(new.keys().any(had_metadata).then(|| CLEARS.to_owned()));
        warnings.extend((!metadata.is_empty()).then(|| RESTORES.to_owned()));
        let to = if self.to == To::Skip { To::Offsets } else { self.to };
        let what = if self.to == To::Skip { "Skip records" } else { "Reset the offsets" };
        let plan = Plan {
            title: format!("{what} of the group {}", self.group),
            items: skipped.map_or_else(|| items(&mut user.admin, &new, &committed), |it| vec![it]),
            basis: json!([topic_ids, kind.name()]),
            commands: Some(self.commands_for(&pinned, to)),
            pinned: json!({ "to": "offsets", "offsets": pinned, "metadata": metadata }),
            warnings,
            confirmation: None,
            needs,
            undo: Some(restoring(&self.group, kind, new.keys(), &committed)),
        };
        Ok((plan, (kind, new)))
    }

    fn apply(&self, (kind, new): Self::Work, user: &mut User) -> Result<Report> {
        let (stored, deleted) = split(&new);
        let stored = stored.into_iter().map(|(key, offset)| {
            let metadata = self.metadata(&key, Some(offset)).cloned().unwrap_or_default();
            (key, Committed { metadata, ..Committed::at(offset) })
        });
        let stored: Offsets = stored.collect_map();
        let (admin, group) = (&mut user.admin, &self.group);
        let stored = (!stored.is_empty()).then(|| admin.reset_offsets(group, kind, &stored));
        let deleted = (!deleted.is_empty()).then(|| admin.delete_group_offsets(group, &deleted));
        let result = |(key, new): (&Key, &Option<i64>)| {
            let call = if new.is_some() { &stored } else { &deleted };
            let error =
                call.as_ref().and_then(|it| it.as_ref().map_or_else(Some, |it| it.get(key)));
            error.cloned().map_or(Ok(()), Err)
        };
        Ok(new.iter().map(result).collect())
    }
}

impl Reset {
    /// Metadata belongs to its offset. So a partition gets none if retention has deleted that.
    fn metadata(&self, (topic, index): &Key, new: Option<i64>) -> Option<&String> {
        let is_as_given = self.offsets.get(&**topic)?.get(index) == Some(&new);
        self.metadata.get(&**topic)?.get(index).filter(|_| is_as_given)
    }

    /// The new offsets, and a warning for each that is not the requested one.
    fn targets(&self, user: &mut User, committed: &Offsets) -> Result<(New, Vec<String>)> {
        let given = self.offsets.iter().flat_map(|(topic, all)| {
            all.iter().map(move |(index, offset)| ((Arc::from(&**topic), *index), *offset))
        });
        let (given, mut deleted) = split(&given.collect());
        deleted.retain(|_| self.to == To::Offsets);
        let partitions: Partitions = match (self.to, self.topic.as_deref(), self.partition) {
            (To::Offsets, ..) => given.keys().cloned().collect(),
            (To::Skip, _, None) | (_, None, Some(_)) => {
                return Err(ClientError::invalid("Choose a topic and one of its partitions."));
            }
            (_, Some(topic), chosen) => {
                let all = user.topic(topic)?.partitions.into_iter().map(|it| it.partition);
                let some = all.filter(|it| chosen.is_none_or(|chosen| chosen == *it));
                let some: Partitions = some.map(|it| (topic.into(), it)).collect();
                if some.is_empty() {
                    return Err(ClientError::invalid("The topic has no such partition."));
                }
                some
            }
            (_, None, None) => committed.keys().cloned().collect(),
        };
        let target = match self.to {
            To::Earliest => ResetTarget::Earliest,
            To::Latest => ResetTarget::Latest,
            To::Time => ResetTarget::Time(self.value.max(0)),
            To::Offset => ResetTarget::Offset(self.value),
            To::Shift => ResetTarget::ShiftBy(self.value),
            To::Skip => self.last.map_or(ResetTarget::ShiftBy(0), ResetTarget::Offset),
            To::Offsets => ResetTarget::Offsets(given),
        };
        let plan = user.admin.plan_reset(&partitions, committed, &target)?;
        let stored = plan.offsets.into_iter().map(|(key, offset)| (key, Some(offset)));
        let new = stored.chain(deleted.into_iter().map(|key| (key, None)));
        Ok((new.collect(), plan.notes.into_values().collect()))
    }

    /// Moves `offset` past the first record from there on, and describes that record.
    fn skip(
        &self,
        user: &mut User,
        key: &Key,
        old: Option<i64>,
        offset: &mut i64,
        warnings: &mut Vec<String>,
    ) -> Result<Item> {
        let wrong = |text: String| Err(ClientError::invalid(text));
        let found = match next_record(&mut user.admin, key, *offset, ReadUncommitted) {
            Err(error) if error.is_authorization_failure() => {
                let lack = user.viewer.lack(Operation::Read, ResourceType::Topic.named(&key.0));
                return wrong(format!("{lack} A skip needs Read on the group too."));
            }
            found => found?,
        };
        let (at, time_ms) = match (self.last, found) {
            (Some(last), _) if Some(last) < old => {
                return wrong(format!("The group has already passed offset {last}."));
            }
            (Some(last), _) if found.is_none_or(|it| it.0 != last) => {
                return wrong(format!("The partition has no record at offset {last}."));
            }
            (_, None) => return wrong("The group has read every record here.".to_owned()),
            (_, Some(found)) => found,
        };
        // The search gives up in a long aborted transaction.
        let committed = match next_record(&mut user.admin, key, at, ReadCommitted) {
            Err(error) if error.kind() == Kind::Invalid => None,
            found => found?.map(|it| it.0),
        };
        if committed != Some(at) {
            let next = committed.map(|it| format!(" Its next record is at offset {it}."));
            warnings.push(format!(
                "A consumer with read_committed does not get this record, because of an aborted \
                 or open transaction.{}",
                next.unwrap_or_default()
            ));
        }
        warnings.extend(self.last.is_none().then(|| MAY_BE_LATER.to_owned()));
        let time = (time_ms >= 0).then(|| format!(", from {}", iso8601(time_ms)));
        let earlier = match old.filter(|_| self.last.is_some()).map(|old| at - old) {
            Some(count @ 1..) => format!(", and {} before it", records(count)),
            None if self.last.is_some() => ", and all before it".to_owned(),
            _ => String::new(),
        };
        *offset = at + 1;
        let note = format!("Skips the record at offset {at}{}{earlier}.", time.unwrap_or_default());
        let mut item = item(key, old, Some(*offset)).with_note(note);
        item.link = user.shows_records.then(|| {
            json!({
                "topic": &*key.0, "view": "records", "partition": key.1, "offset": at,
                "uncommitted": (committed != Some(at)).then_some(""),
            })
        });
        Ok(item)
    }

    fn commands_for(&self, offsets: &Each, to: To) -> Vec<Command> {
        let reset = |topic: Option<String>| {
            let mut command = Command::new("groups reset-offsets").option("group", &self.group);
            if self.share {
                command = command.flag("share");
            }
            match topic {
                Some(topic) => command.option("topic", topic),
                None => command.flag("all-topics"),
            }
        };
        let partition = self.partition.map(|it| format!(":{it}")).unwrap_or_default();
        let command = reset(self.topic.as_ref().map(|topic| format!("{topic}{partition}")));
        let command = match to {
            To::Earliest => command.flag("to-earliest"),
            To::Latest => command.flag("to-latest"),
            To::Time => command.option("to-datetime", iso8601(self.value)),
            To::Offset => command.option("to-offset", self.value),
            To::Shift => command.option("shift-by", self.value),
            To::Skip => match self.last {
                Some(last) => command.option("to-offset", last.saturating_add(1)),
                None => command.option("shift-by", 1),
            },
            To::Offsets => {
                let each = offsets.iter().flat_map(|(topic, all)| {
                    all.iter().map(move |(index, offset)| (format!("{topic}:{index}"), offset))
                });
                let command = |(topic, offset): (String, &Option<i64>)| match offset {
                    Some(offset) => reset(Some(topic)).option("to-offset", offset).flag("execute"),
                    None => Command::new("groups delete-offsets")
                        .option("group", &self.group)
                        .option("topic", topic),
                };
                return each.map(command).collect();
            }
        };
        vec![command.flag("execute")]
    }
}

/// The job and the form that give `partitions` back what the group has `committed`.
pub(super) fn restoring<'a>(
    group: &str,
    kind: GroupKind,
    partitions: impl Iterator<Item = &'a Key>,
    committed: &Offsets,
) -> (&'static str, Value) {
    // A share group cannot lose the start offset of a single partition.
    let share = kind == GroupKind::Share;
    let old = partitions.map(|key| (key, committed.get(key)));
    let old = Vec::from_iter(old.filter(|it| !share || it.1.is_some()));
    let form = json!({
        "group": group, "share": share, "to": "offsets",
        "offsets": nested(old.iter().map(|(key, old)| (*key, old.map(|it| it.offset)))),
        "metadata": metadata_of(old.iter().map(|(key, old)| (*key, old.map(|it| &it.metadata)))),
    });
    ("reset-offsets", form)
}

fn metadata_of<'a>(all: impl Iterator<Item = (&'a Key, Option<&'a String>)>) -> Metadata {
    nested(all.filter_map(|(key, text)| Some((key, text.filter(|it| !it.is_empty())?.clone()))))
}

fn iso8601(time_ms: i64) -> String {
    format!("{:.3}", utc(Duration::from_millis(time_ms.try_into().unwrap_or(0))))
}

fn nested<'a, V>(all: impl Iterator<Item = (&'a Key, V)>) -> BTreeMap<String, BTreeMap<i32, V>> {
    let mut each = BTreeMap::<_, BTreeMap<_, _>>::new();
    for ((topic, index), value) in all {
        each.entry(topic.to_string()).or_default().insert(*index, value);
    }
    each
}

/// The offsets to store, and those to delete.
fn split(new: &New) -> (PartitionOffsets, Partitions) {
    let stored = new.iter().filter_map(|(key, offset)| Some((key.clone(), (*offset)?)));
    let deleted = new.iter().filter(|it| it.1.is_none()).map(|it| it.0.clone());
    (stored.collect(), deleted.collect())
}

/// Each time costs a fetch, so only the first items get one, and none after an error.
fn items(admin: &mut Admin, new: &New, committed: &Offsets) -> Vec<Item> {
    let mut fetches = CONSOLE_ROWS;
    let noted = |(key, new): (&Key, &Option<i64>)| {
        let old = committed.get(key).map(|it| it.offset);
        let mut note = match new.zip(old).map(|(new, old)| new.saturating_sub(old)) {
            Some(count @ 1..) => format!("Skips {}. ", records(count)),
            Some(count @ ..0) => format!("Repeats {}. ", records(count)),
            Some(0) | None => String::new(),
        };
        if let Some(offset) = new.filter(|_| fetches > 0) {
            fetches -= 1;
            match next_record(admin, key, offset, ReadUncommitted) {
                Ok(Some((_, time_ms @ 0..))) => {
                    note += &format!("The next record is from {}.", iso8601(time_ms));
                }
                Ok(Some(_)) => {}
                Ok(None) => note += "No record follows yet.",
                Err(_) => fetches = 0,
            }
        }
        item(key, old, *new).with_note(note.trim_end())
    };
    new.iter().map(noted).collect()
}

fn item(key: &Key, old: Option<i64>, new: Option<i64>) -> Item {
    let text = |offset: Option<i64>| offset.map(|it| it.to_string());
    Item::new(format!("{}-{}", key.0, key.1), text(old), text(new))
}

/// The records at `count` offsets.
fn records(count: i64) -> String {
    match count.unsigned_abs() {
        1 => "1 record".to_owned(),
        count => format!("up to {count} records"),
    }
}

/// The offset and the time of the first record from `from` on. Transaction markers and compaction
/// leave offsets without one. A batch that cannot be read counts as a record without a time.
fn next_record(
    admin: &mut Admin,
    key: &Key,
    mut from: i64,
    level: IsolationLevel,
) -> Result<Option<(i64, i64)>> {
    for _ in 0..CONSOLE_ROWS {
        let mut batches =
            match admin.fetch_once((&key.0, key.1), from, CONSOLE_FETCH_BYTES / 32, level)? {
                Fetch::Batches(batches) => batches.capped(CONSOLE_BATCH_BYTES),
                Fetch::StartsAt(_) => break,
                Fetch::Ended => return Ok(None),
            };
        while let Some(header) = batches.peek() {
            let mut first = None;
            let read = batches.next_batch(from, &mut |record| {
                first.get_or_insert((record.offset, record.timestamp_ms));
            });
            if first.is_some() || read.is_err() {
                return Ok(first.or(Some((from.max(header.base_offset.0), -1))));
            }
            from = from.max(header.next_offset().0);
        }
    }
    Err(ClientError::invalid(format!("The record at offset {from} cannot be read now. Try again.")))
}
