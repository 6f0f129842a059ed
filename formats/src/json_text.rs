//! JSON as text. Parsing and printing it would sort its keys and round its numbers.

use serde::de::IgnoredAny;
use serde_json::Value;

use crate::{Result, Step, number::Number, without_mark};

/// The only key of an object that stands for a number which a `Value` cannot hold exactly.
const NUMBER: &str = "\0number";

/// The nesting that `serde_json` refuses.
const DEPTH_MAX: usize = 128;
const TOO_DEEP: &str = "the JSON nests deeper than 128 levels";

fn explain(error: &serde_json::Error) -> String {
    match error.to_string() {
        text if text.starts_with("recursion limit") => TOO_DEEP.into(),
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

/// A JSON value whose children have become `T`.
pub(crate) enum Piece<'a, T> {
    /// A number, `true`, `false` or `null`, as it is written.
    Word(&'a str),
    String(String),
    Array(Vec<T>),
    /// In the order of the text, in which a key may repeat.
    Object(Vec<(String, T)>),
}

/// What `build` makes of `text`, from its innermost values outwards.
pub(crate) fn fold<T>(text: &str, build: &dyn Fn(Piece<'_, T>) -> Result<T>) -> Result<T> {
    check(text)?;
    let mut tokens = tokens(text).filter(|it| !matches!(*it, "," | ":"));
    fold_from(tokens.next().unwrap_or_default(), &mut tokens, build, 1)
}

fn fold_from<'a, T>(
    first: &'a str,
    rest: &mut dyn Iterator<Item = &'a str>,
    build: &dyn Fn(Piece<'_, T>) -> Result<T>,
    depth: usize,
) -> Result<T> {
    let unquote = |token| serde_json::from_str::<String>(token).map_err(|it| explain(&it));
    build(match first {
        "[" | "{" if depth == DEPTH_MAX => return Err(TOO_DEEP.into()),
        "[" => {
            let mut items = Vec::new();
            while let Some(token) = rest.next().filter(|it| *it != "]") {
                items.push(fold_from(token, rest, build, depth + 1)?);
            }
            Piece::Array(items)
        }
        "{" => {
            let mut members = Vec::new();
            while let Some(key) = rest.next().filter(|it| *it != "}") {
                let token = rest.next().unwrap_or_default();
                members.push((unquote(key)?, fold_from(token, rest, build, depth + 1)?));
            }
            Piece::Object(members)
        }
        _ if first.starts_with('"') => Piece::String(unquote(first)?),
        _ => Piece::Word(first),
    })
}

/// Parses `text` after `replace` has rewritten each of its numbers.
fn parse_replacing<'a>(
    text: &'a str,
    mut replace: impl FnMut(&'a str) -> Result<String>,
) -> Result<Value> {
    check(text)?;
    let mut replaced = String::with_capacity(text.len());
    for token in tokens(text) {
        match token.starts_with(|it: char| it == '-' || it.is_ascii_digit()) {
            true => replaced.push_str(&replace(token)?),
            false => replaced.push_str(token),
        }
    }
    parse(&replaced)
}

/// A number as JSON that a `Value` holds exactly.
fn marked(number: &str) -> String {
    match number.parse::<i64>() {
        Ok(_) => number.to_owned(),
        Err(_) => format!("{{\"\\u0000number\":\"{number}\"}}"),
    }
}

/// As [`parse`], but [`number_text`] gives each number as it was written.
pub(crate) fn parse_exactly(text: &str) -> Result<Value> {
    parse_replacing(text, |number| Ok(marked(number)))
}

/// The canonical text of a schema. `json` is its canonical form, whose numbers are rounded, so the
/// exact numbers of its `text` follow, in the order of their keys.
pub(crate) fn canonical(json: &Value, text: &str) -> Result<String> {
    let mut numbers = Vec::new();
    let indexes = parse_replacing(text, |number| {
        numbers.push(number);
        Ok((numbers.len() - 1).to_string())
    })?;
    let (mut canonical, mut pending) = (json.to_string(), vec![&indexes]);
    while let Some(value) = pending.pop() {
        pending.extend(children(value));
        if let Some(text) = value.as_u64().and_then(|it| numbers.get(usize::try_from(it).ok()?)) {
            let exact = Number::parse(text).map_or_else(|| (*text).to_owned(), |it| it.to_string());
            canonical.extend([" ", &exact]);
        }
    }
    Ok(canonical)
}

/// The values of an object or an array.
pub(crate) fn children(value: &Value) -> impl Iterator<Item = &Value> {
    let members = value.as_object().into_iter().flat_map(|it| it.values());
    members.chain(value.as_array().into_iter().flatten())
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
    // Without an early exit, the compiler tests many bytes at once.
    match text.bytes().fold(false, |found, it| found | matches!(it, 0..b' ' | b'"' | b'\\')) {
        true => out.push_str(&Value::from(text).to_string()),
        false => out.extend(["\"", text, "\""]),
    }
}

/// A document that has nothing but `json` at the end of `path`.
pub(crate) fn nested(path: &[Step], json: &str) -> String {
    path.iter().rfold(json.to_owned(), |inner, step| match step {
        Some(key) => format!("{{{}:{inner}}}", Value::from(key.as_str())),
        None => format!("[{inner}]"),
    })
}
