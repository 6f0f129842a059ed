//! JSON as text. Parsing and printing it would sort its keys and round its numbers.

use serde::de::IgnoredAny;
use serde_json::Value;

use crate::{Result, without_mark};

/// The only key of an object that stands for a number which a `Value` cannot hold exactly.
const NUMBER: &str = "\0number";

fn explain(error: &serde_json::Error) -> String {
    match error.to_string() {
        text if text.starts_with("recursion limit") => {
            "the JSON nests deeper than 128 levels".into()
        }
        text => format!("this is not JSON: {text}"),
    }
}

pub(crate) fn parse(text: &str) -> Result<Value> {
    serde_json::from_str(without_mark(text)).map_err(|error| explain(&error))
}

pub(crate) fn check(text: &str) -> Result<()> {
    serde_json::from_str::<IgnoredAny>(without_mark(text)).map(drop).map_err(|it| explain(&it))
}

/// The strings, numbers, words and punctuation of valid JSON, without the spaces between them.
fn tokens(text: &str) -> impl Iterator<Item = &str> {
    let mut rest = without_mark(text);
    std::iter::from_fn(move || {
        rest = rest.trim_ascii_start();
        let length = match rest.chars().next()? {
            '"' => {
                let mut is_escaped = false;
                let ends = |byte: u8| {
                    let ends = byte == b'"' && !is_escaped;
                    is_escaped = byte == b'\\' && !is_escaped;
                    ends
                };
                rest.bytes().skip(1).position(ends).map_or(rest.len(), |at| at + 2)
            }
            '{' | '}' | '[' | ']' | ',' | ':' => 1,
            _ => rest.find([' ', '\t', '\r', '\n', ',', ']', '}']).unwrap_or(rest.len()),
        };
        let token;
        (token, rest) = rest.split_at(length);
        Some(token)
    })
}

/// Valid JSON on one line, in which nothing but the spaces has changed.
pub(crate) fn minify(text: &str) -> String {
    tokens(text).collect()
}

/// As [`parse`], but [`number_text`] gives each number as it was written.
pub(crate) fn parse_exactly(text: &str) -> Result<Value> {
    check(text)?;
    let mut marked = String::with_capacity(text.len());
    for token in tokens(text) {
        let is_number = token.starts_with(|it: char| it == '-' || it.is_ascii_digit());
        match is_number && token.parse::<i64>().is_err() {
            true => marked.extend(["{\"\\u0000number\":\"", token, "\"}"]),
            false => marked.push_str(token),
        }
    }
    parse(&marked)
}

/// The digits of a number. `None` for any other value.
pub(crate) fn number_text(value: &Value) -> Option<String> {
    match value {
        Value::Number(number) => Some(number.to_string()),
        other => other.get(NUMBER)?.as_str().map(str::to_owned),
    }
}

/// Appends `text` as a JSON string.
pub(crate) fn push_string(out: &mut String, text: &str) {
    out.push_str(&Value::from(text).to_string());
}
