//! The values of logical types from the text that people and databases write for them.

use jiff::{
    Span,
    civil::{Date, Time},
    fmt::temporal::Pieces,
};

use super::{
    decimal,
    encode::{push_bytes, push_long},
    model::{Node, Type},
};

const EPOCH: Date = Date::constant(1970, 1, 1);

const DAY_NS: i128 = 86_400_000_000_000;

/// How a value is written, if `node` has a logical type with a text of its own.
pub(super) fn example(node: &Node) -> Option<&'static str> {
    match (&node.kind, node.logical.as_deref().unwrap_or_default()) {
        _ if node.decimal.is_some() => Some("1234.5"),
        (Type::Primitive("bytes"), "big-decimal") => Some("1234.5"),
        (Type::Primitive("int"), "date") => Some("2027-01-31"),
        (Type::Primitive("int" | "long"), "time-millis" | "time-micros") => Some("12:30:05.250"),
        (Type::Primitive("long"), it) if it.contains("timestamp-") => Some("2027-01-31T12:30:05Z"),
        (Type::Fixed(16), "uuid") => Some("123e4567-e89b-42d3-a456-426614174000"),
        (Type::Fixed(12), "duration") => Some("P1M2DT3.5S"),
        _ => None,
    }
}

/// The number for a date, a time or a timestamp in ISO 8601. A timestamp without an offset is in
/// UTC, and a local one ignores its offset. As in Java, digits beyond the unit are dropped.
pub(super) fn time(logical: &str, text: &str) -> Option<i64> {
    let (kind, unit_ns) = match logical.rsplit_once('-') {
        Some((kind, "millis")) => (kind, 1_000_000),
        Some((kind, "micros")) => (kind, 1_000),
        Some((kind, "nanos")) => (kind, 1),
        _ => (logical, DAY_NS),
    };
    // ISO 8601 also has forms with digits alone, which are more likely to be a count.
    let has = |at: usize, sign: u8| text.as_bytes().get(at) == Some(&sign);
    let date = || {
        let pieces = Pieces::parse(text).ok().filter(|_| has(4, b'-'))?;
        let local = pieces.date().to_datetime(pieces.time().unwrap_or(Time::MIN));
        Some((local.duration_since(EPOCH.to_datetime(Time::MIN)).as_nanos(), pieces))
    };
    let ns = match kind {
        "date" => Some(date()?.0).filter(|it| it % DAY_NS == 0)?,
        "time" if has(2, b':') => text.parse::<Time>().ok()?.duration_since(Time::MIN).as_nanos(),
        "local-timestamp" => date()?.0,
        "timestamp" => {
            let (local, pieces) = date()?;
            let offset_s = match pieces.to_numeric_offset() {
                Some(offset) => offset.seconds(),
                None if pieces.time_zone_annotation().is_some() => return None,
                None => 0,
            };
            local - i128::from(offset_s) * 1_000_000_000
        }
        _ => return None,
    };
    ns.div_euclid(unit_ns).try_into().ok()
}

/// The bytes of a UUID or of a duration in ISO 8601.
pub(super) fn fixed(node: &Node, text: &str) -> Option<Vec<u8>> {
    match (&node.kind, node.logical.as_deref()?) {
        (Type::Fixed(16), "uuid") => Some(uuid::Uuid::try_parse(text).ok()?.as_bytes().to_vec()),
        (Type::Fixed(12), "duration") => {
            let span: Span = text.parse().ok()?;
            let minutes = i128::from(span.get_hours()) * 60 + i128::from(span.get_minutes());
            let seconds = minutes * 60 + i128::from(span.get_seconds());
            let parts = [
                i128::from(span.get_years()) * 12 + i128::from(span.get_months()),
                i128::from(span.get_weeks()) * 7 + i128::from(span.get_days()),
                seconds * 1_000 + i128::from(span.get_milliseconds()),
            ];
            let parts = parts.iter().map(|it| u32::try_from(*it).ok().map(u32::to_le_bytes));
            Some(parts.collect::<Option<Vec<_>>>()?.concat())
        }
        _ => None,
    }
}

/// A `big-decimal` has its own scale, which is that of the JSON `number`.
pub(super) fn big_decimal(number: &str) -> Option<Vec<u8>> {
    let (mantissa, exponent) = number.split_once(['e', 'E']).unwrap_or((number, "0"));
    let decimals = u32::try_from(mantissa.split_once('.').map_or(0, |it| it.1.len())).ok()?;
    let mut bytes = Vec::new();
    push_bytes(&mut bytes, &decimal::to_bytes(mantissa, (u32::MAX, decimals), None).ok()?);
    push_long(&mut bytes, i64::from(decimals) - i64::from(exponent.parse::<i16>().ok()?));
    Some(bytes)
}
