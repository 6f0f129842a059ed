//! The answer of an exploration: the recommended settings, the price of `acks=all`, and the effect
//! of `linger.ms`.

use super::{
    effects::changed,
    host,
    markup::{Element, element},
    points::Series,
    sweep::{self, ACKS, BATCH, CODEC, LINGER, Settings},
    target_view::TargetView,
    units,
};
use crate::{
    advice::judge::{cpu_us, is_tie, latency_us},
    result::{Advice, Fit, Phase, Preference, Recommendation, TargetFigures},
};

/// A recommendation with its confirming point.
pub struct Winner<'w, 'r> {
    pub series: &'w Series<'r>,
    pub advice: &'r Advice,
    pub best: &'r Recommendation,
    pub point: &'r TargetFigures,
}

/// Those of all targets, the safest `acks` of each first.
pub fn winners<'w, 'r>(all: &'w [Series<'r>]) -> Vec<Winner<'w, 'r>> {
    let mut winners = Vec::new();
    for series in all {
        let run = series.view.run;
        let Some(advice) = &run.advice else { continue };
        for best in &advice.recommendations {
            let is_own =
                |point: &&TargetFigures| series.points.iter().any(|it| std::ptr::eq(*it, *point));
            let point = run.targets.get(best.point).filter(is_own);
            winners.extend(point.map(|point| Winner { series, advice, best, point }));
        }
    }
    winners
}

/// The question, as the title of a report.
pub fn question(advice: &Advice) -> String {
    let limit = units::duration(advice.question.max_latency_ms * 1e3);
    format!("Which producer settings keep p{} under {limit}?", advice.question.percentile)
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
pub fn rule(advice: &Advice) -> String {
    let (goal, _) = goal(advice);
    format!(
        "Of the settings that left a fifth of the limit unused in every confirming run, the winner \
         has {goal}. Settings tie if their repetitions overlap or their medians are within 5 %, \
         and the lower latency then decides. With acks=0 the limit applies end to end, because \
         nothing is acknowledged."
    )
}

impl<'r> Winner<'_, 'r> {
    pub fn settings(&self) -> Settings {
        sweep::parsed(&self.best.settings)
    }

    /// The recommended settings other than `acks`.
    pub fn choices(&self) -> String {
        sweep::text(&sweep::without(&self.settings(), &[ACKS]))
    }

    pub fn view(&self) -> TargetView<'r> {
        self.series
            .view_of(format!("{} acks={}", self.series.view.name, self.best.acks), self.point)
    }

    pub fn fit(&self) -> &'static str {
        match self.best.fit {
            Fit::Meets => "keeps the limit",
            Fit::Barely => "barely keeps the limit",
            Fit::Misses if self.point.valid => "misses the limit",
            Fit::Misses => "did not sustain the rate",
        }
    }

    pub fn latency(&self) -> String {
        units::duration(latency_us(self.point).median)
    }

    pub fn maximum(&self) -> String {
        let point = self.series.find(Some(Phase::Maximum), &self.settings()).filter(|it| it.valid);
        units::or_missing(point.map(|it| it.throughput_records_per_s), units::short)
    }

    /// The answer for its target and its `acks`, as the text before, in and after its emphasis.
    pub fn claim(&self) -> [String; 3] {
        let (name, acks, percentile) =
            (&self.series.view.name, &self.best.acks, self.advice.question.percentile);
        let result = format!(": p{percentile} is {}", self.latency());
        match self.best.fit {
            Fit::Meets => {
                [format!("On {name} with acks={acks}, use "), self.choices(), result + "."]
            }
            Fit::Barely => [
                format!("On {name} with acks={acks}, use "),
                self.choices(),
                result + ", with little room to spare.",
            ],
            Fit::Misses => [
                format!(
                    "On {name} with acks={acks}, no settings kept the limit in every confirming \
                     run. The closest are "
                ),
                self.choices(),
                format!(
                    "{result}, and {} in the worst run.",
                    units::duration(latency_us(self.point).highest)
                ),
            ],
        }
    }

    /// Sentences on what `acks`, `linger.ms` and compression do on its target, each with its
    /// subject.
    pub fn findings(&self) -> Vec<(&'static str, String)> {
        let all = [
            ("The price of acks=all", ACKS, self.price()),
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
        all.into_iter().filter_map(finding).collect()
    }

    /// The points that differ from the base only in the setting `name`, with its values.
    fn along(&self, name: &str) -> Vec<(String, &'r TargetFigures)> {
        let (base, axes) =
            (sweep::parsed(&self.advice.base), sweep::axes(self.series.points.iter().copied()));
        let values = axes.into_iter().filter(|it| it.0 == name).flat_map(|it| it.1);
        let point = |value: String| {
            let point = self.series.find(Some(Phase::Effect), &changed(&base, name, &value))?;
            Some((value, point))
        };
        values.filter_map(point).collect()
    }

    fn price(&self) -> Option<String> {
        let levels = self.along(ACKS);
        let of = |acks: &str| Some(latency_us(levels.iter().find(|it| it.0 == acks)?.1));
        let (all, one) = (of("all")?, of("1")?);
        let [with_all, with_one, more] =
            [all.median, one.median, (all.median - one.median).abs()].map(units::duration);
        let both = format!(
            "p{} is {with_all} against {with_one} with acks=1",
            self.advice.question.percentile
        );
        let is_single = self.point.topic.get("replication.factor").is_some_and(|it| it == "1");
        let cause = match (is_single, is_tie(all, one)) {
            (false, _) => "",
            (true, true) => " With one replica, both wait for the same write.",
            (true, false) => {
                " With one replica, both wait for the same write, so the cause is idempotence or \
                 a pause that hit only some runs."
            }
        };
        Some(match is_tie(all, one) {
            true => format!("A tie: {both}.{cause}"),
            false if all.median > one.median => format!("It adds {more}: {both}.{cause}"),
            false => format!("It was {more} faster: {both}.{cause}"),
        })
    }

    fn lingering(&self) -> Option<String> {
        let points = self.along(LINGER);
        let [(from, first), .., (to, last)] = &points[..] else { return None };
        let change = |of: fn(&TargetFigures) -> f64, format: fn(f64) -> String| {
            format!("from {} to {}", format(of(first)), format(of(last)))
        };
        Some(format!(
            "From {from} to {to}\u{a0}ms, p{} goes {}, CPU per record {}, and records per batch \
             {}.",
            self.advice.question.percentile,
            change(|it| latency_us(it).median, units::duration),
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
        let ratio = |it: &TargetFigures| {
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
            "{codec} stores the least, {:.0}\u{a0}% of the bytes, for {with} of CPU per record in \
             place of {without}.",
            ratio * 100.0
        ))
    }

    fn card(&self) -> Element {
        let (point, latency) = (self.point, latency_us(self.point));
        let batches = point.stored_batches.as_ref();
        let other = match self.best.acks.as_str() {
            "0" => ("p99 until sent", point.ack_latency_us.p99),
            _ => ("p99 end-to-end", point.end_to_end_latency_us.as_ref().and_then(|it| it.p99)),
        };
        let facts = [
            (other.0, units::or_missing(other.1, units::duration)),
            ("CPU per record", units::duration(cpu_us(point).median)),
            ("records per batch", units::or_missing(batches.map(|it| it.records), units::number)),
            ("max. records/s", self.maximum()),
        ];
        let fact = |(name, value): (&str, String)| {
            element("div").child(element("dt").text(name)).child(element("dd").text(value))
        };
        let lines: Vec<&str> =
            self.best.properties.lines().filter(|it| !it.starts_with('#')).collect();
        let [low, high] = [latency.lowest, latency.highest].map(units::duration);
        let (percentile, runs) = (self.advice.question.percentile, point.repetitions.len());
        let meaning =
            format!("p{percentile} {}\n{low} to {high} in {runs} runs", sweep::latency_name(point));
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
        let badge = element("span")
            .with("class", if self.best.fit == Fit::Meets { "fit" } else { "fit bad" });
        element("article")
            .with("class", format!("card winner {}", self.series.view.tint))
            .child(element("h3").text(self.view().name).child(badge.text(self.fit())))
            .child(element("p").with("class", "large").text(self.latency()))
            .child(element("p").with("class", "soft lines").text(meaning))
            .child(element("pre").child(element("code").text(lines.join("\n"))))
            .child(element("dl").children(facts.map(fact)))
            .children(self.best.ties.iter().map(tie))
            .child(aside("Can lose: ", self.best.can_lose.clone()))
            .children(host::blame(point).map(|it| aside("Host: ", it + ".")))
    }
}

/// For each target: the answer in a sentence, the findings, and a card for each `acks`.
pub fn answers(winners: &[Winner<'_, '_>]) -> Vec<Element> {
    let answer = |own: &[Winner<'_, '_>]| {
        let (safest, view) = (&own[0], &own[0].series.view);
        let [before, settings, after] = safest.claim();
        let claim = element("p")
            .with("class", "claim")
            .text(before)
            .child(element("b").with("class", view.tint).text(settings));
        let finding = |(title, text): (&str, String)| {
            element("div").child(element("dt").text(title)).child(element("dd").text(text))
        };
        let seen = if safest.point.broker_cpu_us_per_record.is_some() {
            "broker and clients"
        } else {
            "the clients only"
        };
        let base = sweep::text(&sweep::parsed(&safest.advice.base));
        let about = format!(
            "{}; {}. Within the limit, the settings with {} win. CPU time is that of {seen}. Each \
             finding below changes one setting of {base}.",
            view.product().unwrap_or(&view.name),
            replication(safest.point),
            goal(safest.advice).0
        );
        element("div")
            .with("class", "answer")
            .child(claim.text(after))
            .child(element("p").with("class", "soft").text(about))
            .child(
                element("dl")
                    .with("class", "findings")
                    .children(safest.findings().into_iter().map(finding)),
            )
            .child(element("div").with("class", "cards").children(own.iter().map(Winner::card)))
    };
    winners.chunk_by(|one, next| std::ptr::eq(one.series, next.series)).map(answer).collect()
}

fn replication(point: &TargetFigures) -> String {
    let factor = point.topic.get("replication.factor").map_or("unknown", |it| it);
    let fsync = match point.topic.get("flush.messages").map(String::as_str) {
        Some("1") => ", fsync before each acknowledgement",
        Some(_) => ", no fsync before an acknowledgement",
        None => "",
    };
    format!("replication factor {factor}{fsync}")
}

/// The recommendations as a table, with the titles first.
pub fn rows(winners: &[Winner<'_, '_>]) -> Vec<Vec<String>> {
    let row = |it: &Winner<'_, '_>| {
        let settings = it.settings();
        let mut cells = vec![it.view().name, it.fit().to_owned()];
        cells.extend(
            [BATCH, LINGER, CODEC]
                .map(|name| sweep::value(&settings, name).unwrap_or_default().to_owned()),
        );
        let latency = format!("{} {}", it.latency(), sweep::latency_name(it.point));
        cells.extend([latency, units::duration(cpu_us(it.point).median), it.maximum()]);
        cells
    };
    let percentile = winners.first().map_or(99.0, |it| it.advice.question.percentile);
    let latency = format!("p{percentile}");
    let titles =
        ["For", "Verdict", BATCH, LINGER, CODEC, &latency, "CPU per record", "Max. records/s"];
    std::iter::once(titles.map(str::to_owned).to_vec()).chain(winners.iter().map(row)).collect()
}
