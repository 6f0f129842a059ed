//! Values of flags that are numbers: with the benchmark's units, and with Kafka's -1 for no limit.

use millrace_bench::quantity::{Parsed, count};
pub(crate) use millrace_bench::quantity::{bytes, milliseconds};

/// A limit, or `None` for no limit.
pub(crate) type Limit = Option<u64>;

/// A number of things, or -1.
pub(crate) fn count_limit(text: &str) -> Parsed<Limit> {
    limit(text, count)
}

/// A time in ms, or -1.
pub(crate) fn milliseconds_limit(text: &str) -> Parsed<Limit> {
    limit(text, milliseconds)
}

fn limit(text: &str, parse: fn(&str) -> Parsed<u64>) -> Parsed<Limit> {
    if text == "-1" {
        return Ok(None);
    }
    parse(text).map(Some).map_err(|expected| format!("{expected}, or -1 for no limit"))
}
