//! `millrace consume`: records to standard output, as `kafka-console-consumer.sh` and kcat print
//! them. With a group its members share the topic, and what was printed is committed; without one,
//! partitions are read from offsets.

mod awaited;
mod commits;
mod deserializer;
mod fields;
mod format;
mod included;
mod progress;
mod share;
mod start;

use std::{
    path::PathBuf,
    sync::{
        Arc,
        atomic::{AtomicBool, Ordering},
    },
    time::Duration,
};

use clap::Args;
use fields::Fields;
use format::Format;
use included::Included;
use millrace_net::client::{
    cluster::TopicInfo,
    config::{ConsumerConfig, OffsetReset},
    consumer::{Consumer, RecordView},
    error::{ClientError, Kind},
    security::ClientSecurity,
};
use progress::Progress;
use start::Start;

use crate::{
    bootstrap::{Bootstrap, DEFAULT_SERVERS, report_retry},
    failure::{Failure, Outcome},
    gaps::Gaps,
    output::Output,
    pattern::Pattern,
    quantity::{self, Limit},
    schemas::Decoder,
    signal,
};

/// Longest wait for records before output is flushed and limits are looked at.
const POLL_MS: u64 = 100;

/// Small batches share a write up to this size. With more, a slow reader would delay the polls.
const WRITE_BYTES: usize = 4 << 10;

/// How long after `--timeout-ms` a consumer tries to confirm that no record is left.
const CONFIRMATION_MAX: Duration = Duration::from_secs(10);

/// Read records from a topic and print them
#[derive(Debug, Args)]
pub(crate) struct Consume {
    #[command(flatten)]
    bootstrap: Bootstrap,
    /// Topic name
    #[arg(long, required_unless_present = "include")]
    topic: Option<String>,
    /// Read all topics whose whole name matches, including topics created later
    #[arg(long, value_name = "REGEX", conflicts_with_all = ["topic", "partition"])]
    include: Option<Pattern>,
    /// Read only this partition; may be repeated [default: all partitions]
    #[arg(long)]
    partition: Vec<i32>,
    /// Join this consumer group and resume from its committed offsets
    #[arg(long, value_name = "ID")]
    group: Option<String>,
    #[command(flatten)]
    sharing: share::Sharing,
    /// Start at the earliest offset; with a group, only in partitions without a committed offset
    #[arg(long, conflicts_with = "offset")]
    from_beginning: bool,
    /// Start at this offset, or at earliest, latest, -N (N records before the end) or timestamp:MS
    #[arg(long, allow_hyphen_values = true, value_name = "OFFSET")]
    offset: Option<Start>,
    /// Stop after this many records; -1 is no limit
    #[arg(long, allow_negative_numbers = true, value_parser = quantity::count_limit)]
    max_messages: Option<Limit>,
    /// Stop if no record arrives for this many ms, or for a time such as 30s, and fail if a
    /// partition was not read to its end; -1 is no limit
    #[arg(long, allow_negative_numbers = true, value_parser = quantity::milliseconds_limit)]
    timeout_ms: Option<Limit>,
    /// Skip a record that a deserializer cannot read, instead of stopping
    #[arg(long)]
    skip_message_on_error: bool,
    /// Stop at the current end offset of every partition
    #[arg(long, short = 'e')]
    exit_at_end: bool,
    #[command(flatten)]
    fields: Fields,
    /// Print keys and values that have a schema of the registry as JSON
    #[arg(long, conflicts_with = "commits")]
    #[arg(conflicts_with_all = ["skip_message_on_error", "reject_message_on_error"])]
    decode: bool,
    /// URL of the schema registry [default: schema.registry.url of the profile, or for
    /// localhost:9092 http://localhost:8081]
    #[arg(long, value_name = "URL", requires = "decode")]
    registry: Option<String>,
    /// Print the number of records on standard error at the end
    #[arg(long)]
    count: bool,
    /// read_uncommitted or read_committed
    #[arg(long)]
    isolation_level: Option<String>,
    /// Client properties file; all other flags override it
    #[arg(long, visible_alias = "consumer.config", value_name = "FILE")]
    command_config: Option<PathBuf>,
    /// A consumer setting, with Kafka's name; may be repeated
    #[arg(long, visible_alias = "command-property", value_name = "NAME=VALUE")]
    consumer_property: Vec<String>,
}

impl Consume {
    /// Runs the command.
    pub(crate) fn run(self) -> Outcome {
        let format = self.format()?;
        if self.sharing.share {
            return share::run(&self, &format);
        }
        let (mut config, security) = self.config()?;
        let mut start = self.start(config.auto_offset_reset);
        let has_group = config.group.group_id.is_some();
        if has_group && self.offset.is_some() && self.partition.is_empty() {
            return Err(Failure::line("--offset with --group also needs --partition"));
        }
        let mut stop = self.bootstrap.startup().waits().then(stop_flag).transpose()?;
        let (client, may_create) = ((&config.client, &security), config.allow_auto_create_topics);
        let Some(awaited) = awaited::wait(&self, client, may_create, stop.as_deref())? else {
            return Ok(());
        };
        if awaited.is_new && start == Start::Latest {
            start = Start::Earliest;
            if config.auto_offset_reset == OffsetReset::Latest {
                config.auto_offset_reset = OffsetReset::Earliest;
            }
        }
        let lookup_limit = Duration::from_millis(config.client.default_api_timeout_ms);
        let mut consumer = Consumer::connect_secured(config, &security)?;
        consumer.on_long_retry(report_retry);
        let included = self.begin(&mut consumer, awaited.topic, has_group, start)?;
        // Before the idle time starts to count.
        consumer.update_positions()?;
        let idle_limit = self.timeout_ms.flatten().map(Duration::from_millis);
        let mut progress =
            Progress::new(self.max_messages.flatten(), self.exit_at_end, idle_limit, lookup_limit);
        // Without a group and a count there is nothing left to do where a signal ends the process.
        if stop.is_none() && (has_group || self.count) {
            stop = Some(stop_flag()?);
        }
        let copied = self.copy(&mut consumer, included, &format, &mut progress, stop.as_deref());
        self.report_count(progress.count());
        match copied? {
            Ok(gaps) => gaps.finish(consumer.close().map_err(Failure::from)),
            Err(error) => Err(give_up(consumer, error)),
        }
    }

    fn format(&self) -> Outcome<Format> {
        let format = self.fields.format()?;
        if !self.decode {
            return Ok(format);
        }
        self.bootstrap
            .registry(
                self.registry.as_deref(),
                self.command_config.as_deref(),
                &self.consumer_property,
            )
            .map(|registry| format.decoding(Decoder::new(registry)))
    }

    fn report_count(&self, count: u64) {
        if self.count {
            // In the words of Kafka's tool, which scripts look for.
            millrace_engine::notice!("Processed a total of {count} messages");
        }
    }

    /// Tells the consumer what to read; returns what has to be followed from then on.
    fn begin(
        &self,
        consumer: &mut Consumer,
        known: Option<TopicInfo>,
        has_group: bool,
        start: Start,
    ) -> Outcome<Option<Included>> {
        if let Some(pattern) = &self.include {
            let included = Included::begin(consumer, pattern.clone(), has_group, start)?;
            if included.is_empty() {
                if self.exit_at_end {
                    return Err(Failure::line("--include matches no topic"));
                }
                millrace_engine::notice!(
                    "millrace: --include matches no topic yet; waiting for one"
                );
            }
            return Ok(Some(included));
        }
        let topic = self.topic.as_deref().expect("required without --include");
        let info = match known {
            None => consumer.metadata(Some(&[topic]))?.topics.remove(topic),
            known => known,
        };
        let partitions = self.partitions(topic, info.as_ref())?;
        if has_group && self.partition.is_empty() {
            consumer.subscribe(&[topic])?;
        } else {
            consumer.assign(&partitions.iter().map(|&at| (topic, at)).collect::<Vec<_>>());
            partitions.iter().try_for_each(|&at| start.seek(consumer, topic, at))?;
        }
        Ok(None)
    }

    /// Where to start: as the flags say, or as one without a position does.
    fn start(&self, reset: OffsetReset) -> Start {
        let from_beginning = self.from_beginning || reset == OffsetReset::Earliest;
        self.offset.unwrap_or(if from_beginning { Start::Earliest } else { Start::Latest })
    }

    /// Prints records until there is enough, or a signal sets `stop`. In a group each poll may
    /// commit what the one before returned: that is out by then, and nothing else counts as read.
    /// Returns what was left unread, or why no more can be read: what came before is out then too.
    fn copy(
        &self,
        consumer: &mut Consumer,
        mut included: Option<Included>,
        format: &Format,
        progress: &mut Progress,
        stop: Option<&AtomicBool>,
    ) -> Outcome<Result<Gaps, ClientError>> {
        let mut output = Output::new();
        let mut text = Vec::new();
        let began = std::time::Instant::now();
        progress.check_end_offsets(consumer)?;
        progress.note_step(began, Duration::ZERO);
        let is_stopped = || stop.is_some_and(|stop| stop.load(Ordering::Relaxed));
        while !progress.is_done() && !is_stopped() {
            text.clear();
            let wait = Duration::from_millis(
                self.timeout_ms.flatten().unwrap_or(POLL_MS).clamp(1, POLL_MS),
            );
            if let Some(included) = &mut included {
                included.follow(consumer);
                if included.is_empty() && progress.is_idle() {
                    return Ok(Ok(Gaps::default()));
                }
                if included.is_empty() {
                    std::thread::sleep(wait);
                    continue;
                }
            }
            let began = std::time::Instant::now();
            let (count, unreadable) = self.poll(consumer, wait, format, progress, &mut text);
            // The next poll may wait, and the reader of a pipe must not wait with it.
            output.bytes(&text).and_then(|()| output.flush())?;
            if count > 0 {
                progress.note_records();
            }
            if unreadable.is_none() {
                progress.check_end_offsets(consumer)?;
            }
            progress.note_step(began, wait);
            if stop.is_some() {
                progress.give_back(consumer);
            }
            if let Some(error) = unreadable {
                return Ok(Err(error));
            }
        }
        // A signal is the normal end only of a consumer that has no other.
        Ok(Ok(if is_stopped() && !self.exit_at_end {
            Gaps::default()
        } else {
            progress.gaps(consumer)
        }))
    }

    /// Fills `text` with the next batches, and waits only for the first. Returns their number of
    /// records, and why no more can be read.
    fn poll(
        &self,
        consumer: &mut Consumer,
        wait: Duration,
        format: &Format,
        progress: &mut Progress,
        text: &mut Vec<u8>,
    ) -> (usize, Option<ClientError>) {
        let mut count = 0;
        let mut unreadable = None;
        while text.len() < WRITE_BYTES && unreadable.is_none() && !progress.has_enough() {
            let start = text.len();
            let visit = &mut |record: &RecordView<'_>| {
                if unreadable.is_none() && progress.take(record) {
                    unreadable = self.print(format, record, text).err();
                }
                if unreadable.is_some() {
                    progress.refuse(record);
                }
            };
            let polled = match count {
                0 => consumer.poll_each(wait, visit),
                _ => consumer.show_fetched(visit),
            };
            match polled {
                Ok(0) => break,
                Ok(more) => count += more,
                Err(error) => {
                    text.truncate(start);
                    return (count, Some(error));
                }
            }
        }
        (count, unreadable)
    }

    fn print(
        &self,
        format: &Format,
        record: &RecordView<'_>,
        text: &mut Vec<u8>,
    ) -> Result<(), ClientError> {
        match format.print(record, None, text) {
            Err(reason) if self.skip_message_on_error => {
                millrace_engine::notice!("millrace: {reason}; skipping the record");
                Ok(())
            }
            Err(reason) if self.decode => Err(ClientError::invalid(reason)),
            printed => printed.map_err(|reason| {
                ClientError::invalid(format!(
                    "{reason}; choose another deserializer, or pass --skip-message-on-error"
                ))
            }),
        }
    }

    /// Settings, weakest first: defaults, profile, file, properties, flags of their own.
    fn config(&self) -> Outcome<(ConsumerConfig, ClientSecurity)> {
        let mut config = ConsumerConfig::new(DEFAULT_SERVERS);
        config.allow_auto_create_topics = false;
        // Kafka's default, which its script keeps, skips all records after an offset out of range.
        match self.offset {
            _ if self.bootstrap.startup().waits() => {}
            None | Some(Start::Latest) => {}
            Some(Start::At(_)) => config.auto_offset_reset = OffsetReset::None,
            Some(_) => config.auto_offset_reset = OffsetReset::Earliest,
        }
        let properties = ("--consumer-property", &self.consumer_property[..]);
        let security =
            self.bootstrap.configure(&mut config, self.command_config.as_deref(), properties)?;
        if let Some(level) = &self.isolation_level {
            config.set("isolation.level", level)?;
        }
        if let Some(group) = &self.group {
            config.set("group.id", group)?;
        }
        if self.from_beginning {
            config.set("auto.offset.reset", "earliest")?;
        }
        Ok((config, security))
    }

    fn partitions(&self, name: &str, topic: Option<&TopicInfo>) -> Outcome<Vec<i32>> {
        let Some(topic) = topic else {
            return Err(Failure::line(format!("topic {name} does not exist")));
        };
        topic.failure().map_or(Ok(()), Err)?;
        for &partition in &self.partition {
            if topic.partition(partition).is_none() {
                return Err(Failure::line(format!(
                    "partition {partition} does not exist in topic {name} (partition count: {})",
                    topic.partitions.len()
                )));
            }
        }
        if !self.partition.is_empty() {
            return Ok(self.partition.clone());
        }
        Ok(topic.partitions.iter().map(|it| it.partition).collect())
    }
}

fn stop_flag() -> Outcome<Arc<AtomicBool>> {
    signal::flag()
        .map_err(|error| Failure::line(format!("cannot install signal handlers: {error}")))
}

/// The end of a consumer that can read no more for `error`: what was printed is committed.
fn give_up(consumer: Consumer, error: ClientError) -> Failure {
    // A broker that does not answer is not waited for once more.
    if matches!(error.kind(), Kind::Refused | Kind::Protocol | Kind::Invalid)
        && let Err(error) = consumer.close()
    {
        millrace_engine::notice!(
            "millrace: cannot commit offsets, so the group will read the printed records again: \
             {error}"
        );
    }
    error.into()
}
