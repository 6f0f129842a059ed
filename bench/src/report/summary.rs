//! A run in a few lines, for a terminal or a log.

use millrace_base::text::escape_controls;

use super::{
    advice, application, backlog, events, faults, floor, points::Series, shown::shown,
    target_view::TargetView, versus::Table,
};
use crate::{
    conclusion::{Conclusion, Weight},
    figure::{BROKER_CPU, COMMIT_RATE, MISHAPS, RATE, Span, Statistic},
    result::{KNEE_RULE, Latency, RunResult},
    scenario::Scenario,
    units,
};

/// The conclusion and then the figures, without the last line's end. The notices are left to
/// standard error.
pub fn render_summary(run: &RunResult) -> String {
    let mut lines = Conclusion::of(run).lines(Weight::Remark);
    let run = &shown(run);
    if run.advice.is_some() {
        lines.iter_mut().for_each(|it| it.insert_str(0, "# "));
        lines.extend(advised(run));
    } else {
        lines[0].insert_str(0, &format!("{}: ", run.scenario));
        let tables = Table::of_bests(run);
        // The many short loads of `bench fair` would push its answer off the screen.
        let is_bounded =
            Scenario::parse("", &run.manifest.scenario_toml).is_ok_and(|it| it.is_bounded());
        if tables.is_empty() || !is_bounded {
            lines.extend(figure_lines(run));
        }
        lines.extend(tables.iter().flat_map(Table::lines));
        lines.extend(application::error_lines(&run.targets));
    }
    // It may end up in files that know no other spaces than plain ones.
    let plain = |line: &String| escape_controls(line).replace('\u{a0}', " ");
    lines.iter().map(plain).collect::<Vec<_>>().join("\n")
}

/// A line for each target or point, each fault and each worker's clock.
pub(crate) fn figure_lines(run: &RunResult) -> Vec<String> {
    let views = TargetView::all(&[run]);
    let mut lines = events::lines(&views);
    if run.knees.is_empty() {
        lines.extend(views.iter().map(target));
    } else {
        lines.push(KNEE_RULE.to_owned());
    }
    let floor = run.fsync_floor.iter();
    lines.extend(floor.map(|it| format!("{}:{}", floor::NAME, percentiles(&it.latency_us))));
    lines.extend(views.iter().flat_map(faults::lines));
    lines.extend(views.iter().flat_map(backlog::lines));
    lines.extend(clocks(run).map(|(name, value)| format!("{name}: {value}")));
    lines
}

/// The findings of an exploration as comments, and each `producer.properties`.
fn advised(run: &RunResult) -> Vec<String> {
    let (all, mut lines) = (Series::all(&[run]), Vec::new());
    for own in advice::winners(&all).chunk_by(|one, next| one.best.target == next.best.target) {
        lines.extend([String::new(), format!("# {}", own[0].best.target)]);
        lines.extend(own[0].findings().iter().map(|(title, text)| format!("# {title}. {text}")));
        for winner in own {
            lines.push(String::new());
            lines.extend(winner.best.properties.lines().map(str::to_owned));
        }
    }
    lines
}

/// Each worker's clock, and how it stood.
pub(crate) fn clocks(run: &RunResult) -> impl Iterator<Item = (String, String)> {
    run.manifest.clocks.iter().map(|clock| {
        let [offset, error] = [clock.offset_us, clock.error_us].map(units::duration);
        (format!("clock of {}", clock.worker), format!("offset {offset}, error at most {error}"))
    })
}

/// The main percentiles, each after a space.
fn percentiles(latency: &Latency) -> String {
    let [p50, p99, p99_9] = [50.0, 99.0, 99.9].map(Statistic::Percentile);
    let text =
        |it: Statistic| format!(" {it} {}", units::or_missing(it.of(latency), units::duration));
    [p50, p99, p99_9, Statistic::Max].map(text).concat()
}

fn target(view: &TargetView<'_>) -> String {
    let target = view.target;
    let mut text = format!("{} [{}]: ", view.label(), target.guarantee());
    if target.has_backlog() {
        text += &backlog::phrase(|figure| target.backlog_median(figure));
    } else if target.has_application() {
        text += &format!("{} {RATE}{}", RATE.text(target), application::phrase(target));
    } else {
        text += &writes(view);
    }
    // The first count is there even if it is zero, unless the records were not to be read.
    let counts = MISHAPS
        .iter()
        .enumerate()
        .filter(|(at, it)| *at == 0 && !target.has_application() || it.of(target) > Some(0.0));
    text.extend(counts.map(|(_, it)| format!(", {it} {}", it.text(target))));
    if target.note.is_empty() { text } else { format!("{text}; {}", target.note) }
}

fn writes(view: &TargetView<'_>) -> String {
    let target = view.target;
    let latency =
        |span: Span| span.of(target).map(|it| format!("{}{}", span.name(), percentiles(it)));
    let end_to_end = Span::EndToEnd.p(99.0);
    let disk = target.capacity.and_then(|it| it.disk_bytes_per_acknowledged_byte);
    let parts = [
        Some(format!("{} {RATE}", RATE.text(target))),
        latency(Span::judged(target)),
        end_to_end
            .measured(target)
            .filter(|_| target.has_acks())
            .map(|it| format!("{end_to_end} {it}")),
        COMMIT_RATE.measured(target).map(|it| format!("{it} {COMMIT_RATE}")),
        latency(Span::Commit),
        BROKER_CPU.measured(target).map(|it| format!("{BROKER_CPU} {it}")),
        disk.map(|it| format!("{it:.2} disk bytes per byte")),
        floor::ratio(view)
            .map(|it| format!("p99 at {} times the {}", units::number(it), floor::NAME)),
    ];
    Vec::from_iter(parts.into_iter().flatten()).join(", ")
}
