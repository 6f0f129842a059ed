//! Scenarios whose consumers start after the producers have finished, and read a backlog.

use clap::{Arg, ArgMatches};
use millrace_net::client::error::Result;
use serde::{Deserializer, Serializer};

use super::{Driver, Mode, Pattern, Scenario};
use crate::{
    quantity::{self, Parsed, field},
    settings::first_broken,
};

/// The consumer delay that lasts until the producers have finished, and its value in a scenario.
const END: &str = "end";
const END_S: u64 = u64::MAX;

/// The flag that asks for a backlog of a given size, and the fields that it sets.
const FLAG: &str = "backlog";
const SET_BY_FLAG: [&str; 5] = ["rate", "mode", "arrivals", "warmup_s", "consumer_delay_s"];

/// Reads a consumer delay: a time, or `end`.
pub(crate) fn parse_delay(text: &str) -> Parsed<u64> {
    if text.trim() == END {
        return Ok(END_S);
    }
    quantity::seconds(text).map_err(|expected| format!("{expected}, or {END}"))
}

pub(crate) fn read_delay<'de, D: Deserializer<'de>>(from: D) -> std::result::Result<u64, D::Error> {
    field::read(from, parse_delay)
}

pub(crate) fn write_delay<S: Serializer>(
    seconds: &u64,
    to: S,
) -> std::result::Result<S::Ok, S::Error> {
    if *seconds == END_S { to.serialize_str(END) } else { to.serialize_u64(*seconds) }
}

pub(super) fn flag() -> Arg {
    let size = |text: &str| match quantity::bytes(text)? {
        0 => Err("expected at least one byte".to_owned()),
        bytes => Ok(bytes),
    };
    Arg::new(FLAG)
        .long(FLAG)
        .value_name("BYTES")
        .value_parser(size)
        .conflicts_with_all(SET_BY_FLAG)
        .help(
            "Write this many bytes of values, such as 4GB, and then measure how the consumers read \
             them; sets --rate, --warmup 0 and --consumer-delay end",
        )
}

impl Scenario {
    /// Whether the consumers start after the producers have finished.
    pub(crate) fn has_backlog(&self) -> bool {
        self.consumer_delay_s == END_S
    }

    /// Applies `--backlog`, if it is among `flags`. The size is rounded up to whole records.
    pub(super) fn size_backlog(&mut self, flags: &ArgMatches) {
        let Ok(Some(bytes)) = flags.try_get_one::<usize>(FLAG) else { return };
        let records = bytes.div_ceil(self.clone().settled().record_size_bytes.max(1));
        self.rate = records as f64 / self.duration_s.max(1) as f64;
        (self.mode, self.arrivals) = (Mode::Paced, Pattern::Constant);
        self.byte_rate = 0;
        self.rate_steps.clear();
        (self.warmup_s, self.consumer_delay_s) = (0, END_S);
        self.pin(|it| SET_BY_FLAG.contains(&it));
    }

    pub(super) fn validate_backlog(&self) -> Result<()> {
        if !self.has_backlog() {
            return Ok(());
        }
        first_broken(&[
            (self.consumers > 0, "a backlog needs consumers; use --consumers 1 or more"),
            (self.warmup_s == 0, "all of a backlog is measured; use --warmup 0"),
            (
                !self.joins_groups(),
                "the read of a backlog would include joins; use --assignment manual",
            ),
            (self.faults.is_empty(), "a backlog is not read during faults; remove --faults"),
            (
                self.driver == Driver::Native,
                "only the native driver times the read of a backlog; use --driver native",
            ),
        ])
    }

    /// How the description of a load starts, if it is a backlog of a known size.
    pub(super) fn describe_backlog(&self) -> Option<String> {
        let is_known = self.mode == Mode::Paced && self.arrivals == Pattern::Constant;
        let (records, size) = (self.rate * self.duration_s as f64, self.record_size_bytes);
        (self.has_backlog() && is_known)
            .then(|| format!("a backlog of {records:.0} records of {size} B"))
    }
}
