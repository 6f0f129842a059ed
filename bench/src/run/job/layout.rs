//! Which client writes or reads which topics and partitions.
//!
//! With at least as many clients as topics, each client has one topic. With fewer, each topic has
//! one client. A producer with several topics sends to them in turn, so a record's producer and
//! sequence decide its topic, and a consumer can check that.

use serde::{Deserialize, Serialize};

use crate::{payload::Stamp, scenario::Scenario};

/// A topic of a load, or a consumer's part of it.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct TopicPart {
    /// Its position among the load's topics.
    pub(crate) number: usize,
    /// Its name.
    pub(crate) name: String,
    /// The partitions to read, each with its end before the load; none of a null sink.
    pub(crate) starts: Vec<(i32, i64)>,
}

/// The topics of client `number` among so many `clients`.
pub(crate) fn topics_of(
    topics: &[TopicPart],
    number: usize,
    clients: usize,
) -> impl Iterator<Item = &TopicPart> {
    topics.iter().skip(number % topics.len().max(1)).step_by(clients.max(1))
}

/// What consumer `number` among the `consumers` of one subscription reads.
pub(crate) fn parts_of(topics: &[TopicPart], number: usize, consumers: usize) -> Vec<TopicPart> {
    let part = |topic: &TopicPart| {
        let sharing = consumers.saturating_sub(topic.number).div_ceil(topics.len()).max(1);
        let starts = topic.starts.iter().copied().skip(number / topics.len()).step_by(sharing);
        TopicPart { number: topic.number, name: topic.name.clone(), starts: starts.collect() }
    };
    topics_of(topics, number, consumers).map(part).filter(|it| !it.starts.is_empty()).collect()
}

/// The number of the topic that a record is sent to.
pub(crate) fn topic_of(stamp: Stamp, scenario: &Scenario) -> u64 {
    let (topics, producers) = (u64::from(scenario.topics), u64::from(scenario.producers));
    let first = u64::from(stamp.producer) % topics;
    first + stamp.sequence % (topics - first).div_ceil(producers) * producers
}

#[cfg(test)]
mod tests {
    use std::time::Duration;

    use super::*;

    fn topics(count: usize, partitions: i32) -> Vec<TopicPart> {
        let starts: Vec<_> = (0..partitions).map(|partition| (partition, 0)).collect();
        let topic = |number| TopicPart { number, name: String::new(), starts: starts.clone() };
        (0..count).map(topic).collect()
    }

    #[test]
    fn every_partition_has_exactly_one_consumer() {
        for (count, consumers) in (1..8).flat_map(|count| (1..30).map(move |it| (count, it))) {
            let topics = topics(count, 3);
            let parts = (0..consumers).flat_map(|number| parts_of(&topics, number, consumers));
            let mut read: Vec<_> = parts
                .flat_map(|part| part.starts.into_iter().map(move |it| (part.number, it.0)))
                .collect();
            read.sort_unstable();
            let all: Vec<_> = (0..count).flat_map(|it| [(it, 0), (it, 1), (it, 2)]).collect();
            assert_eq!(read, all, "{count} topics, {consumers} consumers");
        }
    }

    #[test]
    fn a_record_tells_the_topic_that_its_producer_sent_it_to() {
        for (count, producers) in (1..8).flat_map(|count| (1..12).map(move |it| (count, it))) {
            let scenario = Scenario { topics: count, producers, ..Scenario::default() };
            let topics = topics(count as usize, 1);
            let mut written = vec![false; topics.len()];
            for producer in 0..producers {
                let own: Vec<_> =
                    topics_of(&topics, producer as usize, producers as usize).collect();
                for (sequence, topic) in (0..20).zip(own.iter().cycle()) {
                    let stamp = Stamp { producer, sequence, due: Duration::ZERO };
                    assert_eq!(topic_of(stamp, &scenario), topic.number as u64);
                    written[topic.number] = true;
                }
            }
            assert!(!written.contains(&false), "{count} topics, {producers} producers");
        }
    }
}
