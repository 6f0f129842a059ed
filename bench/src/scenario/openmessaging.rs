//! Workload files of the OpenMessaging Benchmark: flat YAML, one `name: value` a line.
//!
//! Names keep their meaning. What this bench cannot do is refused, never passed over; what would
//! only change the bytes of records is.

use millrace_net::client::error::{ClientError, Result};

use super::{Mode, Scenario};

/// Keys that the benchmark's distributors draw from.
const KEYS: u64 = 10_000;

/// Names that say what records are filled with; ours hold noise.
const PAYLOAD_SETTINGS: [&str; 4] =
    ["payloadFile", "useRandomizedPayloads", "randomBytesRatio", "randomizedPayloadPoolSize"];

/// The scenario that a workload file asks for; `origin` is its name, for errors.
pub(super) fn parse(origin: &str, text: &str) -> Result<Scenario> {
    let mut scenario = Scenario { warmup_s: 60, ..Scenario::default() };
    for (number, line) in (1..).zip(text.lines()) {
        let line = line.split(" #").next().unwrap_or(line).trim();
        if line.is_empty() || line.starts_with('#') || line == "---" {
            continue;
        }
        let pair = line.split_once(':').map(|(name, value)| (name.trim(), unquoted(value)));
        let taken = pair.and_then(|(name, value)| take(&mut scenario, name, value));
        if taken.is_none() {
            return Err(ClientError::invalid(format!(
                "{origin}:{number}: {line}: unsupported workload setting"
            )));
        }
    }
    Ok(scenario)
}

fn unquoted(value: &str) -> &str {
    value.trim().trim_matches(['"', '\''])
}

/// Sets one field; none when the name or the value is not known.
fn take(scenario: &mut Scenario, name: &str, value: &str) -> Option<()> {
    let minutes = || value.parse::<u64>().ok()?.checked_mul(60);
    match name {
        "name" => value.clone_into(&mut scenario.name),
        "topics" if value == "1" => {}
        "consumerBacklogSizeGB" if value == "0" => {}
        "partitionsPerTopic" => scenario.partitions = value.parse().ok()?,
        "messageSize" => scenario.record_size_bytes = value.parse().ok()?,
        "subscriptionsPerTopic" => scenario.subscriptions = value.parse().ok()?,
        "consumerPerSubscription" => scenario.consumers = value.parse().ok()?,
        "producersPerTopic" => scenario.producers = value.parse().ok()?,
        "producerRate" => {
            scenario.rate = value.parse().ok()?;
            // There it means: as fast as possible.
            scenario.mode = if scenario.rate > 0.0 { Mode::Paced } else { Mode::Saturate };
        }
        "testDurationMinutes" => scenario.duration_s = minutes()?,
        "warmupDurationMinutes" => scenario.warmup_s = minutes()?,
        "keyDistributor" => {
            scenario.keys = match value {
                "NO_KEY" => 0,
                "KEY_ROUND_ROBIN" | "RANDOM_NANO" => KEYS,
                _ => return None,
            };
        }
        _ if PAYLOAD_SETTINGS.contains(&name) => {}
        _ => return None,
    }
    Some(())
}
