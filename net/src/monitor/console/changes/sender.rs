//! What the jobs that send records share: an idempotent producer, its audit event, and the words
//! for who will read a record.

use std::{
    collections::{BTreeMap, HashMap},
    thread,
    time::{Duration, Instant},
};

use millrace_engine::{
    batch::{BatchBuilder, BatchOptions, NewRecord, NewRecordHeader},
    types::ProducerId,
};

use super::{super::tally::Tally, User, job::outcome};
use crate::{
    audit::Activity,
    client::{
        admin::{Admin, GroupKind, SurveyedGroup},
        cluster::TopicInfo,
        error::{ClientError, Kind, Result},
        partitioner::Strategy,
    },
    limits::{AUDIT_COMMIT_WAIT, CONSOLE_ROWS},
    monitor::wall_ms,
};

/// The key, the value and the headers of a record.
#[derive(Default)]
pub(super) struct Contents {
    pub(super) key: Option<Vec<u8>>,
    pub(super) value: Option<Vec<u8>>,
    pub(super) headers: Vec<(Vec<u8>, Option<Vec<u8>>)>,
}

/// It sends one record at a time, so that a failure tells exactly which records were sent.
pub(super) struct Sender {
    producer_id: ProducerId,
    sequences: HashMap<(String, i32), i32>,
    pub(super) tally: Tally,
}

impl Sender {
    pub(super) fn new(admin: &mut Admin) -> Result<Self> {
        let producer_id = ProducerId(admin.new_producer_id()?);
        Ok(Self { producer_id, sequences: HashMap::new(), tally: Tally::default() })
    }

    /// Returns the record's offset. Send nothing more after an error.
    pub(super) fn send(
        &mut self,
        admin: &mut Admin,
        (topic, index): (&str, i32),
        Contents { key, value, headers }: &Contents,
    ) -> Result<i64> {
        let headers: Vec<NewRecordHeader<'_>> =
            headers.iter().map(|(name, value)| (&name[..], value.as_deref())).collect();
        let (key, value) = (key.as_deref(), value.as_deref());
        let sequence = self.sequences.entry((topic.to_owned(), index)).or_default();
        let options = BatchOptions {
            producer_id: self.producer_id,
            producer_epoch: 0,
            base_sequence: *sequence,
            ..BatchOptions::default()
        };
        let (mut builder, mut batch) = (BatchBuilder::new(), Vec::new());
        builder
            .push(&NewRecord { timestamp_ms: wall_ms(), key, value, headers: &headers })
            .and_then(|_| builder.finish(&options, &mut batch))
            .map_err(|error| ClientError::invalid(error.to_string()))?;
        // The client has retried a retriable error, and any attempt may have been stored.
        let sent = admin.produce_batch((topic, index), &batch).map_err(|error| {
            if error.is_retriable() {
                ClientError::new(Kind::TimedOut, error.to_string())
            } else {
                error
            }
        });
        match &sent {
            Ok(offset) => {
                *sequence += 1;
                self.tally.add((topic, index), *offset..offset + 1, 1);
            }
            Err(error) => self.tally.failure = Some((topic.to_owned(), outcome(error))),
        }
        sent
    }

    /// Records what it has sent, and waits for that event as a handler does.
    pub(super) fn finish(self, user: &User, operation: &str) {
        let (action, began) = (user.action.to_string(), Instant::now());
        let event = self.tally.record(&user.viewer, (operation, Activity::Create), Some(&action));
        let Some(mut committed) = event else { return };
        while committed.try_take().is_none() && began.elapsed() < AUDIT_COMMIT_WAIT {
            thread::sleep(Duration::from_millis(2));
        }
    }
}

/// The partition that a producer with `strategy` chooses for `key`, or else the one for `fallback`.
pub(super) fn partition_for(
    topic: &TopicInfo,
    strategy: Strategy,
    key: Option<&[u8]>,
    fallback: u32,
) -> i32 {
    let count = u32::try_from(topic.partitions.len()).unwrap_or(u32::MAX).max(1);
    (strategy.hash(key).unwrap_or(fallback) % count).cast_signed()
}

/// For each of `topics`, a sentence that names the groups that have offsets in it.
pub(super) fn readers(admin: &mut Admin, topics: &[&str]) -> Vec<String> {
    let groups = all_groups(admin);
    let sentence = |topic: &&str| {
        let Ok(groups) = &groups else { return "Its groups cannot be listed now.".to_owned() };
        let reading = groups.iter().filter(|it| it.1.offsets.keys().any(|key| *key.0 == **topic));
        let names = Vec::from_iter(reading.map(|it| it.0.as_str()));
        match names.split_at_checked(CONSOLE_ROWS).unwrap_or((&names, &[])) {
            ([], _) => "No group that you can see has offsets in it.".to_owned(),
            (first, []) => format!("Read by: {}.", first.join(", ")),
            (first, rest) => format!("Read by: {} and {} more.", first.join(", "), rest.len()),
        }
    };
    topics.iter().map(sentence).collect()
}

/// The offsets of the groups of every kind that the user may describe.
pub(super) fn all_groups(admin: &mut Admin) -> Result<BTreeMap<String, SurveyedGroup>> {
    let mut groups = admin.survey_groups(false)?;
    for listed in admin.list_groups()?.into_iter().filter(|it| it.kind() == GroupKind::Share) {
        // The user may be allowed to list a group, but not to describe it.
        if let Ok(group) = admin.survey_group(&listed.group_id, GroupKind::Share, false) {
            groups.insert(listed.group_id, group);
        }
    }
    Ok(groups)
}
