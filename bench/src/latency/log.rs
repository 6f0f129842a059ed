//! Distributions as a log of HdrHistogram, which its own tools and plotters read.

use std::{
    io::{self, Write},
    time::{Duration, SystemTime},
};

use hdrhistogram::serialization::{V2DeflateSerializer, interval_log::IntervalLogWriterBuilder};

use super::Distribution;

/// Divides nanoseconds, for the column of the log that people read: milliseconds.
const NS_PER_MS: f64 = 1e6;

/// A stretch of time and what was recorded in it.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Interval<'a> {
    /// When it began, since the start of the log.
    pub(crate) from: Duration,
    /// How long it took.
    pub(crate) length: Duration,
    /// Its latencies.
    pub(crate) latencies: &'a Distribution,
}

/// Writes intervals in the order given, as a log that began at `start`.
///
/// # Errors
/// When `out` takes no more.
pub(crate) fn write_log(
    out: &mut impl Write,
    start: SystemTime,
    intervals: &[Interval<'_>],
) -> io::Result<()> {
    let mut serializer = V2DeflateSerializer::new();
    let mut builder = IntervalLogWriterBuilder::new();
    builder.with_start_time(start).with_base_time(start).with_max_value_divisor(NS_PER_MS);
    let mut log = builder.begin_log_with(out, &mut serializer)?;
    for interval in intervals {
        let histogram = &interval.latencies.histogram;
        log.write_histogram(histogram, interval.from, interval.length, None)
            .map_err(|error| io::Error::other(format!("{error:?}")))?;
    }
    Ok(())
}

#[cfg(test)]
mod tests {
    use base64::{Engine, prelude::BASE64_STANDARD};
    use hdrhistogram::{
        Histogram,
        serialization::{
            Deserializer,
            interval_log::{IntervalLogIterator, LogEntry},
        },
    };

    use super::*;

    #[test]
    fn a_log_reads_back() {
        let mut latencies = Distribution::new();
        (1..=100).for_each(|ms| latencies.record(Duration::from_millis(ms)));
        let second = Duration::from_secs(1);
        let interval = Interval { from: second, length: second * 2, latencies: &latencies };
        let mut bytes = Vec::new();
        write_log(&mut bytes, SystemTime::UNIX_EPOCH, &[interval]).expect("memory takes all");
        let entries: Vec<_> =
            IntervalLogIterator::new(&bytes).map(|it| it.expect("sound")).collect();
        let Some(LogEntry::Interval(found)) = entries.last() else { panic!("{entries:?}") };
        assert_eq!((found.start_timestamp(), found.duration()), (second, second * 2));
        let coded = BASE64_STANDARD.decode(found.encoded_histogram()).expect("base64");
        let read: Histogram<u64> =
            Deserializer::new().deserialize(&mut coded.as_slice()).expect("a histogram");
        assert_eq!(read, latencies.histogram);
    }
}
