//! The rules of the settings that describe the records.

use millrace_client::error::Result;

use super::{fields::Scenario, sizes::Sizes};
use crate::{
    payload::STAMP_HEADER,
    settings::{first_broken, setting},
};

/// The most keys that skewed keys are drawn from.
pub(crate) const SKEWED_KEYS_MAX: u64 = 1_000_000;

/// Checks the settings that describe the records.
pub(crate) fn validate(scenario: &Scenario) -> Result<()> {
    first_broken(&[
        ((0.0..=1.0).contains(&scenario.random_bytes_ratio), "--random-bytes-ratio must be 0 to 1"),
        ((0.0..=10.0).contains(&scenario.key_skew), "--key-skew must be 0 to 10"),
        (
            scenario.key_skew == 0.0 || (1..=SKEWED_KEYS_MAX).contains(&scenario.keys),
            "--key-skew needs --keys from 1 to 1000000",
        ),
        (scenario.consumer_work_us <= 10_000_000, "--consumer-work-us must be at most 10 s"),
        (
            !writes_to_payload_topic(scenario),
            "the load would write copies of the records of --payload-topic back into that topic; \
             remove --topic or choose another",
        ),
    ])?;
    for text in &scenario.header {
        let is_free = setting("--header", text)?.0.as_bytes() != STAMP_HEADER;
        first_broken(&[(is_free, "--header stamp: the benchmark uses this name; choose another")])?;
    }
    if scenario.has_samples() { Ok(()) } else { Sizes::of(scenario).map(drop) }
}

/// An address after the name does not count, because two addresses can lead to one cluster.
fn writes_to_payload_topic(scenario: &Scenario) -> bool {
    let source = scenario.payload_topic.split('@').next().unwrap_or_default();
    let rest = source.strip_prefix(&scenario.topic).filter(|_| !scenario.topic.is_empty());
    let number = rest.and_then(|it| it.strip_prefix('-')?.parse::<u32>().ok());
    match scenario.topics {
        1 => rest == Some(""),
        topics => number.is_some_and(|it| it < topics && rest == Some(format!("-{it}").as_str())),
    }
}
