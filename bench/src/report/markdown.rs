//! A result as Markdown, for a pull request or the summary of a CI job.

use millrace_base::text::escape_controls;

use super::{
    advice, answer, application, backlog, capacity, events, faults,
    points::{POOLED, Series},
    preheat,
    shown::shown,
    summary, sweep,
    target_view::TargetView,
    versus::{self, Table},
};
use crate::{
    conclusion::{Conclusion, Sentence},
    figure::{BROKER_CPU, DUPLICATED, LOST, RATE, Span},
    result::RunResult,
};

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

fn sentence(sentence: &Sentence) -> String {
    let part = |(text, side): &(String, Option<String>)| match side {
        Some(_) => format!("**{}**", plain(text)),
        None => plain(text),
    };
    sentence.parts.iter().map(part).collect()
}

fn figures(views: &[TargetView<'_>]) -> Vec<Vec<String>> {
    let [ack, end_to_end] = [Span::Ack, Span::EndToEnd];
    let mut figures = vec![RATE, ack.p(50.0), ack.p(99.0), ack.p(99.9)];
    figures.extend([end_to_end.p(50.0), end_to_end.p(99.0), BROKER_CPU]);
    figures.retain(|figure| views.iter().any(|it| figure.of(it.target).is_some()));
    figures.extend([LOST, DUPLICATED]);
    let row = |view: &TargetView<'_>| {
        [view.label(), view.target.guarantee().to_string()]
            .into_iter()
            .chain(figures.iter().map(|it| it.text(view.target)))
            .collect()
    };
    let titles = ["Target", "Guarantee"]
        .map(str::to_owned)
        .into_iter()
        .chain(figures.iter().map(ToString::to_string));
    [titles.collect()].into_iter().chain(views.iter().map(row)).collect()
}

fn advised(all: &[Series<'_>], blocks: &mut Vec<String>) {
    let winners = advice::winners(all);
    if winners.is_empty() {
        return;
    }
    for own in winners.chunk_by(|one, next| one.best.target == next.best.target) {
        blocks.push(format!("### {}", plain(&own[0].best.target)));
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

fn swept(run: &RunResult, all: &[Series<'_>]) -> Vec<String> {
    let part = |level: &str, it: &Table<'_>| {
        [format!("{level} {}", plain(&it.title)), plain(&it.meaning), table(&it.cells)]
    };
    let mut blocks = Vec::from_iter(Table::of_bests(run).iter().flat_map(|it| part("###", it)));
    if !blocks.is_empty() {
        blocks.extend([plain(versus::METHOD), "### At equal settings".to_owned()]);
        blocks.extend(Table::of_points(run).iter().flat_map(|it| part("####", it)));
    }
    blocks.push("### The best settings for each guarantee".to_owned());
    blocks.push(table(&sweep::best_rows(&sweep::bests(all))));
    blocks
}

fn blocks(run: &RunResult) -> Vec<String> {
    let conclusion = Conclusion::of(run);
    let run = &shown(run);
    let (views, all) = (TargetView::all(&[run]), Series::all(&[run]));
    let title = format!("{}: {}", answer::title(run), conclusion.question);
    let mut blocks = vec![format!("## {}", plain(&title))];
    blocks.extend(conclusion.answer.iter().map(sentence));
    blocks.extend(
        conclusion.caveats.iter().map(|it| format!("**{}:** {}", it.title, plain(&it.text))),
    );
    blocks.push(plain(&run.manifest.load));
    blocks.extend(answer::clusters(&[run]).map(|it| plain(&it)));
    if let Some(found) = &run.advice {
        advised(&all, &mut blocks);
        blocks.push(plain(&advice::rule(found)));
        return blocks;
    }
    if application::is_all(&views) {
        blocks.push(indented(summary::figure_lines(run).iter().map(String::as_str)));
        blocks.push(table(&application::rows(&application::Series::all(&views))));
        for it in application::tables(&views) {
            blocks.extend([format!("### {}", it.title), table(&it.rows)]);
        }
        return blocks;
    }
    if capacity::is_all(&[run]) {
        blocks.push(table(&capacity::rows(&views)));
        return blocks;
    }
    if run.manifest.goal.is_none() && run.targets.iter().any(|it| it.point.is_some()) {
        blocks.extend(swept(run, &all));
    }
    if events::are_present(&views) {
        blocks.push(indented(events::sketch(&views).iter().map(String::as_str)));
        blocks.push(table(&events::cells(&views)));
    }
    if run.targets.iter().any(|it| it.point.is_some() && it.repetitions.len() > 1) {
        blocks.push(POOLED.to_owned());
    }
    blocks.push(if backlog::is_all(&views) {
        indented(summary::figure_lines(run).iter().map(String::as_str))
    } else {
        table(&figures(&views))
    });
    blocks.extend(views.iter().flat_map(faults::lines).map(|it| format!("- {}", plain(&it))));
    blocks
}

/// A section for each run, with its answer and its main figures.
pub fn render_markdown(runs: &[RunResult]) -> String {
    let of_run = |run| blocks(run).into_iter().chain(preheat::rows(run).map(|it| table(&it)));
    let blocks: Vec<String> = runs.iter().flat_map(of_run).filter(|it| !it.is_empty()).collect();
    blocks.join("\n\n") + "\n"
}
