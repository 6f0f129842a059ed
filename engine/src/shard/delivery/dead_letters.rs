//! Writes the dead letters of one share-partition (KIP-1191).
//!
//! A letter that cannot be written is retried for as long as the group names a dead-letter topic.
//! It may therefore repeat, but is never missing.

use super::{
    Deliveries, Key,
    letter_batch::Template,
    letter_write::{WriteLetters, max_batch_bytes, takes_dead_letters},
    log_reads::{Found, headers, read},
};
use crate::{
    batch::Header,
    config::ShareSettings,
    io::{Env, buf::Chain},
    limits::{DEAD_LETTER_FAILURES_UNLOGGED, EVENT_TEXT_CHARS, SHARE_RETRY_PAUSE},
    shard::{failure::Failure, routing::Router},
    share::{Cause, DeadLetter},
    types::{PartitionIndex, TopicPartition},
};

/// Why letters were not written, for the operator.
type Reason = &'static str;

const MISSING: Reason =
    "the topic does not exist; create it, or correct the group's errors.deadletterqueue.topic.name";

const UNREADABLE: Reason = "the records cannot be read; repair their partition, or set \
                            errors.deadletterqueue.copy.record.enable=false on the group";

pub(super) fn check_topic_name(name: &str, settings: &ShareSettings) -> Result<(), Reason> {
    let is_allowed = name.starts_with(&settings.dead_letter_prefix) && !name.starts_with("__");
    is_allowed.then_some(()).ok_or(
        "its name must start with errors.deadletterqueue.topic.name.prefix (by default \
         `dlq.`), and not with __; choose another topic",
    )
}

pub(super) struct LetterWriter<'a, E: Env> {
    deliveries: &'a Deliveries<E>,
    router: &'a Router<E>,
    key: Key,
    /// The failures since the last success.
    failures: u32,
    /// What has been logged about these failures.
    problem: Option<String>,
}

impl<'a, E: Env> LetterWriter<'a, E> {
    pub(super) fn new(deliveries: &'a Deliveries<E>, router: &'a Router<E>, key: Key) -> Self {
        Self { deliveries, router, key, failures: 0, problem: None }
    }

    /// Why letters keep failing, and what to do.
    pub(super) fn problem(&self) -> Option<String> {
        self.problem.clone()
    }

    /// Returns how many of `due`, from the first on, may be finished. It pauses after a failure.
    pub(super) async fn write(&mut self, due: &[DeadLetter], settings: &ShareSettings) -> usize {
        let Some(topic) = &settings.dead_letter_topic else {
            (self.failures, self.problem) = (0, None);
            return due.len();
        };
        match self.write_batch(due, topic, settings).await {
            Ok(written) => {
                assert!((1..=due.len()).contains(&written), "each batch makes progress");
                (self.failures, self.problem) = (0, None);
                written
            }
            Err(reason) => {
                self.note_failure(topic, reason);
                self.deliveries.env().sleep(SHARE_RETRY_PAUSE * self.failures).await;
                0
            }
        }
    }

    fn note_failure(&mut self, topic: &str, reason: Reason) {
        self.deliveries.statistics().failed_dead_letter_writes += 1;
        if self.failures < DEAD_LETTER_FAILURES_UNLOGGED {
            self.failures += 1;
            return;
        }
        let problem =
            format!("dead letters cannot be written to topic {topic:.EVENT_TEXT_CHARS$}: {reason}");
        if self.problem.replace(problem) != self.problem {
            let (partition, group) = (self.deliveries.context().name_of(self.key.0), &self.key.1);
            crate::notice!(
                "millrace: share group {group:.EVENT_TEXT_CHARS$} cannot write dead letters \
                 of {partition} to topic {topic:.EVENT_TEXT_CHARS$}, and keeps their records \
                 unfinished: {reason}"
            );
        }
    }

    async fn write_batch(
        &self,
        due: &[DeadLetter],
        name: &str,
        settings: &ShareSettings,
    ) -> Result<usize, Reason> {
        check_topic_name(name, settings)?;
        let ((source, group), image) = (self.key.clone(), self.deliveries.image());
        let topic = image.topic(name).ok_or(MISSING)?;
        if !takes_dead_letters(topic) {
            return Err("set errors.deadletterqueue.group.enable=true on the topic");
        }
        let template = Template {
            topic: image.topic_by_id(source.topic).ok_or(UNREADABLE)?.name.clone(),
            partition: source.partition.0,
            group,
            timestamp_ms: self.deliveries.env().wall_ms(),
            max_bytes: max_batch_bytes(self.deliveries.context().pool(), topic),
            copies_records: settings.dead_letter_copies_record,
        };
        // Only the source tells which of the exhausted offsets compaction has removed.
        let is_exhausted = due.iter().any(|it| it.cause == Cause::DeliveryLimit);
        let found = match template.copies_records || is_exhausted {
            true => self.read_source(due[0].offset).await,
            false => None,
        };
        let without = (!template.copies_records).then(|| (Chain::new(), i64::MAX));
        let (records, end) = found.or(without).ok_or(UNREADABLE)?;
        let letters = due[..due.partition_point(|it| it.offset < end)].to_vec();
        let build = move || template.build(&letters, &records);
        let (batch, written) = self.deliveries.env().run_long(build).await;
        let Some(header) = Header::from_prefix(&batch) else { return Ok(written) };
        let partitions = i32::try_from(topic.partitions.len()).unwrap_or(i32::MAX);
        let partition = PartitionIndex(source.partition.0 % partitions);
        let request = WriteLetters { target: TopicPartition { topic: topic.id, partition }, batch };
        let sent = request.send(self.router).await;
        sent.map_err(|failure| match failure {
            Failure::Invalid => {
                "the topic refuses them; check its cleanup.policy and max.message.bytes"
            }
            _ => "the topic takes no writes; check its leader, its in-sync replicas and its disk",
        })?;
        self.deliveries.statistics().dead_letters += u64::from(header.record_count.unsigned_abs());
        Ok(written)
    }

    /// The batches from `offset` on, and the later offset up to which they are complete.
    async fn read_source(&self, offset: i64) -> Option<(Chain, i64)> {
        let partition = self.deliveries.led(self.key.0).ok()?;
        let end = partition.log().offsets().high_watermark();
        match read(&partition, offset, end, 1).await.ok()? {
            Found::Batches(batches, _) => {
                let end = headers(&batches).last()?.1.next_offset();
                Some((batches, end.0))
            }
            Found::GapUntil(end) => Some((Chain::new(), end)),
            Found::Nothing | Found::Downloading => None,
        }
    }
}
