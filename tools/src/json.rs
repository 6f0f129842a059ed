//! What commands print for programs: JSON on one line.

use std::{fmt, io};

use millrace_engine::text::is_control;
use serde::{Serialize, Serializer};
use serde_json::{
    Value,
    ser::{CharEscape, CompactFormatter, Formatter},
};

use crate::{failure::Outcome, output::Output};

/// A JSON value whose objects keep the order of their fields. serde_json's `preserve_order` is not
/// used, because it would also reorder the fields of normalized schemas.
#[derive(Clone, Debug, PartialEq, Eq, Serialize)]
#[serde(untagged)]
pub(crate) enum Json {
    /// Anything without an object in it.
    Plain(Value),
    /// An array.
    List(Vec<Json>),
    /// An object, in this order.
    #[serde(serialize_with = "in_order")]
    Object(Vec<(&'static str, Json)>),
}

fn in_order<S: Serializer>(fields: &[(&str, Json)], out: S) -> Result<S::Ok, S::Error> {
    out.collect_map(fields.iter().map(|(name, value)| (name, value)))
}

impl Json {
    /// `null`.
    pub(crate) const NULL: Self = Self::Plain(Value::Null);

    /// Prints it on a line of its own.
    pub(crate) fn print(&self) -> Outcome {
        let mut output = Output::new();
        output.line(&self.to_string())?;
        output.flush()
    }
}

impl<T: Into<Value>> From<T> for Json {
    fn from(value: T) -> Self {
        Self::Plain(value.into())
    }
}

impl FromIterator<Json> for Json {
    fn from_iter<I: IntoIterator<Item = Json>>(values: I) -> Self {
        // With the type erased, all callers share one compiled `collect`.
        let values: &mut dyn Iterator<Item = Json> = &mut values.into_iter();
        Self::List(values.collect())
    }
}

impl fmt::Display for Json {
    fn fmt(&self, out: &mut fmt::Formatter<'_>) -> fmt::Result {
        let mut writer = serde_json::Serializer::with_formatter(Vec::new(), NumberedEscapes);
        self.serialize(&mut writer).map_err(|_| fmt::Error)?;
        out.write_str(&printable(&String::from_utf8_lossy(&writer.into_inner())))
    }
}

/// Writes every control character by its number, such as `\u000a` for `\n`.
struct NumberedEscapes;

impl Formatter for NumberedEscapes {
    fn write_char_escape<W>(&mut self, out: &mut W, escape: CharEscape) -> io::Result<()>
    where
        W: ?Sized + io::Write,
    {
        let escape = match escape {
            CharEscape::Backspace => CharEscape::AsciiControl(0x08),
            CharEscape::Tab => CharEscape::AsciiControl(b'\t'),
            CharEscape::LineFeed => CharEscape::AsciiControl(b'\n'),
            CharEscape::FormFeed => CharEscape::AsciiControl(0x0c),
            CharEscape::CarriageReturn => CharEscape::AsciiControl(b'\r'),
            other => other,
        };
        CompactFormatter.write_char_escape(out, escape)
    }
}

/// JSON of one line in which nothing acts on a terminal. JSON requires escapes only below U+0020.
pub(crate) fn printable(json: &str) -> String {
    let mut text = String::with_capacity(json.len());
    for letter in json.chars() {
        match is_control(letter) {
            true => text.push_str(&format!("\\u{:04x}", u32::from(letter))),
            false => text.push(letter),
        }
    }
    text
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn what_would_end_a_string_is_escaped() {
        let value = Json::Object(vec![
            ("name", "a \"b\"\\\n\u{e9}\u{202e}".into()),
            ("lag", None::<i64>.into()),
            ("list", [Json::from(-1_i32), Json::from(true)].into_iter().collect()),
        ]);
        let expected =
            "{\"name\":\"a \\\"b\\\"\\\\\\u000a\u{e9}\\u202e\",\"lag\":null,\"list\":[-1,true]}";
        assert_eq!(value.to_string(), expected);
    }
}
