//! From what was seen of an application to its figures, and whether it kept up with a rate.
//!
//! An application that gets a share more records than it can handle falls behind by that share of a
//! second in each second. So a backlog is a delay that grows, however long the delay itself is.

use std::{collections::BTreeMap, ops::Range};

use super::{Lag, Observed, pending::SecondOfReplies};
use crate::{
    latency::Distribution,
    recording::Sketch,
    result::{RateFigures, SecondFigures, TargetFigures},
    run::measurement::Measurement,
    scenario::{LAG_PART_MIN_S, Workload},
};

/// A delay that grows by less than this share of the time is no backlog.
const GROWTH_MAX: f64 = 0.02;

/// By how many seconds a reply latency and a lag vary without a backlog. A lag is sampled each
/// second, at any point between two commits.
const REPLY_JITTER_S: f64 = 0.025;
const LAG_JITTER_S: f64 = 1.0;

/// Whether `delays` grow, of which there is one for each second. Comparing the least of the first
/// third with the least of the last one leaves out pauses and the waits for commits.
fn grows(delays: &[Option<f64>], jitter_s: f64) -> Option<bool> {
    let third = delays.len().div_ceil(3);
    let distance = Some(delays.len() - third).filter(|it| *it > 0)?;
    let least = |delays: &[Option<f64>]| delays.iter().flatten().copied().reduce(f64::min);
    let [first, last] = [least(&delays[..third])?, least(&delays[distance..])?];
    Some(last.is_infinite() || last - first > jitter_s + GROWTH_MAX * distance as f64)
}

/// The p90 in seconds, so that a backlog in a tenth of the partitions shows. An unanswered record
/// takes for ever.
fn delay_s(second: &SecondOfReplies) -> Option<f64> {
    if second.unanswered * 9 > second.latencies.count() {
        return Some(f64::INFINITY);
    }
    second.latencies.estimate_us(10).map(|us| us / 1e6)
}

fn within<'a, T>(
    all: &'a [T],
    seconds: &Range<u64>,
) -> impl Iterator<Item = Option<&'a T>> + use<'a, T> {
    seconds.clone().map(|second| all.get(usize::try_from(second).ok()?))
}

impl Observed {
    /// The replies decide if there are any, because they are more exact.
    fn keeps_up(&self, seconds: &Range<u64>) -> Option<bool> {
        let has_backlog = match &self.replies {
            Some(replies) => {
                let delays = within(&replies.seconds, seconds).map(|it| delay_s(it?));
                grows(&Vec::from_iter(delays), REPLY_JITTER_S)
            }
            None if seconds.end - seconds.start < LAG_PART_MIN_S => None,
            None => {
                let delays = within(&self.lags, seconds).map(|it| it?.as_ref()?.seconds);
                grows(&Vec::from_iter(delays), LAG_JITTER_S)
            }
        };
        has_backlog.map(|it| !it)
    }
}

/// The sums over the parts of loads that had one rate.
#[derive(Default)]
struct Part {
    due_records: u64,
    latencies: Sketch,
    figures: RateFigures,
}

impl Part {
    fn add(&mut self, load: &Measurement, seen: &Observed, seconds: &Range<u64>) {
        let it = &mut self.figures;
        it.duration_s += seconds.end - seconds.start;
        self.due_records += within(&load.handed.due, seconds).flatten().sum::<u64>();
        if let Some(replies) = &seen.replies {
            let unanswered = it.unanswered_records.get_or_insert(0);
            for second in within(&replies.seconds, seconds).flatten() {
                self.latencies.add(&second.latencies);
                *unanswered += second.unanswered;
            }
        }
        for Lag { records, seconds } in within(&seen.lags, seconds).flatten().flatten() {
            it.lag_max_records = it.lag_max_records.max(Some(*records));
            it.lag_max_s = it.lag_max_s.into_iter().chain(*seconds).reduce(f64::max);
        }
        it.keeps_up = it.keeps_up.into_iter().chain(seen.keeps_up(seconds)).min();
    }

    fn figures(self) -> RateFigures {
        RateFigures {
            records_per_s: self.due_records as f64 / self.figures.duration_s as f64,
            reply_p50_us: self.latencies.beyond_us(2),
            reply_p99_us: self.latencies.beyond_us(100),
            reply_max_us: self.latencies.max_us(),
            ..self.figures
        }
    }
}

/// The figures of each rate that had records, from the lowest.
fn rates(scenario: &Workload, loads: &[Measurement]) -> Vec<RateFigures> {
    let mut parts: BTreeMap<usize, Part> = BTreeMap::new();
    for (load, seen) in loads.iter().filter_map(|it| Some((it, it.application.as_ref()?))) {
        for (number, seconds) in scenario.parts_by_rate(load.end(scenario).as_secs()) {
            parts.entry(number).or_default().add(load, seen, &seconds);
        }
    }
    let mut rates: Vec<_> =
        parts.into_values().filter(|it| it.due_records > 0).map(Part::figures).collect();
    rates.sort_by(|one, other| one.records_per_s.total_cmp(&other.records_per_s));
    rates
}

/// Whether the application built a backlog at any rate of `load`.
pub fn falls_behind(load: &Measurement, scenario: &Workload) -> bool {
    rates(scenario, std::slice::from_ref(load)).iter().any(|it| it.keeps_up == Some(false))
}

/// The time until the replies, if the loads had a reply topic.
pub fn reply_latency(loads: &[Measurement]) -> Option<Distribution> {
    let each = loads.iter().filter_map(|it| it.application.as_ref()?.replies.as_ref());
    each.map(|it| it.latency.clone()).reduce(|mut all, one| {
        all.add(&one);
        all
    })
}

fn add_second(figures: &mut SecondFigures, seen: &Observed) {
    let at = figures.at_s as usize;
    if let Some(replies) = &seen.replies {
        let second = replies.seconds.get(at).cloned().unwrap_or_default();
        figures.replies = Some(second.arrived);
        figures.unanswered_records = Some(second.unanswered);
        figures.reply_p50_us = second.latencies.beyond_us(2);
        figures.reply_p99_us = second.latencies.beyond_us(100);
        figures.reply_min_us = second.latencies.min_us();
        figures.reply_max_us = second.latencies.max_us();
    }
    let lag = seen.lags.get(at).copied().flatten();
    figures.lag_records = lag.map(|it| it.records);
    figures.lag_s = lag.and_then(|it| it.seconds);
}

/// Adds the application's figures to those of its `loads`.
pub fn add_figures(target: &mut TargetFigures, scenario: &Workload, loads: &[Measurement]) {
    if !scenario.has_application() {
        return;
    }
    let replies = || loads.iter().filter_map(|it| it.application.as_ref()?.replies.as_ref());
    let sum = |of: fn(&super::Replies) -> u64| replies().map(of).reduce(u64::saturating_add);
    target.reply_latency_us = reply_latency(loads).map(|it| it.published());
    target.unanswered_records = sum(|it| it.unanswered);
    target.repeated_replies = sum(|it| it.repeated);
    target.late_replies = sum(|it| it.late);
    target.rates = rates(scenario, loads);
    target.lag_max_records = target.rates.iter().filter_map(|it| it.lag_max_records).max();
    target.lag_max_s = target.rates.iter().filter_map(|it| it.lag_max_s).reduce(f64::max);
    for (load, figures) in loads.iter().zip(&mut target.repetitions) {
        let latency = reply_latency(std::slice::from_ref(load)).unwrap_or_default();
        figures.reply_p50_us = latency.beyond_us(2);
        figures.reply_p99_us = latency.beyond_us(100);
    }
    let with_seconds = loads.iter().filter(|it| !it.handed.due.is_empty());
    for (load, seconds) in with_seconds.zip(target.seconds.chunk_by_mut(|_, next| next.at_s > 0)) {
        if let Some(seen) = &load.application {
            seconds.iter_mut().for_each(|it| add_second(it, seen));
        }
    }
}

/// Why `load` says nothing about its application. Another rate would not change that.
pub fn invalid(load: &Measurement, scenario: &Workload) -> Option<String> {
    let seen = load.application.as_ref()?;
    if seen.failure.is_some() || load.cut_at.is_some() {
        return seen.failure.clone();
    }
    if !scenario.watch_group.is_empty() && seen.lags.iter().all(Option::is_none) {
        return Some("the lag of the group could not be read in any second".to_owned());
    }
    let replies = seen.replies.as_ref().filter(|it| it.last_heard.is_none())?;
    let finding = match (replies.others, &replies.cause) {
        (0, _) => "the reply topic got no committed record, so check that the application runs \
                   and accepts the records that --dry-run prints"
            .to_owned(),
        (count, Some(cause)) => format!(
            "the reply topic got {count} records, but one cannot be matched because {cause}; check \
             --match and --reply-match"
        ),
        (count, None) => format!(
            "none of the {count} records in the reply topic has a unique value of this load; check \
             --match and --reply-match, and that the application has no older backlog"
        ),
    };
    Some(format!("no record got a reply within {} s: {finding}", scenario.reply_timeout_s))
}

/// What the user should know about the replies and the lag of `load`.
pub fn notices(load: &Measurement, scenario: &Workload) -> Vec<String> {
    let Some(seen) = &load.application else { return Vec::new() };
    let mut notices = Vec::new();
    if let Some(replies) = seen.replies.as_ref().filter(|it| it.last_heard.is_some()) {
        if replies.late > 0 {
            notices.push(format!(
                "replies came after the --reply-timeout of {} s, so the percentiles leave out \
                 the slowest records",
                scenario.reply_timeout_s
            ));
        }
        let cause = replies.cause.as_ref().filter(|_| replies.unanswered > 0);
        notices.extend(cause.map(|it| format!("a reply could not be matched, because {it}")));
    }
    let mut lags = seen.lags.iter().flatten().filter(|it| it.records > 0).peekable();
    if lags.peek().is_some() && lags.all(|it| it.seconds.is_none()) {
        notices
            .push("the lag in seconds is unknown, because no waiting record was read".to_owned());
    }
    notices
}

#[cfg(test)]
mod tests {
    use super::*;

    fn judged(seconds: u32, jitter_s: f64, delay: impl Fn(f64) -> f64) -> Option<bool> {
        grows(&Vec::from_iter((0..seconds).map(|it| Some(delay(it.into())))), jitter_s)
    }

    #[test]
    fn only_a_delay_that_keeps_growing_is_a_backlog() {
        let replies = |seconds, delay: fn(f64) -> f64| judged(seconds, REPLY_JITTER_S, delay);
        assert_eq!(replies(6, |at| 0.03 + at * 0.04), Some(true));
        assert_eq!(replies(6, |_| f64::INFINITY), Some(true));
        assert_eq!(replies(6, |_| 3.0), Some(false), "a slow application keeps up");
        assert_eq!(replies(6, |at| 9.0 - at), Some(false), "it catches up");
        assert_eq!(replies(9, |at| if at >= 7.0 { 2.0 } else { 0.03 }), Some(false), "a pause");
        assert_eq!(replies(1, |_| 0.03), None);
        for phase in 0..50 {
            let commits = |at: f64| (at + f64::from(phase) / 10.0) % 5.1;
            assert_eq!(judged(15, LAG_JITTER_S, commits), Some(false), "{phase}");
            assert_eq!(judged(30, LAG_JITTER_S, |at| commits(at) + at * 0.15), Some(true));
        }
    }
}
