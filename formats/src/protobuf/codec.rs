//! Protobuf records as JSON. A record begins with the indexes of its message in the schema.

use prost_reflect::{
    DynamicMessage, FileDescriptor, MessageDescriptor, SerializeOptions,
    prost::{Message, encoding},
};

use super::{
    compile::{compile, messages_of},
    invent::invent,
};
use crate::{Result, Source, invention::Dice, without_mark};

pub(crate) struct Codec {
    file: FileDescriptor,
    /// The message that it encodes.
    message: MessageDescriptor,
}

impl Codec {
    /// `wanted` is a message's full name, or the end of that.
    pub(crate) fn new(source: &Source, wanted: Option<&str>) -> Result<Self> {
        let file = compile(source)?;
        let all = Vec::from_iter(messages_of(&file).into_iter().filter(|it| !it.is_map_entry()));
        let Some(wanted) = wanted.map(|it| it.trim_start_matches('.')) else {
            let message = all.first().ok_or("the schema has no message")?.clone();
            return Ok(Self { file, message });
        };
        let exact = all.iter().find(|it| it.full_name() == wanted);
        let mut ending = all.iter().filter(|it| it.full_name().ends_with(&format!(".{wanted}")));
        let Some(message) = exact.or(ending.next().filter(|_| ending.next().is_none())) else {
            let names = Vec::from_iter(all.iter().map(MessageDescriptor::full_name)).join(", ");
            return Err(format!("{wanted} does not name exactly one of the messages {names}"));
        };
        Ok(Self { message: message.clone(), file })
    }

    pub(crate) fn decode(&self, mut record: &[u8]) -> Result<String> {
        let kind =
            self.take_message(&mut record).ok_or("the record names no message of the schema")?;
        let message = DynamicMessage::decode(kind, record).map_err(|error| error.to_string())?;
        to_json(&message)
    }

    pub(crate) fn invent(&self, dice: &mut Dice<'_>) -> Result<String> {
        to_json(&invent(&self.message, dice, 0)?)
    }

    /// Reads a count and so many indexes, all as zigzag numbers. A count of 0 is the first message.
    fn take_message(&self, record: &mut &[u8]) -> Option<MessageDescriptor> {
        let mut next = || {
            let zigzag = encoding::decode_varint(record).ok().filter(|it| it % 2 == 0)?;
            usize::try_from(zigzag / 2).ok()
        };
        let count = next()?;
        let mut message = self.file.messages().nth(if count == 0 { 0 } else { next()? })?;
        for _ in 1..count {
            let child = message.child_messages().nth(next()?)?;
            message = child;
        }
        Some(message)
    }

    pub(crate) fn encode(&self, json: &str) -> Result<Vec<u8>> {
        let mut reader = serde_json::Deserializer::from_str(without_mark(json));
        let message = DynamicMessage::deserialize(self.message.clone(), &mut reader);
        let message =
            message.and_then(|it| reader.end().map(|()| it)).map_err(|it| it.to_string())?;
        let is_missing =
            |it: &prost_reflect::FieldDescriptor| it.is_required() && !message.has_field(it);
        if let Some(field) = self.message.fields().find(is_missing) {
            return Err(format!("the field {} is missing", field.name()));
        }
        // The path has the number of a descriptor's field before each index.
        let path = self.message.path().iter().skip(1).step_by(2);
        let mut indexes = Vec::from_iter(path.map(|it| u64::from(it.unsigned_abs())));
        if indexes == [0] {
            indexes.clear();
        }
        let mut record = Vec::new();
        for number in [indexes.len() as u64].into_iter().chain(indexes) {
            encoding::encode_varint(2 * number, &mut record);
        }
        record.extend(message.encode_to_vec());
        Ok(record)
    }
}

fn to_json(message: &DynamicMessage) -> Result<String> {
    let (mut json, options) = (Vec::new(), SerializeOptions::new().skip_default_fields(false));
    let options = options.use_proto_field_name(true);
    let written =
        message.serialize_with_options(&mut serde_json::Serializer::new(&mut json), &options);
    written.map_err(|error| error.to_string())?;
    String::from_utf8(json).map_err(|error| error.to_string())
}
