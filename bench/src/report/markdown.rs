//! A result as Markdown, for a pull request or the summary of a CI job.

use millrace_base::text::escape_controls;

use super::{
    advice, answer, application, backlog, capacity, events, faults, host, points::Series, preheat,
    summary, sweep, target_view::TargetView, trend,
};
use crate::{result::RunResult, units};

/// `text` as Markdown that shows it unchanged, on one line.
fn plain(text: &str) -> String {
    let mut out = String::new();
    for letter in escape_controls(text).replace('\u{a0}', " ").chars() {
        if "\\`*_[]<>|#&~!$@".contains(letter) {
            out.push('\\');
        }
        out.push(letter);
    }
    out
}

/// No line can end an indented block, as one could end a fenced block.
fn indented<'l>(lines: impl Iterator<Item = &'l str>) -> String {
    lines.map(|it| format!("    {}", escape_controls(it))).collect::<Vec<_>>().join("\n")
}

fn table(rows: &[Vec<String>]) -> String {
    let line = |cells: &Vec<String>| {
        format!("| {} |", cells.iter().map(|it| plain(it)).collect::<Vec<_>>().join(" | "))
    };
    let mut lines: Vec<String> = rows.iter().map(line).collect();
    lines.insert(1, format!("|{}", "---|".repeat(rows[0].len())));
    lines.join("\n")
}

fn figures(views: &[TargetView<'_>]) -> Vec<Vec<String>> {
    let row = |view: &TargetView<'_>| {
        let (target, ack) = (view.target, &view.target.ack_latency_us);
        let end_to_end = target.end_to_end_latency_us.as_ref().and_then(|it| it.p99);
        let times = [ack.p50, ack.p99, ack.p99_9, end_to_end, target.broker_cpu_us_per_record];
        let mut cells = vec![view.label(), units::whole(target.throughput_records_per_s)];
        cells.extend(times.map(|it| units::or_missing(it, units::duration)));
        let counts = [target.delivery.lost, target.delivery.duplicated];
        cells.push(counts.map(|it| units::checked(target.checked(it))).join(" / "));
        cells
    };
    let titles = [
        "Target",
        "Records/s",
        "Ack p50",
        "p99",
        "p99.9",
        "End-to-end p99",
        "Broker CPU per record",
        "Lost / duplicated",
    ];
    std::iter::once(titles.map(str::to_owned).to_vec()).chain(views.iter().map(row)).collect()
}

fn advised(all: &[Series<'_>], blocks: &mut Vec<String>) {
    let winners = advice::winners(all);
    if winners.is_empty() {
        return blocks.push("No recommendation: the run has confirmed no settings.".to_owned());
    }
    for own in winners.chunk_by(|one, next| one.best.target == next.best.target) {
        let [before, settings, after] = own[0].claim().map(|it| plain(&it));
        blocks.push(format!("{before}**{settings}**{after}"));
        let findings =
            own[0].findings().into_iter().map(|it| format!("- **{}.** {}", it.0, plain(&it.1)));
        blocks.push(findings.collect::<Vec<_>>().join("\n"));
    }
    blocks.push(table(&advice::rows(&winners)));
    for winner in &winners {
        blocks.push(format!("### {}", plain(&winner.view().name)));
        blocks.push(indented(winner.best.properties.lines()));
    }
}

fn blocks(run: &RunResult) -> Vec<String> {
    let (views, all) = (TargetView::all(&[run]), Series::all(&[run]));
    let mut blocks = vec![format!("## {}", plain(&answer::title(run))), plain(&run.manifest.load)];
    blocks.extend(answer::clusters(&[run]).map(|it| plain(&it)));
    let mut warn = |title: &str, text: &str| blocks.push(format!("**{title}:** {}", plain(text)));
    run.invalid_reason.iter().for_each(|it| warn("Invalid", it));
    run.cut_short.iter().for_each(|it| warn("Cut short", it));
    run.missed_limits().iter().for_each(|it| warn("Limit missed", it));
    run.notices.iter().for_each(|it| warn("Notice", it));
    trend::lines(&[run]).iter().for_each(|it| warn("Trend", it));
    if let busy @ 1.. = run.loads_on_a_busy_disk() {
        warn("Busy disk", &format!("The disk was not idle before {busy} of the loads."));
    }
    blocks.extend(summary::knees(run).iter().map(|it| plain(it)));
    if let Some(found) = &run.advice {
        advised(&all, &mut blocks);
        blocks.push(plain(&advice::rule(found)));
        return blocks;
    }
    if application::is_all(&views) {
        blocks.push(indented(summary::render_summary(run).lines()));
        blocks.push(table(&application::rows(&application::Series::all(&views))));
        return blocks;
    }
    if capacity::is_all(&[run]) {
        blocks.push(table(&capacity::rows(&views)));
        return blocks;
    }
    if run.manifest.goal.is_none() && run.targets.iter().any(|it| it.point.is_some()) {
        blocks.push(table(&sweep::best_rows(&sweep::bests(&all))));
    }
    if events::are_present(&views) {
        blocks.push(indented(events::sketch(&views).iter().map(String::as_str)));
        blocks.push(table(&events::cells(&views)));
    }
    blocks.push(if backlog::is_all(&views) {
        plain(&summary::render_summary(run))
    } else {
        table(&figures(&views))
    });
    for view in &views {
        let throttling = view.target.throttling.map(|it| it.to_string());
        let blame = host::blame(view.target)
            .into_iter()
            .chain(throttling)
            .map(|it| format!("{}: {it}", view.name));
        blocks.extend(
            faults::lines(view).into_iter().chain(blame).map(|it| format!("- {}", plain(&it))),
        );
    }
    blocks
}

/// A section for each run, with its answer and its main figures.
pub fn render_markdown(runs: &[RunResult]) -> String {
    let of_run = |run| blocks(run).into_iter().chain(preheat::rows(run).map(|it| table(&it)));
    let blocks: Vec<String> = runs.iter().flat_map(of_run).filter(|it| !it.is_empty()).collect();
    blocks.join("\n\n") + "\n"
}
