//! The consumer delay as text: a time, or `end`.

use serde::{Deserializer, Serializer};

use crate::quantity::{self, Parsed, field};

/// The consumer delay that lasts until the producers have finished, and its value in a scenario.
const END: &str = "end";
pub(super) const END_S: u64 = u64::MAX;

/// Reads a consumer delay: a time, or `end`.
pub(super) fn parse_delay(text: &str) -> Parsed<u64> {
    if text.trim() == END {
        return Ok(END_S);
    }
    quantity::seconds(text).map_err(|expected| format!("{expected}, or {END}"))
}

pub(super) fn read_delay<'de, D: Deserializer<'de>>(from: D) -> std::result::Result<u64, D::Error> {
    field::read(from, parse_delay)
}

pub(super) fn write_delay<S: Serializer>(
    seconds: &u64,
    to: S,
) -> std::result::Result<S::Ok, S::Error> {
    if *seconds == END_S { to.serialize_str(END) } else { to.serialize_u64(*seconds) }
}
