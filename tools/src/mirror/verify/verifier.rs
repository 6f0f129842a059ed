//! Runs comparisons at the leaders of both clusters, and follows leader changes.

use std::{
    collections::BTreeMap,
    ops::Range,
    sync::Mutex,
    thread,
    time::{Duration, Instant},
};

use millrace_engine::types::lean::LeanCollect;
use millrace_net::client::{
    admin::Admin,
    error::{ClientError, Kind, Result},
    links::Backoff,
    mirror::Leader,
};

use super::last_values::{Suspects, Verdict};
use crate::{
    failure::Outcome,
    groups::now_ms,
    mirror::{
        budget::{Budget, lock},
        checkpoints::Key,
        compare::{Comparer, Comparison, Digest, Findings, Job, Observer, Obstacle},
        inventory::tombstone_retentions,
        sides::Sides,
    },
};

/// How many pairs of brokers are read at once.
const THREADS: usize = 8;

/// The most keys of a compacted partition in memory, at about 80 bytes each.
const KEYS_MAX: usize = 1 << 20;

/// A mirror may read the source for a moment after the cut-over, and has the clock of another host.
const CUT_TIME_ERROR_MS: i64 = 60_000;

/// The findings or the first difference of each partition.
type Results = BTreeMap<Key, std::result::Result<Findings, String>>;

/// Where a partition was cut over.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Cut {
    pub offset: i64,
    /// When a mirror last read the source, or 0 if that is unknown.
    pub seen_ms: i64,
}

/// What a comparison has found, by partition.
#[derive(Debug, Default)]
pub(crate) struct Compared {
    /// The first difference.
    pub differences: BTreeMap<Key, String>,
    /// The number of keys that the target may have deleted after the cut-over.
    pub uncompared: BTreeMap<Key, usize>,
}

/// Compares each partition within its range. Offsets that either side has deleted are skipped. In a
/// compacted topic, a record may be missing unless it is its key's last value.
pub(crate) fn compare(
    sides: &Sides,
    ranges: &BTreeMap<Key, Range<i64>>,
    cuts: &BTreeMap<Key, Cut>,
) -> Outcome<Compared> {
    let admins = [sides.source.admin()?, sides.target.admin()?];
    let mut verifier = Verifier { sides, admins, budget: Budget::new(None) };
    // The `delete.retention.ms` of each side's compacted topics.
    let mut retentions = [BTreeMap::<String, i64>::new(), BTreeMap::new()];
    for (admin, retentions) in verifier.admins.iter_mut().zip(&mut retentions) {
        for (topic, retention) in tombstone_retentions(admin, &topics_of(ranges))? {
            let retention = retention.map_err(|it| it.during(&format!("topic {topic}")))?;
            retentions.extend(retention.map(|ms| (topic, ms)));
        }
    }
    let comparisons = ranges.iter().map(|(key, range)| {
        let is_compacted = retentions.iter().any(|it| it.contains_key(&*key.0));
        (key.clone(), Comparison::new(range.clone(), is_compacted))
    });
    let expired_from = |key: &Key| {
        let (cut, retention_ms) = cuts.get(key).zip(retentions[1].get(&*key.0))?;
        (now_ms() - cut.seen_ms + CUT_TIME_ERROR_MS >= *retention_ms).then_some(cut.offset)
    };
    let mut compared = Compared::default();
    for (key, result) in verifier.complete(comparisons.collect_map(), None)? {
        let verdict = match result {
            Ok(findings) if findings.is_uneven => {
                verifier.compare_keys(&key, &ranges[&key], expired_from(&key))?
            }
            result => result.map(|_| 0),
        };
        match verdict {
            Ok(0) => {}
            Ok(keys) => drop(compared.uncompared.insert(key, keys)),
            Err(difference) => drop(compared.differences.insert(key, difference)),
        }
    }
    Ok(compared)
}

fn topics_of<T>(partitions: &BTreeMap<Key, T>) -> Vec<&str> {
    let mut topics = Vec::from_iter(partitions.keys().map(|it| &*it.0));
    topics.dedup();
    topics
}

struct Verifier<'a> {
    sides: &'a Sides,
    admins: [Admin; 2],
    budget: Budget,
}

impl Verifier<'_> {
    /// Compares each key's last value, in as many passes as the memory needs.
    fn compare_keys(
        &mut self,
        key: &Key,
        range: &Range<i64>,
        expired_from: Option<i64>,
    ) -> Result<Verdict> {
        let mut uncompared = 0;
        let mut next = Some(Suspects::new(KEYS_MAX));
        while let Some(mut suspects) = next {
            let comparison = [(key.clone(), Comparison::new(range.clone(), true))];
            let mut observe = |record: &Digest, is_on_both| suspects.observe(record, is_on_both);
            if let Some((_, Err(difference))) =
                self.complete(comparison.into(), Some(&mut observe))?.pop_first()
            {
                return Ok(Err(difference));
            }
            next = suspects.remainder();
            match suspects.compare(&mut self.admins, key, (range.clone(), expired_from))? {
                Ok(keys) => uncompared += keys,
                difference => return Ok(difference),
            }
        }
        Ok(Ok(uncompared))
    }

    /// Retries until all have a result, or none has advanced for `default.api.timeout.ms`.
    fn complete(
        &mut self,
        mut pending: BTreeMap<Key, Comparison>,
        mut observer: Option<Observer<'_>>,
    ) -> Result<Results> {
        let config = self.sides.source.config();
        let timeout = Duration::from_millis(config.default_api_timeout_ms);
        let (mut results, mut backoff) = (Results::new(), Backoff::new(config.retry_backoff_ms));
        let (mut positions, mut advanced_at) = (Vec::new(), Instant::now());
        loop {
            let mut error = self.attempt(&mut pending, &mut observer).err();
            for (key, mut comparison) in std::mem::take(&mut pending) {
                match comparison.take_result() {
                    Ok(findings) if !comparison.is_pending() => {
                        drop(results.insert(key, Ok(findings)))
                    }
                    Err(Obstacle::Difference(text)) => drop(results.insert(key, Err(text))),
                    result => {
                        if let Err(Obstacle::Error(cause)) = result {
                            error = Some(cause.during(&format!("{}-{}", key.0, key.1)));
                        }
                        pending.insert(key, comparison);
                    }
                }
            }
            let Some((topic, partition)) = pending.keys().next() else { return Ok(results) };
            let no_leader = || {
                ClientError::new(Kind::Unreachable, format!("{topic}-{partition} has no leader"))
            };
            let error = error.unwrap_or_else(no_leader);
            let reached = Vec::from_iter(pending.values().map(Comparison::position));
            if reached != positions {
                (positions, advanced_at) = (reached, Instant::now());
            }
            if !error.is_retriable() || advanced_at.elapsed() > timeout {
                return Err(error);
            }
            thread::sleep(backoff.next_wait());
        }
    }

    fn attempt(
        &mut self,
        pending: &mut BTreeMap<Key, Comparison>,
        observer: &mut Option<Observer<'_>>,
    ) -> Result<()> {
        let topics = topics_of(pending);
        let source = self.admins[0].fresh_metadata(Some(&topics))?;
        let target = self.admins[1].fresh_metadata(Some(&topics))?;
        let mut pairs = BTreeMap::<_, Vec<Job<'_>>>::new();
        for (key, comparison) in pending.iter_mut().filter(|it| it.1.is_pending()) {
            if let Some((from, to)) = Leader::of(&source, key).zip(Leader::of(&target, key)) {
                let pair = pairs.entry((from.address.clone(), to.address.clone())).or_default();
                pair.push(([from, to], comparison));
            }
        }
        let (sides, budget, threads) = (self.sides, &self.budget, pairs.len().min(THREADS));
        let (pairs, result) = (Mutex::new(pairs), Mutex::new(Ok(())));
        let work = |observer: &mut Option<Observer<'_>>| {
            for ((from, to), mut jobs) in std::iter::from_fn(|| lock(&pairs).pop_first()) {
                let compared = sides.source.connect(&from).and_then(|mut source| {
                    let connections = [&mut source, &mut sides.target.connect(&to)?];
                    let fetch_bytes = budget.fetch_bytes(2 * THREADS);
                    Comparer { connections, budget, fetch_bytes }.run(&mut jobs, observer)
                });
                if compared.is_err() {
                    *lock(&result) = compared;
                }
            }
        };
        // An observer comes with one partition, which this thread then compares.
        thread::scope(|scope| {
            (1..threads).for_each(|_| drop(scope.spawn(|| work(&mut None))));
            work(observer);
        });
        lock(&result).clone()
    }
}
