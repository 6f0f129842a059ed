//! What the message indexes of a record mean.
//!
//! A map or a group stands for a nested message. `protoc` counts that message where its field is,
//! and Confluent's Java library counts only those that a text spells out. So a text with such a
//! field before a nested message has two meanings. We read it as the tool that wrote it does, and
//! store a text with one meaning: its messages come first, and empty ones fill the gaps.

use std::collections::HashSet;

use prost_reflect::prost_types::{
    DescriptorProto, FileDescriptorProto, field_descriptor_proto::Type,
};

use super::tree::{Scope, change_scopes, is_entry, messages_of, visit_scopes};

/// The end of the name of a message that fills a gap.
const PLACEHOLDER: &str = "_Placeholder";

/// The name of the message that keeps the index of `name`.
pub(super) fn placeholder_for(name: &str) -> String {
    format!("{name}{PLACEHOLDER}")
}

pub(super) fn is_placeholder(message: &DescriptorProto) -> bool {
    message.name().ends_with(PLACEHOLDER)
        && message.field.is_empty()
        && message.nested_type.is_empty()
        && message.enum_type.is_empty()
}

/// The message that `index` names. That is never the entry of a map.
pub(super) fn message_at(messages: &[DescriptorProto], index: usize) -> Option<&DescriptorProto> {
    let mut message = messages.get(index)?;
    if is_placeholder(message) {
        let name = message.name().trim_end_matches(PLACEHOLDER);
        message = messages.iter().find(|it| it.name() == name)?;
    }
    Some(message).filter(|it| !is_entry(it))
}

/// For each message of a parsed text, whether a field stands for it.
fn implied(scope: Scope<'_>) -> Vec<bool> {
    let groups = scope.groups();
    // The options of a message that is spelled out are not interpreted yet.
    let is_map = |it: &DescriptorProto| it.options.as_ref().is_some_and(|it| it.map_entry());
    scope.messages.iter().map(|it| is_map(it) || groups.contains(&it.name())).collect()
}

/// Whether the clients count the messages of a parsed text in two ways.
pub(super) fn is_ambiguous(file: &FileDescriptorProto) -> bool {
    let mut is_found = false;
    visit_scopes(file, |scope| is_found |= !implied(scope).is_sorted());
    is_found
}

/// Puts the messages of a parsed text in the order in which Java counts them.
pub(super) fn order_as_java(file: &mut FileDescriptorProto) {
    change_scopes(file, |scope| {
        let implied = implied(scope.shared());
        let mut all = Vec::from_iter(implied.into_iter().zip(scope.messages.drain(..)));
        all.sort_by_key(|it| it.0);
        scope.messages.extend(all.into_iter().map(|it| it.1));
    });
}

/// Whether `text` has exactly the layout in which Java's clients send a schema and Confluent's
/// registry stores it. A file or a message has sections in a fixed order there, with an empty line
/// between two sections and nowhere else, and there are no comments.
pub(super) fn is_from_java(text: &str) -> bool {
    // The last statement of each open block, as its keyword and its section.
    let mut last: Vec<(&str, usize)> = Vec::new();
    let mut is_after_gap = false;
    for line in text.split_terminator('\n') {
        let statement = line.trim_start_matches(' ');
        let indent = line.len() - statement.len();
        if statement.is_empty() && !is_after_gap {
            is_after_gap = true;
            continue;
        }
        let has_gap = std::mem::take(&mut is_after_gap);
        let depth = indent / 2;
        if indent % 2 == 1 || depth > last.len() || statement.starts_with('/') {
            return false;
        }
        let keyword = statement.split(' ').next().unwrap_or_default();
        let is_checked = depth == 0 || last[depth - 1].0 == "message";
        if statement.starts_with(['}', ']']) {
            if has_gap {
                return false;
            }
            continue;
        }
        let section = section_of(keyword, statement, depth);
        let earlier = last.get(depth).map(|it| it.1);
        let is_placed = earlier.is_none_or(|it| it <= section && has_gap == (it < section));
        let is_whole = statement.ends_with([';', '{', '[']) || statement.ends_with(" {}");
        // A file without a syntax or a package begins with an empty line.
        let is_late = earlier.is_none() && has_gap && depth > 0;
        if is_checked && (!is_placed || !is_whole || is_late) {
            return false;
        }
        last.truncate(depth);
        last.push((keyword, section));
    }
    text.ends_with('\n') && !is_after_gap
}

fn section_of(keyword: &str, statement: &str, depth: usize) -> usize {
    match keyword {
        "syntax" | "package" | "reserved" => 0,
        "import" => 1,
        "option" => 2,
        "oneof" => 4,
        "extensions" => 6,
        "extend" if depth > 0 => 7,
        "message" | "enum" => 8,
        "extend" => 9,
        "service" => 10,
        _ if statement.split(' ').nth(1) == Some("group") => 5,
        _ => 3,
    }
}

/// Whether `text`, which has given `file`, is what release 0.7.0 stored for a descriptor. Its types
/// have full names, and only its outermost blocks follow an empty line.
pub(super) fn is_from_old_descriptor(text: &str, file: &FileDescriptorProto) -> bool {
    let mut pairs = text.lines().zip(text.lines().skip(1));
    let is_laid_out = pairs.all(|(line, next)| {
        let is_block = next.ends_with('{') && !next.starts_with(' ');
        let is_whole = matches!(next.trim_start(), "" | "}") || next.ends_with([';', '{']);
        line.is_empty() == is_block && is_whole
    });
    let words = HashSet::<&str>::from_iter(text.split([' ', '>']));
    let messages = messages_of(file);
    let fields = messages.iter().flat_map(|it| &it.1.field);
    let mut types =
        fields.filter(|it| it.r#type() != Type::Group).filter_map(|it| it.type_name.as_deref());
    is_laid_out && types.all(|it| it.ends_with("Entry") || words.contains(it))
}
