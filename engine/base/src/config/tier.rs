//! The settings of tiered storage: the broker's bucket, and Kafka's topic settings.

use std::path::PathBuf;

use super::{
    ConfigError, Overrides,
    definition::Value,
    reader::Reader,
    topic::{Texts, value_of},
};

/// The cluster-wide setting with which `millrace tier restore` starts a restore.
pub const TIER_RESTORE: &str = "millrace.tier.restore";

const URL: &str = "millrace.tier.url";
const ENABLE: &str = "remote.storage.enable";

/// Where the objects are.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum TierLocation {
    /// An S3-compatible bucket.
    S3 {
        /// The bucket's name.
        bucket: String,
        /// The folder within it, without a leading or trailing `/`. It may be empty.
        prefix: String,
    },
    /// A directory that stands in for a bucket.
    Directory(PathBuf),
}

/// The broker's `millrace.tier.*` settings. Its `Debug` leaves out the keys.
#[derive(Clone)]
pub struct TierConfig {
    /// `millrace.tier.url`, as it was given.
    pub url: String,
    /// What the URL says.
    pub location: TierLocation,
    /// `millrace.tier.endpoint`. `None` is Amazon's.
    pub endpoint: Option<String>,
    /// `millrace.tier.region`.
    pub region: String,
    /// The access key's ID and its secret. `None` stands for the instance's role.
    pub keys: Option<(String, String)>,
    /// `millrace.tier.session.token`, which belongs to `keys`.
    pub session_token: Option<String>,
    /// `millrace.tier.credentials.file`, which takes the place of `keys`.
    pub credentials_file: Option<PathBuf>,
    /// Whether `millrace.tier.region` is set, so that no variable replaces it.
    pub has_region: bool,
    /// `millrace.tier.addressing`: whether the host name has the bucket. `None` is `auto`.
    pub is_virtual_hosted: Option<bool>,
    /// `millrace.tier.encryption`, as the value of `x-amz-server-side-encryption`.
    pub encryption: Option<String>,
    /// `millrace.tier.encryption.kms.key.id`.
    pub kms_key_id: Option<String>,
    /// `millrace.tier.read.only`.
    pub is_read_only: bool,
    /// `millrace.tier.ssl.truststore.location`.
    pub truststore: Option<String>,
    /// `millrace.tier.read.bytes`.
    pub read_bytes: usize,
    /// `millrace.tier.upload.ms`. `None` uploads only rolled segments.
    pub upload_ms: Option<u64>,
    /// The limit on uploads.
    pub copy_bytes_per_second: u64,
    /// The limit on downloads.
    pub fetch_bytes_per_second: u64,
}

impl std::fmt::Debug for TierConfig {
    fn fmt(&self, out: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        write!(out, "TierConfig({})", self.url)
    }
}

/// `None` if no bucket is set.
pub(super) fn read(reader: &Reader<'_>) -> Result<Option<TierConfig>, ConfigError> {
    let text =
        |name: &str| reader.text(name).map(|it| it.trim().to_owned()).filter(|it| !it.is_empty());
    let Some(url) = text(URL) else { return Ok(None) };
    let refuse =
        |name: &str, why: &str| reader.placed(ConfigError::new(name, format!("{name} {why}")));
    let location = location(&url).ok_or_else(|| {
        refuse(URL, "must be s3://BUCKET, s3://BUCKET/FOLDER or file:///ABSOLUTE/PATH")
    })?;
    let endpoint = text("millrace.tier.endpoint").map(|it| it.trim_end_matches('/').to_owned());
    if endpoint.as_deref().is_some_and(|it| !is_endpoint(it)) {
        let why = "must be http://HOST[:PORT] or https://HOST[:PORT], without a login";
        return Err(refuse("millrace.tier.endpoint", why));
    }
    let is_instance = text("millrace.tier.credentials").as_deref() == Some("instance");
    let keys = text("millrace.tier.access.key.id").zip(text("millrace.tier.secret.access.key"));
    let credentials_file = text("millrace.tier.credentials.file").map(PathBuf::from);
    let has_keys = keys.is_some() || credentials_file.is_some();
    if !has_keys && !is_instance && matches!(location, TierLocation::S3 { .. }) {
        let why = "needs millrace.tier.access.key.id and millrace.tier.secret.access.key, or \
                   millrace.tier.credentials.file, or millrace.tier.credentials=instance";
        return Err(refuse(URL, why));
    }
    let is_plain = |text: &str| text.bytes().all(|byte| byte.is_ascii_graphic());
    let plain = ["access.key.id", "session.token", "encryption.kms.key.id"];
    let mut plain = plain.into_iter().map(|name| format!("millrace.tier.{name}"));
    if let Some(name) = plain.find(|name| text(name).is_some_and(|it| !is_plain(&it))) {
        return Err(refuse(&name, "must be ASCII without spaces"));
    }
    let addressing = text("millrace.tier.addressing").filter(|it| it != "auto");
    let region = text("millrace.tier.region").filter(|it| is_name(it));
    Ok(Some(TierConfig {
        url,
        location,
        endpoint,
        region: region.ok_or_else(|| refuse("millrace.tier.region", "is not a region's name"))?,
        keys: keys.filter(|_| !is_instance),
        session_token: text("millrace.tier.session.token"),
        credentials_file: credentials_file.filter(|_| !is_instance),
        has_region: reader.is_given("millrace.tier.region"),
        is_virtual_hosted: addressing.map(|it| it == "virtual"),
        encryption: text("millrace.tier.encryption").filter(|it| it != "none"),
        kms_key_id: text("millrace.tier.encryption.kms.key.id"),
        is_read_only: reader.boolean("millrace.tier.read.only"),
        truststore: text("millrace.tier.ssl.truststore.location"),
        read_bytes: reader.number("millrace.tier.read.bytes"),
        upload_ms: reader.integer("millrace.tier.upload.ms").try_into().ok(),
        copy_bytes_per_second: reader.number("remote.log.manager.copy.max.bytes.per.second"),
        fetch_bytes_per_second: reader.number("remote.log.manager.fetch.max.bytes.per.second"),
    }))
}

fn is_name(text: &str) -> bool {
    let is_allowed = |byte: u8| byte.is_ascii_alphanumeric() || b"._-=".contains(&byte);
    !matches!(text, "" | "." | "..") && text.bytes().all(is_allowed)
}

fn is_endpoint(text: &str) -> bool {
    let address = text.strip_prefix("http://").or_else(|| text.strip_prefix("https://"));
    let is_allowed = |byte: u8| byte.is_ascii_alphanumeric() || b"._-:[]/".contains(&byte);
    address.is_some_and(|it| !it.is_empty() && it.bytes().all(is_allowed))
}

fn location(url: &str) -> Option<TierLocation> {
    if let Some(path) = url.strip_prefix("file://") {
        return path.starts_with('/').then(|| TierLocation::Directory(path.into()));
    }
    let path = url.strip_prefix("s3://")?.trim_end_matches('/');
    let (bucket, prefix) = path.split_once('/').unwrap_or((path, ""));
    let location = TierLocation::S3 { bucket: bucket.to_owned(), prefix: prefix.to_owned() };
    path.split('/').all(is_name).then_some(location)
}

/// A limit by age and one by size. `None` is no limit.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Limits {
    /// The limit on age.
    pub ms: Option<u64>,
    /// The limit on size.
    pub bytes: Option<u64>,
}

/// The tiering settings of one topic, with Kafka's special values resolved.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct TierSettings {
    /// How long records are kept at all.
    pub retention: Limits,
    /// How long they stay on the local disk.
    pub local_retention: Limits,
    /// A rolled segment is uploaded once it has reached either of these.
    pub copy_lag: Limits,
    /// Whether uploads are turned off.
    pub is_copy_disabled: bool,
}

/// The raw values of a topic whose overrides are valid.
struct TopicValues<'a>(&'a Texts, &'a Overrides);

impl TopicValues<'_> {
    fn integer(&self, name: &str) -> i64 {
        match value_of(name, self.0, self.1) {
            Ok(Value::Integer(value)) => value,
            // A conflict with this node's defaults must not delete anything.
            _ => -1,
        }
    }

    fn is_on(&self, name: &str) -> bool {
        value_of(name, self.0, self.1) == Ok(Value::Boolean(true))
    }

    /// `retention.*`, `local.retention.*` and `remote.copy.lag.*` in one unit.
    fn limits(&self, unit: &str) -> [Option<u64>; 3] {
        let [total, local, lag] = ["retention", "local.retention", "remote.copy.lag"]
            .map(|name| self.integer(&format!("{name}.{unit}")));
        let local = if local == -2 { total } else { local };
        let lag = if lag == -1 { local } else { lag };
        [total, local, lag].map(|value| u64::try_from(value).ok())
    }
}

impl TierSettings {
    pub(super) fn of(given: &Texts, overrides: &Overrides) -> Self {
        let values = TopicValues(given, overrides);
        let (ms, bytes) = (values.limits("ms"), values.limits("bytes"));
        let [retention, local_retention, copy_lag] =
            [0, 1, 2].map(|at| Limits { ms: ms[at], bytes: bytes[at] });
        let is_copy_disabled = values.is_on("remote.log.copy.disable");
        Self { retention, local_retention, copy_lag, is_copy_disabled }
    }

    /// Whether a topic with these overrides is tiered. No broker setting changes that.
    pub fn is_enabled(overrides: &Overrides) -> bool {
        overrides.contains_key(ENABLE) && TopicValues(&Texts::new(), overrides).is_on(ENABLE)
    }

    /// Whether records are uploaded as soon as they can be.
    pub fn has_no_lag(&self) -> bool {
        self.copy_lag.ms == Some(0) || self.copy_lag.bytes == Some(0)
    }

    /// Refuses to turn tiering off unless the bucket's records may be deleted (KIP-950).
    pub fn check_change(before: &Overrides, after: &Overrides) -> Result<(), ConfigError> {
        let may_delete = TopicValues(&Texts::new(), after).is_on("remote.log.delete.on.disable");
        if Self::is_enabled(before) && !Self::is_enabled(after) && !may_delete {
            let message = "It is invalid to disable remote storage without deleting remote data. \
                If you want to keep the remote data and turn to read only, please set \
                `remote.storage.enable=true,remote.log.copy.disable=true`. If you want to disable \
                remote storage and delete all remote data, please set \
                `remote.storage.enable=false,remote.log.delete.on.disable=true`.";
            return Err(ConfigError::new(ENABLE, message));
        }
        Ok(())
    }
}

/// Kafka's checks of a tiered topic's settings. Stored settings are not checked again.
pub(super) fn check_topic(
    has_bucket: bool,
    given: &Texts,
    overrides: &Overrides,
) -> Result<(), ConfigError> {
    if !TierSettings::is_enabled(overrides) {
        return Ok(());
    }
    if !has_bucket {
        let message = "Tiered Storage functionality is disabled in the broker. Topic cannot be \
                       configured with remote log storage.";
        return Err(ConfigError::new(ENABLE, format!("{message} Set {URL} on every broker.")));
    }
    let values = TopicValues(given, overrides);
    for unit in ["ms", "bytes"] {
        let [total, local, lag] = values.limits(unit);
        let exceeds = |value: Option<u64>, limit: Option<u64>| {
            limit.is_some_and(|limit| value.is_none_or(|value| value > limit))
        };
        let refuse = |name: &str, why: String| {
            let name = format!("{name}.{unit}");
            let value = values.integer(&name);
            let message = format!("Invalid value {value} for configuration {name}: {why}");
            Err(ConfigError::new(&name, message))
        };
        if exceeds(local, total) {
            let total = values.integer(&format!("retention.{unit}"));
            let why = format!("Value must not be more than retention.{unit}, which is {total}.");
            return refuse("local.retention", why);
        }
        if exceeds(lag, local) {
            let why = format!("Value must not be more than the local retention in {unit}.");
            return refuse("remote.copy.lag", why);
        }
        if values.is_on("remote.log.copy.disable") && local != total {
            let why = format!(
                "With remote.log.copy.disable=true, the value must be -2 or that of \
                 retention.{unit}."
            );
            return refuse("local.retention", why);
        }
    }
    Ok(())
}
