//! The topics of `--include`, which come and go while they are read.

use std::time::{Duration, Instant};

use millrace_net::client::{consumer::Consumer, group::Partitions};

use super::start::Start;
use crate::{failure::Outcome, pattern::Pattern};

/// Interval between metadata refreshes. Each refresh requests all topics.
const REFRESH_INTERVAL: Duration = Duration::from_secs(5);

/// Keeps a consumer on the topics that match; as in Kafka, never on those of the broker itself.
pub(crate) struct Included {
    pattern: Pattern,
    has_group: bool,
    partitions: Partitions,
    refreshed_at: Instant,
}

impl Included {
    /// Has `consumer` read those that there are: where its group is, or else from `start`.
    pub(crate) fn begin(
        consumer: &mut Consumer,
        pattern: Pattern,
        has_group: bool,
        start: Start,
    ) -> Outcome<Self> {
        let mut included = Self {
            pattern,
            has_group,
            partitions: Partitions::new(),
            refreshed_at: Instant::now(),
        };
        included.refresh(consumer, start)?;
        Ok(included)
    }

    /// Whether no topic matches.
    pub(crate) fn is_empty(&self) -> bool {
        self.partitions.is_empty()
    }

    /// Refreshes the topic list if a refresh is due. A new partition is read from its beginning.
    pub(crate) fn follow(&mut self, consumer: &mut Consumer) {
        if self.refreshed_at.elapsed() >= REFRESH_INTERVAL {
            // Polls tell of a broker that is away, and outlast it; the next look makes up for this.
            let _ = self.refresh(consumer, Start::Earliest);
            self.refreshed_at = Instant::now();
        }
    }

    fn refresh(&mut self, consumer: &mut Consumer, start: Start) -> Outcome {
        let cluster = consumer.metadata(None)?;
        let (mut names, mut found) = (Vec::new(), Vec::new());
        for topic in cluster.topics.values() {
            if !topic.internal && self.pattern.takes(&topic.name) {
                // A broker with stale metadata names a topic without its partitions.
                topic.failure().filter(|it| !it.is_unknown_topic()).map_or(Ok(()), Err)?;
                names.push(topic.name.as_str());
                found.extend(topic.partitions.iter().map(|it| (topic.name.as_str(), it.partition)));
            }
        }
        let partitions: Partitions = found.iter().map(|&(topic, at)| (topic.into(), at)).collect();
        if partitions == self.partitions {
            return Ok(());
        }
        if self.has_group {
            consumer.subscribe(&names)?;
        } else {
            consumer.assign(&found);
            for (topic, partition) in partitions.difference(&self.partitions) {
                start.seek(consumer, topic, *partition)?;
            }
        }
        self.partitions = partitions;
        Ok(())
    }
}
