//! Limits on the figures of a run, such as `p99=20ms` or `rate>=50k`.
//!
//! A figure that was not measured misses its limit, so that a gate never passes for lack of data.

mod event;
mod keeps_up;

use millrace_base::text::escape_controls;
use millrace_client::error::{ClientError, Result};

use self::event::OfEvent;
use super::fields::Scenario;
use crate::{
    figure::{self, GAP, MISHAPS, Statistic},
    latency::{self, BEYOND_MIN, CAP, Distribution},
    quantity::{self, Parsed, Rate},
    result::{LimitCheck, TargetResult},
    units,
};

const FIGURES: &str = "expected a percentile such as p95 or p99.9, mean or max, which may follow \
    end-to-end., reply. or commit., or else rate, lost, duplicated, reordered, failed, gap, \
    unanswered, repeated, errors, lag or keeps-up, or the figure of an event, such as \
    bulk-load.p99";

const ERRORS: &str = "errors";

const NO_CONSUMER: &str = "no consumer reads during this load; add --consumers 1";

const UNTIMED: &str = "with acks=0 nothing is acknowledged, and no consumer times this load's \
    records; add --consumers 1, or use --acks 1";

/// Follows the name of a figure that `acks=0` has replaced.
const END_TO_END: &str = " end to end";

impl Statistic {
    fn named(name: &str) -> Option<Self> {
        let percent = match name {
            "mean" | "avg" => return Some(Self::Mean),
            "max" | "p100" => return Some(Self::Max),
            "median" => 50.0,
            "p999" => 99.9,
            "p9999" => 99.99,
            _ => name.strip_prefix('p')?.replace('_', ".").parse().ok()?,
        };
        (percent > 0.0 && percent < 100.0).then_some(Self::Percentile(percent))
    }

    /// In microseconds. As in a result, a percentile needs ten records beyond it.
    fn exactly(self, latency: Option<&Distribution>) -> Option<f64> {
        let latency = latency?;
        match self {
            Self::Mean => latency.published().mean,
            Self::Max => latency.max_us(),
            Self::Percentile(percent) => {
                let one_in = (1e8 / (100.0 - percent)).round() / 1e6;
                let is_supported = latency.count() as f64 >= BEYOND_MIN as f64 * one_in;
                is_supported.then(|| latency::microseconds(latency.at(1.0 - 1.0 / one_in)))
            }
        }
    }
}

/// The latencies of a target, of which its figures have only some percentiles.
pub(crate) struct Latencies<'l> {
    pub(crate) ack: &'l Distribution,
    pub(crate) end_to_end: Option<Distribution>,
    pub(crate) commit: Option<Distribution>,
    pub(crate) reply: Option<Distribution>,
}

#[derive(Clone, Copy)]
enum Figure {
    Ack(Statistic),
    EndToEnd(Statistic),
    Commit(Statistic),
    Rate,
    ByteRate,
    Count(figure::Figure),
    /// The longest time without acknowledgements in any fault.
    Gap,
    Event(OfEvent),
    Reply(Statistic),
    /// A count of replies, or its percentage of the records.
    Replies {
        of: fn(&TargetResult) -> Option<u64>,
        is_share: bool,
    },
    LagRecords,
    LagTime,
    KeepsUp,
}

impl Figure {
    /// What stands for it with `acks=0`, if it is a time of acknowledgements.
    fn end_to_end(self) -> Option<Self> {
        match self {
            Self::Ack(it) => Some(Self::EndToEnd(it)),
            Self::Gap => Some(Self::EndToEnd(Statistic::Max)),
            Self::Event(it) => it.end_to_end().map(Self::Event),
            _ => None,
        }
    }
}

/// A bound on one figure: a lower one for the rate, and an upper one for all others.
pub(crate) struct Limit<'t> {
    text: &'t str,
    name: &'t str,
    figure: Figure,
    bound: f64,
    is_strict: bool,
}

fn figure(name: &str) -> Option<Figure> {
    if let Some(count) = MISHAPS.into_iter().find(|it| it.to_string() == name) {
        return Some(Figure::Count(count));
    }
    let statistic = Statistic::named;
    Some(match (name, name.split_once('.')) {
        ("rate", _) => Figure::Rate,
        ("gap", _) => Figure::Gap,
        ("lag", _) => Figure::LagRecords,
        ("unanswered", _) => Figure::Replies { of: |it| it.unanswered_records, is_share: false },
        ("repeated", _) => Figure::Replies { of: |it| it.repeated_replies, is_share: false },
        (ERRORS, _) => Figure::Replies { of: |it| it.error_records, is_share: false },
        (_, Some(("reply", rest))) => Figure::Reply(statistic(rest)?),
        (_, Some(("end-to-end" | "e2e", rest))) => Figure::EndToEnd(statistic(rest)?),
        (_, Some(("commit", rest))) => Figure::Commit(statistic(rest)?),
        (_, Some(("ack", rest))) => Figure::Ack(statistic(rest)?),
        _ => Figure::Ack(statistic(name)?),
    })
}

/// A time in microseconds. It needs a unit, because ms and s are equally likely.
fn microseconds(text: &str) -> Parsed<f64> {
    let units = [("us", 1.0), ("\u{b5}s", 1.0), ("ms", 1e3), ("s", 1e6)];
    let scaled =
        |(unit, us): (&str, f64)| Some(text.strip_suffix(unit)?.trim().parse::<f64>().ok()? * us);
    let time = units.into_iter().find_map(scaled);
    time.ok_or_else(|| "expected a time with its unit, such as 20ms, 0.5ms or 1s".to_owned())
}

fn refusal(text: &str, cause: &str) -> ClientError {
    ClientError::invalid(escape_controls(&format!("--limit {text}: {cause}")))
}

impl<'t> Limit<'t> {
    pub(crate) fn parse(text: &'t str) -> Result<Self> {
        let is_sign = |letter| matches!(letter, '<' | '>' | '=');
        if keeps_up::is_named(text.split(is_sign).next().unwrap_or_default()) {
            let limit =
                Self { text, name: text, figure: Figure::KeepsUp, bound: 0.0, is_strict: false };
            return if text.contains(is_sign) {
                Err(refusal(text, "it takes no value"))
            } else {
                Ok(limit)
            };
        }
        let at = text
            .find(is_sign)
            .ok_or_else(|| refusal(text, "expected a figure and a value, such as p99=20ms"))?;
        let (name, rest) = (text[..at].trim(), &text[at..]);
        let value = rest.trim_start_matches(is_sign);
        let sign = &rest[..rest.len() - value.len()];
        let lower = name.to_ascii_lowercase();
        let mut figure = match OfEvent::named(&lower) {
            Some(event) => Figure::Event(event.map_err(|expected| refusal(text, &expected))?),
            None => figure(&lower).ok_or_else(|| refusal(text, FIGURES))?,
        };
        let (bound, signs) = match figure {
            Figure::Rate => {
                if Rate::bytes_in(value) > 0 {
                    figure = Figure::ByteRate;
                }
                (Rate::parse(value).map(|it| it.records(1)), ["=", ">=", ">"])
            }
            Figure::Event(it) if it.is_rate() => (it.parse_rate(value), ["=", ">=", ">"]),
            Figure::Replies { of, .. } if value.trim_end().ends_with('%') => {
                figure = Figure::Replies { of, is_share: true };
                let percent = value.trim_end().trim_end_matches('%').trim().parse();
                (percent.map_err(|_| "expected a share such as 0.1%".to_owned()), ["=", "<=", "<"])
            }
            Figure::LagRecords if value.trim_end().ends_with('s') => {
                figure = Figure::LagTime;
                (microseconds(value.trim()), ["=", "<=", "<"])
            }
            // It could mean minutes or millions.
            Figure::LagRecords if value.trim_end().ends_with('m') => {
                return Err(refusal(text, "expected records or a time, such as 5000 or 60s"));
            }
            Figure::Count(_) | Figure::Replies { .. } | Figure::LagRecords => {
                (quantity::count(value).map(|it| it as f64), ["=", "<=", "<"])
            }
            _ => (microseconds(value.trim()), ["=", "<=", "<"]),
        };
        let bound = bound.map_err(|expected| refusal(text, &expected))?;
        if !signs.contains(&sign) {
            return Err(refusal(
                text,
                &format!("expected one of {} after {name}", signs.join(" ")),
            ));
        }
        if !(bound.is_finite() && bound >= 0.0) {
            return Err(refusal(text, "expected a value of 0 or more"));
        }
        Ok(Self { text, name, figure, bound, is_strict: sign == signs[2] })
    }

    /// Those of `scenario`. If it checks its replies, it allows no error unless a limit does.
    pub(crate) fn all(scenario: &'t Scenario) -> Vec<Self> {
        let mut all = Vec::from_iter(scenario.limit.iter().filter_map(|it| Self::parse(it).ok()));
        if scenario.checks_replies() && !all.iter().any(Self::is_on_errors) {
            all.extend(Self::parse("errors=0"));
        }
        all
    }

    fn is_on_errors(&self) -> bool {
        self.name.eq_ignore_ascii_case(ERRORS)
    }

    /// Fails if `scenario` does not measure the figure.
    pub(crate) fn check_against(&self, scenario: &Scenario) -> Result<()> {
        let cause = match self.figure {
            Figure::Reply(_) | Figure::Replies { .. } if scenario.reply_topic.is_empty() => {
                "this load has no replies; add --reply-topic"
            }
            Figure::Replies { .. } if self.is_on_errors() && !scenario.checks_replies() => {
                "no reply of this load can be an error; add --expect or --error-topic"
            }
            Figure::KeepsUp if let Some(cause) = keeps_up::obstacle(scenario) => cause,
            Figure::Ack(_)
                if !scenario.reply_topic.is_empty()
                    && !self.name.to_ascii_lowercase().starts_with("ack.") =>
            {
                "put reply. in front for the application's latency, or ack. for the broker's"
            }
            Figure::LagRecords | Figure::LagTime if scenario.watch_group.is_empty() => {
                "this load watches no group; add --watch-group"
            }
            Figure::EndToEnd(_) | Figure::Count(_)
                if scenario.has_own_records() && !self.name.eq_ignore_ascii_case("failed") =>
            {
                "this load's records are not read back; use reply.p99, unanswered or repeated"
            }
            Figure::EndToEnd(_) if scenario.consumers == 0 || scenario.has_backlog() => NO_CONSUMER,
            Figure::Event(it) if !it.is_in(scenario) => "this load has no such event",
            Figure::Event(it) if it.needs_consumers() && scenario.consumers == 0 => NO_CONSUMER,
            Figure::Commit(_) if !scenario.has_transactions() => "this load has no transactions",
            Figure::Gap if scenario.faults.is_empty() => "this load has no faults",
            Figure::Ack(_) | Figure::Gap if scenario.is_untimed() => UNTIMED,
            Figure::Event(it) if it.times_records() && scenario.is_untimed() => UNTIMED,
            Figure::Event(it) if it.is_median() && scenario.acks == "0" => {
                "with acks=0, an event has only a p99 and a max"
            }
            Figure::Rate | Figure::ByteRate
                if scenario.is_untimed() && !scenario.has_application() =>
            {
                UNTIMED
            }
            _ => return Ok(()),
        };
        Err(refusal(self.text, cause))
    }

    /// A stored `check`, judged again if a release up to 0.7.0 held it against the time until the
    /// socket.
    pub(crate) fn corrected(check: &LimitCheck, target: &TargetResult) -> LimitCheck {
        let is_stale = !target.has_acks() && !check.outcome.contains(END_TO_END);
        match Limit::parse(&check.limit) {
            Ok(limit) if is_stale && limit.figure.end_to_end().is_some() => {
                let ack = &Distribution::new();
                limit.judge(target, &Latencies { ack, end_to_end: None, commit: None, reply: None })
            }
            _ => check.clone(),
        }
    }

    /// With `acks=0`, a limit on acknowledgements applies end to end.
    pub(crate) fn judge(&self, target: &TargetResult, latencies: &Latencies<'_>) -> LimitCheck {
        let Some(figure) = self.figure.end_to_end().filter(|_| !target.has_acks()) else {
            return self.check(target, latencies);
        };
        let name = format!("{}{END_TO_END}", self.name.replace("ack.", ""));
        Limit { name: &name, figure, ..*self }.check(target, latencies)
    }

    fn check(&self, target: &TargetResult, latencies: &Latencies<'_>) -> LimitCheck {
        let (measured, format): (_, fn(f64) -> String) = match self.figure {
            Figure::Ack(it) => (it.exactly(Some(latencies.ack)), units::duration),
            Figure::EndToEnd(it) => {
                let stored = || it.of(target.end_to_end_latency_us.as_ref()?);
                (it.exactly(latencies.end_to_end.as_ref()).or_else(stored), units::duration)
            }
            Figure::Commit(it) => (it.exactly(latencies.commit.as_ref()), units::duration),
            // Rounded down, so that a rate that misses its limit never reads as the limit.
            Figure::Rate => (Some(target.throughput_records_per_s), |it| {
                if it < 100.0 { units::number(it) } else { units::whole(it.floor()) }
            }),
            Figure::ByteRate => (Some(target.throughput_bytes_per_s), units::bytes_per_s),
            Figure::Count(it) => (it.of(target), it.format()),
            Figure::Event(it) => (it.measured(target), it.format()),
            // If there are too few records for a percentile, it is at most their maximum.
            Figure::Reply(it) => {
                let latency = latencies.reply.as_ref();
                (it.exactly(latency).or_else(|| latency?.max_us()), units::duration)
            }
            Figure::Replies { of, is_share: false } => {
                (of(target).map(|it| it as f64), units::whole)
            }
            Figure::Replies { of, is_share: true } => {
                let percent = |count| count as f64 * 100.0 / target.delivery.sent.max(1) as f64;
                (of(target).map(percent), |it| format!("{it:.3} %"))
            }
            Figure::LagRecords => (target.lag_max_records.map(|it| it as f64), units::whole),
            Figure::LagTime => (target.lag_max_s.map(|it| it * 1e6), units::duration),
            Figure::KeepsUp => return keeps_up::judge(self.text, target),
            Figure::Gap => (GAP.of(target), GAP.format()),
        };
        let event = if let Figure::Event(event) = self.figure { Some(event) } else { None };
        let is_least = matches!(self.figure, Figure::Rate | Figure::ByteRate)
            || event.is_some_and(OfEvent::is_rate);
        let holds = measured.is_some_and(|it| {
            if it == self.bound { !self.is_strict } else { (it > self.bound) == is_least }
        });
        let outcome = match measured {
            Some(value)
                if matches!(self.figure, Figure::Reply(_))
                    && value >= latency::microseconds(CAP) =>
            {
                format!(
                    "{} is beyond the timeout; --limit unanswered=N allows such records",
                    self.name
                )
            }
            Some(value) => format!("{} was {}", self.name, format(value).replace('\u{a0}', " ")),
            None if matches!(self.figure, Figure::Count(_)) => {
                format!("{} is unknown, because records were not read", self.name)
            }
            None if matches!(self.figure, Figure::EndToEnd(_))
                && target.end_to_end_latency_us.is_none() =>
            {
                format!("{} was not measured, or is withheld", self.name)
            }
            None => event
                .and_then(|it| it.why_missing(target))
                .unwrap_or_else(|| format!("too few records were measured for {}", self.name)),
        };
        LimitCheck { limit: self.text.to_owned(), measured, holds, outcome }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::result::Delivery;

    #[test]
    fn a_limit_is_a_maximum_except_for_the_rate_and_missing_data_misses_it() {
        let target = TargetResult {
            throughput_records_per_s: 1_000.0,
            throughput_bytes_per_s: 1e6,
            delivery: Delivery { duplicated: 2, ..Delivery::default() },
            ..TargetResult::default()
        };
        let mut ack = Distribution::new();
        (0..1_000).for_each(|n| ack.record(std::time::Duration::from_micros(1 + n / 970)));
        let latencies = Latencies { ack: &ack, end_to_end: None, commit: None, reply: None };
        let holds = |text| Limit::parse(text).expect(text).judge(&target, &latencies).holds;
        assert_eq!(
            ["p99=2us", "p95=1us", "rate=1MB/s", "P99 < 2 ms", "rate=1k", "rate>999", "lost=0"]
                .map(holds),
            [true; 7]
        );
        let missed = [
            "p99<2us",
            "p95=0.94us",
            "rate=1MiB/s",
            "rate>=1001",
            "duplicated=1",
            "p99.9=1s",
            "e2e.p99=1s",
        ];
        assert_eq!(missed.map(holds), [false; 7]);
    }

    #[test]
    fn a_bad_limit_is_refused_with_its_cause() {
        for (text, cause) in [
            ("p99", "a figure and a value"),
            ("p101=1ms", "expected a percentile"),
            ("p99=20", "with its unit"),
            ("p99>20ms", "one of = <= <"),
            ("rate<5", "one of = >= >"),
            ("p99=-1ms", "0 or more"),
            ("lost=some", "a whole number"),
            ("gap=1s", "no faults"),
            ("replay.p99=1s", "no such event"),
            ("replay.rate=50", "bytes per second"),
            ("kill.rate=5", "duration or end-to-end.p99 after \"kill.\""),
        ] {
            let checked = Limit::parse(text).and_then(|it| it.check_against(&Scenario::default()));
            assert!(checked.is_err_and(|it| it.to_string().contains(cause)), "{text}");
        }
    }
}
