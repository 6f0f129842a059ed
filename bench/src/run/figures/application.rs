//! From what was seen of an application to its figures: by rate, by partition and by reply topic.

use std::{collections::BTreeMap, ops::Range};

use super::keeping_up::{Partition, within};
use crate::{
    latency::{CAP, Distribution},
    recording::Sketch,
    result::{ApplicationPartition, RateFigures, ReplyTopic, Second, TargetResult},
    run::{
        application::{Lag, Observed, Replies},
        measurement::Measurement,
    },
    scenario::Scenario,
    topic,
};

/// The sums over the parts of loads that had one rate.
#[derive(Default)]
struct Part<'n> {
    due_records: u64,
    latencies: Sketch,
    figures: RateFigures,
    behind: Vec<Partition<'n>>,
}

impl<'n> Part<'n> {
    fn add(
        &mut self,
        (load, seen): (&Measurement, &'n Observed),
        topics: &'n [String],
        seconds: &Range<u64>,
    ) {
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
        for Lag { records, seconds, .. } in within(&seen.group.lags, seconds).flatten().flatten() {
            it.lag_max_records = it.lag_max_records.max(Some(*records));
            it.lag_max_s = it.lag_max_s.into_iter().chain(*seconds).reduce(f64::max);
        }
        let judgement = seen.judge(topics, seconds);
        it.keeps_up = it.keeps_up.into_iter().chain(judgement.keeps_up).min();
        self.behind.extend(judgement.behind);
    }

    fn rate(&self) -> f64 {
        self.due_records as f64 / self.figures.duration_s as f64
    }

    fn figures(&self) -> RateFigures {
        RateFigures {
            records_per_s: self.rate(),
            reply_p50_us: self.latencies.beyond_us(2),
            reply_p99_us: self.latencies.beyond_us(100),
            reply_max_us: self.latencies.max_us(),
            ..self.figures
        }
    }
}

/// Each rate that had records, from the lowest. `topics` are the names of the load's.
fn parts<'n>(scenario: &Scenario, topics: &'n [String], loads: &'n [Measurement]) -> Vec<Part<'n>> {
    let mut parts: BTreeMap<usize, Part<'n>> = BTreeMap::new();
    for (load, seen) in loads.iter().filter_map(|it| Some((it, it.application.as_ref()?))) {
        for (number, seconds) in scenario.parts_by_rate(load.end(scenario).as_secs()) {
            parts.entry(number).or_default().add((load, seen), topics, &seconds);
        }
    }
    let mut parts = Vec::from_iter(parts.into_values().filter(|it| it.due_records > 0));
    parts.sort_by(|one, other| one.rate().total_cmp(&other.rate()));
    parts
}

/// Whether the application built a backlog at any rate of `load`.
pub(crate) fn falls_behind(load: &Measurement, scenario: &Scenario) -> bool {
    let topics = topic::names(&scenario.topic, scenario.topics);
    let parts = parts(scenario, &topics, std::slice::from_ref(load));
    parts.iter().any(|it| it.figures.keeps_up == Some(false))
}

/// The figures of each partition that had records or a lag.
fn partitions(
    (scenario, topics): (&Scenario, &[String]),
    (loads, replies): (&[Measurement], Option<&Replies>),
    parts: &[Part<'_>],
) -> Vec<ApplicationPartition> {
    let mut all: BTreeMap<Partition<'_>, ApplicationPartition> = BTreeMap::new();
    for (name, partitions) in topics.iter().zip(replies.into_iter().flat_map(|it| &it.partitions)) {
        for (partition, it) in (0..).zip(partitions).filter(|it| !it.1.seconds.is_empty()) {
            let figures = ApplicationPartition {
                answered_records: Some(it.latencies.count()),
                unanswered_records: Some(it.unanswered),
                error_records: scenario.checks_replies().then_some(it.errors),
                reply_p50_us: it.latencies.beyond_us(2),
                reply_p99_us: it.latencies.beyond_us(100),
                reply_max_us: it.latencies.max_us(),
                ..ApplicationPartition::default()
            };
            all.insert((name, partition), figures);
        }
    }
    let measured = scenario.warmup_s..scenario.end().as_secs();
    let groups = loads.iter().filter_map(|it| Some(&it.application.as_ref()?.group));
    for one in groups.flat_map(|it| &it.partitions) {
        for Lag { records, seconds, .. } in within(&one.lags, &measured).flatten().flatten() {
            let it = all.entry((&one.topic, one.partition)).or_default();
            it.lag_max_records = it.lag_max_records.max(Some(*records));
            it.lag_max_s = it.lag_max_s.into_iter().chain(*seconds).reduce(f64::max);
        }
    }
    for part in parts {
        for partition in &part.behind {
            let it = all.entry(*partition).or_default();
            it.falls_behind_at_records_per_s.get_or_insert(part.rate());
        }
    }
    let named = |((topic, partition), it): (Partition<'_>, ApplicationPartition)| {
        ApplicationPartition { topic: topic.to_owned(), partition, ..it }
    };
    all.into_iter().map(named).collect()
}

fn add_replies(target: &mut TargetResult, scenario: &Scenario, replies: &Replies) {
    let totals = &replies.totals;
    target.reply_latency_us = Some(totals.latency.published());
    target.unanswered_records = Some(totals.unanswered);
    target.repeated_replies = Some(totals.repeated);
    target.late_replies = Some(totals.late);
    target.error_records = scenario.checks_replies().then_some(totals.errors);
    target.error_examples.clone_from(&replies.examples.0);
    let figures = |(at, name): (usize, &str)| {
        let counts = replies.topics.get(at).copied().unwrap_or_default();
        let errors = scenario.checks_replies().then_some(counts.errors);
        ReplyTopic { topic: name.to_owned(), replies: counts.replies, errors }
    };
    target.reply_topics = scenario.reply_topics().into_iter().enumerate().map(figures).collect();
}

/// The time until the replies, if the loads had a reply topic.
pub(crate) fn reply_latency(loads: &[Measurement]) -> Option<Distribution> {
    let each = loads.iter().filter_map(|it| it.application.as_ref()?.replies.as_ref());
    each.map(|it| it.totals.latency.clone()).reduce(|mut all, one| {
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
            latency.record_many(CAP, u32::try_from(replies.totals.unanswered).unwrap_or(u32::MAX));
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
    let lag = seen.group.lags.get(at).copied().flatten();
    figures.lag_records = lag.map(|it| it.records);
    figures.lag_s = lag.and_then(|it| it.seconds);
}

/// Adds the application's figures to those of its `loads`.
pub(crate) fn add_figures(target: &mut TargetResult, scenario: &Scenario, loads: &[Measurement]) {
    if !scenario.has_application() {
        return;
    }
    let mut replies: Option<Replies> = None;
    for one in loads.iter().filter_map(|it| it.application.as_ref()?.replies.as_ref()) {
        replies.get_or_insert_default().add(one);
    }
    replies.iter().for_each(|it| add_replies(target, scenario, it));
    let topics = topic::names(&scenario.topic, scenario.topics);
    let parts = parts(scenario, &topics, loads);
    target.rates = parts.iter().map(Part::figures).collect();
    target.application_partitions =
        partitions((scenario, &topics), (loads, replies.as_ref()), &parts);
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
