//! Protobuf records as JSON. A record begins with the indexes of its message in the schema.

use prost_reflect::{
    DynamicMessage, Kind, MessageDescriptor, ReflectMessage, SerializeOptions, Syntax, Value,
    prost::{Message, encoding},
};

use super::{
    compile::{Compiled, compile},
    indexes::message_at,
    invent::invent,
    relax::real_name,
    tree::root_of,
};
use crate::{Result, Source, Step, invention::Dice, json_text, without_mark};

pub(crate) struct Codec {
    schema: Box<Compiled>,
    /// The message that it encodes.
    message: MessageDescriptor,
    /// The indexes of that message, as a record has them.
    prefix: Vec<u8>,
}

impl Codec {
    /// `wanted` is a message's full name, or the end of that.
    pub(crate) fn new(source: &Source, wanted: Option<&str>) -> Result<Self> {
        let schema = Box::new(compile(source)?);
        let all = Vec::from_iter(schema.messages().into_iter().map(|it| it.0));
        let name = match wanted.map(|it| it.trim_start_matches('.')) {
            None => all.first(),
            Some(wanted) => {
                let exact = all.iter().find(|it| it[1..] == *wanted);
                let mut ending = all.iter().filter(|it| it.ends_with(&format!(".{wanted}")));
                let found = exact.or(ending.next().filter(|_| ending.next().is_none()));
                Some(found.ok_or_else(|| {
                    let names = Vec::from_iter(all.iter().map(|it| &it[1..])).join(", ");
                    format!("{wanted} does not name exactly one of the messages {names}")
                })?)
            }
        };
        let found = name.and_then(|it| schema.message(it).zip(prefix_of(&schema, it)));
        let (message, prefix) = found.ok_or("the schema has no message")?;
        Ok(Self { schema, message, prefix })
    }

    pub(crate) fn decode(&self, mut record: &[u8]) -> Result<String> {
        let kind =
            self.take_message(&mut record).ok_or("the record names no message of the schema")?;
        let message = DynamicMessage::decode(kind, record).map_err(|error| error.to_string())?;
        self.to_json(&message)
    }

    pub(crate) fn invent(&self, dice: &mut Dice<'_>) -> Result<String> {
        self.to_json(&invent(&self.message, dice, 0)?)
    }

    /// Reads a count and so many indexes, all as zigzag numbers. A count of 0 is the first message.
    fn take_message(&self, record: &mut &[u8]) -> Option<MessageDescriptor> {
        let mut next = || {
            let zigzag = encoding::decode_varint(record).ok().filter(|it| it % 2 == 0)?;
            usize::try_from(zigzag / 2).ok()
        };
        let count = next()?;
        let file = self.schema.root();
        let (mut name, mut messages) = (root_of(file), &file.message_type);
        for _ in 0..count.max(1) {
            let message = message_at(messages, if count == 0 { 0 } else { next()? })?;
            name.extend([".", message.name()]);
            messages = &message.nested_type;
        }
        self.schema.message(&name)
    }

    pub(crate) fn encode(&self, json: &str) -> Result<Vec<u8>> {
        let mut reader = serde_json::Deserializer::from_str(without_mark(json));
        let message = DynamicMessage::deserialize(self.message.clone(), &mut reader);
        let message =
            message.and_then(|it| reader.end().map(|()| it)).map_err(|it| it.to_string())?;
        check(&message).map_err(|it| format!("the field {it}"))?;
        Ok([&self.prefix[..], &message.encode_to_vec()].concat())
    }

    pub(crate) fn takes(&self, path: &[Step], json: &str) -> bool {
        let mut field = None;
        let mut message = Some(self.message.clone());
        for name in path.iter().flatten() {
            field = message
                .and_then(|it| it.get_field_by_json_name(name).or(it.get_field_by_name(name)));
            message = field.as_ref().and_then(|it| it.kind().as_message().cloned());
        }
        let document = json_text::nested(path, json);
        let mut reader = serde_json::Deserializer::from_str(&document);
        DynamicMessage::deserialize(self.message.clone(), &mut reader).is_ok()
            && !(json == "null" && field.is_some_and(|it| it.is_required()))
    }

    /// What each record starts with.
    pub(crate) fn indexes(&self) -> Vec<u8> {
        self.prefix.clone()
    }

    fn to_json(&self, message: &DynamicMessage) -> Result<String> {
        let (mut json, options) = (Vec::new(), SerializeOptions::new().skip_default_fields(false));
        let options = options.use_proto_field_name(!self.schema.has_similar_names);
        let written =
            message.serialize_with_options(&mut serde_json::Serializer::new(&mut json), &options);
        written.map_err(|error| error.to_string())?;
        String::from_utf8(json).map_err(|error| error.to_string())
    }
}

fn prefix_of(schema: &Compiled, full_name: &str) -> Option<Vec<u8>> {
    let mut messages = &schema.root().message_type;
    let mut indexes = Vec::new();
    for name in full_name.strip_prefix(&root_of(schema.root()))?.split('.').skip(1) {
        let at = messages.iter().position(|it| it.name() == name)?;
        indexes.push(at);
        messages = &messages[at].nested_type;
    }
    if indexes == [0] {
        indexes.clear();
    }
    let mut prefix = Vec::new();
    for number in [indexes.len()].into_iter().chain(indexes) {
        encoding::encode_varint(2 * number as u64, &mut prefix);
    }
    Some(prefix)
}

/// Finds what a reader would refuse or drop, at any depth. The error begins with a field's path.
fn check(message: &DynamicMessage) -> Result<()> {
    let kind = message.descriptor();
    if let Some(field) = kind.fields().find(|it| it.is_required() && !message.has_field(it)) {
        return Err(format!("{} is missing", real_name(field.name())));
    }
    for (field, value) in message.fields() {
        check_value(&field.kind(), value).map_err(|it| real_name(field.name()).to_owned() + &it)?;
    }
    for (field, value) in message.extensions() {
        check_value(&field.kind(), value).map_err(|it| field.json_name().to_owned() + &it)?;
    }
    Ok(())
}

fn check_value(kind: &Kind, value: &Value) -> Result<()> {
    match (kind, value) {
        (_, Value::Message(message)) => check(message).map_err(|it| format!(".{it}")),
        (_, Value::List(items)) => items.iter().try_for_each(|it| check_value(kind, it)),
        (Kind::Message(entry), Value::Map(entries)) => {
            let kind = entry.map_entry_value_field().kind();
            entries.values().try_for_each(|it| check_value(&kind, it))
        }
        (Kind::Enum(symbols), Value::EnumNumber(number))
            if symbols.parent_file().syntax() == Syntax::Proto2
                && symbols.get_value(*number).is_none() =>
        {
            Err(format!(" is {number}, which its enum lacks"))
        }
        _ => Ok(()),
    }
}
