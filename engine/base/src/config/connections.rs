//! The limits on the connections of one address, and on new connections per second.

use super::{ConfigError, definition::split_list, reader::Reader};

const PER_ADDRESS: &str = "max.connections.per.ip";
const OVERRIDES: &str = "max.connections.per.ip.overrides";

/// The limits that all client listeners of a broker share.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct ConnectionLimits {
    /// `max.connections.per.ip`.
    pub per_address: usize,
    /// `max.connections.per.ip.overrides`: host names or addresses, each with its limit.
    pub overrides: Vec<(String, usize)>,
    /// `max.connection.creation.rate`.
    pub per_second: u32,
}

/// Releases before 0.4.0 stored these settings unchecked, so what [`check`] refuses is left out.
pub(super) fn read(reader: &Reader<'_>) -> ConnectionLimits {
    let items = split_list(&reader.text(OVERRIDES).unwrap_or_default());
    let overrides: Vec<_> = items.iter().filter_map(|item| parse_override(item)).collect();
    let per_address = match reader.number(PER_ADDRESS) {
        0 if overrides.is_empty() => usize::MAX,
        limit => limit,
    };
    let per_second = reader.number("max.connection.creation.rate");
    ConnectionLimits { per_address, overrides, per_second }
}

/// Checks new values. `text_of` gives the value of a setting that has one.
pub(super) fn check<'a>(text_of: impl Fn(&str) -> Option<&'a String>) -> Result<(), ConfigError> {
    let mut items = split_list(text_of(OVERRIDES).map_or("", String::as_str));
    items.retain(|item| !item.is_empty());
    if let Some(item) = items.iter().find(|item| parse_override(item).is_none()) {
        return Err(ConfigError::new(OVERRIDES, format!("{OVERRIDES}: {item} is not HOST:COUNT")));
    }
    if items.is_empty() && text_of(PER_ADDRESS).is_some_and(|it| it.trim().parse() == Ok(0)) {
        let text = format!("{PER_ADDRESS}=0 would lock out every client; set {OVERRIDES} too");
        return Err(ConfigError::new(PER_ADDRESS, text));
    }
    Ok(())
}

fn parse_override(item: &str) -> Option<(String, usize)> {
    let (host, count) = item.rsplit_once(':')?;
    let host = Some(host.trim().trim_matches(['[', ']'])).filter(|host| !host.is_empty())?;
    Some((host.to_owned(), count.trim().parse().ok()?))
}
