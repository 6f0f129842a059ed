//! The `producer.properties` of a recommendation, and what its `acks` can lose.

use std::collections::BTreeMap;

use millrace_engine::text::{escape_controls, is_secret, split_setting};
use millrace_net::client::security::ClientSecurity;

use super::judge::{is_end_to_end, latency_us};
use crate::{
    report::units,
    result::{Advice, Fit, Question, Recommendation, TargetFigures},
    scenario::Workload,
};

/// The longest line of a comment.
const COLUMNS: usize = 88;

/// Fills in what each recommendation can lose, and its properties.
pub fn write_properties(advice: &mut Advice, points: &[TargetFigures], scenario: &Workload) {
    for best in &mut advice.recommendations {
        let point = &points[best.point];
        best.can_lose = can_lose(&best.acks, &point.topic);
        best.properties = properties(best, point, advice.question, scenario);
    }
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
        Some(1) => " Records are fsynced first, so a power cut loses none.",
        Some(_) if replicas == 1 || acks == "1" => {
            " Records are not fsynced first, so a power cut loses the newest."
        }
        Some(_) => {
            " Records are not fsynced first, so a power cut of all replicas loses the newest."
        }
        None => "",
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

fn properties(
    best: &Recommendation,
    point: &TargetFigures,
    question: Question,
    scenario: &Workload,
) -> String {
    let latency = latency_us(point);
    let verdict = match best.fit {
        Fit::Meets => "which keeps",
        Fit::Barely => "which barely keeps",
        Fit::Misses if point.valid => "which MISSES",
        Fit::Misses => "but the rate was not sustained, which MISSES",
    };
    let mut text = comment(&format!(
        "{}, acks={}: p{} of the {} latency was {} to {} at {} records/s, {verdict} the limit of \
         {}.",
        best.target,
        best.acks,
        question.percentile,
        if is_end_to_end(point) { "end-to-end" } else { "acknowledgement" },
        units::duration(latency.lowest),
        units::duration(latency.highest),
        units::whole(scenario.rate),
        units::duration(question.max_latency_ms * 1e3),
    ));
    text += &comment(&best.can_lose);
    for tie in &best.ties {
        text += &comment(&format!("A tie: {}", tie[1..].join(" ")));
    }
    let mut lines: Vec<(&str, &str)> = best
        .settings
        .iter()
        .filter_map(|it| split_setting(it.trim_start_matches("producer:")))
        .collect();
    let given = scenario.producer_property.iter().filter_map(|it| split_setting(it)).map(|it| it.0);
    let in_flight =
        (scenario.max_in_flight != 5).then_some("max.in.flight.requests.per.connection");
    for name in given.chain(in_flight).chain(["enable.idempotence"]) {
        let is_private = is_secret(name) || ClientSecurity::is_setting(name);
        if !is_private && lines.iter().all(|it| it.0 != name) {
            lines.extend(point.client.get(name).map(|value| (name, value.as_str())));
        }
    }
    for (name, value) in lines {
        text += &format!("{}\n", escape_controls(&format!("{name}={value}")));
    }
    text.replace('\u{b5}', "u")
}
