//! What a scan of a schema's words tells without the worker. It keeps no stack and builds no tree,
//! so it is safe for any text.

use std::{
    borrow::Cow,
    hash::{BuildHasher, BuildHasherDefault, DefaultHasher},
};

use super::schema::{AVRO, PROTOBUF};

/// Values that one spelling of an Avro schema has and another leaves out.
const AVRO_FILLERS: [&str; 4] = ["ascending", "error", "null", "record"];

/// The same for Protobuf. Most belong to a map whose entry is spelled out.
const PROTOBUF_FILLERS: [&str; 13] = [
    "json_name",
    "key",
    "map",
    "map_entry",
    "max",
    "message",
    "option",
    "optional",
    "repeated",
    "syntax",
    "to",
    "true",
    "value",
];

/// A hash of the set of names and numbers in a schema. Its spellings share it, so only the schemas
/// with one sketch need to be compared. `None` stands for any descriptor in Base64.
pub(super) type Sketch = Option<u64>;

pub(super) fn sketch(kind: &str, text: &str) -> Sketch {
    let hasher = BuildHasherDefault::<DefaultHasher>::new();
    let mut hashes = Vec::new();
    let mut lexemes = lexemes(text)?.peekable();
    while let Some(lexeme) = lexemes.next() {
        if let Some(number) = number_of(lexeme) {
            let is_filler = kind == PROTOBUF && !(3.0..536_870_911.0).contains(&number);
            hashes.extend((!is_filler).then(|| hasher.hash_one((number + 0.0).to_bits())));
            continue;
        }
        // Protobuf's strings have many spellings, and Avro's attributes have defaults.
        let is_string = lexeme.starts_with(['"', '\'']);
        if is_string && (kind == PROTOBUF || kind == AVRO && lexemes.peek() == Some(&":")) {
            continue;
        }
        let lexeme: Cow<'_, str> = match lexeme.contains('\\') {
            true => serde_json::from_str(lexeme).unwrap_or_default(),
            false => lexeme.into(),
        };
        let is_filler = |word: &&str| match kind {
            AVRO => AVRO_FILLERS.contains(word),
            PROTOBUF => {
                PROTOBUF_FILLERS.contains(word)
                    || word.trim_end_matches("_Placeholder").ends_with("Entry")
            }
            _ => false,
        };
        let words = lexeme.split(|it: char| it.is_ascii_punctuation() && it != '_');
        let words = words.filter(|it| !it.is_empty() && !is_filler(it));
        hashes.extend(words.map(|it| hasher.hash_one(it)));
    }
    hashes.sort_unstable();
    hashes.dedup();
    Some(hasher.hash_one((kind, hashes)))
}

/// The test of whether a text differs from `one` at most in its spacing and its comments.
pub(super) fn spaced_like(one: &str) -> impl Fn(&str) -> bool {
    // A subject's versions have a long start in common, and counting is far quicker than scanning.
    let own = signs(one);
    move |other| {
        own.and_then(|own| Some(own == signs(other)?)) != Some(false)
            && lexemes(one).zip(lexemes(other)).is_some_and(|(one, other)| one.eq(other))
    }
}

/// The visible bytes modulo 256, which lets the compiler count many at once. `None` if `text` may
/// have a comment.
fn signs(text: &str) -> Option<u8> {
    let count = |sum: u8, byte: u8| sum.wrapping_add(byte.is_ascii_graphic().into());
    (!text.contains('/')).then(|| text.bytes().fold(0, count))
}

fn number_of(lexeme: &str) -> Option<f64> {
    let digits = lexeme.strip_prefix('-').unwrap_or(lexeme);
    let whole = match digits.as_bytes() {
        [b'0', b'x' | b'X', ..] => u64::from_str_radix(&digits[2..], 16),
        [b'0', b'0'..=b'9', ..] => u64::from_str_radix(digits, 8),
        [b'0'..=b'9', ..] => return digits.parse().ok(),
        _ => return None,
    };
    whole.ok().map(|it| it as f64)
}

/// The strings, words and signs of JSON or Protobuf. `None` for Base64, which has no quotes, braces
/// or semicolons, and in which two slashes begin no comment.
fn lexemes(text: &str) -> Option<impl Iterator<Item = &str>> {
    let mut rest = text.contains(['"', '{', ';']).then(|| text.trim_start_matches('\u{feff}'))?;
    Some(std::iter::from_fn(move || {
        loop {
            rest = rest.trim_ascii_start();
            let length = match rest.as_bytes() {
                [] => return None,
                [b'/', b'/', ..] => {
                    rest = rest.find(['\n', '\r']).map_or("", |end| &rest[end..]);
                    continue;
                }
                [b'/', b'*', ..] => {
                    rest = rest[2..].split_once("*/").map_or("", |it| it.1);
                    continue;
                }
                [quote @ (b'"' | b'\''), inside @ ..] => {
                    let mut is_escaped = false;
                    let is_end = |byte: &u8| {
                        let was_escaped = is_escaped;
                        is_escaped = !was_escaped && *byte == b'\\';
                        !was_escaped && byte == quote
                    };
                    inside.iter().position(is_end).map_or(rest.len(), |end| end + 2)
                }
                bytes => bytes.iter().take_while(|it| is_of_word(**it)).count().max(1),
            };
            let lexeme;
            (lexeme, rest) = rest.split_at(length);
            return Some(lexeme);
        }
    }))
}

fn is_of_word(byte: u8) -> bool {
    byte.is_ascii_alphanumeric() || !byte.is_ascii() || matches!(byte, b'_' | b'.' | b'+' | b'-')
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_spacing_and_comments_may_differ_between_alike_texts() {
        assert!(spaced_like("message A{int32 a=1;}")("// A\rmessage /*/ */ A {\n int32 a = 1; }"));
        for (one, other) in [
            (r#"{"doc":"a b"}"#, r#"{"doc":"a  b"}"#),
            (r#"{"doc":"\" // a"}"#, r#"{"doc":"\" // b"}"#),
            (r#"{"doc":"\\","a":" "}"#, r#"{"doc":"\\","a":""}"#),
            ("option a = '/* x */';", "option a = '/* y */';"),
            ("message A { a b = 1; }", "message A { ab = 1; }"),
            ("Cg//AAAA", "Cg//BBBB"),
        ] {
            assert!(!spaced_like(one)(other), "{one}");
        }
    }

    #[test]
    fn a_text_that_is_cut_anywhere_has_a_sketch() {
        let text = "\u{feff}{\"é\\u00\\\"\": -0x, '\\é' /* é */ 09 // é\n 1e999 \u{2028}}";
        for (end, _) in text.char_indices().skip(2) {
            assert!(sketch(PROTOBUF, &text[..end]).and(sketch(AVRO, &text[..end])).is_some());
        }
    }
}
