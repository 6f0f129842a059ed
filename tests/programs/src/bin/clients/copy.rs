//! Reads existing topics to their ends, with a client as the only member of a new group.

use std::collections::{BTreeMap, BTreeSet};
use std::fs;
use std::path::Path;
use std::process::Command;
use std::thread;
use std::time::{Duration, Instant};

use millrace_net::client::admin::{Admin, OffsetSpec};
use millrace_net::client::config::ClientConfig;
use millrace_tests::speed::TIMEOUT;
use millrace_tests::transactions::Isolation;

use crate::Outcome;
use crate::corpus::Record;
use crate::job::{Job, Membership, Protocol};
use crate::member::Member;

/// Long enough that a busy host causes no rebalance, which would repeat records.
const SESSION_TIMEOUT_MS: u64 = 28_000;

/// A record with its topic index and offset.
type Read = (u8, i64, Record);

/// The task of reading these topics.
pub(crate) fn job(bootstrap: &str, topics: &[String], group: &str, isolation: Isolation) -> Job {
    Job {
        bootstrap: bootstrap.to_owned(),
        corpus: "unused".into(),
        topics: topics.to_vec(),
        runs: Vec::new(),
        lanes: Vec::new(),
        membership: Some(Membership {
            group: group.to_owned(),
            protocol: Protocol::Classic,
            session_timeout_ms: SESSION_TIMEOUT_MS,
            isolation,
            limits: BTreeMap::new(),
        }),
    }
}

/// What a client reads, by topic and partition.
///
/// # Errors
/// The client ends, or does not reach the last offset of a partition.
pub(crate) fn read(command: &mut Command, job: &Job, dump: &Path) -> Outcome<Vec<Read>> {
    let mut admin = Admin::connect(ClientConfig::new(&job.bootstrap))?;
    let mut unread = BTreeSet::new();
    for (index, topic) in (0..).zip(&job.topics) {
        let ends = admin.list_offsets(topic, OffsetSpec::Latest)?;
        unread.extend(ends.iter().map(|(partition, end)| (index, *partition, end.offset - 1)));
    }
    let sheet = dump.with_extension("job");
    fs::write(&sheet, job.text())?;
    let mut member = Member::start(command, &sheet, dump)?;
    let (mut records, mut last_read) = (Vec::new(), Instant::now());
    while let Some(&(topic, partition, last)) = unread.first() {
        if let Some((topic, offset, record)) = member.next_record()? {
            unread.remove(&(topic, record.partition, offset));
            records.push((topic, offset, record));
            last_read = Instant::now();
        } else if last_read.elapsed() > TIMEOUT {
            let (name, count) = (job.topic(topic)?, records.len());
            return Err(format!(
                "stalled after {count} records, before {name}-{partition} offset {last}"
            )
            .into());
        } else {
            member.check()?;
            thread::sleep(Duration::from_millis(20));
        }
    }
    records.sort_by_key(|(topic, _, record)| (*topic, record.partition));
    Ok(records)
}

/// Compares two results of [`read`].
///
/// # Errors
/// The first difference.
pub(crate) fn compare(found: &[Read], expected: &[Read]) -> Outcome<()> {
    let same = found.iter().zip(expected).take_while(|(a, b)| a == b).count();
    match (found.get(same), expected.get(same)) {
        (None, None) => Ok(()),
        (found, expected) => Err(format!("read {found:?} instead of {expected:?}").into()),
    }
}
