//! Deletion of records in many partitions at once.

use std::{collections::BTreeMap, sync::Arc, time::Instant};

use super::{Admin, checked, missing, records::known_leader};
use crate::{
    error::Result,
    links::Links,
    wire::typed::delete_records::{
        DeleteRecordsPartition, DeleteRecordsRequest, DeleteRecordsTopic,
    },
};

/// The longest wait for one leader in the first round, so that the others get their turn.
const FIRST_WAIT_MS: i32 = 1_000;

type ByPartition<T> = BTreeMap<(Arc<str>, i32), T>;

impl Admin {
    /// As [`Admin::delete_records`], with an offset and a result for each partition. All leaders
    /// are asked before any is asked again, because a full disk may need all the deletions.
    pub fn delete_records_of(&mut self, offsets: &ByPartition<i64>) -> ByPartition<Result<i64>> {
        let (mut left, mut results) = (offsets.clone(), ByPartition::new());
        let longest_ms = self.broker_timeout_ms();
        let has_rounds = self.links.repeats_requests;
        let mut wait_ms = if has_rounds { longest_ms.min(FIRST_WAIT_MS) } else { longest_ms };
        let called = self.call(|links, deadline| {
            results.extend(ask_leaders(links, &left, wait_ms, deadline)?);
            wait_ms = longest_ms.min(wait_ms.saturating_mul(2));
            let mut retry = Ok(());
            left.retain(|place, _| match results.get(place) {
                Some(Err(error)) if error.is_retriable() && !error.is_unknown_topic() => {
                    retry = Err(error.clone());
                    true
                }
                _ => false,
            });
            retry
        });
        let error = called.err().unwrap_or_else(|| missing("the partition"));
        let mut result = |place| results.remove(place).unwrap_or_else(|| Err(error.clone()));
        offsets.keys().map(|place| (place.clone(), result(place))).collect()
    }
}

/// Sends one request to each leader.
fn ask_leaders(
    links: &mut Links,
    offsets: &ByPartition<i64>,
    wait_ms: i32,
    deadline: Instant,
) -> Result<ByPartition<Result<i64>>> {
    let mut topics: Vec<&str> = offsets.keys().map(|(topic, _)| &**topic).collect();
    topics.dedup();
    links.refresh(Some(&topics), false, deadline)?;
    let (mut results, mut by_leader) = (ByPartition::new(), BTreeMap::<_, Vec<_>>::new());
    for place in offsets.keys() {
        match known_leader(links, &place.0, place.1) {
            Ok(info) => by_leader.entry(info.leader).or_default().push(place),
            Err(error) => drop(results.insert(place.clone(), Err(error))),
        }
    }
    for (leader, places) in by_leader {
        let mut request = DeleteRecordsRequest::default();
        request.timeout_ms = wait_ms;
        for of_topic in places.chunk_by(|one, other| one.0 == other.0) {
            let mut topic = DeleteRecordsTopic::default();
            topic.name = (&*of_topic[0].0).into();
            for place in of_topic {
                let mut entry = DeleteRecordsPartition::default();
                (entry.partition_index, entry.offset) = (place.1, offsets[*place]);
                topic.partitions.push(entry);
            }
            request.topics.push(topic);
        }
        let response = links.call_node(leader, &request, deadline).inspect_err(|error| {
            results.extend(places.iter().map(|it| ((*it).clone(), Err(error.clone()))));
        });
        for topic in response.iter().flat_map(|it| &it.topics) {
            for it in &topic.partitions {
                let start = checked(it.error_code, None).map(|()| it.low_watermark);
                results.insert((topic.name.as_str().into(), it.partition_index), start);
            }
        }
    }
    Ok(results)
}
