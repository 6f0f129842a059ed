//! An event of a scenario, its own work, and the load's latency meanwhile.

use serde::{Deserialize, Serialize};

use super::{FaultKind, TargetResult};

/// The name of the time outside all events.
pub(crate) const CALM: &str = "calm";

pub(crate) const ROLLING_RESTART: &str = "rolling-restart";

/// An event that needs only Kafka's protocol.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Activity {
    BulkLoad,
    Replay,
    SegmentRoll,
    Retention,
    Compaction,
    TopicChurn,
    Monitoring,
    Reconnect,
    Reassignment,
    Deployment,
}

impl Activity {
    pub(crate) const ALL: [Self; 10] = [
        Self::BulkLoad,
        Self::Replay,
        Self::SegmentRoll,
        Self::Retention,
        Self::Compaction,
        Self::TopicChurn,
        Self::Monitoring,
        Self::Reconnect,
        Self::Reassignment,
        Self::Deployment,
    ];

    pub(crate) fn named(name: &str) -> Option<Self> {
        Self::ALL.into_iter().find(|it| it.name() == name)
    }

    pub(crate) fn name(self) -> &'static str {
        match self {
            Self::BulkLoad => "bulk-load",
            Self::Replay => "replay",
            Self::SegmentRoll => "segment-roll",
            Self::Retention => "retention",
            Self::Compaction => "compaction",
            Self::TopicChurn => "topic-churn",
            Self::Monitoring => "monitoring",
            Self::Reconnect => "reconnect",
            Self::Reassignment => "reassignment",
            Self::Deployment => "deployment",
        }
    }

    /// What its work is counted in.
    pub(crate) fn unit(self) -> &'static str {
        match self {
            Self::SegmentRoll | Self::TopicChurn => "partitions",
            Self::Monitoring => "rounds",
            Self::Reconnect | Self::Deployment => "clients",
            Self::BulkLoad
            | Self::Replay
            | Self::Retention
            | Self::Compaction
            | Self::Reassignment => "bytes",
        }
    }
}

/// Every value of [`EventFigures::name`].
pub(crate) fn event_names() -> impl Iterator<Item = &'static str> {
    let faults = FaultKind::ALL.map(FaultKind::name).into_iter().chain([ROLLING_RESTART]);
    [CALM].into_iter().chain(Activity::ALL.map(Activity::name)).chain(faults)
}

/// Whether an event happened.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub enum EventStatus {
    /// It happened, and the benchmark has checked that.
    #[default]
    Done,
    /// The target cannot do it, or does not allow it.
    Skipped,
    /// It did not finish, which makes the load invalid.
    Failed,
    /// A signal ended the run first.
    Interrupted,
}

/// One entry of a scenario's schedule, or the calm time of a load. The latencies are those of the
/// records that were due from its start until the load had recovered, in whole seconds.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
pub struct EventFigures {
    /// The repetition, from 1.
    pub repetition: u32,
    /// The first word of the entry, or `calm`.
    pub name: String,
    /// The whole entry; empty for the calm time.
    pub scheduled: String,
    /// Whether it happened.
    pub status: EventStatus,
    /// What it did, or why it did not, for people.
    pub outcome: String,
    /// When it began, in seconds since the start of the load; `None` if it did not.
    pub at_s: Option<f64>,
    /// How long it took, in seconds.
    pub duration_s: Option<f64>,
    /// How much work it did, in `unit`; `None` unless it is done.
    pub amount: Option<u64>,
    /// `bytes`, `partitions`, `rounds`, `clients` or `nodes`; empty for the calm time.
    pub unit: String,
    /// `amount` for each second in which it was busy, if it runs for a given time.
    pub rate_per_s: Option<f64>,
    /// The seconds from its end until the latency was normal again; `None` if that was not before
    /// the next event or the end of the load.
    pub recovery_s: Option<f64>,
    /// The median acknowledgement latency in microseconds.
    pub ack_p50_us: Option<f64>,
    /// Its 99th percentile.
    pub ack_p99_us: Option<f64>,
    /// Its maximum.
    pub ack_max_us: Option<f64>,
    /// The 99th percentile of the end-to-end latency in microseconds.
    pub end_to_end_p99_us: Option<f64>,
    /// Its maximum.
    #[serde(default)]
    pub end_to_end_max_us: Option<f64>,
}

/// A figure of an event that can be limited or compared.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum EventFigure {
    P50,
    P99,
    Max,
    EndToEndP99,
    EndToEndMax,
    Recovery,
    Duration,
    Rate,
}

impl EventFigure {
    /// Its worst value in `events`, with times in microseconds. `None` if one of them lacks it or
    /// is not done.
    pub(crate) fn worst<'e>(self, events: impl Iterator<Item = &'e EventFigures>) -> Option<f64> {
        let value = |event: &EventFigures| match self {
            _ if event.status != EventStatus::Done => None,
            Self::P50 => event.ack_p50_us,
            Self::P99 => event.ack_p99_us,
            Self::Max => event.ack_max_us,
            Self::EndToEndP99 => event.end_to_end_p99_us,
            Self::EndToEndMax => event.end_to_end_max_us,
            Self::Recovery => event.recovery_s.map(|it| it * 1e6),
            Self::Duration => event.duration_s.map(|it| it * 1e6),
            Self::Rate => event.rate_per_s,
        };
        let worse = if self == Self::Rate { f64::min } else { f64::max };
        events.map(value).reduce(|one, next| Some(worse(one?, next?)))?
    }
}

impl TargetResult {
    /// Whether its schedule had other events than faults of nodes.
    pub(crate) fn has_activities(&self) -> bool {
        self.events.iter().any(|it| Activity::named(&it.name).is_some())
    }

    pub(crate) fn events_named(&self, name: &str) -> impl Iterator<Item = &EventFigures> {
        self.events.iter().filter(move |it| it.name == name)
    }
}
