//! The answer of an exploration: the recommended settings beside the present ones, and what
//! `linger.ms` and compression do.

use super::{
    effects::changed,
    markup::{Element, element},
    points::Series,
    price::Price,
    sweep::{self, ACKS, BATCH, CODEC, LINGER, Settings},
    target_view::TargetView,
};
use crate::{
    advice::judge::{self, Cpu, cpu_us, latency_us},
    conclusion::host_blame,
    figure::Span,
    result::{Advice, Fit, Phase, Preference, Recommendation, TargetResult},
    units,
};

const PRICE: &str = "The price of acks=all";

/// A recommendation with its confirming point.
pub(crate) struct Winner<'w, 'r> {
    pub(crate) series: &'w Series<'r>,
    pub(crate) advice: &'r Advice,
    pub(crate) best: &'r Recommendation,
    pub(crate) point: &'r TargetResult,
}

/// Those of all targets, the safest `acks` of each first.
pub(crate) fn winners<'w, 'r>(all: &'w [Series<'r>]) -> Vec<Winner<'w, 'r>> {
    let mut winners = Vec::new();
    for series in all {
        let run = series.view.run;
        let Some(advice) = &run.advice else { continue };
        for best in &advice.recommendations {
            let is_own =
                |point: &&TargetResult| series.points.iter().any(|it| std::ptr::eq(*it, *point));
            let point = run.targets.get(best.point).filter(is_own);
            winners.extend(point.map(|point| Winner { series, advice, best, point }));
        }
    }
    winners
}

fn verdict(fit: Fit, point: &TargetResult) -> &'static str {
    match fit {
        Fit::Meets => "keeps the limit",
        Fit::Barely => "barely keeps the limit",
        Fit::Misses if point.valid => "misses the limit",
        Fit::Misses if point.throttling.is_some() => "was throttled",
        Fit::Misses => "did not sustain the rate",
    }
}

/// What the winner has, and the figure in which others can tie with it.
fn goal(advice: &Advice) -> (&'static str, &'static str) {
    match advice.question.prefer {
        Preference::Cpu => ("the least CPU time per record", "CPU time"),
        Preference::Latency => ("the lowest latency", "latency"),
        Preference::Bytes => ("the fewest stored bytes", "stored bytes"),
    }
}

/// How the winners were chosen.
pub(crate) fn rule(advice: &Advice) -> String {
    let (goal, _) = goal(advice);
    let present = match advice.client {
        Some(_) => " The present settings stay unless others are better by a tenth.",
        None => "",
    };
    format!(
        "Of the settings that left a fifth of the limit unused in every confirming run, the winner \
         has {goal}. Settings tie if their repetitions overlap or their medians are within 5 %, \
         and the lower latency then decides.{present} With acks=0 the limit applies end to end, \
         because nothing is acknowledged."
    )
}

impl<'r> Winner<'_, 'r> {
    pub(crate) fn settings(&self) -> Settings {
        sweep::parsed(&self.best.settings)
    }

    /// The point of the present settings, unless they are the recommended ones.
    fn present(&self) -> Option<&'r TargetResult> {
        let at = self.best.present_point.filter(|_| !self.best.is_present())?;
        self.series.view.run.targets.get(at)
    }

    /// How `point` was measured.
    fn runs(&self, point: &TargetResult) -> String {
        if point.phase == Some(Phase::Continuous) {
            let driver = point.client.get("driver").map_or("an unknown client", |it| it);
            return format!("{}\u{a0}s with {driver}", self.advice.question.confirm_duration_s);
        }
        let latency = latency_us(point);
        let [low, high] = [latency.lowest, latency.highest].map(units::duration);
        match point.repetitions.len() {
            1 => "one short run".to_owned(),
            runs if self.saves_cpu() => format!("latency {low} to {high} in {runs} short runs"),
            runs => format!("{low} to {high} in {runs} short runs"),
        }
    }

    pub(crate) fn view(&self) -> TargetView<'r> {
        self.series
            .view_of(format!("{} acks={}", self.series.view.name, self.best.acks), self.point)
    }

    pub(crate) fn fit(&self) -> &'static str {
        if self.best.fit != Fit::Misses && self.best.unconfirmed_reason.is_some() {
            return "not confirmed";
        }
        verdict(self.best.fit, self.point)
    }

    /// The name of the CPU time that its points have.
    fn cpu(&self) -> Cpu {
        Cpu::of_tuning([self.point])
    }

    pub(crate) fn latency(&self) -> String {
        units::duration(latency_us(self.point).median)
    }

    fn maximum(&self, of: &TargetResult) -> String {
        units::or_missing(self.saturated(of).map(|it| it.throughput_records_per_s), units::short)
    }

    /// The valid run at the maximum rate that has the settings of `of`.
    fn saturated(&self, of: &TargetResult) -> Option<&TargetResult> {
        self.series.find(Some(Phase::Maximum), &sweep::settings(of)).filter(|it| it.valid)
    }

    /// Names the client that measured the maximum, if another client measured `point`.
    fn maximum_note(&self, point: &TargetResult) -> Option<Element> {
        let driver = self.saturated(point)?.client.get("driver")?;
        (point.client.get("driver") != Some(driver)).then(|| {
            let note = format!("The maximum was measured with another client, {driver}.");
            element("p").with("class", "soft").text(note)
        })
    }

    /// What the change of settings gains.
    fn gain(&self) -> Option<String> {
        let present = self.present()?;
        let own = self.series.find(present.phase, &self.settings())?;
        let both = |of: fn(&TargetResult) -> f64| {
            format!("from {} to {}", units::duration(of(present)), units::duration(of(own)))
        };
        let ratio = |it: &TargetResult| Some(it.stored_batches.as_ref()?.stored_ratio);
        let bytes = ratio(own)
            .zip(ratio(present))
            .filter(|_| self.advice.question.prefer == Preference::Bytes);
        let bytes = bytes
            .map(|(new, old)| format!(" It stores {:.0}\u{a0}% of the bytes.", 100.0 * new / old));
        Some(format!(
            "The change takes p{} {}, and {} {}.{}",
            self.advice.question.percentile,
            both(|it| latency_us(it).median),
            self.cpu(),
            both(|it| cpu_us(it).median),
            bytes.unwrap_or_default()
        ))
    }

    /// Sentences on what the settings do on its target, each with its subject.
    pub(crate) fn findings(&self) -> Vec<(&'static str, String)> {
        let price = self.price().sentence().map(|it| (PRICE, it));
        price.into_iter().chain(self.effects()).collect()
    }

    /// The findings other than the price of `acks`.
    fn effects(&self) -> Vec<(&'static str, String)> {
        let all = [
            ("The effect of linger.ms", LINGER, self.lingering()),
            ("Compression", CODEC, self.compression()),
        ];
        let finding = |(title, name, text): (&'static str, &str, Option<String>)| {
            let is_valid = self.along(name).iter().all(|it| it.1.valid);
            Some((
                title,
                text? + if is_valid { "" } else { " Some of these runs fell behind the rate." },
            ))
        };
        let gain = self.gain().map(|it| ("Against your present settings", it));
        gain.into_iter().chain(all.into_iter().filter_map(finding)).collect()
    }

    /// The points that differ from the base only in the setting `name`, with its values.
    fn along(&self, name: &str) -> Vec<(String, &'r TargetResult)> {
        let (base, axes) =
            (sweep::parsed(&self.advice.base), sweep::axes(self.series.points.iter().copied()));
        let values = axes.into_iter().filter(|it| it.0 == name).flat_map(|it| it.1);
        let point = |value: String| {
            let point = self.series.find(Some(Phase::Effect), &changed(&base, name, &value))?;
            Some((value, point))
        };
        values.filter_map(point).collect()
    }

    /// A result without loads for the price has equal settings only among its effects.
    fn price(&self) -> Price<'r> {
        let mut points = self.series.points.clone();
        points.retain(|it| it.phase == Some(Phase::Price));
        if points.is_empty() {
            points.extend(self.along(ACKS).into_iter().rev().map(|it| it.1));
        }
        Price::new(points, self.advice.question.percentile)
    }

    fn lingering(&self) -> Option<String> {
        let points = self.along(LINGER);
        let [(from, first), .., (to, last)] = &points[..] else { return None };
        let change = |of: fn(&TargetResult) -> f64, format: fn(f64) -> String| {
            format!("from {} to {}", format(of(first)), format(of(last)))
        };
        Some(format!(
            "From {from} to {to}\u{a0}ms, p{} goes {}, {} {}, and records per batch {}.",
            self.advice.question.percentile,
            change(|it| latency_us(it).median, units::duration),
            self.cpu(),
            change(|it| cpu_us(it).median, units::duration),
            change(
                |it| it.stored_batches.as_ref().map_or(f64::NAN, |it| it.records),
                units::number
            ),
        ))
    }

    fn compression(&self) -> Option<String> {
        let points = self.along(CODEC);
        let plain = points.iter().find(|it| it.0 == "none")?.1;
        let ratio = |it: &TargetResult| {
            Some(
                it.stored_batches.as_ref()?.stored_ratio
                    / plain.stored_batches.as_ref()?.stored_ratio,
            )
        };
        let others =
            points.iter().filter(|it| it.0 != "none").filter_map(|it| Some((ratio(it.1)?, it)));
        let (ratio, (codec, point)) = others.min_by(|one, other| one.0.total_cmp(&other.0))?;
        let [with, without] = [*point, plain].map(|it| units::duration(cpu_us(it).median));
        Some(format!(
            "{codec} stores the least, {:.0}\u{a0}% of the bytes, for {with} of {} in place of \
             {without}.",
            ratio * 100.0,
            self.cpu()
        ))
    }

    /// Whether CPU time is the reason to leave present settings that keep the limit too.
    fn saves_cpu(&self) -> bool {
        let question = self.advice.question;
        let is_dearer = |present: &TargetResult| {
            judge::fit(present, question) != Fit::Misses
                && cpu_us(present).median > cpu_us(self.point).median
        };
        question.prefer == Preference::Cpu
            && self.best.fit != Fit::Misses
            && self.present().is_some_and(is_dearer)
    }

    /// A card with the figures of `point`, and the `lines` of its settings.
    fn figures(&self, heading: Element, point: &TargetResult, lines: &str) -> Element {
        let batches = point.stored_batches.as_ref();
        let end_to_end = Span::EndToEnd.p(99.0);
        let other = end_to_end.to_string();
        let latency_name = Span::judged(point).p(self.advice.question.percentile).to_string();
        let latency = (latency_name.as_str(), units::duration(latency_us(point).median));
        let cpu_name = self.cpu().to_string();
        let cpu = (cpu_name.as_str(), units::duration(cpu_us(point).median));
        let (large, small) = if self.saves_cpu() { (cpu, latency) } else { (latency, cpu) };
        let facts = [
            small,
            (other.as_str(), end_to_end.text(point)),
            ("records per batch", units::or_missing(batches.map(|it| it.records), units::number)),
            ("max. records/s", self.maximum(point)),
        ];
        let facts = facts.into_iter().filter(|it| it.1 != units::MISSING && it.0 != large.0);
        let meaning = format!("{}\n{}", large.0, self.runs(point));
        element("article")
            .child(heading)
            .child(element("p").with("class", "soft").text(point.guarantee()))
            .child(element("p").with("class", "large").text(large.1))
            .child(element("p").with("class", "soft lines").text(meaning))
            .child(element("dl").children(facts.map(term)))
            .children(self.maximum_note(point))
            .child(element("pre").child(element("code").text(lines)))
    }

    /// The settings of its file.
    fn lines(&self) -> impl Iterator<Item = &str> {
        self.best.properties.lines().filter(|it| !it.starts_with('#'))
    }

    fn card(&self, title: &str) -> Element {
        let lines: Vec<&str> = self.lines().collect();
        let aside = |title: &str, text: String| {
            element("p").with("class", "aside").child(element("b").text(title)).text(text)
        };
        let own = self.settings();
        let figure = if self.best.fit == Fit::Meets { goal(self.advice).1 } else { "latency" };
        let tie = |settings: &Vec<String>| {
            let differing: Settings =
                sweep::parsed(settings).into_iter().filter(|it| !own.contains(it)).collect();
            aside(&format!("Ties in {figure} with: "), sweep::text(&differing))
        };
        let is_good = self.best.fit == Fit::Meets && self.best.unconfirmed_reason.is_none();
        self.figures(heading(title, self.fit(), is_good), self.point, &lines.join("\n"))
            .with("class", format!("card winner {}", self.series.view.tint))
            .children(self.best.ties.iter().map(tie))
            .child(aside("Can lose: ", self.best.can_lose.clone()))
            .children(host_blame(self.point).map(|it| aside("Host: ", it + ".")))
    }

    /// Its card, and that of the present settings if they differ.
    fn cards(&self) -> Element {
        let present = self.present().map(|point| {
            let fit = judge::fit(point, self.advice.question);
            // Only the recommendation is held against the stalls of earlier loads.
            let verdict =
                if fit == Fit::Misses { verdict(fit, point) } else { "within the limit here" };
            let heading = heading("Present settings", verdict, fit != Fit::Misses);
            let names = self.lines().filter_map(|it| it.split('=').next());
            let lines = names.filter_map(|it| Some(format!("{it}={}", point.client.get(it)?)));
            let lines = lines.collect::<Vec<_>>().join("\n");
            self.figures(heading, point, &lines).with("class", "card winner floor")
        });
        let title = match self.best.fit {
            _ if self.best.is_present() => "Present settings",
            Fit::Misses => "Closest settings",
            _ => "Recommended settings",
        };
        element("div").with("class", "cards").child(self.card(title)).children(present)
    }
}

fn heading(title: &str, verdict: &str, is_good: bool) -> Element {
    let badge = element("span").with("class", if is_good { "fit" } else { "fit bad" });
    element("h3").text(title).child(badge.text(verdict))
}

fn term((name, value): (&str, String)) -> Element {
    element("div").child(element("dt").text(name)).child(element("dd").text(value))
}

/// For each target: its cards, the price of `acks`, the findings, and the settings for weaker
/// `acks`.
pub(crate) fn answers(winners: &[Winner<'_, '_>]) -> Vec<Element> {
    let targets = winners.chunk_by(|one, next| std::ptr::eq(one.series, next.series));
    targets.map(|own| answer(&own[0], &own[1..])).collect()
}

fn answer(safest: &Winner<'_, '_>, weaker: &[Winner<'_, '_>]) -> Element {
    let view = &safest.series.view;
    let name = element("h2").with("class", view.tint).text(&view.name);
    let soft = |text: &str| element("p").with("class", "soft").text(text);
    let about = format!(
        "{}. {} Within the limit, the settings with {} win.",
        view.product().unwrap_or(&view.name),
        safest.point.guarantee().meaning(),
        goal(safest.advice).0
    );
    let mut answer = element("div").with("class", "answer");
    answer = answer.children([name, soft(&about), safest.cards()]);
    if let Some(table) = safest.price().table() {
        let sentence = safest.price().sentence().map(|it| element("p").text(it));
        answer = answer.child(element("h2").text(PRICE)).children(sentence).child(table);
    }
    if let effects @ [_, ..] = &safest.effects()[..] {
        let base = sweep::text(&sweep::parsed(&safest.advice.base));
        answer = answer.children([
            element("h2").text("Findings"),
            soft(&format!("The effects come from short runs that change one setting of {base}.")),
            element("dl").with("class", "findings").children(effects.iter().cloned().map(term)),
        ]);
    }
    if weaker.is_empty() {
        return answer;
    }
    let cards = weaker.iter().map(|it| it.card(&it.view().name));
    answer.children([
        element("h2").text("If you can afford to lose records"),
        soft(
            "Each level has its own best settings, so these cards do not show the price of acks. \
             To confirm one, run again with --acks.",
        ),
        element("div").with("class", "cards").children(cards),
    ])
}

/// The recommendations as a table, with the titles first.
pub(crate) fn rows(winners: &[Winner<'_, '_>]) -> Vec<Vec<String>> {
    let cpu = Cpu::of_tuning(winners.iter().map(|it| it.point));
    let row = |it: &Winner<'_, '_>| {
        let settings = it.settings();
        let name = format!("{} with {}", it.series.view.name, it.point.guarantee());
        let mut cells = vec![name, it.fit().to_owned()];
        cells.extend(
            [BATCH, LINGER, CODEC]
                .map(|name| sweep::value(&settings, name).unwrap_or_default().to_owned()),
        );
        let latency = format!("{} {}", it.latency(), sweep::latency_name(it.point));
        cells.extend([latency, units::duration(cpu.of(it.point).median), it.maximum(it.point)]);
        cells
    };
    let percentile = winners.first().map_or(99.0, |it| it.advice.question.percentile);
    let latency = format!("p{percentile}");
    let titles =
        ["For", "Verdict", BATCH, LINGER, CODEC, &latency, &cpu.to_string(), "Max. records/s"];
    std::iter::once(titles.map(str::to_owned).to_vec()).chain(winners.iter().map(row)).collect()
}
