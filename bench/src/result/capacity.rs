//! The figures of a load with shaped batches.

use serde::{Deserialize, Serialize};

use super::DRIVER_BOUND;

/// What kept the rate from being higher.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub(crate) enum Bottleneck {
    /// A thread of the load generator was full.
    Client,
    /// A core of the brokers was full.
    BrokerCpu,
    /// Both had time left, so they waited for the disk, the network or a quota.
    Neither,
    /// The load generator had time left, and the brokers' CPU time is unknown.
    #[default]
    NotClient,
}

impl Bottleneck {
    fn name(self) -> &'static str {
        match self {
            Self::Client => "client",
            Self::BrokerCpu => "broker CPU",
            Self::Neither => "neither",
            Self::NotClient => "not the client",
        }
    }

    fn phrase(self) -> &'static str {
        match self {
            Self::Client => DRIVER_BOUND,
            Self::BrokerCpu => "the broker's CPU",
            Self::Neither => "neither the client nor the broker's CPU",
            Self::NotClient => "something other than the client",
        }
    }
}

/// How busy each side was, as medians over the repetitions.
#[derive(Clone, Copy, Debug, Default, PartialEq, Serialize, Deserialize)]
pub struct Capacity {
    /// What follows from the other figures.
    pub(crate) bottleneck: Bottleneck,
    /// The share of the time in which the busiest client thread handled requests and responses.
    pub(crate) client_busy_share: f64,
    /// The cores that the brokers' processes used.
    pub(crate) broker_cpu_cores: Option<f64>,
    /// The load of the busiest core that the brokers may use, from 0 to 1.
    pub(crate) broker_core_load: Option<f64>,
    /// What all subscriptions read during the load; `None` without consumers.
    pub(crate) consumed_records_per_s: Option<f64>,
    /// The bytes written to the brokers' disks for each acknowledged byte of a value, including
    /// those of replicas and other programs. `None` if the disks cannot be seen.
    pub(crate) disk_bytes_per_acknowledged_byte: Option<f64>,
    /// The share of the time in which the busiest of these disks had requests in flight.
    pub(crate) disk_busy_share: Option<f64>,
    /// Whether that disk was full while `bottleneck` is [`Bottleneck::Neither`]. A new value of
    /// `bottleneck` would keep earlier releases from reading the result.
    pub(crate) disk_is_bottleneck: Option<bool>,
}

impl Capacity {
    pub(crate) fn bottleneck_name(self) -> &'static str {
        if self.disk_is_bottleneck == Some(true) { "disk" } else { self.bottleneck.name() }
    }

    pub(crate) fn bottleneck_phrase(self) -> &'static str {
        if self.disk_is_bottleneck == Some(true) { "the disk" } else { self.bottleneck.phrase() }
    }
}
