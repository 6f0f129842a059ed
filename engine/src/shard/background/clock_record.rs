//! Keeps the file up to date from which the next startup learns how far the clock has moved.

use std::time::Duration;

use crate::{
    io::{Disk, Env, race},
    limits::CLOCK_RECORD_INTERVAL_MS,
    log::ClockRecord,
    shard::Shard,
};

/// Warns of a gap since the `last` run, and then stores the time until the shard stops. Only
/// one shard of a node runs it.
pub async fn keep_clock_record<E: Env>(shard: Shard<E>, last: Option<ClockRecord>) {
    let (env, directory) = (shard.env(), &shard.log_directories()[0]);
    let current = || directory.volume.clock_record();
    let first = current();
    warn_of_gaps(&first);
    // A quick restart has nothing new to store, and so costs no fsync.
    let mut is_due = last.is_some_and(|last| {
        !(first.gaps.is_empty() && last.gaps.is_empty())
            || last.trusted_ms.abs_diff(first.trusted_ms) > CLOCK_RECORD_INTERVAL_MS
    });
    let interval = Duration::from_millis(CLOCK_RECORD_INTERVAL_MS);
    while std::mem::take(&mut is_due) || race(shard.stopped(), env.sleep(interval)).await.is_none()
    {
        let path = directory.path.join(ClockRecord::FILE_NAME);
        // An older record only makes the next startup keep more.
        let _best_effort = directory.disk.write_file(&path, &current().encode()).await;
    }
}

fn warn_of_gaps(record: &ClockRecord) {
    let Some(newest) = record.gaps.last() else { return };
    let text = |ms: i64| match ms.unsigned_abs().div_ceil(60_000) {
        minutes @ ..120 => format!("{minutes} min"),
        minutes @ ..2_880 => format!("{} hours", minutes / 60),
        minutes => format!("{} days", minutes / 1_440),
    };
    crate::notice!(
        "millrace: the node was stopped for {}, or its clock is that far ahead; what only this gap \
         has made old is kept for another {} (millrace.clock.grace.ms); if the clock is wrong, \
         correct it before then",
        text(record.gaps.iter().map(|gap| gap.size_ms).sum()),
        text(newest.grace_ms)
    );
}
