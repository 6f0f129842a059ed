//! The answers of searches: for producer settings, and for the highest rate under a latency limit.

use super::sentence::Sentence;
use crate::{
    advice::{client_name, judge::latency_us},
    result::{Advice, Fit, Knee, Recommendation, RunResult, TargetResult},
    scenario::setting_name,
    units,
};

const BUFFER: &str = "buffer.memory";

/// The advice for the safest `acks` of each target.
pub(super) fn answer(run: &RunResult) -> Vec<Sentence> {
    let Some(advice) = &run.advice else { return Vec::new() };
    advice.safest().filter_map(|best| claim(run, advice, best)).collect()
}

/// The recommended settings other than `acks`.
fn choices(run: &RunResult, best: &Recommendation, point: &TargetResult) -> String {
    let pairs = best.settings.iter().filter_map(|it| it.split_once('='));
    let mut choices = Vec::from_iter(pairs.map(|(name, value)| (setting_name(name), value)));
    choices.retain(|it| it.0 != "acks");
    let present = best.present_point.and_then(|at| run.targets.get(at)?.client.get(BUFFER));
    let raised = point.client.get(BUFFER).filter(|it| present.is_some_and(|old| old != *it));
    if let Some(bytes) = raised.filter(|_| choices.iter().all(|it| it.0 != BUFFER)) {
        choices.push((BUFFER.to_owned(), bytes));
    }
    Vec::from_iter(choices.iter().map(|(name, value)| format!("{name}={value}"))).join(", ")
}

fn claim(run: &RunResult, advice: &Advice, best: &Recommendation) -> Option<Sentence> {
    let point = run.targets.get(best.point)?;
    let client = advice.client.as_deref().map(|it| format!("{} and ", client_name(it)));
    let start = format!("On {} with {}acks={}", best.target, client.unwrap_or_default(), best.acks);
    let latency = latency_us(point);
    let [median, worst] = [latency.median, latency.highest].map(units::duration);
    let verb = match (best.fit, best.is_present(), &best.unconfirmed_reason) {
        (Fit::Misses, ..) => "no settings kept the limit. The closest are",
        (_, true, _) => "keep your batching,",
        (_, false, Some(_)) => "try",
        (_, false, None) => "use",
    };
    let end = match (best.fit, &best.miss_reason, &best.unconfirmed_reason) {
        (Fit::Misses, Some(reason), _) => format!(", but {reason}"),
        (Fit::Misses, ..) if worst != median => format!(", and {worst} in the worst run"),
        (Fit::Meets | Fit::Barely, _, Some(reason)) => {
            format!(". This is not confirmed, because {reason}")
        }
        (Fit::Barely, ..) => ", with little room to spare".to_owned(),
        _ => String::new(),
    };
    let sentence = Sentence::new(format!("{start}, {verb} "));
    let result = format!(": p{} is {median}{end}", advice.question.percentile);
    Some(sentence.stress(&best.target, choices(run, best, point)).text(result))
}

/// What a search for the rate found, a sentence for each target.
pub(super) fn knees(run: &RunResult) -> Vec<Sentence> {
    let Some(goal) = run.manifest.goal else { return Vec::new() };
    let sentence = |knee: &Knee| {
        let bound = units::duration(goal.max_latency_ms * 1e3);
        let start =
            Sentence::new(format!("{} keeps p{} under {bound} ", knee.name, goal.percentile));
        let found = match knee.records_per_s.map(units::whole) {
            Some(rate) => start.text("up to ").stress(&knee.name, rate + " records/s"),
            None => start.text("at no rate that yields enough records for this percentile"),
        };
        let spread =
            knee.spread_percent.map(|it| format!(" ({} searches, {it:.0} % apart)", goal.searches));
        found.text(format!("{}. Limiting factor: {}", spread.unwrap_or_default(), knee.limit))
    };
    run.knees.iter().map(sentence).collect()
}
