//! The top of a page: what was asked, and the answer.

use super::{
    advice, application, backlog, capacity, events, faults, floor, host,
    markup::{Element, element},
    sweep,
    target_view::{TargetView, durability},
    trend,
};
use crate::{
    result::{BacklogFigure, FaultKind, RunResult, TargetResult},
    units,
};

/// What was measured, whether it counts, and what came out, in a sentence.
pub(crate) fn heading(runs: &[&RunResult], views: &[TargetView<'_>]) -> Element {
    let first = runs[0];
    let mut loads: Vec<&str> = runs.iter().map(|run| run.manifest.load.as_str()).collect();
    loads.dedup();
    loads.retain(|load| !load.is_empty());
    let (kicker, claim) = if events::are_present(views) {
        ("Event report", None)
    } else if application::is_all(views) {
        ("Application report", application::claim(views))
    } else if faults::are_present(views) {
        ("Fault report", faults::claim(views))
    } else if first.advice.is_some() {
        ("Producer settings", None)
    } else if capacity::is_all(runs) {
        ("Capacity report", None)
    } else if backlog::is_all(views) {
        ("Backlog report", backlog::claim(views))
    } else {
        ("Latency report", claim(views))
    };
    let heading = element("header")
        .child(element("p").with("class", "kicker").text(kicker))
        .child(element("h1").text(title(first)))
        .children(loads.iter().map(|load| element("p").with("class", "load").text(load)))
        .children(clusters(runs).map(|it| element("p").with("class", "load").text(it)));
    let whole = runs
        .iter()
        .filter(|run| !run.valid && run.targets.iter().all(|it| it.valid || it.point.is_some()));
    let invalid = |run: &&RunResult| {
        let reason = run.invalid_reason.as_deref().unwrap_or("no reason given");
        warning("This run is invalid:", reason)
    };
    let cut = runs
        .iter()
        .filter_map(|run| Some(warning("This run was cut short:", run.cut_short.as_ref()?)));
    let missed = runs
        .iter()
        .filter(|run| run.advice.is_none())
        .flat_map(|run| run.missed_limits())
        .take(MISSES_SHOWN);
    let notices = runs
        .iter()
        .flat_map(|run| &run.notices)
        .map(|it| element("p").with("class", "soft notice").text(format!("Notice: {it}.")));
    let caveats = views.iter().flat_map(faults::caveats);
    heading
        .children(notices)
        .children(whole.map(invalid))
        .children(cut)
        .children(trend::lines(runs).iter().map(|it| warning("Trend:", it)))
        .children(missed.map(|it| warning("Limit missed:", &it)))
        .children(claim)
        .children(caveats.map(|it| element("p").with("class", "soft notice").text(it)))
}

/// The brokers and the replicas of the targets, with their names if they differ.
pub(crate) fn clusters(runs: &[&RunResult]) -> Option<String> {
    let mut all: Vec<(&str, String)> = Vec::new();
    for target in runs.iter().flat_map(|run| &run.targets) {
        let brokers = target.broker.get("brokers")?;
        let noun = if brokers == "1" { "broker" } else { "brokers" };
        let shape = format!(
            "{brokers} {noun}, replication factor {}",
            target.topic.get("replication.factor")?
        );
        let entry = (target.point.as_ref().map_or(&*target.name, |it| &it.target), shape);
        if !all.contains(&entry) {
            all.push(entry);
        }
    }
    if all.iter().all(|it| it.1 == all[0].1) {
        return all.pop().map(|it| it.1);
    }
    Some(Vec::from_iter(all.iter().map(|(name, shape)| format!("{name}: {shape}"))).join("; "))
}

/// The most missed limits above the answer. `junit.xml` has all.
const MISSES_SHOWN: usize = 6;

/// The name of the scenario, or else what the run is about.
pub(crate) fn title(run: &RunResult) -> String {
    if let Some(advice) = &run.advice {
        return advice::question(advice);
    }
    if let Some(title) = application::title(run).filter(|_| run.scenario == "custom") {
        return title;
    }
    let mut varied: Vec<String> =
        sweep::axes(run.targets.iter()).into_iter().map(|it| it.0).collect();
    let load = run.manifest.load.split(", ").next().and_then(|it| it.split(" for ").next());
    match (varied.pop(), load.filter(|it| !it.is_empty())) {
        _ if run.scenario != "custom" => run.scenario.clone(),
        _ if run.manifest.goal.is_some() => "The highest rate under a latency limit".to_owned(),
        (Some(last), _) if varied.is_empty() => format!("The effect of {last}"),
        (Some(last), _) => format!("The effect of {} and {last}", varied.join(", ")),
        (None, Some(load)) => format!("A load of {}", load.trim_start_matches("a backlog of ")),
        (None, None) => run.scenario.clone(),
    }
}

/// Targets that a sentence can hold; of more, the figures below it tell.
const CLAIMED: usize = 3;

/// The answer in one sentence, of the targets whose figures count.
fn claim(views: &[TargetView<'_>]) -> Option<Element> {
    let counted = views.iter().filter(|it| it.invalid().is_none());
    let counted: Vec<_> = counted
        .filter_map(|it| Some((it, it.target.ack_latency_us.p99.filter(|p99| p99.is_finite())?)))
        .collect();
    let mut claim = element("p").with("class", "claim").text("99 % of records were acknowledged ");
    for (at, (view, p99)) in counted.iter().enumerate() {
        let before = match at {
            0 => "within ",
            _ if at + 1 == counted.len() => " and within ",
            _ => ", within ",
        };
        let time = element("b").with("class", view.tint).text(units::duration(*p99));
        claim = claim.text(before).child(time);
        if views.len() > 1 {
            claim = claim.text(format!(" by {}", view.name));
        }
    }
    (1..=CLAIMED).contains(&counted.len()).then(|| claim.text("."))
}

fn warning(claim: &str, reason: &str) -> Element {
    let claim = element("strong").text(claim);
    element("p").with("class", "warning").child(claim).text(format!(" {reason}"))
}

/// The figures of one target that people ask for first.
pub(crate) fn card(view: &TargetView<'_>) -> Element {
    let target = view.target;
    let invalid = view.invalid();
    let class = if invalid.is_some() { " invalid" } else { "" };
    let duration = |us| units::or_missing(us, units::duration);
    let (large, meaning, facts) = match faults::longest_gaps(target)
        .split_first()
        .filter(|_| !target.has_activities())
    {
        Some(((kind, us), others)) => (
            duration(*us),
            format!("without acks after a {}", kind.name()),
            fault_facts(target, others),
        ),
        None if target.has_application() => application::card(target),
        None if target.has_backlog() => {
            let rate = backlog::median(target, BacklogFigure::BytesPerS);
            (rate, "median read rate".to_owned(), backlog::facts(target))
        }
        None => (duration(target.ack_latency_us.p99), "p99 ack latency".to_owned(), facts(view)),
    };
    let fact = |(name, value): (&str, String)| {
        element("div").child(element("dt").text(name)).child(element("dd").text(value))
    };
    let note = (!target.note.is_empty()).then(|| element("p").text(&target.note));
    element("article")
        .with("class", format!("card {}{class}", view.tint))
        .child(element("h2").text(&view.name))
        .children(view.product().map(|it| element("p").with("class", "product").text(it)))
        .children(view.runtime().map(|it| element("p").with("class", "soft").text(it)))
        .child(element("p").with("class", "soft").text(durability(target)))
        .children(invalid.map(|reason| warning("Invalid result:", reason)))
        .child(element("p").with("class", "large").text(large))
        .child(element("p").with("class", "soft").text(meaning))
        .child(element("dl").children(facts.into_iter().map(fact)))
        .children(note)
        .children(
            host::blame(target)
                .map(|it| element("p").with("class", "aside").text(format!("Here {it}."))),
        )
}

/// The gaps of the `other` kinds of faults and of the hand-backs, and the delivery check.
fn fault_facts(
    target: &TargetResult,
    others: &[(FaultKind, Option<f64>)],
) -> Vec<(&'static str, String)> {
    let duration = |value| units::or_missing(value, units::duration);
    let gap = |(kind, us): &(FaultKind, Option<f64>)| match kind {
        FaultKind::Kill => ("after a kill", duration(*us)),
        FaultKind::Pause => ("in a pause", duration(*us)),
        FaultKind::Restart => ("in a restart", duration(*us)),
    };
    let mut facts: Vec<_> = others.iter().map(gap).collect();
    facts.extend(
        faults::longest_hand_back_us(target).map(|us| ("at a hand-back", units::duration(us))),
    );
    let latency = &target.ack_latency_us;
    let percentiles = [("p50 ack", latency.p50), ("p99 ack", latency.p99), ("max", latency.max)];
    let room = percentiles.len() - facts.len();
    facts.extend(percentiles.into_iter().take(room).map(|(name, us)| (name, duration(us))));
    let delivery = &target.delivery;
    let counts = [
        ("lost", delivery.lost),
        ("duplicated", delivery.duplicated),
        ("reordered", delivery.reordered),
    ];
    facts.extend(counts.map(|(name, count)| (name, units::checked(target.checked(count)))));
    facts
}

fn facts(view: &TargetView<'_>) -> Vec<(&'static str, String)> {
    let target = view.target;
    let duration = |value| units::or_missing(value, units::duration);
    let latency = &target.ack_latency_us;
    let mut facts = vec![
        ("p50", duration(latency.p50)),
        ("p99.9", duration(latency.p99_9)),
        ("max", duration(latency.max)),
    ];
    if let Some(end_to_end) = &target.end_to_end_latency_us {
        facts.push(("p99 end-to-end", duration(end_to_end.p99)));
    }
    facts.push(("records/s", units::whole(target.throughput_records_per_s)));
    facts.push(("CPU per record", duration(target.broker_cpu_us_per_record)));
    if let Some(ratio) = floor::ratio(view) {
        facts.push(("p99 to fsync floor", format!("\u{d7} {}", units::number(ratio))));
    }
    facts
}
