//! What really ran: the batches that the broker stored, and the settings that its topic had.

use std::sync::Arc;

use millrace_client::{
    admin::{Admin, OffsetSpec},
    config::{ConsumerConfig, IsolationLevel},
    consumer::Consumer,
    error::Result,
    security::ClientSecurity,
};
use serde::{Deserialize, Serialize};

use crate::{result::StoredBatches, run::job::Job, scenario::Scenario, topic::Topic};

/// How many partitions with records are read, how many are tried, and the bytes of values of each.
const PARTITIONS: usize = 6;
const PARTITIONS_TRIED: usize = 48;
const BYTES: usize = 512 << 10;

/// Totals over some stored batches.
#[derive(Clone, Debug, Default, Serialize, Deserialize)]
pub(crate) struct BatchSample {
    batches: u64,
    records: u64,
    stored_bytes: u64,
    /// The records that were seen, and the bytes of their keys and values. A batch at the edge of
    /// the sample is seen only in part.
    seen_records: u64,
    seen_bytes: u64,
    codec: String,
}

impl BatchSample {
    /// Reads batches from the middle of what `job` wrote to its first topic.
    pub(crate) fn read(admin: &mut Admin, job: &Job, security: &ClientSecurity) -> Result<Self> {
        let mut sample = Self::default();
        let Some(topic) = job.topics.first() else { return Ok(sample) };
        let mut offsets = Consumer::connect_secured(ConsumerConfig::new(&job.servers), security)?;
        let records =
            i64::try_from(BYTES.div_ceil(job.scenario.record_size_bytes.max(1))).unwrap_or(1);
        let (name, mut read) = (Arc::from(topic.name.as_str()), 0);
        for &(partition, start) in topic.starts.iter().take(PARTITIONS_TRIED) {
            let end = offsets.offset(&name, partition, OffsetSpec::Latest)?.offset;
            let (from, mut batch) = (start.midpoint(end), None);
            let range = from..end.min(from + records);
            admin.read_records(
                (&name, partition),
                range,
                IsolationLevel::ReadUncommitted,
                |header, record| {
                    if header.is_control() {
                        return Ok(());
                    }
                    if batch.replace(header.base_offset) != Some(header.base_offset) {
                        sample.batches += 1;
                        sample.records += u64::from(header.record_count.unsigned_abs());
                        sample.stored_bytes += header.size_bytes() as u64;
                        sample.codec = header.codec().map_or("unknown", |it| it.name()).to_owned();
                    }
                    sample.seen_records += 1;
                    sample.seen_bytes += [record.key, record.value]
                        .iter()
                        .flatten()
                        .map(|it| it.len() as u64)
                        .sum::<u64>();
                    Ok(())
                },
            )?;
            read += usize::from(batch.is_some());
            if read == PARTITIONS {
                break;
            }
        }
        Ok(sample)
    }

    /// The figures of several samples together.
    pub(crate) fn figures<'s>(
        samples: impl Iterator<Item = &'s Self> + Clone,
    ) -> Option<StoredBatches> {
        let sum = |of: fn(&Self) -> u64| samples.clone().map(of).sum::<u64>();
        let count = sum(|it| it.batches);
        let (records, stored) = (sum(|it| it.records) as f64, sum(|it| it.stored_bytes) as f64);
        let record_bytes = sum(|it| it.seen_bytes) as f64 / sum(|it| it.seen_records) as f64;
        Some(StoredBatches {
            count,
            records: records / count as f64,
            bytes: stored / count as f64,
            stored_ratio: stored / (records * record_bytes),
            codec: samples.clone().find(|it| it.seen_bytes > 0)?.codec.clone(),
        })
    }
}

/// A notice for each thing that `scenario` asks for and that did not run on `topic`.
pub(crate) fn differences(scenario: &Scenario, topic: &Topic) -> Vec<String> {
    if scenario.needs_existing_topics() {
        return Vec::new();
    }
    let mut wanted = scenario.topic_configs().unwrap_or_default();
    wanted.push(("partitions".to_owned(), scenario.partitions.to_string()));
    if scenario.replication_factor > 0 {
        wanted.push(("replication.factor".to_owned(), scenario.replication_factor.to_string()));
    }
    let differs = |(name, value): (String, String)| {
        let actual = topic.facts.get(&name).filter(|it| !topic.is_new && **it != value)?;
        Some(format!(
            "topic {} exists, so its {name}={actual} wins over {name}={value}",
            topic.name
        ))
    };
    let mut notices: Vec<String> = wanted.into_iter().filter_map(differs).collect();
    let (asked, replicas) = (scenario.replication_factor, topic.facts.get("replication.factor"));
    if let Some(replicas) =
        replicas.filter(|it| topic.is_new && it.parse().is_ok_and(|it: i16| it < asked))
    {
        notices.push(format!(
            "a target has too few brokers for {asked} replicas, so its topics have {replicas}"
        ));
    }
    let partitions = topic.partitions.len() * scenario.topics as usize;
    if scenario.consumers as usize > partitions && !scenario.is_queue() {
        let asked = scenario.consumers;
        notices.push(format!("each consumer needs a partition, so {partitions} of {asked} ran"));
    }
    notices
}
