//! Valid Protobuf messages, for load tests. Each field is set, and one of each `oneof`.

use prost_reflect::{DynamicMessage, FieldDescriptor, Kind, MessageDescriptor, Value};

use crate::{
    Result,
    invention::{Dice, now_ns},
};

/// The well-known types that have a JSON form only with a meaningful content.
const LEFT_OUT: [&str; 4] = ["Any", "ListValue", "Struct", "Value"];

pub(super) fn invent(
    kind: &MessageDescriptor,
    dice: &mut Dice<'_>,
    depth: usize,
) -> Result<DynamicMessage> {
    let is_full = dice.enter(depth)?;
    let mut message = DynamicMessage::new(kind.clone());
    if kind.full_name() == "google.protobuf.Timestamp" {
        let seconds = Value::I64(now_ns() / 1_000_000_000);
        message.try_set_field_by_name("seconds", seconds).map_err(|it| it.to_string())?;
        return Ok(message);
    }
    let mut fields = Vec::from_iter(kind.fields().filter(|it| it.containing_oneof().is_none()));
    for oneof in kind.oneofs() {
        fields.extend(dice.pick(&Vec::from_iter(oneof.fields())).cloned());
    }
    let is_wanted = |it: &&FieldDescriptor| {
        let is_plain = !it.is_list() && it.kind().as_message().is_none();
        it.is_required() || is_plain || is_full && !is_left_out(&it.kind())
    };
    for field in fields.iter().filter(is_wanted) {
        let count = dice.items(true);
        let mut one = |kind: Kind| value(&kind, dice, depth + 1);
        let value = match field.kind() {
            Kind::Message(entry) if field.is_map() => {
                let key = one(entry.map_entry_key_field().kind())?.into_map_key();
                let value = one(entry.map_entry_value_field().kind())?;
                Value::Map(key.map(|key| (key, value)).into_iter().collect())
            }
            kind if field.is_list() => {
                Value::List((0..count).map(|_| one(kind.clone())).collect::<Result<_>>()?)
            }
            kind => one(kind)?,
        };
        message.try_set_field(field, value).map_err(|it| it.to_string())?;
    }
    Ok(message)
}

fn is_left_out(kind: &Kind) -> bool {
    kind.as_message().is_some_and(|it| match it.is_map_entry() {
        true => is_left_out(&it.map_entry_value_field().kind()),
        false => it.package_name() == "google.protobuf" && LEFT_OUT.contains(&it.name()),
    })
}

fn value(kind: &Kind, dice: &mut Dice<'_>, depth: usize) -> Result<Value> {
    Ok(match kind {
        Kind::Double => Value::F64(f64::from(dice.small()) / 4.0),
        Kind::Float => Value::F32(f32::from(dice.small()) / 4.0),
        Kind::Int32 | Kind::Sint32 | Kind::Sfixed32 => Value::I32(dice.small().into()),
        Kind::Int64 | Kind::Sint64 | Kind::Sfixed64 => Value::I64(dice.small().into()),
        Kind::Uint32 | Kind::Fixed32 => Value::U32(dice.small().into()),
        Kind::Uint64 | Kind::Fixed64 => Value::U64(dice.small().into()),
        Kind::Bool => Value::Bool(dice.below(2) == 1),
        Kind::String => Value::String(dice.word()),
        Kind::Bytes => Value::Bytes(dice.word().into_bytes().into()),
        Kind::Message(message) => Value::Message(invent(message, dice, depth)?),
        Kind::Enum(symbols) => {
            // By convention, 0 stands for "unspecified".
            let numbers =
                Vec::from_iter(symbols.values().map(|it| it.number()).filter(|it| *it != 0));
            Value::EnumNumber(dice.pick(&numbers).copied().unwrap_or(0))
        }
    })
}
