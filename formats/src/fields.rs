//! The names of a schema's top-level fields, which its metadata can reserve.

use base64::{Engine, prelude::BASE64_STANDARD};
use prost_reflect::{prost::Message, prost_types::FileDescriptorProto};
use serde_json::Value;

use crate::{Format, Result, Source};

/// With Protobuf, these are the fields of all messages that are not nested.
pub(crate) fn of(source: &Source) -> Result<Vec<String>> {
    if let Format::Protobuf = source.format()? {
        let bytes = BASE64_STANDARD.decode(source.formatted("serialized")?);
        let bytes = bytes.map_err(|error| error.to_string())?;
        let file = FileDescriptorProto::decode(&bytes[..]).map_err(|error| error.to_string())?;
        let fields = file.message_type.into_iter().flat_map(|it| it.field);
        return Ok(fields.filter_map(|it| it.name).collect());
    }
    let root = serde_json::from_str::<Value>(&source.identify()?.text);
    let root = root.map_err(|error| error.to_string())?;
    Ok(match (source.format()?, &root["fields"], &root["properties"]) {
        (Format::Avro, Value::Array(fields), _) => {
            fields.iter().filter_map(|it| it["name"].as_str()).map(str::to_owned).collect()
        }
        (Format::Json, _, Value::Object(properties)) => properties.keys().cloned().collect(),
        _ => Vec::new(),
    })
}
