//! The settings of this broker, typed, each with the place it came from.
//!
//! Owns the order of the layers and the checks that span several settings. Knows nothing of files:
//! the caller hands in texts.
//!
//! Invariant: a [`BrokerConfig`] that exists is valid. Failure is one line with the origin.

use std::{collections::BTreeMap, path::PathBuf, sync::Arc};

use super::{
    ConfigError, CpuList, DynamicSettings, GroupConfig, Overrides, QuotaConfig, TopicConfig,
    cluster::{self, ClusterConfig},
    connections::{self, ConnectionLimits},
    definition::Usage,
    dynamic_layer,
    environment::KafkaVariables,
    groups,
    listener::{self, Listener},
    quotas,
    reader::Reader,
    registry,
    restrictions::CORDONED,
    source::{Origin, Settings, Sources},
    startup::Startup,
    tier::{self, TierConfig, TierSettings},
};
use crate::{limits::BATCH_SHARE, text::shown_value, types::NodeId};

/// The settings of the journals.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct JournalConfig {
    /// `millrace.journal.bytes`.
    pub bytes: u64,
}

/// The settings of this broker that Millrace acts on. Field names are Kafka's, the unit last.
#[derive(Clone, Debug)]
pub struct BrokerConfig {
    /// `node.id`, else `broker.id`; `None` leaves it to the data directory, or 1 for a new one.
    pub node_id: Option<NodeId>,
    /// `broker.rack`.
    pub broker_rack: Option<String>,
    /// `listeners` with `advertised.listeners`; at least one, and none on a pure controller.
    pub listeners: Vec<Listener>,
    /// `process.roles`, the quorum and replication.
    pub cluster: ClusterConfig,
    /// `millrace.listeners.mode`: whether each core is a node of its own to clients.
    pub listeners_per_core: bool,
    /// `log.dirs`, else `log.dir`; at least one, none twice.
    pub log_dirs: Vec<PathBuf>,
    /// `num.partitions`.
    pub num_partitions: i32,
    /// `default.replication.factor`. Unless it is set, the number of brokers caps it.
    pub default_replication_factor: i16,
    /// `auto.create.topics.enable`.
    pub auto_create_topics_enable: bool,
    /// `delete.topic.enable`.
    pub delete_topic_enable: bool,
    /// `log.cleaner.enable`.
    pub log_cleaner_enable: bool,
    /// `log.cleaner.backoff.ms`.
    pub log_cleaner_backoff_ms: u64,
    /// `log.cleaner.dedupe.buffer.size`, of all shards together.
    pub log_cleaner_dedupe_buffer_size: u64,
    /// `log.cleaner.io.buffer.load.factor`.
    pub log_cleaner_io_buffer_load_factor: f64,
    /// `log.cleaner.io.max.bytes.per.second`, of all shards together.
    pub log_cleaner_io_max_bytes_per_second: f64,
    /// `replica.alter.log.dirs.io.max.bytes.per.second`, of all shards together.
    pub alter_log_dirs_max_bytes_per_second: u64,
    /// `log.retention.check.interval.ms`.
    pub log_retention_check_interval_ms: u64,
    /// `socket.request.max.bytes`.
    pub socket_request_max_bytes: usize,
    /// `socket.listen.backlog.size`.
    pub socket_listen_backlog_size: i32,
    /// `connections.max.idle.ms`: `None` is never.
    pub connections_max_idle_ms: Option<u64>,
    /// `max.connections`.
    pub max_connections: usize,
    /// `max.request.partition.size.limit`.
    pub max_request_partition_size_limit: usize,
    /// `fetch.max.bytes`.
    pub fetch_max_bytes: usize,
    /// `max.incremental.fetch.session.cache.slots`.
    pub fetch_session_slots: usize,
    /// `producer.id.expiration.ms`.
    pub producer_id_expiration_ms: u64,
    /// `group.*` and `offsets.*`.
    pub groups: GroupConfig,
    /// `quota.window.*`.
    pub quotas: QuotaConfig,
    /// `millrace.ballast.bytes`, in each of `log.dirs`.
    pub ballast_bytes: u64,
    /// `millrace.check.records`: whether all records are looked at.
    pub check_records: bool,
    /// `millrace.cpu.list`: `None` takes every CPU of the process.
    pub cpu_list: Option<CpuList>,
    /// `millrace.executor`: whether glommio runs the tasks of the shards.
    pub executor_glommio: bool,
    /// `millrace.forgotten.directory.ids`.
    pub forgotten_directories: Vec<String>,
    /// `None` if `millrace.journal.bytes` turns journals off.
    pub journal: Option<JournalConfig>,
    /// The authorizer, and what TLS and SASL need besides the settings of each listener.
    pub security: super::SecurityConfig,
    /// The settings of transactions.
    pub transactions: super::TransactionConfig,
    /// `millrace.logging.format`: whether log lines are JSON.
    pub logging_json: bool,
    /// What the metrics listener serves.
    pub metrics: super::MetricsConfig,
    /// `millrace.metrics.listener`: host, empty for every address, and port; `None` is no page.
    pub metrics_listener: Option<(String, u16)>,
    /// `millrace.scrub.bytes.per.second`, of all shards together; 0 is never.
    pub scrub_bytes_per_second: u64,
    /// `millrace.scrub.interval.ms`.
    pub scrub_interval_ms: u64,
    /// `millrace.shards`: `None` derives the count from the CPUs and the CPU quota.
    pub shards: Option<usize>,
    /// `millrace.shards.share.cpus`.
    pub shards_share_cpus: bool,
    /// `millrace.buffer.bytes`, of each shard.
    pub buffer_bytes: usize,
    /// `millrace.spin.us`.
    pub spin_us: u64,
    /// The settings of a topic without overrides.
    pub topic_defaults: Arc<TopicConfig>,
    tier: Option<Arc<TierConfig>>,
    connections: ConnectionLimits,
    /// What was given at the start.
    given: Arc<Startup>,
    /// What was changed since.
    dynamic: DynamicSettings,
    /// Both together.
    settings: Settings,
    texts: BTreeMap<&'static str, String>,
}

impl Default for BrokerConfig {
    fn default() -> Self {
        Self::load(&Sources::default()).expect("the tables' defaults are valid together")
    }
}

/// One row of `millrace config explain`.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Explained {
    /// The setting.
    pub name: &'static str,
    /// Its value as text, `[hidden]` for a password; `None` where it has none.
    pub value: Option<String>,
    /// Where the value came from.
    pub origin: Origin,
    /// Whether Millrace acts on it.
    pub usage: Usage,
    /// What it is for.
    pub doc: &'static str,
}

impl BrokerConfig {
    /// Reads all layers of `sources` over the defaults. The error is one line with its origin.
    pub fn load(sources: &Sources) -> Result<Self, ConfigError> {
        Self::at_startup(Startup::read(sources, KafkaVariables::Ignore)?)
    }

    /// Like [`BrokerConfig::load`], but also reads `KAFKA_*` variables as Kafka's container image
    /// does. They win over the file, and `MILLRACE_*` variables win over them.
    pub fn load_with_kafka_variables(sources: &Sources) -> Result<Self, ConfigError> {
        Self::at_startup(Startup::read(sources, KafkaVariables::Read)?)
    }

    fn at_startup(startup: Startup) -> Result<Self, ConfigError> {
        super::node_states::refuse_at_startup(&startup.settings)?;
        let texts = texts_of(&startup.settings);
        connections::check(|name| texts.get(name))
            .map_err(|it| Reader(&startup.settings).placed(it))?;
        let config = Self::of(Arc::new(startup), DynamicSettings::default())?;
        let cordoned = config.check_cordoned(texts.get(CORDONED).map_or("", String::as_str));
        cordoned.map_err(|it| Reader(&config.settings).placed(it))?;
        Ok(config)
    }

    /// These settings with `dynamic` in place of what was changed before. The error is one line: a
    /// value that its setting cannot have, or settings that contradict each other.
    pub fn with_dynamic(&self, dynamic: DynamicSettings) -> Result<Self, ConfigError> {
        Self::of(self.given.clone(), dynamic)
    }

    fn of(given: Arc<Startup>, dynamic: DynamicSettings) -> Result<Self, ConfigError> {
        let mut settings = given.settings.clone();
        dynamic_layer::put_over(&mut settings, &dynamic)?;
        let (texts, reader) = (texts_of(&settings), Reader(&settings));
        let is = |name, value| reader.text(name).as_deref() == Some(value);
        Ok(Self {
            node_id: node_id(&reader)?,
            broker_rack: reader.text("broker.rack").filter(|rack| !rack.is_empty()),
            listeners: listeners(&reader)?,
            cluster: cluster::read(&reader),
            listeners_per_core: is("millrace.listeners.mode", "per-core"),
            logging_json: is("millrace.logging.format", "json"),
            log_dirs: log_dirs(&reader)?,
            num_partitions: reader.number("num.partitions"),
            default_replication_factor: reader.number("default.replication.factor"),
            auto_create_topics_enable: reader.boolean("auto.create.topics.enable"),
            delete_topic_enable: reader.boolean("delete.topic.enable"),
            log_cleaner_enable: reader.boolean("log.cleaner.enable"),
            log_cleaner_backoff_ms: reader.number("log.cleaner.backoff.ms"),
            log_cleaner_dedupe_buffer_size: dedupe_bytes(&reader),
            log_cleaner_io_buffer_load_factor: reader.double("log.cleaner.io.buffer.load.factor"),
            log_cleaner_io_max_bytes_per_second: cleaner_rate(&reader),
            alter_log_dirs_max_bytes_per_second: reader
                .number("replica.alter.log.dirs.io.max.bytes.per.second"),
            log_retention_check_interval_ms: reader.number("log.retention.check.interval.ms"),
            socket_request_max_bytes: reader.number("socket.request.max.bytes"),
            socket_listen_backlog_size: reader.number("socket.listen.backlog.size"),
            connections_max_idle_ms: reader.integer("connections.max.idle.ms").try_into().ok(),
            max_connections: reader.number("max.connections"),
            max_request_partition_size_limit: reader.number("max.request.partition.size.limit"),
            fetch_max_bytes: reader.number("fetch.max.bytes"),
            fetch_session_slots: reader.number("max.incremental.fetch.session.cache.slots"),
            producer_id_expiration_ms: reader.number("producer.id.expiration.ms"),
            groups: groups::read(&reader)?,
            quotas: quotas::read(&reader),
            ballast_bytes: reader.number("millrace.ballast.bytes"),
            check_records: reader.boolean("millrace.check.records"),
            cpu_list: cpu_list(&reader)?,
            executor_glommio: is("millrace.executor", "glommio"),
            forgotten_directories: reader.list("millrace.forgotten.directory.ids"),
            journal: journal(&reader),
            metrics: super::metrics::read(&reader),
            security: super::security::read(&reader, &given.security)?,
            transactions: super::transactions::read(&reader),
            metrics_listener: registry::listener(&reader).and(metrics_listener(&reader))?,
            scrub_bytes_per_second: reader.number("millrace.scrub.bytes.per.second"),
            scrub_interval_ms: reader.number("millrace.scrub.interval.ms"),
            shards: Some(reader.number("millrace.shards")).filter(|shards| *shards > 0),
            shards_share_cpus: reader.boolean("millrace.shards.share.cpus"),
            buffer_bytes: reader.number("millrace.buffer.bytes"),
            spin_us: reader.number("millrace.spin.us"),
            topic_defaults: Arc::new(topic_defaults(&settings, &texts)?),
            tier: tier::read(&reader)?.map(Arc::new),
            connections: connections::read(&reader),
            given,
            dynamic,
            texts,
            settings,
        })
    }

    /// What was changed since the start.
    #[must_use]
    pub fn dynamic(&self) -> &DynamicSettings {
        &self.dynamic
    }

    /// `millrace.cache.bytes`, which is `u64::MAX` if only the free memory limits the cache.
    #[must_use]
    pub fn cache_bytes(&self) -> u64 {
        u64::try_from(Reader(&self.settings).integer("millrace.cache.bytes")).unwrap_or(u64::MAX)
    }

    /// `millrace.disk.bytes.per.second`, which is 0 if the broker learns it.
    #[must_use]
    pub fn disk_bytes_per_second(&self) -> u64 {
        Reader(&self.settings).number("millrace.disk.bytes.per.second")
    }

    /// `millrace.disk.requests.per.second`, which is 0 if the broker learns it.
    #[must_use]
    pub fn disk_requests_per_second(&self) -> u64 {
        Reader(&self.settings).number("millrace.disk.requests.per.second")
    }

    /// `millrace.set.aside.max.bytes`, or `None` if the size of the file system decides.
    pub fn set_aside_max_bytes(&self) -> Option<u64> {
        u64::try_from(Reader(&self.settings).integer("millrace.set.aside.max.bytes")).ok()
    }

    #[doc(hidden)]
    pub fn metadata_limits(&self) -> super::MetadataLimits {
        super::metadata_limits::read(&Reader(&self.settings))
    }

    /// The limits of one of `shards`, on a node that has `memory_bytes`.
    pub fn state_limits(&self, memory_bytes: u64, shards: u16) -> super::StateLimits {
        let directories = self.log_dirs.len().max(1);
        super::state_limits::read(&Reader(&self.settings), memory_bytes, shards, directories)
    }

    /// `millrace.clock.grace.ms`.
    #[must_use]
    pub fn clock_grace_ms(&self) -> i64 {
        Reader(&self.settings).number("millrace.clock.grace.ms")
    }

    /// Whether `millrace.forgotten.files` gives up this partition directory or journal file.
    #[must_use]
    pub fn forgets_file(&self, name: &str) -> bool {
        let names = Reader(&self.settings).list("millrace.forgotten.files");
        names.iter().any(|it| it == name || it == "*")
    }

    /// The entries of `millrace.create.topics`.
    #[must_use]
    pub fn startup_topics(&self) -> Vec<String> {
        let text = Reader(&self.settings).text("millrace.create.topics").unwrap_or_default();
        text.split(',').map(str::trim).filter(|it| !it.is_empty()).map(str::to_owned).collect()
    }

    /// Whether `group.coordinator.rebalance.protocols` names the streams protocol.
    #[must_use]
    pub fn serves_streams_protocol(&self) -> bool {
        let protocols = Reader(&self.settings).list("group.coordinator.rebalance.protocols");
        protocols.iter().any(|protocol| protocol == "streams")
    }

    /// The limits on connections by address and per second.
    #[must_use]
    pub fn connection_limits(&self) -> &ConnectionLimits {
        &self.connections
    }

    /// The sizes of socket buffers that were chosen at startup.
    #[must_use]
    pub fn socket_buffers(&self) -> super::SocketBuffers {
        super::socket_buffers::read(&Reader(&self.given.settings))
    }

    /// When connections move between shards.
    #[must_use]
    pub fn connection_moves(&self) -> super::ConnectionMoves {
        super::connection_moves::read(&Reader(&self.given.settings))
    }

    /// `telemetry.max.bytes`.
    #[must_use]
    pub fn telemetry_max_bytes(&self) -> usize {
        Reader(&self.settings).number("telemetry.max.bytes")
    }

    /// `millrace.metrics.max.client.series`.
    #[must_use]
    pub fn client_series_max(&self) -> usize {
        Reader(&self.settings).number("millrace.metrics.max.client.series")
    }

    /// `millrace.shutdown.timeout.ms`.
    #[must_use]
    pub fn shutdown_timeout_ms(&self) -> u64 {
        Reader(&self.settings).number("millrace.shutdown.timeout.ms")
    }

    /// `millrace.io.backend`: `auto`, `io_uring` or `epoll`.
    #[must_use]
    pub fn io_backend(&self) -> String {
        Reader(&self.settings).text("millrace.io.backend").unwrap_or_default()
    }

    /// `millrace.console.listener.name`.
    #[must_use]
    pub fn console_listener_name(&self) -> Option<String> {
        Reader(&self.settings).text("millrace.console.listener.name").filter(|it| !it.is_empty())
    }

    /// `millrace.console.records.enable`.
    #[must_use]
    pub fn console_shows_records(&self) -> bool {
        Reader(&self.settings).boolean("millrace.console.records.enable")
    }

    /// `millrace.registry.listener`: the host, which is empty for every address, and the port.
    #[must_use]
    pub fn registry_listener(&self) -> Option<(String, u16)> {
        registry::listener(&Reader(&self.settings)).ok().flatten()
    }

    /// `millrace.audit.enable`.
    #[must_use]
    pub fn audits(&self) -> bool {
        Reader(&self.settings).boolean(super::AUDIT_ENABLE)
    }

    /// `millrace.schemas.topic.protected`.
    pub fn protects_schemas(&self) -> bool {
        Reader(&self.settings).boolean("millrace.schemas.topic.protected")
    }

    /// `millrace.registry.ssl.enable`.
    #[must_use]
    pub fn registry_has_tls(&self) -> bool {
        Reader(&self.settings).boolean(registry::TLS)
    }

    /// Whether the setting `name` was set explicitly, at startup or dynamically.
    #[must_use]
    pub fn is_set(&self, name: &str) -> bool {
        self.settings.contains_key(name)
    }

    /// The settings of tiered storage, if `millrace.tier.url` is set.
    #[must_use]
    pub fn tier(&self) -> Option<&TierConfig> {
        self.tier.as_deref()
    }

    /// The tiering settings of a topic with these valid `overrides`.
    pub fn tier_settings(&self, overrides: &Overrides) -> TierSettings {
        TierSettings::of(&self.texts, overrides)
    }

    pub(super) fn startup(&self) -> &Startup {
        &self.given
    }

    /// What the start was given, with origins.
    pub(super) fn given(&self) -> &Settings {
        &self.given.settings
    }

    /// The settings that were given or changed since, as canonical text by name.
    pub(super) fn given_texts(&self) -> &BTreeMap<&'static str, String> {
        &self.texts
    }

    /// The warnings for the startup log. One line lists all settings that were given and ignored.
    #[must_use]
    pub fn warnings(&self) -> Vec<String> {
        self.given.warnings.iter().cloned().chain(self.batches_beyond_buffers()).collect()
    }

    /// What is to be said of a `message.max.bytes` that no shard has the buffers for. It is no
    /// reason not to start: a file of a Kafka broker starts Millrace, and few have such batches.
    fn batches_beyond_buffers(&self) -> Option<String> {
        let (asked, most) =
            (self.topic_defaults.max_message_bytes, self.buffer_bytes / BATCH_SHARE);
        let given = self.settings.get("message.max.bytes").filter(|_| asked > most)?;
        let enough = asked.saturating_mul(BATCH_SHARE);
        Some(format!(
            "{}: message.max.bytes is {asked}, but batches over {most} bytes (half of \
             millrace.buffer.bytes) are rejected; set millrace.buffer.bytes to {enough} or more, \
             or message.max.bytes to {most} or less",
            given.origin
        ))
    }

    /// Every setting that is acted on or was given, sorted by name, with its value and origin.
    #[must_use]
    pub fn explain(&self) -> Vec<Explained> {
        let mut rows: BTreeMap<&str, Explained> = BTreeMap::new();
        let given = self.settings.values().map(|it| it.definition);
        for definition in super::BROKER_DEFINITIONS.iter().chain(given) {
            let given = self.settings.get(definition.name);
            let text = given.map(|it| it.value.to_string());
            let text = text.or_else(|| definition.default.map(str::to_owned));
            let row = Explained {
                name: definition.name,
                value: text.map(|text| shown_value(definition.name, &text)),
                origin: given.map_or(Origin::Default, |it| it.origin.clone()),
                usage: definition.usage,
                doc: definition.doc,
            };
            rows.insert(definition.name, row);
        }
        rows.into_values().collect()
    }
}

impl TopicConfig {
    /// The settings of a topic with `overrides` on `broker`. An unknown name, an ill-typed value
    /// or a combination that Kafka refuses is an error that names the setting. Clients receive it
    /// as INVALID_CONFIG.
    pub fn resolve(broker: &BrokerConfig, overrides: &Overrides) -> Result<Self, ConfigError> {
        let config = Self::resolve_stored(broker, overrides)?;
        tier::check_topic(broker.tier.is_some(), broker.given_texts(), overrides).map(|()| config)
    }

    /// As [`TopicConfig::resolve`], for a topic that exists. It may be tiered on a broker that has
    /// no bucket, which then deletes none of its records.
    pub fn resolve_stored(
        broker: &BrokerConfig,
        overrides: &Overrides,
    ) -> Result<Self, ConfigError> {
        if overrides.is_empty() {
            return Ok((*broker.topic_defaults).clone());
        }
        Self::from_texts(broker.given_texts(), overrides)
    }
}

fn dedupe_bytes(reader: &Reader<'_>) -> u64 {
    reader.integer("log.cleaner.dedupe.buffer.size").try_into().unwrap_or(0)
}

fn node_id(reader: &Reader<'_>) -> Result<Option<NodeId>, ConfigError> {
    let new = reader.is_given("node.id").then(|| reader.number("node.id"));
    let old = Some(reader.number::<i32>("broker.id")).filter(|id| *id >= 0);
    match (new, old) {
        (Some(new), Some(old)) if new != old => {
            let message = format!("broker.id is {old} but node.id is {new}; remove broker.id");
            Err(reader.placed(ConfigError::new("broker.id", message)))
        }
        (new, old) => Ok(new.or(old).map(NodeId)),
    }
}

fn listeners(reader: &Reader<'_>) -> Result<Vec<Listener>, ConfigError> {
    let cluster = cluster::read(reader);
    if !cluster.is_broker && cluster.names_other_nodes() {
        return Ok(Vec::new());
    }
    listener::parse(&listener::Texts {
        listeners: &reader.list("listeners"),
        advertised: &reader.list("advertised.listeners"),
        protocols: &reader.text("listener.security.protocol.map").unwrap_or_default(),
        controllers: &reader.list("controller.listener.names"),
    })
    .map_err(|error| reader.placed(error))
}

fn topic_defaults(
    settings: &Settings,
    texts: &BTreeMap<&'static str, String>,
) -> Result<TopicConfig, ConfigError> {
    TopicConfig::from_texts(texts, &Overrides::new()).map_err(|error| {
        let origin = settings.get(error.name()).map_or(Origin::Default, |it| it.origin.clone());
        ConfigError::new(error.name(), format!("{origin}: {error}"))
    })
}

fn texts_of(settings: &Settings) -> BTreeMap<&'static str, String> {
    settings.iter().map(|(name, given)| (*name, given.value.to_string())).collect()
}

fn metrics_listener(reader: &Reader<'_>) -> Result<Option<(String, u16)>, ConfigError> {
    const NAME: &str = "millrace.metrics.listener";
    let Some(text) = reader.text(NAME).filter(|text| !text.is_empty()) else { return Ok(None) };
    let wrong = || ConfigError::new(NAME, format!("{NAME}: {text} is not HOST:PORT"));
    listener::host_and_port(&text).map(Some).ok_or_else(|| reader.placed(wrong()))
}

fn cleaner_rate(reader: &Reader<'_>) -> f64 {
    reader.double("log.cleaner.io.max.bytes.per.second")
}

fn journal(reader: &Reader<'_>) -> Option<JournalConfig> {
    let bytes = reader.number("millrace.journal.bytes");
    (bytes >= 64 << 10).then_some(JournalConfig { bytes })
}

fn cpu_list(reader: &Reader<'_>) -> Result<Option<CpuList>, ConfigError> {
    const NAME: &str = "millrace.cpu.list";
    let Some(text) = reader.text(NAME).filter(|text| !text.is_empty()) else { return Ok(None) };
    CpuList::parse(&text).map(Some).map_err(|reason| {
        let message = format!("{NAME}: {reason}; write a list such as 2-5,8");
        reader.placed(ConfigError::new(NAME, message))
    })
}

fn log_dirs(reader: &Reader<'_>) -> Result<Vec<PathBuf>, ConfigError> {
    if let Some(dir) = cluster::controller_log_dir(reader) {
        return Ok(vec![dir]);
    }
    let name = if reader.is_given("log.dirs") { "log.dirs" } else { "log.dir" };
    let dirs: Vec<PathBuf> = reader.list(name).into_iter().map(PathBuf::from).collect();
    let wrong =
        |reason: String| Err(reader.placed(ConfigError::new(name, format!("{name}: {reason}"))));
    if dirs.is_empty() || dirs.iter().any(|dir| dir.as_os_str().is_empty()) {
        return wrong("set at least one directory, and no empty path".to_owned());
    }
    for (at, dir) in dirs.iter().enumerate() {
        if dirs.iter().take(at).any(|earlier| earlier == dir) {
            return wrong(format!("{} is listed twice", dir.display()));
        }
    }
    Ok(dirs)
}
