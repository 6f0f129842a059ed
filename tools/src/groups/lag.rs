//! How far behind a group is in time: the age of the first record that it has not read.

use std::{
    collections::BTreeMap,
    sync::Arc,
    time::{Duration, Instant},
};

use millrace_net::client::lag::TimestampReader;

use super::{iso8601::now_ms, rows::Row};
use crate::{bootstrap::Administration, failure::Outcome, gaps::Gaps};

/// Timeout for fetching the records. A partition whose record does not arrive in time has no age.
const FETCH_TIMEOUT: Duration = Duration::from_secs(10);

/// Ages in ms, by partition. Where nothing is left to read it is 0.
pub(crate) type Ages = BTreeMap<(Arc<str>, i32), i64>;

/// The age of the first unread record of each of `rows`.
pub(crate) fn ages(
    administration: &Administration,
    rows: &[Row],
    gaps: &mut Gaps,
) -> Outcome<Ages> {
    let mut ages = Ages::new();
    let mut behind = BTreeMap::new();
    for row in rows {
        let place = (row.topic.clone(), row.partition);
        match (row.lag, row.offset) {
            (Some(0), _) => {
                ages.insert(place, 0);
            }
            (Some(_), Some(offset)) => {
                behind.insert(place, offset);
            }
            _ => {}
        }
    }
    if behind.is_empty() {
        return Ok(ages);
    }
    let (config, security) = administration.config()?;
    let mut reader = TimestampReader::connect_secured(config, &security)?;
    let began = Instant::now();
    let timestamps = match reader.read(behind.clone(), FETCH_TIMEOUT) {
        // Describing a group does not need Read on its topics.
        Err(error) if error.is_authorization_failure() => {
            gaps.add("the age of unread records", error);
            return Ok(ages);
        }
        read => read?,
    };
    // Before the timeout, a partition without a record has only transaction markers left.
    if began.elapsed() >= FETCH_TIMEOUT {
        for (topic, index) in behind.keys().filter(|it| !timestamps.contains_key(*it)) {
            let part = format!("the age of unread records in {topic}-{index}");
            gaps.add(part, "no record arrived in time");
        }
    }
    for (place, timestamp_ms) in timestamps {
        ages.insert(place, now_ms().saturating_sub(timestamp_ms).max(0));
    }
    Ok(ages)
}
