//! A record as JSON. Its bytes are cut short and sent in Base64, and the page decodes them.

use base64::{Engine, prelude::BASE64_STANDARD};
use serde_json::{Value, json};

use super::decoded::{Decoded, Field};
use crate::{client::consumer::RecordView, limits::CONSOLE_HEADERS};

/// The key, the value, and all headers together are each cut to `max_bytes`.
pub(super) fn record(record: &RecordView<'_>, decoded: &Decoded, max_bytes: usize) -> Value {
    let (mut headers, mut room) = (Vec::new(), max_bytes);
    for (key, value) in record.headers.take(CONSOLE_HEADERS) {
        if room == 0 {
            break;
        }
        headers.push(json!([field(Some(key), &mut room), field(value, &mut room)]));
    }
    json!({
        "partition": record.partition,
        "offset": record.offset,
        "timeMs": record.timestamp_ms,
        "key": with_json(record.key, &decoded.key, max_bytes),
        "value": with_json(record.value, &decoded.value, max_bytes),
        "headers": headers,
        "headerCount": record.headers.count(),
    })
}

/// A key or a value, with its JSON or with the reason why that is missing.
fn with_json(bytes: Option<&[u8]>, decoded: &Field, max_bytes: usize) -> Value {
    let mut shown = field(bytes, &mut { max_bytes });
    match decoded {
        Some(Ok((id, json))) => {
            shown["schemaId"] = (*id).into();
            shown["decoded"] = field(Some(json.as_bytes()), &mut { max_bytes });
        }
        Some(Err(problem)) => shown["problem"] = problem.as_str().into(),
        None => {}
    }
    shown
}

/// The full size of `bytes`, and as many of them as fit into `room`.
fn field(bytes: Option<&[u8]>, room: &mut usize) -> Value {
    let Some(bytes) = bytes else { return Value::Null };
    let shown = &bytes[..bytes.len().min(*room)];
    *room -= shown.len();
    json!({ "size": bytes.len(), "base64": BASE64_STANDARD.encode(shown) })
}
