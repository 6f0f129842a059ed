//! The values and the shape of the topic that `--payload-topic` names. Reading it joins no group,
//! commits nothing and creates no topic.

use std::{
    cmp::Reverse,
    collections::{BTreeMap, BTreeSet},
    sync::Arc,
};

use millrace_client::{
    config::IsolationLevel,
    error::{ClientError, Result},
    murmur2::murmur2,
};

use crate::scenario::SKEWED_KEYS_MAX;
use crate::{scenario::Scenario, security, topic::offset_ranges};

/// The most partitions that are sampled, and the most records and bytes of all of them.
const PARTITIONS_MAX: usize = 64;
const RECORDS_MAX: usize = 20_000;
const BYTES_MAX: usize = 8 << 20;

/// What decides how the records of a topic form batches.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Shape {
    pub(crate) partitions: usize,
    pub(crate) replicas: usize,
    /// An estimate of the keys in recent use; 0 if most records have none.
    pub(crate) keys: u64,
    pub(crate) key_skew: f64,
    /// How many idempotent producers wrote the sample.
    pub(crate) producers: usize,
}

/// Reads the newest values. The topic is at `servers`, unless it has an address.
pub(crate) fn read(scenario: &Scenario, servers: &str) -> Result<(Vec<Vec<u8>>, Shape)> {
    let (name, servers) =
        scenario.payload_topic.split_once('@').unwrap_or((&scenario.payload_topic, servers));
    let mut admin = security::admin(servers, &scenario.consumer_security().build()?)?;
    let topic = admin.metadata(Some(&[name]))?.topics.remove(name);
    let topic = topic.ok_or_else(|| ClientError::invalid("there is no such topic"))?;
    topic.failure().map_or(Ok(()), Err)?;
    let mut filled = offset_ranges(&mut admin, &topic)?;
    filled.retain(|it| !it.1.is_empty());
    // The busiest partition has the busiest key, so it is always sampled.
    filled.sort_by_key(|it| Reverse(it.1.end - it.1.start));
    let total: f64 = filled.iter().map(|it| (it.1.end - it.1.start) as f64).sum();
    let step = filled.len().div_ceil(PARTITIONS_MAX).max(1);
    let shares = filled.len().div_ceil(step);
    let (name, enough) = (Arc::from(name), ClientError::invalid("enough"));
    let (mut values, mut keys, mut producers) = (Vec::new(), Keys::default(), BTreeSet::new());
    for (partition, offsets) in filled.into_iter().step_by(step) {
        let records = i64::try_from(RECORDS_MAX / shares).unwrap_or(1);
        let newest = offsets.start.max(offsets.end - records)..offsets.end;
        let (mut bytes, mut hashes, level) = (0, Vec::new(), IsolationLevel::ReadUncommitted);
        let read = admin.read_records((&name, partition), newest, level, |header, record| {
            if let Some(value) = record.value.filter(|_| !header.is_control()) {
                bytes += value.len();
                values.push(value.to_vec());
                hashes.push(record.key.map(murmur2));
                producers.extend(Some(header.producer_id.0).filter(|id| *id >= 0));
            }
            if bytes < BYTES_MAX / shares { Ok(()) } else { Err(enough.clone()) }
        });
        read.or_else(|error| if error == enough { Ok(()) } else { Err(error) })?;
        keys.add(&hashes, (offsets.end - offsets.start) as f64 / total);
    }
    let (keys, key_skew) = keys.spread(step);
    let replicas = topic.partitions.first().map_or(1, |it| it.replicas.len());
    let (partitions, producers) = (topic.partitions.len(), producers.len());
    Ok((values, Shape { partitions, replicas, keys, key_skew, producers }))
}

/// For the hash of each key, its sampled records and its estimated share of the topic.
#[derive(Default)]
struct Keys(BTreeMap<Option<u32>, (u32, f64)>);

impl Keys {
    /// Adds the sample of a partition that has `share` of the topic's records.
    fn add(&mut self, hashes: &[Option<u32>], share: f64) {
        for hash in hashes {
            let key = self.0.entry(*hash).or_default();
            *key = (key.0 + 1, key.1 + share / hashes.len() as f64);
        }
    }

    /// The number of keys, if one in `step` partitions was sampled, and the exponent of the Zipf
    /// distribution that gives the busiest key its share.
    fn spread(mut self, step: usize) -> (u64, f64) {
        let unkeyed = self.0.remove(&None).unwrap_or_default().1;
        if unkeyed >= self.0.values().map(|it| it.1).sum() {
            return (0, 0.0);
        }
        let keys = SKEWED_KEYS_MAX.min((self.0.len() * step) as u64);
        // Three standard deviations are taken off, so that chance is not mistaken for skew.
        let certain = |(count, share): &(u32, f64)| share * (1.0 - 3.0 / f64::from(*count).sqrt());
        let busiest = self.0.values().map(certain).fold(0.0, f64::max);
        let share_at =
            |skew: f64| 1.0 / (1..=keys).map(|rank| (rank as f64).powf(-skew)).sum::<f64>();
        let mut skews = (0..100).map(|tenths| f64::from(tenths) / 10.0);
        (keys, skews.find(|skew| share_at(*skew) >= busiest).unwrap_or(10.0))
    }
}
