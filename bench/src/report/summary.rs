//! A run in one line, for a terminal or a log.

use millrace_base::text::escape_controls;

use super::{
    advice, application, backlog, events, faults, floor, host, points::Series,
    target_view::TargetView, trend,
};
use crate::{
    result::{DRIVER_BOUND, KNEE_RULE, Knee, Latency, RunResult},
    units,
};

/// The line, without its end; each point of a sweep, each fault and each worker's clock has one.
pub fn render_summary(run: &RunResult) -> String {
    if run.advice.is_some() {
        return advised(run);
    }
    let mut lines = knees(run);
    if !lines.is_empty() {
        lines.push(KNEE_RULE.to_owned());
    } else if run.targets.iter().any(|it| it.point.is_some()) {
        lines.extend(TargetView::all(&[run]).iter().map(target));
    } else {
        lines.push(line(run));
    }
    lines.splice(..0, events::lines(&TargetView::all(&[run])));
    lines.extend(TargetView::all(&[run]).iter().flat_map(faults::lines));
    lines.extend(TargetView::all(&[run]).iter().flat_map(backlog::lines));
    lines.extend(application::sentences(&TargetView::all(&[run])));
    lines.extend(clocks(run).map(|(name, value)| format!("{name}: {value}")));
    lines.extend(run.cut_short.iter().map(|it| format!("cut short: {it}")));
    // It may end up in files that know no other spaces than plain ones.
    let plain = |line: &String| escape_controls(line).replace('\u{a0}', " ");
    lines.iter().map(plain).collect::<Vec<_>>().join("\n")
}

/// The findings of an exploration as comments, and each `producer.properties`.
fn advised(run: &RunResult) -> String {
    let all = Series::all(&[run]);
    let mut lines: Vec<String> =
        run.cut_short.iter().map(|it| format!("# cut short: {it}")).collect();
    for own in advice::winners(&all).chunk_by(|one, next| one.best.target == next.best.target) {
        lines.push(format!("# {}", own[0].claim().concat()));
        lines.extend(own[0].findings().iter().map(|(title, text)| format!("# {title}. {text}")));
        for winner in own {
            lines.push(String::new());
            lines.extend(winner.best.properties.lines().map(str::to_owned));
        }
        lines.push(String::new());
    }
    let plain = |line: &String| escape_controls(line).replace('\u{a0}', " ");
    lines.iter().map(plain).collect::<Vec<_>>().join("\n")
}

/// What a search found, a sentence for each target.
pub(crate) fn knees(run: &RunResult) -> Vec<String> {
    let Some(goal) = run.manifest.goal else { return Vec::new() };
    let sentence = |knee: &Knee| {
        let rate = knee.records_per_s.map(|rate| format!("up to {} records/s", units::whole(rate)));
        let spread =
            knee.spread_percent.map(|it| format!(" ({} searches, {it:.0} % apart)", goal.searches));
        format!(
            "{} keeps p{} under {} {}{}. Limiting factor: {}.",
            knee.name,
            goal.percentile,
            units::duration(goal.max_latency_ms * 1e3),
            rate.as_deref().unwrap_or("at no rate that yields enough records for this percentile"),
            spread.unwrap_or_default(),
            knee.limit,
        )
    };
    run.knees.iter().map(sentence).collect()
}

/// Each worker's clock, and how it stood.
pub(crate) fn clocks(run: &RunResult) -> impl Iterator<Item = (String, String)> {
    run.manifest.clocks.iter().map(|clock| {
        let [offset, error] = [clock.offset_us, clock.error_us].map(units::duration);
        (format!("clock of {}", clock.worker), format!("offset {offset}, error at most {error}"))
    })
}

fn line(run: &RunResult) -> String {
    let views = TargetView::all(&[run]);
    let floor =
        run.fsync_floor.as_ref().map(|it| floor::NAME.to_owned() + &figures(&it.latency_us));
    let targets: Vec<String> = views.iter().map(target).chain(floor).collect();
    let whole = !run.valid && run.targets.iter().all(|it| it.valid);
    let reason = run.invalid_reason.as_deref().unwrap_or("no reason given");
    let verdict = if whole { format!("INVALID, {reason}: ") } else { String::new() };
    format!("{}: {verdict}{}", run.scenario, targets.join("; "))
}

/// The main percentiles, each after a space.
fn figures(latency: &Latency) -> String {
    let Latency { p50, p99, p99_9, max, .. } = *latency;
    let text = |(name, value)| format!(" {name} {}", units::or_missing(value, units::duration));
    [("p50", p50), ("p99", p99), ("p99.9", p99_9), ("max", max)].map(text).concat()
}

fn target(view: &TargetView<'_>) -> String {
    let target = view.target;
    let mut text = if target.has_backlog() {
        format!("{} {}", view.name, backlog::phrase(|figure| target.backlog_median(figure)))
    } else {
        writes(view)
    };
    if let Some(trend) = trend::of(target) {
        text += &format!(" (trend: {trend})");
    }
    if !target.valid {
        text += &format!(" (INVALID: {})", view.invalid().unwrap_or_default());
    }
    text
}

fn writes(view: &TargetView<'_>) -> String {
    let target = view.target;
    let mut text =
        format!("{} {} records/s", view.name, units::whole(target.throughput_records_per_s));
    if target.has_application() {
        return text + &application::phrase(target);
    }
    text += ", ack";
    text += &figures(&target.ack_latency_us);
    let end_to_end = target.end_to_end_latency_us.as_ref().and_then(|it| it.p99);
    if let Some(p99) = end_to_end {
        text += &format!(", end to end p99 {}", units::duration(p99));
    }
    if let (Some(rate), Some(latency)) = (target.commits_per_s, &target.commit_latency_us) {
        text += &format!(", {} commits/s, commit{}", units::number(rate), figures(latency));
    }
    if let Some(us) = target.broker_cpu_us_per_record {
        text += &format!(", {} CPU per record", units::duration(us));
    }
    if let Some(bytes) = target.capacity.and_then(|it| it.disk_bytes_per_acknowledged_byte) {
        text += &format!(", {bytes:.2} disk bytes per byte");
    }
    if let Some(ratio) = floor::ratio(view) {
        text += &format!(", p99 at {} times the {}", units::number(ratio), floor::NAME);
    }
    if let Some(throttling) = target.throttling {
        text += &format!(" ({throttling})");
    }
    if let Some(capacity) = target.capacity {
        return format!("{text} (limited by {})", capacity.bottleneck_phrase());
    }
    if target.note.contains(DRIVER_BOUND) {
        text += &format!(" (limited by {DRIVER_BOUND})");
    }
    if let Some(blame) = host::blame(target) {
        text += &format!(" ({blame})");
    }
    text
}
