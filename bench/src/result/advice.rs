//! The producer settings that `millrace bench tune` recommends.

use serde::{Deserialize, Serialize};

use super::Question;

/// What an exploration measured a point for.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub enum Phase {
    /// One short load for each combination.
    Screening,
    /// Repeated loads that change one setting of [`Advice::base`].
    Effect,
    /// Repeated, longer loads of the best settings.
    Confirmation,
    /// Maximum throughput.
    Maximum,
    /// Repeated loads that differ only in `acks`, with `linger.ms=0` and without idempotence.
    Price,
    /// One long load, with the real client if that is available.
    Continuous,
}

impl Phase {
    pub(crate) fn name(self) -> &'static str {
        match self {
            Self::Screening => "screening",
            Self::Effect => "effect",
            Self::Confirmation => "confirmation",
            Self::Maximum => "maximum",
            Self::Price => "price",
            Self::Continuous => "continuous",
        }
    }
}

/// How settings stand to the latency limit, from best to worst.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub enum Fit {
    /// Every repetition left at least a fifth of the limit unused.
    Meets,
    /// Every repetition kept the limit.
    Barely,
    /// A repetition exceeded the limit or did not sustain the rate.
    #[default]
    Misses,
}

/// The answer of an exploration.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
pub struct Advice {
    /// What was asked.
    pub question: Question,
    /// The client that the advice is for: `java` or `librdkafka`. Release 0.4.0 named none.
    pub client: Option<String>,
    /// The settings from which the points of the effects and the maximum change one at a time.
    pub base: Vec<String>,
    /// One for each target and `acks`, the safest `acks` of each target first.
    pub recommendations: Vec<Recommendation>,
}

impl Advice {
    /// The recommendation with the safest `acks` of each target.
    pub(crate) fn safest(&self) -> impl Iterator<Item = &Recommendation> {
        self.recommendations.chunk_by(|one, next| one.target == next.target).map(|it| &it[0])
    }
}

/// The best settings of one target with one `acks`.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
pub struct Recommendation {
    /// The name of the target.
    pub target: String,
    /// `all`, `1` or `0`.
    pub acks: String,
    /// The settings, as `name=value`.
    pub settings: Vec<String>,
    /// The index of the confirming point in `targets`.
    pub point: usize,
    /// How they stand to the limit. If none keep it, these came closest.
    pub fit: Fit,
    /// Other confirmed settings that cannot be told from these.
    pub ties: Vec<Vec<String>>,
    /// Why they miss the limit, if the latency of their point does not show it.
    pub miss_reason: Option<String>,
    /// Whether the real client kept the limit with them, in one run of at least a minute.
    #[serde(default)]
    pub confirmed: bool,
    /// Why they had no such run.
    pub unconfirmed_reason: Option<String>,
    /// The index in `targets` of the present settings with this `acks`. It equals `point` if the
    /// advice is to keep them.
    pub present_point: Option<usize>,
    /// What this `acks` can lose on the topic that was measured.
    pub can_lose: String,
    /// The text of a `producer.properties`.
    pub properties: String,
}

impl Recommendation {
    /// Whether these are the present settings.
    pub(crate) fn is_present(&self) -> bool {
        self.present_point == Some(self.point)
    }
}
