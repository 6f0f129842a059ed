//! The sizes and times of the events that need no control of nodes, and their rules.

use std::time::Duration;

use crate::{
    quantity::{self, Parsed},
    result::Activity,
};

const MIB: u64 = 1 << 20;

/// The bounds of a size in bytes, and the most clients or partitions.
const BYTES_MIN: u64 = 2 * MIB;
const BYTES_MAX: u64 = 1 << 50;
const COUNT_MAX: u64 = 100_000;

impl Activity {
    /// Whether it goes on for a given time. The others end when their work is done.
    pub(crate) fn is_timed(self) -> bool {
        matches!(self, Self::BulkLoad | Self::Replay | Self::Monitoring | Self::Reconnect)
    }

    /// Whether its size is the number of bytes that it writes to a topic of its own.
    pub(crate) fn has_data(self) -> bool {
        self.unit() == "bytes"
    }

    /// The word before its length, or before its timeout.
    pub(super) fn length_word(self) -> &'static str {
        if self.is_timed() { "for" } else { "within" }
    }

    pub(super) fn default_length(self) -> Duration {
        Duration::from_secs(if self.is_timed() { 15 } else { 90 })
    }

    /// 0 if it takes no size.
    fn default_size(self) -> u64 {
        match self {
            Self::BulkLoad => 2_048 * MIB,
            Self::Replay => 512 * MIB,
            Self::Retention | Self::Compaction | Self::Reassignment => 256 * MIB,
            Self::TopicChurn => 500,
            Self::Reconnect => 300,
            Self::SegmentRoll | Self::Monitoring | Self::Deployment => 0,
        }
    }

    /// Reads the text between its name and its time.
    pub(super) fn parse_size(self, text: &str) -> Parsed<u64> {
        let (size, expected) = match self.default_size() {
            default if text.is_empty() => return Ok(default),
            0 => (None, "\"at\"".to_owned()),
            _ if self.has_data() => {
                let bytes = quantity::bytes(text).ok().map(|it| it as u64);
                let bytes = bytes.filter(|it| (BYTES_MIN..=BYTES_MAX).contains(it));
                (bytes, "a size from 2MiB to 1024TiB".to_owned())
            }
            _ => {
                let count = quantity::count(text.trim_end_matches(self.unit()).trim()).ok();
                let count = count.filter(|it| (1..=COUNT_MAX).contains(it));
                (count, format!("1 to {COUNT_MAX} {}", self.unit()))
            }
        };
        size.ok_or_else(|| format!("expected {expected} after \"{}\"", self.name()))
    }

    /// Its name and `size`, as a scenario has them.
    pub(super) fn with_size(self, size: u64) -> String {
        match size {
            0 => self.name().to_owned(),
            _ if size.is_multiple_of(MIB) => format!("{} {}MiB", self.name(), size / MIB),
            _ => format!("{} {size}", self.name()),
        }
    }
}
