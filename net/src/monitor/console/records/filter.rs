//! Which records a search finds: those in which the page would show the text.
//!
//! It compares bytes, so a record need not be valid UTF-8. The text is a literal, never a user's
//! pattern. It becomes an expression for the ways in which a record can spell it.

use regex::{bytes::Regex, escape};

use super::decoded::Decoded;
use crate::{
    admin::Request,
    client::consumer::RecordView,
    limits::CONSOLE_SEARCH_BYTES,
    monitor::console::refusal::{Refusal, Result},
};

/// The punctuation of JSON, around which the page adds and removes white space.
const MARKS: [char; 6] = ['{', '}', '[', ']', ',', ':'];

pub(super) enum Filter {
    All,
    /// The key is this, in the same case.
    Key(Search),
    /// The key, the value or a header contains this, in any case.
    Text(Search),
}

pub(super) struct Search {
    spellings: Regex,
    /// Whole fields that the page shows as the text: integers, and one byte in hex.
    fields: Vec<Vec<u8>>,
}

impl Filter {
    /// From the parameter `key` or `text`.
    pub(super) fn new(request: &Request<'_>) -> Result<Self> {
        let (key, text) = (request.parameter("key"), request.parameter("text"));
        let filter = match (key.len(), text.len()) {
            (0, 0) => Some(Self::All),
            (1..=CONSOLE_SEARCH_BYTES, 0) => Search::new(&key, true).map(Self::Key),
            (0, 1..=CONSOLE_SEARCH_BYTES) => Search::new(&text, false).map(Self::Text),
            (0, _) | (_, 0) => None,
            _ => return Err(Refusal::invalid("Search for a key or for a text, not for both.")),
        };
        filter.ok_or_else(|| {
            Refusal::invalid(format!("A search has at most {CONSOLE_SEARCH_BYTES} bytes."))
        })
    }

    pub(super) fn matches(&self, record: &RecordView<'_>, decoded: &Decoded) -> bool {
        let keys = [record.key, decoded.key_json().map(str::as_bytes)];
        match self {
            Self::All => true,
            Self::Key(search) => search.is_in(keys),
            Self::Text(search) => {
                let mut headers = record.headers;
                search.is_in(keys)
                    || search.is_in([record.value, decoded.value_json().map(str::as_bytes)])
                    || headers.any(|(key, value)| search.is_in([Some(key), value]))
            }
        }
    }
}

impl Search {
    fn new(text: &str, is_exact: bool) -> Option<Self> {
        let mut choices = vec![spellings(text, is_exact)];
        let mut fields = Vec::new();
        // The page shows control characters as JSON's escapes.
        let meant = serde_json::from_str::<String>(&format!("\"{}\"", text.replace('"', "\\\"")));
        choices.extend(meant.ok().filter(|it| it != text).map(|it| spellings(&it, is_exact)));
        fields.extend(text.parse::<i32>().ok().map(|it| it.to_be_bytes().to_vec()));
        fields.extend(text.parse::<i64>().ok().map(|it| it.to_be_bytes().to_vec()));
        let pairs = || text.split_ascii_whitespace();
        let is_byte = |pair: &str| pair.len() == 2 && pair.bytes().all(|it| it.is_ascii_hexdigit());
        if pairs().count() > 1 && pairs().all(is_byte) {
            choices.push(format!(r"(?-iu:\x{})", Vec::from_iter(pairs()).join(r"\x")));
        }
        // One pair of digits is more likely a number, and its byte is in too many records.
        let byte = u8::from_str_radix(text, 16).ok().filter(|it| !it.is_ascii_graphic());
        fields.extend(byte.filter(|_| is_byte(text)).map(|it| vec![it]));
        let any = choices.join("|");
        let pattern =
            if is_exact { format!(r#"^(?:{any}|"(?:{any})")$"#) } else { format!("(?i){any}") };
        Some(Self { spellings: Regex::new(&pattern).ok()?, fields })
    }

    fn is_in(&self, fields: [Option<&[u8]>; 2]) -> bool {
        let is_whole = |field: &[u8]| self.fields.iter().any(|it| it == field);
        fields.into_iter().flatten().any(|it| self.spellings.is_match(it) || is_whole(it))
    }
}

/// An expression for `text`, with any of JSON's escapes, and any white space around its marks.
fn spellings(text: &str, is_exact: bool) -> String {
    let mut pattern = String::new();
    for (at, character) in text.char_indices() {
        let (before, after) = text.split_at(at);
        let is_at_mark =
            before.trim_ascii_end().ends_with(MARKS) || after.trim_ascii_start().starts_with(MARKS);
        if is_at_mark && character.is_ascii_whitespace() {
            continue;
        }
        let space = if is_at_mark && !pattern.is_empty() { r"(?-u:\s)*" } else { "" };
        pattern.extend([space, "(?:", &spellings_of(character, is_exact).join("|"), ")"]);
    }
    pattern
}

fn spellings_of(character: char, is_exact: bool) -> Vec<String> {
    let mut all = vec![escape(&character.to_string())];
    // No encoder escapes these, and plain letters keep the search fast.
    if character.is_ascii_alphanumeric() {
        return all;
    }
    let short = "\"\\/\n\r\t\u{8}\u{c}".chars().zip("\"\\/nrtbf".chars());
    let short = short.filter(|it| it.0 == character);
    all.extend(short.map(|it| escape(&format!("\\{}", it.1))));
    let cases: [String; 3] =
        [character.into(), character.to_lowercase().collect(), character.to_uppercase().collect()];
    for case in &cases[..if is_exact { 1 } else { 3 }] {
        let units = Vec::from_iter(case.encode_utf16().map(|unit| format!("{unit:04x}")));
        all.push(format!(r"\\u(?i-u:{})", units.join(r"\\u")));
    }
    all.dedup();
    all
}
