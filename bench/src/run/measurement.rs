//! What was seen of one load: all that a campaign saves, and that figures are made of.

use std::{
    collections::{BTreeMap, BTreeSet},
    time::{Duration, SystemTime},
};

use serde::{Deserialize, Serialize};

use super::{
    application::Observed,
    clients::{client_set::Checkpoint, consumers::Read, producers::Handed},
    clock::Clock,
    events::Occurrence,
    faults::FaultLog,
    host_watch::HostLoad,
    observe::{backlog::BacklogRead, read_back::BatchSample, stalls::Stalls},
};
use crate::{
    accounting::{DiskSample, Sample, Spent, prometheus::Metrics},
    delivery::Ledger,
    latency::Distribution,
    recording::Acknowledgements,
    scenario::{Scenario, Timetable},
    topic::Topic,
};

/// What was seen of one load, before any figure is made of it.
#[derive(Debug, Default, Serialize, Deserialize)]
pub(crate) struct Measurement {
    /// When the load started; `None` before.
    pub(crate) started: Option<SystemTime>,
    /// The same on this process's clock, which a saved load lacks.
    #[serde(skip)]
    pub(crate) clock: Option<Clock>,
    /// Each host, if others than this one took part.
    pub(crate) hosts: Vec<HostLoad>,
    /// Which worker or host was lost during the load. That ends it as a signal does.
    pub(crate) loss: Option<String>,
    /// What the user should know about the workers and the hosts.
    pub(crate) notices: Vec<String>,
    /// Name and version of the client.
    pub(crate) client: String,
    /// What was handed over.
    pub(crate) handed: Handed,
    /// What was acknowledged.
    pub(crate) acks: Acknowledgements,
    /// What each subscription got.
    pub(crate) read: Vec<Read>,
    /// The read of the backlog, if the consumers started after the producers had finished.
    pub(crate) backlog: Option<BacklogRead>,
    /// Counters of each second, and of the end of the load.
    pub(crate) samples: Vec<Sample>,
    /// The counters of the brokers' disks at each of the `samples`, if they can be seen.
    #[serde(default)]
    pub(crate) disk_samples: Vec<Option<DiskSample>>,
    /// What was scraped at the end of each second.
    pub(crate) metrics: Vec<Metrics>,
    /// The first topic; the others have the same settings.
    pub(crate) topic: Topic,
    /// What the broker says of itself.
    pub(crate) broker: BTreeMap<String, String>,
    /// How many brokers the cluster listed after a load without faults.
    #[serde(skip)]
    pub(crate) brokers_left: Option<usize>,
    /// The CPUs that the brokers may use, if they run on this host.
    pub(crate) broker_cpus: BTreeSet<usize>,
    /// Whether the end-to-end latencies were dropped, because the clocks' error swamps them.
    pub(crate) is_end_to_end_withheld: bool,
    /// From the clients to the broker's host and back.
    pub(crate) round_trip: Option<Duration>,
    /// Whether this host's disks were idle before the load; `None` if nothing measured uses them.
    pub(crate) disk_was_idle: Option<bool>,
    /// How the names of its topics start, if they were deleted after the load.
    pub(crate) deleted: Option<String>,
    /// Why its temporary topics could not be deleted.
    pub(crate) deletion_error: Option<String>,
    /// The faults that were injected.
    pub(crate) faults: FaultLog,
    /// What became of each entry of the schedule, including the faults.
    #[serde(default)]
    pub(crate) events: Vec<Occurrence>,
    /// The schedule of the records, if there were faults.
    pub(crate) arrivals: Option<Timetable>,
    /// When a signal stopped the producers, if one did.
    pub(crate) cut_at: Option<Duration>,
    /// The records per second that got through, if the load was given up because it overran.
    pub(crate) given_up: Option<f64>,
    /// Whether a signal ended the read of the records, so that unread ones are not known to be
    /// lost.
    pub(crate) is_unchecked: bool,
    /// Why the topic could not be searched for the records that the consumers lack.
    pub(crate) search_error: Option<String>,
    /// The host's own stalls.
    pub(crate) stalls: Stalls,
    /// Some of the batches that the broker stored.
    pub(crate) batches: BatchSample,
    /// By how much the consumer groups advanced their committed offsets.
    pub(crate) committed: Option<u64>,
    /// What was seen of the user's application.
    #[serde(default)]
    pub(crate) application: Option<Observed>,
}

impl Measurement {
    /// When the load of `scenario` ended, since its start.
    pub(crate) fn end(&self, scenario: &Scenario) -> Duration {
        let limited_at = self.handed.limited_at.map(|at| at.max(scenario.warmup()));
        self.cut_at.into_iter().chain(limited_at).fold(scenario.end(), Duration::min)
    }

    /// When the last record had arrived, and how long records took. With `acks=0` only consumers
    /// can tell.
    pub(crate) fn arrival(&self, scenario: &Scenario) -> (Duration, &Distribution) {
        let timed = self.read.iter().filter(|it| scenario.acks == "0" && it.latency.count() > 0);
        let slowest = timed.max_by_key(|it| it.last_delivered);
        slowest
            .map_or((self.acks.last, &self.acks.times.ack), |it| (it.last_delivered, &it.latency))
    }

    /// The load in `spent` of each core that the brokers may use.
    pub(crate) fn broker_core_loads(&self, spent: &Spent) -> Vec<f64> {
        let is_brokers =
            |cpu: usize| self.broker_cpus.is_empty() || self.broker_cpus.contains(&cpu);
        let cores = spent.core_loads.iter().copied().enumerate();
        cores.filter(|it| is_brokers(it.0)).map(|it| it.1).collect()
    }

    /// What the workers' `checkpoints` say of a load whose leader was lost, if anything.
    pub(crate) fn lost(
        checkpoints: Vec<Checkpoint>,
        loss: String,
        scenario: &Scenario,
    ) -> Option<Self> {
        let mut seen = Self::default();
        for results in checkpoints.into_iter().map(Checkpoint::into_results) {
            seen.handed.add(results.handed);
            seen.acks.add(results.acks);
        }
        (seen.handed.counted > 0).then(|| seen.after_loss(loss, scenario))
    }

    /// Ends the load at its last known acknowledgement, which may be long before the loss was seen.
    pub(crate) fn after_loss(mut self, loss: String, scenario: &Scenario) -> Self {
        let end = self.acks.last.max(scenario.warmup());
        self.samples.truncate(self.samples.partition_point(|it| it.at < end) + 1);
        Self { loss: Some(loss), cut_at: Some(end), is_unchecked: true, backlog: None, ..self }
    }

    /// The records that are not known to be lost for the subscription that got `read`.
    pub(crate) fn not_lost(&self, read: &Read) -> Ledger {
        if self.is_unchecked || self.search_error.is_some() {
            return self.acks.ledger.clone();
        }
        let mut found = read.unread.clone();
        found.merge(&read.received.ledger);
        found
    }

    /// Whether every client worked until the end.
    pub(crate) fn is_whole(&self) -> bool {
        self.cut_at.is_none()
            && self.handed.refused.is_none()
            && self.faults.failure.is_none()
            && self.search_error.is_none()
            && self.read.iter().all(|it| it.failure.is_none())
    }
}

/// The mean length of the values that were sent.
pub(crate) fn value_bytes(loads: &[Measurement], scenario: &Scenario) -> f64 {
    match loads.iter().map(|load| load.handed.value_bytes).sum::<u64>() {
        0 => scenario.record_size_bytes as f64,
        bytes => bytes as f64 / loads.iter().map(|load| load.handed.counted).sum::<u64>() as f64,
    }
}

/// From when records were due to their delivery, if consumers read along.
pub(crate) fn end_to_end(loads: &[Measurement]) -> Option<Distribution> {
    let read = loads.iter().flat_map(|load| &load.read);
    let all = read.fold(Distribution::new(), |mut all, read| {
        all.add(&read.latency);
        all
    });
    (all.count() > 0 && !loads.iter().any(|it| it.is_end_to_end_withheld)).then_some(all)
}
