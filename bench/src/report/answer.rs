//! The top of a page: what was asked, and the answer.

use super::{
    application, backlog, floor,
    markup::{Element, element},
    sweep,
    target_view::TargetView,
};
use crate::{
    advice::judge::target_of,
    conclusion::{Caveat, Conclusion, Kind, Sentence, Weight, unequal_guarantees},
    figure::{BROKER_CPU, COMMIT_RATE, Figure, GAP, LOST, MISHAPS, RATE, READ_RATE, Span},
    result::RunResult,
    units,
};

/// The most caveats with one title on a page, other than notices. `summary.md` has all.
const ALIKE_SHOWN: usize = 6;

/// The question, and the conclusion of each run. A stressed figure has the colour of its view.
pub(crate) fn heading(runs: &[&RunResult], views: &[TargetView<'_>]) -> Element {
    let mut loads: Vec<String> = runs.iter().map(|run| run.manifest.load.clone()).collect();
    loads.dedup();
    loads.retain(|load| !load.is_empty());
    let conclusions = Vec::from_iter(runs.iter().map(|run| Conclusion::of(run)));
    let mut heading = element("header")
        .child(element("p").with("class", "kicker").text(title(runs[0])))
        .child(element("h1").text(&conclusions[0].question));
    if runs.len() > 1 {
        let views = TargetView::all(runs);
        let unequal =
            unequal_guarantees(&Vec::from_iter(views.iter().map(|it| (&*it.name, it.target))));
        heading = heading.children(unequal.map(|it| claim("", &Sentence::new(it + "."), &[])));
    }
    for (number, (run, conclusion)) in (1..).zip(runs.iter().zip(&conclusions)) {
        let label = if runs.len() > 1 { format!("({number}) ") } else { String::new() };
        let own = Vec::from_iter(views.iter().filter(|it| std::ptr::eq(it.run, *run)));
        let alike = conclusion
            .caveats
            .chunk_by(|one, next| one.title == next.title && one.weight != Weight::Notice);
        heading = heading
            .children(conclusion.answer.iter().map(|it| claim(&label, it, &own)))
            .children(alike.flat_map(|it| it.iter().take(ALIKE_SHOWN)).map(caveat));
    }
    let loads = loads.into_iter().chain(clusters(runs));
    heading.children(loads.map(|it| element("p").with("class", "load").text(it)))
}

fn claim(label: &str, sentence: &Sentence, views: &[&TargetView<'_>]) -> Element {
    let start = element("p").with("class", "claim").text(label);
    sentence.parts.iter().fold(start, |claim, (text, side)| {
        let Some(side) = side else { return claim.text(text) };
        let view = views.iter().find(|it| target_of(it.target) == side);
        claim.child(element("b").with("class", view.map_or("c0", |it| it.tint)).text(text))
    })
}

fn caveat(caveat: &Caveat) -> Element {
    match caveat.weight {
        Weight::Warning => warning(caveat.title, &caveat.text),
        _ => element("p").with("class", "soft notice").text(caveat),
    }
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

/// The name of the scenario, or else what the run is about.
pub(crate) fn title(run: &RunResult) -> String {
    if run.advice.is_some() {
        return "Producer settings".to_owned();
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

fn warning(title: &str, text: &str) -> Element {
    let title = element("strong").text(format!("{title}:"));
    element("p").with("class", "warning").child(title).text(format!(" {text}"))
}

/// The figures that people ask for first, beginning with the one that answers the question.
fn main_figures(view: &TargetView<'_>) -> Vec<Figure> {
    let (target, span) = (view.target, Span::judged(view.target));
    let (median, tail, end_to_end) = (span.p(50.0), span.p(99.0), Span::EndToEnd.p(99.0));
    let usual = [tail, median, span.p(99.9), span.max(), end_to_end, RATE, BROKER_CPU];
    let first = match Kind::of(view.run) {
        _ if target.has_application() => return application::card(target),
        _ if target.has_backlog() => return vec![READ_RATE],
        _ if span.of(target).is_none() => return vec![RATE, BROKER_CPU, LOST],
        Kind::Faults => {
            let first = if target.has_acks() { [GAP, span.max()] } else { [span.max(), median] };
            return first.into_iter().chain([tail]).chain(MISHAPS).collect();
        }
        Kind::Transactions => vec![COMMIT_RATE, Span::Commit.p(99.0)],
        Kind::Throughput | Kind::Sustainable => vec![RATE],
        Kind::Queue => vec![end_to_end],
        _ => Vec::new(),
    };
    let mishaps = MISHAPS.into_iter().filter(|it| it.of(target) > Some(0.0));
    let mut figures: Vec<Figure> = Vec::new();
    for figure in first.into_iter().chain(usual).chain(mishaps) {
        if figures.iter().all(|it| it.to_string() != figure.to_string()) {
            figures.push(figure);
        }
    }
    figures
}

/// The main figures of one target.
pub(crate) fn card(view: &TargetView<'_>) -> Element {
    let target = view.target;
    let invalid = view.invalid();
    let class = if invalid.is_some() { " invalid" } else { "" };
    let figures = main_figures(view);
    let mut facts = Vec::from_iter(figures[1..].iter().map(|it| (it.to_string(), it.text(target))));
    if target.has_backlog() {
        facts.extend(backlog::facts(target));
    }
    let ratio = floor::ratio(view).map(|it| format!("\u{d7} {}", units::number(it)));
    facts.extend(ratio.map(|it| ("p99 to fsync floor".to_owned(), it)));
    let fact = |(name, value): (String, String)| {
        element("div").child(element("dt").text(name)).child(element("dd").text(value))
    };
    element("article")
        .with("class", format!("card {}{class}", view.tint))
        .child(element("h2").text(&view.name))
        .children(view.product().map(|it| element("p").with("class", "product").text(it)))
        .children(view.runtime().map(|it| element("p").with("class", "soft").text(it)))
        .child(element("p").with("class", "soft").text(target.guarantee()))
        .children(invalid.map(|reason| warning("Invalid result", &reason)))
        .child(element("p").with("class", "large").text(figures[0].text(target)))
        .child(element("p").with("class", "soft").text(figures[0]))
        .child(element("dl").children(facts.into_iter().map(fact)))
        .children((!target.note.is_empty()).then(|| element("p").text(&target.note)))
}
