//! How far behind a group is in time: the age of the first record that it has not read.

use std::{
    collections::BTreeMap,
    sync::Arc,
    time::{Duration, Instant},
};

use millrace_net::client::{
    config::{ConsumerConfig, OffsetReset},
    consumer::Consumer,
};

use super::{iso8601::now_ms, rows::Row};
use crate::{bootstrap::Administration, failure::Outcome};

/// Timeout for fetching the records. A partition whose record does not arrive in time has no age.
const FETCH_TIMEOUT: Duration = Duration::from_secs(10);

/// Most bytes of a partition at a time: the first batch is enough, and comes whole.
const FETCH_BYTES: i32 = 4 << 10;

/// Ages in ms, by partition. Where nothing is left to read it is 0.
pub type Ages = BTreeMap<(Arc<str>, i32), i64>;

/// The age of the first unread record of each of `rows`.
pub fn ages(administration: &Administration, rows: &[Row]) -> Outcome<Ages> {
    let mut ages = Ages::new();
    let mut behind = BTreeMap::new();
    for row in rows {
        let place = (row.topic.clone(), row.partition);
        match (row.lag(), row.offset) {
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
    let mut config = ConsumerConfig::new("");
    config.client = administration.config()?;
    config.allow_auto_create_topics = false;
    // Where its record was deleted, the group would go on with the first one that is left.
    config.auto_offset_reset = OffsetReset::Earliest;
    config.max_partition_fetch_bytes = FETCH_BYTES;
    let mut consumer = Consumer::connect(config)?;
    read_only(&mut consumer, &behind);
    for ((topic, partition), offset) in &behind {
        consumer.seek(topic, *partition, *offset)?;
    }
    let deadline = Instant::now() + FETCH_TIMEOUT;
    while !behind.is_empty() && Instant::now() < deadline {
        let now_ms = now_ms();
        let mut found = Vec::new();
        consumer.poll_each(Duration::from_millis(100), &mut |record| {
            let place = (Arc::from(record.topic), record.partition);
            found.push((place, (now_ms - record.timestamp_ms).max(0)));
        })?;
        let left = behind.len();
        for (place, age_ms) in found {
            if behind.remove(&place).is_some() {
                ages.insert(place, age_ms);
            }
        }
        if behind.len() < left {
            read_only(&mut consumer, &behind);
        }
    }
    Ok(ages)
}

fn read_only(consumer: &mut Consumer, places: &BTreeMap<(Arc<str>, i32), i64>) {
    let list: Vec<(&str, i32)> =
        places.keys().map(|(topic, partition)| (&**topic, *partition)).collect();
    consumer.assign(&list);
}
