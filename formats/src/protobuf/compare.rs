//! Whether a reader can read all that a writer writes, on the wire. Names of fields do not count.

use std::collections::HashSet;

use prost_reflect::{FieldDescriptor, Kind, MessageDescriptor, OneofDescriptor};

use super::{
    compile::{compile, messages_of},
    printer::type_name,
};
use crate::{Result, Source};

pub(crate) fn compare(reader: &Source, writer: &Source) -> Result<Vec<String>> {
    let (reader, writer) = (compile(reader)?, compile(writer)?);
    let (own, written) = (reader.package_name(), writer.package_name());
    if own != written {
        return Ok(vec![format!("the package is '{own}', and that of the data is '{written}'")]);
    }
    let mut check = Check::default();
    let owned = |it: &FieldDescriptor| it.kind().as_message().filter(|_| it.is_group()).cloned();
    let all = messages_of(&writer);
    let groups = Vec::from_iter(all.iter().flat_map(|it| it.fields()).filter_map(|it| owned(&it)));
    for message in all.iter().filter(|it| !it.is_map_entry() && !groups.contains(it)) {
        match reader.parent_pool().get_message_by_name(message.full_name()) {
            Some(own) => check.pending.push((own, message.clone())),
            None => {
                check.problems.push(format!("the message '{}' is missing", message.full_name()))
            }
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

/// Types with the same encoding can replace each other.
fn encoding(field: &FieldDescriptor) -> &'static str {
    match field.kind() {
        Kind::Int32 | Kind::Int64 | Kind::Uint32 | Kind::Uint64 | Kind::Bool | Kind::Enum(_) => {
            "varint"
        }
        Kind::Sint32 | Kind::Sint64 => "zigzag",
        Kind::Fixed32 | Kind::Sfixed32 => "fixed32",
        Kind::Fixed64 | Kind::Sfixed64 => "fixed64",
        Kind::Float => "float",
        Kind::Double => "double",
        Kind::String | Kind::Bytes => "bytes",
        Kind::Message(_) if field.is_group() => "group",
        Kind::Message(_) if field.is_map() => "map",
        Kind::Message(_) => "message",
    }
}

fn oneof_of(field: &FieldDescriptor) -> Option<OneofDescriptor> {
    field.containing_oneof().filter(|it| !it.is_synthetic())
}

impl Check {
    fn report(&mut self, field: &FieldDescriptor, problem: &str) {
        let (name, number) = (field.full_name(), field.number());
        self.problems.push(format!("the field '{name}' (number {number}) {problem}"));
    }

    fn messages(&mut self, reader: &MessageDescriptor, writer: &MessageDescriptor) {
        for written in writer.fields() {
            match reader.get_field(written.number()) {
                Some(own) => self.fields(&own, &written),
                None if written.is_required() => {
                    self.report(&written, "was required, and is missing")
                }
                None if oneof_of(&written).is_some() => {
                    self.report(&written, "is missing from its oneof")
                }
                None => {}
            }
        }
        for own in reader.fields().filter(FieldDescriptor::is_required) {
            if !writer.get_field(own.number()).is_some_and(|it| it.is_required()) {
                self.report(&own, "is required, and the data may lack it");
            }
        }
        for oneof in reader.oneofs() {
            let mut written = oneof.fields().filter_map(|it| writer.get_field(it.number()));
            let Some(first) = written.next() else { continue };
            let is_apart =
                |it: &FieldDescriptor| oneof_of(it).is_none() || oneof_of(it) != oneof_of(&first);
            if let Some(other) = written.find(is_apart) {
                let (oneof, first) = (oneof.name(), first.name());
                self.report(
                    &other,
                    &format!("shares the oneof {oneof} with {first}, and the data may have both"),
                );
            }
        }
    }

    fn fields(&mut self, own: &FieldDescriptor, written: &FieldDescriptor) {
        let (kind, written_kind) = (own.kind(), written.kind());
        let (name, written_name) = (type_name(&kind), type_name(&written_kind));
        if encoding(own) != encoding(written) || encoding(own) == "message" && name != written_name
        {
            return self.report(own, &format!("is {name}, and the data has {written_name}"));
        }
        if own.is_list() != written.is_list()
            && !matches!(encoding(own), "bytes" | "message" | "group")
        {
            self.report(own, "is a number that is repeated in only one of the two");
        }
        self.pending.extend(kind.as_message().cloned().zip(written_kind.as_message().cloned()));
    }
}
