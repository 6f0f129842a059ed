//! The fields of a scenario, with their defaults and all their names.

use std::sync::LazyLock;

use clap::Args;
use serde::{Deserialize, Serialize};
use toml::Table;

use super::{
    choices::{Assignment, BatchAs, Content, Design, Driver, Durability, Format, Mode, Pacer},
    delay,
    fault::Fault,
};
use crate::{arrivals::Pattern, quantity};

const APPLICATION: &str = "Your application";

/// Every key of a scenario, with its default.
pub(super) static FIELDS: LazyLock<Table> =
    LazyLock::new(|| Table::try_from(Scenario::default()).unwrap_or_default());

/// The producer settings that have a field: Kafka's name, librdkafka's other name, and the key.
pub(super) const PRODUCER_FIELDS: [(&str, &str, &str); 5] = [
    ("acks", "request.required.acks", "acks"),
    ("linger.ms", "queue.buffering.max.ms", "linger_ms"),
    ("batch.size", "batch.size", "batch_size_bytes"),
    ("compression.type", "compression.codec", "compression_type"),
    ("max.in.flight.requests.per.connection", "max.in.flight", "max_in_flight"),
];

/// The fields and settings that change what a client is promised, and not only how fast.
const OF_GUARANTEES: [&str; 10] = [
    "acks",
    "durability",
    "replication_factor",
    "flush.messages",
    "flush.ms",
    "flush.bytes",
    "write.caching",
    "min.insync.replicas",
    "unclean.leader.election.enable",
    "enable.idempotence",
];

/// A load, in every detail. The flags override the scenario's own.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize, Args)]
#[serde(default, deny_unknown_fields)]
pub struct Scenario {
    /// Name, for reports.
    #[arg(skip)]
    pub name: String,
    /// What it is for, in a sentence.
    #[arg(skip)]
    pub description: String,
    /// How to generate the load
    #[arg(long, value_enum)]
    pub mode: Mode,
    /// Total records per second across all producers, such as 500 or 20k, or bytes of values, such
    /// as 50MB/s
    #[arg(long, value_name = "RECORDS/S", value_parser = quantity::rate)]
    #[serde(deserialize_with = "quantity::field::any_rate")]
    pub rate: f64,
    /// The bytes of values per second from which `rate` follows; 0 if that was given in records.
    #[arg(skip)]
    #[serde(deserialize_with = "quantity::field::count")]
    pub byte_rate: u64,
    /// Rates and their lengths in place of --rate, such as 5k:30s,40k:10s; they repeat until the
    /// run ends
    #[arg(long, value_name = "RATE:TIME,...")]
    pub rate_steps: String,
    /// How send times are distributed
    #[arg(long, value_enum)]
    pub arrivals: Pattern,
    /// Interval between bursts in ms, for --arrivals bursts
    #[arg(long, value_name = "MS", value_parser = quantity::milliseconds)]
    #[serde(deserialize_with = "quantity::field::milliseconds")]
    pub burst_period_ms: u64,
    /// Initial records per second for --arrivals ramp; the ramp ends at --rate
    #[arg(long, value_name = "RECORDS/S", value_parser = quantity::rate)]
    #[serde(deserialize_with = "quantity::field::rate")]
    pub ramp_from: f64,
    /// File with one send time per line, in seconds since the start, for --arrivals trace
    #[arg(long, value_name = "FILE")]
    pub trace: String,
    /// Length of the measurement after the warm-up, in seconds or with a unit, such as 5m
    #[arg(long = "duration", value_name = "SECONDS", value_parser = quantity::seconds)]
    #[serde(deserialize_with = "quantity::field::seconds")]
    pub duration_s: u64,
    /// Length of the unmeasured warm-up, in seconds
    #[arg(long = "warmup", value_name = "SECONDS", value_parser = quantity::seconds)]
    #[serde(deserialize_with = "quantity::field::seconds")]
    pub warmup_s: u64,
    /// The most seconds of unmeasured load on a Kafka that is started for the run; that load ends
    /// sooner if its CPU time per record settles, and --preheat gives it a fixed length
    #[arg(long = "preheat-limit", value_name = "SECONDS", value_parser = quantity::seconds)]
    #[serde(deserialize_with = "quantity::field::seconds")]
    pub preheat_limit_s: u64,
    /// Give up a load at a fixed rate whose records are not all delivered this many ms after its
    /// end; a sweep then reports that its target fell behind, and goes on; 0 waits for all records
    #[arg(long, value_name = "MS", value_parser = quantity::milliseconds)]
    #[serde(deserialize_with = "quantity::field::milliseconds")]
    pub max_overrun_ms: u64,
    /// Number of measurements per target; several targets run in rotating order
    #[arg(long, value_name = "N")]
    pub repetitions: u32,
    /// Size of each record's value, in bytes or with a unit, such as 16k or 1MiB
    #[arg(long = "record-size", value_name = "BYTES", value_parser = quantity::bytes)]
    #[serde(deserialize_with = "quantity::field::bytes")]
    pub record_size_bytes: usize,
    /// Sizes or ranges of sizes with their weights, in place of --record-size, such as
    /// 200:70,1k-4k:25,64k:5
    #[arg(long, value_name = "BYTES:WEIGHT,...")]
    pub record_sizes: String,
    /// What the values hold
    #[arg(long, value_enum)]
    pub payload: Content,
    /// The share of each value that is random, from 0 to 1; the rest is zeros, so the values
    /// compress to about this share
    #[arg(long, value_name = "SHARE")]
    pub random_bytes_ratio: f64,
    /// Send the lines of this text file, the documents of a .json or .jsonl file, a binary file as
    /// one value, or each file of a directory
    #[arg(long, value_name = "FILE")]
    pub payload_file: String,
    /// Send the newest values of this topic, with its spread of keys, partitions and replicas; it
    /// is on the first target unless an address follows
    #[arg(long, value_name = "TOPIC[@HOST:PORT]")]
    pub payload_topic: String,
    /// A header of every record; may be repeated
    #[arg(long, value_name = "NAME=VALUE")]
    pub header: Vec<String>,
    /// Number of distinct keys; 0 sends records without a key
    #[arg(long, value_name = "N", value_parser = quantity::count)]
    #[serde(deserialize_with = "quantity::field::count")]
    pub keys: u64,
    /// Draw keys from a Zipf distribution with this exponent, such as 1; 0 uses them in turn
    #[arg(long, value_name = "EXPONENT")]
    pub key_skew: f64,
    /// Topic to use and keep [default: each run creates and deletes a temporary topic]
    #[arg(long, value_name = "NAME")]
    pub topic: String,
    /// Number of topics, which share the rate, the producers and the consumers; with --topic, they
    /// are named NAME-0, NAME-1 and so on
    #[arg(long, value_name = "N")]
    pub topics: u32,
    /// Partition count of each topic that is created
    #[arg(long, value_name = "N")]
    pub partitions: i32,
    /// Replication factor if the topic is created; -1 uses the broker's default
    #[arg(long, value_name = "N", allow_negative_numbers = true)]
    pub replication_factor: i16,
    /// What an acknowledgement guarantees, if the topic is created
    #[arg(long, value_enum)]
    pub durability: Durability,
    /// A topic setting, applied if the topic is created; may be repeated
    #[arg(long, value_name = "NAME=VALUE")]
    pub topic_config: Vec<String>,
    /// Number of producers, each with its own connections
    #[arg(long, value_name = "N")]
    pub producers: u32,
    /// Number of independent consumer sets that each read every record; 0, with --consumers 0,
    /// skips the delivery check
    #[arg(long, value_name = "N")]
    pub subscriptions: u32,
    /// Consumers per subscription, which share its partitions; 0 reads only after the run, to check
    /// delivery
    #[arg(long, value_name = "N")]
    pub consumers: u32,
    /// Start the consumers this many seconds late, so that they must catch up; with `end`, they
    /// start after the producers have finished, and their read of the backlog is measured
    #[arg(long = "consumer-delay", value_name = "SECONDS", value_parser = delay::parse_delay)]
    #[serde(deserialize_with = "delay::read_delay", serialize_with = "delay::write_delay")]
    pub consumer_delay_s: u64,
    /// How consumers get their partitions
    #[arg(long, value_enum)]
    pub assignment: Assignment,
    /// The time that a consumer spends on each record, in microseconds or with a unit, such as 2ms
    #[arg(long, value_name = "US", value_parser = quantity::microseconds)]
    #[serde(deserialize_with = "quantity::field::microseconds")]
    pub consumer_work_us: u64,
    /// Required acknowledgements: 0, 1, or all (-1)
    #[arg(long, allow_negative_numbers = true, value_parser = quantity::acks)]
    #[serde(deserialize_with = "quantity::field::acks")]
    pub acks: String,
    /// How long a batch waits for more records, in ms (linger.ms)
    #[arg(long, value_name = "MS", value_parser = quantity::milliseconds)]
    #[serde(deserialize_with = "quantity::field::milliseconds")]
    pub linger_ms: u64,
    /// Maximum batch size in bytes (batch.size)
    #[arg(long = "batch-size", value_name = "BYTES", value_parser = quantity::bytes)]
    #[serde(deserialize_with = "quantity::field::bytes")]
    pub batch_size_bytes: usize,
    /// Send shaped batches of exactly this many records, from many connections on each thread;
    /// needs --mode saturate, and 0 batches as a real client does
    #[arg(long, value_name = "N")]
    pub batch_records: u32,
    /// With --batch-records, the batches in each request, each for another partition
    #[arg(long, value_name = "N")]
    pub request_batches: u32,
    /// With --batch-records, end each load after this many bytes of values; 0 sets no limit
    #[arg(long = "write-limit", value_name = "BYTES", value_parser = quantity::bytes)]
    #[serde(deserialize_with = "quantity::field::bytes")]
    pub write_limit_bytes: usize,
    /// A load of shaped batches with its own flags, such as "tiny: batch-records=1 producers=50";
    /// may be repeated
    #[arg(long, value_name = "NAME: FLAG=VALUE ...")]
    pub named_load: Vec<String>,
    /// Which named loads to measure; `capacity` has single-records, keyed, keyed-consumers,
    /// small-records and full-batches [default: all]
    #[arg(long, value_name = "NAME,...")]
    pub load: String,
    /// Maximum unacknowledged requests per connection (max.in.flight.requests.per.connection)
    #[arg(long, value_name = "N")]
    pub max_in_flight: usize,
    /// Compression codec: none, gzip, snappy, lz4 or zstd; see --payload for values that compress
    #[arg(long, value_name = "CODEC")]
    pub compression_type: String,
    /// Send in transactions, and commit each after this many records; 0 sets no such limit
    #[arg(long, value_name = "N", value_parser = quantity::count)]
    #[serde(deserialize_with = "quantity::field::count")]
    pub transaction_records: u64,
    /// Send in transactions, and commit each after this many ms; 0 sets no such limit
    #[arg(long, value_name = "MS", value_parser = quantity::milliseconds)]
    #[serde(deserialize_with = "quantity::field::milliseconds")]
    pub transaction_duration_ms: u64,
    /// Any other producer setting, with Kafka's name; may be repeated
    #[arg(long, value_name = "NAME=VALUE")]
    pub producer_property: Vec<String>,
    /// A consumer setting, with Kafka's name; may be repeated
    #[arg(long, value_name = "NAME=VALUE")]
    pub consumer_property: Vec<String>,
    /// Client library that generates the load
    #[arg(long, value_enum)]
    pub driver: Driver,
    /// The client whose batches and requests the native driver imitates, and for which `tune`
    /// gives advice
    #[arg(long, visible_alias = "client", value_enum, value_name = "CLIENT")]
    pub batch_as: BatchAs,
    /// The version of the real Java client, such as 3.9.1 [default: that of the `kafka` target]
    #[arg(long, value_name = "VERSION")]
    pub client_version: String,
    /// How the load generator waits for the next record
    #[arg(long, value_enum)]
    pub pacer: Pacer,
    /// Random seed
    #[arg(long, value_name = "N")]
    pub seed: u64,
    /// Comma-separated faults for the nodes that the benchmark starts, such as "kill leader at 10s
    /// for 5s", "pause 2 at 30s for 2s" or "rolling-restart at 40s"; or events on any cluster, such
    /// as "bulk-load 2GiB at 10s for 20s" or "segment-roll at 40s"; they replace the scenario's
    #[arg(long, alias = "fault", value_name = "FAULT", value_delimiter = ',')]
    #[arg(visible_alias = "events", alias = "event")]
    #[serde(alias = "events")]
    pub faults: Vec<Fault>,
    /// A flag or a producer, consumer or topic setting to sweep, such as linger.ms=0,5,20; may be
    /// repeated
    #[arg(long, value_name = "NAME=VALUE,...")]
    pub vary: Vec<String>,
    /// Which combinations of the --vary values to measure
    #[arg(long, value_enum)]
    pub design: Design,
    /// Exit with code 4 unless a figure keeps this limit, such as p99=20ms, end-to-end.p99.9=1s,
    /// rate=50k, duplicated=0 or bulk-load.p99=50ms, or for an application reply.p99=200ms,
    /// unanswered=0.1%, errors=1%, lag=30s or keeps-up; may be repeated
    #[arg(long, value_name = "FIGURE=VALUE")]
    pub limit: Vec<String>,
    /// Time each record of --topic until your application's reply is in this topic, or in one of
    /// several with commas
    #[arg(long, value_name = "NAME", help_heading = APPLICATION)]
    pub reply_topic: String,
    /// Where a record has the unique value that its reply repeats: key, header:NAME or field:PATH
    /// [default: key]
    #[arg(long, value_name = "PLACE", help_heading = APPLICATION)]
    pub r#match: String,
    /// Where the reply has that value [default: as --match]
    #[arg(long, value_name = "PLACE", help_heading = APPLICATION)]
    pub reply_match: String,
    /// A record without a reply after so many seconds is unanswered [default: 10]
    #[arg(long = "reply-timeout", value_name = "SECONDS", value_parser = quantity::seconds)]
    #[arg(help_heading = APPLICATION)]
    #[serde(deserialize_with = "quantity::field::seconds")]
    pub reply_timeout_s: u64,
    /// A reply is an error unless it keeps this rule, such as field:status=OK, '!header:error',
    /// 'value~^OK' or 'field:sum={{request field:sum}}'; may be repeated
    #[arg(long, value_name = "RULE", help_heading = APPLICATION)]
    pub expect: Vec<String>,
    /// Also read this topic, or several with commas, and count each reply in it as an error
    #[arg(long, value_name = "NAME", help_heading = APPLICATION)]
    pub error_topic: String,
    /// The cluster of the reply topics and error topics [default: that of --topic]
    #[arg(long, value_name = "HOST:PORT", help_heading = APPLICATION)]
    pub reply_bootstrap_server: String,
    /// A TLS or SASL setting for that cluster, over --reply-command-config; may be repeated
    #[arg(long, value_name = "NAME=VALUE", help_heading = APPLICATION)]
    pub reply_property: Vec<String>,
    /// Measure the lag of your application's group, without joining it
    #[arg(long, value_name = "NAME", help_heading = APPLICATION)]
    pub watch_group: String,
    /// The key of each record, as for --value-template
    #[arg(long, value_name = "TEXT|FILE", help_heading = APPLICATION)]
    pub key_template: String,
    /// The value of each record, with the placeholders {{seq}}, {{uuid}}, {{id}}, {{time}},
    /// {{number 1 100}}, {{choice a,b,c}}, {{weighted a:9,b:1}} and {{csv COLUMN}};
    /// {{user = number 1 100}} names a value, which {{user}} repeats
    #[arg(long, value_name = "TEXT|FILE", help_heading = APPLICATION)]
    pub value_template: String,
    /// What --key-template gives
    #[arg(long, value_enum, value_name = "FORMAT", help_heading = APPLICATION)]
    pub key_format: Format,
    /// What --value-template gives
    #[arg(long, value_enum, value_name = "FORMAT", help_heading = APPLICATION)]
    pub value_format: Format,
    /// The share of the records that have no value, from 0 to 1
    #[arg(long, value_name = "SHARE", help_heading = APPLICATION)]
    pub tombstones: f64,
    /// The rows for {{csv COLUMN}}, which the records get in turn
    #[arg(long, value_name = "FILE", help_heading = APPLICATION)]
    pub csv_file: String,
    /// The separator of --csv-file: ',', ';', '|' or tab [default: ,]
    #[arg(long, value_name = "CHAR", help_heading = APPLICATION)]
    pub csv_separator: String,
    /// Encode the values with this schema of the registry; without a template they are generated
    #[arg(long, value_name = "SUBJECT[:VERSION]", help_heading = APPLICATION)]
    pub schema: String,
    /// The same for the keys
    #[arg(long, value_name = "SUBJECT[:VERSION]", help_heading = APPLICATION)]
    pub key_schema: String,
    /// As --schema, from an .avsc, .proto or .json file; the files that it uses follow after commas
    #[arg(long, value_name = "FILE,...", help_heading = APPLICATION)]
    pub schema_file: String,
    /// The same for the keys
    #[arg(long, value_name = "FILE,...", help_heading = APPLICATION)]
    pub key_schema_file: String,
    /// Start each value of --schema-file with this ID, for a registry's deserializers [default:
    /// plain Avro, Protobuf or JSON]
    #[arg(long, value_name = "ID", help_heading = APPLICATION)]
    pub schema_id: i32,
    /// The same for the keys
    #[arg(long, value_name = "ID", help_heading = APPLICATION)]
    pub key_schema_id: i32,
    /// The message of a Protobuf --schema or --schema-file [default: the first]
    #[arg(long, value_name = "NAME", help_heading = APPLICATION)]
    pub message: String,
    /// Decode the values of the replies with this schema, as for --schema-file; they start with an
    /// ID if the values of the load do
    #[arg(long, value_name = "FILE,...", help_heading = APPLICATION)]
    pub reply_schema_file: String,
    /// The Protobuf message of replies that have no ID [default: the first]
    #[arg(long, value_name = "NAME", help_heading = APPLICATION)]
    pub reply_message: String,
}

/// The defaults, but for the three texts that a constant cannot hold.
const DEFAULTS: Scenario = Scenario {
    name: String::new(),
    description: String::new(),
    mode: Mode::Paced,
    rate: 1_000.0,
    byte_rate: 0,
    arrivals: Pattern::Constant,
    burst_period_ms: 100,
    ramp_from: 0.0,
    trace: String::new(),
    duration_s: 30,
    warmup_s: 5,
    preheat_limit_s: 120,
    max_overrun_ms: 0,
    repetitions: 1,
    record_size_bytes: 1_024,
    keys: 0,
    topic: String::new(),
    topics: 1,
    partitions: 12,
    replication_factor: -1,
    durability: Durability::Broker,
    topic_config: Vec::new(),
    producers: 1,
    subscriptions: 1,
    consumers: 1,
    consumer_delay_s: 0,
    acks: String::new(),
    linger_ms: 5,
    batch_size_bytes: 16_384,
    batch_records: 0,
    request_batches: 1,
    write_limit_bytes: 0,
    named_load: Vec::new(),
    load: String::new(),
    max_in_flight: 5,
    compression_type: String::new(),
    transaction_records: 0,
    transaction_duration_ms: 0,
    producer_property: Vec::new(),
    consumer_property: Vec::new(),
    driver: Driver::Native,
    batch_as: BatchAs::Java,
    client_version: String::new(),
    pacer: Pacer::Sleep,
    seed: 1,
    faults: Vec::new(),
    vary: Vec::new(),
    design: Design::Grid,
    rate_steps: String::new(),
    record_sizes: String::new(),
    payload: Content::Random,
    random_bytes_ratio: 1.0,
    payload_file: String::new(),
    payload_topic: String::new(),
    header: Vec::new(),
    key_skew: 0.0,
    assignment: Assignment::Manual,
    consumer_work_us: 0,
    limit: Vec::new(),
    reply_topic: String::new(),
    r#match: String::new(),
    reply_match: String::new(),
    reply_timeout_s: 10,
    expect: Vec::new(),
    error_topic: String::new(),
    reply_bootstrap_server: String::new(),
    reply_property: Vec::new(),
    watch_group: String::new(),
    key_template: String::new(),
    value_template: String::new(),
    key_format: Format::Auto,
    value_format: Format::Auto,
    tombstones: 0.0,
    csv_file: String::new(),
    csv_separator: String::new(),
    schema: String::new(),
    key_schema: String::new(),
    schema_file: String::new(),
    key_schema_file: String::new(),
    schema_id: 0,
    key_schema_id: 0,
    message: String::new(),
    reply_schema_file: String::new(),
    reply_message: String::new(),
};

impl Default for Scenario {
    fn default() -> Self {
        let [name, acks, compression_type] = ["custom", "all", "none"].map(str::to_owned);
        Self { name, acks, compression_type, ..DEFAULTS }
    }
}

/// The key that `name` stands for, written as in a file, as a flag or as Kafka's setting.
pub(super) fn field(name: &str) -> Option<String> {
    let of_producer = name
        .strip_prefix("producer:")
        .filter(|name| PRODUCER_FIELDS.iter().any(|it| it.0 == *name));
    let plain = of_producer
        .unwrap_or(name)
        .trim_end_matches(".requests.per.connection")
        .replace(['.', '-'], "_");
    let mut keys = ["", "_bytes", "_s", "_type"].into_iter().map(|unit| format!("{plain}{unit}"));
    keys.find(|key| FIELDS.get(key).is_some_and(|it| !it.is_array()))
}

/// The one name that results give to what `--vary` calls `typed`: Kafka's, or the scenario's key.
pub(crate) fn setting_name(typed: &str) -> String {
    let Some(key) = field(typed) else { return typed.to_owned() };
    PRODUCER_FIELDS.iter().find(|it| it.2 == key).map_or(key, |it| it.0.to_owned())
}

/// Whether what `--vary` calls `typed` is part of a guarantee.
pub(crate) fn is_guarantee_setting(typed: &str) -> bool {
    let name = setting_name(typed);
    OF_GUARANTEES.contains(&name.rsplit(':').next().unwrap_or_default())
}
