//! Offset lookups in which an unavailable partition delays no other.
//!
//! Each lookup is one attempt. A partition whose lookup failed is left out during a backoff.

use std::{
    collections::BTreeMap,
    time::{Duration, Instant},
};

use millrace_base::types::lean::LeanCollect;

use super::{Consumer, positions::Position};
use crate::{
    admin::{ListedOffsets, OffsetSpec, PartitionErrors, offsets_at_leaders},
    config::OffsetReset,
    error::{ClientError, Kind, Result, no_leader},
    group::Partitions,
    links::Backoff,
};

/// The timeout of a lookup's requests, however short a poll is. It doubles after each timeout.
const FIRST_TIMEOUT: Duration = Duration::from_secs(1);

/// The lookups that have failed recently.
#[derive(Debug)]
pub(crate) struct Lookups {
    failed: PartitionErrors,
    retry_at: Instant,
    backoff: Backoff,
    timeout: Duration,
}

impl Lookups {
    /// None has failed. A failure is followed by a wait of `first_backoff_ms` that doubles.
    pub(crate) fn new(first_backoff_ms: u64) -> Self {
        Self {
            failed: PartitionErrors::new(),
            retry_at: Instant::now(),
            backoff: Backoff::new(first_backoff_ms),
            timeout: FIRST_TIMEOUT,
        }
    }
}

impl Consumer {
    /// Looks up the offset `spec` of each of `partitions`, without waiting for those that are
    /// unavailable. Their entries have a retriable error, and a later call tries them again.
    ///
    /// # Errors
    /// A non-retriable error of any partition.
    pub fn try_offsets(
        &mut self,
        partitions: &Partitions,
        spec: OffsetSpec,
    ) -> Result<ListedOffsets> {
        if Instant::now() >= self.lookups.retry_at {
            self.lookups.failed.clear();
        }
        let (mut found, mut due) = (ListedOffsets::new(), Partitions::new());
        for key in partitions {
            match self.lookups.failed.get(key) {
                Some(error) => drop(found.insert(key.clone(), Err(error.clone()))),
                None => drop(due.insert(key.clone())),
            }
        }
        if !due.is_empty() {
            found.extend(self.look_up(&due, spec)?);
        }
        Ok(found)
    }

    fn look_up(&mut self, partitions: &Partitions, spec: OffsetSpec) -> Result<ListedOffsets> {
        let (level, timeout) = (self.config.isolation_level, self.lookups.timeout);
        let deadline = || Instant::now() + timeout;
        let mut found = match offsets_at_leaders(&mut self.links, partitions, spec, level, deadline)
        {
            Ok((found, _)) => found,
            Err(error) => {
                partitions.iter().map(|key| (key.clone(), Err(error.clone()))).collect_map()
            }
        };
        let (lookups, outages) = (&mut self.lookups, &mut self.fetches.outages);
        let was_healthy = lookups.failed.is_empty();
        for (key, result) in &mut found {
            let (topic, partition) = key;
            let Err(error) = result else { continue };
            if *error != no_leader(topic, *partition) {
                *error = error.during(&format!("{topic}-{partition}"));
            }
            if !error.is_retriable() {
                return Err(error.clone());
            }
            if error.kind() == Kind::TimedOut {
                let most = Duration::from_millis(self.config.client.request_timeout_ms);
                lookups.timeout = (timeout * 2).min(most);
            }
            outages.note(topic, *partition, error, Instant::now());
            lookups.failed.insert(key.clone(), error.clone());
        }
        if lookups.failed.is_empty() {
            lookups.backoff = Backoff::new(self.config.client.retry_backoff_ms);
        } else if was_healthy {
            lookups.retry_at = Instant::now() + lookups.backoff.next_wait();
        }
        Ok(found)
    }

    /// Looks up the positions that are not known yet, as each poll does. It does not wait for an
    /// unavailable partition.
    ///
    /// # Errors
    /// A non-retriable error, or a partition without a position if `auto.offset.reset=none`.
    pub fn update_positions(&mut self) -> Result<()> {
        self.find_positions(Instant::now())
    }

    /// Returns the assigned partitions whose last offset lookup or fetch failed.
    #[must_use]
    pub fn unavailable(&self) -> Partitions {
        let mut partitions = self.assignment();
        partitions.retain(|key| self.fetches.outages.contains(key));
        partitions
    }

    /// Asks for the offsets that positions without a number stand for.
    pub(super) fn find_positions(&mut self, deadline: Instant) -> Result<()> {
        self.find_committed(deadline)?;
        // A position may need a second lookup, which depends on the result of the first.
        while self.advance_lookups()? {}
        Ok(())
    }

    /// One round of lookups. Returns whether any succeeded.
    fn advance_lookups(&mut self) -> Result<bool> {
        let mut by_spec = BTreeMap::<i64, (OffsetSpec, Partitions)>::new();
        for (topic, partition, spec) in self.positions.unknown() {
            let spec = self.spec_or_reset(&topic, partition, spec)?;
            let entry = by_spec.entry(spec.code()).or_insert((spec, Partitions::new()));
            entry.1.insert((topic, partition));
        }
        let mut has_advanced = false;
        for (spec, partitions) in by_spec.into_values() {
            for ((topic, partition), found) in self.try_offsets(&partitions, spec)? {
                let Ok(found) = found else { continue };
                self.take_offset(&topic, partition, found.offset)?;
                has_advanced = true;
            }
        }
        Ok(has_advanced)
    }

    /// Waits for the position of one partition, unless it depends on the group's coordinator.
    pub(super) fn wait_for_position(&mut self, topic: &str, partition: i32) -> Result<()> {
        while let Some(spec) = self.positions.get(topic, partition).and_then(|it| it.lookup()) {
            let spec = self.spec_or_reset(topic, partition, spec)?;
            let found = self.offset(topic, partition, spec)?;
            self.take_offset(topic, partition, found.offset)?;
        }
        Ok(())
    }

    fn take_offset(&mut self, topic: &str, partition: i32, offset: i64) -> Result<()> {
        self.fetches.outages.served(topic, partition);
        let position = self.positions.get(topic, partition).map(|it| it.after_lookup(offset));
        self.positions.seek(topic, partition, position.unwrap_or(Position::Unset))
    }

    fn spec_or_reset(
        &self,
        topic: &str,
        partition: i32,
        spec: Option<OffsetSpec>,
    ) -> Result<OffsetSpec> {
        match (spec, self.config.auto_offset_reset) {
            (Some(spec), _) => Ok(spec),
            (None, OffsetReset::Earliest) => Ok(OffsetSpec::Earliest),
            (None, OffsetReset::Latest) => Ok(OffsetSpec::Latest),
            (None, OffsetReset::None) => Err(ClientError::invalid(format!(
                "{topic}-{partition} has no position and auto.offset.reset=none; seek first"
            ))),
        }
    }
}
