//! Finds the next record of each assigned partition. Unlike a poll, it fetches nothing ahead, which
//! could make a broker read from its disk or its bucket in vain.

use std::{collections::BTreeMap, sync::Arc, time::Instant};

use super::{Consumer, Fetched};
use crate::error::Result;

type PerPartition<T> = BTreeMap<(Arc<str>, i32), T>;

impl Consumer {
    /// The timestamp of each partition's next record, or `None` if it has no record before its
    /// offset in `ends`. These partitions are unassigned. One that is undecided at `deadline` has
    /// no entry.
    pub(crate) fn first_timestamps(
        &mut self,
        ends: &PerPartition<i64>,
        deadline: Instant,
    ) -> Result<PerPartition<Option<i64>>> {
        let mut found = PerPartition::new();
        loop {
            self.find_positions(deadline)?;
            self.positions.retain(|it| {
                let key = (it.topic.clone(), it.partition);
                if ends.get(&key).is_some_and(|end| it.has_fetched(*end)) {
                    found.entry(key.clone()).or_insert(None);
                }
                !found.contains_key(&key)
            });
            if self.positions.iter().next().is_none() || Instant::now() >= deadline {
                return Ok(found);
            }
            self.fetches.send(&self.config, &mut self.links, &mut self.positions)?;
            self.fetches.receive(&self.config, &mut self.positions, deadline, &mut self.fetched)?;
            while let Some(mut fetched) = self.fetched.pop_front() {
                let from = self.positions.offset(&fetched.topic, fetched.partition)?;
                if let Some(timestamp_ms) = first_timestamp(&mut fetched, from)? {
                    found.insert((fetched.topic, fetched.partition), Some(timestamp_ms));
                }
            }
        }
    }
}

fn first_timestamp(fetched: &mut Fetched, from: i64) -> Result<Option<i64>> {
    let mut first = None;
    while first.is_none() && fetched.peek().is_some() {
        fetched.next_batch(from, &mut |record| first = first.or(Some(record.timestamp_ms)))?;
    }
    Ok(first)
}
