//! `--backlog`: a load of a given size, whose consumers start after the producers have finished.

use clap::{Arg, ArgMatches};

use super::{choices::Mode, delay::END_S, fields::Scenario};
use crate::{arrivals::Pattern, quantity};

/// The flag that asks for a backlog of a given size, and the fields that it sets.
const FLAG: &str = "backlog";
const SET_BY_FLAG: [&str; 5] = ["rate", "mode", "arrivals", "warmup_s", "consumer_delay_s"];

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
}
