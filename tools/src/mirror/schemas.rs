//! What a move means for a schema registry's topic.

use std::{
    collections::{BTreeMap, BTreeSet},
    time::{Duration, Instant},
};

use millrace_engine::meta::SCHEMAS_TOPIC;
use millrace_net::client::{
    admin::{Admin, OffsetSpec},
    config::{ConsumerConfig, OffsetReset},
    consumer::{Consumer, RecordView},
};
use serde_json::Value;

use super::{dialog::none_of, sides::Side};
use crate::failure::{Failure, Outcome};

/// The topic in which Confluent's registry keeps the keys of encrypted fields.
const KEYS_TOPIC: &str = "_dek_registry_keys";

/// How long a topic is read.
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

/// The warnings about what a copy of the source's topic does not bring along.
pub(crate) fn warnings(source: &Side) -> Vec<String> {
    let records = match read(source, SCHEMAS_TOPIC) {
        Ok(records) => records,
        Err(error) => return vec![format!("{SCHEMAS_TOPIC} was not examined: {error}")],
    };
    let subjects = |is_meant: fn(&Value, &Value) -> bool| {
        let meant = records.iter().filter(|(key, value)| is_meant(key, value));
        BTreeSet::from_iter(meant.map(|it| it.1["subject"].as_str().unwrap_or_default()))
    };
    let has_level = records.iter().any(|(key, value)| {
        key["keytype"] == "CONFIG"
            && key["subject"].as_str().is_none_or(|it| it == ":.__GLOBAL:")
            && value["compatibilityLevel"].is_string()
    });
    let level = (!has_level).then(|| {
        format!(
            "{SCHEMAS_TOPIC} has no global compatibility level, so BACKWARD will hold; Confluent's \
             registry keeps its default in its properties file, as schema.compatibility.level; if \
             that is another level, store it before the cut-over with `millrace schemas config \
             --registry SOURCE_URL --compatibility LEVEL`"
        )
    });
    let what = format!(
        "Confluent's registry encrypts sensitive metadata in {SCHEMAS_TOPIC}, and Millrace cannot \
         read it; exclude that topic, and {ADVICE}; subjects"
    );
    let sensitive = subjects(|_, value| !value["metadata"]["sensitive"][0].is_null());
    let associated = subjects(|key, _| key["keytype"] == "ASSOC");
    let lacking = "Millrace's schema registry has no associations of subjects with topics";
    let lines = [level, none_of(&what, sensitive).err(), none_of(lacking, associated).err()];
    lines.into_iter().flatten().collect()
}

/// The problem that the source's registry keeps keys where the built-in one does not look.
pub(crate) fn stranded_keys(side: &Side, source: &mut Admin) -> Outcome<Option<String>> {
    if !source.fresh_metadata(None)?.topics.contains_key(KEYS_TOPIC) {
        return Ok(None);
    }
    let keys = |topic| -> Outcome<BTreeSet<String>> {
        let records = read(side, topic)?;
        let all = records.iter().filter_map(|it| it.1["encryptedKeyMaterial"].as_str());
        Ok(all.map(str::to_owned).collect())
    };
    // The source may be a Millrace cluster that has taken those keys over.
    let count = keys(KEYS_TOPIC)?.difference(&keys(SCHEMAS_TOPIC)?).count();
    Ok((count > 0).then(|| {
        format!(
            "{KEYS_TOPIC} has {count} keys of encrypted fields, which a copy of {SCHEMAS_TOPIC} \
             lacks, so no client could decrypt those fields; exclude both topics, and copy the \
             registry with its keys with `millrace schemas import --from URL`"
        )
    }))
}

/// The last value of each key of a registry's topic, both as JSON, and without the schemas' texts.
fn read(source: &Side, topic: &str) -> Outcome<Vec<(Value, Value)>> {
    let mut config = ConsumerConfig::new("");
    config.client = source.config().clone();
    config.auto_offset_reset = OffsetReset::Earliest;
    config.allow_auto_create_topics = false;
    let end = source.quiet_admin()?.list_offset(topic, 0, OffsetSpec::Latest)?.offset;
    let mut consumer = Consumer::connect_secured(config, source.security())?;
    consumer.assign(&[(topic, 0)]);
    let parse = |bytes: &[u8]| serde_json::from_slice::<Value>(bytes).unwrap_or_default();
    let mut found = BTreeMap::new();
    let started = Instant::now();
    while consumer.position(topic, 0)? < end {
        if started.elapsed() > READ_TIME {
            let seconds = READ_TIME.as_secs();
            return Err(Failure::line(format!("cannot read {topic} within {seconds} s")));
        }
        consumer.poll_each(Duration::from_millis(100), &mut |record: &RecordView<'_>| {
            let key = record.key.unwrap_or_default();
            match parse(record.value.unwrap_or_default()) {
                Value::Object(mut value) => {
                    value.remove("schema");
                    found.insert(key.to_vec(), Value::Object(value))
                }
                _ => found.remove(key),
            };
        })?;
    }
    Ok(found.into_iter().map(|(key, value)| (parse(&key), value)).collect())
}
