//! `millrace produce`: each line of standard input is a record, as with
//! `kafka-console-producer.sh` and kcat.

mod encoding;
mod line;
mod line_end;
pub(crate) mod tally;

use std::{
    io::{self, BufRead, BufReader},
    path::PathBuf,
    time::{Duration, Instant},
};

use clap::Args;
use encoding::{Encoders, Encoding};
use line::Layout;
use line_end::LineEnd;
use millrace_net::client::{
    config::ProducerConfig,
    diagnosis::with_quorum_state,
    error::{ClientError, Kind},
    producer::{Producer, ProducerRecord},
    security::ClientSecurity,
};
use tally::Tally;

use crate::{
    bootstrap::{Bootstrap, DEFAULT_SERVERS},
    failure::{Failure, Outcome},
    quantity, settings,
};

/// What a pipe holds. A read returns what is there, so a single line does not wait.
const INPUT_BYTES: usize = 64 << 10;

/// The default of `batch.size`. With Kafka's, the requests of a large input cost more than its
/// records.
const BATCH_BYTES: usize = 256 << 10;

/// Stands for a `batch.size` that no setting has given.
const UNSET: usize = usize::MAX;

/// Send each line of standard input as a record
#[derive(Debug, Args)]
pub(crate) struct Produce {
    #[command(flatten)]
    bootstrap: Bootstrap,
    /// Topic name
    #[arg(long)]
    topic: String,
    /// Send to this partition [default: chosen by the partitioner]
    #[arg(long)]
    partition: Option<i32>,
    /// Split each line into key and value at this separator; for a tab, write $'\t' in the shell
    #[arg(long, short = 'K', value_name = "TEXT")]
    key_separator: Option<String>,
    /// Use this key for every record
    #[arg(long, conflicts_with = "key_separator")]
    key: Option<String>,
    /// Add this header to every record; may be repeated
    #[arg(long, visible_alias = "headers", value_name = "NAME=VALUE")]
    header: Vec<String>,
    /// Send a key or value that equals this text as null
    #[arg(long, value_name = "TEXT")]
    null_marker: Option<String>,
    #[command(flatten)]
    encoding: Encoding,
    /// What ends a line
    #[arg(long, value_enum, default_value = "lf")]
    line_end: LineEnd,
    /// Required acknowledgements: 0, 1, or all or -1 [default: all]
    #[arg(long, allow_negative_numbers = true, visible_alias = "request-required-acks")]
    acks: Option<String>,
    /// Compression codec: none, gzip, snappy, lz4 or zstd [default: none]
    #[arg(
        long,
        visible_alias = "compression-codec",
        num_args = 0..=1,
        default_missing_value = "gzip"
    )]
    compression_type: Option<String>,
    /// Maximum batch size in bytes, or with a unit such as 16k or 1MiB (batch.size) [default:
    /// 256KiB, or 16KiB without idempotence and in kafka-console-producer]
    #[arg(long, visible_alias = "max-partition-memory-bytes", value_parser = quantity::bytes)]
    batch_size: Option<usize>,
    /// How long a batch waits for more records, in ms or with a unit such as 1s (linger.ms)
    #[arg(long, visible_alias = "timeout", value_parser = quantity::milliseconds)]
    linger_ms: Option<u64>,
    /// Other commands have this flag. Without it here, the parser suggests `--timeout`.
    #[arg(long, hide = true)]
    timeout_ms: Option<String>,
    /// Send at most this many records per second
    #[arg(long, value_name = "RECORDS/S")]
    rate: Option<f64>,
    /// Wait for each record's acknowledgement before sending the next
    #[arg(long)]
    sync: bool,
    /// A kafka-console-producer reader property: parse.key, key.separator, parse.headers,
    /// headers.delimiter, ignore.error or null.marker
    #[arg(long, visible_alias = "reader-property", value_name = "NAME=VALUE")]
    property: Vec<String>,
    /// File of reader properties; --property overrides it
    #[arg(long, value_name = "FILE")]
    reader_config: Option<PathBuf>,
    /// Client properties file; all other flags override it
    #[arg(long, visible_alias = "producer.config", value_name = "FILE")]
    command_config: Option<PathBuf>,
    /// A producer setting, with Kafka's name; may be repeated
    #[arg(long, visible_alias = "command-property", value_name = "NAME=VALUE")]
    producer_property: Vec<String>,
}

impl Produce {
    /// Runs the command.
    pub(crate) fn run(mut self) -> Outcome {
        if self.timeout_ms.is_some() {
            return Err(Failure::line(
                "produce has no --timeout-ms; to limit how long a record may take, pass \
                 --producer-property delivery.timeout.ms=MS",
            ));
        }
        let of_file = settings::listed("--reader-config", self.reader_config.as_deref())?;
        self.property.splice(..0, of_file);
        let layout = self.layout()?;
        let headers = self.headers()?;
        let (config, security) = self.config()?;
        let encoders = self.encoding.load(
            &self.bootstrap,
            self.command_config.as_deref(),
            &self.producer_property,
        )?;
        let connect = || Producer::connect_secured(config.clone(), &security);
        let producer = self.bootstrap.startup().connect(config.max_block_ms, connect)?;
        let explain = |error| with_quorum_state(error, &config.client, &security);
        let tally = Tally::start(&producer);
        let sent = self.send_lines(&producer, (&layout, &encoders), &headers, &tally, &explain);
        producer.flush();
        drop(producer);
        let ended = tally.finish(explain);
        sent.and(ended)
    }

    fn send_lines(
        &self,
        producer: &Producer,
        (layout, encoders): (&Layout, &Encoders),
        headers: &[(String, String)],
        tally: &Tally,
        explain: &dyn Fn(ClientError) -> ClientError,
    ) -> Outcome {
        let mut input = BufReader::with_capacity(INPUT_BYTES, io::stdin().lock());
        let mut text = Vec::new();
        let (start, mut sent) = (Instant::now(), 0);
        loop {
            text.clear();
            let read = input
                .read_until(b'\n', &mut text)
                .map_err(|error| Failure::line(format!("cannot read standard input: {error}")))?;
            if read == 0 || tally.is_denied() {
                return Ok(());
            }
            if sent == 0 && encoders.keeps_mark(&text) {
                millrace_engine::notice!(
                    "millrace: the input starts with a byte order mark, and its bytes are sent as \
                     they are; if it is text, save it as UTF-8 without the mark"
                );
            }
            for line in self.line_end.split(&text) {
                self.throttle(start, sent);
                sent += 1;
                if encoders.skips(line) {
                    continue;
                }
                let mut parts = layout.parse(line, sent)?;
                let key = self.key.as_deref().map(str::as_bytes).or(parts.key);
                let [encoded_key, encoded_value] = encoders.encode([key, parts.value], sent)?;
                let given =
                    headers.iter().map(|(name, value)| (name.as_bytes(), Some(value.as_bytes())));
                parts.headers.extend(given);
                let record = ProducerRecord {
                    topic: &self.topic,
                    partition: self.partition,
                    timestamp_ms: None,
                    key: encoded_key.as_deref().or(key),
                    value: encoded_value.as_deref().or(parts.value),
                    headers: &parts.headers,
                };
                self.send(producer, (&record, sent), tally).map_err(explain)?;
            }
        }
    }

    fn send(
        &self,
        producer: &Producer,
        (record, line): (&ProducerRecord<'_>, u64),
        tally: &Tally,
    ) -> Result<(), ClientError> {
        let sent = match self.sync {
            true => producer.send_and_wait(record).map(|_| tally.add(1, None)),
            false => producer.send(record, None),
        };
        let Err(error) = sent else { return Ok(()) };
        tally.add(1, Some(&error.during(&format!("line {line}"))));
        // The next record may well be fine.
        if error.kind() == Kind::Invalid && self.partition.is_none() { Ok(()) } else { Err(error) }
    }

    /// Sleeps until record number `sent` is due.
    fn throttle(&self, start: Instant, sent: u64) {
        let Some(rate) = self.rate.filter(|rate| *rate > 0.0) else { return };
        #[expect(clippy::cast_precision_loss, reason = "a count of records stays far below 2^53")]
        let due = start + Duration::from_secs_f64(sent as f64 / rate);
        std::thread::sleep(due.saturating_duration_since(Instant::now()));
    }

    fn layout(&self) -> Outcome<Layout> {
        let mut layout = Layout {
            key_separator: self.key_separator.clone(),
            null_marker: self.null_marker.clone(),
            ..Layout::default()
        };
        let (mut separator, mut delimiter) = ("\t".to_owned(), "\t".to_owned());
        let (mut parse_key, mut parse_headers) = (false, false);
        for property in &self.property {
            let (name, value) = settings::parse("--property", property)?;
            let is_on = value.trim().eq_ignore_ascii_case("true");
            match name.as_str() {
                "parse.key" => parse_key = is_on,
                "key.separator" => separator = value,
                "parse.headers" => parse_headers = is_on,
                "headers.delimiter" => delimiter = value,
                "ignore.error" => layout.ignore_error = is_on,
                "null.marker" => layout.null_marker = Some(value),
                _ => return Err(Failure::line(format!("--property {name} is not supported"))),
            }
        }
        if parse_key {
            layout.key_separator = Some(separator);
        }
        if parse_headers {
            layout.headers_delimiter = Some(delimiter);
        }
        Ok(layout)
    }

    fn headers(&self) -> Outcome<Vec<(String, String)>> {
        self.header.iter().map(|header| settings::parse("--header", header)).collect()
    }

    /// Settings, weakest first: defaults, profile, file, properties, flags of their own.
    fn config(&self) -> Outcome<(ProducerConfig, ClientSecurity)> {
        let mut config = ProducerConfig::new(DEFAULT_SERVERS);
        let kafkas_batch_bytes = std::mem::replace(&mut config.batch_size, UNSET);
        let properties = ("--producer-property", &self.producer_property[..]);
        let security =
            self.bootstrap.configure(&mut config, self.command_config.as_deref(), properties)?;
        let flags = [("acks", &self.acks), ("compression.type", &self.compression_type)];
        for (name, value) in flags {
            value.as_ref().map_or(Ok(()), |value| config.set(name, value))?;
        }
        // A batch above the topic's limit is split. Only idempotence keeps the order then.
        let may_grow = config.idempotent() && !self.bootstrap.startup().waits();
        config.batch_size = match self.batch_size.unwrap_or(config.batch_size) {
            UNSET if may_grow => (config.buffer_memory / 8).clamp(kafkas_batch_bytes, BATCH_BYTES),
            UNSET => kafkas_batch_bytes,
            given => given,
        };
        if let Some(linger_ms) = self.linger_ms {
            config.linger_ms = linger_ms;
        }
        Ok((config, security))
    }
}
