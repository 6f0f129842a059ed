//! Which records a search finds. It compares bytes, so a record need not be valid UTF-8. A record
//! with a schema is also found by its JSON.

use regex::bytes::Regex;

use super::decoded::Decoded;
use crate::{
    admin::Request,
    client::consumer::RecordView,
    limits::CONSOLE_SEARCH_BYTES,
    monitor::console::refusal::{Refusal, Result},
};

pub(super) enum Filter {
    All,
    /// The key is exactly this.
    Key(String),
    /// The key, the value or a header contains a text. It is a literal, never a user's pattern.
    Text(Regex),
}

impl Filter {
    /// From the parameter `key` or `text`.
    pub(super) fn new(request: &Request<'_>) -> Result<Self> {
        let (key, text) = (request.parameter("key"), request.parameter("text"));
        let too_long =
            || Refusal::invalid(format!("A search has at most {CONSOLE_SEARCH_BYTES} bytes."));
        match (key.len(), text.len()) {
            (0, 0) => Ok(Self::All),
            (1..=CONSOLE_SEARCH_BYTES, 0) => Ok(Self::Key(key)),
            (0, 1..=CONSOLE_SEARCH_BYTES) => {
                Regex::new(&regex::escape(&text)).map(Self::Text).map_err(|_| too_long())
            }
            (0, _) | (_, 0) => Err(too_long()),
            _ => Err(Refusal::invalid("Search for a key or for a text, not for both.")),
        }
    }

    pub(super) fn matches(&self, record: &RecordView<'_>, decoded: &Decoded) -> bool {
        match self {
            Self::All => true,
            Self::Key(key) => {
                let is_same = |json: &str| json == key || json.trim_matches('"') == key;
                record.key == Some(key.as_bytes()) || decoded.key_json().is_some_and(is_same)
            }
            Self::Text(text) => {
                let has = |bytes: Option<&[u8]>| bytes.is_some_and(|it| text.is_match(it));
                let mut headers = record.headers;
                has(record.key)
                    || has(record.value)
                    || has(decoded.key_json().map(str::as_bytes))
                    || has(decoded.value_json().map(str::as_bytes))
                    || headers.any(|(key, value)| has(Some(key)) || has(value))
            }
        }
    }
}
