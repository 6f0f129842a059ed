//! The page: what matters first, then why, then everything.

use super::{
    answer,
    chart::{self, Size, figure, half},
    entrant::Entrant,
    figures, heat, manifest,
    markup::{Element, element},
    percentiles,
    points::{self, Series},
    repetitions, stages, summary, timeline, units,
};
use crate::result::{KNEE_RULE, Latency, RunResult, TargetResult};

const STYLE: &str = include_str!("style.css");

/// Forbids all that a browser would load or run, should a result ever hold such a thing.
const NOTHING_FROM_OUTSIDE: &str = "default-src 'none'; style-src 'unsafe-inline'";

/// One page about these runs. Those of one scenario stand side by side; each scenario has a part of
/// its own.
pub fn html(runs: &[RunResult]) -> String {
    let mut parts: Vec<Vec<&RunResult>> = Vec::new();
    for run in runs {
        match parts.iter_mut().find(|part| part[0].scenario == run.scenario) {
            Some(part) => part.push(run),
            None => parts.push(vec![run]),
        }
    }
    let names: Vec<&str> = parts.iter().map(|part| part[0].scenario.as_str()).collect();
    let meta = |name, content| element("meta").with("name", name).with("content", content);
    let policy = element("meta").with("http-equiv", "Content-Security-Policy");
    let head = element("head")
        .child(element("meta").with("charset", "utf-8"))
        .child(policy.with("content", NOTHING_FROM_OUTSIDE))
        .child(meta("viewport", "width=device-width, initial-scale=1"))
        .child(meta("color-scheme", "light dark"))
        .child(element("title").text(format!("{}: latency report", names.join(", "))))
        .child(element("style").style_sheet(STYLE));
    let closing = element("footer").text(
        "Latency counts from the instant a record was due, so that a stall is charged to all that \
         it held up. Made by millrace bench.",
    );
    let body = element("body").children(parts.iter().map(|part| scenario(part))).child(closing);
    format!("<!DOCTYPE html>\n{}\n", element("html").with("lang", "en").child(head).child(body))
}

fn scenario(runs: &[&RunResult]) -> Element {
    if runs.iter().flat_map(|run| &run.targets).any(|it| it.point.is_some()) {
        return sweep(runs);
    }
    let entrants = Entrant::all(runs);
    element("main")
        .child(answer::heading(runs, &entrants))
        .child(element("div").with("class", "cards").children(entrants.iter().map(answer::card)))
        .children(distribution(&entrants))
        .children(over_time(&entrants))
        .children(where_it_went(&entrants))
        .children(each_second(&entrants))
        .children(noise(&entrants))
        .child(section("All figures", FIGURES_NOTE).child(figures::tables(&entrants)))
        .child(measured(runs, &entrants))
}

fn sweep(runs: &[&RunResult]) -> Element {
    let series = Series::all(runs);
    let entrants: Vec<_> = series.iter().map(|it| it.entrant.clone()).collect();
    let knees = runs.iter().flat_map(|run| summary::knees(run));
    let is_search = runs.iter().any(|run| run.manifest.goal.is_some());
    element("main")
        .child(answer::heading(runs, &[]))
        .children(knees.map(|it| element("p").with("class", "claim").text(it)))
        .children(is_search.then(|| element("p").with("class", "load").text(KNEE_RULE)))
        .child(section("Throughput against latency", PARETO_NOTE).child(points::pareto(&series)))
        .child(section("All points", FIGURES_NOTE).children(series.iter().map(points::table)))
        .child(measured(runs, &entrants))
}

const PARETO_NOTE: &str = "Lower and further right is better. Large, and bold in the tables: the \
                           points that no other of the same broker beats in both.";

const FIGURES_NOTE: &str = "A dash stands for what was not measured, and for a percentile beyond \
                            which fewer than ten records lie.";

fn section(title: &str, note: &str) -> Element {
    let section = element("section").child(element("h2").text(title));
    if note.is_empty() { section } else { section.child(element("p").text(note)) }
}

/// Where a target has a latency, if it has it.
type Pick = for<'t> fn(&'t TargetResult) -> Option<&'t Latency>;

fn distribution(entrants: &[Entrant<'_>]) -> Option<Element> {
    if entrants.iter().all(|it| it.target.ack_latency_us.curve.is_empty()) {
        return None;
    }
    let ack: Pick = |it| Some(&it.ack_latency_us);
    // Beside the wide one's lines there is room for their names.
    let key = element("div").with("class", "narrow").child(p99s(entrants, ack));
    let plot = figure(Some(key), |size| percentiles::plot(entrants, |it| ack(it.target), size));
    let mut pair = element("div").with("class", "pair");
    if entrants.iter().any(|it| it.target.end_to_end_latency_us.is_some()) {
        let until = "until the record was with a consumer";
        let pick: Pick = |it| it.end_to_end_latency_us.as_ref();
        pair = pair.child(half_plot("End to end", until, entrants, pick));
    }
    let seen = "as tools see it that forget what waited";
    let pick: Pick = |it| Some(&it.service_latency_us);
    let pair = pair.child(half_plot("Counted from sending", seen, entrants, pick));
    Some(section("Time to acknowledgement", DISTRIBUTION_NOTE).child(plot).child(pair))
}

fn half_plot(title: &str, note: &str, entrants: &[Entrant<'_>], pick: Pick) -> Element {
    let plot = percentiles::plot(entrants, |it| pick(it.target), Size::Narrow);
    half(title, note, p99s(entrants, pick), plot)
}

/// The key of a plot, with the percentile that people ask for first.
fn p99s(entrants: &[Entrant<'_>], pick: Pick) -> Element {
    let said = |p99| format!("p99 {}", units::duration(p99));
    chart::key(entrants, |it| pick(it.target)?.p99.map(said))
}

const DISTRIBUTION_NOTE: &str = "Each step to the right is ten times as rare. Dotted: fewer than \
                                 ten records lie beyond.";

const TIME_NOTE: &str = "Shaded: the warm-up, which no other figure includes. Repetitions follow \
                         one another.";

fn over_time(entrants: &[Entrant<'_>]) -> Option<Element> {
    let maps = entrants.iter().filter(|it| !it.target.ack_heat_map.columns.is_empty());
    let draw =
        |it: &Entrant<'_>| figure(Some(chart::name(it)), |size| heat::map(it, entrants, size));
    let maps: Vec<Element> = maps.map(draw).collect();
    let section = || section("Latency over time", TIME_NOTE).child(heat::key());
    (!maps.is_empty()).then(|| section().children(maps))
}

fn where_it_went(entrants: &[Entrant<'_>]) -> Option<Element> {
    let steps = stages::steps(entrants);
    let note = "The mean way of a record; each step begins where the one before ended.";
    let pair = || element("div").with("class", "pair");
    (!steps.is_empty()).then(|| section("Where the time went", note).child(pair().children(steps)))
}

fn each_second(entrants: &[Entrant<'_>]) -> Option<Element> {
    let panels = timeline::panels(entrants);
    let pair = || element("div").with("class", "pair");
    (!panels.is_empty()).then(|| section("Second by second", "").child(pair().children(panels)))
}

fn noise(entrants: &[Entrant<'_>]) -> Option<Element> {
    let note = "p99 of each repetition. A difference between two brokers that is no larger than \
                that of one from itself says nothing. On the right: the largest over the smallest.";
    let plot = || figure(None, |size| repetitions::dots(entrants, size));
    repetitions::are_told(entrants).then(|| {
        section("How far each is from itself", note)
            .child(plot())
            .children(figures::estimates(entrants))
    })
}

fn measured(runs: &[&RunResult], entrants: &[Entrant<'_>]) -> Element {
    let several = runs.len() > 1;
    let run =
        |(at, run): (usize, &&RunResult)| manifest::of(run, several.then_some(at + 1), entrants);
    section("How it was measured", "").children(runs.iter().enumerate().map(run))
}
