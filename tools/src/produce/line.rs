//! From a line of input to the parts of a record, as `kafka-console-producer.sh` reads them.

use crate::failure::{Failure, Outcome};

/// What the lines of the input hold.
#[derive(Clone, Debug, Default)]
pub(crate) struct Layout {
    /// Between key and value; `None`: lines are values.
    pub key_separator: Option<String>,
    /// Between headers and what follows; `None`: lines have no headers.
    pub headers_delimiter: Option<String>,
    /// A key or value that reads so is null.
    pub null_marker: Option<String>,
    /// A line that lacks a separator is a value as a whole, and no error.
    pub ignore_error: bool,
}

/// A header, its value possibly null.
pub(crate) type Header<'a> = (&'a [u8], Option<&'a [u8]>);

/// The parts of a record, borrowed from its line.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(crate) struct Parts<'a> {
    /// The key; `None` is null.
    pub key: Option<&'a [u8]>,
    /// The value; `None` is null.
    pub value: Option<&'a [u8]>,
    /// The headers.
    pub headers: Vec<Header<'a>>,
}

impl Layout {
    /// Takes line number `number` (from 1) apart.
    pub(crate) fn parse<'a>(&self, line: &'a [u8], number: u64) -> Outcome<Parts<'a>> {
        let mut rest = line;
        let mut parts = Parts::default();
        if let Some(delimiter) = &self.headers_delimiter {
            match split_once(rest, delimiter.as_bytes()) {
                Some((headers, behind)) => {
                    parts.headers = parse_headers(headers, number)?;
                    rest = behind;
                }
                None => self.tolerate(number, "headers delimiter", delimiter)?,
            }
        }
        if let Some(separator) = &self.key_separator {
            match split_once(rest, separator.as_bytes()) {
                Some((key, behind)) => {
                    parts.key = self.or_null(key);
                    rest = behind;
                }
                None => self.tolerate(number, "key separator", separator)?,
            }
        }
        parts.value = self.or_null(rest);
        Ok(parts)
    }

    fn or_null<'a>(&self, field: &'a [u8]) -> Option<&'a [u8]> {
        let null = self.null_marker.as_ref().is_some_and(|marker| marker.as_bytes() == field);
        (!null).then_some(field)
    }

    fn tolerate(&self, number: u64, missing: &str, text: &str) -> Outcome {
        if self.ignore_error {
            return Ok(());
        }
        let advice = if text.contains('\\') {
            "a backslash in it is no escape, so for a tab write $'\\t' in the shell"
        } else {
            "add one, or pass --property ignore.error=true to send the whole line as the value"
        };
        Err(Failure::line(format!("line {number} has no {missing}; {advice}")))
    }
}

fn parse_headers(text: &[u8], number: u64) -> Outcome<Vec<Header<'_>>> {
    text.split(|&byte| byte == b',')
        .filter(|header| !header.is_empty())
        .map(|header| match split_once(header, b":") {
            Some((name, value)) => Ok((name, Some(value))),
            None => Err(Failure::line(format!(
                "line {number}: each header must have the form name:value"
            ))),
        })
        .collect()
}

fn split_once<'a>(text: &'a [u8], separator: &[u8]) -> Option<(&'a [u8], &'a [u8])> {
    let first = separator.first()?;
    let at = text.windows(separator.len()).position(|it| it[0] == *first && it == separator)?;
    Some((text.get(..at)?, text.get(at + separator.len()..)?))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_line_is_a_value_unless_told_otherwise() {
        let parts = Layout::default().parse(b"a\tb", 1).expect("a value");
        assert_eq!((parts.key, parts.value), (None, Some(&b"a\tb"[..])));
    }

    #[test]
    fn the_first_separator_ends_the_key() {
        let layout = Layout { key_separator: Some("::".into()), ..Layout::default() };
        let parts = layout.parse(b"k::v::w", 1).expect("both");
        assert_eq!((parts.key, parts.value), (Some(&b"k"[..]), Some(&b"v::w"[..])));
        assert!(layout.parse(b"kv", 2).is_err());
        let layout = Layout { ignore_error: true, ..layout };
        assert_eq!(layout.parse(b"kv", 2).expect("tolerated").key, None);
    }

    #[test]
    fn a_separator_with_an_escape_is_explained() {
        let layout = Layout { key_separator: Some(r"\t".into()), ..Layout::default() };
        assert_eq!(layout.parse(br"k\tv", 1).expect("as it is").key, Some(&b"k"[..]));
        let failure = layout.parse(b"k\tv", 1).expect_err("a tab is not that text");
        assert!(format!("{failure:?}").contains("is no escape"), "{failure:?}");
    }

    #[test]
    fn headers_come_first_and_nulls_are_marked() {
        let layout = Layout {
            key_separator: Some("=".into()),
            headers_delimiter: Some("\t".into()),
            null_marker: Some("NULL".into()),
            ignore_error: false,
        };
        let parts = layout.parse(b"a:1,b:2:3\tNULL=", 1).expect("all parts");
        let headers: [Header<'_>; 2] = [(b"a", Some(b"1")), (b"b", Some(b"2:3"))];
        assert_eq!(parts.headers, headers);
        assert_eq!((parts.key, parts.value), (None, Some(&b""[..])));
    }
}
