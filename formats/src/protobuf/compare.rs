//! Whether a reader gets the same values from all that a writer writes. A field may be renamed.

use std::{
    collections::{BTreeMap, HashMap, HashSet},
    ops::RangeInclusive,
};

use prost_reflect::{
    Cardinality, EnumDescriptor, Kind, MessageDescriptor, OneofDescriptor, Syntax, Value,
};

use super::{
    compile::compile,
    relax::{real_name, type_name},
    tree::visit_scopes,
};
use crate::{Result, Source};

pub(crate) fn compare(reader: &Source, writer: &Source) -> Result<Vec<String>> {
    let (reader, writer) = (compile(reader)?, compile(writer)?);
    let (own, written) = (reader.root().package(), writer.root().package());
    if own != written {
        return Ok(vec![format!("the package is '{own}', and that of the data is '{written}'")]);
    }
    let mut groups = HashSet::new();
    visit_scopes(writer.root(), |scope| {
        groups.extend(scope.groups().iter().map(|it| scope.name_of(it)));
    });
    let known = HashSet::<String>::from_iter(reader.messages().into_iter().map(|it| it.0));
    let mut check = Check::default();
    for (name, _) in writer.messages().iter().filter(|it| !groups.contains(&it.0)) {
        match reader.message(name).filter(|_| known.contains(name)).zip(writer.message(name)) {
            Some(pair) => check.pending.push(pair),
            None => check.problems.push(format!("the message '{}' is missing", &name[1..])),
        }
    }
    check.pending.reverse();
    while let Some((own, written)) = check.pending.pop() {
        if check.seen.insert((own.full_name().to_owned(), written.full_name().to_owned())) {
            check.messages(&own, &written);
        }
    }
    Ok(check.problems)
}

#[derive(Default)]
struct Check {
    /// Pairs of the reader's message and the writer's, which may be in references.
    pending: Vec<(MessageDescriptor, MessageDescriptor)>,
    seen: HashSet<(String, String)>,
    problems: Vec<String>,
}

/// A field or an extension.
struct Field {
    full_name: String,
    number: u32,
    kind: Kind,
    is_group: bool,
    cardinality: Cardinality,
    oneof: Option<OneofDescriptor>,
    default: Value,
}

fn fields_of(message: &MessageDescriptor) -> BTreeMap<u32, Field> {
    let extensions = message.extensions().map(|it| Field {
        full_name: it.full_name().to_owned(),
        number: it.number(),
        kind: it.kind(),
        is_group: it.is_group(),
        cardinality: it.cardinality(),
        oneof: None,
        default: Value::default_value_for_extension(&it),
    });
    let fields = message.fields().map(|it| Field {
        full_name: real_name(it.full_name()).to_owned(),
        number: it.number(),
        kind: it.kind(),
        is_group: it.is_group(),
        cardinality: it.cardinality(),
        oneof: it.containing_oneof().filter(|it| !it.is_synthetic()),
        default: Value::default_value_for_field(&it),
    });
    extensions.chain(fields).map(|it| (it.number, it)).collect()
}

impl Field {
    fn name(&self) -> &str {
        self.full_name.rsplit('.').next().unwrap_or_default()
    }

    fn is_required(&self) -> bool {
        self.cardinality == Cardinality::Required
    }

    fn is_repeated(&self) -> bool {
        self.cardinality == Cardinality::Repeated
    }

    /// Only types with the same encoding can replace each other.
    fn encoding(&self) -> &'static str {
        match &self.kind {
            Kind::Int32
            | Kind::Int64
            | Kind::Uint32
            | Kind::Uint64
            | Kind::Bool
            | Kind::Enum(_) => "varint",
            Kind::Sint32 | Kind::Sint64 => "zigzag",
            Kind::Fixed32 | Kind::Sfixed32 => "fixed32",
            Kind::Fixed64 | Kind::Sfixed64 => "fixed64",
            Kind::Float => "float",
            Kind::Double => "double",
            Kind::String | Kind::Bytes => "bytes",
            Kind::Message(_) if self.is_group => "group",
            Kind::Message(it) if it.is_map_entry() && self.is_repeated() => "map",
            Kind::Message(_) => "message",
        }
    }

    /// Its default, which is equal for equal values of two types.
    fn default(&self) -> Option<Vec<u8>> {
        let text = match &self.default {
            Value::Bool(it) => u8::from(*it).to_string(),
            Value::I32(it) | Value::EnumNumber(it) => it.to_string(),
            Value::I64(it) => it.to_string(),
            Value::U32(it) => it.to_string(),
            Value::U64(it) => it.to_string(),
            Value::F32(it) => it.to_string(),
            Value::F64(it) => it.to_string(),
            Value::String(it) => it.clone(),
            Value::Bytes(it) => return Some(it.to_vec()),
            Value::Message(_) | Value::List(_) | Value::Map(_) => return None,
        };
        Some(text.into_bytes())
    }
}

/// A reader drops a number that such an enum lacks.
fn is_closed(symbols: &EnumDescriptor) -> bool {
    symbols.parent_file().syntax() == Syntax::Proto2
}

fn range_of(kind: &Kind) -> Option<RangeInclusive<i128>> {
    Some(match kind {
        Kind::Bool => 0..=1,
        Kind::Enum(symbols) if is_closed(symbols) => {
            let numbers = || symbols.values().map(|it| i128::from(it.number()));
            numbers().min()?..=numbers().max()?
        }
        Kind::Int32 | Kind::Sint32 | Kind::Sfixed32 | Kind::Enum(_) => {
            i32::MIN.into()..=i32::MAX.into()
        }
        Kind::Int64 | Kind::Sint64 | Kind::Sfixed64 => i64::MIN.into()..=i64::MAX.into(),
        Kind::Uint32 | Kind::Fixed32 => 0..=u32::MAX.into(),
        Kind::Uint64 | Kind::Fixed64 => 0..=u64::MAX.into(),
        _ => return None,
    })
}

/// Whether `own` has all values of `written`, which has the same encoding.
fn holds(own: &Kind, written: &Kind) -> bool {
    let is_within = || {
        let ranges = range_of(own).zip(range_of(written));
        ranges.is_none_or(|(own, it)| own.contains(it.start()) && own.contains(it.end()))
    };
    match (own, written) {
        (Kind::String, Kind::Bytes) => false,
        (Kind::Enum(own), _) if is_closed(own) => {
            let mut all = range_of(written).into_iter().flatten();
            let has = |it: i128| i32::try_from(it).is_ok_and(|it| own.get_value(it).is_some());
            match written.as_enum().filter(|it| is_closed(it)) {
                Some(written) => written.values().all(|it| has(it.number().into())),
                None => all.all(has),
            }
        }
        _ => is_within(),
    }
}

/// A message may move to another package, as in Confluent's registry.
fn local_name(kind: &Kind) -> Option<&str> {
    let message = kind.as_message()?;
    Some(message.full_name().strip_prefix(message.package_name())?.trim_start_matches('.'))
}

impl Check {
    fn report(&mut self, field: &Field, problem: &str) {
        let Field { full_name, number, .. } = field;
        self.problems.push(format!("the field '{full_name}' (number {number}) {problem}"));
    }

    fn messages(&mut self, reader: &MessageDescriptor, writer: &MessageDescriptor) {
        let (own, written) = (fields_of(reader), fields_of(writer));
        let by_name = HashMap::<_, _>::from_iter(
            reader.fields().map(|it| (real_name(it.name()).to_owned(), it.number())),
        );
        for field in written.values() {
            let is_kept =
                |it: &OneofDescriptor| it.fields().any(|it| own.contains_key(&it.number()));
            match own.get(&field.number) {
                Some(own) => self.fields(own, field),
                None if field.is_required() => self.report(field, "was required, and is missing"),
                None if field.oneof.as_ref().is_some_and(is_kept) => {
                    self.report(field, "is missing from its oneof");
                }
                None => {}
            }
            let is_retired = || reader.reserved_ranges().any(|it| it.contains(&field.number));
            if let Some(number) = by_name.get(field.name()).filter(|it| **it != field.number)
                && writer.get_field(field.number).is_some()
                && (written.contains_key(number) || !is_retired())
            {
                let advice = "keep its number, or reserve that and take an unused one";
                self.report(field, &format!("has moved to the number {number}; {advice}"));
            }
        }
        for field in own.values().filter(|it| it.is_required()) {
            if !written.get(&field.number).is_some_and(Field::is_required) {
                self.report(field, "is required, and the data may lack it");
            }
        }
        for oneof in reader.oneofs() {
            let mut members = oneof.fields().filter_map(|it| written.get(&it.number()));
            let Some(first) = members.next() else { continue };
            if let Some(other) = members.find(|it| it.oneof.is_none() || it.oneof != first.oneof) {
                let (oneof, first) = (real_name(oneof.name()), first.name());
                self.report(
                    other,
                    &format!("shares the oneof {oneof} with {first}, and the data may have both"),
                );
            }
        }
    }

    fn fields(&mut self, own: &Field, written: &Field) {
        let (name, written_name) = (type_name(&own.kind), type_name(&written.kind));
        if own.encoding() != written.encoding()
            || own.encoding() == "message" && local_name(&own.kind) != local_name(&written.kind)
        {
            return self.report(own, &format!("is {name}, and the data has {written_name}"));
        }
        if !holds(&own.kind, &written.kind) {
            self.report(
                own,
                &format!("is {name}, which lacks values of the data's {written_name}"),
            );
        }
        let is_number = !matches!(own.encoding(), "bytes" | "message" | "group");
        match (own.is_repeated(), written.is_repeated()) {
            (false, true) => self.report(own, "has one value, and the data may have several"),
            (true, false) if is_number => self.report(own, "is a number that becomes repeated"),
            (false, false) if !written.is_required() && own.default() != written.default() => {
                self.report(own, "has another default than in the data");
            }
            _ => {}
        }
        match (&own.kind, &written.kind) {
            (Kind::Message(own), Kind::Message(it)) => self.pending.push((own.clone(), it.clone())),
            (Kind::Enum(symbols), Kind::Enum(written)) => self.enums(own, symbols, written),
            _ => {}
        }
    }

    fn enums(&mut self, field: &Field, own: &EnumDescriptor, written: &EnumDescriptor) {
        for value in written.values() {
            let is_retired = || own.reserved_ranges().any(|it| it.contains(&value.number()));
            let moved = own.get_value_by_name(value.name()).map(|it| it.number());
            if let Some(number) = moved.filter(|it| *it != value.number())
                && (written.get_value(number).is_some() || !is_retired())
            {
                let (name, old) = (value.name(), value.number());
                self.report(
                    field,
                    &format!("has {name} as {number}, and the data has it as {old}"),
                );
            }
        }
    }
}
