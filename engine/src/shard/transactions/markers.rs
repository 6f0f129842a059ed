//! Sends the markers of one transaction to the leaders of its partitions, until each is committed.
//!
//! Invariant: a sick broker never delays the marker of a partition that does not depend on it. A
//! marker needs the partition's leader and its in-sync replicas. Partitions that agree in both form
//! a group, and each group has its own limit of requests in flight and its own retries.

use std::{collections::BTreeMap, time::Duration};

use futures_util::{
    StreamExt, future,
    stream::{self, FuturesUnordered},
};

use super::peer::PeerRequest;
use crate::{
    batch::EndMarker,
    io::Env,
    limits::{
        EVENT_TEXT_CHARS, MARKER_WARNING_ATTEMPTS, MARKERS_AT_ONCE, TRANSACTION_RETRY_PAUSES,
    },
    shard::{Shard, failure::Failure},
    txn::{Markers, call::Partition},
    types::{PartitionIndex, TopicPartition},
};

/// One attempt for each of some partitions.
struct Round<'a> {
    partitions: Vec<&'a Partition>,
    attempt: u64,
    /// The pause after this round, if it fails.
    pause: Duration,
}

/// Writes the markers of one transaction.
pub(super) struct MarkerWriter<'a, E: Env> {
    shard: &'a Shard<E>,
    markers: &'a Markers,
    marker: EndMarker,
    /// Whether the coordinator that decided the transaction still serves.
    is_current: &'a dyn Fn() -> bool,
    report: &'a dyn Fn(&str),
}

impl<'a, E: Env> MarkerWriter<'a, E> {
    pub(super) fn new(
        shard: &'a Shard<E>,
        markers: &'a Markers,
        coordinator_epoch: i32,
        is_current: &'a dyn Fn() -> bool,
        report: &'a dyn Fn(&str),
    ) -> Self {
        let marker = EndMarker { outcome: markers.outcome, coordinator_epoch };
        Self { shard, markers, marker, is_current, report }
    }

    /// Returns when every partition has the marker or needs none, or when the coordinator ends.
    pub(super) async fn write_all(&self) {
        let partitions = self.markers.partitions.iter().collect();
        let mut next = Some(Round { partitions, attempt: 1, pause: TRANSACTION_RETRY_PAUSES.0 });
        let mut rounds = FuturesUnordered::new();
        while let Some(round) = next {
            // Retries are grouped again, because leaders may have changed.
            for partitions in self.group(&round.partitions) {
                rounds.push(self.run(Round { partitions, ..round }));
            }
            next = rounds.next().await;
        }
    }

    fn group(&self, partitions: &[&'a Partition]) -> Vec<Vec<&'a Partition>> {
        let image = self.shard.image();
        let mut groups = BTreeMap::<_, Vec<_>>::new();
        for &partition in partitions {
            let topic = image.topic(&partition.0);
            let state = topic.and_then(|topic| topic.partition(PartitionIndex(partition.1)));
            let brokers = state.map(|state| (state.leader, &state.isr));
            groups.entry(brokers).or_default().push(partition);
        }
        groups.into_values().collect()
    }

    /// Runs a round. Returns the next one, with the partitions that failed, when that is due.
    async fn run(&self, round: Round<'a>) -> Round<'a> {
        let Round { partitions, attempt, pause } = round;
        assert!(!partitions.is_empty(), "a round without partitions is not repeated");
        let write = |partition| async move {
            let failure = self.write(partition).await.err()?;
            // Thousands of partitions without a leader fail without waiting for anything.
            self.shard.env().yield_now().await;
            Some((partition, failure))
        };
        let results = stream::iter(partitions).map(write).buffer_unordered(MARKERS_AT_ONCE);
        let failed: Vec<_> = results.filter_map(future::ready).collect().await;
        if let Some(((topic, index), failure)) = failed.first() {
            if attempt == MARKER_WARNING_ATTEMPTS {
                (self.report)(&format!(
                    "cannot write a marker to {topic}-{index} ({failure:?}) and {} more \
                     partition(s), so the transaction of {:.EVENT_TEXT_CHARS$} stays open; \
                     retrying",
                    failed.len() - 1,
                    self.markers.id
                ));
            }
            self.shard.env().sleep(pause).await;
        }
        Round {
            partitions: failed.into_iter().map(|(partition, _)| partition).collect(),
            attempt: attempt + 1,
            pause: (pause * 2).min(TRANSACTION_RETRY_PAUSES.1),
        }
    }

    /// Sends one marker once. An error means that it must be sent again.
    async fn write(&self, (topic, index): &Partition) -> Result<(), Failure> {
        if !(self.is_current)() {
            return Ok(());
        }
        let (image, partition) = (self.shard.image(), PartitionIndex(*index));
        // The coordinator's metadata had the partition when it was added, so it has been deleted.
        let Some(topic) = image.topic(topic) else { return Ok(()) };
        let Some(state) = topic.partition(partition) else { return Ok(()) };
        let request = PeerRequest::Marker {
            producer: self.markers.producer,
            marker: self.marker,
            number: self.markers.number,
            leader_epoch: state.leader_epoch,
        };
        match self.shard.ask_leader(TopicPartition { topic: topic.id, partition }, request).await {
            // A newer epoch can only have come with a later transaction, or with the abort of one.
            Ok(_) | Err(Failure::InvalidProducerEpoch) => Ok(()),
            Err(failure) => Err(failure),
        }
    }
}
