//! How the points of an exploration or a sweep compare, and when two of them tie.

use std::{fmt, sync::LazyLock};

use crate::{
    figure::{BROKER_CPU, CLIENT_CPU, Span},
    result::{Fit, Latency, Preference, Question, Repetition, TargetResult},
    spread::Spread,
};

/// The share of the limit that settings may use and still have room for another client or day.
const ROOMY: f64 = 0.8;

/// Medians that differ by less than this factor tie, however steady the repetitions are.
pub(crate) const SAME: f64 = 1.05;

/// Other settings replace the present ones only if they cost at most this share of them.
const WORTHWHILE: f64 = 0.9;

pub(crate) fn settings_of(point: &TargetResult) -> &[String] {
    point.point.as_ref().map_or(&[], |it| &it.settings)
}

pub(crate) fn target_of(point: &TargetResult) -> &str {
    point.point.as_ref().map_or(&point.name, |it| &it.target)
}

/// The `acks` that its producers had: `all`, `1` or `0`.
pub(crate) fn acks_of(point: &TargetResult) -> &str {
    point.client.get("acks").map(String::as_str).filter(|it| *it != "-1").unwrap_or("all")
}

/// Whether it is judged by its end-to-end latency. With `acks=0` nothing is acknowledged, and the
/// producer's own latency ends at its socket.
pub(crate) fn is_end_to_end(point: &TargetResult) -> bool {
    !point.has_acks()
}

/// The latency by which it is judged, which has no figures if nothing timed the records.
pub(crate) fn latency(point: &TargetResult) -> &Latency {
    static UNTIMED: LazyLock<Latency> = LazyLock::new(Latency::default);
    Span::judged(point).of(point).unwrap_or(&UNTIMED)
}

/// The percentile by which it is judged, over its repetitions. In a sweep that is p99.
pub(crate) fn latency_us(point: &TargetResult) -> Spread {
    let p99 = |it: &Repetition| {
        if is_end_to_end(point) { it.end_to_end_p99_us } else { it.ack_p99_us }
    };
    let each: Vec<f64> = point
        .repetitions
        .iter()
        .filter_map(|it| it.judged_latency_us.or_else(|| p99(it)))
        .collect();
    let whole = latency(point).p99.filter(|_| each.is_empty());
    Spread::of(each.into_iter().chain(whole))
}

/// The CPU time of the broker and the clients for each record. A remote broker's is not seen.
pub(crate) fn cpu_us(point: &TargetResult) -> Spread {
    Cpu::of_tuning([point]).of(point)
}

/// Whose CPU time per record a chart or a table shows. Displayed, it is the figure's name.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Cpu {
    Broker,
    Client,
    Both,
}

impl Cpu {
    /// That of the brokers, as in the tables of a sweep, unless none of them was seen.
    pub(crate) fn of_sweep<'p>(points: impl IntoIterator<Item = &'p TargetResult>) -> Self {
        let is_seen = points.into_iter().any(|it| it.broker_cpu_us_per_record.is_some());
        if is_seen { Self::Broker } else { Self::Client }
    }

    /// The sum that an exploration minimizes, if the brokers of all `points` were seen.
    pub(crate) fn of_tuning<'p>(points: impl IntoIterator<Item = &'p TargetResult>) -> Self {
        let is_unseen =
            |it| Self::Both.of(it).median.is_nan() && !Self::Client.of(it).median.is_nan();
        if points.into_iter().any(is_unseen) { Self::Client } else { Self::Both }
    }

    /// Over the repetitions of `point`, in microseconds.
    pub(crate) fn of(self, point: &TargetResult) -> Spread {
        let each = point.repetitions.iter().filter_map(|it| {
            let client = it.client_cpu_us_per_record.or(point.client_cpu_us_per_record);
            match self {
                Self::Broker => it.broker_cpu_us_per_record,
                Self::Client => client,
                Self::Both => Some(client? + it.broker_cpu_us_per_record?),
            }
        });
        Spread::of(each)
    }
}

impl fmt::Display for Cpu {
    fn fmt(&self, out: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Broker => write!(out, "{BROKER_CPU}"),
            Self::Client => write!(out, "{CLIENT_CPU}"),
            Self::Both => write!(out, "broker and {CLIENT_CPU}"),
        }
    }
}

/// Its throughput over its repetitions, or over the whole measured seconds of a single one.
pub(crate) fn records_per_s(point: &TargetResult) -> Spread {
    if point.repetitions.len() > 1 {
        return Spread::of(point.repetitions.iter().map(|it| it.throughput_records_per_s));
    }
    let seconds = point.seconds.iter().filter(|it| !it.warm_up && it.due_records > 0);
    let whole = point.throughput_records_per_s;
    Spread {
        median: whole,
        ..Spread::of(seconds.map(|it| it.acknowledged_records as f64).chain([whole]))
    }
}

/// Whether two figures cannot be told apart: their ranges overlap, or their medians are close.
pub(crate) fn is_tie(one: Spread, other: Spread) -> bool {
    let overlap = one.lowest <= other.highest && other.lowest <= one.highest;
    overlap || one.median <= other.median * SAME && other.median <= one.median * SAME
}

pub(crate) fn fit(point: &TargetResult, question: Question) -> Fit {
    match latency_us(point).highest / (question.max_latency_ms * 1e3) {
        share if point.valid && share <= ROOMY => Fit::Meets,
        share if point.valid && share <= 1.0 => Fit::Barely,
        _ => Fit::Misses,
    }
}

/// What is minimized. Settings without room to spare compete only by their latency.
fn cost(point: &TargetResult, question: Question) -> Spread {
    match question.prefer {
        Preference::Cpu if fit(point, question) == Fit::Meets => cpu_us(point),
        Preference::Bytes if fit(point, question) == Fit::Meets => {
            Spread::of(point.stored_batches.as_ref().map(|it| it.stored_ratio))
        }
        _ => latency_us(point),
    }
}

/// Whether `other` is so much better than `present` that a change pays.
pub(crate) fn is_worth_a_change(
    other: &TargetResult,
    present: &TargetResult,
    question: Question,
) -> bool {
    let [new, old] = [other, present].map(|it| (fit(it, question), !it.valid));
    let [after, before] = [other, present].map(|it| cost(it, question));
    new < old || new == old && !is_tie(after, before) && after.median <= before.median * WORTHWHILE
}

/// Whether it fell behind the rate and missed the limit every time. A long run of such settings
/// would only pile up records.
pub(crate) fn is_hopeless(point: &TargetResult, question: Question) -> bool {
    !point.valid && latency_us(point).lowest > question.max_latency_ms * 1e3
}

/// The points from best to worst. An unknown figure is the worst.
pub(crate) fn ranked(mut points: Vec<&TargetResult>, question: Question) -> Vec<&TargetResult> {
    let class = |it: &TargetResult| (fit(it, question), !it.valid);
    let cost = |it: &TargetResult| cost(it, question).median.abs();
    points.sort_by(|one, other| {
        class(one).cmp(&class(other)).then(cost(one).total_cmp(&cost(other)))
    });
    points
}

/// The best point and those that tie with it. The lowest latency decides a tie.
pub(crate) fn winner(
    points: Vec<&TargetResult>,
    question: Question,
) -> Option<(&TargetResult, Vec<&TargetResult>)> {
    let mut tied = ranked(points, question);
    let first = *tied.first()?;
    tied.retain(|it| {
        let is_alike = fit(it, question) == fit(first, question) && it.valid == first.valid;
        std::ptr::eq(*it, first) || is_alike && is_tie(cost(it, question), cost(first, question))
    });
    tied.sort_by(|one, other| latency_us(one).median.total_cmp(&latency_us(other).median));
    Some((tied.remove(0), tied))
}
