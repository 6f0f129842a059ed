//! `millrace log set-aside restore`: produces set-aside records to a topic.
//!
//! A first pass finds the corrupt parts and the outcomes of transactions, before anything is sent.

use std::path::{Path, PathBuf};

use clap::Args;
use millrace_engine::{
    batch::{Header, Record, RecordError, Records, record_bytes},
    io::{buf::Chain, file::ReadOnlyDisk},
    limits::FRAME_CAP_BYTES,
    log::inspect::set_aside::{Entry, Fate, Fates, Item, Reader},
    notice,
};
use millrace_net::client::{
    config::ProducerConfig,
    producer::{Producer, ProducerRecord},
};

use super::at;
use crate::{
    bootstrap::{Bootstrap, DEFAULT_SERVERS},
    failure::{Failure, Outcome},
    output::Output,
    produce::tally::Tally,
};

/// Append set-aside records to a topic, with their keys, values, headers and timestamps
///
/// The records get new offsets, and the files stay. Running it twice appends them twice. Records
/// of aborted transactions are left out.
#[derive(Debug, Args)]
pub(crate) struct Restore {
    /// A path that `list` has printed
    directory: PathBuf,
    #[command(flatten)]
    bootstrap: Bootstrap,
    /// The topic to append to
    #[arg(long)]
    topic: String,
    /// The partition to append to [default: the one with the same number]
    #[arg(long, value_parser = clap::value_parser!(i32).range(0..))]
    partition: Option<i32>,
    /// Leave out the records before this offset
    #[arg(long, value_name = "OFFSET", value_parser = clap::value_parser!(i64).range(0..))]
    first_offset: Option<i64>,
    /// Leave out the records after this offset
    #[arg(long, value_name = "OFFSET", value_parser = clap::value_parser!(i64).range(0..))]
    last_offset: Option<i64>,
    /// Restore the intact batches although others are corrupt or missing
    #[arg(long)]
    skip_corrupt: bool,
    /// Also restore transactions whose outcome is not in the files; they may have been aborted
    #[arg(long)]
    include_undecided: bool,
    /// Only count the records, without connecting to a broker
    #[arg(long)]
    dry_run: bool,
    /// Producer properties file, with Kafka's setting names
    #[arg(long, value_name = "FILE")]
    command_config: Option<PathBuf>,
}

/// The records in the chosen offsets, by what became of them.
#[derive(Default)]
struct Counts {
    restored: u64,
    aborted: u64,
    undecided: u64,
}

impl Restore {
    pub(super) fn directory(&self) -> &Path {
        &self.directory
    }

    pub(super) fn run(&self, entry: &Entry) -> Outcome {
        let Some((_, index)) = entry.partition else {
            let path = entry.path.display();
            return Err(Failure::line(format!(
                "{path} is a journal that startup could not fully replay; only directories can be \
                 restored"
            )));
        };
        if self.last_offset.is_some_and(|last| Some(last) < self.first_offset) {
            return Err(Failure::line("--last-offset must not be below --first-offset"));
        }
        let (fates, partition) = (self.check()?, self.partition.unwrap_or(index));
        let (verb, Counts { restored, aborted, undecided }) = match self.dry_run {
            true => ("Would restore", self.select(&fates, |_, _| Ok(()))?),
            false => ("Restored", self.produce(&fates, partition)?),
        };
        let (mut output, topic) = (Output::new(), &self.topic);
        output.escaped_line(&format!("{verb} {restored} record(s) to {topic}-{partition}."))?;
        if !self.dry_run {
            output.line(
                "Before you discard the files, check that the topic's retention.ms covers the \
                 old timestamps.",
            )?;
        }
        if aborted > 0 {
            output.line(&format!("Left out {aborted} record(s) of aborted transactions."))?;
        }
        if undecided > 0 {
            output.line(&format!(
                "Left out {undecided} record(s) of transactions without a known outcome; \
                 --include-undecided restores them too."
            ))?;
        }
        output.flush()
    }

    /// Calls `visit` with each item and the log start offset.
    fn walk(&self, mut visit: impl FnMut(Item, i64) -> Outcome) -> Outcome {
        let dir = &self.directory;
        let mut reader = ReadOnlyDisk::wait(Reader::open(&ReadOnlyDisk, dir)).map_err(at(dir))?;
        while let Some(item) = ReadOnlyDisk::wait(reader.next_item()).map_err(at(dir))? {
            visit(item, reader.log_start().0)?;
        }
        Ok(())
    }

    /// The first pass.
    fn check(&self) -> Outcome<Fates> {
        let mut fates = Fates::default();
        self.walk(|item, _| {
            fates.note(&item);
            let flaw = match item {
                Item::Unreadable(flaw) => Some(flaw),
                Item::Batch(header, payload) => {
                    let (offset, read) =
                        (header.base_offset, with_records(&header, &payload, |_| ()));
                    read.err().map(|it| format!("the batch at offset {offset} is invalid: {it}"))
                }
            };
            let Some(flaw) = flaw else { return Ok(()) };
            if !self.skip_corrupt {
                return Err(Failure::line(format!(
                    "{flaw}; nothing was restored; pass --skip-corrupt to restore the rest"
                )));
            }
            notice!("millrace: skipped: {flaw}");
            Ok(())
        })?;
        Ok(fates)
    }

    /// The second pass, which calls `take` with each record that is to be restored.
    fn select(
        &self,
        fates: &Fates,
        mut take: impl FnMut(&Header, Record<'_>) -> Outcome,
    ) -> Outcome<Counts> {
        let (mut counts, mut items) = (Counts::default(), 0);
        self.walk(|item, log_start| {
            items += 1;
            let Item::Batch(header, payload) = item else { return Ok(()) };
            let first = log_start.max(self.first_offset.unwrap_or(0));
            let offsets = first..=self.last_offset.unwrap_or(i64::MAX);
            let fate = fates.of(items - 1, &header);
            let taken = with_records(&header, &payload, |mut records| {
                records
                    .retain(|it| !header.is_control() && offsets.contains(&it.offset(&header).0));
                match fate {
                    Fate::Aborted => counts.aborted += records.len() as u64,
                    Fate::Undecided if !self.include_undecided => {
                        counts.undecided += records.len() as u64;
                    }
                    _ => {
                        counts.restored += records.len() as u64;
                        return records.into_iter().try_for_each(|it| take(&header, it));
                    }
                }
                Ok(())
            });
            // The first pass has reported an invalid batch.
            taken.unwrap_or(Ok(()))
        })?;
        Ok(counts)
    }

    fn produce(&self, fates: &Fates, partition: i32) -> Outcome<Counts> {
        let mut config = ProducerConfig::new(DEFAULT_SERVERS);
        // The topic's own limit decides how large a record may be.
        config.max_request_size = config.buffer_memory;
        let file = self.command_config.as_deref();
        let security = self.bootstrap.configure(&mut config, file, ("", &[]))?;
        let producer = Producer::connect_secured(config, &security)?;
        let tally = Tally::start(&producer);
        let counts = self.select(fates, |header, record| {
            if tally.has_failures() {
                return Err(Failure::line("a record has failed"));
            }
            let timestamp_ms = Some(record.timestamp_ms(header));
            let headers: Vec<_> = record.headers.collect();
            let record = ProducerRecord {
                topic: &self.topic,
                partition: Some(partition),
                timestamp_ms,
                key: record.key,
                value: record.value,
                headers: &headers,
            };
            Ok(producer.send(&record, None).inspect_err(|error| tally.add(1, Some(error)))?)
        });
        producer.flush();
        let advice = match self.partition {
            None if partition > 0 => "; --partition chooses another partition",
            _ => "",
        };
        tally.finish(|error| error).and(counts).map_err(|failure| {
            Failure::line(format!(
                "{failure}; the restore is incomplete, and the files are unchanged{advice}"
            ))
        })
    }
}

/// Calls `take` with the records of a batch, if all of them are valid.
fn with_records<T>(
    header: &Header,
    payload: &Chain,
    take: impl FnOnce(Vec<Record<'_>>) -> T,
) -> Result<T, RecordError> {
    let bytes = record_bytes(header, payload, FRAME_CAP_BYTES)?;
    Ok(take(Records::new(header, &bytes).collect::<Result<_, _>>()?))
}
