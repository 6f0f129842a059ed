//! The user's application in a report: its latency and lag at each rate.

mod details;
mod plot;

pub(crate) use details::{error_lines, tables};

use super::{
    chart::{self, figure, section},
    key::legend,
    markup::{Element, element},
    target_view::{TINTS, TargetView},
    timeline::{self, Panel},
};
use crate::{
    figure::{ERRORS, Figure, LAG, LAG_TIME, RATE, REPEATED, Span, UNANSWERED},
    result::{RateFigures, RunResult, TargetResult},
    scenario::Scenario,
    units::{self, count, rate},
};

/// The rates of one target. The points of a sweep that differ only in their rate are one series.
pub(crate) struct Series {
    name: String,
    tint: &'static str,
    is_valid: bool,
    rates: Vec<RateFigures>,
}

/// Whether there are targets, and all of them measured an application.
pub(crate) fn is_all(views: &[TargetView<'_>]) -> bool {
    !views.is_empty() && views.iter().all(|it| it.target.has_application())
}

impl Series {
    /// An invalid point is left out, because it may not have had its rate.
    pub(crate) fn all(views: &[TargetView<'_>]) -> Vec<Self> {
        let mut all: Vec<Self> = Vec::new();
        for view in views.iter().filter(|it| {
            (it.target.valid || it.target.point.is_none()) && !it.target.rates.is_empty()
        }) {
            let name = view.target.point.as_ref().map_or(view.label(), |point| {
                let others = point.settings.iter().filter(|it| !it.starts_with("rate="));
                others.fold(point.target.clone(), |name, it| format!("{name} {it}"))
            });
            let tint = if view.target.point.is_some() {
                TINTS[all.len() % TINTS.len()]
            } else {
                view.tint
            };
            match all.iter_mut().find(|it| it.name == name) {
                Some(series) => series.rates.extend(&view.target.rates),
                None => all.push(Self {
                    name,
                    tint,
                    is_valid: view.invalid().is_none(),
                    rates: view.target.rates.clone(),
                }),
            }
        }
        for series in &mut all {
            series.rates.sort_by(|one, other| one.records_per_s.total_cmp(&other.records_per_s));
        }
        all
    }
}

fn duration(us: Option<f64>) -> String {
    units::or_missing(us, units::duration)
}

fn seconds(seconds: Option<f64>) -> String {
    duration(seconds.map(|it| it * 1e6))
}

/// The topics or the group that `run` measured, if it had an application.
pub(crate) fn title(run: &RunResult) -> Option<String> {
    let load = Scenario::parse("", &run.manifest.scenario_toml).ok();
    let load = load.filter(Scenario::has_application)?;
    Some(match load.reply_topic.as_str() {
        "" => format!("The lag of {} under a load on {}", load.watch_group, load.topic),
        replies => format!("From {} to {}", load.topic, replies.replace(',', " and ")),
    })
}

/// The application's figures for a terminal, each after a comma.
pub(crate) fn phrase(target: &TargetResult) -> String {
    let mut text = String::new();
    if let Some(latency) = &target.reply_latency_us {
        let [p50, p99, max] = [latency.p50, latency.p99, latency.max].map(duration);
        let [unanswered, repeated] =
            [target.unanswered_records, target.repeated_replies].map(count);
        text += &format!(
            ", reply p50 {p50} p99 {p99} max {max}, {unanswered} unanswered, {repeated} repeated"
        );
        text.extend(ERRORS.measured(target).map(|it| format!(", {it} {ERRORS}")));
        let each = target.reply_topics.iter().filter(|_| target.reply_topics.len() > 1);
        text.extend(each.map(|it| format!(", {} in {}", count(Some(it.replies)), it.topic)));
    }
    if target.lag_max_records.is_some() {
        let [records, age] = [count(target.lag_max_records), seconds(target.lag_max_s)];
        text += &format!(", lag up to {records} records and {age}");
    }
    text
}

/// The figures of a target's card, the large one first.
pub(crate) fn card(target: &TargetResult) -> Vec<Figure> {
    let (reply, ack) = (Span::Reply, Span::Ack.p(99.0));
    let Some(latency) = &target.reply_latency_us else { return vec![LAG_TIME, RATE, LAG, ack] };
    // Few records have no p99.
    let [large, other] = if latency.p99.is_some() { [99.0, 50.0] } else { [50.0, 90.0] };
    let last = if target.lag_max_records.is_some() { LAG } else { ack };
    let wrong = if target.error_records.is_some() { ERRORS } else { REPEATED };
    vec![reply.p(large), RATE, reply.p(other), reply.max(), UNANSWERED, wrong, last]
}

/// A column of the table of rates: its title, and its cell.
type Column = (&'static str, fn(&RateFigures) -> String);

const COLUMNS: [Column; 8] = [
    ("keeps up", |it| it.keeps_up.map_or("too short", |it| if it { "yes" } else { "no" }).into()),
    ("duration", |it| format!("{} s", it.duration_s)),
    ("reply p50", |it| duration(it.reply_p50_us)),
    ("p99", |it| duration(it.reply_p99_us)),
    ("max", |it| duration(it.reply_max_us)),
    ("unanswered", |it| count(it.unanswered_records)),
    ("lag in records", |it| count(it.lag_max_records)),
    ("lag in time", |it| seconds(it.lag_max_s)),
];

/// The titles and a row for each rate, without the columns that are empty.
pub(crate) fn rows(all: &[Series]) -> Vec<Vec<String>> {
    let rates = || all.iter().flat_map(|series| series.rates.iter().map(move |it| (series, it)));
    let is_used = |column: &&Column| rates().any(|it| column.1(it.1) != units::MISSING);
    let columns = Vec::from_iter(COLUMNS.iter().filter(is_used));
    let row = |(series, it): (&Series, &RateFigures)| {
        let place = if all.len() > 1 { format!(" on {}", series.name) } else { String::new() };
        let cells = columns.iter().map(|column| column.1(it));
        [rate(it.records_per_s) + &place].into_iter().chain(cells).collect()
    };
    let titles = ["records/s"].into_iter().chain(columns.iter().map(|it| it.0)).map(str::to_owned);
    [titles.collect()].into_iter().chain(rates().map(row)).collect()
}

const REPLY_NOTE: &str = "The line is the median time from a record's due time to its reply. Each \
    bar reaches up to the p99, or to the maximum if there are too few records. A cross marks a \
    rate at which the latency kept growing, also in one partition, or over a tenth of the records \
    got no reply.";

const LAG_NOTE: &str = "The line is the greatest age of the oldest record that the group had not \
    committed, so it includes the commit interval. A cross marks a rate at which it kept growing.";

/// The chart and the table that a page leads with.
pub(crate) fn against_rate(views: &[TargetView<'_>]) -> Option<Element> {
    let all = Series::all(views);
    let has_replies = views.iter().any(|it| it.target.reply_latency_us.is_some());
    let (title, note) = match has_replies {
        true => ("Reply latency against the rate", REPLY_NOTE),
        false => ("Lag against the rate", LAG_NOTE),
    };
    let key = legend(all.iter().map(|it| (it.tint, it.name.clone(), String::new())));
    let chart =
        figure((all.len() > 1 || all.iter().any(|it| !it.is_valid)).then_some(key), |size| {
            plot::draw(title, &all, has_replies, size)
        });
    (!all.is_empty()).then(|| section(title, note).child(chart).child(chart::table(&rows(&all))))
}

/// A section for each of the [`tables`].
pub(crate) fn sections(views: &[TargetView<'_>]) -> impl Iterator<Item = Element> {
    tables(views).into_iter().map(|it| section(it.title, it.note).child(chart::table(&it.rows)))
}

const PANELS: [Panel<'static>; 7] = [
    Panel {
        title: "Reply latency",
        note: "the median of the records due in each second",
        value: &|it| it.reply_p50_us,
        format: units::duration,
    },
    Panel {
        title: "Slowest reply",
        note: "of the records due in each second",
        value: &|it| it.reply_max_us,
        format: units::duration,
    },
    Panel {
        title: "Rate",
        note: "records due per second",
        value: &|it| Some(it.due_records as f64),
        format: units::short,
    },
    Panel {
        title: "Replies",
        note: "received per second, without repeats",
        value: &|it| it.replies.map(|it| it as f64),
        format: units::short,
    },
    Panel {
        title: "Unanswered records",
        note: "of those due in each second",
        value: &|it| it.unanswered_records.map(|it| it as f64),
        format: units::short,
    },
    Panel {
        title: "Lag in records",
        note: "not yet committed by the group",
        value: &|it| it.lag_records.map(|it| it as f64),
        format: units::short,
    },
    Panel {
        title: "Lag in time",
        note: "the age of the oldest of those records",
        value: &|it| it.lag_s.map(|it| it * 1e6),
        format: units::duration,
    },
];

pub(crate) fn over_time(views: &[TargetView<'_>], note: &str) -> Element {
    let panels = element("div").with("class", "pair").children(timeline::drawings(&PANELS, views));
    section("The application over time", note).child(panels)
}
