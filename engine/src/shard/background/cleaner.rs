//! Schedules log compaction: one log at a time, the highest dirty ratio first.
//!
//! Logs past `max.compaction.lag.ms` go first. Every due log is compacted once before any is
//! compacted again, so a log that is always due starves no other. A log that cannot be compacted is
//! reported once. It is retried at the next check if file descriptors ran out, and after some
//! minutes if disk space did. The logs of coordinators do not wait for a check.

use std::{collections::BTreeSet, pin::pin, rc::Rc, time::Duration};

use super::coordinator_logs;
use crate::{
    config::BrokerConfig,
    io::{Env, race},
    limits::{
        CLEAN_BACKOFF_MIN_MS, CLEAN_BACKOFF_PIECE, EARLY_ROLL_PAUSE_NS, LOGS_SAMPLED_AT_A_TIME,
    },
    log::{CleanerLimits, DirtyRatio},
    replica::Leader,
    shard::{
        Shard,
        partition::{Partition, rounds::Round, settings},
    },
    types::{TopicPartition, lean::LeanSort},
};

impl<E: Env> Shard<E> {
    /// Compacts the logs that are due, one after the other, and looks again after a while where
    /// there is none, until the shard stops. `rules` says from the broker's settings, which can
    /// change at any time, how long that is and what a cleaning may use.
    pub async fn run_cleaner(self, rules: impl Fn(&BrokerConfig) -> (Duration, CleanerLimits)) {
        let (mut reported, mut next_roll_ns) = (BTreeSet::new(), 0);
        let limits = || rules(self.image().config()).1;
        while !self.is_stopping() {
            let due = self.dirty().await;
            self.inner.context.count_activity(|it| it.compactions_due = due.len() as u64);
            let due = due.into_iter().map(|it| it.0).collect();
            let has_advanced = self.clean_due(due, &limits, &mut reported).await;
            let mut pause = pin!(async {
                match has_advanced {
                    true => self.env().yield_now().await,
                    false => _ = race(self.stopped(), self.back_off(&rules)).await,
                }
            });
            let outgrown = |from_ns| coordinator_logs::next_outgrown(&self, from_ns);
            while let Some(ids) = race(outgrown(next_roll_ns), pause.as_mut()).await {
                let rolled = coordinator_logs::roll(&self, ids).await;
                self.clean_due(rolled, &limits, &mut reported).await;
                next_roll_ns = self.env().monotonic_ns() + EARLY_ROLL_PAUSE_NS;
            }
        }
    }

    /// Sleeps for as long as the settings say, also where they say something else meanwhile.
    async fn back_off(&self, rules: &impl Fn(&BrokerConfig) -> (Duration, CleanerLimits)) {
        let mut slept = Duration::ZERO;
        loop {
            let backoff = rules(self.image().config()).0;
            let backoff = backoff.max(Duration::from_millis(CLEAN_BACKOFF_MIN_MS));
            let Some(left) = backoff.checked_sub(slept).filter(|left| !left.is_zero()) else {
                return;
            };
            let piece = left.min(CLEAN_BACKOFF_PIECE);
            self.env().sleep(piece).await;
            slept += piece;
        }
    }

    /// Cleans each of these logs once if it is due. Returns whether one came further by it.
    async fn clean_due(
        &self,
        partitions: Vec<Rc<Partition<E>>>,
        limits: &dyn Fn() -> CleanerLimits,
        reported: &mut BTreeSet<TopicPartition>,
    ) -> bool {
        let mut further = false;
        for partition in partitions {
            if self.is_stopping() {
                return false;
            }
            // Those before it took their time.
            if partition.log().dirty_ratio(partition.log().guarded_wall_ms()).is_none() {
                continue;
            }
            // A follower that has copied a key must also get its tombstone.
            if partition.ask_leader(Leader::is_being_copied) == Some(true) {
                continue;
            }
            if partition.tier().retention().delays_compaction() {
                continue;
            }
            let began_ns = self.env().monotonic_ns();
            let compacted = partition.log().compact(limits).await;
            partition.mark_changed();
            self.inner.context.count_activity(|it| {
                it.compaction_ns += self.env().monotonic_ns() - began_ns;
                it.compactions += u64::from(matches!(compacted, Ok(true)));
                it.failed_compactions += u64::from(compacted.is_err());
            });
            match compacted {
                Ok(false) => {}
                Ok(true) => {
                    reported.remove(&partition.id);
                    further = true;
                    // What was appended meanwhile may now be most of the log.
                    partition.note_growth();
                }
                Err(error) if reported.insert(partition.id) => {
                    crate::notice!(
                        "millrace: compaction of {} failed: {error}",
                        self.name_of(partition.id)
                    );
                }
                Err(_) => {}
            }
        }
        further
    }

    /// The partitions that are due, the most urgent first. Other tasks run in between.
    async fn dirty(&self) -> Vec<(Rc<Partition<E>>, DirtyRatio)> {
        let with_dirt = |id: &TopicPartition| {
            let partition = self.find(*id)?;
            settings::refresh(&self.inner.context, partition.id.topic, &partition.log());
            let dirt = partition.log().dirty_ratio(partition.log().guarded_wall_ms());
            partition.visit_from(Round::Compaction, partition.log().compaction_due_ms());
            partition.note_growth();
            Some((partition, dirt?))
        };
        let (mut dirty, due) = (Vec::new(), self.inner.partitions.begin_round(Round::Compaction));
        for (turn, ids) in due.chunks(LOGS_SAMPLED_AT_A_TIME).enumerate() {
            if turn > 0 {
                self.env().yield_now().await;
            }
            dirty.extend(ids.iter().filter_map(with_dirt));
        }
        dirty.lean_sort_by(|(left, one), (right, other)| {
            let urgency = other.overdue.cmp(&one.overdue);
            let filth = urgency.then(other.ratio.total_cmp(&one.ratio));
            filth.then(left.id.cmp(&right.id))
        });
        dirty
    }
}
