//! The traffic of the whole cluster, which workers ask for while a console is open.
//!
//! Each node keeps its own last minutes, and the charts collect those. The rates of topics are the
//! growth of every partition between two samples, taken with ListOffsets and DescribeLogDirs.

use std::{
    collections::HashMap,
    sync::Arc,
    time::{Duration, Instant},
};

use millrace_engine::{
    meta::{Image, Topic},
    types::{NodeId, TopicId},
};
use serde_json::{Value, json};

use super::{periodic::Periodic, refusal::explain, workers::Workers};
use crate::{
    client::{
        admin::{Admin, OffsetSpec},
        config::IsolationLevel,
        error::{ClientError, Result},
        group::Partitions,
    },
    limits::{CONSOLE_SAMPLE_INTERVAL, CONSOLE_SAMPLE_PAUSE_PER_REPLICA, NODE_ID_STEP},
    monitor::wall_ms,
};

/// Partitions of one ListOffsets request, which stays below 1 MiB with the longest topic names.
const PARTITIONS_PER_REQUEST: usize = 3_000;

/// The charts have a point for each second, and a page asks once a second.
const HISTORY_PAUSE: Duration = Duration::from_millis(500);

/// Growth per second.
#[derive(Clone, Copy, Debug, PartialEq)]
struct Rate {
    records: f64,
    bytes: f64,
}

/// One partition in a sample.
#[derive(Default)]
pub(super) struct Log {
    /// The high watermark, and when it was read.
    end: Option<(i64, Instant)>,
    /// The bytes of each replica, and when they were read.
    sizes: Vec<(NodeId, u64, Instant)>,
    /// `None` unless this sample and the one before have its end.
    rate: Option<Rate>,
}

impl Log {
    pub(super) fn end(&self) -> Option<i64> {
        self.end.map(|(end, _)| end)
    }

    pub(super) fn size_on(&self, node: NodeId) -> Option<u64> {
        self.timed_size_on(node).map(|(bytes, _)| bytes)
    }

    fn timed_size_on(&self, node: NodeId) -> Option<(u64, Instant)> {
        self.sizes.iter().find(|it| it.0 == node).map(|it| (it.1, it.2))
    }

    fn rate_since(&self, before: &Self, leader: NodeId) -> Option<Rate> {
        let growth = |((now, time), (then, earlier)): ((u64, Instant), (u64, Instant))| {
            let seconds = time.duration_since(earlier).as_secs_f64().max(1e-3);
            Some(now.checked_sub(then)? as f64 / seconds)
        };
        let end = |log: &Self| log.end.map(|(end, time)| (end.unsigned_abs(), time));
        let records = end(self).zip(end(before)).and_then(growth)?;
        let sizes = self.timed_size_on(leader).zip(before.timed_size_on(leader));
        // If retention or compaction has shrunk the log, the records keep their last known size.
        let earlier = before.rate.filter(|it| it.records > 0.0);
        let estimate = earlier.map_or(0.0, |it| records * it.bytes / it.records);
        Some(Rate { records, bytes: sizes.and_then(growth).unwrap_or(estimate) })
    }
}

/// All partitions at about one time. It lacks what a node has not answered.
#[derive(Default)]
pub(super) struct Sample {
    logs: HashMap<(TopicId, i32), Log>,
}

impl Sample {
    pub(super) fn log(&self, topic: TopicId, partition: i32) -> Option<&Log> {
        self.logs.get(&(topic, partition))
    }

    /// The rates of a topic without its `unknown` partitions, and its size if all sizes are known.
    pub(super) fn of_topic(&self, topic: &Topic) -> Value {
        let (mut rates, mut size_bytes) = (Vec::new(), Some(0));
        for (index, state) in (0..).zip(&topic.partitions) {
            let log = self.log(topic.id, index);
            rates.extend(log.and_then(|it| it.rate));
            let size = log.and_then(|it| it.size_on(state.leader));
            size_bytes = size_bytes.zip(size).map(|(sum, size)| sum + size);
        }
        let sum = |of: fn(&Rate) -> f64| rates.iter().map(of).reduce(|sum, it| sum + it);
        json!({
            "recordsIn": sum(|it| it.records),
            "bytesIn": sum(|it| it.bytes),
            "unknown": topic.partitions.len() - rates.len(),
            "sizeBytes": size_bytes,
        })
    }

    fn take(admin: &mut Admin, image: &Image, before: Option<&Self>) -> Result<Self> {
        let names = image.topics().flat_map(|topic| {
            (0..).zip(&topic.partitions).map(|(index, _)| (topic.name.clone(), index))
        });
        let (ends, _) = high_watermarks(admin, &names.collect())?;
        let mut logs = HashMap::<_, Log>::new();
        for id in admin.metadata(Some(&[]))?.brokers.into_keys() {
            // With a listener per core, a node has several IDs.
            let node = NodeId(if image.has_broker(NodeId(id)) { id } else { id % NODE_ID_STEP });
            let directories = admin.log_dirs(id).unwrap_or_default();
            let time = Instant::now();
            for size in directories.iter().flat_map(|it| &it.logs).filter(|it| !it.is_future) {
                let Some(topic) = image.topic(&size.topic) else { continue };
                let log = logs.entry((topic.id, size.partition)).or_default();
                log.sizes.push((node, size.bytes.try_into().unwrap_or(0), time));
            }
        }
        for topic in image.topics() {
            for (index, state) in (0..).zip(&topic.partitions) {
                let log = logs.entry((topic.id, index)).or_default();
                log.end = ends.get(&(topic.name.clone(), index)).copied();
                if let Some(before) = before.and_then(|it| it.log(topic.id, index)) {
                    log.rate = log.rate_since(before, state.leader);
                }
            }
        }
        Ok(Self { logs })
    }
}

/// The last minutes of each online broker, with times by this node's clock.
fn history(admin: &mut Admin, image: &Image) -> Result<Value> {
    admin.metadata(Some(&[]))?;
    let began_ms = wall_ms();
    let of_node = |NodeId(id): NodeId| {
        let (points, now_ms) = (admin.recent_traffic(id), wall_ms() as f64);
        let problem = match &points {
            Ok(points) if points.is_empty() => {
                Some("it has just started, runs an older release or has no metrics listener".into())
            }
            answer => answer.as_ref().err().map(explain),
        };
        let points = points.unwrap_or_default().into_iter();
        let points = points.map(|[age_ms, records, bytes]| [now_ms - age_ms, records, bytes]);
        let points: Vec<_> = points.map(|it| it.map(f64::round)).collect();
        json!({ "id": id, "points": points, "problem": problem })
    };
    let nodes: Vec<_> = image.unfenced_brokers().into_iter().map(of_node).collect();
    Ok(json!({ "timeMs": began_ms, "nodes": nodes }))
}

/// The time between two samples, which grows with the cluster.
pub(super) fn pause(image: &Image) -> Duration {
    let replicas = image.topics().flat_map(|it| &it.partitions).map(|it| it.replicas.len());
    let replicas = u32::try_from(replicas.sum::<usize>()).unwrap_or(u32::MAX);
    CONSOLE_SAMPLE_INTERVAL.max(CONSOLE_SAMPLE_PAUSE_PER_REPLICA * replicas)
}

/// The high watermark of each partition, and when it was read.
type Watermarks = HashMap<(Arc<str>, i32), (i64, Instant)>;

/// A partition whose leader does not answer has no entry. The first such error is returned.
pub(super) fn high_watermarks(
    admin: &mut Admin,
    partitions: &Partitions,
) -> Result<(Watermarks, Option<ClientError>)> {
    let (mut ends, mut first_error) = (HashMap::new(), None);
    for some in Vec::from_iter(partitions).chunks(PARTITIONS_PER_REQUEST) {
        let some = some.iter().copied().cloned().collect();
        let listed =
            admin.offsets_once(&some, OffsetSpec::Latest, IsolationLevel::ReadUncommitted)?;
        let time = Instant::now();
        first_error =
            first_error.or_else(|| listed.values().find_map(|it| it.as_ref().err()).cloned());
        ends.extend(
            listed.into_iter().filter_map(|(at, end)| Some((at, (end.ok()?.offset, time)))),
        );
    }
    Ok((ends, first_error))
}

#[derive(Default)]
pub(super) struct TrafficWatch {
    sample: Periodic<Sample>,
    history: Periodic<Value>,
}

impl TrafficWatch {
    /// The latest sample, unless it is out of date.
    pub(super) fn latest(&self) -> Option<Arc<Sample>> {
        self.sample.latest()
    }

    /// Renews what is due, and returns the nodes' last minutes. The result is `null` on a single
    /// node, whose own traffic is all there is, and on a node that has no workers.
    pub(super) fn watch(&self, image: &Arc<Image>, workers: Option<&Workers>) -> Value {
        let Some(workers) = workers.filter(|_| image.is_replicated()) else { return Value::Null };
        let nothing = |why: Option<_>| json!({ "timeMs": wall_ms(), "nodes": [], "problem": why });
        // If the workers are busy, the next request tries again.
        if let Some(run) = self.history.begin(false) {
            let image = image.clone();
            let _ = workers.submit(Box::new(move |connection| {
                let found = connection.admin().and_then(|admin| history(admin, &image));
                let found = found.unwrap_or_else(|error| nothing(Some(explain(&error))));
                run.finish(found, HISTORY_PAUSE);
            }));
        }
        if let Some(run) = self.sample.begin(false) {
            let (image, before) = (image.clone(), self.sample.latest());
            let _ = workers.submit(Box::new(move |connection| {
                let take = |admin| Sample::take(admin, &image, before.as_deref());
                run.finish(connection.admin().and_then(take).unwrap_or_default(), pause(&image));
            }));
        }
        self.history.latest().map_or_else(|| nothing(None), |it| Value::clone(&it))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_log_that_retention_shrinks_keeps_its_rate() {
        let (start, leader) = (Instant::now(), NodeId(1));
        let log = |seconds, end, bytes| {
            let time = start + Duration::from_secs(seconds);
            Log { end: Some((end, time)), sizes: vec![(leader, bytes, time)], ..Log::default() }
        };
        let mut second = log(2, 300, 9_000);
        second.rate = second.rate_since(&log(0, 100, 1_000), leader);
        assert_eq!(second.rate, Some(Rate { records: 100.0, bytes: 4_000.0 }));
        let third = log(4, 400, 500).rate_since(&second, leader);
        assert_eq!(third, Some(Rate { records: 50.0, bytes: 2_000.0 }));
        assert_eq!(Log::default().rate_since(&second, leader), None);
    }
}
