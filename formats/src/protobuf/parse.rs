//! Parses the text of a `.proto` file, with the few spellings that only Confluent's parser takes.

use prost_reflect::prost_types::FileDescriptorProto;
use protox::file::File;

use super::tree::change_scopes;
use crate::Result;

/// The name of the schema's own file, as in Confluent's registry.
pub(super) const OWN_NAME: &str = "default";

/// The deepest nesting of messages that the parser takes. A descriptor must be valid as text too.
pub(super) const DEPTH_MAX: usize = 31;

/// The deepest nesting of any brackets, which the parser follows on its stack.
const BRACKETS_MAX: usize = DEPTH_MAX + 16;

pub(super) const NO_EDITIONS: &str = "Protobuf editions are not supported; use proto2 or proto3";

/// An option whose value is a list becomes a message with only this field.
pub(super) const LIST: &str = "__list";

pub(super) fn parse_text(name: &str, text: &str) -> Result<FileDescriptorProto> {
    let file = File::from_source(name, &mended(text)?).map_err(|error| explain(&error))?;
    let mut file = FileDescriptorProto::from(file);
    change_scopes(&mut file, |scope| {
        let of_messages = scope.messages.iter_mut().flat_map(|it| &mut it.reserved_name);
        for name in of_messages.chain(scope.enums.iter_mut().flat_map(|it| &mut it.reserved_name)) {
            *name = name.strip_prefix('R').unwrap_or(name).to_owned();
        }
    });
    Ok(file)
}

pub(super) fn too_deep() -> String {
    format!("messages or options nest deeper than {DEPTH_MAX} levels")
}

/// Only the debug form of the libraries' errors has their line and column.
pub(super) fn explain(error: &dyn std::error::Error) -> String {
    let (plain, placed) = (error.to_string(), format!("{error:?}"));
    let text = if placed.ends_with(&plain) { placed } else { plain };
    match text.strip_prefix(OWN_NAME).and_then(|it| it.strip_prefix(':')) {
        Some(rest) => rest.strip_prefix(' ').map_or_else(|| format!("line {rest}"), str::to_owned),
        None => text,
    }
}

/// Each word, string and sign with its offset. Comments are left out.
pub(super) fn tokens(text: &str) -> impl Iterator<Item = (usize, &str)> {
    let is_word = |it: char| it.is_ascii_alphanumeric() || matches!(it, '_' | '.' | '-' | '+');
    let mut rest = text;
    std::iter::from_fn(move || {
        loop {
            let (start, first) = (text.len() - rest.len(), rest.chars().next()?);
            let after = |end: &str| rest[2..].split_once(end).map_or("", |it| it.1);
            rest = match first {
                '/' if rest.starts_with("//") => after("\n"),
                '/' if rest.starts_with("/*") => after("*/"),
                '"' | '\'' => {
                    let mut is_escaped = false;
                    let ends = |letter: char| {
                        let ends = letter == '\n' || letter == first && !is_escaped;
                        is_escaped = letter == '\\' && !is_escaped;
                        ends
                    };
                    rest[1..].split_once(ends).map_or("", |it| it.1)
                }
                _ if is_word(first) => rest.trim_start_matches(is_word),
                _ => &rest[first.len_utf8()..],
            };
            let token = &text[start..text.len() - rest.len()];
            if !first.is_whitespace() && (first != '/' || token == "/") {
                return Some((start, token));
            }
        }
    })
}

pub(super) fn is_string(token: &str) -> bool {
    token.starts_with(['"', '\''])
}

/// `text` as the parser takes it, with the same lines. It refuses editions, and nesting that would
/// overflow the parser's stack.
fn mended(text: &str) -> Result<String> {
    let (offsets, words): (Vec<usize>, Vec<&str>) = tokens(text).unzip();
    if words.first() == Some(&"edition") {
        return Err(NO_EDITIONS.to_owned());
    }
    let is_proto3 = matches!(words[..], ["syntax", "=", it, ..] if it.contains("proto3"));
    let (mut out, mut copied) = (String::new(), 0);
    // The open brackets, with a name of its own for the list of an option.
    let mut open = Vec::new();
    let mut start = 0;
    for (at, &word) in words.iter().enumerate() {
        let (statement, rest) = (&words[start..at], &words[at + 1..]);
        let is_list = word == "[" && statement.last() == Some(&"=");
        let ends_list = matches!(word, "}" | "]" | ">") && open.pop() == Some(LIST);
        if matches!(word, "{" | "[" | "<") {
            open.push(if is_list { LIST } else { word });
        }
        if open.len() > BRACKETS_MAX {
            return Err(too_deep());
        }
        if matches!(word, ";" | "{" | "}") && open.iter().all(|it| *it == "{") {
            start = at + 1;
        }
        let is_in_empty_oneof = |first| matches!(words[first..], ["oneof", _, "{", "}", ..]);
        let new = match (statement, word, rest) {
            _ if is_list => format!("{{ {LIST}: ["),
            _ if ends_list => "] }".to_owned(),
            _ if (at.saturating_sub(3)..=at).any(is_in_empty_oneof) => String::new(),
            // That is a field inside an option.
            ([_, ":", ..], _, _) => continue,
            // The parser wants a letter first.
            (["reserved"] | ["reserved", .., ","], _, _) if is_string(word) => {
                format!("{}R{}", &word[..1], &word[1..])
            }
            (["extensions"] | ["extensions", .., ","], _, ["[", ..]) => format!("{word} to {word}"),
            ([.., "[" | ","], "default", ["=", ..]) if is_proto3 => "(default)".to_owned(),
            // Java prints these without quotes.
            (["bytes", .., "default", "="] | [_, "bytes", .., "default", "="], _, _)
                if !is_string(word) =>
            {
                format!("\"{word}\"")
            }
            _ => continue,
        };
        out.extend([&text[copied..offsets[at]], &new]);
        copied = offsets[at] + word.len();
    }
    Ok(out + &text[copied..])
}
