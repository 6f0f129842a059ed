//! Records of `__consumer_offsets`, with the fields that Kafka's `OffsetsMessageFormatter` prints.

use millrace_engine::group::record::{Stored, StoredOffset, parse};
use millrace_net::client::consumer::RecordView;

use crate::json::Json;

/// Adds a line to `out` if `record` commits or deletes an offset; the others are of members.
pub(crate) fn print(record: &RecordView<'_>, out: &mut Vec<u8>) {
    let Ok(stored) = parse(record.key.unwrap_or_default(), record.value) else {
        let RecordView { topic, partition, offset, .. } = record;
        millrace_engine::notice!(
            "millrace: {topic}-{partition}: skipping offset {offset}, which is not a valid \
             __consumer_offsets record"
        );
        return;
    };
    let Stored::Offset { group, topic, partition, value } = stored else { return };
    // A coordinator confirms its leadership with a tombstone that has no topic.
    if topic.is_empty() {
        return;
    }
    let place = vec![
        ("group", group.as_str().into()),
        ("topic", (&*topic).into()),
        ("partition", partition.into()),
    ];
    let key = vec![("type", version(record.key).into()), ("data", Json::Object(place))];
    let value = value.map(|value| object(&value, version(record.value)));
    let line =
        Json::Object(vec![("key", Json::Object(key)), ("value", value.unwrap_or(Json::NULL))]);
    out.extend_from_slice(format!("{line}\n").as_bytes());
}

/// What a key or value that could be read begins with.
fn version(bytes: Option<&[u8]>) -> i32 {
    bytes.and_then(<[u8]>::first_chunk).map_or(0, |first| i16::from_be_bytes(*first).into())
}

fn object(stored: &StoredOffset, version: i32) -> Json {
    let mut data = vec![("offset", stored.offset.into())];
    data.extend((version >= 3).then(|| ("leaderEpoch", stored.leader_epoch.into())));
    data.push(("metadata", (&*stored.metadata).into()));
    data.push(("commitTimestamp", stored.commit_timestamp_ms.into()));
    data.extend((version == 1).then(|| ("expireTimestamp", stored.expire_timestamp_ms.into())));
    Json::Object(vec![("version", version.into()), ("data", Json::Object(data))])
}
