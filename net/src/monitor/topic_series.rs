//! Decides which topics have series of their own, and keeps their totals.
//!
//! A topic with records takes the place of one that has had none for long. A count is added to a
//! total only once, so no counter falls when topics come and go.

use std::{
    collections::HashMap,
    time::{Duration, Instant},
};

use millrace_engine::{meta::Image, types::TopicId};

use crate::recorder::Traffic;

/// A topic keeps its series for at least this long after its last record.
const KEPT_FOR: Duration = Duration::from_secs(600);

#[derive(Default)]
struct Series {
    total: Traffic,
    used_at: Option<Instant>,
}

#[derive(Default)]
pub(super) struct TopicSeries {
    topics_max: usize,
    /// The version of the image that `named` follows.
    version: Option<u64>,
    named: HashMap<TopicId, Series>,
    other: Traffic,
}

impl TopicSeries {
    pub(super) fn new(topics_max: usize) -> Self {
        Self { topics_max, ..Self::default() }
    }

    /// Forgets deleted topics, and gives the free places to others.
    pub(super) fn follow(&mut self, image: &Image) {
        if self.version.replace(image.version()) == Some(image.version()) {
            return;
        }
        self.named.retain(|topic, _| image.topic_by_id(*topic).is_some());
        for topic in image.topics() {
            if self.named.len() >= self.topics_max {
                break;
            }
            self.named.entry(topic.id).or_default();
        }
    }

    /// Adds the traffic of one report.
    pub(super) fn add(&mut self, traffic: &[(TopicId, Traffic)], now: Instant) {
        let is_used = |it: &&(TopicId, Traffic)| it.1.bytes_in + it.1.bytes_out > 0;
        let mut unnamed = Vec::new();
        for (topic, _) in traffic.iter().filter(is_used) {
            match self.named.get_mut(topic) {
                Some(series) => series.used_at = Some(now),
                None => unnamed.push(*topic),
            }
        }
        if !unnamed.is_empty() && self.named.len() >= self.topics_max {
            let is_idle = |it: &Series| it.used_at.is_none_or(|at| now >= at + KEPT_FOR);
            let idle = self.named.extract_if(|_, it| is_idle(it)).take(unnamed.len()).count();
            let series = || Series { used_at: Some(now), ..Series::default() };
            self.named.extend(unnamed.into_iter().take(idle).map(|topic| (topic, series())));
        }
        for (topic, added) in traffic {
            self.named.get_mut(topic).map_or(&mut self.other, |it| &mut it.total).add(added);
        }
    }

    /// The total of a topic, if it has its own series.
    pub(super) fn of(&self, topic: TopicId) -> Option<Traffic> {
        self.named.get(&topic).map(|it| it.total)
    }

    /// The total of the topics without their own series.
    pub(super) fn other(&self) -> Traffic {
        self.other
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_topic_with_records_replaces_one_that_has_had_none_for_long() {
        let ([first, second, third], start) =
            ([1, 2, 3].map(|it| TopicId([it; 16])), Instant::now());
        let mut series = TopicSeries::new(1);
        series.named.entry(first).or_default();
        let records = Traffic { bytes_in: 7, ..Traffic::default() };
        let empty_fetch = Traffic { fetches: 1, ..Traffic::default() };
        series.add(&[(first, empty_fetch), (third, empty_fetch), (second, records)], start);
        series.add(&[(third, records)], start + KEPT_FOR / 2);
        assert_eq!(
            (series.of(second).map(|it| it.bytes_in), series.other().bytes_in),
            (Some(7), 7)
        );
        series.add(&[(third, records)], start + KEPT_FOR);
        assert!(series.of(third).is_some() && series.named.len() == 1);
    }
}
