//! The `producer.properties` of a recommendation, and what its `acks` can lose.

use std::collections::BTreeMap;

use millrace_base::text::{escape_controls, is_secret, split_setting};
use millrace_client::security::ClientSecurity;

use super::judge::{is_end_to_end, latency_us};
use crate::{
    result::{Fit, Phase, Question, Recommendation, RunResult, TargetResult},
    scenario::{BatchAs, Scenario},
    units,
};

/// The longest line of a comment.
const COLUMNS: usize = 88;

/// The clients' default limit on a request is about this large. A load raises it if it must.
const REQUEST_BYTES: usize = 1 << 20;

/// A value of `--client`, for a sentence.
pub(crate) fn client_name(client: &str) -> &str {
    if client == "java" { "the Java client" } else { client }
}

/// Fills in whether each recommendation is confirmed, what it can lose, and its properties.
/// `no_client` is the reason why the real client did not run.
pub(crate) fn write_properties(run: &mut RunResult, scenario: &Scenario, no_client: Option<&str>) {
    let Some(advice) = &mut run.advice else { return };
    let (question, client) = (advice.question, scenario.client().to_string());
    let (name, seconds) = (client_name(&client), question.confirm_duration_s);
    let about = comment(&format!("For {name}, under this load: {}.", run.manifest.load));
    for best in &mut advice.recommendations {
        let point = &run.targets[best.point];
        best.unconfirmed_reason = match no_client {
            _ if point.phase != Some(Phase::Continuous) => {
                Some("these settings had only short runs".to_owned())
            }
            Some(reason) => Some(format!("{name} was only imitated ({reason})")),
            None => (seconds < Question::CONFIRM_MIN_S)
                .then(|| format!("the continuous run took only {seconds} s")),
        };
        best.confirmed = best.unconfirmed_reason.is_none() && best.fit != Fit::Misses;
        best.can_lose = can_lose(&best.acks, &point.topic);
        let parts = [&findings(best, point, question), &about, &settings(best, point, scenario)];
        best.properties = parts.map(String::as_str).concat().replace('\u{b5}', "u");
    }
    advice.client = Some(client);
}

/// What `acks` can lose on a topic with these `facts`.
pub(super) fn can_lose(acks: &str, facts: &BTreeMap<String, String>) -> String {
    if acks == "0" {
        return "The producer never learns of a failure. Any record can be lost unnoticed, for \
                example when a connection breaks or a broker restarts."
            .to_owned();
    }
    let number = |name: &str| facts.get(name).and_then(|it| it.parse::<u64>().ok());
    let replicas = number("replication.factor").unwrap_or(1);
    let copies = match number("min.insync.replicas").map(|it| it.min(replicas)) {
        _ if replicas == 1 => {
            "The topic has one replica, so the loss of that broker's disk loses its records."
                .to_owned()
        }
        _ if acks == "1" => {
            "A change of leader loses the acknowledged records that no follower has copied."
                .to_owned()
        }
        Some(1) => {
            "With min.insync.replicas=1, the leader alone acknowledges if its followers lag. Its \
                    loss then loses records."
                .to_owned()
        }
        Some(least) => format!(
            "A record is on at least {least} of {replicas} replicas, and is lost only if all of \
             those are."
        ),
        None => "A record is on every in-sync replica, and is lost only if all of them are lost."
            .to_owned(),
    };
    let power = match number("flush.messages") {
        Some(1) if replicas > 1 && acks == "1" => " Their fsync does not prevent that.",
        Some(1) => " Records are fsynced first, so a power cut loses none.",
        Some(_) if replicas == 1 || acks == "1" => {
            " Records are not fsynced first, so a power cut loses the newest."
        }
        Some(_) => {
            " Records are not fsynced first, so a power cut of all replicas loses the newest."
        }
        None => " The cluster does not reveal whether records are fsynced first.",
    };
    copies + power
}

fn comment(text: &str) -> String {
    let mut lines = vec!["#".to_owned()];
    for word in escape_controls(text).split_whitespace() {
        match lines.last_mut() {
            Some(line) if line.len() + word.len() < COLUMNS => *line += &format!(" {word}"),
            _ => lines.push(format!("# {word}")),
        }
    }
    lines.join("\n") + "\n"
}

/// The comments on what was measured.
fn findings(best: &Recommendation, point: &TargetResult, question: Question) -> String {
    let latency = latency_us(point);
    let [low, high, limit] =
        [latency.lowest, latency.highest, question.max_latency_ms * 1e3].map(units::duration);
    let measured = match point.client.get("driver") {
        Some(driver) if point.phase == Some(Phase::Continuous) => {
            format!("{high} in a run of {} s with {driver}", question.confirm_duration_s)
        }
        _ if low == high => high,
        _ => format!("{low} to {high}"),
    };
    let verdict = match (best.fit, &best.miss_reason, &best.unconfirmed_reason) {
        (Fit::Misses, Some(reason), _) => format!(". This MISSES the limit of {limit}: {reason}"),
        (Fit::Misses, None, _) => format!(", which MISSES the limit of {limit}"),
        (_, _, Some(reason)) => format!(". The limit of {limit} is NOT CONFIRMED: {reason}"),
        (Fit::Barely, ..) => format!(", which barely keeps the limit of {limit}"),
        (Fit::Meets, ..) => format!(", which keeps the limit of {limit}"),
    };
    let mut text = comment(&format!(
        "{}, acks={}: p{} of the {} latency was {measured}{verdict}.",
        best.target,
        best.acks,
        question.percentile,
        if is_end_to_end(point) { "end-to-end" } else { "acknowledgement" },
    ));
    text += &comment(&format!("Guarantee: {}. {}", point.guarantee(), best.can_lose));
    for tie in &best.ties {
        text += &comment(&format!("A tie: {}", tie[1..].join(" ")));
    }
    text
}

/// The explored settings, and all others in which the load differed from the client's defaults.
fn settings(best: &Recommendation, point: &TargetResult, scenario: &Scenario) -> String {
    let load = scenario.trial(&best.settings).unwrap_or_else(|_| scenario.clone());
    let mut all = [&best.settings[..], &load.producer_property].concat();
    if load.max_in_flight != load.default_in_flight() {
        all.push(format!("max.in.flight.requests.per.connection={}", load.max_in_flight));
    }
    let sizes = ["message.max.bytes", "max.request.size"];
    let largest = sizes.iter().find_map(|it| point.client.get(*it)?.parse::<usize>().ok());
    let name = sizes[usize::from(load.client() == BatchAs::Java)];
    all.extend(largest.filter(|it| *it > REQUEST_BYTES).map(|it| format!("{name}={it}")));
    all.extend(point.client.get("enable.idempotence").map(|it| format!("enable.idempotence={it}")));
    // The driver sets this, and older versions of librdkafka have another default.
    if load.client() == BatchAs::Librdkafka {
        all.push("socket.nagle.disable=true".to_owned());
    }
    let (mut names, mut text) = (Vec::new(), String::new());
    for (name, value) in all.iter().filter_map(|it| split_setting(it)) {
        let name = name.trim_start_matches("producer:");
        if !is_secret(name) && !ClientSecurity::is_setting(name) && !names.contains(&name) {
            names.push(name);
            let value = load.property(name).unwrap_or(value);
            text += &format!("{}\n", escape_controls(&format!("{name}={value}")));
        }
    }
    text
}
