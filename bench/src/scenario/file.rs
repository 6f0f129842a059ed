//! A scenario as a TOML file.

use millrace_base::text::escape_controls;
use millrace_client::error::{ClientError, Result};
use serde::{Deserialize, de::DeserializeOwned};

use super::fields::Scenario;
use crate::{quantity, secrets};

impl Scenario {
    /// Reads a scenario file; `origin` is its name, for errors.
    ///
    /// # Errors
    /// With the line that says nothing known.
    pub fn parse(origin: &str, text: &str) -> Result<Self> {
        // A whole table could not hold the largest seeds.
        #[derive(Deserialize)]
        struct Written {
            rate: Option<toml::Value>,
            linger_ms: Option<toml::Value>,
        }
        let mut scenario: Self = parse_toml(origin, text)?;
        let written: Written = parse_toml(origin, text)?;
        if written.linger_ms.is_none() && !scenario.reply_topic.is_empty() {
            scenario.linger_ms = 0;
        }
        if let Some(toml::Value::String(rate)) = written.rate {
            scenario.byte_rate = quantity::Rate::bytes_in(&rate);
        }
        scenario.settle_rate();
        Ok(scenario)
    }

    /// The fields as a file that [`Scenario::parse`] reads.
    #[must_use]
    pub fn to_toml(&self) -> String {
        toml::to_string(self).expect("numbers, words and lists of words are TOML")
    }
}

/// Reads a scenario file; `origin` is its name, for errors.
fn parse_toml<T: DeserializeOwned>(origin: &str, text: &str) -> Result<T> {
    toml::from_str(text).map_err(|error| {
        let at = error.span().map_or(0, |span| span.start);
        let line = 1 + text.bytes().take(at).filter(|byte| *byte == b'\n').count();
        let cause = secrets::hidden(&plain_cause(error.message()));
        ClientError::invalid(escape_controls(&format!("{origin}:{line}: {cause}")))
    })
}

/// The message of a TOML error, without the names of Rust's types.
pub(super) fn plain_cause(message: &str) -> String {
    let Some((found, kind)) = message.rsplit_once(", expected ") else { return message.to_owned() };
    let is_range = found.starts_with("invalid value");
    let expected = match kind {
        "u32" | "u64" | "usize" if is_range => "a whole number from 0 that is not too large",
        "i16" | "i32" if is_range => "a smaller whole number",
        "i16" | "i32" | "u32" | "u64" | "usize" => "a whole number without quotes",
        "f64" => "a number without quotes",
        "a string" => "text in quotes",
        "a sequence" => "a list in square brackets",
        other => other,
    };
    format!("{found}, expected {expected}")
}
