//! Decodes the gauges and sums of OpenTelemetry's `MetricsData`. Clients send no other kind.
//!
//! The field numbers are those of `opentelemetry/proto/metrics/v1/metrics.proto`.

use std::collections::BTreeMap;

use super::{
    protobuf::{Field, each_field, each_message},
    series::{Series, Values},
};
use crate::limits::{CLIENT_SERIES_ATTRIBUTES_MAX, CLIENT_SERIES_BYTES_MAX};

const RESOURCE_METRICS: u64 = 1;
const RESOURCE: u64 = 1;
const RESOURCE_ATTRIBUTES: u64 = 1;
const SCOPE_METRICS: u64 = 2;
const METRICS: u64 = 2;
const NAME: u64 = 1;
const GAUGE: u64 = 5;
const SUM: u64 = 7;
const DATA_POINTS: u64 = 1;
const TEMPORALITY: u64 = 2;
const CUMULATIVE: u64 = 2;
const IS_MONOTONIC: u64 = 3;
const AS_DOUBLE: u64 = 4;
const AS_INT: u64 = 6;
const POINT_ATTRIBUTES: u64 = 7;
const KEY: u64 = 1;
const VALUE: u64 = 2;

/// The attributes of a resource or a data point. They stop growing once they exceed a limit.
#[derive(Clone, Default)]
struct Attributes {
    pairs: BTreeMap<String, String>,
    bytes: usize,
}

impl Attributes {
    fn fit(&self, name: &str) -> bool {
        self.bytes + name.len() <= CLIENT_SERIES_BYTES_MAX
            && self.pairs.len() <= CLIENT_SERIES_ATTRIBUTES_MAX
    }

    fn add(&mut self, pair: &[u8]) -> Option<()> {
        let (mut key, mut value) = ("", String::new());
        each_field(pair, |number, field| {
            match (number, field) {
                (KEY, Field::Bytes(bytes)) => key = str::from_utf8(bytes).ok()?,
                (VALUE, Field::Bytes(bytes)) => value = text_of(bytes)?,
                _ => {}
            }
            Some(())
        })?;
        self.bytes += key.len() + value.len();
        // To Prometheus, an empty label is the same as none.
        if self.fit("") && !value.is_empty() {
            self.pairs.insert(key.replace(['.', '-'], "_"), value);
        }
        Some(())
    }
}

/// An `AnyValue` as text, if it is a string, a boolean, an integer or a double.
fn text_of(value: &[u8]) -> Option<String> {
    let mut text = String::new();
    each_field(value, |number, field| {
        text = match (number, field) {
            (1, Field::Bytes(bytes)) => String::from_utf8_lossy(bytes).into_owned(),
            (2, Field::Varint(flag)) => (flag != 0).to_string(),
            (3, Field::Varint(integer)) => integer.cast_signed().to_string(),
            (4, Field::Fixed64(bits)) => f64::from_bits(bits).to_string(),
            _ => String::new(),
        };
        Some(())
    })?;
    Some(text)
}

struct Decoder<F> {
    is_wanted: F,
    points_left: usize,
    values: Values,
}

/// The first `points_max` data points of the wanted metrics. `None` if the payload is malformed.
pub(crate) fn decode(
    payload: &[u8],
    points_max: usize,
    is_wanted: impl Fn(&str) -> bool,
) -> Option<Values> {
    let mut decoder = Decoder { is_wanted, points_left: points_max, values: Values::default() };
    each_message(payload, RESOURCE_METRICS, |metrics| {
        let mut common = Attributes::default();
        each_message(metrics, RESOURCE, |it| {
            each_message(it, RESOURCE_ATTRIBUTES, |it| common.add(it))
        })?;
        each_message(metrics, SCOPE_METRICS, |it| {
            each_message(it, METRICS, |it| decoder.metric(it, &common))
        })
    })?;
    Some(decoder.values)
}

impl<F: Fn(&str) -> bool> Decoder<F> {
    fn metric(&mut self, metric: &[u8], common: &Attributes) -> Option<()> {
        let (mut name, mut data): (&str, &[u8]) = ("", &[]);
        each_field(metric, |number, field| {
            match (number, field) {
                (NAME, Field::Bytes(bytes)) => name = str::from_utf8(bytes).ok()?,
                (GAUGE | SUM, Field::Bytes(bytes)) => data = bytes,
                _ => {}
            }
            Some(())
        })?;
        if name.is_empty() || !(self.is_wanted)(name) {
            return Some(());
        }
        let (mut is_cumulative, mut is_monotonic) = (false, false);
        each_field(data, |number, field| {
            is_cumulative |= matches!((number, &field), (TEMPORALITY, Field::Varint(CUMULATIVE)));
            is_monotonic |= matches!((number, &field), (IS_MONOTONIC, Field::Varint(1)));
            Some(())
        })?;
        each_message(data, DATA_POINTS, |point| {
            if self.points_left == 0 {
                self.values.count_dropped();
                return Some(());
            }
            self.points_left -= 1;
            let mut attributes = common.clone();
            let value = read_point(point, &mut attributes)?;
            if !attributes.fit(name) {
                self.values.count_dropped();
            } else if value.is_finite() {
                let is_counter = is_cumulative && is_monotonic && value >= 0.0;
                self.values.insert(Series::new(name, is_counter, attributes.pairs), value);
            }
            Some(())
        })
    }
}

/// The value of a `NumberDataPoint`, which is NaN if it has none.
fn read_point(point: &[u8], attributes: &mut Attributes) -> Option<f64> {
    let mut value = f64::NAN;
    each_field(point, |number, field| {
        match (number, field) {
            (AS_DOUBLE, Field::Fixed64(bits)) => value = f64::from_bits(bits),
            (AS_INT, Field::Fixed64(integer)) => value = integer.cast_signed() as f64,
            (POINT_ATTRIBUTES, Field::Bytes(pair)) => attributes.add(pair)?,
            _ => {}
        }
        Some(())
    })?;
    Some(value)
}

#[cfg(test)]
mod tests {
    use millrace_engine::fuzz;

    use super::*;

    /// The counter `n` with the attribute `k=v` and the value 7.
    const COUNTER: &[u8] = b"\x0a\x22\x12\x20\x12\x1e\x0a\x01n\x3a\x19\x10\x02\x18\x01\x0a\x13\
                             \x3a\x08\x0a\x01k\x12\x03\x0a\x01v\x31\x07\0\0\0\0\0\0\0";

    #[test]
    fn hostile_payloads_stay_within_the_limit() {
        assert_eq!(decode(COUNTER, 2, |_| true).expect("it is valid").len(), 1);
        fuzz::runs(|random| {
            let mut payload = COUNTER.repeat(4);
            for _ in 0..3 {
                let at = random.below(payload.len());
                payload[at] = random.pick(&[0, 1, 0x0a, 0x31, 0x7f, 0x80, 0xff]);
            }
            assert!(decode(&payload, 2, |_| true).is_none_or(|values| values.len() <= 2));
        });
    }
}
