//! Logs a warning when the use of a limit becomes high, and again when it becomes critical.

use std::{collections::BTreeMap, time::Duration};

use millrace_engine::{
    io::{Clock, race, runtime::RealEnv},
    notice,
    shard::{Shard, limit_use},
};

use crate::limits::{LIMIT_CHECK_INTERVAL, LIMIT_WARNING_INTERVAL};

/// Checks the limits of `shard` until it stops.
pub(super) async fn run(shard: Shard<RealEnv>) {
    let mut quiet_until = BTreeMap::new();
    while race(shard.stopped(), shard.env().sleep(LIMIT_CHECK_INTERVAL)).await.is_none() {
        let now = Duration::from_nanos(shard.env().monotonic_ns());
        for usage in limit_use::of_shard(&shard).iter().filter(|it| it.is_high()) {
            let until = quiet_until.entry((usage.name(), usage.is_critical())).or_insert(now);
            if *until <= now {
                *until = now + LIMIT_WARNING_INTERVAL;
                notice!("millrace: {usage}. {}", usage.advice());
            }
        }
    }
}
