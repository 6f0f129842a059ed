//! The page of a sweep or an exploration: the answer first, and then what each setting does.

use super::{
    advice::{self, Winner},
    answer,
    chart::{figure, section, table},
    effects::{self, Measure},
    grid::{Figure, Maps},
    host,
    markup::{Element, element},
    percentiles::{self, Curve},
    points::{self, Series},
    stages,
    sweep::{self, Settings},
    target_view::{TINTS, TargetView},
};
use crate::{
    advice::judge::{acks_of, is_end_to_end},
    result::{Advice, KNEE_RULE, Phase, RunResult},
    units,
};

const MAP_NOTE: &str = "Each cell has the latency and the CPU time per record. A stronger blue is \
    slower, and the frame marks the best settings.";
const BATCH_NOTE: &str = "Read back from the broker. A batch is sent when it is full or when \
    linger.ms has passed. If batches are far from full, a larger batch.size changes nothing.";
const PARETO_NOTE: &str = "Lower and further right is better. Large dots, and bold rows in the \
    tables, are the Pareto front: no other point of the same broker and acks has both higher \
    throughput and lower latency. The numbers are those of the table.";

/// The most curves of a plot, which is the number of colours.
const CURVES_MAX: usize = TINTS.len();

/// The page up to its tables.
pub(crate) fn top(runs: &[&RunResult], all: &[Series<'_>]) -> Element {
    let main = element("main")
        .child(answer::heading(runs, &Vec::from_iter(all.iter().map(|it| it.view.clone()))));
    if let Some(advice) = runs.iter().find_map(|it| it.advice.as_ref()) {
        return exploration(main, all, advice);
    }
    let is_search = runs.iter().any(|run| run.manifest.goal.is_some());
    let pareto = points::rates_differ(all)
        .then(|| section("Throughput against latency", PARETO_NOTE).child(points::pareto(all)));
    if !is_search {
        return swept(main, all).children(pareto);
    }
    main.child(element("p").with("class", "load").text(KNEE_RULE)).children(pareto)
}

fn exploration(main: Element, all: &[Series<'_>], advice: &Advice) -> Element {
    let (winners, question) = (advice::winners(all), advice.question);
    let (limit, base) = (Some(question.max_latency_ms * 1e3), sweep::parsed(&advice.base));
    let screened_codec = all
        .iter()
        .flat_map(|it| it.points.first())
        .map(|it| sweep::settings(it))
        .next()
        .unwrap_or_default();
    let codec = sweep::value(&screened_codec, sweep::CODEC).unwrap_or_default();
    let cell = |it: &Winner<'_, '_>| {
        (it.series.view.name.clone(), effects::changed(&it.settings(), sweep::CODEC, codec))
    };
    let maps = |figure| Maps {
        all,
        phase: Some(Phase::Screening),
        figure,
        chosen: winners.iter().map(cell).collect(),
    };
    let note = format!(
        "One short run for each cell, with compression.type={codec}. {MAP_NOTE} Orange misses the \
         limit or the rate. A short run can miss a rare pause, such as a garbage collection, so \
         the longer runs on the cards decide."
    );
    let title = format!("p{} latency by batch.size and linger.ms", question.percentile);
    let measures = [
        Measure::latency(question.percentile, Some(Phase::Effect), limit),
        Measure::cpu(Some(Phase::Effect)),
        Measure::throughput(Some(Phase::Maximum)),
    ];
    let views: Vec<_> = winners.iter().map(Winner::view).collect();
    main.children((all.len() > 1).then(|| table(&advice::rows(&winners))))
        .children(advice::answers(&winners))
        .child(element("p").with("class", "soft method").text(advice::rule(advice)))
        .children(
            maps(Figure::Latency(limit))
                .draw(usize::MAX)
                .map(|it| section(&title, &note).child(it)),
        )
        .children(each_setting(all, &base, &measures))
        .children(curves("The recommended settings by percentile", &views))
        .children(batches(&maps(Figure::Batches), &views))
        .children(where_it_went(&views))
}

fn swept(main: Element, all: &[Series<'_>]) -> Element {
    let bests = sweep::bests(all);
    let Some(first) = bests.first() else { return main };
    let (base, has_choices) = (sweep::settings(first.view.target), !first.choices.is_empty());
    let safest = bests.iter().filter(|it| acks_of(it.view.target) == acks_of(first.view.target));
    let chosen = |it: &sweep::Best<'_>| {
        let series = all.iter().find(|series| {
            series.points.iter().any(|point| std::ptr::eq(*point, it.view.target))
        })?;
        Some((series.view.name.clone(), sweep::settings(it.view.target)))
    };
    let maps = |figure| Maps {
        all,
        phase: None,
        figure,
        chosen: bests.iter().filter_map(chosen).collect(),
    };
    let (figure, measure, title, note) = match first.seeks_rate {
        true => (
            Figure::Throughput,
            Measure::throughput(None),
            "Throughput",
            "A stronger blue is faster, and the frame marks the best settings.",
        ),
        false => {
            (Figure::Latency(None), Measure::latency(99.0, None, None), "p99 latency", MAP_NOTE)
        }
    };
    let every = all.iter().flat_map(|series| {
        series.points.iter().map(|it| {
            series.view_of(
                if all.len() > 1 { it.name.clone() } else { sweep::text(&sweep::settings(it)) },
                it,
            )
        })
    });
    let mut views: Vec<_> = every.collect();
    let mut subject = "Latency by percentile";
    if views.len() > CURVES_MAX {
        (views, subject) = (
            bests.iter().map(|it| it.view.clone()).take(CURVES_MAX).collect(),
            "The best points by percentile",
        );
    }
    main.children(safest.filter(|_| has_choices).take(3).map(best_claim))
        .child(table(&sweep::best_rows(&bests)))
        .child(element("p").with("class", "soft method").text(TIE_NOTE))
        .children(
            maps(figure)
                .draw(usize::MAX)
                .map(|it| section(&format!("{title} by batch.size and linger.ms"), note).child(it)),
        )
        .children(each_setting(all, &base, &[measure, Measure::cpu(None)]))
        .children(curves(subject, &views))
        .children(batches(&maps(Figure::Batches), &views))
        .children(where_it_went(&views))
}

fn best_claim(best: &sweep::Best<'_>) -> Element {
    let ties = if best.ties.is_empty() {
        String::new()
    } else {
        format!(", in a tie with {} more", best.ties.len())
    };
    let choices = element("b").with("class", best.view.tint).text(sweep::text(&best.choices));
    let claim = element("p")
        .with("class", "claim")
        .text(format!("For {}, the best settings are ", best.view.name));
    claim.child(choices).text(format!(": {}{ties}.", best.figure()))
}

const TIE_NOTE: &str = "Points tie if their repetitions overlap or their medians are within 5 %. \
    With fewer than three repetitions, a larger difference may still be noise. With acks=0 a point \
    is judged end to end, because nothing is acknowledged.";

fn each_setting(all: &[Series<'_>], base: &Settings, measures: &[Measure]) -> Option<Element> {
    let rows = effects::rows(all, base, measures);
    let note = format!(
        "One setting changes, and the others stay at {}. A dot is the median, and its bar spans \
         the repetitions, or the seconds of a single run at maximum throughput. A hollow dot is \
         invalid or has other settings. A dashed line is a limit.",
        sweep::text(base)
    );
    (!rows.is_empty() && !base.is_empty())
        .then(|| section("What each setting does", &note).children(rows))
}

fn curves<'r>(title: &str, views: &[TargetView<'r>]) -> Option<Element> {
    let curve = |(view, tint): (&TargetView<'r>, &'static str)| {
        let end_to_end =
            view.target.end_to_end_latency_us.as_ref().filter(|_| is_end_to_end(view.target));
        let name =
            format!("{}{}", view.name, if end_to_end.is_some() { " end-to-end" } else { "" });
        let latency = end_to_end.unwrap_or(&view.target.ack_latency_us);
        (!latency.curve.is_empty()).then_some(Curve {
            name,
            tint,
            is_valid: view.target.valid,
            latency,
        })
    };
    let curves: Vec<_> = views.iter().zip(TINTS.into_iter().cycle()).filter_map(curve).collect();
    let key = percentiles::key(&curves).only_on_a_phone();
    let plot = || figure(Some(key), |size| percentiles::plot("Latency", &curves, size));
    (!curves.is_empty()).then(|| section(title, percentiles::NOTE).child(plot()))
}

fn batches(maps: &Maps<'_, '_>, views: &[TargetView<'_>]) -> Option<Element> {
    let row = |view: &TargetView<'_>| {
        let it = view.target.stored_batches.as_ref()?;
        let ratio = format!("{:.0}\u{a0}%", it.stored_ratio * 100.0);
        Some(vec![
            view.name.clone(),
            units::number(it.records),
            units::bytes(it.bytes),
            it.codec.clone(),
            ratio,
        ])
    };
    let titles = ["For", "Records per batch", "Stored size", "Codec", "Stored share of the bytes"];
    let rows: Vec<_> = std::iter::once(titles.map(str::to_owned).to_vec())
        .chain(views.iter().filter_map(row))
        .collect();
    let most = if maps.all.len() == 1 { 3 } else { 1 };
    (rows.len() > 1).then(|| {
        section("The batch sizes that were reached", BATCH_NOTE)
            .children(maps.draw(most))
            .child(table(&rows))
    })
}

/// The stages of the latency, and the host's part in it.
pub(crate) fn where_it_went(views: &[TargetView<'_>]) -> Option<Element> {
    let steps = stages::steps(views);
    let note = "The mean time that a record spends in each stage. Each stage starts where the \
                previous one ends.";
    let verdict = |it: &TargetView<'_>| {
        Some(
            element("li")
                .child(element("b").text(&it.name))
                .text(format!(": {}", host::verdict(it.target)?)),
        )
    };
    let hosts = element("ul").with("class", "hosts").children(views.iter().filter_map(verdict));
    let pair = || element("div").with("class", "pair");
    (!steps.is_empty())
        .then(|| section("Where the time went", note).child(pair().children(steps)).child(hosts))
}
