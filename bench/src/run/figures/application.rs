//! From what was seen of an application to its figures, and whether it kept up with a rate.
//!
//! An application that gets a share more records than it can handle falls behind by that share of a
//! second in each second. So a backlog is a delay that grows, however long the delay itself is.

use std::{collections::BTreeMap, ops::Range};

use crate::{
    latency::{CAP, Distribution},
    recording::Sketch,
    result::{RateFigures, Second, TargetResult},
    run::{
        application::{Lag, Observed, Replies, SecondOfReplies},
        measurement::Measurement,
    },
    scenario::{LAG_PART_MIN_S, PART_MIN_S, Scenario},
};

/// A delay that grows by less than this share of the time is no backlog.
const GROWTH_MAX: f64 = 0.02;

/// By how many seconds a reply latency and a lag vary without a backlog. A lag is sampled each
/// second, at any point between two commits.
const REPLY_JITTER_S: f64 = 0.025;
const LAG_JITTER_S: f64 = 1.0;

/// A smaller fall of the reply latency is taken for an ordinary warm-up.
const EARLY_DELAY_MIN_S: f64 = 0.5;

/// Whether `delays` grow, of which there is one for each second. Comparing the least of the first
/// third with the least of the last one leaves out pauses and the waits for commits.
fn grows(delays: &[Option<f64>], jitter_s: f64) -> Option<bool> {
    let (first, last, distance) = ends(delays)?;
    Some(last.is_infinite() || last - first > jitter_s + GROWTH_MAX * distance as f64)
}

/// The least delay of the first and of the last third, and the seconds between those thirds.
fn ends(delays: &[Option<f64>]) -> Option<(f64, f64, usize)> {
    let third = delays.len().div_ceil(3);
    let distance = Some(delays.len() - third).filter(|it| *it > 0)?;
    let least = |delays: &[Option<f64>]| delays.iter().flatten().copied().reduce(f64::min);
    Some((least(&delays[..third])?, least(&delays[distance..])?, distance))
}

/// An application that replies in batches has a delay that falls between two of them. Only a growth
/// beyond that fall is a backlog.
fn replies_grow(delays: &[Option<f64>]) -> Option<bool> {
    let mut highest = 0.0_f64;
    let fall = |delay: &f64| {
        highest = highest.max(*delay);
        highest - delay
    };
    let falls = delays.iter().flatten().filter(|it| it.is_finite()).map(fall);
    grows(delays, REPLY_JITTER_S + falls.fold(0.0, f64::max))
}

/// Whether over a tenth of the records are unanswered.
fn are_too_many(unanswered: u64, answered: u64) -> bool {
    unanswered * 9 > answered
}

/// The p90 in seconds, so that a backlog in a tenth of the partitions shows. An unanswered record
/// takes for ever.
fn delay_s(second: &SecondOfReplies) -> Option<f64> {
    if are_too_many(second.unanswered, second.latencies.count()) {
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
    /// Whether the reply latency has fallen by over half within `seconds`.
    pub(super) fn starts_behind(&self, seconds: &Range<u64>) -> bool {
        let Some(replies) = &self.replies else { return false };
        let delays = Vec::from_iter(within(&replies.seconds, seconds).map(|it| delay_s(it?)));
        ends(&delays).is_some_and(|(first, last, _)| first > 2.0 * last + EARLY_DELAY_MIN_S)
    }

    /// The replies decide if there are any, because they are more exact.
    fn keeps_up(&self, seconds: &Range<u64>) -> Option<bool> {
        let has_backlog = match &self.replies {
            Some(replies) => {
                let own = || within(&replies.seconds, seconds);
                let answered = own().flatten().map(|it| it.latencies.count()).sum();
                let unanswered = own().flatten().map(|it| it.unanswered).sum();
                let delays = Vec::from_iter(own().map(|it| delay_s(it?)));
                // A short part can show a steep backlog, but cannot rule out a slow one.
                let is_long = seconds.end - seconds.start >= PART_MIN_S;
                let growth = replies_grow(&delays).filter(|grows| *grows || is_long);
                if are_too_many(unanswered, answered) { Some(true) } else { growth }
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
        for Lag { records, seconds, .. } in within(&seen.lags, seconds).flatten().flatten() {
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
fn rates(scenario: &Scenario, loads: &[Measurement]) -> Vec<RateFigures> {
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
pub(crate) fn falls_behind(load: &Measurement, scenario: &Scenario) -> bool {
    rates(scenario, std::slice::from_ref(load)).iter().any(|it| it.keeps_up == Some(false))
}

/// The time until the replies, if the loads had a reply topic.
pub(crate) fn reply_latency(loads: &[Measurement]) -> Option<Distribution> {
    let each = loads.iter().filter_map(|it| it.application.as_ref()?.replies.as_ref());
    each.map(|it| it.latency.clone()).reduce(|mut all, one| {
        all.add(&one);
        all
    })
}

/// The same as limits judge it. An unanswered record counts as slower than any limit, unless
/// another limit says how many may be.
pub(crate) fn judged_reply_latency(
    scenario: &Scenario,
    loads: &[Measurement],
) -> Option<Distribution> {
    let mut latency = reply_latency(loads)?;
    let is_allowance = |it: &String| it.trim_start().to_ascii_lowercase().starts_with("unanswered");
    if !scenario.limit.iter().any(is_allowance) {
        for replies in loads.iter().filter_map(|it| it.application.as_ref()?.replies.as_ref()) {
            latency.record_many(CAP, u32::try_from(replies.unanswered).unwrap_or(u32::MAX));
        }
    }
    Some(latency)
}

fn add_second(figures: &mut Second, seen: &Observed) {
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
pub(crate) fn add_figures(target: &mut TargetResult, scenario: &Scenario, loads: &[Measurement]) {
    if !scenario.has_application() {
        return;
    }
    let replies = || loads.iter().filter_map(|it| it.application.as_ref()?.replies.as_ref());
    let sum = |of: fn(&Replies) -> u64| replies().map(of).reduce(u64::saturating_add);
    target.reply_latency_us = reply_latency(loads).map(|it| it.published());
    target.unanswered_records = sum(|it| it.unanswered);
    target.repeated_replies = sum(|it| it.repeated);
    target.late_replies = sum(|it| it.late);
    target.rates = rates(scenario, loads);
    if let ([only], Some(exact)) = (&mut target.rates[..], &target.reply_latency_us) {
        *only = RateFigures {
            reply_p50_us: exact.p50,
            reply_p99_us: exact.p99,
            reply_max_us: exact.max,
            ..*only
        };
    }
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

#[cfg(test)]
mod tests {
    use std::time::Duration;

    use super::*;

    #[test]
    fn a_rate_fails_if_over_a_tenth_of_its_records_are_unanswered_in_any_of_its_seconds() {
        let keeps_up = |unanswered| {
            let mut second = SecondOfReplies::default();
            second.latencies.record_many(Duration::from_millis(5), 10);
            let mut seconds = vec![second; 9];
            seconds[4].unanswered = unanswered;
            let replies = Some(Replies { seconds, ..Replies::default() });
            Observed { replies, ..Observed::default() }.keeps_up(&(0..9))
        };
        assert_eq!([10, 11].map(keeps_up), [Some(true), Some(false)]);
    }

    #[test]
    fn a_rate_of_two_seconds_can_fail_but_not_pass() {
        let keeps_up = |delays_ms: &[u64]| {
            let second = |ms: &u64| {
                let mut second = SecondOfReplies::default();
                second.latencies.record_many(Duration::from_millis(*ms), 10);
                second
            };
            let seconds = delays_ms.iter().map(second).collect();
            let replies = Some(Replies { seconds, ..Replies::default() });
            Observed { replies, ..Observed::default() }.keeps_up(&(0..delays_ms.len() as u64))
        };
        assert_eq!(keeps_up(&[5, 5]), None);
        assert_eq!(keeps_up(&[5, 900]), Some(false));
        assert_eq!(keeps_up(&[5, 5, 5]), Some(true));
    }

    fn judged(seconds: u32, jitter_s: f64, delay: impl Fn(f64) -> f64) -> Option<bool> {
        grows(&Vec::from_iter((0..seconds).map(|it| Some(delay(it.into())))), jitter_s)
    }

    #[test]
    fn only_a_delay_that_keeps_growing_is_a_backlog() {
        let replies = |seconds: u32, delay: &dyn Fn(f64) -> f64| {
            replies_grow(&Vec::from_iter((0..seconds).map(|it| Some(delay(it.into())))))
        };
        assert_eq!(replies(6, &|at| 0.03 + at * 0.04), Some(true));
        assert_eq!(replies(6, &|_| f64::INFINITY), Some(true));
        assert_eq!(replies(6, &|_| 3.0), Some(false), "a slow application keeps up");
        assert_eq!(replies(6, &|at| 9.0 - at), Some(false), "it catches up");
        assert_eq!(replies(9, &|at| if at >= 7.0 { 2.0 } else { 0.03 }), Some(false), "a pause");
        assert_eq!(replies(1, &|_| 0.03), None);
        for phase in 0..50 {
            let batches = |at: f64| 5.0 - (at + f64::from(phase) / 10.0) % 5.0;
            for seconds in [6, 9, 30] {
                assert_eq!(replies(seconds, &batches), Some(false), "{phase} {seconds}");
            }
            assert_eq!(replies(60, &|at| batches(at) + at * 0.15), Some(true));
            let commits = |at: f64| (at + f64::from(phase) / 10.0) % 5.1;
            assert_eq!(judged(15, LAG_JITTER_S, commits), Some(false), "{phase}");
            assert_eq!(judged(30, LAG_JITTER_S, |at| commits(at) + at * 0.15), Some(true));
        }
    }
}
