//! Checks that the broker goes by the timestamps of the records that a client has produced.
//!
//! A batch header also states a maximum timestamp, but sarama 1.45.0 sends -1 there. A broker that
//! trusts the header finds no record by time, and its retention deletes fresh records.

use std::thread;
use std::time::{Duration, Instant};

use millrace_net::client::admin::{Admin, AlterOp, OffsetSpec, Resource};
use millrace_net::client::config::ClientConfig;
use millrace_tests::speed::TIMEOUT;
use millrace_tests::wire::Connection;

use crate::Outcome;
use crate::corpus::{ACKED_TOPIC, Corpus, PARTITIONS};
use crate::job::Job;

/// The records of a corpus are one to two hours old, in random order. With this `retention.ms`
/// half of them have expired, but the newest one of each segment has not.
const KEEP_NEWEST_MS: i64 = 90 * 60_000;
/// With this `retention.ms` all records of a corpus have expired.
const KEEP_NONE_MS: i64 = 30 * 60_000;
const POLL_INTERVAL: Duration = Duration::from_millis(20);

/// Looks up records by timestamp in each partition of the acknowledged topic.
///
/// # Errors
/// A lookup fails or returns the wrong offset or timestamp.
pub(crate) fn check_lookups(job: &Job, corpus: &Corpus) -> Outcome<()> {
    let mut admin = Admin::connect(ClientConfig::new(&job.bootstrap))?;
    let topic = job.topic(ACKED_TOPIC)?;
    for partition in 0..PARTITIONS {
        let lane = corpus.lane(ACKED_TOPIC, partition);
        let times: Vec<i64> = lane.iter().map(|at| corpus.records[*at].timestamp_ms).collect();
        for (spec, wanted) in lookups(&times) {
            let found = admin.list_offset(topic, partition, spec)?;
            let found = (found.offset, found.timestamp_ms);
            if found != wanted {
                return Err(format!(
                    "partition {partition}: ListOffsets for {spec:?} returned the offset and \
                     timestamp {found:?}, expected {wanted:?}"
                )
                .into());
            }
        }
    }
    Ok(())
}

/// The lookups for a partition with these timestamps, each with the offset and timestamp to expect.
/// They ask for each record that is newer than all before it, and for a time after the newest.
fn lookups(times: &[i64]) -> Vec<(OffsetSpec, (i64, i64))> {
    let mut lookups = Vec::new();
    let mut newest = (-1, -1);
    for (offset, &time) in (0..).zip(times) {
        if time > newest.1 {
            lookups.push((OffsetSpec::Timestamp(newest.1 + 1), (offset, time)));
            lookups.push((OffsetSpec::Timestamp(time), (offset, time)));
            newest = (offset, time);
        }
    }
    lookups.push((OffsetSpec::MaxTimestamp, newest));
    lookups.push((OffsetSpec::Timestamp(newest.1 + 1), (-1, -1)));
    lookups
}

/// Checks that retention keeps segments that hold a fresh record and deletes those that hold none.
/// The broker must run its retention check every few seconds or more often.
///
/// # Errors
/// Fresh records were deleted, or expired records were not.
pub(crate) fn check_retention(job: &Job) -> Outcome<()> {
    let mut admin = Admin::connect(ClientConfig::new(&job.bootstrap))?;
    let kept = job.topic(ACKED_TOPIC)?;
    // This record is from 1970. A broker that trusts headers of -1 takes it for the newest one.
    let mut link = Connection::open(job.bootstrap.parse()?)?;
    for partition in 0..PARTITIONS {
        link.produce(kept, partition, b"old")?;
    }
    set_retention(&mut admin, kept, KEEP_NEWEST_MS)?;
    // Each of these topics takes a retention pass of its own, so a whole pass has seen `kept`.
    for expired in job.topics.iter().filter(|topic| *topic != kept) {
        set_retention(&mut admin, expired, KEEP_NONE_MS)?;
        let started = Instant::now();
        while !is_empty(&mut admin, expired)? {
            check_complete(&mut admin, kept)?;
            if started.elapsed() > TIMEOUT {
                return Err(format!("{expired}: expired records were not deleted").into());
            }
            thread::sleep(POLL_INTERVAL);
        }
    }
    check_complete(&mut admin, kept)
}

fn check_complete(admin: &mut Admin, topic: &str) -> Outcome<()> {
    let starts = admin.list_offsets(topic, OffsetSpec::Earliest)?;
    match starts.iter().find(|(_, start)| start.offset != 0) {
        None => Ok(()),
        Some((partition, start)) => Err(format!(
            "partition {partition}: retention deleted {} records, including fresh ones",
            start.offset
        )
        .into()),
    }
}

fn set_retention(admin: &mut Admin, topic: &str, retention_ms: i64) -> Outcome<()> {
    let change = AlterOp::Set("retention.ms".to_owned(), retention_ms.to_string());
    Ok(admin.alter_configs(&Resource::Topic(topic.to_owned()), &[change])?)
}

fn is_empty(admin: &mut Admin, topic: &str) -> Outcome<bool> {
    let starts = admin.list_offsets(topic, OffsetSpec::Earliest)?;
    let ends = admin.list_offsets(topic, OffsetSpec::Latest)?;
    Ok(starts.values().zip(ends.values()).all(|(start, end)| start.offset == end.offset))
}
