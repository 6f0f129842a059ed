//! What dominated a load, in plain words: linger, batch fill, flush, CPU, network, or the driver.
//!
//! The longest stage says where records waited, by means, because those add up. Why they waited for
//! a broker cannot be seen from outside: that is inferred from the host's load, the round trip and
//! the topic's durability, in this order.

use std::time::Duration;

use crate::{
    figure::Span,
    latency::microseconds,
    result::{DRIVER_BOUND, Latency, TargetResult},
    run::measurement::Measurement,
    scenario::{Mode, Scenario},
};

/// Share of a load's time beyond which waiting for a driver is the broker's doing; a busy host
/// alone takes some of it too.
const BLOCKED_SHARE_MIN: f64 = 0.05;

/// Share from which a batch counts as full, and a host as busy.
const NEARLY_ALL: f64 = 0.8;

/// How long a record may take beyond `linger.ms` and two round trips without being in a backlog.
pub(super) const JITTER: Duration = Duration::from_millis(250);

/// Whether producers waited for room in their buffers to speak of.
pub(crate) fn was_blocked(load: &Measurement, scenario: &Scenario) -> bool {
    load.handed.blocked > scenario.end().mul_f64(BLOCKED_SHARE_MIN)
}

/// The note on `result`, of which `load` is one.
pub(crate) fn note(result: &TargetResult, load: &Measurement, scenario: &Scenario) -> String {
    // The mean is that of the outages, so its largest part says nothing about a bottleneck.
    // The same holds for the writes of a backlog, which are not what is measured.
    // Nor is the broker what an application's load measures.
    if !scenario.faults.is_empty() || scenario.has_backlog() || scenario.has_application() {
        return String::new();
    }
    if let Some(capacity) = &result.capacity {
        return format!("the bottleneck was {}", capacity.bottleneck_phrase());
    }
    let Some(latency) = Span::judged(result).of(result) else { return String::new() };
    let (span, broker, is_held_up) = if result.has_acks() {
        ("", broker(result, load), was_blocked(load, scenario))
    } else {
        // The buffers on the way can hide a backlog from the producers.
        let is_behind = load.arrival(scenario).0 > load.acks.last + JITTER;
        let broker = "the broker and the consumers".to_owned();
        ("end-to-end ", broker, is_behind || was_blocked(load, scenario))
    };
    match scenario.mode {
        Mode::Saturate if is_held_up => return format!("the {span}bottleneck was {broker}"),
        Mode::Saturate => {
            return format!("the {span}bottleneck was {DRIVER_BOUND}; add producers or workers");
        }
        Mode::Paced | Mode::Sustainable => {}
    }
    let stages = &result.stages;
    let Some(all_us) = latency.mean.filter(|us| *us > 0.0) else {
        return String::new();
    };
    let late_us = if was_blocked(load, scenario) { 0.0 } else { mean_us(&stages.accepted_us) };
    // A batch that stays open beyond its linger waits for requests in flight. Where the driver does
    // not tell, the mean record lingers for half of the time.
    let linger_us = scenario.linger_ms as f64 * 1e3;
    let open_us = stages.sealed_us.as_ref().and_then(|it| it.mean).unwrap_or(linger_us / 2.0);
    let open_us = open_us.min(linger_us).min(all_us);
    // So long at least does the driver take to seal and compress one.
    let sealing_us =
        stages.sent_us.as_ref().and_then(|it| it.curve.first()).map_or(0.0, |it| it.us);
    let late_us = late_us + sealing_us;
    let parts = [
        (late_us, DRIVER_BOUND.to_owned()),
        (open_us, batching(result, scenario)),
        (all_us - late_us - open_us, broker),
    ];
    let most = parts.into_iter().max_by(|left, right| left.0.total_cmp(&right.0));
    let (us, what) = most.expect("there are parts");
    format!("{:.0} % of the mean {span}latency came from {what}", us / all_us * 100.0)
}

fn mean_us(stage: &Option<Latency>) -> f64 {
    stage.as_ref().and_then(|it| it.mean).unwrap_or(0.0)
}

fn batching(result: &TargetResult, scenario: &Scenario) -> String {
    let records = result.records_per_batch.filter(|_| result.stages.sealed_us.is_some());
    let Some(records) = records else { return "linger.ms (estimated)".to_owned() };
    let open_us = result.stages.sealed_us.as_ref().and_then(|it| it.p90).unwrap_or(f64::MAX);
    // The oldest records of a batch that lingers have waited for nearly all of the time.
    let fills = open_us < scenario.linger_ms as f64 * 1e3 * NEARLY_ALL;
    format!("{} ({records:.0} records per batch)", if fills { "filling batches" } else { "linger" })
}

fn broker(result: &TargetResult, load: &Measurement) -> String {
    let cores = || result.seconds.iter().filter(|it| !it.warm_up).flat_map(|it| &it.core_loads);
    let busy = cores().sum::<f64>() / cores().count().max(1) as f64;
    let round_trip_us = load.round_trip.map_or(0.0, microseconds);
    if result.throttling.is_some() {
        "the broker and its quota".to_owned()
    } else if busy >= NEARLY_ALL {
        let are_remote = result.hosts.iter().any(|it| it.runs_brokers);
        let hosts = if are_remote { "the brokers' hosts were" } else { "this host was" };
        format!("CPU load ({hosts} {:.0} % busy)", busy * 100.0)
    } else if round_trip_us * 2.0 > mean_us(&result.stages.acknowledged_us) {
        format!("the network ({round_trip_us:.0} \u{b5}s round trip)")
    } else if load.topic.flush_messages == "1" {
        "the broker and its fsync".to_owned()
    } else {
        "the broker".to_owned()
    }
}
