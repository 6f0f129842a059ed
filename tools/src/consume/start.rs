//! Where `--offset` says to start.

use std::str::FromStr;

use millrace_net::client::{consumer::Consumer, error::Result};

/// A place to start reading a partition at.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Start {
    /// The first record still there.
    Earliest,
    /// Behind the last.
    Latest,
    /// An offset.
    At(i64),
    /// So many records before the end.
    BeforeEnd(i64),
    /// The first record of this time, in ms, or later.
    Time(i64),
}

impl FromStr for Start {
    type Err = String;

    fn from_str(text: &str) -> std::result::Result<Self, String> {
        let wrong = || "expected an offset, earliest, latest, -N or timestamp:MS".to_owned();
        match text {
            "earliest" | "beginning" => return Ok(Self::Earliest),
            "latest" | "end" => return Ok(Self::Latest),
            _ => {}
        }
        if let Some(time) = text.strip_prefix("timestamp:").or(text.strip_prefix("s@")) {
            return time.parse().ok().filter(|ms| *ms >= 0).map(Self::Time).ok_or_else(wrong);
        }
        match text.parse::<i64>().map_err(|_| wrong())? {
            offset if offset < 0 => Ok(Self::BeforeEnd(offset.saturating_neg())),
            offset => Ok(Self::At(offset)),
        }
    }
}

impl Start {
    /// Moves `consumer` there. It looks the offset up later, once the partition has a leader.
    pub(crate) fn seek(self, consumer: &mut Consumer, topic: &str, partition: i32) -> Result<()> {
        match self {
            Self::Earliest => consumer.seek_to_beginning(topic, partition),
            Self::Latest => consumer.seek_to_end(topic, partition),
            Self::At(offset) => consumer.seek(topic, partition, offset),
            Self::BeforeEnd(count) => consumer.seek_before_end(topic, partition, count),
            Self::Time(timestamp_ms) => consumer.seek_to_time(topic, partition, timestamp_ms),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn reads_every_form() {
        let cases = [
            ("earliest", Start::Earliest),
            ("latest", Start::Latest),
            ("17", Start::At(17)),
            ("-5", Start::BeforeEnd(5)),
            ("timestamp:99", Start::Time(99)),
        ];
        for (text, start) in cases {
            assert_eq!(text.parse(), Ok(start));
        }
        assert!("timestamp:-9".parse::<Start>().is_err());
        assert!("soon".parse::<Start>().is_err());
    }
}
