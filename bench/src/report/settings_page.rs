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
    versus,
};
use crate::{
    advice::judge::{Cpu, is_end_to_end},
    conclusion::points::{Row, by_storage},
    result::{Advice, KNEE_RULE, Phase, RunResult},
    scenario::{Design, Scenario},
    units,
};

const BATCH_NOTE: &str = "Read back from the broker. A batch is sent when it is full or when \
    linger.ms has passed. If batches are far from full, a larger batch.size changes nothing.";
const PARETO_NOTE: &str = "Lower and further right is better. Large dots, and bold rows in the \
    tables, are the Pareto front: no other point of the same broker and guarantee has both higher \
    throughput and lower latency. With acks=0 the latency is end to end. The numbers are those of \
    the table.";

/// The most curves of a plot, which is the number of colours.
const CURVES_MAX: usize = TINTS.len();

fn map_note(cpu: Cpu) -> String {
    format!(
        "Each cell has the latency and the {cpu}. A stronger blue is slower, and the frame marks \
         the best settings."
    )
}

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
        let main = main.children(runs.iter().filter_map(|it| versus::top(it, all)));
        let equal = runs.iter().filter_map(|it| versus::equal_settings(it, all));
        return swept(main.children(equal), all).children(pareto);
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
    let cpu = Cpu::of_tuning(all.iter().flat_map(|it| it.points.iter().copied()));
    let maps = |figure| Maps {
        all,
        phase: Some(Phase::Screening),
        figure,
        cpu,
        chosen: winners.iter().map(cell).collect(),
    };
    let note = format!(
        "One short run for each cell, with compression.type={codec}. {} Orange misses the \
         limit or the rate. A short run can miss a rare pause, such as a garbage collection, so \
         the longer runs on the cards decide.",
        map_note(cpu)
    );
    let title = format!("p{} latency by batch.size and linger.ms", question.percentile);
    let measures = [
        Measure::latency(question.percentile, Some(Phase::Effect), limit),
        Measure::cpu(Some(Phase::Effect), cpu),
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
        .children(each_setting(EFFECTS, all, &base, &measures))
        .children(curves("The recommended settings by percentile", &views))
        .children(batches(&maps(Figure::Batches), &views))
        .children(where_it_went(&views))
}

fn swept(main: Element, all: &[Series<'_>]) -> Element {
    let bests = sweep::bests(all);
    let Some(first) = bests.first() else { return main };
    let load = Scenario::parse("", &first.view.run.manifest.scenario_toml).unwrap_or_default();
    let is_star = load.design == Design::Star;
    let cpu = Cpu::of_sweep(all.iter().flat_map(|it| it.points.iter().copied()));
    let chosen = |it: &sweep::Best<'_>| (it.side.clone(), sweep::settings(it.view.target));
    let maps =
        |figure| Maps { all, phase: None, figure, cpu, chosen: bests.iter().map(chosen).collect() };
    let (figure, measure, title, note) = match first.seeks_rate {
        true => (
            Figure::Throughput,
            Measure::throughput(None),
            "Throughput",
            format!("Each cell has the rate and the {cpu}. The frame marks the best settings."),
        ),
        false => {
            let measure = Measure::latency(99.0, None, None);
            (Figure::Latency(None), measure, "p99 latency", map_note(cpu))
        }
    };
    // A star has only a cross of each map, and all neighbours only of its first point.
    let map = maps(figure).draw(usize::MAX).filter(|_| !is_star);
    let rows = if is_star { Row::of_points(first.view.run) } else { Row::of_bests(first.view.run) };
    let measures = [measure, Measure::cpu(None, cpu)];
    let effects = by_storage(rows).into_iter().filter_map(|rows| {
        let title = format!("{EFFECTS} with {}", rows[0].storage().0.join(" or "));
        each_setting(&title, all, &sweep::settings(rows[0].first()), &measures)
    });
    let every = all.iter().flat_map(|series| {
        series.points.iter().map(|it| {
            let name =
                if all.len() > 1 { it.name.clone() } else { sweep::text(&sweep::settings(it)) };
            series.view_of(format!("{name} ({})", it.guarantee().storage()), it)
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
    let best = table(&sweep::best_rows(&bests));
    main.child(section("The best settings for each guarantee", TIE_NOTE).child(best))
        .children(
            map.map(|it| section(&format!("{title} by batch.size and linger.ms"), &note).child(it)),
        )
        .children(effects)
        .children(curves(subject, &views))
        .children(batches(&maps(Figure::Batches), &views).filter(|_| !is_star))
        .children(where_it_went(&views))
}

const EFFECTS: &str = "What each setting does";

const TIE_NOTE: &str = "Points tie if their repetitions overlap or their medians are within 5 %, \
    and the lower p50 then decides. With fewer than three repetitions, a larger difference may \
    still be noise. With acks=0 a point is judged end to end, because nothing is acknowledged.";

fn each_setting(
    title: &str,
    all: &[Series<'_>],
    base: &Settings,
    measures: &[Measure],
) -> Option<Element> {
    let rows = effects::rows(all, base, measures);
    let note = format!(
        "One setting changes, and the others stay at {}. A dot is the median, and its bar spans \
         the repetitions, or the seconds of a single run at maximum throughput. A hollow dot is \
         invalid or has other settings. A dashed line is a limit.",
        sweep::text(base)
    );
    (!rows.is_empty() && !base.is_empty()).then(|| section(title, &note).children(rows))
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
