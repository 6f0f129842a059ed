//! What a move means for a schema registry's topic.

use std::{
    collections::BTreeMap,
    time::{Duration, Instant},
};

use millrace_engine::meta::SCHEMAS_TOPIC;
use millrace_net::client::{
    admin::OffsetSpec,
    config::{ConsumerConfig, OffsetReset},
    consumer::{Consumer, RecordView},
};
use serde_json::Value;

use super::{dialog::none_of, sides::Side};
use crate::{failure::Outcome, schemas::unsupported_in};

/// How long the topic is read.
const READ_TIME: Duration = Duration::from_secs(30);

/// What to do about a topic that cannot be mirrored.
pub(crate) const ADVICE: &str = "copy its schemas with `millrace schemas import --from URL`";

/// The warning about a topic that is not selected.
pub(crate) fn left_out() -> String {
    format!(
        "{SCHEMAS_TOPIC} is left out, and records cannot be read without their schemas; \
         select it, or {ADVICE}"
    )
}

/// The warning about what the source's topic has, and the built-in registry can only serve.
pub(crate) fn unsupported(source: &Side) -> Option<String> {
    match read(source) {
        Ok(found) => {
            let what = "Millrace's schema registry serves these, but registers and enforces none";
            let mut found = Vec::from_iter(found.into_values());
            found.dedup();
            none_of(what, &found).err()
        }
        Err(error) => {
            Some(format!("{SCHEMAS_TOPIC} was not searched for contexts and rules: {error}"))
        }
    }
}

/// By the key of the record.
fn read(source: &Side) -> Outcome<BTreeMap<Vec<u8>, String>> {
    let mut config = ConsumerConfig::new("");
    config.client = source.config().clone();
    config.auto_offset_reset = OffsetReset::Earliest;
    config.allow_auto_create_topics = false;
    let end = source.quiet_admin()?.list_offset(SCHEMAS_TOPIC, 0, OffsetSpec::Latest)?.offset;
    let mut consumer = Consumer::connect_secured(config, source.security())?;
    consumer.assign(&[(SCHEMAS_TOPIC, 0)]);
    let (mut found, started) = (BTreeMap::new(), Instant::now());
    while consumer.position(SCHEMAS_TOPIC, 0)? < end && started.elapsed() < READ_TIME {
        consumer.poll_each(Duration::from_millis(100), &mut |record: &RecordView<'_>| {
            let key = record.key.unwrap_or_default();
            let value: Value =
                serde_json::from_slice(record.value.unwrap_or_default()).unwrap_or_default();
            match value["subject"].as_str().and_then(|subject| unsupported_in(subject, &value)) {
                Some(what) => found.insert(key.to_vec(), what),
                None => found.remove(key),
            };
        })?;
    }
    Ok(found)
}
